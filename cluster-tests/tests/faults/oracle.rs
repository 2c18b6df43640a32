//! The histories that the oracle accepts and rejects.

use cluster_tests::faults::Kind;
use cluster_tests::faults::history::{Admission, Place};
use cluster_tests::faults::oracle::{REACH, Spell, judge};
use cluster_tests::faults::rules::Subject;

/// A window that starts at 0, with so many admissions through each node: the first node's first, and each some
/// milliseconds after the one before.
fn is_kept(subject: Subject, through: &[u64], pause: u64, spells: &[Spell]) -> bool {
    let nodes = through.iter().enumerate();
    let nodes = nodes.flat_map(|(node, count)| (0..*count).map(move |_| node));
    let admissions: Vec<Admission> = (0..)
        .zip(nodes)
        .map(|(index, node)| Admission {
            arrived: index * pause,
            sent: index * pause,
            node,
        })
        .collect();
    let place = Place {
        subject,
        client: "client".to_owned(),
        window: 0,
    };
    judge(&place, &admissions, spells, &[]).is_kept()
}

/// Something that was wrong with the second node for the whole window.
fn wrong(kind: Kind) -> Spell {
    Spell {
        kind,
        node: 1,
        amount: 100,
        from: 0,
        until: 4_000,
    }
}

#[test]
fn bounded_nodes_may_never_exceed_the_limit_but_where_a_clock_is_far_off() {
    let limit = Subject::Bounded.limit();
    assert!(is_kept(Subject::Bounded, &[limit], 1, &[]));
    for kind in Kind::ALL {
        let spells = [wrong(kind)];
        assert!(is_kept(Subject::Bounded, &[limit], 1, &spells), "{kind:?}");
        let is_excused = kind == Kind::Step;
        assert_eq!(
            is_kept(Subject::Bounded, &[limit, 1], 1, &spells),
            is_excused,
            "{kind:?}"
        );
        assert!(
            !is_kept(Subject::Bounded, &[limit, limit + 1], 1, &spells),
            "{kind:?}"
        );
    }
}

#[test]
fn gossiping_nodes_may_exceed_the_limit_by_what_arrives_while_a_count_is_on_its_way() {
    let limit = Subject::Gossip.limit();
    assert!(is_kept(Subject::Gossip, &[limit, 1], REACH, &[]));
    assert!(!is_kept(Subject::Gossip, &[limit, 1], REACH + 1, &[]));
    assert!(!is_kept(Subject::Gossip, &[limit, 2], REACH, &[]));
    // It takes longer where datagrams do.
    assert!(is_kept(
        Subject::Gossip,
        &[limit, 1],
        REACH + 200,
        &[wrong(Kind::Delay)]
    ));
    assert!(!is_kept(
        Subject::Gossip,
        &[limit, 1],
        REACH + 201,
        &[wrong(Kind::Delay)]
    ));
}

#[test]
fn each_side_of_a_cut_may_admit_the_limit_and_a_node_that_stands_still_may_not() {
    let limit = Subject::Gossip.limit();
    let both = [limit, limit];
    assert!(is_kept(Subject::Gossip, &both, 100, &[wrong(Kind::Cut)]));
    assert!(!is_kept(
        Subject::Gossip,
        &[limit, limit + 4],
        100,
        &[wrong(Kind::Cut)]
    ));
    assert!(!is_kept(Subject::Gossip, &both, 100, &[wrong(Kind::Pause)]));
    let before = Spell {
        from: 100_000,
        until: 200_000,
        ..wrong(Kind::Cut)
    };
    assert!(
        !is_kept(Subject::Gossip, &both, 100, &[before]),
        "that was another window"
    );
}

#[test]
fn local_nodes_may_admit_the_limit_in_each_of_their_lives() {
    let limit = Subject::Local.limit();
    assert!(is_kept(Subject::Local, &[limit, limit, limit], 1, &[]));
    assert!(!is_kept(Subject::Local, &[limit - 1, limit + 1], 1, &[]));
    assert!(is_kept(
        Subject::Local,
        &[limit, 2 * limit],
        1,
        &[wrong(Kind::Kill)]
    ));
    assert!(!is_kept(
        Subject::Local,
        &[limit, 2 * limit + 1],
        1,
        &[wrong(Kind::Kill)]
    ));
}
