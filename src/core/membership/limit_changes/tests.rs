use proptest::prelude::*;
use weir_rules::{GossipSendThresholds, Hits, KeyHash, Rule, SyncMode};

use super::encoding::ENCODED_CHANGES_BYTES_MAX;
use super::*;
use crate::decide::{Charge, Limiter};

const NOW: UnixMillis = UnixMillis(1_800_000_000_000);

fn parse_windows(text: &str) -> Option<WindowLimits> {
    Some(text.split(' ').map(|text| text.parse().unwrap()).collect())
}

fn set_rule_limits(changes: &mut LimitChanges, rule: &str, text: Option<&str>, at: u64, by: &str) {
    let outcome = changes.set(
        rule,
        text.and_then(parse_windows),
        UnixMillis(NOW.0 + at),
        &by.parse().unwrap(),
    );
    outcome.unwrap();
}

#[test]
fn a_change_for_a_time_is_taken_back_alike_by_all_who_know_its_end() {
    let until = UnixMillis(NOW.0 + 1_000);
    let mut changes = LimitChanges::default();
    let mut set = |hits: &str, until| {
        let by = "n1".parse().unwrap();
        changes
            .set_until("a", parse_windows(hits), until, NOW, &by)
            .unwrap();
    };
    set("5/minute", None);
    set("5/minute", Some(until));
    let mut peer = LimitChanges::from_text(&changes.to_text()).unwrap();
    assert_eq!(peer.get("a").unwrap().until, Some(until));
    assert!(!peer.end(UnixMillis(until.0 - 1)));
    assert!(peer.end(until) && changes.end(UnixMillis(until.0 + 99)));
    assert_eq!(peer, changes);
    let ended = changes.get("a").unwrap();
    assert_eq!((ended.change_count(), &ended.windows), (3, &None));
    assert!(!changes.end(UnixMillis(u64::MAX)), "once");
}

#[test]
fn a_change_reads_back_from_what_is_published_and_nonsense_is_left_out() {
    let mut changes = LimitChanges::default();
    assert_eq!(changes.to_text(), "[]");
    set_rule_limits(&mut changes, "a", Some("5/minute 100/1m30s"), 0, "n1");
    set_rule_limits(&mut changes, "b", Some("5/day"), 1, "n2");
    set_rule_limits(&mut changes, "b", None, 2, "n2");
    let text = changes.to_text();
    assert_eq!(LimitChanges::from_text(&text).unwrap(), changes);
    let later = text.replacen("5/minute", "5/fortnight", 1);
    let read = LimitChanges::from_text(&later).unwrap();
    assert!(read.get("a").is_none() && read.get("b").unwrap().change_count() == 2);
    let more = text.replacen('{', "{\"more\":[1],", 1);
    assert_eq!(LimitChanges::from_text(&more).unwrap(), changes);
    for nonsense in [
        "",
        "{}",
        "[",
        &format!("[{}]", " ".repeat(ENCODED_CHANGES_BYTES_MAX)),
    ] {
        LimitChanges::from_text(nonsense).unwrap_err();
    }
    assert_eq!(
        LimitChanges::from_text("[1, {}, \"x\"]").unwrap(),
        LimitChanges::default()
    );
}

#[test]
fn a_repeated_command_changes_only_the_version() {
    let mut changes = LimitChanges::default();
    set_rule_limits(&mut changes, "a", Some("5/minute"), 0, "n1");
    changes.agree(std::iter::empty(), NOW);
    let before = changes.get("a").unwrap().clone();
    set_rule_limits(&mut changes, "a", Some("5/minute"), 9_000, "n2");
    let version = before.version + 9_000 * CHANGE_COUNT_MODULUS;
    assert_eq!(changes.get("a"), Some(&LimitChange { version, ..before }));
}

#[test]
fn a_change_outranks_those_of_released_nodes_and_of_a_clock_that_is_ahead() {
    let released =
        r#"[{"rule":"a","version":7,"windows":["9/day"],"from":null,"at":1800000000000,"by":"n0"}]"#;
    let (old, mut ahead) = (
        LimitChanges::from_text(released).unwrap(),
        LimitChanges::default(),
    );
    set_rule_limits(&mut ahead, "a", Some("8/day"), 60_000, "n1");
    let mut changes = ahead.clone();
    set_rule_limits(&mut changes, "a", Some("5/day"), 1, "n2");
    assert!(!changes.merge(&old, NOW) && !changes.merge(&ahead, NOW) && ahead.merge(&changes, NOW));
}

#[test]
fn rules_are_changed_up_to_the_bound_and_what_was_taken_back_makes_room() {
    let mut changes = LimitChanges::default();
    for rule in 0..CHANGES_MAX {
        set_rule_limits(&mut changes, &format!("r{rule}"), Some("5/minute"), 0, "n1");
    }
    let one_more =
        |changes: &mut LimitChanges| changes.set("more", parse_windows("1/day"), NOW, &"n1".parse().unwrap());
    assert_eq!(one_more(&mut changes), Err(ChangeError::TooMany));
    set_rule_limits(&mut changes, "r0", None, 5, "n1");
    one_more(&mut changes).unwrap();
    assert!(changes.get("r0").is_none());
    let long = "x".repeat(RULE_NAME_BYTES_MAX + 1);
    let outcome = changes.set(&long, parse_windows("1/day"), NOW, &"n1".parse().unwrap());
    assert_eq!(outcome, Err(ChangeError::LongName));
    // The maximum number of changes fits the parser's size limit, even with the longest rule names.
    let entry = changes.to_text().len() / CHANGES_MAX + RULE_NAME_BYTES_MAX;
    assert!(entry * CHANGES_MAX < ENCODED_CHANGES_BYTES_MAX);
}

#[test]
fn an_old_snapshot_does_not_undo_a_removal_on_a_node_that_joined_weeks_later() {
    let (mut told, later) = (LimitChanges::default(), NOW.plus(OVERRIDE_REMOVAL_TTL * 2));
    set_rule_limits(&mut told, "a", Some("5/minute"), 0, "n1");
    let snapshot = told.clone();
    set_rule_limits(&mut told, "a", None, 1, "n1");
    let mut fresh = LimitChanges::default();
    assert!(fresh.merge(&told, later) && !fresh.merge(&snapshot, later));
}

#[test]
fn after_a_year_of_overrides_a_new_node_can_change_any_rule_and_no_removal_is_undone() {
    const DAY: u64 = 86_400_000;
    let (mut old, mut snapshots) = (LimitChanges::default(), Vec::new());
    for day in 0..365 {
        let rule = format!("r{}", day % 50);
        set_rule_limits(&mut old, &rule, Some("5/minute"), day * DAY, "old");
        snapshots.push(old.clone());
        set_rule_limits(&mut old, &rule, None, day * DAY + 1, "old");
    }
    let now = UnixMillis(NOW.0 + 365 * DAY);
    for snapshot in &snapshots[365 - CHANGES_MAX..] {
        old.merge(snapshot, now);
    }
    assert!(old.iter().all(|(_, change)| change.windows.is_none()));
    for rule in (0..50).map(|rule| format!("r{rule}")) {
        let (mut old, mut new) = (old.clone(), LimitChanges::default());
        new.merge(&old, now);
        set_rule_limits(&mut new, &rule, Some("9/minute"), 365 * DAY, "new");
        old.merge(&new, now);
        new.merge(&old, now);
        for node in [old, new] {
            assert_eq!(
                node.get(&rule).unwrap().windows,
                parse_windows("9/minute"),
                "{rule}"
            );
            assert!(node.iter().count() <= CHANGES_MAX);
        }
    }
}

/// A node in bounded mode: its limiter, its limit changes, and the changes last received from each peer.
struct Node {
    limiter: Limiter,
    changes: LimitChanges,
    peer_changes: Vec<LimitChanges>,
    /// The time at which the node first learned of the change.
    learned_of_change_at: Option<UnixMillis>,
}

impl Node {
    fn new(limit: u64, nodes: usize) -> Self {
        let rule = Rule::new("a", parse_windows(&format!("{limit}/second")).unwrap());
        Self {
            limiter: Limiter::new(
                vec![rule],
                SyncMode::Bounded,
                GossipSendThresholds::default(),
                1024,
            ),
            changes: LimitChanges::default(),
            peer_changes: vec![LimitChanges::default(); nodes - 1],
            learned_of_change_at: None,
        }
    }

    fn apply_limit_changes(&mut self, now: UnixMillis) {
        self.changes.agree(self.peer_changes.iter().map(Some), now);
        self.limiter.amend(self.changes.amendments(now));
        if self.learned_of_change_at.is_none() && self.changes.get("a").is_some() {
            self.learned_of_change_at = Some(now);
        }
    }

    fn effective_limit(&self, now: UnixMillis) -> u64 {
        let charge = Charge {
            rule: 0,
            key: KeyHash(7),
            hits: Hits::ONE,
        };
        self.limiter.peek(&[charge], now).windows[0].limit
    }
}

proptest! {
    /// In bounded mode, a raised limit applies on no node until all nodes know of it. A lowered limit applies on each node from
    /// the first window after that node learns of it. Both eventually apply on all nodes.
    #[test]
    fn a_change_is_in_force_when_every_node_knows_of_it(
        limits in (1u64..9, 1u64..9).prop_filter("it is a change", |(old, new)| old != new),
        nodes in 1usize..5,
        steps in proptest::collection::vec((0usize..5, 0usize..4, 1u64..400), 1..60),
    ) {
        let (old, new) = limits;
        let mut cluster: Vec<_> = (0..nodes).map(|_| Node::new(old, nodes)).collect();
        let mut now = NOW;
        set_rule_limits(&mut cluster[0].changes, "a", Some(&format!("{new}/second")), 0, "n0");
        cluster[0].apply_limit_changes(now);
        // Finally, every node receives the state of every other node twice, and a new window begins.
        let everybody = || (0..nodes).flat_map(|node| (0..nodes - 1).map(move |other| (node, other, 1)));
        let last = everybody().chain(everybody()).chain([(0, 0, 1_000)]);
        for (node, other, later) in steps.into_iter().chain(last) {
            now = UnixMillis(now.0 + later);
            let node = node % nodes;
            if nodes > 1 {
                let other = other % (nodes - 1);
                let told = cluster[if other < node { other } else { other + 1 }].changes.to_text();
                let told = LimitChanges::from_text(&told).unwrap();
                cluster[node].changes.merge(&told, now);
                cluster[node].peer_changes[other] = told;
            }
            cluster[node].apply_limit_changes(now);
            let start = UnixMillis(now.0 / 1_000 * 1_000);
            let knew = |node: &Node| node.learned_of_change_at.is_some_and(|informed| informed < start);
            let all_knew = cluster.iter().all(knew);
            for node in &cluster {
                let limit = node.effective_limit(now);
                if new < old {
                    prop_assert_eq!(limit, if knew(node) { new } else { old });
                } else {
                    prop_assert!(limit == old || all_knew && limit == new, "{limit} of {old} and {new}");
                }
            }
        }
        prop_assert!(cluster.iter().all(|node| node.effective_limit(now) == new));
    }

    /// The latest command wins when nodes merge each other's state at random times, as with partitions and old snapshots, and
    /// each node expires changes independently.
    #[test]
    fn the_latest_command_wins(
        steps in proptest::collection::vec((0usize..3, 0usize..3, 0u64..3, proptest::option::of(1u64..5)), 1..30),
    ) {
        let (mut nodes, mut now, mut latest) = (vec![LimitChanges::default(); 3], NOW, (None, None));
        for (node, heard, limit, lasts) in steps {
            now = UnixMillis(now.0 + 1_000);
            let told = nodes[heard].clone();
            nodes[node].merge(&told, now);
            nodes[node].end(now);
            let windows = (limit > 0).then(|| parse_windows(&format!("{limit}/minute")).unwrap());
            latest = (windows, lasts.filter(|_| limit > 0).map(|lasts| UnixMillis(now.0 + lasts * 1_000)));
            let by = format!("n{node}").parse().unwrap();
            nodes[node].set_until("a", latest.0.clone(), latest.1, now, &by).unwrap();
        }
        now = UnixMillis(now.0 + 2_000);
        let mut all = LimitChanges::default();
        for node in &mut nodes {
            node.end(now);
            all.merge(node, now);
        }
        let expected = latest.0.filter(|_| latest.1.is_none_or(|until| until > now));
        prop_assert_eq!(&all.get("a").unwrap().windows, &expected);
    }

    /// All nodes converge to the same changes, regardless of where the changes were made and of the order and number of
    /// deliveries. A change wins over every change that its node already knew.
    #[test]
    fn nodes_agree_whatever_they_hear_first(
        writes in proptest::collection::vec((0usize..3, 0usize..40, 0u64..4, 0u64..3), 1..120),
        order in proptest::collection::vec((0usize..3, 0usize..3), 0..40),
    ) {
        let mut nodes = vec![LimitChanges::default(); 3];
        for (node, rule, limit, at) in writes {
            let text = (limit > 0).then(|| format!("{limit}/minute"));
            let windows = text.as_deref().and_then(parse_windows);
            let by = format!("n{node}").parse().unwrap();
            let _ = nodes[node].set(&format!("r{rule}"), windows, UnixMillis(NOW.0 + at), &by);
        }
        let hear = |nodes: &mut Vec<LimitChanges>, to: usize, from: usize| {
            let told = LimitChanges::from_text(&nodes[from].to_text()).unwrap();
            nodes[to].merge(&told, NOW)
        };
        for (to, from) in order {
            hear(&mut nodes, to, from);
        }
        let mut rounds = 0;
        while (0..9).fold(false, |news, pair| hear(&mut nodes, pair / 3, pair % 3) | news) {
            rounds += 1;
            prop_assert!(rounds < 10, "they go on for ever");
        }
        prop_assert!(nodes[0] == nodes[1] && nodes[1] == nodes[2]);
        prop_assert!(nodes[0].iter().count() <= CHANGES_MAX);
        let before = nodes[0].get("r0").map_or(0, |change| change.version);
        nodes[1].set("r0", parse_windows("99/day"), NOW, &"n1".parse().unwrap()).ok();
        if let Some(change) = nodes[1].get("r0").filter(|change| change.version > before) {
            let last = change.clone();
            hear(&mut nodes, 2, 1);
            prop_assert_eq!(nodes[2].get("r0"), Some(&last));
        }
    }
}
