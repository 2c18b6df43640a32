//! The key `upstreams`.
//!
//! - `settings`: the declarations.
//! - `upstream`: reads one upstream.
//! - `timeouts`: timeouts and their defaults.
//! - `values`: parsers of single values.
//! - `json`: serialization.

mod json;
pub(super) mod settings;
pub(super) mod timeouts;
pub(crate) mod upstream;
mod values;
