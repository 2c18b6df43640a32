//! The histories that the oracle accepts and rejects.

use cluster_tests::faults::FaultKind;
use cluster_tests::faults::history::{Admission, WindowKey};
use cluster_tests::faults::oracle::{FaultSpan, PROPAGATION_MS, check_window};
use cluster_tests::faults::rules::TestRule;

/// Returns whether the oracle accepts a window that starts at time 0, given the faults in `spells`. `through` has the number of
/// admitted requests for each node. The requests arrive in node order, `pause` milliseconds apart.
fn is_guarantee_kept(subject: TestRule, through: &[u64], pause: u64, spells: &[FaultSpan]) -> bool {
    let nodes = through.iter().enumerate();
    let nodes = nodes.flat_map(|(node, count)| (0..*count).map(move |_| node));
    let admissions: Vec<Admission> = (0..)
        .zip(nodes)
        .map(|(index, node)| Admission {
            upstream_arrival_ms: index * pause,
            sent_at_ms: index * pause,
            node_index: node,
        })
        .collect();
    let place = WindowKey {
        rule: subject,
        client: "client".to_owned(),
        start_ms: 0,
    };
    check_window(&place, &admissions, spells, &[]).is_within_guarantee()
}

/// Returns a fault of `kind` that affects the second node for the whole window.
fn whole_window_fault(kind: FaultKind) -> FaultSpan {
    FaultSpan {
        kind,
        node_index: 1,
        magnitude: 100,
        start_ms: 0,
        end_ms: 4_000,
    }
}

#[test]
fn bounded_nodes_may_never_exceed_the_limit_but_where_a_clock_is_far_off() {
    let limit = TestRule::Bounded.limit();
    assert!(is_guarantee_kept(TestRule::Bounded, &[limit], 1, &[]));
    for kind in FaultKind::ALL {
        let spells = [whole_window_fault(kind)];
        assert!(
            is_guarantee_kept(TestRule::Bounded, &[limit], 1, &spells),
            "{kind:?}"
        );
        let is_excused = kind == FaultKind::LargeClockSkew;
        assert_eq!(
            is_guarantee_kept(TestRule::Bounded, &[limit, 1], 1, &spells),
            is_excused,
            "{kind:?}"
        );
        assert!(
            !is_guarantee_kept(TestRule::Bounded, &[limit, limit + 1], 1, &spells),
            "{kind:?}"
        );
    }
}

#[test]
fn gossiping_nodes_may_exceed_the_limit_by_what_arrives_while_a_count_is_on_its_way() {
    let limit = TestRule::Gossip.limit();
    assert!(is_guarantee_kept(
        TestRule::Gossip,
        &[limit, 1],
        PROPAGATION_MS,
        &[]
    ));
    assert!(!is_guarantee_kept(
        TestRule::Gossip,
        &[limit, 1],
        PROPAGATION_MS + 1,
        &[]
    ));
    assert!(!is_guarantee_kept(
        TestRule::Gossip,
        &[limit, 2],
        PROPAGATION_MS,
        &[]
    ));
    // When datagrams are delayed, the oracle allows a longer propagation time.
    assert!(is_guarantee_kept(
        TestRule::Gossip,
        &[limit, 1],
        PROPAGATION_MS + 200,
        &[whole_window_fault(FaultKind::Delay)]
    ));
    assert!(!is_guarantee_kept(
        TestRule::Gossip,
        &[limit, 1],
        PROPAGATION_MS + 201,
        &[whole_window_fault(FaultKind::Delay)]
    ));
}

#[test]
fn each_side_of_a_cut_may_admit_the_limit_and_a_node_that_stands_still_may_not() {
    let limit = TestRule::Gossip.limit();
    let both = [limit, limit];
    assert!(is_guarantee_kept(
        TestRule::Gossip,
        &both,
        100,
        &[whole_window_fault(FaultKind::Partition)]
    ));
    assert!(!is_guarantee_kept(
        TestRule::Gossip,
        &[limit, limit + 4],
        100,
        &[whole_window_fault(FaultKind::Partition)]
    ));
    assert!(!is_guarantee_kept(
        TestRule::Gossip,
        &both,
        100,
        &[whole_window_fault(FaultKind::Pause)]
    ));
    let before = FaultSpan {
        start_ms: 100_000,
        end_ms: 200_000,
        ..whole_window_fault(FaultKind::Partition)
    };
    assert!(
        !is_guarantee_kept(TestRule::Gossip, &both, 100, &[before]),
        "that was another window"
    );
}

#[test]
fn local_nodes_may_admit_the_limit_in_each_of_their_lives() {
    let limit = TestRule::Local.limit();
    assert!(is_guarantee_kept(TestRule::Local, &[limit, limit, limit], 1, &[]));
    assert!(!is_guarantee_kept(
        TestRule::Local,
        &[limit - 1, limit + 1],
        1,
        &[]
    ));
    assert!(is_guarantee_kept(
        TestRule::Local,
        &[limit, 2 * limit],
        1,
        &[whole_window_fault(FaultKind::Kill)]
    ));
    assert!(!is_guarantee_kept(
        TestRule::Local,
        &[limit, 2 * limit + 1],
        1,
        &[whole_window_fault(FaultKind::Kill)]
    ));
}
