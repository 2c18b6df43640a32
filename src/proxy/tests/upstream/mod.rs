//! Upstreams: `load_balancing`, `dns`, `services`, `reloads`, `retries`, `failover` and `broken_responses`; connections in
//! `http2`, `tls`, `unix_sockets`, `idle_connections` and `pinned_connections`.

mod broken_responses;
mod dns;
mod failover;
mod http2;
mod idle_connections;
pub(super) mod load_balancing;
mod pinned_connections;
mod reloads;
mod retries;
mod services;
mod tls;
mod unix_sockets;
