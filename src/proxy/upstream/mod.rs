//! Sends requests to upstreams: endpoint selection, connection pools, retries and health.
//!
//! - `request`: sends one request, with retries.
//! - `load_balancer`: selects an endpoint on one worker.
//! - `pool`: that worker's connections to one endpoint.
//! - `client`: the HTTP/1 and HTTP/2 clients.
//! - `cluster`: the endpoints and counters that all workers share.
//! - `maintenance`, `discovery`: health checks and address lookups, on a thread that no request waits for.
//! - `error`, `timeouts`: the failures and time limits of a request.

pub(crate) mod client;
pub(crate) mod cluster;
pub(crate) mod discovery;
pub(crate) mod error;
pub(crate) mod load_balancer;
pub(crate) mod maintenance;
pub(crate) mod pool;
pub(crate) mod request;
mod timeouts;

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use cluster::manager::READINGS_MAX;
use cluster::manager::Upstreams;
use tokio::sync::watch;

use crate::transport::tls::TlsError;
use weir_settings::config::{DnsConfig, UpstreamConfig};

pub(super) use client::body_timeout::{Overdue, Watch};
pub(super) use client::http1::FarEnd;
pub(super) use client::message::{Content, Manner};
pub(super) use cluster::state::UpstreamState;
pub use cluster::stats::{EndpointReading, UpstreamReading};
pub use discovery::services::ServiceAddresses;
pub(super) use error::{Fault, UpstreamError};
pub(super) use load_balancer::algorithms::RoundRobin;
pub(super) use load_balancer::hash_key::{Sorted, cookie};
pub(super) use load_balancer::worker::Upstream;
pub(super) use maintenance::thread::Attendance;
pub(super) use pool::lease::Lease;
pub(super) use pool::pinned::{Personal, asks_to_sign_in};
pub(super) use request::attempt::Answer;
pub(super) use request::mirror_permit::Copying;
pub(super) use request::retry::{Journey, Tries};
pub(super) use timeouts::Timeouts;

#[cfg(test)]
mod tests {
    use weir_settings::config::Config;

    use super::*;

    #[test]
    fn upstreams_beyond_those_with_metrics_of_their_own_are_counted_together() {
        let upstream = |at: usize| format!("{{name: u{at}, targets: ['http://127.0.0.1']}}");
        for (count, last) in [(READINGS_MAX, "u999"), (READINGS_MAX + 2, "")] {
            let all: Vec<_> = (0..count).map(upstream).collect();
            let yaml = format!(
                "node_id: a\nroutes: [{{name: r, upstream: u0}}]\nupstreams: [{}]\n",
                all.join(", ")
            );
            let config = Config::from_yaml("test", &yaml).unwrap();
            let upstreams = Upstreams::new(&config.upstreams, &config.dns, 1);
            let states = upstreams.states().iter().rev().take(2);
            states.for_each(|state| state.slot(0).retries.add(3));
            let readings = upstreams.readings();
            assert_eq!(readings.last().unwrap().name, last);
            assert_eq!(readings.iter().map(|reading| reading.retries).sum::<u64>(), 6);
        }
    }
}
