//! TODO: the job of this folder, and its modules in reading order.

pub(super) mod account;
pub(super) mod holder;
pub(super) mod ledger;
#[cfg(test)]
mod model;
pub(crate) mod participants;
pub(crate) mod size;
