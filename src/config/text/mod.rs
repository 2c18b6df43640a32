//! Converts single values from and to text.
//!
//! - `scalars`: parses numbers, durations, sizes, names and secrets.
//! - `format`: formats values for JSON and debug output.

pub(crate) mod format;
pub(crate) mod scalars;
