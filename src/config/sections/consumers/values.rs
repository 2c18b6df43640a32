//! Parses consumer names, group names and credentials.

use serde_json::Value;
use weir_auth::CredentialHash;

use crate::text::scalars::{BadValue, fail, reject_placeholder, sanitize_for_message};

/// The maximum length of a consumer, group or user name in bytes. Such names appear in logs and headers.
pub(super) const NAME_BYTES_MAX: usize = 128;

pub(super) fn parse_credential_hash(text: &str) -> Result<CredentialHash, BadValue> {
    credential(text, None)
}

/// Parses a credential: an API key, or a password if `username` is set. `text` is either a hash, or `plain:` followed by the
/// secret to hash. Errors never include `text`.
pub(super) fn credential(text: &str, username: Option<&str>) -> Result<CredentialHash, BadValue> {
    if let Some(secret) = text.strip_prefix("plain:").filter(|secret| !secret.is_empty()) {
        reject_placeholder(secret)?;
        return Ok(match username {
            Some(username) => CredentialHash::of_password(username, secret),
            None => CredentialHash::of_key(secret.as_bytes()),
        });
    }
    text.parse().or_else(|error: weir_auth::InvalidHash| {
        fail(
            error.to_string(),
            "use `sha256:` and 64 hex digits; `weir keygen api-key` creates a key and its hash, or hashes \
             an existing key with --stdin",
        )
    })
}

/// Parses the name or ID of a consumer.
pub(crate) fn parse_consumer_name(text: &str) -> Result<String, BadValue> {
    let is_plain = !text.chars().any(char::is_control) && text.trim() == text;
    if (1..=NAME_BYTES_MAX).contains(&text.len()) && is_plain {
        Ok(text.to_owned())
    } else {
        let shown = sanitize_for_message(text);
        let problem = format!("`{shown}` is empty, too long or not a valid header value");
        let remedy =
            format!("use 1 to {NAME_BYTES_MAX} bytes without control characters or surrounding spaces");
        fail(problem, remedy)
    }
}

/// Parses a group name. Commas are invalid, because upstreams receive the groups as a comma-separated list.
pub(crate) fn parse_group_name(text: &str) -> Result<String, BadValue> {
    match text.contains(',') {
        true => fail(
            format!("group name `{}` contains a comma", sanitize_for_message(text)),
            "remove the comma, which separates groups in headers",
        ),
        false => parse_consumer_name(text),
    }
}

/// Returns `texts` as a JSON array, or null if there are none.
pub(super) fn list_or_null<T: Into<Value>>(texts: impl Iterator<Item = T>) -> Value {
    let texts: Vec<Value> = texts.map(Into::into).collect();
    Some(texts).filter(|texts| !texts.is_empty()).into()
}
