//! The Kubernetes API client: watches objects, and writes statuses, Events and Services.
//!
//! `weir-kubernetes` interprets the objects. Start at [`attend`], which runs this crate on a dedicated thread and takes that
//! translation as an argument.
//!
//! - `access` finds the API server and the credentials, and `api` sends one request.
//! - `follow` lists and watches one resource type. `fetch` loads the Secrets and `ConfigMap`s that `referenced` selects.
//! - `mirror` caches all objects, and `keeper` passes them on when they change. `copy` stores them on disk, for a start without the
//!   API server.
//! - `lease` and `election` elect the one node that writes. `due` selects the pending writes, and `writer` sends them.
//! - [`metrics`] has the counters of this crate.

mod client;
mod clock;
mod controller;
mod leader_election;
pub mod metrics;
mod options;
mod reconciler;
mod reflector;
mod status_writer;

#[cfg(test)]
mod tests;

pub use client::connection::{Access, AccessError};
pub use controller::{AttendError, Handle, attend};
pub use metrics::ApiserverMetrics;
pub use options::{Options, Pace, Writing};
pub use reflector::store::Standing;
