//! The way of a connection, up to its requests: accepted, its PROXY header read and its TLS ended (`transport`), its version
//! of HTTP found out (`preface`). `serve` has the order; `http1` speaks HTTP/1, `http2` and `stream` HTTP/2, whose floods
//! `frames` detects; `exchange` answers the requests.

mod handshake;
mod http1;
mod http2;
mod linger;
mod preface;
pub mod proxy_protocol;
pub(crate) mod serve;
mod tls_passthrough;

pub(crate) use crate::server::worker_thread::run;
