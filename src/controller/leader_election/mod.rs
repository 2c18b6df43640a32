//! Elects the one node that writes statuses, Events and Services.
//!
//! - `lease_record`: the rules for taking a Lease.
//! - `elector`: acquires, renews and releases it.

mod elector;
mod lease_record;

pub(crate) use elector::{Elector, LeaderDeadline};
