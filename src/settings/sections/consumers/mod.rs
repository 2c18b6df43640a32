//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod api_keys;
pub(super) mod auth;
mod claims;
pub(super) mod consumer;
mod issuers;
pub(super) mod settings;
mod values;
