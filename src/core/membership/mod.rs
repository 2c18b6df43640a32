//! The state that nodes agree on, computed from membership reports and the time.
//!
//! - `members`: the live nodes.
//! - `mode`: the cluster-wide sync mode.
//! - `limit_changes`: runtime changes of limits.

mod limit_changes;
mod members;
mod mode;

pub use limit_changes::{ChangeError, LimitChange, LimitChanges};
pub use members::{Attributes, ClusterView, Member, MemberReport, MemberTable, Presence};
pub use mode::{ModeAnnouncement, ModeVersion, ParseModeError, WindowRange};
