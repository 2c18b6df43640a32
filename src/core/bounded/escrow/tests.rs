use std::net::SocketAddr;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use weir_rules::{GossipSendThresholds, KeyHash, Window};

use super::modes::ModeHistory;
use super::*;
use crate::bounded::MemberStatus;
use crate::replica::Generation;

const CLOCK_SKEW_MS: u64 = 500;
const PERIOD_MS: u64 = 10_000;
const LIMIT: u64 = 120;
const KEY: KeyHash = KeyHash(7);
const ROW_GRACE_PERIOD: Duration = Duration::from_millis(2_000);
const BOUNDED_MODE: AnnouncedMode = announced_mode(0, SyncMode::Bounded, 0);
const GOSSIP_MODE: AnnouncedMode = announced_mode(0, SyncMode::Gossip, 0);

const fn announced_mode(version: u64, mode: SyncMode, from: u64) -> AnnouncedMode {
    AnnouncedMode {
        version,
        mode,
        from: UnixMillis(from),
    }
}

fn test_period() -> Period {
    "10s".parse().unwrap()
}

fn window_starting_at(start: u64) -> Window {
    test_period().window_at(UnixMillis(start))
}

fn roster_config(min_roster: usize, skew: u64) -> RosterConfig {
    RosterConfig {
        skew: Duration::from_millis(skew),
        min_roster,
        listen: Duration::ZERO,
        strict_start: false,
        retire_on_restart: true,
        forget_after: None,
    }
}

/// Fake replication progress that is the same for every replica.
struct FixedLogProgress {
    version: u64,
    has_rows: bool,
}

impl LogProgress for FixedLogProgress {
    fn held(&self, _log: &ReplicaId) -> u64 {
        self.version
    }

    fn has_rows(&self, _replica: &ReplicaId) -> bool {
        self.has_rows
    }
}

const ALL_LOGS_RECEIVED: FixedLogProgress = FixedLogProgress {
    version: u64::MAX,
    has_rows: false,
};

/// The rows and log versions that one node of a [`Simulation`] stores.
#[derive(Default)]
struct NodeLogs {
    /// The consumed tokens, by replica and window start.
    consumed_tokens: BTreeMap<(ReplicaId, u64), u64>,
    /// The received log version of each replica.
    received_versions: BTreeMap<ReplicaId, u64>,
}

impl LogProgress for NodeLogs {
    fn held(&self, log: &ReplicaId) -> u64 {
        self.received_versions.get(log).copied().unwrap_or(0)
    }

    fn has_rows(&self, replica: &ReplicaId) -> bool {
        self.consumed_tokens.keys().any(|(of, _)| of == replica)
    }
}

struct Node {
    escrow: Escrow,
    share_table: Arc<ShareTable>,
    mode: AnnouncedMode,
    is_live: bool,
    has_left: bool,
    /// The port of its gossip address.
    port: u16,
    /// The offset of its clock, in milliseconds.
    clock_offset_ms: u64,
    /// The last received state of each peer, by node index.
    peers: BTreeMap<usize, MemberInfo>,
    storage: NodeLogs,
}

impl Node {
    fn new(name: &str, boot: u64, min_roster: usize, mode: AnnouncedMode) -> Self {
        Self::with_skew(CLOCK_SKEW_MS, name, boot, min_roster, mode)
    }

    fn with_skew(skew: u64, name: &str, boot: u64, min_roster: usize, mode: AnnouncedMode) -> Self {
        let me = ReplicaId {
            node: name.parse().unwrap(),
            generation: Generation(boot * 1_000),
        };
        let table = Arc::new(ShareTable::new(me.clone()));
        let grace = row_retention(ROW_GRACE_PERIOD, Duration::from_millis(skew));
        let escrow = Escrow::new(
            me,
            roster_config(min_roster, skew),
            grace,
            mode,
            Arc::clone(&table),
        );
        Self {
            escrow,
            share_table: table,
            mode,
            is_live: true,
            has_left: false,
            port: u16::try_from(boot).unwrap_or(0),
            clock_offset_ms: 0,
            peers: BTreeMap::new(),
            storage: NodeLogs::default(),
        }
    }

    /// Enables a bounded rule with a period of ten seconds.
    fn with_bounded_rule(mut self, now: u64) -> Self {
        self.set_rules(now, self.mode);
        self
    }

    fn set_rules(&mut self, now: u64, applied: AnnouncedMode) {
        self.escrow.handle_rules(
            vec![test_period()],
            applied,
            UnixMillis(now + self.clock_offset_ms),
        );
    }

    fn member_info(&self) -> MemberInfo {
        MemberInfo {
            replica: self.escrow.me.clone(),
            address: SocketAddr::from(([127, 0, 0, 1], self.port)),
            live: self.is_live,
            has_left: self.has_left,
            mode: Some(self.mode),
            roster: self.escrow.roster_record().cloned().map(Arc::new),
            estate: self.escrow.estate_record().cloned().map(Arc::new),
        }
    }

    fn advance(&mut self, now: u64, logs: &FixedLogProgress) -> EscrowChanges {
        self.escrow.advance(UnixMillis(now + self.clock_offset_ms), logs)
    }

    fn no_share_reason(&self, start: u64) -> Option<&NoShareReason> {
        self.escrow.blocked_windows.get(&UnixMillis(start))
    }

    /// Returns the sum of the node's own and inherited shares of the window that starts at `start`.
    fn share(&self, start: u64) -> u64 {
        self.share_table
            .share_of(|_| true, LIMIT, KEY, window_starting_at(start))
    }
}

/// Runs three rounds in which every live node receives all states and advances.
fn gossip_among(nodes: &mut [Node], now: u64) {
    for _ in 0..3 {
        let members: Vec<MemberInfo> = nodes.iter().map(Node::member_info).collect();
        for node in nodes.iter_mut().filter(|node| node.is_live) {
            node.escrow.handle_members(members.clone(), UnixMillis(now));
            node.advance(now, &ALL_LOGS_RECEIVED);
        }
    }
}

fn start_three_nodes(boot: u64) -> Vec<Node> {
    let node = |name: &str| Node::new(name, boot, 2, BOUNDED_MODE).with_bounded_rule(boot);
    ["a", "b", "c"].map(node).into_iter().collect()
}

/// Returns three nodes that share the window that starts at 20 s.
fn nodes_with_shares() -> Vec<Node> {
    let mut nodes = start_three_nodes(12_000);
    gossip_among(&mut nodes, 13_000);
    gossip_among(&mut nodes, 20_000);
    nodes
}

fn total_shares(nodes: &[Node], start: u64) -> u64 {
    nodes.iter().map(|node| node.share(start)).sum()
}

#[test]
fn three_nodes_that_start_together_share_the_first_window_that_begins_after_boot_and_s() {
    let mut nodes = start_three_nodes(12_000);
    gossip_among(&mut nodes, 13_000);
    let after = UnixMillis(12_500);
    assert_eq!(
        nodes[0].no_share_reason(10_000),
        Some(&NoShareReason::BootSkew { after })
    );
    // The escrow asks to be polled for the retry, and again exactly when the next window starts.
    assert_eq!(nodes[0].escrow.poll_timeout(), Some(UnixMillis(13_100)));
    nodes[0].advance(19_950, &ALL_LOGS_RECEIVED);
    assert_eq!(nodes[0].escrow.poll_timeout(), Some(UnixMillis(20_000)));
    assert_eq!(
        nodes[0].advance(19_999, &ALL_LOGS_RECEIVED),
        EscrowChanges::default()
    );
    let decided = nodes[0].advance(20_000, &ALL_LOGS_RECEIVED).decided;
    assert_eq!(decided, [UnixMillis(20_000)]);
    assert_eq!((nodes[0].share(20_000), total_shares(&nodes, 20_000)), (40, 40));
    gossip_among(&mut nodes, 20_001);
    assert_eq!(total_shares(&nodes, 20_000), LIMIT);
    // The share of an ended window is kept for the grace period, and then dropped.
    gossip_among(&mut nodes, 31_000);
    assert_eq!(
        (total_shares(&nodes, 20_000), total_shares(&nodes, 30_000)),
        (LIMIT, LIMIT)
    );
    gossip_among(&mut nodes, 42_000);
    assert_eq!(total_shares(&nodes, 20_000), 0);
    let reading = nodes[1].escrow.reading();
    assert_eq!(
        (reading.members, reading.members_missing, reading.shares_blocked),
        (3, 0, 0)
    );
}

#[test]
fn a_lone_founder_has_a_share_at_once_and_without_bounded_rules_nobody_is_counted() {
    let mut alone = Node::new("a", 12_000, 1, BOUNDED_MODE).with_bounded_rule(12_000);
    assert_eq!(
        alone.advance(12_001, &ALL_LOGS_RECEIVED).decided,
        [UnixMillis(10_000)]
    );
    assert_eq!(alone.share(10_000), LIMIT);
    assert_eq!(alone.escrow.poll_timeout(), Some(UnixMillis(13_001)));
    let periods = vec!["200ms".parse().unwrap(), test_period()];
    alone
        .escrow
        .handle_rules(periods, BOUNDED_MODE, UnixMillis(12_900));
    assert_eq!(
        alone.advance(12_900, &ALL_LOGS_RECEIVED).decided,
        [UnixMillis(12_800)]
    );
    assert_eq!(alone.escrow.poll_timeout(), Some(UnixMillis(13_000)));

    let mut nodes = vec![
        Node::new("a", 12_000, 1, GOSSIP_MODE),
        Node::new("b", 12_000, 1, GOSSIP_MODE),
        Node::new("c", 12_000, 1, GOSSIP_MODE),
    ];
    gossip_among(&mut nodes, 13_000);
    assert!(nodes[0].member_info().roster.is_none() && nodes[0].escrow.poll_timeout().is_none());
    assert_eq!(nodes[0].escrow.status().members, []);
    // When a rule becomes bounded, known nodes that have already left do not become members.
    (nodes[1].is_live, nodes[1].has_left, nodes[2].is_live) = (false, true, false);
    gossip_among(&mut nodes, 14_000);
    nodes[0].set_rules(14_001, announced_mode(1, SyncMode::Bounded, 19_000));
    let counted: Vec<MemberStatus> = nodes[0].escrow.status().members;
    let names: Vec<_> = counted
        .iter()
        .map(|member| member.replica.node.as_str())
        .collect();
    assert_eq!(names, ["a", "c"]);
}

#[test]
fn a_new_mode_does_not_wait_for_the_polling_interval() {
    let mut escrow = Node::new("a", 12_000, 1, GOSSIP_MODE).escrow;
    let limiter = Limiter::new(Vec::new(), SyncMode::Gossip, GossipSendThresholds::default(), 64);
    let now = Now {
        monotonic: Duration::ZERO,
        wall: UnixMillis(12_000),
    };
    let switch = announced_mode(1, SyncMode::Bounded, 17_000);
    let modes = [GOSSIP_MODE, GOSSIP_MODE, switch, switch];
    assert_eq!(
        modes.map(|mode| escrow.look_at_rules(&limiter, mode, now)),
        [true, false, true, false]
    );
}

#[test]
fn a_window_has_no_shares_until_every_member_says_that_it_decides_it_as_bounded() {
    let mut nodes = start_three_nodes(2_000);
    for node in &mut nodes {
        node.mode = GOSSIP_MODE;
        node.escrow.applied_mode = GOSSIP_MODE;
    }
    gossip_among(&mut nodes, 3_000);
    // Rules with an explicit bounded mode have shares even if the cluster-wide mode is not bounded.
    gossip_among(&mut nodes, 10_000);
    assert_eq!(total_shares(&nodes, 10_000), LIMIT);
    // Two nodes learn of the switch in time. The third learns late, and uses gossip mode for the window that starts at 20 s.
    let switch = announced_mode(1, SyncMode::Bounded, 15_000);
    for node in &mut nodes[..2] {
        node.mode = switch;
        node.set_rules(11_000, switch);
    }
    gossip_among(&mut nodes, 20_000);
    assert_eq!((nodes[0].share(20_000), nodes[1].share(20_000)), (0, 0));
    let c = nodes[2].escrow.me.clone();
    let gossips = NoShareReason::OtherMode {
        member: c.clone(),
        mode: Some(SyncMode::Gossip),
    };
    assert_eq!(nodes[0].no_share_reason(20_000), Some(&gossips));
    assert_eq!(
        gossips.to_string(),
        format!("member {c} uses gossip mode for this window")
    );
    nodes[2].mode = announced_mode(1, SyncMode::Bounded, 22_000);
    let late = nodes[2].mode;
    nodes[2].set_rules(22_000, late);
    gossip_among(&mut nodes, 22_001);
    assert_eq!(nodes[0].no_share_reason(20_000), Some(&gossips));
    gossip_among(&mut nodes, 30_000);
    assert_eq!(total_shares(&nodes, 30_000), LIMIT);
    // After a switch away from bounded mode, the earlier windows stay bounded and have shares.
    let back = announced_mode(2, SyncMode::Local, 45_000);
    for node in &mut nodes {
        node.mode = back;
        node.set_rules(39_000, back);
    }
    gossip_among(&mut nodes, 40_000);
    assert_eq!(total_shares(&nodes, 40_000), LIMIT);
}

#[test]
fn a_node_that_joins_after_a_switch_takes_no_share_of_windows_it_cannot_vouch_for() {
    let mut alone = Node::new("a", 12_000, 1, GOSSIP_MODE);
    alone.mode = announced_mode(1, SyncMode::Bounded, 22_000);
    alone.set_rules(22_000, announced_mode(1, SyncMode::Bounded, 15_000));
    gossip_among(std::slice::from_mut(&mut alone), 22_000);
    let switched = NoShareReason::Switched {
        former: Some(SyncMode::Gossip),
    };
    assert_eq!(alone.no_share_reason(20_000), Some(&switched));
    gossip_among(std::slice::from_mut(&mut alone), 30_000);
    assert_eq!(alone.share(30_000), LIMIT);
}

#[test]
fn what_a_node_decided_by_between_two_announcements_that_were_not_heard_is_unknown() {
    let mut modes = ModeHistory::new(announced_mode(1, SyncMode::Bounded, 10));
    assert_eq!(
        [10, 11].map(|start| modes.mode_at(UnixMillis(start))),
        [None, Some(SyncMode::Bounded)]
    );
    modes.record(announced_mode(2, SyncMode::Gossip, 20));
    let seen = [10, 11, 20, 21].map(|start| modes.mode_at(UnixMillis(start)));
    let (bounded, gossip) = (Some(SyncMode::Bounded), Some(SyncMode::Gossip));
    assert_eq!(seen, [None, bounded, bounded, gossip]);
    modes.record(announced_mode(4, SyncMode::Bounded, 40));
    let seen = [21, 40, 41].map(|start| modes.mode_at(UnixMillis(start)));
    assert_eq!(seen, [None, None, bounded]);
}

#[test]
fn a_departing_node_reports_only_dead_members_as_missing() {
    let mut nodes = nodes_with_shares();
    nodes[2].escrow.leave(UnixMillis(21_000));
    gossip_among(&mut nodes, 21_010);
    assert!(
        nodes[2]
            .escrow
            .status()
            .members
            .iter()
            .any(|member| !member.lists_me)
    );
    assert_eq!(nodes[2].escrow.reading().members_missing, 0);
    nodes[0].is_live = false;
    gossip_among(&mut nodes, 21_020);
    assert_eq!(nodes[2].escrow.reading().members_missing, 1);
}

#[test]
fn a_leaver_waits_until_its_heir_holds_its_rows_and_owns_its_share() {
    let mut nodes = nodes_with_shares();
    let leaver = nodes[2].escrow.me.clone();
    nodes[2].escrow.leave(UnixMillis(21_000));
    assert!(nodes[2].escrow.awaits_release() && !nodes[2].escrow.is_settled());
    nodes[2].escrow.handle_released(9, &ALL_LOGS_RECEIVED);
    let members: Vec<MemberInfo> = nodes.iter().map(Node::member_info).collect();
    let will = members[2].estate.as_ref().unwrap().will.as_ref().unwrap();
    let heir = nodes.iter().position(|node| node.escrow.me == will.heir).unwrap();
    let mut logs = FixedLogProgress {
        version: 8,
        has_rows: true,
    };
    for node in &mut nodes {
        node.escrow.handle_members(members.clone(), UnixMillis(21_010));
        assert_eq!(node.advance(21_010, &logs), EscrowChanges::default());
    }
    assert_eq!(nodes[heir].escrow.poll_timeout(), Some(UnixMillis(21_015)));
    assert!(!nodes[heir].escrow.status().wills[0].executed);
    logs.version = 9;
    let outcome = nodes[heir].advance(21_015, &logs);
    assert_eq!(outcome.inherited, std::slice::from_ref(&leaver));
    assert_eq!(nodes[heir].share(20_000) + nodes[1 - heir].share(20_000), LIMIT);
    let members: Vec<MemberInfo> = nodes.iter().map(Node::member_info).collect();
    let other = &mut nodes[1 - heir];
    other.escrow.handle_members(members.clone(), UnixMillis(21_020));
    let heirs = [members[heir].replica.clone()];
    assert_eq!(other.advance(21_020, &logs).heirs, heirs);
    assert_eq!(other.advance(21_021, &logs).heirs, []);
    nodes[2].escrow.handle_members(members, UnixMillis(21_020));
    nodes[2].advance(21_020, &logs);
    assert!(nodes[2].escrow.is_settled());
    // The next window has two members. The successor drops the inherited state when the inherited windows expire.
    (nodes[2].is_live, nodes[2].has_left) = (false, true);
    gossip_among(&mut nodes, 30_000);
    assert_eq!(total_shares(&nodes[..2], 30_000), LIMIT);
    assert_eq!(nodes[heir].escrow.status().inherited, [leaver]);
    gossip_among(&mut nodes, 42_000);
    assert_eq!(nodes[heir].escrow.status().inherited, []);
    assert_eq!(nodes[heir].escrow.handoff.record().executed.len(), 1);
    nodes.truncate(2);
    gossip_among(&mut nodes, 50_000);
    assert_eq!(nodes[heir].escrow.handoff.record().executed.len(), 0);
}

#[test]
fn an_heir_that_leaves_is_replaced_and_one_that_is_silent_is_not() {
    let mut nodes = nodes_with_shares();
    for leaver in [1, 2] {
        nodes[leaver].escrow.leave(UnixMillis(21_000));
    }
    // Neither node knows that the other is leaving, so each may choose the other as its successor.
    for leaver in [1, 2] {
        nodes[leaver].escrow.handle_released(5, &ALL_LOGS_RECEIVED);
    }
    let heir = |node: &Node| {
        node.escrow
            .handoff
            .record()
            .will
            .as_ref()
            .map(|will| will.heir.node.to_string())
    };
    let chosen = [heir(&nodes[1]), heir(&nodes[2])];
    nodes[0].is_live = false;
    gossip_among(&mut nodes, 21_010);
    for (leaver, before) in [1, 2].into_iter().zip(chosen) {
        let named_the_silent_one = before.as_deref() == Some("a");
        assert_eq!(
            nodes[leaver].escrow.is_settled(),
            !named_the_silent_one,
            "{before:?} is {}",
            if named_the_silent_one { "silent" } else { "leaving" }
        );
    }
    nodes[0].is_live = true;
    gossip_among(&mut nodes, 21_020);
    assert!(nodes[1].escrow.is_settled() && nodes[2].escrow.is_settled());
    // The last node has no successor.
    nodes[0].escrow.leave(UnixMillis(22_000));
    gossip_among(&mut nodes, 22_010);
    nodes[0].escrow.handle_released(5, &ALL_LOGS_RECEIVED);
    assert!(nodes[0].escrow.is_settled());
    let mut gossip_only = Node::new("d", 1_000, 1, GOSSIP_MODE);
    gossip_only.escrow.leave(UnixMillis(2_000));
    assert!(gossip_only.escrow.is_settled(), "as without bounded rules");
}

#[test]
fn a_leaver_waits_a_moment_for_an_heir_that_nobody_has_called_alive_yet() {
    for comes in [true, false] {
        let mut nodes = nodes_with_shares();
        (nodes[1].is_live, nodes[2].is_live) = (false, false);
        let members: Vec<MemberInfo> = nodes.iter().map(Node::member_info).collect();
        let leaver = &mut nodes[0].escrow;
        leaver.handle_members(members.clone(), UnixMillis(21_000));
        leaver.leave(UnixMillis(21_000));
        leaver.handle_released(5, &ALL_LOGS_RECEIVED);
        assert!(leaver.awaits_release());
        if comes {
            nodes[1].is_live = true;
            let members: Vec<MemberInfo> = nodes.iter().map(Node::member_info).collect();
            let heir = nodes[1].escrow.me.clone();
            let leaver = &mut nodes[0].escrow;
            leaver.handle_members(members, UnixMillis(22_999));
            leaver.handle_released(5, &ALL_LOGS_RECEIVED);
            let will = leaver.handoff.record().will.as_ref().unwrap();
            assert_eq!(will.heir, heir);
        } else {
            leaver.handle_members(members, UnixMillis(23_000));
            leaver.handle_released(5, &ALL_LOGS_RECEIVED);
            assert!(leaver.is_settled(), "the dead inherit nothing");
        }
    }
}

/// A rolling update replaces every node within one window, so no node that took a share of it remains.
#[test]
fn the_limit_of_a_window_outlives_everybody_who_took_a_share_of_it() {
    let mut nodes = nodes_with_shares();
    for (leaver, name) in ["a", "b", "c"].into_iter().enumerate() {
        let now = 21_000 + 1_000 * leaver as u64;
        nodes[leaver].escrow.leave(UnixMillis(now));
        gossip_among(&mut nodes, now + 10);
        nodes[leaver].escrow.handle_released(5, &ALL_LOGS_RECEIVED);
        gossip_among(&mut nodes, now + 20);
        assert!(nodes[leaver].escrow.is_settled());
        (nodes[leaver].is_live, nodes[leaver].has_left) = (false, true);
        nodes.push(Node::new(name, now + 100, 2, BOUNDED_MODE).with_bounded_rule(now + 100));
        gossip_among(&mut nodes, now + 110);
        assert_eq!(
            total_shares(&nodes[leaver + 1..], 20_000),
            LIMIT,
            "once {name} has gone"
        );
    }
    gossip_among(&mut nodes, 30_000);
    assert_eq!(total_shares(&nodes[3..], 30_000), LIMIT);
}

#[test]
fn a_node_that_is_back_at_its_address_takes_its_share_again_though_nobody_says_that_its_former_process_stopped()
 {
    for (is_back_there, shares) in [(true, LIMIT), (false, 0)] {
        let mut nodes = start_three_nodes(12_000);
        for (node, port) in nodes.iter_mut().zip(1..) {
            node.port = port;
            node.escrow.roster.set_retire_on_restart(false);
        }
        gossip_among(&mut nodes, 13_000);
        gossip_among(&mut nodes, 20_000);
        nodes[2].is_live = false;
        gossip_among(&mut nodes, 21_000);
        // The other nodes are then replaced one by one.
        for former in [2, 0, 1] {
            let name = nodes[former].escrow.me.node.to_string();
            let now = 22_000 + 1_000 * former as u64;
            nodes[former].is_live = false;
            let mut next = Node::new(&name, now, 2, BOUNDED_MODE).with_bounded_rule(now);
            next.escrow.roster.set_retire_on_restart(false);
            next.port = if is_back_there {
                nodes[former].port
            } else {
                100 + former as u16
            };
            nodes.push(next);
            gossip_among(&mut nodes, now + 100);
        }
        gossip_among(&mut nodes, 30_000);
        gossip_among(&mut nodes, 40_000);
        let live = nodes.iter().filter(|node| node.is_live);
        assert_eq!(live.map(|node| node.share(40_000)).sum::<u64>(), shares);
    }
}

#[test]
fn a_node_that_returns_after_membership_has_forgotten_it_still_replaces_its_former_life() {
    let mut nodes = start_three_nodes(12_000);
    for (node, port) in nodes.iter_mut().zip(1..) {
        node.port = port;
        node.escrow.roster.set_retire_on_restart(false);
    }
    gossip_among(&mut nodes, 13_000);
    nodes[2].is_live = false;
    gossip_among(&mut nodes, 20_000);
    let former = nodes.remove(2);
    gossip_among(&mut nodes, 3_000_000);
    let mut next = Node::new("c", 3_001_000, 2, BOUNDED_MODE).with_bounded_rule(3_001_000);
    next.escrow.roster.set_retire_on_restart(false);
    next.port = former.port;
    nodes.push(next);
    gossip_among(&mut nodes, 3_002_000);
    gossip_among(&mut nodes, 3_010_000);
    assert_eq!(total_shares(&nodes, 3_010_000), LIMIT);
    assert!(nodes[2].share(3_010_000) > 0);
}

#[test]
fn a_node_that_returns_to_others_who_never_met_it_still_replaces_its_former_life() {
    let start = |name: &str, port: u16, now: u64| {
        let mut node = Node::new(name, now, 2, BOUNDED_MODE).with_bounded_rule(now);
        node.escrow.roster.set_retire_on_restart(false);
        node.port = port;
        node
    };
    let mut nodes: Vec<Node> = ["a", "b", "c"]
        .into_iter()
        .zip(1..)
        .map(|(name, port)| start(name, port, 12_000))
        .collect();
    gossip_among(&mut nodes, 20_000);
    nodes[2].is_live = false;
    gossip_among(&mut nodes, 21_000);
    // Membership forgets the dead node, and then the other nodes are replaced one by one.
    nodes.truncate(2);
    for (index, name) in [(0, "a"), (1, "b")] {
        let now = 100_000 * (index as u64 + 1);
        nodes[index].is_live = false;
        let port = nodes[index].port;
        nodes.push(start(name, port, now));
        gossip_among(&mut nodes, now);
    }
    nodes.drain(..2);
    gossip_among(&mut nodes, 250_000);
    assert_eq!(total_shares(&nodes, 250_000), 0, "c may be cut off, and spend");
    nodes.push(start("c", 3, 260_000));
    gossip_among(&mut nodes, 260_100);
    gossip_among(&mut nodes, 270_000);
    assert_eq!(total_shares(&nodes, 270_000), LIMIT);
}

#[test]
fn a_node_that_is_gone_blocks_joiners_until_it_is_forgotten_and_a_live_one_is_not_forgotten() {
    let mut nodes = nodes_with_shares();
    nodes[2].is_live = false;
    nodes.push(Node::new("d", 22_000, 2, BOUNDED_MODE).with_bounded_rule(22_000));
    gossip_among(&mut nodes, 23_000);
    gossip_among(&mut nodes, 30_000);
    let shares = |nodes: &[Node], start| nodes.iter().map(|node| node.share(start)).collect::<Vec<_>>();
    assert_eq!(shares(&nodes, 30_000)[3], 0);
    let missing = nodes[3].no_share_reason(30_000).unwrap().to_string();
    assert!(
        missing.contains("c/") && missing.contains("dead since 1970-01-01T00:00:23Z"),
        "{missing}"
    );
    let forget = |node: &mut Node, name: &str| node.escrow.forget(&name.parse().unwrap(), UnixMillis(31_000));
    assert_eq!(forget(&mut nodes[0], "b"), Err(ForgetError::Alive));
    assert_eq!(forget(&mut nodes[0], "x"), Err(ForgetError::Unknown));
    assert_eq!(forget(&mut nodes[0], "a"), Err(ForgetError::Itself));
    let mut gossiping = Node::new("e", 22_000, 2, GOSSIP_MODE);
    assert_eq!(forget(&mut gossiping, "c"), Err(ForgetError::NotBounded));
    let gone = nodes[2].escrow.me.clone();
    assert_eq!(forget(&mut nodes[0], "c"), Ok(vec![gone]));
    assert_eq!(forget(&mut nodes[0], "c"), Err(ForgetError::Unknown));
    gossip_among(&mut nodes, 31_010);
    gossip_among(&mut nodes, 40_000);
    nodes.remove(2);
    assert_eq!(
        total_shares(&nodes, 40_000),
        LIMIT,
        "{:?}",
        shares(&nodes, 40_000)
    );
}

/// A simulated cluster with random gossip, restarts, departures and crashes. Its nodes spend tokens, and replicate rows and
/// logs.
///
/// Tokens are summed over all nodes that may have spent them. A dead node may have spent all its tokens. A node that completed
/// a handoff has transferred all its tokens.
///
/// Rows expire after the grace period. A log is dropped once its owner is gone and none of its rows remain.
struct Simulation {
    nodes: Vec<Node>,
    rng: SmallRng,
    clock_skew_ms: u64,
    now_ms: u64,
    generated_name_count: u32,
    handoff_count: u64,
    admitted_by_window: BTreeMap<u64, u64>,
}

impl Simulation {
    fn start(seed: u64, skew: u64) -> Self {
        let mut sim = Self {
            nodes: Vec::new(),
            rng: SmallRng::seed_from_u64(seed),
            clock_skew_ms: skew,
            now_ms: 100_000,
            generated_name_count: 0,
            handoff_count: 0,
            admitted_by_window: BTreeMap::new(),
        };
        (0..3).for_each(|_| sim.boot_node(None));
        sim
    }

    fn boot_node(&mut self, name: Option<String>) {
        let ahead_ms = self.rng.random_range(0..self.clock_skew_ms);
        self.boot_with_clock_offset(ahead_ms, name);
    }

    fn boot_with_clock_offset(&mut self, ahead_ms: u64, name: Option<String>) {
        let name = name.unwrap_or_else(|| {
            self.generated_name_count += 1;
            format!("n{}", self.generated_name_count)
        });
        let mut node = Node::with_skew(self.clock_skew_ms, &name, self.now_ms + ahead_ms, 2, BOUNDED_MODE);
        node.clock_offset_ms = ahead_ms;
        node.set_rules(self.now_ms, BOUNDED_MODE);
        // The node's log starts at version 1, before the node consumes any tokens.
        node.storage.received_versions.insert(node.escrow.me.clone(), 1);
        self.nodes.push(node);
    }

    fn live_node_indexes(&self) -> Vec<usize> {
        (0..self.nodes.len())
            .filter(|index| self.nodes[*index].is_live)
            .collect()
    }

    /// Sends the state of `sender`, and all states that it has received, to `receiver`.
    fn gossip_once(&mut self, receiver: usize, sender: usize) {
        let mut received = self.nodes[sender].peers.clone();
        received.insert(sender, self.nodes[sender].member_info());
        let (now, live): (u64, Vec<bool>) =
            (self.now_ms, self.nodes.iter().map(|node| node.is_live).collect());
        let node = &mut self.nodes[receiver];
        let version = |info: &MemberInfo| {
            let roster = info.roster.as_ref().map_or(0, |record| record.version);
            (
                roster,
                info.estate.as_ref().map_or(0, |record| record.version),
                info.has_left,
            )
        };
        for (index, info) in received.into_iter().filter(|(index, _)| *index != receiver) {
            let known = node.peers.entry(index).or_insert_with(|| info.clone());
            if version(&info) > version(known) {
                *known = info;
            }
        }
        let mut members: Vec<MemberInfo> = node.peers.values().cloned().collect();
        for (info, index) in members.iter_mut().zip(node.peers.keys()) {
            info.live = live[*index];
        }
        members.push(node.member_info());
        node.escrow
            .handle_members(members, UnixMillis(now + node.clock_offset_ms));
    }

    /// Merges the rows and logs of `sender` into those of `receiver`.
    fn replicate_logs(&mut self, receiver: usize, sender: usize) {
        self.forget_rows(sender);
        let storage = &self.nodes[sender].storage;
        let (rows, logs) = (storage.consumed_tokens.clone(), storage.received_versions.clone());
        let storage = &mut self.nodes[receiver].storage;
        for (row, count) in rows {
            let known = storage.consumed_tokens.entry(row).or_default();
            *known = count.max(*known);
        }
        for (log, version) in logs {
            let known = storage.received_versions.entry(log).or_default();
            *known = version.max(*known);
        }
        self.forget_rows(receiver);
    }

    fn forget_rows(&mut self, index: usize) {
        let alive: Vec<ReplicaId> = self
            .live_node_indexes()
            .iter()
            .map(|index| self.nodes[*index].escrow.me.clone())
            .collect();
        let node = &mut self.nodes[index];
        let clock = UnixMillis(self.now_ms + node.clock_offset_ms);
        let grace = node.escrow.share_retention;
        node.storage
            .consumed_tokens
            .retain(|(_, start), _| window_starting_at(*start).end.plus(grace) > clock);
        let NodeLogs {
            consumed_tokens: rows,
            received_versions: logs,
        } = &mut node.storage;
        logs.retain(|log, _| alive.contains(log) || rows.keys().any(|(of, _)| of == log));
    }

    /// Spends a random part of a node's remaining tokens in its current window.
    fn spend_random_tokens(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        let clock = self.now_ms + node.clock_offset_ms;
        let start = clock - clock % PERIOD_MS;
        let consumed = |id: &ReplicaId| {
            node.storage
                .consumed_tokens
                .get(&(id.clone(), start))
                .copied()
                .unwrap_or(0)
        };
        let by_others: u64 = node.escrow.handoff.inherited().map(consumed).sum();
        let me = node.escrow.me.clone();
        let left = node.share(start).saturating_sub(by_others + consumed(&me));
        if left == 0 || node.escrow.is_leaving() {
            return;
        }
        let hits = self.rng.random_range(1..=left);
        *node.storage.received_versions.entry(me.clone()).or_default() += 1;
        *node.storage.consumed_tokens.entry((me, start)).or_default() += hits;
        *self.admitted_by_window.entry(start).or_default() += hits;
    }

    fn advance_node(&mut self, index: usize) {
        self.forget_rows(index);
        let node = &mut self.nodes[index];
        let outcome = node
            .escrow
            .advance(UnixMillis(self.now_ms + node.clock_offset_ms), &node.storage);
        self.handoff_count += u64::from(!outcome.inherited.is_empty());
        if node.escrow.awaits_release() {
            let version = node.storage.received_versions[&node.escrow.me];
            node.escrow.handle_released(version, &node.storage);
        }
        if node.escrow.is_settled() {
            node.is_live = false;
            node.has_left = true;
        }
    }

    fn step(&mut self) {
        self.now_ms += self.rng.random_range(1..800);
        let live = self.live_node_indexes();
        let pick = |rng: &mut SmallRng| live[rng.random_range(0..live.len())];
        for _ in 0..self.rng.random_range(0..8) {
            let (receiver, sender) = (pick(&mut self.rng), pick(&mut self.rng));
            if receiver != sender {
                self.gossip_once(receiver, sender);
                if self.rng.random_bool(0.5) {
                    self.replicate_logs(receiver, sender);
                }
            }
        }
        for index in &live {
            if self.rng.random_bool(0.7) {
                self.advance_node(*index);
            }
            if self.rng.random_bool(0.2) {
                self.spend_random_tokens(*index);
            }
        }
        let staying = live
            .iter()
            .filter(|index| !self.nodes[**index].escrow.is_leaving())
            .count();
        let someone = pick(&mut self.rng);
        match self.rng.random_range(0..60) {
            0 if staying > 2 => {
                let now = UnixMillis(self.now_ms + self.nodes[someone].clock_offset_ms);
                self.nodes[someone].escrow.leave(now);
            }
            1 if live.len() > 2 => {
                // The node crashes, and restarts with the same node ID.
                self.nodes[someone].is_live = false;
                let name = self.nodes[someone].escrow.me.node.to_string();
                self.boot_node(Some(name));
            }
            2 if live.len() < 5 => self.boot_node(None),
            _ => {}
        }
    }

    /// Runs ten rounds of full gossip and replication, so that the cluster converges.
    fn converge(&mut self) {
        for _ in 0..10 {
            self.now_ms += 10;
            let live = self.live_node_indexes();
            for receiver in &live {
                for sender in live.iter().filter(|sender| *sender != receiver) {
                    self.gossip_once(*receiver, *sender);
                    self.replicate_logs(*receiver, *sender);
                }
            }
            live.into_iter().for_each(|index| self.advance_node(index));
        }
    }

    fn assert_invariants(&self, seed: u64) {
        let current = self.now_ms - self.now_ms % PERIOD_MS;
        for start in [current - PERIOD_MS, current, current + PERIOD_MS] {
            let passed_on = |node: &&Node| {
                let me = &node.escrow.me;
                let will = node.escrow.handoff.record().will.as_ref();
                let heir = will.and_then(|will| self.nodes.iter().find(|other| other.escrow.me == will.heir));
                heir.is_some_and(|heir| heir.escrow.handoff.record().executed.contains(me))
            };
            let spendable = self.nodes.iter().filter(|node| !passed_on(node));
            let sum: u64 = spendable.map(|node| node.share(start)).sum();
            let admitted = self.admitted_by_window.get(&start).copied().unwrap_or(0);
            assert!(
                sum.max(admitted) <= LIMIT,
                "seed {seed} at {}: {sum} dealt out and {admitted} admitted of window {start}",
                self.now_ms
            );
        }
    }

    /// Asserts that no departing node is still waiting for a live successor.
    fn assert_handoffs_done(&self, seed: u64) {
        for node in self
            .nodes
            .iter()
            .filter(|node| node.is_live && node.escrow.is_leaving())
        {
            let will = node.escrow.handoff.record().will.as_ref().unwrap();
            let heir = self
                .nodes
                .iter()
                .find(|other| other.escrow.me == will.heir)
                .unwrap();
            assert!(
                !heir.is_live,
                "seed {seed}: {} waits for {}",
                node.escrow.me, heir.escrow.me
            );
        }
    }
}

#[test]
fn never_more_than_the_limit_is_dealt_out_or_admitted_whatever_is_heard_and_whoever_comes_and_goes() {
    for skew in [CLOCK_SKEW_MS, 6_000] {
        let (mut handoffs, mut full, mut spent) = (0, 0, 0);
        for seed in 0..150 {
            let mut sim = Simulation::start(seed, skew);
            for _ in 0..400 {
                sim.step();
                sim.assert_invariants(seed);
                let start = sim.now_ms - sim.now_ms % PERIOD_MS;
                full += u64::from(total_shares(&sim.nodes, start) >= LIMIT);
            }
            sim.converge();
            sim.assert_handoffs_done(seed);
            handoffs += sim.handoff_count;
            spent += sim
                .admitted_by_window
                .values()
                .filter(|admitted| **admitted == LIMIT)
                .count();
        }
        println!(
            "S {skew} ms: {handoffs} wills executed; {full} of 60000 looks found the whole limit dealt out, and \
             {spent} windows were spent"
        );
        assert!(
            handoffs > 100 && full > 2_000 && spent > 50,
            "{handoffs} {full} {spent}"
        );
    }
}

#[test]
fn what_a_leaver_spent_is_known_as_long_as_an_heir_may_spend_in_the_window_by_its_slower_clock() {
    let mut sim = Simulation::start(1, 6_000);
    sim.nodes.clear();
    for ahead_ms in [5_900, 0, 0] {
        sim.boot_with_clock_offset(ahead_ms, None);
    }
    let start = 120_000;
    for now in [100_000, start - 5_900, start] {
        sim.now_ms = now;
        sim.converge();
    }
    assert_eq!(total_shares(&sim.nodes, start), LIMIT);
    sim.now_ms = start + 2_000;
    (0..200).for_each(|_| sim.spend_random_tokens(0));
    assert_eq!(sim.admitted_by_window[&start], LIMIT / 3);
    // By the departing node's clock, the window ended a second ago. The successor receives the handoff later, while the window
    // is still open by its own clock.
    sim.now_ms = start + PERIOD_MS - 4_900;
    sim.nodes[0].escrow.leave(UnixMillis(sim.now_ms + 5_900));
    sim.advance_node(0);
    sim.now_ms += 1_500;
    sim.converge();
    assert!(!sim.nodes[0].is_live, "its will is executed");
    for node in [1, 2] {
        (0..200).for_each(|_| sim.spend_random_tokens(node));
    }
    assert_eq!(sim.admitted_by_window[&start], LIMIT);
}
