//! The headers that a proxy adds, removes and interprets. Does no I/O.
//!
//! - `hop_by_hop`: connection-level headers, and the preparation of a request for the next hop.
//! - `sanitize`: removes spoofed headers and forbidden trailers.
//! - `forwarded`: `Forwarded` and `X-Forwarded-*`.
//! - `writer`: adds fields to a map or directly to serialized lines.
//! - `expect`, `date`, `correlation_id`: one header each.
//! - `title_case`: capitalizes names for HTTP/1.

pub(crate) mod correlation_id;
pub(crate) mod date;
pub(crate) mod expect;
pub(crate) mod forwarded;
pub(crate) mod hop_by_hop;
pub(crate) mod sanitize;
pub(crate) mod title_case;
pub(crate) mod writer;
