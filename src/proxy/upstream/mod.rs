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

pub(crate) use client::body_timeout::{Overdue, Watch};
pub(crate) use client::http1::FarEnd;
pub(crate) use client::message::{Content, Manner};
pub(crate) use cluster::manager::Upstreams;
pub(crate) use cluster::state::UpstreamState;
pub(crate) use cluster::stats::UpstreamReading;
pub(crate) use discovery::services::ServiceAddresses;
pub(crate) use error::{Fault, UpstreamError};
pub(crate) use load_balancer::algorithms::RoundRobin;
pub(crate) use load_balancer::hash_key::{Sorted, cookie};
pub(crate) use load_balancer::worker::Upstream;
pub(crate) use maintenance::thread::Attendance;
pub(crate) use pool::lease::Lease;
pub(crate) use pool::pinned::{Personal, asks_to_sign_in};
pub(crate) use request::attempt::Answer;
pub(crate) use request::mirror_permit::Copying;
pub(crate) use request::retry::{Journey, Tries};
pub(crate) use timeouts::Timeouts;
