//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod admin;
pub(crate) mod dns;
pub(crate) mod kubernetes;
pub(crate) mod listeners;
pub(crate) mod node_id;
pub(crate) mod proxy;
pub(crate) mod reload;
