//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod consumers;
pub(crate) mod limiter;
pub(crate) mod names;
pub(crate) mod observability;
pub(crate) mod replication;
pub(crate) mod root;
pub(crate) mod routes;
pub(crate) mod rules;
pub(crate) mod server;
pub(crate) mod syntax;
pub(crate) mod traffic;
pub(crate) mod upstreams;
