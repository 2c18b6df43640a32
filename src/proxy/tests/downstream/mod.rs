//! Client connections: `proxy_protocol`, `tls`, `tls_clients` and `tls_passthrough`.

mod proxy_protocol;
pub(super) mod tls;
mod tls_clients;
mod tls_passthrough;
