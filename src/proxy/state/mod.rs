//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod connection_limit;
pub(crate) mod generation;
pub(crate) mod jwks;
pub(crate) mod listeners;
pub(crate) mod shared;
