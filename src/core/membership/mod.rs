//! What nodes know of each other, and agree on: who is alive, the sync mode, changed limits.
//!
//! Pure: what membership reports and the time come in, one consistent view goes out.

mod limit_changes;
mod members;
mod mode;

pub use limit_changes::{ChangeError, LimitChange, LimitChanges};
pub use members::{Attributes, Member, MemberTable, Presence, Sighting, View};
pub use mode::{Announcement, ModeError, ModeVersion, Span};
