use std::sync::Arc;

use weir_rules::{KeyHash, UnixMillis, Window};

use crate::bounded::*;
use crate::replica::{Generation, ReplicaId};

const WINDOW: Window = Window {
    start: UnixMillis(60_000),
    end: UnixMillis(120_000),
};
const KEY: KeyHash = KeyHash(3);

fn replica(node: &str) -> ReplicaId {
    ReplicaId {
        node: node.parse().unwrap(),
        generation: Generation(1),
    }
}

fn membership(holder: &str) -> Arc<Membership> {
    let members = ["a", "b", "c"].map(replica);
    Arc::new(Membership::try_new(WINDOW.start, &replica(holder), members).unwrap())
}

fn new_handoff_state(node: &str) -> HandoffState {
    HandoffState::new(replica(node))
}

#[test]
fn handoffs_chain_and_the_last_successor_owns_the_unspent_tokens() {
    let (mut a, mut b, mut c) = (
        new_handoff_state("a"),
        new_handoff_state("b"),
        new_handoff_state("c"),
    );
    a.bequeath(&replica("b"), 5, [&membership("a")], |_| true, |_| true)
        .unwrap();
    assert!(!a.is_executed(b.record()));
    let incomplete = HandoffError::Incomplete {
        replica: replica("a"),
        held: 4,
        needed: 5,
    };
    assert_eq!(b.execute(&replica("a"), a.record(), |_| 4), Err(incomplete));
    assert_eq!(b.execute(&replica("a"), a.record(), |_| 5), Ok(true));
    assert_eq!(b.execute(&replica("a"), a.record(), |_| 0), Ok(false));
    assert!(a.is_executed(b.record()));
    // Replica a consumed its whole share of 4. Replica b may consume 6: its own share of 4, plus a late grant of 2 to a.
    let row = (12, KEY, WINDOW);
    let received = |id: &ReplicaId| if *id == replica("a") { 2 } else { 0 };
    let consumed = |id: &ReplicaId| if *id == replica("a") { 4 } else { 1 };
    assert_eq!(
        b.allowance(row, Some(&membership("b")), received, consumed),
        4 + 4 + 2 - 4
    );
    b.bequeath(&replica("c"), 9, [&membership("b")], |_| true, |_| true)
        .unwrap();
    let text = b.record().to_text();
    let record = HandoffRecord::from_text(&text).unwrap();
    assert_eq!(&record, b.record());
    // The successor needs the rows of every replica in the handoff chain, not only those of the last one.
    let held = |id: &ReplicaId| if *id == replica("b") { 9 } else { 4 };
    assert!(matches!(
        c.execute(&replica("b"), &record, held),
        Err(HandoffError::Incomplete { .. })
    ));
    assert_eq!(c.execute(&replica("b"), &record, |_| 9), Ok(true));
    assert_eq!(
        c.allowance(row, Some(&membership("c")), received, consumed),
        12 + 2 - 4 - 1
    );
    c.retain(&[], WINDOW.end, |id| *id == replica("b"));
    assert_eq!(c.inherited().collect::<Vec<_>>(), [&replica("b")]);
    assert_eq!(c.memberships().count(), 0);
}

#[test]
fn a_handoff_is_redirected_only_if_its_successor_left_without_accepting_it() {
    let (mut a, mut b, mut c) = (
        new_handoff_state("a"),
        new_handoff_state("b"),
        new_handoff_state("c"),
    );
    a.bequeath(&replica("b"), 5, [&membership("a")], |_| true, |_| true)
        .unwrap();
    assert_eq!(
        a.bequeath(&replica("c"), 5, [], |_| true, |_| true),
        Err(HandoffError::Bequeathed)
    );
    assert_eq!(a.revise(b.record(), &replica("c")), Err(HandoffError::Pending));
    let first = a.record().clone();
    b.bequeath(&replica("a"), 5, [&membership("b")], |_| true, |_| true)
        .unwrap();
    assert_eq!(
        a.execute(&replica("b"), b.record(), |_| 9),
        Err(HandoffError::Bequeathed)
    );
    a.revise(b.record(), &replica("c")).unwrap();
    assert_eq!(
        b.execute(&replica("a"), &first, |_| 9),
        Err(HandoffError::Bequeathed)
    );
    assert_eq!(c.execute(&replica("a"), &first, |_| 9), Err(HandoffError::NoWill));
    assert_eq!(c.execute(&replica("a"), a.record(), |_| 9), Ok(true));
    assert_eq!(
        new_handoff_state("d").revise(b.record(), &replica("c")),
        Err(HandoffError::NoWill)
    );
}

#[test]
fn inconsistent_handoffs_are_rejected() {
    let mut a = new_handoff_state("a");
    a.bequeath(&replica("b"), 5, [&membership("a")], |_| true, |_| true)
        .unwrap();
    let good = a.record().clone();
    let spoil = |change: fn(&mut Handoff)| {
        let mut record = good.clone();
        record.will.as_mut().map(change).unwrap();
        let mut b = new_handoff_state("b");
        let refused = b.execute(&replica("a"), &record, |_| u64::MAX);
        assert_eq!(b, new_handoff_state("b"));
        refused
    };
    let malformed = Err(HandoffError::Malformed);
    assert_eq!(spoil(|will| will.estate[0].shares[0].1 = 1), malformed);
    assert_eq!(spoil(|will| will.estate.push(will.estate[0].clone())), malformed);
    assert_eq!(spoil(|will| will.estate.clear()), malformed);
    assert_eq!(spoil(|will| will.memberships[0].clear()), malformed);
    assert_eq!(spoil(|will| will.estate[0].replica = replica("b")), malformed);
    assert_eq!(spoil(|will| will.heir = replica("c")), Err(HandoffError::NoWill));
    assert!(HandoffRecord::from_text(&" ".repeat(HandoffRecord::BYTES_MAX + 1)).is_err());
}

#[test]
fn handoffs_spread_over_other_nodes() {
    let nodes: Vec<ReplicaId> = (0..10).map(|n| replica(&format!("n{n}"))).collect();
    let heirs: std::collections::BTreeSet<_> = nodes
        .iter()
        .filter_map(|leaver| choose_successor(leaver, &nodes))
        .collect();
    assert!(heirs.len() >= 4, "{heirs:?}");
    assert!(
        nodes
            .iter()
            .all(|leaver| choose_successor(leaver, &nodes) != Some(leaver))
    );
    assert_eq!(choose_successor(&nodes[0], [&nodes[0]]), None);
}

#[test]
fn a_handoff_omits_expired_shares_and_logs() {
    let (mut a, mut b, mut c) = (
        new_handoff_state("a"),
        new_handoff_state("b"),
        new_handoff_state("c"),
    );
    a.bequeath(&replica("b"), 5, [&membership("a")], |_| true, |_| true)
        .unwrap();
    assert_eq!(b.execute(&replica("a"), a.record(), |_| 5), Ok(true));
    let named = |b: &HandoffState, is_open: bool, has_rows: bool| {
        let mut b = b.clone();
        b.bequeath(&replica("c"), 9, [&membership("b")], |_| is_open, |_| has_rows)
            .unwrap();
        let state = b.record().will.as_ref().unwrap().estate.iter();
        let named = state.map(|part| (part.replica.clone(), part.final_version, part.shares.len()));
        named.collect::<Vec<_>>()
    };
    let (of_a, of_b) = (replica("a"), replica("b"));
    let part = |replica: &ReplicaId, version, shares| (replica.clone(), version, shares);
    assert_eq!(named(&b, true, true), [part(&of_b, 9, 1), part(&of_a, 5, 1)]);
    assert_eq!(named(&b, true, false), [part(&of_b, 9, 1), part(&of_a, 0, 1)]);
    // Replica a stays in the handoff, because its rows record the grants that it did not spend.
    assert_eq!(named(&b, false, true), [part(&of_b, 9, 0), part(&of_a, 5, 0)]);
    assert_eq!(named(&b, false, false), [part(&of_b, 9, 0)]);
    // The rows of replica a expire while the successor waits for a's log.
    b.bequeath(&replica("c"), 9, [&membership("b")], |_| true, |_| true)
        .unwrap();
    let held = |id: &ReplicaId| if *id == of_b { 9 } else { 0 };
    assert!(c.execute(&of_b, b.record(), held).is_err());
    let version = b.record().version;
    b.ease(|_| true);
    assert_eq!(b.record().version, version);
    b.ease(|_| false);
    assert_eq!(b.record().version, version + 1);
    assert_eq!(c.execute(&of_b, b.record(), held), Ok(true));
    // The shares are kept if the window has not started yet by the successor's clock.
    c.retain(&[], UnixMillis(WINDOW.start.0 - 1), |_| false);
    assert_eq!(c.memberships().count(), 2);
    c.retain(&[], WINDOW.start, |_| false);
    assert_eq!(c.memberships().count(), 0);
}
