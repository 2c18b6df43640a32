//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod call;
pub(crate) mod json;
pub mod messages;
pub(crate) mod protobuf;
pub(crate) mod unit;
