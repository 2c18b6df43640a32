//! Reads a dotted path from a JSON object, with the scanner of LLM requests.

use serde_json::Value;

use super::name::FieldName;
use super::{FieldError, FieldValue};
use crate::rate_limit::usage::{SyntaxError, for_each_member, member_name};

impl From<SyntaxError> for FieldError {
    fn from(SyntaxError(offset): SyntaxError) -> Self {
        Self::Syntax(offset)
    }
}

/// Returns whether a lenient parser could find an object or array in `body`, also after a comment or in UTF-16.
pub(super) fn may_be_document(body: &[u8]) -> bool {
    match body.trim_ascii_start().first() {
        Some(b'[') => true,
        Some(first) => !first.is_ascii_alphanumeric() && !b"_%<".contains(first) && body.contains(&b'{'),
        None => false,
    }
}

/// Adds each occurrence of `path` to `found`.
pub(super) fn read(
    json: &[u8],
    path: &str,
    is_certain: bool,
    found: &mut FieldValue,
) -> Result<(), FieldError> {
    match json.trim_ascii() {
        [b'[', ..] => Err(FieldError::Batch),
        b"" | b"null" => Ok(()),
        _ => {
            let names = Vec::from_iter(path.split('.').map(FieldName::new));
            read_object(json, 0, (path, &names), is_certain, found)
        }
    }
}

/// Reads the object from `start` to the end of `json`. `names` are the parts of the configured `path`, which bounds the
/// recursion.
fn read_object(
    json: &[u8],
    start: usize,
    (path, names): (&str, &[FieldName]),
    is_certain: bool,
    found: &mut FieldValue,
) -> Result<(), FieldError> {
    let (wanted, rest) = path.split_once('.').unwrap_or((path, ""));
    let mut is_repeated = false;
    for_each_member(json, start, |key, value| {
        let name = member_name(json, key)?;
        if name != path && !names[0].matches(&name) {
            return Ok(());
        }
        found.is_uncertain |= std::mem::replace(&mut is_repeated, true);
        let is_certain = is_certain && name == wanted;
        match &json[value.clone()] {
            b"null" => Ok(()),
            scalar if rest.is_empty() || name == path => {
                found.add(&scalar_text(scalar).ok_or(FieldError::Type)?, is_certain)
            }
            [b'{', ..] => read_object(
                &json[..value.end],
                value.start,
                (rest, &names[1..]),
                is_certain,
                found,
            ),
            // PHP encodes an empty object as an array.
            b"[]" => Ok(()),
            _ => Err(FieldError::Type),
        }
    })
}

/// Returns the text of a string, number or boolean. `7`, `7.0` and `"7"` are equal.
fn scalar_text(json: &[u8]) -> Option<String> {
    if matches!(json, [b'{' | b'[', ..]) {
        return None;
    }
    Some(match serde_json::from_slice(json).ok()? {
        Value::String(text) => text,
        // The addition turns -0 into 0.
        Value::Number(number) if number.is_f64() => {
            (str::from_utf8(json).ok()?.parse::<f64>().ok()? + 0.0).to_string()
        }
        other => other.to_string(),
    })
}
