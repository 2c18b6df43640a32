//! The memory of the process.
//!
//! - [`usage`]: its usage and limit.
//! - [`deferred_drop`]: frees large values on another thread.

pub mod deferred_drop;
pub mod usage;
