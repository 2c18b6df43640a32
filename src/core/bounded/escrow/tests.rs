use std::net::SocketAddr;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use weir_rules::{KeyHash, Window};

use super::modes::Modes;
use super::*;
use crate::bounded::MemberStatus;
use crate::replica::Generation;

const SKEW: u64 = 500;
const PERIOD_MS: u64 = 10_000;
const LIMIT: u64 = 120;
const KEY: KeyHash = KeyHash(7);
const GRACE: Duration = Duration::from_millis(2_000);
const BOUNDED: AnnouncedMode = announced(0, SyncMode::Bounded, 0);
const GOSSIP: AnnouncedMode = announced(0, SyncMode::Gossip, 0);

const fn announced(version: u64, mode: SyncMode, from: u64) -> AnnouncedMode {
    AnnouncedMode {
        version,
        mode,
        from: UnixMillis(from),
    }
}

fn period() -> Period {
    "10s".parse().unwrap()
}

fn window(start: u64) -> Window {
    period().window_at(UnixMillis(start))
}

fn config(min_roster: usize, skew: u64) -> RosterConfig {
    RosterConfig {
        skew: Duration::from_millis(skew),
        min_roster,
        listen: Duration::ZERO,
        strict_start: false,
        retire_on_restart: true,
        forget_after: None,
    }
}

/// Logs that are held up to a version, and rows that are gone or not.
struct Held {
    to: u64,
    rows: bool,
}

impl Logs for Held {
    fn held(&self, _log: &ReplicaId) -> u64 {
        self.to
    }

    fn has_rows(&self, _replica: &ReplicaId) -> bool {
        self.rows
    }
}

const ALL_HELD: Held = Held {
    to: u64::MAX,
    rows: false,
};

/// What one node of a [`Town`] holds of rows and logs.
#[derive(Default)]
struct Books {
    /// What each replica consumed of the window that starts then.
    rows: BTreeMap<(ReplicaId, u64), u64>,
    /// Up to where its log is held.
    logs: BTreeMap<ReplicaId, u64>,
}

impl Logs for Books {
    fn held(&self, log: &ReplicaId) -> u64 {
        self.logs.get(log).copied().unwrap_or(0)
    }

    fn has_rows(&self, replica: &ReplicaId) -> bool {
        self.rows.keys().any(|(of, _)| of == replica)
    }
}

struct Node {
    escrow: Escrow,
    table: Arc<ShareTable>,
    mode: AnnouncedMode,
    live: bool,
    has_left: bool,
    /// Of its gossip socket.
    port: u16,
    /// Milliseconds that its clock is ahead.
    ahead: u64,
    /// What it has heard of the others, by their index.
    heard: BTreeMap<usize, Sight>,
    books: Books,
}

impl Node {
    fn new(name: &str, boot: u64, min_roster: usize, mode: AnnouncedMode) -> Self {
        Self::with_skew(SKEW, name, boot, min_roster, mode)
    }

    fn with_skew(skew: u64, name: &str, boot: u64, min_roster: usize, mode: AnnouncedMode) -> Self {
        let me = ReplicaId {
            node: name.parse().unwrap(),
            generation: Generation(boot * 1_000),
        };
        let table = Arc::new(ShareTable::new(me.clone()));
        let grace = grace(GRACE, Duration::from_millis(skew));
        let escrow = Escrow::new(me, config(min_roster, skew), grace, mode, Arc::clone(&table));
        Self {
            escrow,
            table,
            mode,
            live: true,
            has_left: false,
            port: u16::try_from(boot).unwrap_or(0),
            ahead: 0,
            heard: BTreeMap::new(),
            books: Books::default(),
        }
    }

    /// Rules of ten seconds are bounded.
    fn bounded(mut self, now: u64) -> Self {
        self.rules(now, self.mode);
        self
    }

    fn rules(&mut self, now: u64, applied: AnnouncedMode) {
        self.escrow
            .handle_rules(vec![period()], applied, UnixMillis(now + self.ahead));
    }

    fn sight(&self) -> Sight {
        Sight {
            replica: self.escrow.me.clone(),
            address: SocketAddr::from(([127, 0, 0, 1], self.port)),
            live: self.live,
            has_left: self.has_left,
            mode: Some(self.mode),
            roster: self.escrow.roster_record().cloned().map(Arc::new),
            estate: self.escrow.estate_record().cloned().map(Arc::new),
        }
    }

    fn advance(&mut self, now: u64, logs: &Held) -> Outcome {
        self.escrow.advance(UnixMillis(now + self.ahead), logs)
    }

    fn blocked(&self, start: u64) -> Option<&Blocked> {
        self.escrow.blocked.get(&UnixMillis(start))
    }

    /// Its share of the window that starts then: as it took or inherited it.
    fn share(&self, start: u64) -> u64 {
        self.table.share_of(|_| true, LIMIT, KEY, window(start))
    }
}

/// All hear all, several times over, and go on.
fn gossip(nodes: &mut [Node], now: u64) {
    for _ in 0..3 {
        let sights: Vec<Sight> = nodes.iter().map(Node::sight).collect();
        for node in nodes.iter_mut().filter(|node| node.live) {
            node.escrow.handle_members(sights.clone(), UnixMillis(now));
            node.advance(now, &ALL_HELD);
        }
    }
}

fn three(boot: u64) -> Vec<Node> {
    let node = |name: &str| Node::new(name, boot, 2, BOUNDED).bounded(boot);
    ["a", "b", "c"].map(node).into_iter().collect()
}

/// Three nodes that share the window which starts at 20 s.
fn at_twenty() -> Vec<Node> {
    let mut nodes = three(12_000);
    gossip(&mut nodes, 13_000);
    gossip(&mut nodes, 20_000);
    nodes
}

fn total(nodes: &[Node], start: u64) -> u64 {
    nodes.iter().map(|node| node.share(start)).sum()
}

#[test]
fn three_nodes_that_start_together_share_the_first_window_that_begins_after_boot_and_s() {
    let mut nodes = three(12_000);
    gossip(&mut nodes, 13_000);
    let after = UnixMillis(12_500);
    assert_eq!(nodes[0].blocked(10_000), Some(&Blocked::BootSkew { after }));
    // It wakes for the retry, and in the very millisecond in which the next window starts.
    assert_eq!(nodes[0].escrow.poll_timeout(), Some(UnixMillis(13_100)));
    nodes[0].advance(19_950, &ALL_HELD);
    assert_eq!(nodes[0].escrow.poll_timeout(), Some(UnixMillis(20_000)));
    assert_eq!(nodes[0].advance(19_999, &ALL_HELD), Outcome::default());
    let decided = nodes[0].advance(20_000, &ALL_HELD).decided;
    assert_eq!(decided, [UnixMillis(20_000)]);
    assert_eq!((nodes[0].share(20_000), total(&nodes, 20_000)), (40, 40));
    gossip(&mut nodes, 20_001);
    assert_eq!(total(&nodes, 20_000), LIMIT);
    // A window that ended keeps its share for a grace, and then no longer.
    gossip(&mut nodes, 31_000);
    assert_eq!((total(&nodes, 20_000), total(&nodes, 30_000)), (LIMIT, LIMIT));
    gossip(&mut nodes, 42_000);
    assert_eq!(total(&nodes, 20_000), 0);
    let reading = nodes[1].escrow.reading();
    assert_eq!(
        (reading.members, reading.members_missing, reading.shares_blocked),
        (3, 0, 0)
    );
}

#[test]
fn a_lone_founder_has_a_share_at_once_and_without_bounded_rules_nobody_is_counted() {
    let mut alone = Node::new("a", 12_000, 1, BOUNDED).bounded(12_000);
    assert_eq!(alone.advance(12_001, &ALL_HELD).decided, [UnixMillis(10_000)]);
    assert_eq!(alone.share(10_000), LIMIT);
    assert_eq!(alone.escrow.poll_timeout(), Some(UnixMillis(13_001)));
    let periods = vec!["200ms".parse().unwrap(), period()];
    alone.escrow.handle_rules(periods, BOUNDED, UnixMillis(12_900));
    assert_eq!(alone.advance(12_900, &ALL_HELD).decided, [UnixMillis(12_800)]);
    assert_eq!(alone.escrow.poll_timeout(), Some(UnixMillis(13_000)));

    let mut nodes = vec![
        Node::new("a", 12_000, 1, GOSSIP),
        Node::new("b", 12_000, 1, GOSSIP),
        Node::new("c", 12_000, 1, GOSSIP),
    ];
    gossip(&mut nodes, 13_000);
    assert!(nodes[0].sight().roster.is_none() && nodes[0].escrow.poll_timeout().is_none());
    assert_eq!(nodes[0].escrow.status().members, []);
    // Of those in sight once a rule becomes bounded, who has left is not counted.
    (nodes[1].live, nodes[1].has_left, nodes[2].live) = (false, true, false);
    gossip(&mut nodes, 14_000);
    nodes[0].rules(14_001, announced(1, SyncMode::Bounded, 19_000));
    let counted: Vec<MemberStatus> = nodes[0].escrow.status().members;
    let names: Vec<_> = counted
        .iter()
        .map(|member| member.replica.node.as_str())
        .collect();
    assert_eq!(names, ["a", "c"]);
}

#[test]
fn a_window_has_no_shares_until_every_member_says_that_it_decides_it_as_bounded() {
    let mut nodes = three(2_000);
    for node in &mut nodes {
        node.mode = GOSSIP;
        node.escrow.applied = GOSSIP;
    }
    gossip(&mut nodes, 3_000);
    // Rules that are bounded by themselves are, while the cluster is not.
    gossip(&mut nodes, 10_000);
    assert_eq!(total(&nodes, 10_000), LIMIT);
    // Two hear of the switch in time, one late: it decided the window from 20 s as gossip.
    let switch = announced(1, SyncMode::Bounded, 15_000);
    for node in &mut nodes[..2] {
        node.mode = switch;
        node.rules(11_000, switch);
    }
    gossip(&mut nodes, 20_000);
    assert_eq!((nodes[0].share(20_000), nodes[1].share(20_000)), (0, 0));
    let c = nodes[2].escrow.me.clone();
    let gossips = Blocked::OtherMode {
        member: c.clone(),
        mode: Some(SyncMode::Gossip),
    };
    assert_eq!(nodes[0].blocked(20_000), Some(&gossips));
    assert_eq!(
        gossips.to_string(),
        format!("member {c} uses gossip mode for this window")
    );
    nodes[2].mode = announced(1, SyncMode::Bounded, 22_000);
    let late = nodes[2].mode;
    nodes[2].rules(22_000, late);
    gossip(&mut nodes, 22_001);
    assert_eq!(nodes[0].blocked(20_000), Some(&gossips));
    gossip(&mut nodes, 30_000);
    assert_eq!(total(&nodes, 30_000), LIMIT);
    // The way back: the windows before the switch stay bounded, and have shares.
    let back = announced(2, SyncMode::Local, 45_000);
    for node in &mut nodes {
        node.mode = back;
        node.rules(39_000, back);
    }
    gossip(&mut nodes, 40_000);
    assert_eq!(total(&nodes, 40_000), LIMIT);
}

#[test]
fn a_node_that_joins_after_a_switch_takes_no_share_of_windows_it_cannot_vouch_for() {
    let mut alone = Node::new("a", 12_000, 1, GOSSIP);
    alone.mode = announced(1, SyncMode::Bounded, 22_000);
    alone.rules(22_000, announced(1, SyncMode::Bounded, 15_000));
    gossip(std::slice::from_mut(&mut alone), 22_000);
    let switched = Blocked::Switched {
        former: Some(SyncMode::Gossip),
    };
    assert_eq!(alone.blocked(20_000), Some(&switched));
    gossip(std::slice::from_mut(&mut alone), 30_000);
    assert_eq!(alone.share(30_000), LIMIT);
}

#[test]
fn what_a_node_decided_by_between_two_announcements_that_were_not_heard_is_unknown() {
    let mut modes = Modes::new(announced(1, SyncMode::Bounded, 10));
    assert_eq!(
        [10, 11].map(|start| modes.at(UnixMillis(start))),
        [None, Some(SyncMode::Bounded)]
    );
    modes.note(announced(2, SyncMode::Gossip, 20));
    let seen = [10, 11, 20, 21].map(|start| modes.at(UnixMillis(start)));
    let (bounded, gossip) = (Some(SyncMode::Bounded), Some(SyncMode::Gossip));
    assert_eq!(seen, [None, bounded, bounded, gossip]);
    modes.note(announced(4, SyncMode::Bounded, 40));
    let seen = [21, 40, 41].map(|start| modes.at(UnixMillis(start)));
    assert_eq!(seen, [None, None, bounded]);
}

#[test]
fn a_leaver_waits_until_its_heir_holds_its_rows_and_owns_its_share() {
    let mut nodes = at_twenty();
    let leaver = nodes[2].escrow.me.clone();
    nodes[2].escrow.leave(UnixMillis(21_000));
    assert!(nodes[2].escrow.awaits_release() && !nodes[2].escrow.is_settled());
    nodes[2].escrow.handle_released(9, &ALL_HELD);
    let sights: Vec<Sight> = nodes.iter().map(Node::sight).collect();
    let will = sights[2].estate.as_ref().unwrap().will.as_ref().unwrap();
    let heir = nodes.iter().position(|node| node.escrow.me == will.heir).unwrap();
    let mut logs = Held { to: 8, rows: true };
    for node in &mut nodes {
        node.escrow.handle_members(sights.clone(), UnixMillis(21_010));
        assert_eq!(node.advance(21_010, &logs), Outcome::default());
    }
    assert_eq!(nodes[heir].escrow.poll_timeout(), Some(UnixMillis(21_015)));
    assert!(!nodes[heir].escrow.status().wills[0].executed);
    logs.to = 9;
    let outcome = nodes[heir].advance(21_015, &logs);
    assert_eq!(outcome.inherited, std::slice::from_ref(&leaver));
    assert_eq!(nodes[heir].share(20_000) + nodes[1 - heir].share(20_000), LIMIT);
    let sights: Vec<Sight> = nodes.iter().map(Node::sight).collect();
    let other = &mut nodes[1 - heir];
    other.escrow.handle_members(sights.clone(), UnixMillis(21_020));
    let heirs = [sights[heir].replica.clone()];
    assert_eq!(other.advance(21_020, &logs).heirs, heirs);
    assert_eq!(other.advance(21_021, &logs).heirs, []);
    nodes[2].escrow.handle_members(sights, UnixMillis(21_020));
    nodes[2].advance(21_020, &logs);
    assert!(nodes[2].escrow.is_settled());
    // The next window has two members; the heir forgets what it inherited with its windows.
    (nodes[2].live, nodes[2].has_left) = (false, true);
    gossip(&mut nodes, 30_000);
    assert_eq!(total(&nodes[..2], 30_000), LIMIT);
    assert_eq!(nodes[heir].escrow.status().inherited, [leaver]);
    gossip(&mut nodes, 42_000);
    assert_eq!(nodes[heir].escrow.status().inherited, []);
    assert_eq!(nodes[heir].escrow.estate.record().executed.len(), 1);
    nodes.truncate(2);
    gossip(&mut nodes, 50_000);
    assert_eq!(nodes[heir].escrow.estate.record().executed.len(), 0);
}

#[test]
fn an_heir_that_leaves_is_replaced_and_one_that_is_silent_is_not() {
    let mut nodes = at_twenty();
    for leaver in [1, 2] {
        nodes[leaver].escrow.leave(UnixMillis(21_000));
    }
    // Neither has heard of the other's mark, so each may name the other.
    for leaver in [1, 2] {
        nodes[leaver].escrow.handle_released(5, &ALL_HELD);
    }
    let heir = |node: &Node| {
        node.escrow
            .estate
            .record()
            .will
            .as_ref()
            .map(|will| will.heir.node.to_string())
    };
    let chosen = [heir(&nodes[1]), heir(&nodes[2])];
    nodes[0].live = false;
    gossip(&mut nodes, 21_010);
    for (leaver, before) in [1, 2].into_iter().zip(chosen) {
        let named_the_silent_one = before.as_deref() == Some("a");
        assert_eq!(
            nodes[leaver].escrow.is_settled(),
            !named_the_silent_one,
            "{before:?} is {}",
            if named_the_silent_one { "silent" } else { "leaving" }
        );
    }
    nodes[0].live = true;
    gossip(&mut nodes, 21_020);
    assert!(nodes[1].escrow.is_settled() && nodes[2].escrow.is_settled());
    // Nobody is left to inherit from the last one.
    nodes[0].escrow.leave(UnixMillis(22_000));
    gossip(&mut nodes, 22_010);
    nodes[0].escrow.handle_released(5, &ALL_HELD);
    assert!(nodes[0].escrow.is_settled());
    let mut gossip_only = Node::new("d", 1_000, 1, GOSSIP);
    gossip_only.escrow.leave(UnixMillis(2_000));
    assert!(gossip_only.escrow.is_settled(), "as without bounded rules");
}

#[test]
fn a_leaver_waits_a_moment_for_an_heir_that_nobody_has_called_alive_yet() {
    for comes in [true, false] {
        let mut nodes = at_twenty();
        (nodes[1].live, nodes[2].live) = (false, false);
        let sights: Vec<Sight> = nodes.iter().map(Node::sight).collect();
        let leaver = &mut nodes[0].escrow;
        leaver.handle_members(sights.clone(), UnixMillis(21_000));
        leaver.leave(UnixMillis(21_000));
        leaver.handle_released(5, &ALL_HELD);
        assert!(leaver.awaits_release());
        if comes {
            nodes[1].live = true;
            let sights: Vec<Sight> = nodes.iter().map(Node::sight).collect();
            let heir = nodes[1].escrow.me.clone();
            let leaver = &mut nodes[0].escrow;
            leaver.handle_members(sights, UnixMillis(22_999));
            leaver.handle_released(5, &ALL_HELD);
            let will = leaver.estate.record().will.as_ref().unwrap();
            assert_eq!(will.heir, heir);
        } else {
            leaver.handle_members(sights, UnixMillis(23_000));
            leaver.handle_released(5, &ALL_HELD);
            assert!(leaver.is_settled(), "the dead inherit nothing");
        }
    }
}

/// An update of every node within one window: in the end nobody is left who took a share of it.
#[test]
fn the_limit_of_a_window_outlives_everybody_who_took_a_share_of_it() {
    let mut nodes = at_twenty();
    for (leaver, name) in ["a", "b", "c"].into_iter().enumerate() {
        let now = 21_000 + 1_000 * leaver as u64;
        nodes[leaver].escrow.leave(UnixMillis(now));
        gossip(&mut nodes, now + 10);
        nodes[leaver].escrow.handle_released(5, &ALL_HELD);
        gossip(&mut nodes, now + 20);
        assert!(nodes[leaver].escrow.is_settled());
        (nodes[leaver].live, nodes[leaver].has_left) = (false, true);
        nodes.push(Node::new(name, now + 100, 2, BOUNDED).bounded(now + 100));
        gossip(&mut nodes, now + 110);
        assert_eq!(total(&nodes[leaver + 1..], 20_000), LIMIT, "once {name} has gone");
    }
    gossip(&mut nodes, 30_000);
    assert_eq!(total(&nodes[3..], 30_000), LIMIT);
}

#[test]
fn a_node_that_is_back_at_its_address_takes_its_share_again_though_nobody_says_that_its_former_process_stopped()
 {
    for (is_back_there, shares) in [(true, LIMIT), (false, 0)] {
        let mut nodes = three(12_000);
        for (node, port) in nodes.iter_mut().zip(1..) {
            node.port = port;
            node.escrow.roster.set_retire_on_restart(false);
        }
        gossip(&mut nodes, 13_000);
        gossip(&mut nodes, 20_000);
        nodes[2].live = false;
        gossip(&mut nodes, 21_000);
        // All others are replaced after it, one by one.
        for former in [2, 0, 1] {
            let name = nodes[former].escrow.me.node.to_string();
            let now = 22_000 + 1_000 * former as u64;
            nodes[former].live = false;
            let mut next = Node::new(&name, now, 2, BOUNDED).bounded(now);
            next.escrow.roster.set_retire_on_restart(false);
            next.port = if is_back_there {
                nodes[former].port
            } else {
                100 + former as u16
            };
            nodes.push(next);
            gossip(&mut nodes, now + 100);
        }
        gossip(&mut nodes, 30_000);
        gossip(&mut nodes, 40_000);
        let live = nodes.iter().filter(|node| node.live);
        assert_eq!(live.map(|node| node.share(40_000)).sum::<u64>(), shares);
    }
}

#[test]
fn a_node_that_returns_after_membership_has_forgotten_it_still_replaces_its_former_life() {
    let mut nodes = three(12_000);
    for (node, port) in nodes.iter_mut().zip(1..) {
        node.port = port;
        node.escrow.roster.set_retire_on_restart(false);
    }
    gossip(&mut nodes, 13_000);
    nodes[2].live = false;
    gossip(&mut nodes, 20_000);
    let former = nodes.remove(2);
    gossip(&mut nodes, 3_000_000);
    let mut next = Node::new("c", 3_001_000, 2, BOUNDED).bounded(3_001_000);
    next.escrow.roster.set_retire_on_restart(false);
    next.port = former.port;
    nodes.push(next);
    gossip(&mut nodes, 3_002_000);
    gossip(&mut nodes, 3_010_000);
    assert_eq!(total(&nodes, 3_010_000), LIMIT);
    assert!(nodes[2].share(3_010_000) > 0);
}

#[test]
fn a_node_that_returns_to_others_who_never_met_it_still_replaces_its_former_life() {
    let start = |name: &str, port: u16, now: u64| {
        let mut node = Node::new(name, now, 2, BOUNDED).bounded(now);
        node.escrow.roster.set_retire_on_restart(false);
        node.port = port;
        node
    };
    let mut nodes: Vec<Node> = ["a", "b", "c"]
        .into_iter()
        .zip(1..)
        .map(|(name, port)| start(name, port, 12_000))
        .collect();
    gossip(&mut nodes, 20_000);
    nodes[2].live = false;
    gossip(&mut nodes, 21_000);
    // Membership forgets the dead, and then the others are replaced, one by one.
    nodes.truncate(2);
    for (index, name) in [(0, "a"), (1, "b")] {
        let now = 100_000 * (index as u64 + 1);
        nodes[index].live = false;
        let port = nodes[index].port;
        nodes.push(start(name, port, now));
        gossip(&mut nodes, now);
    }
    nodes.drain(..2);
    gossip(&mut nodes, 250_000);
    assert_eq!(total(&nodes, 250_000), 0, "c may be cut off, and spend");
    nodes.push(start("c", 3, 260_000));
    gossip(&mut nodes, 260_100);
    gossip(&mut nodes, 270_000);
    assert_eq!(total(&nodes, 270_000), LIMIT);
}

#[test]
fn a_node_that_is_gone_blocks_joiners_until_it_is_forgotten_and_a_live_one_is_not_forgotten() {
    let mut nodes = at_twenty();
    nodes[2].live = false;
    nodes.push(Node::new("d", 22_000, 2, BOUNDED).bounded(22_000));
    gossip(&mut nodes, 23_000);
    gossip(&mut nodes, 30_000);
    let shares = |nodes: &[Node], start| nodes.iter().map(|node| node.share(start)).collect::<Vec<_>>();
    assert_eq!(shares(&nodes, 30_000)[3], 0);
    let missing = nodes[3].blocked(30_000).unwrap().to_string();
    assert!(
        missing.contains("c/") && missing.contains("dead since 1970-01-01T00:00:23Z"),
        "{missing}"
    );
    let forget = |node: &mut Node, name: &str| node.escrow.forget(&name.parse().unwrap(), UnixMillis(31_000));
    assert_eq!(forget(&mut nodes[0], "b"), Err(ForgetError::Alive));
    assert_eq!(forget(&mut nodes[0], "x"), Err(ForgetError::Unknown));
    assert_eq!(forget(&mut nodes[0], "a"), Err(ForgetError::Itself));
    let mut gossiping = Node::new("e", 22_000, 2, GOSSIP);
    assert_eq!(forget(&mut gossiping, "c"), Err(ForgetError::NotBounded));
    let gone = nodes[2].escrow.me.clone();
    assert_eq!(forget(&mut nodes[0], "c"), Ok(vec![gone]));
    assert_eq!(forget(&mut nodes[0], "c"), Err(ForgetError::Unknown));
    gossip(&mut nodes, 31_010);
    gossip(&mut nodes, 40_000);
    nodes.remove(2);
    assert_eq!(total(&nodes, 40_000), LIMIT, "{:?}", shares(&nodes, 40_000));
}

/// A cluster under random news, restarts, leaves and crashes. Rights are summed over everybody who may spend
/// them: the dead may have spent all they had; a leaver whose will is executed has passed everything on. And
/// they are spent: rows and logs are told of as replication does, forgotten with the grace of their windows, and
/// a log is nobody's concern once its owner is gone and no row of it is left.
struct Town {
    nodes: Vec<Node>,
    rng: SmallRng,
    skew: u64,
    now: u64,
    named: u32,
    executed: u64,
    admitted: BTreeMap<u64, u64>,
}

impl Town {
    fn start(seed: u64, skew: u64) -> Self {
        let mut town = Self {
            nodes: Vec::new(),
            rng: SmallRng::seed_from_u64(seed),
            skew,
            now: 100_000,
            named: 0,
            executed: 0,
            admitted: BTreeMap::new(),
        };
        (0..3).for_each(|_| town.boot(None));
        town
    }

    fn boot(&mut self, name: Option<String>) {
        let ahead = self.rng.random_range(0..self.skew);
        self.boot_ahead(ahead, name);
    }

    fn boot_ahead(&mut self, ahead: u64, name: Option<String>) {
        let name = name.unwrap_or_else(|| {
            self.named += 1;
            format!("n{}", self.named)
        });
        let mut node = Node::with_skew(self.skew, &name, self.now + ahead, 2, BOUNDED);
        node.ahead = ahead;
        node.rules(self.now, BOUNDED);
        // Whatever it consumes later, its log has begun.
        node.books.logs.insert(node.escrow.me.clone(), 1);
        self.nodes.push(node);
    }

    fn live(&self) -> Vec<usize> {
        (0..self.nodes.len())
            .filter(|index| self.nodes[*index].live)
            .collect()
    }

    /// One hears all that another says and has heard.
    fn hear(&mut self, listener: usize, speaker: usize) {
        let mut news = self.nodes[speaker].heard.clone();
        news.insert(speaker, self.nodes[speaker].sight());
        let (now, live): (u64, Vec<bool>) = (self.now, self.nodes.iter().map(|node| node.live).collect());
        let node = &mut self.nodes[listener];
        let version = |sight: &Sight| {
            let roster = sight.roster.as_ref().map_or(0, |record| record.version);
            (
                roster,
                sight.estate.as_ref().map_or(0, |record| record.version),
                sight.has_left,
            )
        };
        for (index, sight) in news.into_iter().filter(|(index, _)| *index != listener) {
            let known = node.heard.entry(index).or_insert_with(|| sight.clone());
            if version(&sight) > version(known) {
                *known = sight;
            }
        }
        let mut sights: Vec<Sight> = node.heard.values().cloned().collect();
        for (sight, index) in sights.iter_mut().zip(node.heard.keys()) {
            sight.live = live[*index];
        }
        sights.push(node.sight());
        node.escrow.handle_members(sights, UnixMillis(now + node.ahead));
    }

    /// One takes in all rows and logs that another holds.
    fn replicate(&mut self, listener: usize, speaker: usize) {
        self.forget_rows(speaker);
        let books = &self.nodes[speaker].books;
        let (rows, logs) = (books.rows.clone(), books.logs.clone());
        let books = &mut self.nodes[listener].books;
        for (row, count) in rows {
            let known = books.rows.entry(row).or_default();
            *known = count.max(*known);
        }
        for (log, version) in logs {
            let known = books.logs.entry(log).or_default();
            *known = version.max(*known);
        }
        self.forget_rows(listener);
    }

    fn forget_rows(&mut self, index: usize) {
        let alive: Vec<ReplicaId> = self
            .live()
            .iter()
            .map(|index| self.nodes[*index].escrow.me.clone())
            .collect();
        let node = &mut self.nodes[index];
        let clock = UnixMillis(self.now + node.ahead);
        let grace = node.escrow.grace;
        node.books
            .rows
            .retain(|(_, start), _| window(*start).end.plus(grace) > clock);
        let Books { rows, logs } = &mut node.books;
        logs.retain(|log, _| alive.contains(log) || rows.keys().any(|(of, _)| of == log));
    }

    /// Admits some of what a node may admit of the window in progress by its clock.
    fn spend(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        let clock = self.now + node.ahead;
        let start = clock - clock % PERIOD_MS;
        let consumed = |id: &ReplicaId| node.books.rows.get(&(id.clone(), start)).copied().unwrap_or(0);
        let by_others: u64 = node.escrow.estate.inherited().map(consumed).sum();
        let me = node.escrow.me.clone();
        let left = node.share(start).saturating_sub(by_others + consumed(&me));
        if left == 0 || node.escrow.is_leaving() {
            return;
        }
        let hits = self.rng.random_range(1..=left);
        *node.books.logs.entry(me.clone()).or_default() += 1;
        *node.books.rows.entry((me, start)).or_default() += hits;
        *self.admitted.entry(start).or_default() += hits;
    }

    fn turn(&mut self, index: usize) {
        self.forget_rows(index);
        let node = &mut self.nodes[index];
        let outcome = node
            .escrow
            .advance(UnixMillis(self.now + node.ahead), &node.books);
        self.executed += u64::from(!outcome.inherited.is_empty());
        if node.escrow.awaits_release() {
            let version = node.books.logs[&node.escrow.me];
            node.escrow.handle_released(version, &node.books);
        }
        if node.escrow.is_settled() {
            node.live = false;
            node.has_left = true;
        }
    }

    fn step(&mut self) {
        self.now += self.rng.random_range(1..800);
        let live = self.live();
        let pick = |rng: &mut SmallRng| live[rng.random_range(0..live.len())];
        for _ in 0..self.rng.random_range(0..8) {
            let (listener, speaker) = (pick(&mut self.rng), pick(&mut self.rng));
            if listener != speaker {
                self.hear(listener, speaker);
                if self.rng.random_bool(0.5) {
                    self.replicate(listener, speaker);
                }
            }
        }
        for index in &live {
            if self.rng.random_bool(0.7) {
                self.turn(*index);
            }
            if self.rng.random_bool(0.2) {
                self.spend(*index);
            }
        }
        let staying = live
            .iter()
            .filter(|index| !self.nodes[**index].escrow.is_leaving())
            .count();
        let someone = pick(&mut self.rng);
        match self.rng.random_range(0..60) {
            0 if staying > 2 => {
                let now = UnixMillis(self.now + self.nodes[someone].ahead);
                self.nodes[someone].escrow.leave(now);
            }
            1 if live.len() > 2 => {
                // A crash, and its return under the same id.
                self.nodes[someone].live = false;
                let name = self.nodes[someone].escrow.me.node.to_string();
                self.boot(Some(name));
            }
            2 if live.len() < 5 => self.boot(None),
            _ => {}
        }
    }

    /// All hear all, until nothing more comes of it.
    fn settle(&mut self) {
        for _ in 0..10 {
            self.now += 10;
            let live = self.live();
            for listener in &live {
                for speaker in live.iter().filter(|speaker| *speaker != listener) {
                    self.hear(*listener, *speaker);
                    self.replicate(*listener, *speaker);
                }
            }
            live.into_iter().for_each(|index| self.turn(index));
        }
    }

    fn check(&self, seed: u64) {
        let current = self.now - self.now % PERIOD_MS;
        for start in [current - PERIOD_MS, current, current + PERIOD_MS] {
            let passed_on = |node: &&Node| {
                let me = &node.escrow.me;
                let will = node.escrow.estate.record().will.as_ref();
                let heir = will.and_then(|will| self.nodes.iter().find(|other| other.escrow.me == will.heir));
                heir.is_some_and(|heir| heir.escrow.estate.record().executed.contains(me))
            };
            let spendable = self.nodes.iter().filter(|node| !passed_on(node));
            let sum: u64 = spendable.map(|node| node.share(start)).sum();
            let admitted = self.admitted.get(&start).copied().unwrap_or(0);
            assert!(
                sum.max(admitted) <= LIMIT,
                "seed {seed} at {}: {sum} dealt out and {admitted} admitted of window {start}",
                self.now
            );
        }
    }

    /// Who leaves waits for nobody who lives.
    fn check_settled(&self, seed: u64) {
        for node in self
            .nodes
            .iter()
            .filter(|node| node.live && node.escrow.is_leaving())
        {
            let will = node.escrow.estate.record().will.as_ref().unwrap();
            let heir = self
                .nodes
                .iter()
                .find(|other| other.escrow.me == will.heir)
                .unwrap();
            assert!(
                !heir.live,
                "seed {seed}: {} waits for {}",
                node.escrow.me, heir.escrow.me
            );
        }
    }
}

#[test]
fn never_more_than_the_limit_is_dealt_out_or_admitted_whatever_is_heard_and_whoever_comes_and_goes() {
    for skew in [SKEW, 6_000] {
        let (mut executed, mut full, mut spent) = (0, 0, 0);
        for seed in 0..150 {
            let mut town = Town::start(seed, skew);
            for _ in 0..400 {
                town.step();
                town.check(seed);
                let start = town.now - town.now % PERIOD_MS;
                full += u64::from(total(&town.nodes, start) >= LIMIT);
            }
            town.settle();
            town.check_settled(seed);
            executed += town.executed;
            spent += town
                .admitted
                .values()
                .filter(|admitted| **admitted == LIMIT)
                .count();
        }
        println!(
            "S {skew} ms: {executed} wills executed; {full} of 60000 looks found the whole limit dealt out, and \
             {spent} windows were spent"
        );
        assert!(
            executed > 100 && full > 2_000 && spent > 50,
            "{executed} {full} {spent}"
        );
    }
}

#[test]
fn what_a_leaver_spent_is_known_as_long_as_an_heir_may_spend_in_the_window_by_its_slower_clock() {
    let mut town = Town::start(1, 6_000);
    town.nodes.clear();
    for ahead in [5_900, 0, 0] {
        town.boot_ahead(ahead, None);
    }
    let start = 120_000;
    for now in [100_000, start - 5_900, start] {
        town.now = now;
        town.settle();
    }
    assert_eq!(total(&town.nodes, start), LIMIT);
    town.now = start + 2_000;
    (0..200).for_each(|_| town.spend(0));
    assert_eq!(town.admitted[&start], LIMIT / 3);
    // By its clock the window has been over for a second; the heir hears of it later, when it is still open there.
    town.now = start + PERIOD_MS - 4_900;
    town.nodes[0].escrow.leave(UnixMillis(town.now + 5_900));
    town.turn(0);
    town.now += 1_500;
    town.settle();
    assert!(!town.nodes[0].live, "its will is executed");
    for node in [1, 2] {
        (0..200).for_each(|_| town.spend(node));
    }
    assert_eq!(town.admitted[&start], LIMIT);
}
