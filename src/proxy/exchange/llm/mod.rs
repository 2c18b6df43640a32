//! The step of routes with `llm`.
//!
//! - `admit`: admits a request with its model, and asks for its usage.
//! - `buffered_body`: holds the request body in memory.

pub(super) mod admit;
pub(crate) mod buffered_body;
