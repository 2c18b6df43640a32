//! The protobuf JSON form of `ShouldRateLimit`, for `/json` (<https://protobuf.dev/programming-guides/json/>). Does no I/O.

use serde::Deserialize;
use serde_json::{Value, json};

use super::call::{CallDescriptor, RateLimitCall, RateLimitReply};
use super::messages::{Code, DescriptorStatus, RateLimitOverride};
use super::unit::Unit;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Request {
    domain: Option<String>,
    descriptors: Option<Vec<Descriptor>>,
    #[serde(alias = "hitsAddend")]
    hits_addend: Option<NumberOrString>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Descriptor {
    entries: Option<Vec<Entry>>,
    limit: Option<LimitOverride>,
    #[serde(alias = "hitsAddend")]
    hits_addend: Option<NumberOrString>,
    #[serde(alias = "isNegativeHits")]
    is_negative_hits: Option<bool>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    key: Option<String>,
    value: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LimitOverride {
    #[serde(alias = "requestsPerUnit")]
    requests_per_unit: Option<NumberOrString>,
    unit: Option<NumberOrString>,
}

/// An integer, which may be quoted, or the name of an enum value.
#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a non-negative integer or a string")]
enum NumberOrString {
    Number(u64),
    Text(String),
}

/// Reads a `RateLimitRequest`.
pub(crate) fn decode_call(body: &[u8]) -> Result<RateLimitCall, String> {
    let request: Request = serde_json::from_slice(body).map_err(|error| error.to_string())?;
    let descriptors = request.descriptors.into_iter().flatten();
    Ok(RateLimitCall {
        domain: request.domain.unwrap_or_default(),
        descriptors: descriptors.map(parse_descriptor).collect::<Result<_, _>>()?,
        hits_addend: parse_number(request.hits_addend, "hitsAddend")?.unwrap_or_default(),
    })
}

fn parse_descriptor(descriptor: Descriptor) -> Result<CallDescriptor, String> {
    let entries = descriptor.entries.into_iter().flatten();
    let entries = entries.map(|entry| (entry.key.unwrap_or_default(), entry.value.unwrap_or_default()));
    Ok(CallDescriptor {
        entries: entries.collect(),
        limit: descriptor.limit.map(parse_limit).transpose()?,
        hits_addend: parse_number(descriptor.hits_addend, "hitsAddend")?,
        is_negative_hits: descriptor.is_negative_hits.unwrap_or_default(),
    })
}

fn parse_limit(limit: LimitOverride) -> Result<RateLimitOverride, String> {
    let unit = match limit.unit {
        Some(NumberOrString::Text(name)) => Unit::from_name(&name).ok_or("invalid `unit`")?.proto_number(),
        other => parse_number(other, "unit")?.unwrap_or_default(),
    };
    Ok(RateLimitOverride {
        requests_per_unit: parse_number(limit.requests_per_unit, "requestsPerUnit")?.unwrap_or_default(),
        unit,
    })
}

fn parse_number<N: TryFrom<u64>>(scalar: Option<NumberOrString>, field: &str) -> Result<Option<N>, String> {
    let number = match scalar {
        None => return Ok(None),
        Some(NumberOrString::Number(number)) => Some(number),
        Some(NumberOrString::Text(text)) => text.parse().ok(),
    };
    let number = number.and_then(|number| N::try_from(number).ok());
    number.map(Some).ok_or_else(|| format!("invalid `{field}`"))
}

/// Writes a `RateLimitResponse`.
pub(crate) fn encode_reply(reply: RateLimitReply) -> Value {
    let (response, metadata) = (reply.response, reply.dynamic_metadata);
    let headers = response.response_headers_to_add.iter();
    let headers = headers.map(|header| json!({"key": header.key, "value": header.value}));
    object_without_defaults([
        ("overallCode", encode_code(response.overall_code())),
        ("statuses", response.statuses.iter().map(encode_status).collect()),
        ("responseHeadersToAdd", headers.collect()),
        ("dynamicMetadata", metadata.into()),
    ])
}

fn encode_status(status: &DescriptorStatus) -> Value {
    let limit = status.current_limit.as_ref().map(|limit| {
        object_without_defaults([
            ("name", limit.name.as_str().into()),
            ("requestsPerUnit", limit.requests_per_unit.into()),
            ("unit", Unit::from_proto_number(limit.unit).map(Unit::name).into()),
        ])
    });
    let reset = status.duration_until_reset.map(|it| format!("{}s", it.seconds));
    object_without_defaults([
        ("code", encode_code(status.code())),
        ("currentLimit", limit.into()),
        ("limitRemaining", status.limit_remaining.into()),
        ("durationUntilReset", reset.into()),
    ])
}

fn encode_code(code: Code) -> Value {
    let is_over_limit = code == Code::OverLimit;
    Value::from(if is_over_limit { "OVER_LIMIT" } else { "OK" })
}

/// Builds a JSON object without the fields that have their default value.
fn object_without_defaults<const N: usize>(fields: [(&str, Value); N]) -> Value {
    let is_default = |value: &Value| value.is_null() || *value == 0 || *value == "" || *value == json!([]);
    let fields = fields.into_iter().filter(|(_, value)| !is_default(value));
    fields.collect()
}
