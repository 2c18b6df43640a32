//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod check;
pub(crate) mod grpc;
pub(crate) mod router;
