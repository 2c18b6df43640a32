//! Concurrency slots and holds. Their lease protocol is in `lease::pool`.
//!
//! - `standby`: a copy of an arbiter's own slots on its successor.

pub(crate) mod standby;
