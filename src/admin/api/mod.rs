//! TODO: the job of this folder, and its modules in reading order.

mod auth;
pub(crate) mod handlers;
mod request;
mod response;
pub(crate) mod router;

#[cfg(test)]
mod tests;
