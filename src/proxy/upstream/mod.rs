//! Sends requests to upstreams: endpoint selection, connection pools, retries and health.
//!
//! - `request`: sends one request, with retries.
//! - `load_balancer`: selects an endpoint on one worker.
//! - `pool`: that worker's connections to one endpoint.
//! - `client`: the HTTP/1 and HTTP/2 clients.
//! - `cluster`: the endpoints and counters that all workers share.
//! - `maintenance`, `discovery`: health checks and address lookups, on a thread that no request waits for.
//! - `error`, `timeouts`: the failures and time limits of a request.

mod client;
pub(crate) mod cluster;
pub(crate) mod discovery;
mod error;
mod load_balancer;
mod maintenance;
mod pool;
mod request;
mod timeouts;

pub(crate) use client::body_timeout::{BodyTimeoutError, BodyTimer};
pub(crate) use client::http1::TunnelStream;
pub(crate) use client::message::{SendOptions, UpstreamBody};
pub(crate) use cluster::consecutive_failures::FailureStreak;
pub(crate) use cluster::manager::Upstreams;
pub(crate) use cluster::state::UpstreamState;
pub(crate) use cluster::stats::UpstreamStats;
pub(crate) use discovery::services::ServiceAddresses;
pub(crate) use error::{TransportError, UpstreamError};
pub(crate) use load_balancer::algorithms::RoundRobin;
pub(crate) use load_balancer::hash_key::{HashInput, cookie};
pub(crate) use load_balancer::worker::WorkerUpstream;
pub(crate) use maintenance::thread::MaintenanceTasks;
pub(crate) use pool::lease::Lease;
pub(crate) use pool::pinned::{PinnedConnection, requests_connection_auth};
pub(crate) use request::attempt::UpstreamResponse;
pub(crate) use request::mirror_permit::MirrorPermit;
pub(crate) use request::retry::{ForwardParams, RequestAttempts};
pub(crate) use timeouts::Timeouts;
