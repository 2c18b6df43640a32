//! The background tasks of upstreams.
//!
//! - `thread`: runs them, together with `discovery`.
//! - `health_check`: active health checks.
//! - `tls_reload`: reloads TLS files.

mod health_check;
pub(crate) mod thread;
mod tls_reload;
