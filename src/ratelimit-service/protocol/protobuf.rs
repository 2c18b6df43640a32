//! The protobuf encoding of `ShouldRateLimit` calls, and the gRPC codec. Does no I/O.
//!
//! [`super::messages`] is a released API whose structs cannot gain fields, so the request is declared again here.

use std::collections::BTreeMap;

use bytes::{Buf as _, BufMut as _, Bytes};
use prost::Message;
use prost::encoding::{self, DecodeContext, WireType};
use serde_json::{Map, Value as Json};
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

use super::call::{CallDescriptor, RateLimitCall, RateLimitReply};
use super::messages::{RateLimitOverride, UInt64Value};
use crate::validation::{DESCRIPTORS_MAX, RequestError};

/// The maximum request size. The largest Envoy Gateway policy (256 rules, each with 8 selectors of 144 conditions) sends about
/// 15 MB, and a route can merge two policies. envoyproxy/ratelimit accepts 4 MiB.
pub(crate) const MESSAGE_BYTES_MAX: usize = 64 << 20;
/// The maximum number of entries in all descriptors of a request. Two of the largest Envoy Gateway policies have 600,000.
const REQUEST_ENTRIES_MAX: usize = 1 << 20;
/// Requests larger than this have their elements counted before decoding. The count bounds memory use: an empty element takes 2
/// bytes on the wire, but about 50 bytes in memory.
const ELEMENT_CHECK_THRESHOLD_BYTES: usize = 16 << 10;

/// `envoy.service.ratelimit.v3.RateLimitRequest`.
#[derive(Message)]
struct Request {
    #[prost(string, tag = "1")]
    domain: String,
    #[prost(message, repeated, tag = "2")]
    descriptors: Vec<Descriptor>,
    #[prost(uint32, tag = "3")]
    hits_addend: u32,
}

/// `envoy.extensions.common.ratelimit.v3.RateLimitDescriptor`.
#[derive(Message)]
struct Descriptor {
    #[prost(message, repeated, tag = "1")]
    entries: Vec<Entry>,
    #[prost(message, optional, tag = "2")]
    limit: Option<RateLimitOverride>,
    #[prost(message, optional, tag = "3")]
    hits_addend: Option<UInt64Value>,
    #[prost(bool, tag = "4")]
    is_negative_hits: bool,
}

/// A descriptor entry, decoded as bytes: a header value that is not UTF-8 must not fail the call, because Envoy would then
/// admit the request.
#[derive(Message)]
struct Entry {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// `google.protobuf.Struct`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Struct {
    #[prost(btree_map = "string, message", tag = "1")]
    fields: BTreeMap<String, Value>,
}

/// `google.protobuf.Value`.
#[derive(Clone, PartialEq, Message)]
struct Value {
    #[prost(oneof = "ValueKind", tags = "1, 2, 3, 4, 5, 6")]
    kind: Option<ValueKind>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum ValueKind {
    #[prost(int32, tag = "1")]
    Null(i32),
    #[prost(double, tag = "2")]
    Number(f64),
    #[prost(string, tag = "3")]
    String(String),
    #[prost(bool, tag = "4")]
    Bool(bool),
    #[prost(message, tag = "5")]
    Struct(Struct),
    #[prost(message, tag = "6")]
    List(List),
}

/// `google.protobuf.ListValue`.
#[derive(Clone, PartialEq, Message)]
struct List {
    #[prost(message, repeated, tag = "1")]
    values: Vec<Value>,
}

/// Decodes a `RateLimitRequest`.
pub(crate) fn decode_call(message: Bytes) -> Result<RateLimitCall, Status> {
    if message.len() > ELEMENT_CHECK_THRESHOLD_BYTES {
        check_element_counts(&message)?;
    }
    let request: Request = decode(message)?;
    let pair = |entry: Entry| (escape_invalid_utf8(entry.key), escape_invalid_utf8(entry.value));
    let descriptor = |descriptor: Descriptor| CallDescriptor {
        entries: descriptor.entries.into_iter().map(pair).collect(),
        limit: descriptor.limit,
        hits_addend: descriptor.hits_addend.map(|hits| hits.value),
        is_negative_hits: descriptor.is_negative_hits,
    };
    Ok(RateLimitCall {
        domain: request.domain,
        descriptors: request.descriptors.into_iter().map(descriptor).collect(),
        hits_addend: request.hits_addend,
    })
}

pub(crate) fn decode<M: Message + Default>(message: Bytes) -> Result<M, Status> {
    M::decode(message).map_err(|error| Status::internal(error.to_string()))
}

/// Escapes invalid UTF-8, so that different values keep different counters.
fn escape_invalid_utf8(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes).unwrap_or_else(|error| error.as_bytes().escape_ascii().to_string())
}

fn check_element_counts(request: &[u8]) -> Result<(), Status> {
    let descriptors = repeated_field_elements(request, 2).count();
    if descriptors > DESCRIPTORS_MAX {
        return Err(RequestError::TooManyDescriptors(descriptors).into());
    }
    let count_entries = |descriptor| repeated_field_elements(descriptor, 1).count();
    let entries: usize = repeated_field_elements(request, 2).map(count_entries).sum();
    if entries > REQUEST_ENTRIES_MAX {
        let message =
            format!("too many descriptor entries: got {entries}, the maximum is {REQUEST_ENTRIES_MAX}");
        return Err(Status::invalid_argument(message));
    }
    Ok(())
}

/// Returns the elements of the repeated message field `tag`, up to the first malformed field.
fn repeated_field_elements(mut message: &[u8], tag: u32) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        loop {
            let (found, wire_type) = encoding::decode_key(&mut message).ok()?;
            if (found, wire_type) == (tag, WireType::LengthDelimited) {
                let length = prost::decode_length_delimiter(&mut message).ok()?;
                return message.split_off(..length);
            }
            encoding::skip_field(wire_type, found, &mut message, DecodeContext::default()).ok()?;
        }
    })
}

/// Encodes a `RateLimitResponse`.
pub(crate) fn encode_reply(reply: &RateLimitReply) -> Bytes {
    const DYNAMIC_METADATA_TAG: u32 = 6;
    let mut bytes = reply.response.encode_to_vec();
    if let Some(metadata) = &reply.dynamic_metadata {
        encoding::message::encode(DYNAMIC_METADATA_TAG, &Struct::from_json(metadata), &mut bytes);
    }
    bytes.into()
}

impl Struct {
    pub(crate) fn from_json(map: &Map<String, Json>) -> Self {
        let field = |(key, value): (&String, &Json)| (key.clone(), Value::from_json(value));
        let fields = map.iter().map(field).collect();
        Self { fields }
    }

    pub(crate) fn into_json(self) -> Map<String, Json> {
        let fields = self.fields.into_iter();
        fields.map(|(key, value)| (key, value.into_json())).collect()
    }
}

impl Value {
    fn from_json(json: &Json) -> Self {
        let kind = match json {
            Json::Null => ValueKind::Null(0),
            Json::Bool(value) => ValueKind::Bool(*value),
            Json::Number(number) => ValueKind::Number(number.as_f64().unwrap_or_default()),
            Json::String(text) => ValueKind::String(text.clone()),
            Json::Array(values) => ValueKind::List(List {
                values: values.iter().map(Self::from_json).collect(),
            }),
            Json::Object(map) => ValueKind::Struct(Struct::from_json(map)),
        };
        Self { kind: Some(kind) }
    }

    fn into_json(self) -> Json {
        match self.kind {
            None | Some(ValueKind::Null(_)) => Json::Null,
            Some(ValueKind::Bool(value)) => value.into(),
            Some(ValueKind::Number(number)) => number.into(),
            Some(ValueKind::String(text)) => text.into(),
            Some(ValueKind::List(list)) => list.values.into_iter().map(Self::into_json).collect(),
            Some(ValueKind::Struct(map)) => map.into_json().into(),
        }
    }
}

/// A gRPC codec that passes encoded messages through.
#[derive(Clone, Copy)]
pub(crate) struct BytesCodec;

/// Returns small buffer sizes. tonic allocates two buffers per call, of 8 KiB by default, and typical messages have a few
/// hundred bytes.
fn small_buffer_settings() -> BufferSettings {
    BufferSettings::new(512, 32 << 10)
}

impl Codec for BytesCodec {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for BytesCodec {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, item: Bytes, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        to.put_slice(&item);
        Ok(())
    }

    fn buffer_settings(&self) -> BufferSettings {
        small_buffer_settings()
    }
}

impl Decoder for BytesCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(from.copy_to_bytes(from.remaining())))
    }

    fn buffer_settings(&self) -> BufferSettings {
        small_buffer_settings()
    }
}
