//! TODO: the job of this folder, and its modules in reading order.

mod errors;
mod grpc;
mod header_semantics;
mod headers;
mod informational;
pub(super) mod messages;
mod rejected_uploads;
