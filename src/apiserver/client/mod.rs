//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod backoff;
pub(crate) mod connection;
pub(crate) mod error;
pub(crate) mod request;
