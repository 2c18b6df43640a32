//! The way of a connection, up to its requests: accepted, its PROXY header read and its TLS ended (`transport`), its version
//! of HTTP found out (`preface`). `serve` has the order; `http1` speaks HTTP/1, `http2` and `stream` HTTP/2, whose floods
//! `frames` detects; `exchange` answers the requests.

mod cork;
mod frame_guard;
mod frames;
mod http1;
mod http2;
mod linger;
mod listener;
mod passthrough;
mod preface;
pub mod proxy_protocol;
mod reception;
mod run;
mod send_timeout;
mod serve;
mod stream;
mod streams;
mod transport;
mod upload_window;

pub(crate) use run::run;
