//! The key `denied`: the response to a denied request.

use http::header::CONTENT_TYPE;
use http::{HeaderName, HeaderValue, StatusCode};
use serde_json::{Value, json};
use weir_rules::DenialResponse;

use super::templates::{read_denial, read_header_map};
use crate::model::limits::RuleFiles;
use crate::model::rules::template::ResponseTemplates;
use crate::schema::section_reader::Section;
use crate::sections::routes::values::{parse_header_name, parse_header_value, parse_mutable_header_name};
use crate::text::scalars::{BadValue, fail, integer_parser};

/// The maximum length of the message in bytes, about a page of text.
const MESSAGE_BYTES_MAX: usize = 4096;

/// Reads the response to a denied request. The defaults are those of Kong.
pub(crate) fn read(
    section: &mut Section<'_>,
    files: &RuleFiles,
    templates: &mut ResponseTemplates,
) -> DenialResponse {
    let mut section = section.section("denied");
    let defaults = DenialResponse::default();
    let response = DenialResponse {
        status: section.value_or("status", parse_status, defaults.status),
        message: section.value_or("message", parse_message, defaults.message),
        content_type: section.optional_value("content_type", parse_media_type),
        headers: read_header_map(section.section("headers"), parse_name, parse_header_value),
    };
    read_denial(&mut section, files, templates);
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

/// Accepts names such as `X-RateLimit-Scope`, but not those that a standard style would overwrite.
fn parse_name(text: &str) -> Result<HeaderName, BadValue> {
    let name = parse_header_name(text)?;
    match name.as_str().strip_prefix("x-ratelimit-") {
        Some(rest) if !rest.starts_with("limit-") && !rest.starts_with("remaining-") => Ok(name),
        _ if name == CONTENT_TYPE => fail("`Content-Type` cannot be set in `headers`", "use `content_type`"),
        _ => parse_mutable_header_name(text),
    }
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
