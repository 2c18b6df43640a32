//! `weir limits`: what is limited, by how much, who has used it up, and how to change that while the cluster runs.

mod bans;
mod client_overrides;
mod command;
mod format;
mod lookup;
mod peers;
mod rules;
mod top;
pub(super) mod units;

pub use self::command::run;
