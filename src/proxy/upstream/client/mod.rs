//! The HTTP clients for single upstream connections.
//!
//! - `message`: the request options and response body of both protocols.
//! - `http1`, `http2`: the clients.
//! - `socket`: the TCP connection.
//! - `body_timeout`, `late_upload`: the timeouts of both bodies.
//! - `connection_limit`: limits the connections of all workers to one endpoint.
//! - `connection_count`, `pending_queue`: count open connections, and wake the requests that wait for one.

pub(crate) mod body_timeout;
pub(super) mod connection_count;
pub(super) mod connection_limit;
pub(crate) mod http1;
pub(super) mod http2;
pub(super) mod late_upload;
pub(crate) mod message;
pub(super) mod pending_queue;
pub(super) mod socket;
