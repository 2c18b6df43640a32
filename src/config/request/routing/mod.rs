//! Finds the route of a request.
//!
//! - `router`: the order of precedence, and the index by listener and host.
//! - `path_trie`: the index of one host by path.
//! - `candidate`: the conditions on method, scheme, headers and query.
//! - `header`: the values of a header that conditions and selectors compare.
//! - `host`: normalizes host names.
//!
//! It is in this crate so that warnings can ask the same router as requests do. Lookups are `#[inline]`, because this crate is
//! optimized for size.

mod candidate;
mod header;
mod host;
mod path_trie;
mod router;

pub use candidate::{
    MatchCandidate, MatchInput, is_script_header, matches_header, matches_query, meets_conditions,
};
pub use header::{header_values, normalize_selector_value, values_of_line};
pub use host::{RequestHost, normalize_host, without_port};
pub use router::{MatchedRoute, Router};
