//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod authentication;
pub(crate) mod checks;
mod cors;
mod session_cookie;
