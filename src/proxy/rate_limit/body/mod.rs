//! Finds the value of a `body:FIELD` in a request. Does no I/O.
//!
//! The upstream's parser is unknown. A field is therefore read wherever a common framework could find it, and each of these
//! values is counted (ADR 79).
//!
//! - `json`, `form`: the two formats.
//! - `name`, `folding`: the spellings of a name, and of a value.
//! - `fields`: the fields of one request, as rules see them.
//! - `reference`: the comparison with other parsers, for tests and fuzzing.

mod fields;
mod folding;
mod form;
mod json;
mod name;
#[cfg(test)]
mod reference;
#[cfg(test)]
mod tests;

use http::HeaderMap;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use thiserror::Error;

pub(crate) use fields::{BodyFields, BodySettings, FieldUse};
pub use folding::{Folding, normalize};

/// The charsets in which ASCII has its usual meaning. Some Java clients declare ISO-8859-1 by default.
const CHARSETS: [&str; 4] = ["utf-8", "utf8", "us-ascii", "iso-8859-1"];

/// The maximum length of a value.
const VALUE_BYTES_MAX: usize = 64 << 10;
/// The maximum number of different values of a field, each of which can create a counter.
const VALUES_MAX: usize = 4;
/// The maximum number of occurrences of a field, each of which is normalized.
const OCCURRENCES_MAX: usize = 8;

/// The reason why the upstream could find another value than Weir. The messages are for the client.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
pub enum FieldError {
    /// The body has a `Content-Encoding`.
    #[error("send the body uncompressed")]
    Compressed,
    /// The body has another format or charset.
    #[error("send JSON or `application/x-www-form-urlencoded`, in UTF-8")]
    MediaType,
    /// The body is invalid JSON, from this offset.
    #[error("invalid JSON at byte {0}")]
    Syntax(usize),
    /// The body is a JSON array.
    #[error("send one JSON object, not an array")]
    Batch,
    /// The field has too many values.
    #[error("it has too many values in the body and the query, or an unencoded `;`")]
    Conflict,
    /// The field, or one that contains it, has another type.
    #[error("it must be one UTF-8 string, number or boolean, nested only in objects")]
    Type,
    /// The value is too long.
    #[error("it is too long")]
    TooLong,
}

/// The values that upstreams could find for a field.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct FieldValue {
    /// The different folded values. There are none if the field is absent, `null` or empty.
    pub values: Vec<String>,
    /// Whether some upstreams may not find a value: it is repeated, spelled differently, or not in the declared format.
    pub is_uncertain: bool,
    folding: Folding,
    occurrences: usize,
}

impl FieldValue {
    /// Reads `field` from a request with this raw `query` and whole `body`.
    ///
    /// # Errors
    /// The upstream could find another value.
    pub fn read(
        field: &str,
        folding: Folding,
        headers: &HeaderMap,
        query: &str,
        body: &[u8],
    ) -> Result<Self, FieldError> {
        let mut value = Self {
            folding,
            ..Self::default()
        };
        if !body.is_empty() {
            value.read_body(field, headers, body)?;
        }
        // Rails, Laravel and servlets merge the query into the fields of the body.
        form::read(query.as_bytes(), field, false, &mut value)?;
        Ok(value)
    }

    fn read_body(&mut self, field: &str, headers: &HeaderMap, body: &[u8]) -> Result<(), FieldError> {
        let content_type = readable_content_type(headers)?;
        let media_type = content_type.split(';').next().unwrap_or_default().trim();
        let text = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
        // Many handlers parse JSON whatever its declared type, and Rack parses a body without a type as a form.
        let is_json = media_type.ends_with("json") || json::may_be_document(text);
        let is_form = media_type.is_empty() || content_type.contains("urlencoded");
        if !is_json && !is_form {
            return Err(FieldError::MediaType);
        }
        if is_json {
            json::read(text, field, media_type == "application/json", self)?;
        }
        if is_form {
            let is_declared =
                media_type == "application/x-www-form-urlencoded" && !is_json && text.len() == body.len();
            form::read(text, field, is_declared, self)?;
        }
        Ok(())
    }

    /// Records one occurrence of the field.
    fn add(&mut self, text: &str, is_certain: bool) -> Result<(), FieldError> {
        if text.len() > VALUE_BYTES_MAX {
            return Err(FieldError::TooLong);
        }
        let text = self.folding.fold(text)?;
        // C libraries end a value at NUL.
        if text.contains('\0') {
            return Err(FieldError::Type);
        }
        self.occurrences += 1;
        self.is_uncertain |= !is_certain || self.occurrences > 1;
        if !text.is_empty() && !self.values.contains(&text) {
            self.values.push(text);
        }
        if self.occurrences > OCCURRENCES_MAX || self.values.len() > VALUES_MAX {
            return Err(FieldError::Conflict);
        }
        Ok(())
    }
}

/// Returns whether a message has a content coding.
pub(crate) fn is_compressed(headers: &HeaderMap) -> bool {
    let mut codings = headers.get_all(CONTENT_ENCODING).iter();
    codings.any(|coding| !coding.as_bytes().eq_ignore_ascii_case(b"identity"))
}

/// Returns the content type in lowercase, or `None` if it is repeated, is multipart, or has an unsupported charset.
fn content_type(headers: &HeaderMap) -> Option<String> {
    let mut lines = headers.get_all(CONTENT_TYPE).iter();
    let text = lines
        .next()
        .map_or(Ok(""), |line| line.to_str())
        .ok()?
        .to_ascii_lowercase();
    let has_known_charset = text.split("charset").skip(1).all(|rest| {
        CHARSETS.contains(
            &rest
                .split(';')
                .next()
                .unwrap_or_default()
                .trim_matches([' ', '=', '"']),
        )
    });
    (has_known_charset && lines.next().is_none() && !text.contains("multipart")).then_some(text)
}

/// Returns the content type in lowercase, unless the headers show that no body can be read.
fn readable_content_type(headers: &HeaderMap) -> Result<String, FieldError> {
    if is_compressed(headers) {
        return Err(FieldError::Compressed);
    }
    content_type(headers).ok_or(FieldError::MediaType)
}
