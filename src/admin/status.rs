//! What needs attention in a cluster, in words that say what to do.
//!
//! Pure. It judges what any node tells of its peers, and what the asked one measures. Commands judge by the same function what a
//! node of the first release tells them.

mod kubernetes;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use weir_core::limit::{SyncMode, UnixMillis};

use super::metrics::Metrics;
use super::troubles::Trouble;
use super::views::{
    FindingView, NodeState, NodeStatusView, NodeView, PeersView, RuleView, StatusView, Urgency,
};

/// Clocks that are further apart have windows begin at clearly different times. The alert on them says the same.
const CLOCK_OFFSET_MAX: Duration = Duration::from_millis(500);

/// What went beyond a limit by a larger share of it is told. The alert on it says the same.
const EXCESS_MAX: f64 = 0.05;

/// How long before its end a certificate is told of. The alert on it says the same.
const CERTIFICATE_NOTICE: u64 = 14 * 86_400;

/// Most nodes or rules that one sentence names.
const NAMES_MAX: usize = 5;

/// What the asked node knows beyond [`PeersView`].
#[derive(Clone, Debug, Default)]
pub struct Insight {
    /// Now, by its clock.
    pub now: UnixMillis,
    /// The sync mode that its configuration has.
    pub mode_configured: Option<SyncMode>,
    /// What keeps nodes from being ready, by name and generation; empty for those that are.
    pub missing: BTreeMap<(String, u64), Vec<String>>,
    /// The name and generation of nodes that left in order.
    pub departed: Vec<(String, u64)>,
    /// Of nodes that have shared bounded limits, whether they still have a part of them: those that were given up have none.
    pub has_share: BTreeMap<(String, u64), bool>,
    /// What nodes say goes wrong with them, by name and generation.
    pub troubles: BTreeMap<(String, u64), Vec<Trouble>>,
    /// The rules whose limits were set while the cluster ran.
    pub changed_rules: Vec<RuleView>,
    /// What it measures.
    pub metrics: Metrics,
}

/// The cluster as `peers` and `insight` show it.
#[must_use]
pub fn status(peers: &PeersView, insight: &Insight) -> StatusView {
    let this = &peers.this;
    let mut nodes = vec![with_readiness(&this.node, Some(this.ready), insight)];
    let mut others: Vec<_> = peers
        .peers
        .iter()
        .filter(|node| is_of_interest(node, peers, insight))
        .map(|node| with_readiness(node, None, insight))
        .collect();
    others.sort_by(|a, b| (&a.node.node_id, a.node.generation).cmp(&(&b.node.node_id, b.node.generation)));
    nodes.append(&mut others);
    let mut findings = Vec::new();
    of_nodes(&nodes, insight, &mut findings);
    of_troubles(&nodes, insight, &mut findings);
    of_agreement(&nodes, &mut findings);
    of_mode(&nodes, insight, &mut findings);
    of_names(peers, &mut findings);
    of_this_node(&this.node.node_id, insight, &mut findings);
    of_limits(&insight.changed_rules, &mut findings);
    findings.sort_by_key(|finding| Reverse(finding.urgency));
    StatusView {
        node_id: this.node.node_id.clone(),
        urgency: findings.first().map_or(Urgency::None, |finding| finding.urgency),
        findings,
        mode: this.node.mode,
        mode_configured: overridden(this.node.mode, insight),
        nodes,
    }
}

/// Not of interest: who said goodbye, and the former lives of a node that runs again.
fn is_of_interest(node: &NodeView, peers: &PeersView, insight: &Insight) -> bool {
    let life = (node.node_id.clone(), node.generation);
    let runs_again = || {
        let lives = peers.peers.iter().chain([&peers.this.node]);
        let mut later = lives.filter(|other| other.node_id == node.node_id);
        later.any(|other| other.generation > node.generation)
    };
    node.state != NodeState::Dead || !(insight.departed.contains(&life) || runs_again())
}

fn with_readiness(node: &NodeView, ready: Option<bool>, insight: &Insight) -> NodeStatusView {
    let told = insight.missing.get(&(node.node_id.clone(), node.generation));
    NodeStatusView {
        node: node.clone(),
        ready: match node.state {
            NodeState::Dead => Some(false),
            NodeState::Live | NodeState::Leaving => ready.or(told.map(Vec::is_empty)),
        },
        missing: told.cloned().unwrap_or_default(),
    }
}

fn overridden(mode: Option<SyncMode>, insight: &Insight) -> Option<SyncMode> {
    insight
        .mode_configured
        .filter(|configured| mode.is_some_and(|mode| mode != *configured))
}

fn finding(urgency: Urgency, code: &str, problem: String, remedy: impl Into<String>) -> FindingView {
    FindingView {
        urgency,
        code: code.to_owned(),
        problem,
        remedy: remedy.into(),
    }
}

fn of_silent(node: &NodeView, insight: &Insight) -> FindingView {
    const VANISHES: &str = "this finding clears after 10 minutes";
    let name = &node.node_id;
    let (meanwhile, if_gone) = match insight.has_share.get(&(name.clone(), node.generation)) {
        None => ("enforcing limits on its own", VANISHES.to_owned()),
        Some(true) => (
            "using only its own share of the tokens",
            format!("run `weir roster forget {name}`"),
        ),
        Some(false) => {
            let problem = format!("{name} is unreachable and was removed from the roster");
            return finding(
                Urgency::Note,
                "node-given-up",
                problem,
                format!("no action needed if it has stopped; {VANISHES}"),
            );
        }
    };
    let since = node.last_row_age_ms.map_or(String::new(), |age| {
        format!(" for {}", lasting(Duration::from_millis(age)))
    });
    let address = node.gossip_address.as_deref().unwrap_or("its gossip port");
    finding(
        Urgency::Now,
        "node-silent",
        format!(
            "{name} has been unreachable{since}: it is down, or partitioned from this node and {meanwhile}"
        ),
        format!("start it, or allow UDP traffic to {address}; if it is decommissioned, {if_gone}"),
    )
}

/// Who is silent, and who takes no requests.
fn of_nodes(nodes: &[NodeStatusView], insight: &Insight, findings: &mut Vec<FindingView>) {
    let silent = nodes.iter().filter(|node| node.node.state == NodeState::Dead);
    findings.extend(silent.map(|node| of_silent(&node.node, insight)));
    let live = nodes.iter().filter(|node| node.node.state != NodeState::Dead);
    for node in live.filter(|node| node.ready == Some(false)) {
        let reasons = node.missing.join("; ");
        let stops = node.node.state == NodeState::Leaving || node.missing == ["stopping"];
        findings.push(finding(
            if stops { Urgency::Note } else { Urgency::Soon },
            if stops { "node-stopping" } else { "node-not-ready" },
            format!("{} is not ready: {reasons}", node.node.node_id),
            if stops {
                "no action needed if the shutdown is intended"
            } else {
                "wait a few seconds; if it is still not ready, check its log"
            },
        ));
    }
}

/// What live nodes say of themselves; what several say, once.
fn of_troubles(nodes: &[NodeStatusView], insight: &Insight, findings: &mut Vec<FindingView>) {
    let mut troubled: BTreeMap<&Trouble, Vec<&NodeView>> = BTreeMap::new();
    for NodeStatusView { node, .. } in nodes.iter().filter(|node| node.node.state != NodeState::Dead) {
        let told = insight.troubles.get(&(node.node_id.clone(), node.generation));
        for trouble in told.into_iter().flatten() {
            troubled.entry(trouble).or_default().push(node);
        }
    }
    for (trouble, nodes) in troubled {
        let nodes = names(&nodes);
        findings.push(match trouble {
            Trouble::ReloadRefused { why } => finding(
                Urgency::Soon,
                "reload-refused",
                format!("configuration reload failed on {nodes}; the previous configuration is still active: {why}"),
                "fix the configuration and reload before any node restarts; the node's log lists all errors",
            ),
            Trouble::BurstProtectionDegraded { reason, peers } => reason.finding(&nodes, peers),
            Trouble::CertificateRefused => finding(
                Urgency::Soon,
                "certificate-refused",
                format!("certificate reload failed on {nodes}; the previous certificates are still active"),
                "run `weir check` on the affected nodes to see the error",
            ),
            Trouble::BansDropped => finding(
                Urgency::Now,
                "bans-dropped",
                format!("some clients were not banned because the counter table on {nodes} has no room for more bans"),
                "increase `limits.max_keys`, or shorten `ban.for`; this finding clears 5 minutes after the last dropped ban",
            ),
            Trouble::KeysOverflow { rules } => finding(
                Urgency::Now,
                "keys-overflow",
                format!("requests within the limits of rule {rules} were denied on {nodes}: there is no room for more keys"),
                "increase `limits.max_keys`; this finding clears 5 minutes after the last such denial",
            ),
            Trouble::BucketsDropped => finding(
                Urgency::Now,
                "buckets-dropped",
                format!("some token buckets may have refilled early because {nodes} had no room for their levels"),
                "increase `limits.max_keys`; this finding clears 5 minutes after the last dropped level",
            ),
            Trouble::MemoryPressure => finding(
                Urgency::Now,
                "memory-pressure",
                format!("requests were rejected or connections closed on {nodes} to stay within the memory budget"),
                "raise the memory limit or `proxy.memory_bytes_max`, or add nodes; this finding clears 5 minutes after the last rejection",
            ),
            Trouble::ConcurrencyNotEnforced { rules } => finding(
                Urgency::Now,
                "concurrency-not-enforced",
                format!("requests on {nodes} do not count toward the concurrency limit of rule {rules}: embedded nodes and the rate limit service hold no slots"),
                "remove the concurrency limit with `weir limits set` or `weir limits unset`, or give the application or calling proxy its own rule",
            ),
            Trouble::PolicyNotEnforced { name, why } => kubernetes::not_enforced(name, why),
            Trouble::KubernetesForbidden { name } => kubernetes::forbidden(&nodes, name),
            Trouble::UpstreamFails { name, why } => finding(
                Urgency::Now,
                "upstream-fails",
                format!("requests from {nodes} to upstream {name} are failing: {why}"),
                "check that its endpoints are running, correctly configured and reachable; this finding \
                 clears when a request gets a response, or after a minute without requests",
            ),
        });
    }
}

/// Where live nodes differ: in configuration, clocks and versions.
fn of_agreement(nodes: &[NodeStatusView], findings: &mut Vec<FindingView>) {
    let live = || {
        nodes
            .iter()
            .map(|node| &node.node)
            .filter(|node| node.state != NodeState::Dead)
    };
    let here = nodes.first().map_or("", |node| node.node.node_id.as_str());
    let different: Vec<_> = live().filter(|node| !node.config_matches).collect();
    if !different.is_empty() {
        findings.push(finding(
            Urgency::Soon,
            "configuration-differs",
            format!(
                "rules or identity settings differ between {here} and {}: the affected limits are \
                 counted separately",
                names(&different)
            ),
            "deploy the same configuration to all nodes and reload (SIGHUP); `weir check --json` prints \
             the digest that must match",
        ));
    }
    let apart = |node: &&NodeView| {
        let offset = node.clock_offset_ms.map_or(0, i64::unsigned_abs);
        Duration::from_millis(offset) > CLOCK_OFFSET_MAX
    };
    for node in live().filter(apart) {
        let offset = node.clock_offset_ms.unwrap_or(0);
        let direction = if offset > 0 { "ahead of" } else { "behind" };
        findings.push(finding(
            Urgency::Soon,
            "clocks-differ",
            format!(
                "the clock of {} is {} {direction} {here}: their windows start at different times",
                node.node_id,
                lasting(Duration::from_millis(offset.unsigned_abs()))
            ),
            "synchronize both clocks with NTP",
        ));
    }
    let mut versions: BTreeMap<&str, Vec<&NodeView>> = BTreeMap::new();
    for node in live() {
        if let Some(version) = &node.version {
            versions.entry(version).or_default().push(node);
        }
    }
    if versions.len() > 1 {
        let told = versions
            .iter()
            .map(|(version, nodes)| format!("{version} on {}", names(nodes)));
        findings.push(finding(
            Urgency::Note,
            "versions-differ",
            format!(
                "nodes run different versions: {}",
                told.collect::<Vec<_>>().join(", ")
            ),
            "complete the upgrade; some features stay disabled until all nodes support them",
        ));
    }
}

fn of_mode(nodes: &[NodeStatusView], insight: &Insight, findings: &mut Vec<FindingView>) {
    let Some(this) = nodes.first() else {
        return;
    };
    let Some(mode) = this.node.mode else {
        return;
    };
    let other =
        |node: &&NodeView| node.mode.is_some_and(|other| other != mode) && node.state == NodeState::Live;
    let others: Vec<_> = nodes.iter().map(|node| &node.node).filter(other).collect();
    if !others.is_empty() {
        findings.push(finding(
            Urgency::Soon,
            "modes-differ",
            format!("the sync mode on {} is not {mode}", names(&others)),
            format!("mode changes propagate within seconds; if this persists, run `weir mode {mode}`"),
        ));
    }
    if let Some(configured) = overridden(Some(mode), insight) {
        findings.push(finding(
            Urgency::Soon,
            "mode-overridden",
            format!("the sync mode was set to {mode} at runtime with `weir mode`; the configured mode is {configured}"),
            format!("revert with `weir mode {configured}`, or set `sync.mode: {mode}` in the configuration"),
        ));
    }
}

fn of_names(peers: &PeersView, findings: &mut Vec<FindingView>) {
    for name in &peers.names {
        if let Some(error) = &name.error {
            findings.push(finding(
                Urgency::Soon,
                "name-not-found",
                format!("failed to resolve peer discovery name {}: {error}", name.name),
                "fix the DNS record, or correct `cluster.seeds` and `cluster.dns`",
            ));
        }
    }
}

/// What only the asked node can tell.
fn of_this_node(name: &str, insight: &Insight, findings: &mut Vec<FindingView>) {
    let metrics = &insight.metrics;
    if metrics.discovery.addresses > 1 && metrics.peers_live == 0 {
        findings.push(finding(
            Urgency::Now,
            "alone",
            format!("{name} has no live peers and enforces limits on its own"),
            "check that the other nodes are running, use the same `cluster.id` and gossip key, and are \
             reachable over UDP",
        ));
    }
    for upstream in metrics.upstreams.iter().filter(|upstream| upstream.panic) {
        findings.push(finding(
            Urgency::Now,
            "upstream-down",
            format!("upstream {} has no healthy endpoints", upstream.name),
            "restore its endpoints; until then, requests are sent to all of them and may fail",
        ));
    }
    if metrics.roster.members_missing > 0 {
        findings.push(finding(
            Urgency::Now,
            "member-missing",
            format!(
                "{} of {} roster members are missing, so their share of bounded mode limits is unavailable",
                metrics.roster.members_missing, metrics.roster.members
            ),
            "list them with `weir roster`; start them, or remove them with `weir roster forget NODE` \
             before restarting any other node",
        ));
    }
    for window in &metrics.audited {
        if window.mode != SyncMode::Local && window.excess_ratio > EXCESS_MAX {
            findings.push(finding(
                Urgency::Soon,
                "limit-exceeded",
                format!(
                    "rule {} exceeded its limit by {:.0}% in the last completed window ({})",
                    window.rule,
                    window.excess_ratio * 100.0,
                    window.period
                ),
                "check for network partitions; use bounded mode if the limit must never be exceeded",
            ));
        }
    }
    let now = insight.now.0 / 1000;
    for (file, end) in &metrics.certificate_ends {
        if *end < now.saturating_add(CERTIFICATE_NOTICE) {
            let left = lasting(Duration::from_secs(end.saturating_sub(now)));
            let (urgency, problem) = match *end > now {
                true => (Urgency::Soon, format!("certificate {file} expires in {left}")),
                false => (
                    Urgency::Now,
                    format!("certificate {file} has expired: clients reject it"),
                ),
            };
            let remedy = "replace the file; Weir reloads it without a restart";
            findings.push(finding(urgency, "certificate-ends", problem, remedy));
        }
    }
}

fn of_limits(changed: &[RuleView], findings: &mut Vec<FindingView>) {
    if changed.is_empty() {
        return;
    }
    let told = changed.iter().map(|rule| {
        let until = rule
            .until
            .as_ref()
            .map_or(String::new(), |until| format!(" until {until}"));
        format!("rule {} set to {}{until}", rule.name, rule.windows.join(" and "))
    });
    let remedy = match changed.iter().all(|rule| rule.until.is_some()) {
        true => {
            "no action needed: the override expires automatically; to revert now, run `weir limits unset RULE`"
        }
        false => "copy permanent changes into the configuration, then run `weir limits unset RULE`",
    };
    let problem = format!("limits overridden at runtime: {}", listed(told));
    findings.push(finding(Urgency::Note, "limits-changed", problem, remedy));
}

fn names(nodes: &[&NodeView]) -> String {
    listed(nodes.iter().map(|node| node.node_id.clone()))
}

/// Joins the first few of `names`, and counts the rest.
#[must_use]
pub fn listed(mut names: impl ExactSizeIterator<Item = String>) -> String {
    let shown = names.by_ref().take(NAMES_MAX).collect::<Vec<_>>().join(", ");
    match names.len() {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

/// In the largest unit that fits, as people say it.
#[must_use]
pub fn lasting(duration: Duration) -> String {
    let seconds = duration.as_secs();
    match seconds {
        0..10 => format!("{:.1} s", duration.as_secs_f64()),
        10..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        7_200..172_800 => format!("{} h", seconds / 3_600),
        _ => format!("{} days", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::UpstreamReading;
    use crate::views::SelfView;

    fn node(name: &str, state: NodeState) -> NodeView {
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

    fn cluster(peers: Vec<NodeView>) -> PeersView {
        PeersView {
            this: SelfView {
                node: node("a", NodeState::Live),
                ready: true,
                gossip_key: None,
                gossip_keys: 0,
                frame_version: 3,
            },
            peers,
            names: Vec::new(),
        }
    }

    fn codes(status: &StatusView) -> Vec<&str> {
        status
            .findings
            .iter()
            .map(|finding| finding.code.as_str())
            .collect()
    }

    #[test]
    fn a_cluster_where_all_is_well_has_nothing_to_tell() {
        let status = status(&cluster(vec![node("b", NodeState::Live)]), &Insight::default());
        assert_eq!((status.urgency, status.findings), (Urgency::None, Vec::new()));
        // A node that does not say whether it is ready, as the first release, is no reason to look.
        assert_eq!(status.nodes[1].ready, None);
    }

    #[test]
    fn a_silent_node_presses_unless_it_said_goodbye_or_runs_again() {
        let silent = cluster(vec![node("b", NodeState::Dead)]);
        let told = status(&silent, &Insight::default());
        assert_eq!((told.urgency, codes(&told)), (Urgency::Now, vec!["node-silent"]));
        assert!(
            told.findings[0]
                .problem
                .contains("b has been unreachable for 65 s"),
            "{told:?}"
        );
        let left = Insight {
            departed: vec![("b".to_owned(), 1)],
            ..Insight::default()
        };
        assert_eq!(status(&silent, &left).nodes.len(), 1);
        let back = NodeView {
            generation: 2,
            ..node("b", NodeState::Live)
        };
        let restarted = cluster(vec![back, node("b", NodeState::Dead)]);
        assert_eq!(
            codes(&status(&restarted, &Insight::default())),
            Vec::<&str>::new()
        );
    }

    #[test]
    fn a_silent_node_with_a_share_presses_until_it_is_given_up() {
        let silent = cluster(vec![node("b", NodeState::Dead)]);
        let [kept, given_up] = [true, false].map(|has_share| {
            let has_share = [(("b".to_owned(), 1), has_share)].into();
            status(
                &silent,
                &Insight {
                    has_share,
                    ..Insight::default()
                },
            )
        });
        assert_eq!(kept.urgency, Urgency::Now);
        assert!(
            kept.findings[0].remedy.ends_with("`weir roster forget b`"),
            "{kept:?}"
        );
        assert_eq!(
            (given_up.urgency, codes(&given_up)),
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
            ..node("b", NodeState::Live)
        };
        let changed = serde_json::json!({
            "name": "login", "by": "ip", "mode": "gossip", "windows": ["9/minute"], "source": "live", "until": "T",
            "unaware": [],
        });
        let insight = Insight {
            now: UnixMillis(1_000_000),
            mode_configured: Some(SyncMode::Bounded),
            missing: [(("b".to_owned(), 1), vec!["learning".to_owned()])].into(),
            departed: Vec::new(),
            has_share: BTreeMap::new(),
            troubles: BTreeMap::new(),
            changed_rules: vec![serde_json::from_value(changed).unwrap()],
            metrics: Metrics {
                upstreams: vec![UpstreamReading {
                    panic: true,
                    ..UpstreamReading::default()
                }],
                certificate_ends: vec![("old.pem".to_owned(), 999), ("new.pem".to_owned(), 10_000_000)],
                ..Metrics::default()
            },
        };
        let status = status(&cluster(vec![peer]), &insight);
        assert_eq!(
            codes(&status),
            [
                "upstream-down",
                "certificate-ends",
                "node-not-ready",
                "configuration-differs",
                "clocks-differ",
                "modes-differ",
                "mode-overridden",
                "versions-differ",
                "limits-changed",
            ]
        );
        let clocks = &status.findings[4].problem;
        assert!(clocks.starts_with("the clock of b is 2.0 s behind a"), "{clocks}");
        assert_eq!(
            status.findings[8].problem,
            "limits overridden at runtime: rule login set to 9/minute until T"
        );
        assert_eq!(status.mode_configured, Some(SyncMode::Bounded));
    }
}
