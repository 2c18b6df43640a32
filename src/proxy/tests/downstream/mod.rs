//! TODO: the job of this folder, and its modules in reading order.

mod proxy_protocol;
pub(super) mod tls;
mod tls_clients;
mod tls_passthrough;
