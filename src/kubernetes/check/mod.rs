//! `weir check --manifests`: runs the controller's translation on manifests instead of a cluster, and rates each object by the
//! result.
//!
//! - `manifests`: the entry point.
//! - `syntax`: parses YAML and JSON.
//! - `input`: extracts the objects, and applies defaults.
//! - `admission`: the API server's validation.
//! - `assumptions`: completes a partial input.
//! - `findings`: derives the verdict for each object.
//! - `policy_targets`: reports the targets that a policy does not reach.
//! - `report`: the result.

mod admission;
mod assumptions;
mod findings;
mod input;
mod manifests;
mod policy_targets;
mod report;
mod syntax;

pub use input::MANIFEST_BYTES_MAX;
pub use manifests::Manifests;
pub use report::{CheckResult, CheckedObject, ManifestReport};
