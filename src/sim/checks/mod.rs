//! Invariants and measurements that do not depend on the code under test.
//!
//! - `oracle`: the true admitted counts.
//! - `eviction`: the invariants of a node's counter table.
//! - `bounded_limit`, `exclusions`: the guarantee of bounded mode, and what its assumptions exclude.
//! - `propagation`: the time until all nodes know of an admission.
//! - `trace`: describes frames for failure reports.

pub(crate) mod bounded_limit;
pub(crate) mod eviction;
pub(crate) mod exclusions;
pub(crate) mod oracle;
pub(crate) mod propagation;
pub(crate) mod trace;
