//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod config;
pub(crate) mod counter_names;
pub(crate) mod extensions;
pub(crate) mod kubernetes;
pub(crate) mod limits;
pub(crate) mod listeners;
pub(crate) mod observability;
pub(crate) mod proxy;
pub(crate) mod ratelimit;
pub(crate) mod replication;
pub(crate) mod routes;
pub(crate) mod rules;
pub(crate) mod server;
pub(crate) mod surroundings;
pub(crate) mod upstreams;
