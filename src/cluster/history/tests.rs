use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use weir_core::membership::Attributes;
use weir_core::readings::GapCause;
use weir_core::replica::Generation;

use super::*;

const TEST_METER_ID: &str = "plan/hour";

fn time_at_minute(minutes: u64) -> UnixMillis {
    UnixMillis(1_767_571_200_000 + minutes * 60_000)
}

fn replica(node: &str, generation: u64) -> ReplicaId {
    ReplicaId {
        node: node.parse().unwrap(),
        generation: Generation(generation),
    }
}

fn with_test_meter(mut history: CoverageHistory, now: u64) -> CoverageHistory {
    history.set_usage_meters(vec![TEST_METER_ID.to_owned()], time_at_minute(now));
    history
}

fn new_history(now: u64) -> CoverageHistory {
    with_test_meter(CoverageHistory::new(time_at_minute(now)), now)
}

fn resumed_history(saved: &CoverageHistory, now: u64) -> CoverageHistory {
    with_test_meter(
        CoverageHistory::from_text(&saved.to_text()).resume_after_restart(None, true, time_at_minute(now)),
        now,
    )
}

/// Returns the history that the node `me` stores in its final snapshot. `live` lists its live peers.
fn final_snapshot(
    history: &CoverageHistory,
    me: &ReplicaId,
    live: &[&ReplicaId],
    now: u64,
) -> CoverageHistory {
    let mut saved = history.for_snapshot(
        live.iter().map(|peer| (*peer, time_at_minute(now))),
        time_at_minute(now),
    );
    saved.record_final_counts_received(me, time_at_minute(now));
    saved
}

fn merge(history: &mut CoverageHistory, other: &CoverageHistory, now: u64) {
    history.merge_lost_counts(other, time_at_minute(now));
    history.merge_coverage(other);
    history.compact(time_at_minute(now));
}

fn live_member(node: &str, started: u64, port: u16) -> Member {
    Member {
        replica: replica(node, time_at_minute(started).0 * 1_000),
        address: ([127, 0, 0, 1], port).into(),
        is_self: false,
        live: true,
        attributes: Attributes::default(),
    }
}

/// Returns the query for an `hour` of the report that reads meter 1, after six hours.
fn query_for_hour(hour: u64) -> GapQuery<'static> {
    GapQuery {
        report: TEST_METER_ID,
        window: Window {
            start: time_at_minute(hour * 60),
            end: time_at_minute(hour * 60 + 60),
        },
        reads_meter: &|meter| meter == RuleId(1),
        open_holds: BTreeMap::new(),
        members: &[],
        now: time_at_minute(360),
    }
}

/// Returns the hours, among the first six, for which `history` reports a gap.
fn hours_with_gaps(history: &CoverageHistory) -> Vec<u64> {
    (0..6)
        .filter(|hour| !history.gaps(&query_for_hour(*hour)).is_empty())
        .collect()
}

#[test]
fn the_gap_of_an_unreachable_node_lasts_until_it_is_replaced_or_no_longer_discovered() {
    let lost = [Member {
        live: false,
        ..live_member("b", 0, 1)
    }];
    let listed = [lost[0].address];
    for (member, listed_later, seconds) in [
        (
            live_member("c", 130, 2),
            &listed[..],
            &[3_015, 3_600, 3_600, 1_200][..],
        ),
        (live_member("b", 130, 2), &listed, &[3_015, 600]),
        (live_member("c", 130, 1), &listed, &[3_015, 600]),
        (live_member("c", 130, 2), &[], &[3_015, 660]),
    ] {
        let mut history = new_history(0);
        history.record_unreachable(&lost[0].replica, time_at_minute(70), time_at_minute(71));
        history.record_gone_processes(&lost, &listed, time_at_minute(71));
        assert_eq!(hours_with_gaps(&history), [1, 2, 3, 4, 5]);
        let mut peer = CoverageHistory::from_text(&history.to_text());
        history.record_gone_processes(&[member], listed_later, time_at_minute(131));
        peer.record_gone_processes(&[live_member("b", 260, 1)], &listed, time_at_minute(261));
        merge(&mut history, &peer, 261);
        let gaps = (0..6).flat_map(|hour| history.gaps(&query_for_hour(hour)));
        assert_eq!(
            Vec::from_iter(gaps.map(|gap| gap.missing.unwrap().as_secs())),
            seconds
        );
    }
}

#[test]
fn an_open_hold_is_pending_until_a_crash_in_a_later_window_loses_it() {
    let members = [live_member("b", 0, 1)];
    let query = GapQuery {
        open_holds: [(members[0].replica.to_string(), 2)].into(),
        members: &members,
        ..query_for_hour(0)
    };
    let sizes = |history: &CoverageHistory| {
        Vec::from_iter(history.gaps(&query).iter().map(|it| (it.cause, it.missing)))
    };
    let mut history = new_history(0);
    assert_eq!(sizes(&history), [(GapCause::Pending, None)]);
    history.record_unreachable(&members[0].replica, time_at_minute(70), time_at_minute(71));
    assert_eq!(
        sizes(&history),
        [(GapCause::NodeLost, Some(Duration::from_secs(75)))]
    );
}

#[test]
fn lost_meter_rows_and_unsent_counts_mark_only_their_own_report() {
    let mut peer = new_history(0);
    peer.record_lost_meter(RuleId(1), query_for_hour(2).window);
    peer.record_lost_meter(RuleId(2), query_for_hour(3).window);
    peer.record_unsent_counts(&replica("b", 1), time_at_minute(250), time_at_minute(250));
    let mut history = new_history(0);
    history.record_final_counts_received(&replica("b", 1), time_at_minute(250));
    merge(&mut history, &peer, 250);
    assert_eq!(hours_with_gaps(&history), [2, 4]);
}

#[test]
fn a_joining_node_vouches_for_the_past_only_with_the_counts_of_a_peer() {
    let (old, mut new) = (new_history(30), new_history(150));
    new.merge_lost_counts(&old, time_at_minute(150));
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
    history.record_unreachable(&peer, time_at_minute(70), time_at_minute(71));
    history.record_unreachable(&peer, time_at_minute(70), time_at_minute(125));
    assert_eq!(hours_with_gaps(&history), [1]);
    assert_eq!(
        hours_with_gaps(&resumed_history(
            &final_snapshot(&history, &replica("a", 1), &[], 190),
            191
        )),
        [1]
    );
    let stale = history.clone();
    history.record_counts_received(&peer, time_at_minute(130));
    merge(&mut history, &stale, 130);
    assert_eq!(hours_with_gaps(&history), [0; 0]);
    history.record_unreachable(&peer, time_at_minute(200), time_at_minute(201));
    assert_eq!(hours_with_gaps(&history), [3]);
}

#[test]
fn a_crash_starts_at_the_last_frame_that_any_node_received() {
    let (crashed, now) = (replica("b", 1), time_at_minute(191));
    let (mut newcomer, mut survivor) = (new_history(0), new_history(0));
    newcomer.record_unreachable(&crashed, time_at_minute(1), time_at_minute(190));
    merge(&mut survivor, &newcomer, 190);
    assert_eq!(hours_with_gaps(&survivor), [0, 1, 2, 3]);
    survivor.record_unreachable(&crashed, time_at_minute(190), now);
    merge(&mut newcomer, &survivor, 191);
    newcomer.record_unreachable(&crashed, time_at_minute(1), now);
    assert_eq!([&survivor, &newcomer].map(hours_with_gaps), [[3], [3]]);
    let before = survivor.clone();
    survivor.record_unreachable(&crashed, time_at_minute(190), time_at_minute(200));
    assert_eq!(survivor, before);
}

#[test]
#[expect(clippy::disallowed_methods, reason = "an `Instant` has no other constructor")]
fn a_clock_step_before_or_after_the_detection_of_a_crash_does_not_move_its_start() {
    let (start, last_frame, detection) = (std::time::Instant::now(), 10, 15);
    for step_at in last_frame + 1..30 {
        for minute_after_step in [5, 130] {
            let (mut history, mut members) = (new_history(0), [live_member("b", 0, 1)]);
            for second in 0..30_u64 {
                let elapsed = Duration::from_secs(second);
                let wall =
                    time_at_minute(if second < step_at { 70 } else { minute_after_step }).plus(elapsed);
                let jitter = Duration::from_millis(second % 2 * 300);
                let silence = Duration::from_secs(second.saturating_sub(last_frame)).saturating_sub(jitter);
                members[0].live = second < detection;
                history
                    .last_frames
                    .update(&members, |_| Some(silence), (start + elapsed, wall));
            }
            let expected = time_at_minute(70).plus(Duration::from_secs(last_frame));
            assert_eq!(
                history.last_frames.time_of(&members[0].replica),
                expected,
                "{step_at}"
            );
        }
    }
}

#[test]
fn a_stop_of_all_nodes_is_complete_only_with_all_final_snapshots() {
    let (a, b) = (replica("a", 1), replica("b", 1));
    let mut history = resumed_history(&final_snapshot(&new_history(0), &a, &[&b], 110), 130);
    assert_eq!(hours_with_gaps(&history), [1, 2]);
    let crashed = new_history(0).for_snapshot(
        [(&a, time_at_minute(109)), (&b, time_at_minute(109))],
        time_at_minute(109),
    );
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
    let resumed = |until, is_intact| {
        with_test_meter(
            saved
                .clone()
                .resume_after_restart(until, is_intact, time_at_minute(140)),
            140,
        )
    };
    for (mut history, hours) in [
        (resumed_history(&saved, 191), vec![2, 3]),
        (resumed(Some(time_at_minute(70)), true), vec![1, 2]),
        (resumed(None, false), vec![2]),
    ] {
        assert_eq!(hours_with_gaps(&history), hours);
        merge(&mut history, &new_history(0), 191);
        assert_eq!(hours_with_gaps(&history), [0; 0]);
    }
}

#[test]
fn a_window_is_marked_if_any_node_did_not_report_it_throughout() {
    let mut unreported = CoverageHistory::new(time_at_minute(0));
    unreported.set_usage_meters(Vec::new(), time_at_minute(0));
    assert_eq!(hours_with_gaps(&with_test_meter(unreported.clone(), 70)), [0, 1]);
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
fn a_loss_under_unknown_rules_marks_every_window_that_had_begun() {
    let (mut history, mut peer) = (new_history(0), new_history(0));
    peer.record_capacity_losses(3, time_at_minute(70));
    peer.record_capacity_losses(3, time_at_minute(200));
    history.merge_lost_counts(&peer, time_at_minute(200));
    assert_eq!(hours_with_gaps(&history), [0, 1]);
}

#[test]
fn the_bounds_keep_the_text_short_and_never_clear_a_gap() {
    let (mut random, mut history) = (StdRng::seed_from_u64(1), CoverageHistory::new(time_at_minute(0)));
    let meters = (0..2 * REPORTED_WINDOWS_MAX).map(|at| format!("{at:016x}{at:016x}"));
    history.set_usage_meters(
        [TEST_METER_ID.to_owned()].into_iter().chain(meters).collect(),
        time_at_minute(0),
    );
    history.record_unreachable(&replica("first", 1), time_at_minute(10), time_at_minute(11));
    for generation in 0..1_000 {
        let (replica, now) = (
            replica(&"n".repeat(64), u64::MAX - generation),
            time_at_minute(300),
        );
        match random.random_bool(0.5) {
            true => history.record_unreachable(&replica, time_at_minute(299), now),
            false => history.record_final_counts_received(&replica, now),
        }
        history.compact(now);
    }
    for run in history.runs.values_mut() {
        run.gone = Some(FOREVER);
        run.address = Some(([u16::MAX; 8], u16::MAX).into());
    }
    history.compact(time_at_minute(300));
    assert!(history.to_text().len() < HISTORY_BYTES_MAX && hours_with_gaps(&history).contains(&0));
}

#[test]
fn no_text_of_a_peer_causes_a_panic() {
    let mut history = new_history(0);
    history.record_unreachable(&replica("b", 1), time_at_minute(70), time_at_minute(71));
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
        merge(&mut merged, &CoverageHistory::from_text(&changed), 100);
        merged.record_unreachable(&replica("b", 1), time_at_minute(100), time_at_minute(101));
        assert!(!merged.covered.is_empty() && hours_with_gaps(&merged).len() <= 6);
    }
}

#[test]
fn the_last_time_of_a_complete_cluster_outlasts_its_witness_but_is_not_gossiped_meanwhile() {
    let (mut witness, mut newcomer) = (new_history(0), new_history(200));
    let text = witness.to_text();
    witness.record_cluster_size(true, time_at_minute(130));
    assert_eq!(witness.to_text(), text);
    let restored = resumed_history(&witness.for_snapshot([], time_at_minute(130)), 140);
    witness.record_cluster_size(false, time_at_minute(131));
    let published = CoverageHistory::from_text(&witness.to_text());
    merge(&mut newcomer, &published, 100);
    assert_eq!(newcomer.complete_at(), UnixMillis(0), "a time in the future");
    merge(&mut newcomer, &published, 200);
    assert_eq!(
        [restored.complete_at(), newcomer.complete_at()],
        [time_at_minute(130); 2]
    );
}

#[test]
#[expect(clippy::disallowed_methods, reason = "an `Instant` has no other constructor")]
fn a_newcomer_dates_a_crash_that_no_other_node_lived_to_detect() {
    let (mut peer, mut newcomer, crashed) = (new_history(0), new_history(190), [live_member("b", 0, 1)]);
    let clocks = (std::time::Instant::now(), time_at_minute(190));
    peer.last_frames
        .update(&crashed, |_| Some(Duration::ZERO), clocks);
    peer.record_last_frames(&crashed);
    merge(&mut newcomer, &CoverageHistory::from_text(&peer.to_text()), 190);
    assert_eq!(hours_with_gaps(&newcomer), [0; 0]);
    newcomer.record_unreachable(&crashed[0].replica, time_at_minute(0), time_at_minute(191));
    assert_eq!(hours_with_gaps(&newcomer), [3]);
}

#[test]
fn many_stops_of_all_nodes_leave_the_previous_window_covered() {
    let mut history = new_history(0);
    for minute in 130..175 {
        let saved = final_snapshot(&history, &replica("a", minute), &[], minute);
        history = with_test_meter(
            saved.resume_after_restart(None, false, time_at_minute(minute)),
            minute,
        );
    }
    assert_eq!(hours_with_gaps(&history), [2]);
}

/// Three nodes see hundreds of crashes in hour 4, after some in the hours before. They exchange their histories at random.
#[test]
fn later_crashes_neither_change_the_previous_window_nor_hide_a_gap() {
    for seed in 0..8 {
        let mut random = StdRng::seed_from_u64(seed);
        let mut nodes = [0; 3].map(new_history);
        let mut crashes = Vec::new();
        let mut expected = None;
        for (hour, count) in [(1, 70), (3, [0, 1, 40, 90][seed as usize % 4]), (4, 300)] {
            let mut seconds = Vec::from_iter((0..count).map(|_| random.random_range(60..3_500)));
            seconds.sort_unstable();
            for second in seconds {
                let held = time_at_minute(hour * 60).plus(Duration::from_secs(second));
                let (crashed, now) = (
                    replica("b", held.0 * 1_000 - 1_000),
                    held.plus(Duration::from_secs(4)),
                );
                let [witness, other] = [(); 2].map(|()| random.random_range(0..3));
                nodes[witness].record_unreachable(&crashed, held, now);
                nodes[witness].compact(now);
                let published = CoverageHistory::from_text(&nodes[witness].to_text());
                nodes[other].merge_lost_counts(&published, now);
                nodes[other].compact(now);
                crashes.push(held);
            }
            for (from, to) in [(0, 1), (1, 2), (2, 0), (0, 1)].repeat(3) {
                let published = nodes[from].clone();
                merge(&mut nodes[to], &published, hour * 60 + 59);
            }
            assert!(
                nodes
                    .iter()
                    .all(|it| it.runs == nodes[0].runs && it.runs.len() <= 64),
                "seed {seed}"
            );
            if hour >= 3 {
                let gaps = nodes[0].gaps(&query_for_hour(3));
                assert_eq!(gaps.is_empty(), seed % 4 == 0, "seed {seed}");
                // A full history makes room for the first gap of the next window.
                if seed % 4 < 3 {
                    let sizes = Vec::from_iter(gaps.iter().map(|gap| (gap.interval, gap.missing)));
                    assert_eq!(*expected.get_or_insert(sizes.clone()), sizes, "seed {seed}");
                }
            }
        }
        let gaps = Vec::from_iter((0..6).flat_map(|hour| nodes[0].gaps(&query_for_hour(hour))));
        let is_in_gap = |at: &UnixMillis| {
            gaps.iter()
                .any(|gap| (gap.interval.start..gap.interval.end).contains(at))
        };
        assert!(crashes.iter().all(is_in_gap), "seed {seed}");
    }
}
