//! The memory of the process.
//!
//! - [`usage`]: its usage and limit.
//! - [`deferred_drop`]: frees large values on another thread.
//! - [`purge`]: returns free memory to the system.

pub mod deferred_drop;
pub mod purge;
pub mod usage;
