//! Builds the response to `GET /v1/status`. Does no I/O.
//!
//! `weir-node` detects the problems. This module groups them by node, and adds the findings that only the admin API shows, such
//! as readiness and runtime overrides.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use weir_core::{SyncMode, UnixMillis};
use weir_node::peers::{self, Incarnation};
use weir_node::{ClusterState, ExceededLimit};
use weir_telemetry::problem::{Finding, Problem};

use super::metrics::Metrics;
use super::troubles::LocalProblem;
use super::views::{
    FindingView, NodeState, NodeStatusView, NodeView, PeersView, RuleView, StatusView, Urgency,
};

pub use weir_telemetry::problem::{format_duration, join_names};

/// The longest time before a certificate expires at which the status warns, in seconds. A node omits short-lived certificates
/// from its inputs until their own warning is due.
const CERT_EXPIRY_WARN_SECS: u64 = 14 * 86_400;

/// The data that a status is built from, in addition to [`PeersView`].
#[derive(Clone, Debug, Default)]
pub struct StatusInputs {
    /// The current time on the queried node.
    pub now: UnixMillis,
    /// The sync mode in the queried node's configuration.
    pub mode_configured: Option<SyncMode>,
    /// The reasons why each node is not ready, by node name and generation. The list is empty for a ready node.
    pub missing: BTreeMap<(String, u64), Vec<String>>,
    /// The name and generation of nodes that left in an orderly shutdown.
    pub departed: Vec<(String, u64)>,
    /// For each node that has taken part in bounded mode, whether it still has a share.
    pub has_share: BTreeMap<(String, u64), bool>,
    /// The problems that each node has published, by node name and generation.
    pub troubles: BTreeMap<(String, u64), Vec<LocalProblem>>,
    /// The rules whose limits were overridden at runtime.
    pub changed_rules: Vec<RuleView>,
    /// The metrics of the queried node.
    pub metrics: Metrics,
}

/// Returns the status of the cluster, with the problems derived from `peers` and `inputs`.
#[must_use]
pub fn build_status_view(peers: &PeersView, inputs: &StatusInputs) -> StatusView {
    let published = inputs.troubles.iter().map(|(node, troubles)| {
        let problems = troubles.iter().filter_map(LocalProblem::to_problem);
        (node.clone(), problems.collect())
    });
    let cluster = cluster_state(peers, inputs).problems();
    status_with(peers, inputs, &cluster, &published.collect())
}

/// Builds the status from problems that were already detected. `cluster` holds the cluster-wide problems, and `local` holds the
/// problems of each node. Ignores `troubles` and `has_share` in `inputs`.
#[doc(hidden)]
#[must_use]
pub fn status_with(
    peers: &PeersView,
    inputs: &StatusInputs,
    cluster: &[Problem],
    local: &BTreeMap<Incarnation, Vec<Problem>>,
) -> StatusView {
    let this = &peers.this.node;
    let mut nodes = vec![node_status_view(this, Some(peers.this.ready), inputs)];
    let others = peers::current_peers(&this.incarnation(), &peers.peers, &inputs.departed);
    nodes.extend(others.iter().map(|node| node_status_view(node, None, inputs)));
    let is_live = |status: &&NodeStatusView| status.node.state != NodeState::Dead;
    let live: Vec<_> = nodes.iter().filter(is_live).collect();

    let mut findings: Vec<_> = live.iter().filter_map(|node| unready_finding(node)).collect();
    findings.extend(cluster.iter().map(|problem| problem.finding(&this.node_id)));
    findings.extend(node_findings(&live, local));
    findings.extend(mixed_versions_finding(&live));
    findings.extend(overridden_mode_finding(this.mode, inputs));
    findings.extend(unhealthy_upstream_findings(&inputs.metrics));
    findings.extend(expiring_certificate_findings(inputs));
    findings.extend(overridden_limits_finding(&inputs.changed_rules));
    findings.sort_by_key(|finding| Reverse(finding.urgency));
    StatusView {
        node_id: this.node_id.clone(),
        urgency: findings.first().map_or(Urgency::None, |finding| finding.urgency),
        findings: findings.into_iter().map(FindingView::from).collect(),
        mode: this.mode,
        mode_configured: configured_mode_if_overridden(this.mode, inputs),
        nodes,
    }
}

fn cluster_state(peers: &PeersView, inputs: &StatusInputs) -> ClusterState {
    let (this, metrics) = (&peers.this.node, &inputs.metrics);
    let names = peers.names.iter();
    let unresolved = names.filter_map(|name| Some((name.name.clone(), name.error.clone()?)));
    let audited = metrics.audited.iter().map(|window| ExceededLimit {
        rule: window.rule.clone(),
        period: window.period.clone(),
        mode: window.mode,
        rule_mode: window.mode,
        over_admission_ratio: window.excess_ratio,
    });
    let mut state = ClusterState::default();
    state.mode = this.mode;
    state.peers = peers::current_peers(&this.incarnation(), &peers.peers, &inputs.departed);
    state.has_share_by_node.clone_from(&inputs.has_share);
    state.is_node_isolated = metrics.discovery.addresses > 1 && metrics.peers_live == 0;
    state.unresolved_discovery_names = unresolved.collect();
    (state.roster_size, state.unreachable_member_count) =
        (metrics.roster.members, metrics.roster.members_missing);
    state.exceeded_limits = audited.collect();
    state
}

fn node_status_view(node: &NodeView, ready: Option<bool>, inputs: &StatusInputs) -> NodeStatusView {
    let missing = inputs.missing.get(&node.incarnation());
    NodeStatusView {
        node: node.clone(),
        ready: match node.state {
            NodeState::Dead => Some(false),
            NodeState::Live | NodeState::Leaving => ready.or(missing.map(Vec::is_empty)),
        },
        missing: missing.cloned().unwrap_or_default(),
    }
}

fn configured_mode_if_overridden(mode: Option<SyncMode>, inputs: &StatusInputs) -> Option<SyncMode> {
    let configured = inputs.mode_configured;
    configured.filter(|configured| mode.is_some_and(|mode| mode != *configured))
}

fn unready_finding(node: &NodeStatusView) -> Option<Finding> {
    if node.ready != Some(false) {
        return None;
    }
    let problem = format!("{} is not ready: {}", node.node.node_id, node.missing.join("; "));
    if node.node.state == NodeState::Leaving || node.missing == ["stopping"] {
        let remedy = "no action needed if the shutdown is intended";
        return Some(Finding::new(Urgency::Note, "node-stopping", problem, remedy));
    }
    let remedy = "wait a few seconds; if it is still not ready, check its log";
    Some(Finding::new(Urgency::Soon, "node-not-ready", problem, remedy))
}

/// Returns one finding for each distinct problem. The finding names all affected nodes.
fn node_findings(live: &[&NodeStatusView], problems: &BTreeMap<Incarnation, Vec<Problem>>) -> Vec<Finding> {
    let mut affected: BTreeMap<&Problem, Vec<String>> = BTreeMap::new();
    for NodeStatusView { node, .. } in live {
        for problem in problems.get(&node.incarnation()).into_iter().flatten() {
            affected.entry(problem).or_default().push(node.node_id.clone());
        }
    }
    let findings = affected.into_iter();
    let findings = findings.map(|(problem, nodes)| problem.finding(&join_names(nodes.into_iter())));
    findings.collect()
}

fn mixed_versions_finding(live: &[&NodeStatusView]) -> Option<Finding> {
    let mut versions: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for NodeStatusView { node, .. } in live {
        if let Some(version) = &node.version {
            versions.entry(version).or_default().push(node.node_id.clone());
        }
    }
    let groups = versions.into_iter();
    let groups = groups.map(|(version, nodes)| format!("{version} on {}", join_names(nodes.into_iter())));
    let groups: Vec<_> = groups.collect();
    (groups.len() > 1).then(|| {
        let problem = format!("nodes run different versions: {}", groups.join(", "));
        let remedy = "complete the upgrade; some features stay disabled until all nodes support them";
        Finding::new(Urgency::Note, "versions-differ", problem, remedy)
    })
}

fn overridden_mode_finding(mode: Option<SyncMode>, inputs: &StatusInputs) -> Option<Finding> {
    let (mode, configured) = mode.zip(configured_mode_if_overridden(mode, inputs))?;
    let problem = format!(
        "the sync mode was set to {mode} at runtime with `weir mode`; the configured mode is {configured}"
    );
    let remedy = format!(
        "revert with `weir mode {configured}`, or set `sync.mode: {mode}` on all nodes and restart them"
    );
    Some(Finding::new(Urgency::Soon, "mode-overridden", problem, remedy))
}

fn unhealthy_upstream_findings(metrics: &Metrics) -> impl Iterator<Item = Finding> {
    let unhealthy = metrics.upstreams.iter().filter(|upstream| upstream.panic);
    unhealthy.map(|upstream| {
        let problem = format!("upstream {} has no healthy endpoints", upstream.name);
        let remedy = "restore its endpoints, or correct its `health` check and reload; until then, requests are sent to all of them and may fail";
        Finding::new(Urgency::Now, "upstream-down", problem, remedy)
    })
}

fn expiring_certificate_findings(inputs: &StatusInputs) -> impl Iterator<Item = Finding> {
    let now = inputs.now.0 / 1000;
    let certificates = inputs.metrics.certificate_ends.iter();
    let expiring = certificates.filter(move |(_, end)| *end < now.saturating_add(CERT_EXPIRY_WARN_SECS));
    expiring.map(move |(file, end)| {
        let left = format_duration(Duration::from_secs(end.saturating_sub(now)));
        let (urgency, problem) = match *end > now {
            true => (Urgency::Soon, format!("certificate {file} expires in {left}")),
            false => (
                Urgency::Now,
                format!("certificate {file} has expired: TLS handshakes that need it fail"),
            ),
        };
        let remedy = "replace the file, or remove an unused CA from it (`weir check` names the CA); Weir reloads it without a restart";
        Finding::new(urgency, "certificate-ends", problem, remedy)
    })
}

fn overridden_limits_finding(changed: &[RuleView]) -> Option<Finding> {
    if changed.is_empty() {
        return None;
    }
    let changes = changed.iter().map(|rule| {
        let until = rule.until.as_ref();
        let until = until.map_or(String::new(), |until| format!(" until {until}"));
        format!("rule {} set to {}{until}", rule.name, rule.windows.join(" and "))
    });
    let remedy = match changed.iter().all(|rule| rule.until.is_some()) {
        true => {
            "no action needed: the runtime change expires automatically; to revert now, run `weir limits unset RULE`"
        }
        false => {
            "copy permanent changes into the configuration and reload, then run `weir limits unset RULE`"
        }
    };
    let problem = format!("limits changed at runtime: {}", join_names(changes));
    Some(Finding::new(Urgency::Note, "limits-changed", problem, remedy))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::UpstreamStats;
    use crate::views::SelfView;

    fn test_node_view(name: &str, state: NodeState) -> NodeView {
        NodeView {
            node_id: name.to_owned(),
            generation: 1,
            gossip_address: None,
            admin_address: None,
            listen_address: None,
            state,
            last_row_age_ms: Some(65_000),
            clock_offset_ms: Some(0),
            config_digest: None,
            config_matches: true,
            version: Some("1".to_owned()),
            mode: Some(SyncMode::Gossip),
        }
    }

    fn test_peers_view(peers: Vec<NodeView>) -> PeersView {
        PeersView {
            this: SelfView {
                node: test_node_view("a", NodeState::Live),
                ready: true,
                gossip_key: None,
                gossip_keys: 0,
                frame_version: 3,
            },
            peers,
            names: Vec::new(),
        }
    }

    fn finding_codes(status: &StatusView) -> Vec<&str> {
        status
            .findings
            .iter()
            .map(|finding| finding.code.as_str())
            .collect()
    }

    #[test]
    fn a_cluster_where_all_is_well_has_nothing_to_tell() {
        let status = build_status_view(
            &test_peers_view(vec![test_node_view("b", NodeState::Live)]),
            &StatusInputs::default(),
        );
        assert_eq!((status.urgency, status.findings), (Urgency::None, Vec::new()));
        // A node that does not report its readiness, such as a node of the first release, needs no attention.
        assert_eq!(status.nodes[1].ready, None);
    }

    #[test]
    fn a_silent_node_presses_unless_it_said_goodbye_or_runs_again() {
        let silent = test_peers_view(vec![test_node_view("b", NodeState::Dead)]);
        let told = build_status_view(&silent, &StatusInputs::default());
        assert_eq!(
            (told.urgency, finding_codes(&told)),
            (Urgency::Now, vec!["node-silent"])
        );
        assert!(
            told.findings[0]
                .problem
                .contains("b has been unreachable for 65 s"),
            "{told:?}"
        );
        let left = StatusInputs {
            departed: vec![("b".to_owned(), 1)],
            ..StatusInputs::default()
        };
        assert_eq!(build_status_view(&silent, &left).nodes.len(), 1);
        let back = NodeView {
            generation: 2,
            ..test_node_view("b", NodeState::Live)
        };
        let restarted = test_peers_view(vec![back, test_node_view("b", NodeState::Dead)]);
        assert_eq!(
            finding_codes(&build_status_view(&restarted, &StatusInputs::default())),
            Vec::<&str>::new()
        );
    }

    #[test]
    fn a_silent_node_with_a_share_presses_until_it_is_given_up() {
        let silent = test_peers_view(vec![test_node_view("b", NodeState::Dead)]);
        let [kept, given_up] = [true, false].map(|has_share| {
            let has_share = [(("b".to_owned(), 1), has_share)].into();
            build_status_view(
                &silent,
                &StatusInputs {
                    has_share,
                    ..StatusInputs::default()
                },
            )
        });
        assert_eq!(kept.urgency, Urgency::Now);
        assert!(
            kept.findings[0].remedy.ends_with("`weir roster forget b`"),
            "{kept:?}"
        );
        assert_eq!(
            (given_up.urgency, finding_codes(&given_up)),
            (Urgency::Note, vec!["node-given-up"])
        );
    }

    #[test]
    fn what_presses_most_comes_first() {
        let peer = NodeView {
            clock_offset_ms: Some(-2_000),
            config_matches: false,
            version: Some("2".to_owned()),
            mode: Some(SyncMode::Local),
            ..test_node_view("b", NodeState::Live)
        };
        let changed = serde_json::json!({
            "name": "login", "by": "ip", "mode": "gossip", "windows": ["9/minute"], "source": "live", "until": "T",
            "unaware": [],
        });
        let inputs = StatusInputs {
            now: UnixMillis(1_000_000),
            mode_configured: Some(SyncMode::Bounded),
            missing: [(("b".to_owned(), 1), vec!["learning".to_owned()])].into(),
            departed: Vec::new(),
            has_share: BTreeMap::new(),
            troubles: BTreeMap::new(),
            changed_rules: vec![serde_json::from_value(changed).unwrap()],
            metrics: Metrics {
                upstreams: vec![UpstreamStats {
                    panic: true,
                    ..UpstreamStats::default()
                }],
                certificate_ends: vec![("old.pem".to_owned(), 999), ("new.pem".to_owned(), 10_000_000)],
                ..Metrics::default()
            },
        };
        let status = build_status_view(&test_peers_view(vec![peer]), &inputs);
        assert_eq!(
            finding_codes(&status),
            [
                "configuration-differs",
                "modes-differ",
                "upstream-down",
                "certificate-ends",
                "node-not-ready",
                "clocks-differ",
                "mode-overridden",
                "versions-differ",
                "limits-changed",
            ]
        );
        let clocks = &status.findings[5].problem;
        assert!(clocks.starts_with("the clock of b is 2.0 s behind a"), "{clocks}");
        assert_eq!(
            status.findings[8].problem,
            "limits changed at runtime: rule login set to 9/minute until T"
        );
        assert_eq!(status.mode_configured, Some(SyncMode::Bounded));
    }
}
