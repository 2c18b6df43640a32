//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod body;
pub(crate) mod headers;
pub mod http1;
pub(crate) mod http2;
