//! Concurrency slots and holds. Their lease protocol is in `lease::pool`.
//!
//! - `standby`: copies of slots on an arbiter's successor.

pub(crate) mod standby;
