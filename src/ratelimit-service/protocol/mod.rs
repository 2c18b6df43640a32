//! The messages of Envoy's rate limit service protocol, and their encodings. Does no I/O.
//!
//! - `call`: a decoded request and response.
//! - [`messages`]: the protobuf types of the public API.
//! - `protobuf`, `json`: the two encodings.
//! - `unit`: Envoy's units of time.

pub(crate) mod call;
pub(crate) mod json;
pub mod messages;
pub(crate) mod protobuf;
pub(crate) mod unit;
