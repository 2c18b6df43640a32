//! The key `denied`: the response to a denied request.

use http::header::CONTENT_TYPE;
use http::{HeaderName, HeaderValue, StatusCode};
use serde_json::{Value, json};
use weir_rules::DenialResponse;

use crate::schema::section_reader::Section;
use crate::sections::routes::values::{parse_header_value, parse_mutable_header_name};
use crate::text::scalars::{BadValue, fail, integer_parser};

/// The maximum length of the message in bytes, about a page of text.
const MESSAGE_BYTES_MAX: usize = 4096;

/// Reads the response to a denied request. The defaults are those of Kong.
pub(crate) fn read(section: &mut Section<'_>) -> DenialResponse {
    let mut section = section.section("denied");
    let defaults = DenialResponse::default();
    let response = DenialResponse {
        status: section.value_or("status", parse_status, defaults.status),
        message: section.value_or("message", parse_message, defaults.message),
        content_type: section.optional_value("content_type", parse_media_type),
        headers: read_headers(section.section("headers")),
    };
    section.finish();
    response
}

fn parse_status(text: &str) -> Result<StatusCode, BadValue> {
    let status = integer_parser(400..=599u16)(text)?;
    Ok(StatusCode::from_u16(status).expect("the range is one of statuses"))
}

fn parse_message(text: &str) -> Result<String, BadValue> {
    let is_forbidden = |char: char| char.is_control() && !matches!(char, '\n' | '\t');
    let is_plain = !text.chars().any(is_forbidden);
    if is_plain && text.len() <= MESSAGE_BYTES_MAX {
        Ok(text.to_owned())
    } else {
        let problem = "the message is too long or contains control characters";
        fail(problem, format!("use at most {MESSAGE_BYTES_MAX} bytes of text"))
    }
}

fn parse_media_type(text: &str) -> Result<HeaderValue, BadValue> {
    let value = parse_header_value(text)?;
    let essence = text.split(';').next().unwrap_or_default();
    match essence.trim_end().split_once('/') {
        Some((kind, subtype)) if !kind.is_empty() && !subtype.is_empty() && !essence.contains(',') => {
            Ok(value)
        }
        _ => fail(
            format!("invalid media type `{text}`"),
            "use a type such as `application/json`",
        ),
    }
}

fn read_headers(mut section: Section<'_>) -> Vec<(HeaderName, HeaderValue)> {
    let mut headers: Vec<(HeaderName, HeaderValue)> = Vec::new();
    for key in section.keys() {
        let value = section.value(key, parse_header_value);
        match parse_mutable_header_name(key) {
            Ok(name) if name == CONTENT_TYPE => {
                let problem = "`Content-Type` cannot be set in `headers`";
                section.reject(key, problem, "use `content_type`");
            }
            Ok(name) if headers.iter().any(|(known, _)| *known == name) => {
                section.reject(key, "duplicate key", "remove one of them");
            }
            Ok(name) => headers.extend(value.map(|found| (name, found.value))),
            Err(BadValue { problem, remedy }) => section.reject(key, problem, remedy),
        }
    }
    section.finish();
    headers.sort_by(|(a, _), (b, _)| a.as_str().cmp(b.as_str()));
    headers
}

/// Serializes the response in the format of the file. Returns null for the default response.
pub(crate) fn to_json(response: &DenialResponse) -> Value {
    if *response == DenialResponse::default() {
        return Value::Null;
    }
    let text = |value: &HeaderValue| value.to_str().unwrap_or_default().to_owned();
    let headers = response.headers.iter();
    let headers = headers.map(|(name, value)| (name.to_string(), Value::from(text(value))));
    json!({
        "status": response.status.as_u16(),
        "message": response.message,
        "content_type": response.content_type.as_ref().map(text),
        "headers": Value::Object(headers.collect()),
    })
}
