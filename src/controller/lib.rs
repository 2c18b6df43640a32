//! The Kubernetes controller: watches objects, and writes statuses, Events and Services.
//!
//! `weir-kubernetes` interprets the objects. Start at [`start_controller`], which runs this crate on a dedicated thread and takes that
//! translation as an argument.
//!
//! - `options`: the resources to watch, and the timeouts.
//! - `controller`: starts and connects the tasks below.
//! - `client`: sends requests to the API server.
//! - `reflector`: lists and watches the objects, and keeps them in a store.
//! - `reconciler`: runs the translation whenever they change.
//! - `leader_election`: elects the one node that writes.
//! - `status_writer`: writes the result of the translation.
//! - [`helm_hooks`]: one-time changes for the Helm chart.
//! - `metrics` and `clock`: the metrics of this crate, and its clocks.

mod client;
mod clock;
mod controller;
pub mod helm_hooks;
mod leader_election;
mod metrics;
mod options;
mod reconciler;
mod reflector;
mod status_writer;

#[cfg(test)]
mod tests;

pub use client::{ClientConfig, ClientError};
pub use controller::{Handle, StartError, start_controller};
pub use metrics::ApiserverMetrics;
pub use options::{LeaderOptions, Options, Timing};
pub use reflector::SyncState;
