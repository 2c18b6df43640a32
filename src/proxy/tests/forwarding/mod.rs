//! Forwarding: `messages`, `headers`, `header_semantics` and `informational` responses; failures in `errors`, `grpc` and
//! `rejected_uploads`.

mod errors;
mod grpc;
mod header_semantics;
mod headers;
mod informational;
pub(super) mod messages;
mod rejected_uploads;
