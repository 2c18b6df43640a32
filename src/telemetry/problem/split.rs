//! The findings that mean that nodes count separately, and what follows from each. Does no I/O.
//!
//! Each of them is urgent, and says that nodes count separately. Some codes are less urgent while there is no evidence of that,
//! as for a spare seed.

/// A finding that means that nodes count separately.
#[derive(Clone, Copy, Debug)]
pub struct Split {
    /// The code of the finding.
    pub code: &'static str,
    /// Whether a node may be running outside the cluster, so that commands and the admin page do not cover it.
    pub hides_nodes: bool,
    /// Whether the finding itself makes usage reports incomplete. For other findings, the usage history and
    /// `sync.min_replicas` show which hits are missing.
    pub delays_reports: bool,
}

impl Split {
    /// Every such finding.
    pub const ALL: [Self; 13] = [
        Self::new("alone", true, true),
        Self::new("gossip-rejected", true, true),
        Self::new("duplicate-node-id", true, true),
        Self::new("node-silent", true, false),
        Self::new("seed-silent", true, false),
        Self::new("name-not-found", true, false),
        Self::new("too-many-members", true, false),
        Self::new("gossip-key-differs", true, false),
        Self::new("peer-unreachable", true, false),
        Self::new("peer-service-not-found", true, false),
        Self::new("configuration-differs", false, false),
        Self::new("modes-differ", false, false),
        Self::new("burst-protection-limits-not-shared", false, false),
    ];

    /// Returns the row for `code`, if that finding means that nodes count separately.
    #[must_use]
    pub fn of(code: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|split| split.code == code)
    }

    const fn new(code: &'static str, hides_nodes: bool, delays_reports: bool) -> Self {
        Self {
            code,
            hides_nodes,
            delays_reports,
        }
    }
}

#[cfg(test)]
mod tests {
    use weir_rules::SyncMode;

    use super::*;
    use crate::problem::{Degradation, MissingNode, Problem, ServiceProblem, Silence, Urgency};

    fn text() -> String {
        "b".to_owned()
    }

    fn silent_seed(missing: Option<MissingNode>) -> Problem {
        let silence = Silence::default();
        Problem::SeedSilent { silence, missing }
    }

    fn unresolved_name(lacks_peers: bool) -> Problem {
        Problem::NameNotFound {
            name: text(),
            why: text(),
            lacks_peers,
        }
    }

    fn other_mode(is_one_local: bool) -> Problem {
        Problem::ModesDiffer {
            peers: text(),
            mode: SyncMode::Gossip,
            is_one_local,
        }
    }

    #[test]
    fn every_split_is_urgent_and_says_that_nodes_count_separately() {
        let silent_node = Problem::NodeSilent {
            node: text(),
            address: None,
            silence_ms: None,
            has_share: false,
        };
        let service = |condition| Problem::Service {
            condition,
            detail: text(),
        };
        let other_configuration = |other_secret| Problem::ConfigurationDiffers {
            peers: vec![text()],
            other_secret,
        };
        let problems = [
            Problem::Alone {
                silence: Silence::default(),
            },
            Problem::GossipRejected {
                senders: None,
                mismatch: None,
            },
            Problem::DuplicateNodeId,
            Problem::NodeIdReused {
                node: text(),
                addresses: text(),
            },
            silent_node,
            silent_seed(Some(MissingNode::Lost)),
            unresolved_name(true),
            Problem::TooManyMembers,
            service(ServiceProblem::GossipKeyDiffers),
            service(ServiceProblem::PeerUnreachable),
            Problem::PeerServiceNotFound { why: text() },
            other_configuration(vec![text()]),
            other_configuration(Vec::new()),
            other_mode(true),
            Problem::BurstProtectionDegraded {
                reason: Degradation::LimitsNotShared,
                peers: text(),
            },
        ];
        for finding in problems.iter().map(|problem| problem.finding("a")) {
            assert_eq!(finding.urgency, Urgency::Now, "{finding:?}");
            assert!(finding.problem.contains("separately"), "{finding:?}");
        }
        let mut codes = Vec::from_iter(problems.iter().map(Problem::code));
        codes.dedup();
        assert_eq!(codes, Split::ALL.map(|split| split.code));
    }

    #[test]
    fn without_evidence_of_a_split_the_same_codes_are_less_urgent() {
        let problems = [silent_seed(None), unresolved_name(false), other_mode(false)];
        assert_eq!(
            problems.map(|problem| problem.finding("a").urgency),
            [Urgency::Note, Urgency::Soon, Urgency::Soon]
        );
    }
}
