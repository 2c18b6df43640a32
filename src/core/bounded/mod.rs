//! Bounded mode: divides a limit among nodes, so that their sum never exceeds it. `docs/internals/bounded.md` has the
//! proof.
//!
//! Received records and the time are arguments, and the records to publish are results. In reading order:
//!
//! - `record`: the record that a replica publishes.
//! - `roster`, `ineligibility`: the replicas that take a share of each window, and the reasons not to.
//! - `share`, `share_source`: the size of a share, and how the counter table obtains it.
//! - `tokens`, `transfer`: the rules and the protocol of token transfers.
//! - `handoff`: the successor that receives the tokens of a replica that leaves.
//! - `escrow`: connects the roster and the handoffs of one node.
//! - `safety_rules`: the rules that the model checks disable one at a time, to show that each is needed.

pub(crate) mod escrow;
mod handoff;
mod ineligibility;
#[cfg(test)]
pub(crate) mod model;
mod record;
mod roster;
mod safety_rules;
mod share;
pub(crate) mod share_source;
mod tokens;
pub(crate) mod transfer;

pub use escrow::{
    AnnouncedMode, Escrow, EscrowChanges, EscrowStats, EscrowStatus, ForgetError, HandoffStatus, LogProgress,
    MemberInfo, PeriodStatus, row_retention,
};
pub use handoff::{Handoff, HandoffEntry, HandoffError, HandoffRecord, HandoffState, choose_successor};
pub use ineligibility::NoShareReason;
pub use record::{RecordError, RosterRecord};
pub use roster::{ListedAnswer, ListedNodes, MemberStatus, Roster, RosterConfig};
pub use share::{Membership, ShareTable, replica_hash, token_contention_priority};
pub use share_source::{NoShares, Shares};
pub use tokens::{TokenAccount, TokenExchange, TokenReply, TokenRequest, token_allowance};
pub use transfer::TransferStats;
