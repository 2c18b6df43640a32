//! What goes wrong on one node, as it tells its peers, so that any node knows it of all. Pure.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::burst_protection::Degradation;

/// Most that a node tells of, and the longest text in one: they travel with membership.
const TROUBLES_MAX: usize = 8;
const TEXT_BYTES_MAX: usize = 240;

/// One thing that only its node sees.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "is", rename_all = "kebab-case")]
pub enum Trouble {
    /// The configuration that it read last is not in force.
    ReloadRefused {
        /// The first error.
        why: String,
    },
    /// Changed certificate files are not in force.
    CertificateRefused,
    /// Kubernetes resources have limits or access rules that are not enforced as written.
    PolicyNotEnforced {
        /// The first resource, and how many others there are.
        name: String,
        /// The problem of the first.
        why: String,
    },
    /// It may not list or watch required Kubernetes resource types.
    KubernetesForbidden {
        /// The resource types.
        name: String,
    },
    /// Its last requests to an upstream have all failed.
    UpstreamFails {
        /// The upstream's name.
        name: String,
        /// How one of them failed.
        why: String,
    },
    /// A burst can exceed a limit in gossip mode.
    BurstProtectionDegraded {
        /// The reason.
        reason: Degradation,
        /// The affected peers.
        peers: String,
    },
    /// Bans recently found no room in the counter table.
    BansDropped,
    /// Requests were recently denied because there was no room for their bucket, slots or queue.
    KeysOverflow {
        /// The rules.
        rules: String,
    },
    /// Levels of token buckets recently found no room.
    BucketsDropped,
    /// Requests or connections were recently shed to stay within the memory budget.
    MemoryPressure,
    /// An embedded node or the rate limit service uses rules with a concurrency limit. `weir-embed` writes this itself.
    ConcurrencyNotEnforced {
        /// The rules.
        rules: String,
    },
}

impl Trouble {
    /// The first of `troubles`, as peers are told of them.
    #[must_use]
    pub fn to_text(mut troubles: Vec<Self>) -> String {
        troubles.truncate(TROUBLES_MAX);
        let clip = |text: &mut String| text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
        for trouble in &mut troubles {
            match trouble {
                Self::ReloadRefused { why: text } | Self::KubernetesForbidden { name: text } => clip(text),
                Self::CertificateRefused
                | Self::BansDropped
                | Self::BucketsDropped
                | Self::MemoryPressure => {}
                Self::KeysOverflow { rules } | Self::ConcurrencyNotEnforced { rules } => clip(rules),
                Self::BurstProtectionDegraded { peers, .. } => clip(peers),
                Self::UpstreamFails { name, why } | Self::PolicyNotEnforced { name, why } => {
                    [name, why].into_iter().for_each(clip);
                }
            }
        }
        serde_json::to_string(&troubles).unwrap_or_default()
    }

    /// Those in `text` that this version knows.
    #[must_use]
    pub fn from_text(text: &str) -> Vec<Self> {
        let told: Vec<Value> = serde_json::from_str(text).unwrap_or_default();
        let known = told
            .into_iter()
            .filter_map(|one| serde_json::from_value(one).ok());
        known.take(TROUBLES_MAX).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_told_is_bounded_and_what_is_not_understood_is_passed_over() {
        let refused = |chars| Trouble::ReloadRefused {
            why: format!("a{}", "ü".repeat(chars)),
        };
        assert_eq!(
            Trouble::from_text(&Trouble::to_text(vec![refused(500); 9])),
            vec![refused(119); 8]
        );
        let newer = r#"[{"is": "on-fire"}, 7, {"is": "certificate-refused"}]"#;
        assert_eq!(Trouble::from_text(newer), [Trouble::CertificateRefused]);
        assert_eq!(Trouble::from_text("[{"), []);
    }
}
