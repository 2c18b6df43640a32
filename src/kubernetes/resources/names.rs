//! TODO: the job of this module.

use serde::Deserialize as _;
use sha2::{Digest as _, Sha256};

/// Longest name of a Service, and longest value of a label.
const LABEL_BYTES_MAX: usize = 63;

/// `text` if it fits into a label, else its beginning with a hash of `whole`.
pub(crate) fn bounded(text: &str, whole: &str) -> String {
    if text.len() <= LABEL_BYTES_MAX {
        return text.to_owned();
    }
    hashed(text, whole)
}

/// The beginning of `readable` with a hash of `whole`, as long as a label can be.
pub(crate) fn hashed(readable: &str, whole: &str) -> String {
    let digest = Sha256::digest(whole.as_bytes());
    let hash: String = digest.iter().take(5).map(|byte| format!("{byte:02x}")).collect();
    let room = LABEL_BYTES_MAX - 1 - hash.len();
    let beginning: String = readable.chars().take(room).collect();
    format!("{}-{hash}", beginning.trim_end_matches(['-', '.']))
}
