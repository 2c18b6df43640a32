//! Defines node problems in the form that earlier releases made public. Add new kinds of problems to [`Problem`], not to this
//! module. Does no I/O.

use serde::{Deserialize, Serialize};
use weir_telemetry::problem::{self, Degradation, Problem};

/// A problem that a node detects locally and publishes to its peers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "is", rename_all = "kebab-case")]
pub enum LocalProblem {
    /// The last configuration reload was rejected.
    ReloadRefused {
        /// The first error.
        why: String,
    },
    /// Changed certificate files were rejected and are not in use.
    CertificateRefused,
    /// Kubernetes resources have limits or access rules that are not enforced as written.
    PolicyNotEnforced {
        /// The name of the first affected resource, and the number of other affected resources.
        name: String,
        /// The problem of the first resource.
        why: String,
    },
    /// The node is not permitted to list or watch required Kubernetes resource types.
    KubernetesForbidden {
        /// The resource types.
        name: String,
    },
    /// The node's most recent requests to an upstream have all failed.
    UpstreamFails {
        /// The upstream's name.
        name: String,
        /// The error of one of the failed requests.
        why: String,
    },
    /// A burst can exceed a limit in gossip mode.
    BurstProtectionDegraded {
        /// The reason.
        reason: Degradation,
        /// The affected peers.
        peers: String,
    },
    /// Bans were recently dropped because the counter table was full.
    BansDropped,
    /// Requests were recently denied because there was no capacity to track their bucket, slots or queue.
    KeysOverflow {
        /// The names of the affected rules.
        rules: String,
    },
    /// Token bucket levels were recently dropped for lack of capacity.
    BucketsDropped,
    /// Requests or connections were recently shed to stay within the memory budget.
    MemoryPressure,
    /// An embedded node or the rate limit service uses rules with a concurrency limit.
    ConcurrencyNotEnforced {
        /// The names of the affected rules.
        rules: String,
    },
}

impl LocalProblem {
    /// Encodes `problems` as text for publication to peers. A long list is truncated.
    #[must_use]
    #[expect(clippy::needless_pass_by_value, reason = "the released signature")]
    pub fn to_text(problems: Vec<Self>) -> String {
        problem::encode(&problems)
    }

    /// Decodes the entries of `text` that this type can represent.
    #[must_use]
    pub fn from_text(text: &str) -> Vec<Self> {
        problem::decode(text)
    }

    /// Converts this value to a `Problem` through JSON, because both types have the same JSON form.
    pub(super) fn to_problem(&self) -> Option<Problem> {
        serde_json::to_value(self).and_then(serde_json::from_value).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_trouble_is_a_problem_with_the_same_json() {
        let (name, why, rules) = (|| "name".to_owned(), || "why".to_owned(), || "a, b".to_owned());
        for trouble in [
            LocalProblem::ReloadRefused { why: why() },
            LocalProblem::CertificateRefused,
            LocalProblem::PolicyNotEnforced {
                name: name(),
                why: why(),
            },
            LocalProblem::KubernetesForbidden { name: name() },
            LocalProblem::UpstreamFails {
                name: name(),
                why: why(),
            },
            LocalProblem::BurstProtectionDegraded {
                reason: Degradation::Timeouts,
                peers: name(),
            },
            LocalProblem::BansDropped,
            LocalProblem::KeysOverflow { rules: rules() },
            LocalProblem::BucketsDropped,
            LocalProblem::MemoryPressure,
            LocalProblem::ConcurrencyNotEnforced { rules: rules() },
        ] {
            let published = problem::encode(&[trouble.to_problem().unwrap(), Problem::TooManyMembers]);
            assert_eq!(LocalProblem::from_text(&published), [trouble]);
        }
    }
}
