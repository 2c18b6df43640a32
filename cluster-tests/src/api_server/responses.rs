//! Selects objects for a request, and encodes responses and watch events.

use bytes::Bytes;
use http::{Response, StatusCode};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full};
use serde_json::{Value, json};

use crate::api_server::store::ApiCall;

type Body = UnsyncBoxBody<Bytes, &'static str>;

pub(super) type ApiResponse = Response<Body>;

pub(super) fn matches_selectors(call: &ApiCall, namespace: &str, object: &Value) -> bool {
    let selector = call
        .query
        .get("fieldSelector")
        .map(String::as_str)
        .unwrap_or_default();
    let is_met = |term: &str| match (term.split_once("!="), term.strip_prefix("metadata.name=")) {
        (Some((field, value)), _) => object[field] != value,
        (None, name) => name.is_none_or(|name| object["metadata"]["name"] == name),
    };
    selector.split(',').all(is_met) && (namespace.is_empty() || object["metadata"]["namespace"] == namespace)
}

/// Returns `object`, or only its metadata if `call` requests that.
pub(super) fn object_or_metadata(call: &ApiCall, object: &Value) -> Value {
    if call.is_metadata_only {
        return json!({"kind": "PartialObjectMetadata", "metadata": object["metadata"]});
    }
    object.clone()
}

pub(super) fn event_line(r#type: &str, object: &Value) -> Bytes {
    format!("{}\n", json!({"type": r#type, "object": object})).into()
}

pub(super) fn text_response(code: StatusCode, text: &str) -> ApiResponse {
    let body = Full::new(Bytes::copy_from_slice(text.as_bytes())).map_err(|never| match never {});
    let mut response = Response::new(body.boxed_unsync());
    *response.status_mut() = code;
    response
}

pub(super) fn json_response(code: StatusCode, body: &Value) -> ApiResponse {
    text_response(code, &body.to_string())
}

pub(super) fn status_response(code: StatusCode) -> ApiResponse {
    json_response(
        code,
        &json!({"kind": "Status", "code": code.as_u16(), "message": code.canonical_reason()}),
    )
}
