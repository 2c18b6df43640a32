//! Leases of window limits: each is a ceiling on one node's count of one row.
//!
//! - `size`, `participants`: the sizes of leases, and the number of nodes that share a limit.
//! - `account`, `ledger`: the rules of a holder and of an arbiter, which `model` checks.
//! - `holder`: applies accounts to rows and waiting requests.

pub(super) mod account;
pub(super) mod holder;
pub(super) mod ledger;
#[cfg(test)]
mod model;
pub(crate) mod participants;
pub(crate) mod size;
