//! TODO: the job of this folder, and its modules in reading order.

mod health_check;
pub(crate) mod thread;
mod tls_reload;
