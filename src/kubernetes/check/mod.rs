//! `weir check --manifests`: runs the controller's translation on manifests instead of a cluster, and judges each object by the result.

mod admission;
mod assumptions;
mod findings;
mod input;
pub(crate) mod manifests;
pub(crate) mod report;
mod syntax;

use std::collections::{BTreeMap, BTreeSet};

use findings::Findings;
use report::CheckedObject;
use report::ManifestReport;
use report::Verdict;
use serde::Serialize;

use crate::ingress::{Review, differences, review};
use crate::options::Options;
use crate::report::events::ADVISORY;
use crate::resources::kind::Kind;
use crate::resources::objects::{Name, ObjectKey, Objects};
pub(crate) use crate::translate::outcomes::Outcomes;
use crate::translate::pipeline::{Answer, answer_with_outcomes};
pub use input::MANIFEST_BYTES_MAX;
