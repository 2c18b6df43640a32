//! TODO: the job of this folder, and its modules in reading order.

mod values;
pub(crate) mod api_keys;
mod issuers;
mod claims;
pub(super) mod auth;
pub(super) mod consumer;
pub(super) mod settings;

