//! The types of a validated configuration. They do not depend on the code that reads them.
//!
//! - `config`: the root type.
//! - `server`: admin API, DNS and reload.
//! - `listeners`: addresses and TLS.
//! - `proxy`: request limits and client identification.
//! - `routes`: matches, actions and policies.
//! - `upstreams`: endpoints, retries and health checks.
//! - `rules`: rate limit rules.
//! - `limits`: settings shared by all rules.
//! - `ratelimit`: the rate limit service.
//! - `replication`: membership and counter replication.
//! - `observability`: logs and traces.
//! - `kubernetes`: the controller.
//! - `counter_names`: shared counters of generated routes.
//! - `extensions`: settings that released types have no field for.
//! - `surroundings`: host facts that provide defaults.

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
