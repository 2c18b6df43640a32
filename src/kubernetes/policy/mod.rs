//! The parts that `LimitPolicy` and `RoutePolicy` share.
//!
//! - `schema`: the schema of targets, and the API server's validation.
//! - `targets`: indexes policies by target, and finds invalid targets.
//! - `consumers`: finds references to consumers and groups that do not exist.
//! - `status`: statuses and warnings.

mod consumers;
pub(crate) mod schema;
mod status;
mod targets;

pub(crate) use consumers::KnownConsumers;
pub(crate) use status::{PolicyWarnings, StatusContext, find_warnings};
pub(crate) use targets::{
    TargetIndex, missing_section_message, policy_targets, report_invalid_targets, target_key,
};
