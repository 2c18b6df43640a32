//! Finds the value of a `body:FIELD` in a request. Does no I/O.
//!
//! The upstream's parser is unknown. A field is therefore read wherever a common framework could find it, and all of these
//! values must be equal (ADR 79).
//!
//! - `json`, `form`: the two formats.
//! - `fields`: the fields of one request, as rules see them.
//! - `reference`: the comparison with other parsers, for tests and fuzzing.

mod fields;
mod form;
mod json;
#[cfg(test)]
mod reference;
#[cfg(test)]
mod tests;

use http::HeaderMap;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use icu_normalizer::ComposingNormalizerBorrowed;
use thiserror::Error;
use weir_core::KeyPart;

pub(crate) use fields::{BodyFields, BodySettings, FieldUse};

/// The charsets in which ASCII has its usual meaning. Some Java clients declare ISO-8859-1 by default.
const CHARSETS: [&str; 4] = ["utf-8", "utf8", "us-ascii", "iso-8859-1"];

/// The maximum length of a value. Normalization can make it eleven times as long.
const VALUE_BYTES_MAX: usize = 64 << 10;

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
    /// The field has several values.
    #[error("it has different values in the body or the query, or an unencoded `;`")]
    Conflict,
    /// The field, or one that contains it, has another type.
    #[error("it must be one UTF-8 string, number or boolean, nested only in objects")]
    Type,
    /// The value is too long.
    #[error("it exceeds {VALUE_BYTES_MAX} bytes")]
    TooLong,
}

/// The value of a field.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct FieldValue {
    /// The value without case and surrounding spaces. `None` if it is absent, `null` or empty.
    pub text: Option<String>,
    /// Whether some upstreams may not find it: it is repeated, spelled differently, or not in the declared format.
    pub is_uncertain: bool,
}

impl FieldValue {
    /// Reads `field` from a request with this raw `query` and whole `body`.
    ///
    /// # Errors
    /// The upstream could find another value.
    pub fn read(field: &str, headers: &HeaderMap, query: &str, body: &[u8]) -> Result<Self, FieldError> {
        let mut value = Self::default();
        if !body.is_empty() {
            value.read_body(field, headers, body)?;
        }
        // Rails, Laravel and servlets merge the query into the fields of the body.
        form::read(query.as_bytes(), field, false, &mut value)?;
        value.text.take_if(|text| text.is_empty());
        Ok(value)
    }

    fn read_body(&mut self, field: &str, headers: &HeaderMap, body: &[u8]) -> Result<(), FieldError> {
        if is_compressed(headers) {
            return Err(FieldError::Compressed);
        }
        let content_type = content_type(headers).ok_or(FieldError::MediaType)?;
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
        let text = normalize(text);
        // C libraries end a value at NUL.
        if text.contains('\0') {
            return Err(FieldError::Type);
        }
        if self.text.as_ref().is_some_and(|known| *known != text) {
            return Err(FieldError::Conflict);
        }
        self.is_uncertain |= !is_certain || self.text.is_some();
        self.text = Some(text);
        Ok(())
    }
}

/// Returns the form in which values are compared. Login forms apply NFKC (Unicode Standard Annex 15), under which `ａ` is `a`. That
/// step is here to keep its tables out of embedded nodes.
#[must_use]
pub fn normalize(value: &str) -> String {
    KeyPart::fold_body_value(&ComposingNormalizerBorrowed::new_nfkc().normalize(value))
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

/// Returns whether some framework takes the field `name` for `wanted`. Go and ASP.NET ignore case, Protocol Buffers accept
/// `userId` for `user_id`, and PHP replaces punctuation with `_`. A leading `_` is significant, as in `_id` and `_token`.
fn is_similar_name(name: &str, wanted: &str) -> bool {
    fn significant(name: &str) -> impl Iterator<Item = char> {
        let prefix = name.trim_start().starts_with(['_', '.']).then_some('_');
        let letters = name
            .chars()
            .take_while(|c| *c != '\0')
            .filter(|c| !matches!(c, '_' | '-' | '.' | ' ' | '[' | ']'));
        prefix
            .into_iter()
            .chain(letters.flat_map(char::to_lowercase).flat_map(char::to_uppercase))
    }
    significant(name).eq(significant(wanted))
}
