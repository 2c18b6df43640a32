use std::time::Duration;

use super::*;
use crate::bounded::safety_rules::SafetyRules;

const SKEW_MS: u64 = 100;

fn address(node: &str) -> NodeId {
    NodeId::of_address(&format!("{node}:7946"))
}

fn config() -> RosterConfig {
    RosterConfig {
        skew: Duration::from_millis(SKEW_MS),
        min_roster: RosterConfig::ALL_NODES,
        listen: Duration::ZERO,
        strict_start: false,
        retire_on_restart: true,
        forget_after: None,
    }
}

/// Starts `node` at the time `boot`, with the nodes in `listed` as its seeds.
fn start(node: &str, boot: u64, listed: &[&str]) -> Roster {
    let (node_id, generation) = (node.parse().unwrap(), Generation(boot * 1_000));
    let mut roster = Roster::new(
        ReplicaId {
            node: node_id,
            generation,
        },
        config(),
    );
    let others = listed.iter().filter(|other| **other != node);
    roster.handle_listed_nodes(
        others
            .map(|other| (address(other), ListedAnswer::Silent))
            .collect(),
    );
    roster.handle_tick(UnixMillis(boot));
    roster
}

/// Lets `rosters` exchange records at the time `now` until nothing changes.
fn meet(rosters: &mut [&mut Roster], now: u64) {
    for _ in 0..4 {
        let records = Vec::from_iter(rosters.iter().map(|it| (it.me.clone(), it.record().clone())));
        for roster in &mut *rosters {
            for (owner, record) in &records {
                roster.handle_record(owner, record, UnixMillis(now));
                if let Some(answer) = roster.listing.nodes.get_mut(&address(owner.node.as_str())) {
                    *answer = ListedAnswer::From(owner.clone());
                }
            }
            roster.handle_tick(UnixMillis(now));
        }
    }
}

fn divisor(roster: &mut Roster, start: u64) -> Option<usize> {
    roster
        .take(UnixMillis(start), UnixMillis(start))
        .ok()
        .map(|it| it.divisor())
}

fn awaited(roster: &Roster) -> Vec<NodeId> {
    roster.awaited_nodes().map(|(it, _)| it.node).collect()
}

#[test]
fn a_new_group_waits_for_every_listed_node_and_then_for_the_skew() {
    let [mut a, mut b, mut c] = ["a", "b", "c"].map(|node| start(node, 10, &["a", "b", "c"]));
    meet(&mut [&mut a, &mut b], 20);
    let reason = a.take(UnixMillis(1_000), UnixMillis(1_000)).unwrap_err();
    assert!(reason.to_string().contains("the listed name c:7946"), "{reason}");
    meet(&mut [&mut a, &mut b, &mut c], 2_000);
    for roster in [&mut a, &mut b, &mut c] {
        assert_eq!(divisor(roster, 2_000 + SKEW_MS), None);
        assert_eq!(divisor(roster, 2_001 + SKEW_MS), Some(3));
    }
}

#[test]
fn forgetting_a_silent_node_on_one_member_releases_all() {
    let [mut a, mut b] = ["a", "b"].map(|node| start(node, 10, &["a", "b", "spare"]));
    meet(&mut [&mut a, &mut b], 20);
    assert_eq!(a.forget_listed_node(&address("b")), None);
    assert!(a.forget_listed_node(&address("spare")).is_some());
    meet(&mut [&mut a, &mut b], 500);
    assert_eq!([&mut a, &mut b].map(|it| divisor(it, 1_000)), [Some(2); 2]);
}

#[test]
fn forget_after_ends_the_wait_for_a_silent_node() {
    let mut a = start("a", 10, &["spare"]);
    a.config.forget_after = Some(Duration::from_secs(1));
    a.handle_tick(UnixMillis(1_009));
    assert_eq!(awaited(&a), [address("spare")]);
    a.handle_tick(UnixMillis(1_010));
    // The silent node may have spent the current window.
    assert_eq!(
        [1_010, 1_011 + SKEW_MS].map(|start| divisor(&mut a, start)),
        [None, Some(1)]
    );
}

#[test]
fn an_answer_from_an_unpublished_address_needs_a_member_of_its_own() {
    let [mut a, mut b] = ["a", "b"].map(|node| start(node, 10, &["nat"]));
    a.handle_listed_nodes([(address("nat"), ListedAnswer::Unidentified)].into());
    a.handle_tick(UnixMillis(20));
    assert_eq!(awaited(&a), [address("nat")]);
    meet(&mut [&mut a, &mut b], 30);
    assert_eq!(divisor(&mut a, 1_000), Some(2));
}

#[test]
fn only_a_node_without_other_listed_nodes_uses_the_window_in_progress() {
    assert_eq!(
        start("a", 500, &["a"])
            .take(UnixMillis(1), UnixMillis(500))
            .unwrap()
            .divisor(),
        1
    );
    let mut a = start("a", 500, &["a", "b"]);
    a.forget_listed_node(&address("b"));
    assert!(matches!(
        a.take(UnixMillis(1), UnixMillis(500)),
        Err(NoShareReason::BootSkew { .. })
    ));
}

#[test]
fn rollouts_within_one_window_wait_for_no_spare_seed() {
    let listed = ["a", "b", "spare"];
    let mut nodes = ["a", "b"].map(|node| start(node, 10, &listed));
    nodes[0].forget_listed_node(&address("spare"));
    meet(&mut nodes.each_mut(), 20);
    for step in 0..6 {
        let (index, now) = (step % 2, 1_000 * (step as u64 + 1));
        nodes[index].leave(UnixMillis(now));
        meet(&mut nodes.each_mut(), now);
        nodes[index] = start(listed[index], now + 500, &listed);
        meet(&mut nodes.each_mut(), now + 500);
    }
    assert_eq!(nodes.each_mut().map(|it| divisor(it, 60_000)), [Some(2); 2]);
}

/// `c` meets only `a`, and `d` only `b`. Both of those crash, and restart on the other side of the partition.
#[test]
fn a_member_admits_no_node_that_disagrees_about_the_others() {
    for (require_agreement_to_join, shares) in [(true, [None; 2]), (false, [Some(3); 2])] {
        let listed = ["a", "b", "c", "d"];
        let start = |node, boot| {
            start(node, boot, &listed).with_safety_rules(SafetyRules {
                require_agreement_to_join,
                ..SafetyRules::ALL
            })
        };
        let [mut a, mut b] = ["a", "b"].map(|node| start(node, 10));
        for node in ["c", "d"] {
            a.forget_listed_node(&address(node));
        }
        meet(&mut [&mut a, &mut b], 20);
        let [mut c, mut d] = ["c", "d"].map(|node| start(node, 1_000));
        meet(&mut [&mut a, &mut c], 1_000);
        meet(&mut [&mut b, &mut d], 1_000);
        meet(&mut [&mut start("b", 2_000), &mut c], 2_000);
        meet(&mut [&mut start("a", 2_000), &mut d], 2_000);
        assert_eq!([&mut c, &mut d].map(|it| divisor(it, 3_000)), shares);
    }
}
