use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use weir_core::replica::Generation;

use super::*;

const REPORTED_WINDOW: &str = "plan/hour";

fn minute(minutes: u64) -> UnixMillis {
    UnixMillis(1_767_571_200_000 + minutes * 60_000)
}

fn replica(node: &str, generation: u64) -> ReplicaId {
    ReplicaId {
        node: node.parse().unwrap(),
        generation: Generation(generation),
    }
}

fn with_meter(mut history: History, now: u64) -> History {
    history.set_meters(vec![REPORTED_WINDOW.to_owned()], minute(now));
    history
}

fn new_history(now: u64) -> History {
    with_meter(History::new(minute(now)), now)
}

fn resumed_history(saved: &History, now: u64) -> History {
    with_meter(
        History::from_text(&saved.to_text()).resume(None, true, minute(now)),
        now,
    )
}

/// Returns the final snapshot of `me`, which has the `live` peers.
fn final_snapshot(history: &History, me: &ReplicaId, live: &[&ReplicaId], now: u64) -> History {
    let mut saved = history.for_disk(live.iter().map(|peer| (*peer, minute(now))), minute(now));
    saved.record_finished(me, minute(now));
    saved
}

fn merge(history: &mut History, other: &History, now: u64) {
    history.merge_losses(other, minute(now));
    history.merge_coverage(other);
    history.compact(minute(now));
}

/// Returns those of the first six hours that have a gap.
fn hours_with_gaps(history: &History) -> Vec<u64> {
    let window = |hour: u64| Window {
        start: minute(hour * 60),
        end: minute(hour * 60 + 60),
    };
    (0..6)
        .filter(|hour| !history.gaps(REPORTED_WINDOW, window(*hour)).is_empty())
        .collect()
}

#[test]
fn a_joining_node_vouches_for_the_past_only_with_the_counts_of_a_peer() {
    let (old, mut new) = (new_history(30), new_history(150));
    new.merge_losses(&old, minute(150));
    assert_eq!(
        (hours_with_gaps(&old), hours_with_gaps(&new)),
        (vec![0], vec![0, 1, 2])
    );
    merge(&mut new, &old, 150);
    assert_eq!(hours_with_gaps(&new), [0]);
}

#[test]
fn a_crash_marks_its_window_and_a_partition_only_until_it_ends() {
    let (mut history, peer) = (new_history(0), replica("b", 1));
    history.record_unreachable(&peer, minute(70), minute(71));
    history.record_unreachable(&peer, minute(70), minute(125));
    assert_eq!(hours_with_gaps(&history), [1]);
    assert_eq!(
        hours_with_gaps(&resumed_history(
            &final_snapshot(&history, &replica("a", 1), &[], 190),
            191
        )),
        [1]
    );
    let stale = history.clone();
    history.record_synced(&peer, minute(130));
    merge(&mut history, &stale, 130);
    assert_eq!(hours_with_gaps(&history), [0; 0]);
    history.record_unreachable(&peer, minute(200), minute(201));
    assert_eq!(hours_with_gaps(&history), [3]);
}

#[test]
fn a_stop_of_all_nodes_is_complete_only_with_all_final_snapshots() {
    let (a, b) = (replica("a", 1), replica("b", 1));
    let mut history = resumed_history(&final_snapshot(&new_history(0), &a, &[&b], 110), 130);
    assert_eq!(hours_with_gaps(&history), [1, 2]);
    let crashed = new_history(0).for_disk([(&a, minute(109)), (&b, minute(109))], minute(109));
    merge(&mut history, &resumed_history(&crashed, 130), 130);
    assert_eq!(hours_with_gaps(&history), [1, 2]);
    merge(
        &mut history,
        &resumed_history(&final_snapshot(&new_history(0), &b, &[&a], 110), 130),
        130,
    );
    assert_eq!(hours_with_gaps(&history), [0; 0]);
}

#[test]
fn an_old_replaced_or_recovered_snapshot_leaves_a_gap_unless_a_peer_kept_running() {
    let saved = final_snapshot(&new_history(0), &replica("a", 1), &[], 130);
    assert_eq!(hours_with_gaps(&resumed_history(&saved, 190)), [0; 0]);
    let resumed = |until, is_intact| with_meter(saved.clone().resume(until, is_intact, minute(140)), 140);
    for (mut history, hours) in [
        (resumed_history(&saved, 191), vec![2, 3]),
        (resumed(Some(minute(70)), true), vec![1, 2]),
        (resumed(None, false), vec![2]),
    ] {
        assert_eq!(hours_with_gaps(&history), hours);
        merge(&mut history, &new_history(0), 191);
        assert_eq!(hours_with_gaps(&history), [0; 0]);
    }
}

#[test]
fn a_window_is_marked_if_any_node_did_not_report_it_throughout() {
    let mut unreported = History::new(minute(0));
    unreported.set_meters(Vec::new(), minute(0));
    assert_eq!(hours_with_gaps(&with_meter(unreported.clone(), 70)), [0, 1]);
    assert_eq!(
        hours_with_gaps(&resumed_history(
            &final_snapshot(&unreported, &replica("a", 1), &[], 70),
            75
        )),
        [0, 1]
    );
    let mut peer = new_history(0);
    merge(&mut peer, &unreported, 130);
    assert_eq!(hours_with_gaps(&peer), [0, 1, 2]);
}

#[test]
fn a_full_table_marks_every_window_that_had_begun() {
    let (mut history, mut peer) = (new_history(0), new_history(0));
    peer.record_losses(3, minute(70));
    peer.record_losses(3, minute(200));
    history.merge_losses(&peer, minute(200));
    assert_eq!(hours_with_gaps(&history), [0, 1]);
}

#[test]
fn the_bounds_keep_the_text_short_and_never_clear_a_gap() {
    let (mut random, mut history) = (StdRng::seed_from_u64(1), History::new(minute(0)));
    let meters = (0..2 * REPORTED_WINDOWS_MAX).map(|at| format!("{at:016x}{at:016x}"));
    history.set_meters(
        [REPORTED_WINDOW.to_owned()].into_iter().chain(meters).collect(),
        minute(0),
    );
    history.record_unreachable(&replica("first", 1), minute(10), minute(11));
    for generation in 0..1_000 {
        let (replica, now) = (replica(&"n".repeat(64), u64::MAX - generation), minute(300));
        match random.random_bool(0.5) {
            true => history.record_unreachable(&replica, minute(299), now),
            false => history.record_finished(&replica, now),
        }
        history.compact(now);
    }
    assert!(history.to_text().len() < HISTORY_BYTES_MAX && hours_with_gaps(&history).contains(&0));
}

#[test]
fn no_text_of_a_peer_causes_a_panic() {
    let mut history = new_history(0);
    history.record_unreachable(&replica("b", 1), minute(70), minute(71));
    let (mut random, text) = (StdRng::seed_from_u64(1), history.to_text());
    for _ in 0..2_000 {
        let at = random.random_range(0..text.len());
        let part = ["", "0", "9", "18446744073709551615", "\"", "]"][random.random_range(0..6)];
        let changed = format!(
            "{}{part}{}",
            &text[..at],
            text.get(at + random.random_range(0..15)..).unwrap_or("")
        );
        let mut merged = history.clone();
        merge(&mut merged, &History::from_text(&changed), 100);
        merged.record_unreachable(&replica("b", 1), minute(100), minute(101));
        assert!(!merged.covered.is_empty() && hours_with_gaps(&merged).len() <= 6);
    }
}
