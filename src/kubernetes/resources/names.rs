//! Checks the characters of names, and shortens generated names to the length of a label.

use sha2::{Digest as _, Sha256};

/// The maximum length of a Service name or a label value.
const LABEL_BYTES_MAX: usize = 63;

/// Returns `text` if it fits into a label, or else its beginning with a hash.
pub(crate) fn shorten_to_dns_label(text: &str) -> String {
    if text.len() <= LABEL_BYTES_MAX {
        return text.to_owned();
    }
    with_hash(text, text)
}

/// Whether `text` has only ASCII letters, digits and the characters in `others`.
pub(crate) fn is_alphanumeric_or(text: &str, others: &str) -> bool {
    text.chars()
        .all(|c| c.is_ascii_alphanumeric() || others.contains(c))
}

/// Whether `text` has only the characters that the API server allows in object names.
pub(crate) fn has_only_name_characters(text: &str) -> bool {
    is_alphanumeric_or(text, "-.") && !text.contains(|c: char| c.is_ascii_uppercase())
}

/// Returns `readable` with a hash of `whole` appended, truncating `readable` so that the result fits into a label.
pub(crate) fn with_hash(readable: &str, whole: &str) -> String {
    let digest = Sha256::digest(whole.as_bytes());
    let hash: String = digest.iter().take(5).map(|byte| format!("{byte:02x}")).collect();
    let remaining = LABEL_BYTES_MAX - 1 - hash.len();
    let beginning: String = readable.chars().take(remaining).collect();
    format!("{}-{hash}", beginning.trim_end_matches(['-', '.']))
}

/// Whether `text` matches `pattern`, in which a final `*` stands for any ending.
pub(crate) fn matches_wildcard(pattern: &str, text: &str) -> bool {
    let start = pattern.strip_suffix('*');
    start.map_or(pattern == text, |start| text.starts_with(start))
}
