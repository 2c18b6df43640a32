//! TODO: the job of this folder, and its modules in reading order.

pub(super) mod context;
mod forward_auth;
pub(super) mod validate;
