//! Execution support that is independent of HTTP.
//!
//! - `deferred`: keeps the futures of requests small.
//! - `ticks`: a worker's coarse clock.
//! - `memory_budget`: measures memory pressure.
//! - `shedding`: decides how much memory each worker must free.
//! - `background`: threads for maintenance tasks.
//! - `executor`: runs hyper's tasks.

pub(crate) mod background;
pub(crate) mod deferred;
pub(crate) mod executor;
pub(crate) mod memory_budget;
pub(crate) mod shedding;
pub(crate) mod ticks;
