//! The part of a node that all entry points share: the proxy, the rate limit service, `weir ratelimit` and `weir-embed`.
//!
//! An entry point turns a request into charges, and a decision into a response. This crate owns everything in between, so that
//! all entry points limit alike and report the same problems. It has no listener.
//!
//! In reading order:
//!
//! - [`Startup`] builds the limiter and joins the cluster, which yields a [`Node`].
//! - [`Decider`] runs the decision sequence: pause check, decision, wait, count announcement and accounting. Start here.
//! - [`RuleCounters`] records the outcome of each request in the [`DecisionCounts`] of its entry point.
//! - [`history`] remembers who was denied, and the peak demand of the busiest clients.
//! - [`Monitor`] detects problems, logs them and publishes them to peers. They are defined in [`weir_telemetry::problem`].
//! - [`peers`] describes the other nodes, and [`ClusterState`] derives problems from that description.
//! - [`http`], [`memory`] and [`secrets`] hold the HTTP conventions, memory handling and secret readers of the entry points.
//! - [`watched_files`] reads complete versions of files that keep changing.
//!
//! An admitted request that needs no wait takes no lock and allocates nothing here.
//!
//! This is an internal crate without a stable API. The `weir` library exports only [`admission`].

mod counts;
mod decision;
pub mod history;
pub mod http;
mod lifecycle;
pub mod memory;
mod monitor;
pub mod peers;
pub mod secrets;
pub mod watched_files;

pub use self::counts::waits::{CompletedWaits, WaitCounts};
pub use self::counts::{DecisionCounts, DecisionTotals, DenialStats, RuleStats};
pub use self::decision::{
    AttemptResult, DecidedRequest, Decider, PendingDecision, PendingGossipFlush, WaitBudget,
};
pub use self::monitor::{
    CapacityStats, ClusterState, ExceededLimit, LeaseStats, Monitor, MonitorSources, periods_by_id,
};
pub use counts::rules::RuleCounters;
pub use counts::sharded::{Sharded, ShardedMap};
pub use lifecycle::{Node, Startup};

/// The building blocks of the decision sequence.
pub mod admission {
    pub use weir_telemetry::clock::wall_clock;
    pub use weir_telemetry::metrics::{LATENCY_BUCKETS, bucket_index, micros};

    pub use crate::counts::waits::{LeaseWaits, WaitMetricsRecorder, WaitOutcome};
    pub use crate::decision::announce::{FlushFuture, GOSSIP_FLUSH_WAIT_MAX, GossipWaker};
    pub use crate::decision::pause::resync_after_pause as get_in_touch;
    pub use crate::decision::slots::Slots;
    pub use crate::decision::wait::AdmissionDriver;
}
