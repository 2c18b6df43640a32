//! The state that all workers share.
//!
//! - `shared`: the routes, rules and upstreams of one configuration.
//! - `generation`: the active configuration, and each worker's view of it.
//! - `listeners`: the listening sockets.
//! - `connection_slots`, `connection_limit`: the limits on connections per node and per client.
//! - `auth_cache`, `auth_health`: the approvals and the health of external authentication services.
//! - `jwks`: refreshes the keys of JWT issuers.

pub(crate) mod auth_cache;
pub(crate) mod auth_health;
pub(crate) mod connection_limit;
pub(crate) mod connection_slots;
pub(crate) mod generation;
pub(crate) mod jwks;
pub(crate) mod listeners;
pub(crate) mod shared;
