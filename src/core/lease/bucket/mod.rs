//! Token buckets. Their lease protocol is in `lease::pool`.
//!
//! - `balance`: the level and its refill.
//! - `shape`: the size of a rule's bucket for each client, and the transfer of levels when the rule changes.

pub(crate) mod balance;
pub(crate) mod shape;
