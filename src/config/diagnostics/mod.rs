//! Configuration errors, with their positions and remedies.
//!
//! - `error`: the error types and their collector.
//! - `key_path`: the path of a value.
//! - `suggestions`: remedies for the terms of other gateways.

pub(crate) mod error;
pub(crate) mod key_path;
pub(crate) mod suggestions;
