//! TODO: the job of this folder, and its modules in reading order.

mod broken_responses;
mod dns;
mod failover;
mod http2;
mod idle_connections;
pub(super) mod load_balancing;
mod pinned_connections;
mod retries;
mod services;
mod tls;
mod unix_sockets;
