//! The sections that configure one node.
//!
//! - `node_id`: its name.
//! - `listeners`: addresses, TLS and the PROXY protocol.
//! - `proxy`: request limits and timeouts.
//! - `admin`: the admin API.
//! - `dns`: name resolution.
//! - `reload`: hot reload.
//! - `kubernetes`: the controller.

pub(crate) mod admin;
pub(crate) mod dns;
pub(crate) mod kubernetes;
pub(crate) mod listeners;
pub(crate) mod node_id;
pub(crate) mod proxy;
pub(crate) mod reload;
