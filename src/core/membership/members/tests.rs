//! Tests of which replicas are live, and how many share the limits.

use weir_rules::{SyncMode, UnixMillis};

use super::*;
use crate::replica::Generation;

fn replica_id(node: &str, generation: u64) -> ReplicaId {
    ReplicaId {
        node: node.parse().unwrap(),
        generation: Generation(generation),
    }
}

fn member_report(node: &str, generation: u64, live: bool) -> MemberReport {
    MemberReport {
        replica: replica_id(node, generation),
        address: SocketAddr::from(([127, 0, 0, 1], 7000)),
        is_live: live,
        lacks_sequence_numbers: false,
        attributes: Attributes::default(),
    }
}

fn with_presence(mut report: MemberReport, presence: Presence) -> MemberReport {
    report.attributes.presence = presence;
    report
}

fn new_member_table() -> MemberTable {
    MemberTable::new(replica_id("me", 5), 1)
}

fn peer_names(view: &ClusterView) -> Vec<String> {
    view.peers.iter().map(|(id, _)| id.to_string()).collect()
}

#[test]
fn of_two_lives_of_a_node_only_the_newer_live_one_is_a_peer() {
    let me = || member_report("me", 5, true);
    let both = vec![member_report("b", 9, true), member_report("b", 2, true), me()];
    assert_eq!(
        peer_names(&new_member_table().build_cluster_view(both, Duration::ZERO)),
        ["b/9"]
    );
    let newer_dead = vec![member_report("b", 9, false), member_report("b", 2, true), me()];
    assert_eq!(
        peer_names(&new_member_table().build_cluster_view(newer_dead, Duration::ZERO)),
        ["b/2"]
    );
}

#[test]
fn former_lives_of_ourselves_are_no_peers_and_a_newer_one_supersedes_us() {
    let view = new_member_table().build_cluster_view(
        vec![member_report("me", 4, true), member_report("me", 5, true)],
        Duration::ZERO,
    );
    assert_eq!(
        (peer_names(&view).len(), view.replicas, view.superseded),
        (0, 1, false)
    );
    let view = new_member_table().build_cluster_view(
        vec![member_report("me", 5, true), member_report("me", 6, true)],
        Duration::ZERO,
    );
    assert_eq!((peer_names(&view).len(), view.superseded), (0, true));
    // A dead or leaving incarnation does not supersede this one. After the clock was set back, an earlier incarnation can
    // appear newer.
    let gone = vec![member_report("me", 5, true), member_report("me", 6, false)];
    assert!(
        !new_member_table()
            .build_cluster_view(gone, Duration::ZERO)
            .superseded
    );
    let left = with_presence(member_report("me", 6, true), Presence::Left);
    assert!(
        !new_member_table()
            .build_cluster_view(vec![member_report("me", 5, true), left], Duration::ZERO)
            .superseded
    );
}

#[test]
fn a_crashed_node_counts_for_ten_seconds_and_one_that_left_does_not() {
    let mut table = new_member_table();
    let second = Duration::from_secs(1);
    let alive = vec![member_report("b", 1, true), member_report("c", 1, true)];
    assert_eq!(table.build_cluster_view(alive, Duration::ZERO).replicas, 3);
    let left = || with_presence(member_report("c", 1, true), Presence::Left);
    let after = |table: &mut MemberTable, at| {
        table.build_cluster_view(vec![member_report("b", 1, false), left()], at)
    };
    let view = after(&mut table, 9 * second);
    assert_eq!((view.replicas, view.peers.len()), (2, 0));
    assert_eq!(after(&mut table, 10 * second).replicas, 1);
}

#[test]
fn a_leaving_node_stays_a_peer_until_it_has_left() {
    let leaving = with_presence(member_report("b", 1, true), Presence::Leaving);
    assert_eq!(
        peer_names(&new_member_table().build_cluster_view(vec![leaving], Duration::ZERO)),
        ["b/1"]
    );
}

#[test]
fn a_node_that_left_and_came_back_is_counted_again() {
    let lives = vec![
        with_presence(member_report("b", 1, true), Presence::Left),
        member_report("b", 2, true),
    ];
    let view = new_member_table().build_cluster_view(lives, Duration::ZERO);
    assert_eq!((peer_names(&view), view.replicas), (vec!["b/2".to_owned()], 2));
}

#[test]
fn the_divisor_never_falls_below_the_configured_minimum() {
    let mut table = MemberTable::new(replica_id("me", 5), 3);
    assert_eq!(table.build_cluster_view(Vec::new(), Duration::ZERO).replicas, 3);
    let four = ["b", "c", "d"].map(|node| member_report(node, 1, true)).to_vec();
    assert_eq!(table.build_cluster_view(four, Duration::ZERO).replicas, 4);
}

#[test]
fn the_newest_mode_is_found_whoever_publishes_it_even_the_dead() {
    let mut old = member_report("b", 1, true);
    old.attributes.mode = Some(ModeAnnouncement::of(ModeVersion::configured(SyncMode::Gossip)));
    let mut dead = member_report("c", 1, false);
    let newest = ModeVersion::configured(SyncMode::Gossip).next(SyncMode::Local, UnixMillis(0));
    dead.attributes.mode = Some(ModeAnnouncement::of(newest));
    assert_eq!(
        new_member_table()
            .build_cluster_view(vec![old, dead], Duration::ZERO)
            .mode,
        Some(newest)
    );
}

#[test]
fn frames_are_of_the_newest_version_that_every_live_node_takes_in() {
    let announcing = |node, live, version| {
        let mut report = member_report(node, 5, live);
        report.attributes.frame_version = version;
        report
    };
    let version = |others: Vec<MemberReport>| {
        let me = announcing("me", true, Some(2));
        new_member_table()
            .build_cluster_view([vec![me], others].concat(), Duration::ZERO)
            .frame_version
    };
    assert_eq!(version(Vec::new()), 2);
    assert_eq!(version(vec![announcing("b", true, Some(3))]), 2);
    // Nodes of the first release announce no frame version.
    assert_eq!(
        version(vec![announcing("b", true, Some(2)), announcing("c", true, None)]),
        1
    );
    assert_eq!(version(vec![announcing("c", false, None)]), 2);
    let pinned = new_member_table().build_cluster_view(vec![announcing("me", true, Some(1))], Duration::ZERO);
    assert_eq!(pinned.frame_version, 1);
}

#[test]
fn datagrams_without_numbers_are_expected_while_a_replica_that_sends_such_is_live() {
    let old = |live| MemberReport {
        lacks_sequence_numbers: true,
        ..member_report("b", 1, live)
    };
    let view = |sightings| new_member_table().build_cluster_view(sightings, Duration::ZERO);
    assert!(view(vec![old(true), member_report("me", 5, true)]).has_unnumbered);
    assert!(!view(vec![old(false), member_report("me", 5, true)]).has_unnumbered);
    assert!(!view(vec![member_report("b", 1, true), member_report("me", 5, true)]).has_unnumbered);
    let left = with_presence(old(true), Presence::Left);
    assert!(!view(vec![left, member_report("me", 5, true)]).has_unnumbered);
}

#[test]
fn a_crashed_node_is_retained_and_contacted_for_ten_minutes() {
    let mut table = new_member_table();
    let second = Duration::from_secs(1);
    let left = with_presence(member_report("c", 1, false), Presence::Left);
    let seen = vec![member_report("me", 5, true), member_report("b", 1, false), left];
    table.build_cluster_view(seen, second);
    // The membership protocol no longer reports node b or node c.
    let later = |table: &mut MemberTable, at| {
        let view = table.build_cluster_view(vec![member_report("me", 5, true)], at);
        (view.members.len(), view.missing().count())
    };
    assert_eq!(later(&mut table, 600 * second), (3, 1));
    assert_eq!(later(&mut table, 601 * second), (1, 0));
    // Node b restarts with a new generation.
    table.build_cluster_view(vec![member_report("b", 1, false)], 700 * second);
    let view = table.build_cluster_view(vec![member_report("b", 2, true)], 701 * second);
    assert_eq!((view.members.len(), view.missing().count()), (2, 0));
}

#[test]
fn after_a_year_of_rollouts_the_view_is_that_of_a_new_node() {
    let (mut old, hour) = (new_member_table(), Duration::from_secs(3600));
    let pod = |number: u32, live| member_report(&format!("pod-{number}"), 1, live);
    for number in 0..365 * 24 {
        let seen = vec![
            member_report("me", 5, true),
            pod(number, false),
            pod(number + 1, true),
        ];
        old.build_cluster_view(seen, hour * number);
    }
    let [old, new] = [old, new_member_table()].map(|mut table| {
        let view =
            table.build_cluster_view(vec![member_report("me", 5, true), pod(0, true)], hour * 366 * 24);
        (
            peer_names(&view),
            view.members.len(),
            view.replicas,
            table.last_seen_live_at.len(),
            table.dead.len(),
        )
    });
    assert_eq!(old, new);
}
