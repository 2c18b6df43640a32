//! Random faults, and the judge of what a cluster makes of them.
//!
//! A [`Run`] starts nodes on hosts of their own, each with its own clock and disk, and a [`Wire`](crate::gossip::proxy::Wire) between
//! them; asks them without a break; and breaks what the plan says. In reading order:
//!
//! - [`plan`]: what goes wrong, and when. Pure.
//! - [`subject`]: what is counted meanwhile.
//! - [`load`]: clients that ask on whatever happens.
//! - [`ledger`]: what clients saw and what the upstream received.
//! - [`judge`]: what each mode promises, and whether it was kept. Pure.
//! - `kinds`: the clients and checks of token buckets, queues, concurrency limits and bans.
//! - [`injury`]: how each fault is made, and seen to have happened.
//! - [`recovery`]: how soon all is well again.
//! - [`run`]: the order of all this.
//! - [`report`]: what came out.

pub mod history;
pub mod injection;
mod limit_kinds;
pub mod load;
pub mod oracle;
pub mod plan;
pub mod recovery;
pub mod report;
pub mod rules;
pub mod run;

pub use plan::{Kind, Plan, Round};
pub use report::Report;
pub use rules::Subject;
pub use run::Run;
