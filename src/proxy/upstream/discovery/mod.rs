//! TODO: the job of this folder, and its modules in reading order.

pub(super) mod address;
pub(super) mod dns;
pub(crate) mod services;
