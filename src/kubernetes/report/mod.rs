//! Reports the result of the translation to the objects, as statuses and Events.
//!
//! - `diagnostics`: collects warnings during the translation.
//! - `unenforced`: limits and access rules that are not enforced as written.
//! - `conditions`: status conditions.
//! - `status`: merges a desired status with the current one.
//! - `events`: selects the changed statuses, and derives Events.

mod conditions;
mod diagnostics;
mod events;
mod status;
mod unenforced;

pub(crate) use conditions::{Condition, merge_conditions};
pub(crate) use diagnostics::{Diagnostics, Warnings};
pub use events::Event;
pub(crate) use events::{ADVISORY_REASON, StatusCollector};
pub use status::StatusUpdate;
pub(crate) use status::{
    ANCESTORS_MAX, StatusEntry, multi_controller_status, unenforced_condition, updated_status,
};
pub(crate) use unenforced::UnenforcedMessages;
pub use unenforced::UnenforcedObject;
