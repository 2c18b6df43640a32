//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod authority;
mod client_verifier;
pub(crate) mod listener;
pub(crate) mod stream;
pub(crate) mod tls;
