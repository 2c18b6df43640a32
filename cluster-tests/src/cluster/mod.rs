//! A cluster of real nodes in front of one upstream.
//!
//! - [`builder`]: configures and starts it.
//! - `handle`: the running [`Cluster`].
//! - [`bounded`]: clusters in bounded mode, and the assertions on what they admit.
//! - `trials`: repeats a trial of a limit if the cluster has reported a cause for its failure.

pub mod bounded;
pub mod builder;
mod handle;
mod trials;

pub use handle::{Cluster, await_peers};
