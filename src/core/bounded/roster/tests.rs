use std::time::Duration;

use weir_rules::UnixMillis;

use crate::bounded::*;
use crate::replica::{Generation, ReplicaId};

const CLOCK_SKEW_MS: u64 = 100;

fn replica(node: &str, boot: u64) -> ReplicaId {
    ReplicaId {
        node: node.parse().unwrap(),
        generation: Generation(boot * 1000),
    }
}

fn roster_config(min_roster: usize) -> RosterConfig {
    RosterConfig {
        skew: Duration::from_millis(CLOCK_SKEW_MS),
        min_roster,
        listen: Duration::ZERO,
        strict_start: true,
        retire_on_restart: true,
        forget_after: None,
    }
}

fn unix_millis(millis: u64) -> UnixMillis {
    UnixMillis(millis)
}

/// Exchanges the newest records of two rosters.
fn exchange_records(a: &mut Roster, b: &mut Roster, ids: (&ReplicaId, &ReplicaId), now: u64) {
    for _ in 0..2 {
        a.handle_record(ids.1, &b.record().clone(), unix_millis(now));
        b.handle_record(ids.0, &a.record().clone(), unix_millis(now));
    }
}

#[test]
fn two_nodes_that_list_each_other_before_a_window_share_it() {
    let (ia, ib) = (replica("a", 10), replica("b", 20));
    let (mut a, mut b) = (
        Roster::new(ia.clone(), roster_config(2)),
        Roster::new(ib.clone(), roster_config(2)),
    );
    assert_eq!(
        a.take(unix_millis(1000), unix_millis(1000)),
        Err(NoShareReason::Gathering {
            present: 1,
            needed: 2
        })
    );
    exchange_records(&mut a, &mut b, (&ia, &ib), 1500);
    assert_eq!(
        a.take(unix_millis(1500), unix_millis(1500)),
        Err(NoShareReason::ListedLate {
            member: ib.clone(),
            from: unix_millis(1500)
        })
    );
    assert_eq!(
        a.take(unix_millis(1600), unix_millis(1599)),
        Err(NoShareReason::NotStarted)
    );
    assert_eq!(a.take(unix_millis(1600), unix_millis(1600)).unwrap().divisor(), 2);
    assert_eq!(b.take(unix_millis(1600), unix_millis(1700)).unwrap().divisor(), 2);
}

#[test]
fn a_share_is_fixed_once_taken_and_gone_for_good_once_let_go() {
    let ia = replica("a", 10);
    let mut a = Roster::new(ia.clone(), roster_config(1));
    assert_eq!(
        a.take(unix_millis(110), unix_millis(500)),
        Err(NoShareReason::BootSkew {
            after: unix_millis(110)
        })
    );
    let first = a.take(unix_millis(111), unix_millis(500)).unwrap();
    a.handle_peer(&replica("b", 20), unix_millis(600));
    assert_eq!(a.take(unix_millis(111), unix_millis(700)).unwrap(), first);
    let since = None;
    assert_eq!(
        a.take(unix_millis(112), unix_millis(700)),
        Err(NoShareReason::Missing {
            member: replica("b", 20),
            since
        })
    );
    a.retain(&[unix_millis(112)], unix_millis(800));
    assert_eq!(
        a.take(unix_millis(111), unix_millis(900)),
        Err(NoShareReason::TooLate)
    );
    a.retain(&[unix_millis(111), unix_millis(112)], unix_millis(900));
    assert_eq!(
        a.take(unix_millis(111), unix_millis(900)),
        Err(NoShareReason::TooLate)
    );
    assert_eq!(a.decided().count(), 0);
}

#[test]
fn a_lone_founder_uses_the_window_in_progress_only_when_allowed_and_alone() {
    let lax = RosterConfig {
        strict_start: false,
        ..roster_config(1)
    };
    let mut a = Roster::new(replica("a", 500), lax.clone());
    assert_eq!(a.take(unix_millis(1), unix_millis(500)).unwrap().divisor(), 1);
    let mut with_peer = Roster::new(replica("a", 500), lax);
    with_peer.handle_peer(&replica("b", 20), unix_millis(500));
    assert_eq!(
        with_peer.take(unix_millis(1), unix_millis(500)),
        Err(NoShareReason::BootSkew {
            after: unix_millis(600)
        })
    );
    let mut strict = Roster::new(replica("a", 500), roster_config(1));
    assert_eq!(
        strict.take(unix_millis(600), unix_millis(600)),
        Err(NoShareReason::BootSkew {
            after: unix_millis(600)
        })
    );
    assert!(strict.take(unix_millis(601), unix_millis(601)).is_ok());
}

#[test]
fn a_founder_of_one_listens_first_and_whoever_is_heard_meanwhile_ends_it() {
    let lax = RosterConfig {
        strict_start: false,
        listen: Duration::from_millis(300),
        ..roster_config(1)
    };
    let boot = |config: &RosterConfig| Roster::new(replica("a", 500), config.clone());
    let listening = Err(NoShareReason::Listening {
        until: unix_millis(800),
    });
    let mut a = boot(&lax);
    assert_eq!(a.take(unix_millis(1), unix_millis(799)), listening);
    // The replica also takes no share of a window that starts during discovery, because the peers of its previous incarnation
    // may share that window.
    assert_eq!(a.take(unix_millis(601), unix_millis(799)), listening);
    assert_eq!(a.take(unix_millis(1), unix_millis(800)).unwrap().divisor(), 1);
    let mut found_again = boot(&lax);
    assert_eq!(found_again.take(unix_millis(1), unix_millis(700)), listening);
    found_again.handle_peer(&replica("b", 20), unix_millis(700));
    let late = Err(NoShareReason::BootSkew {
        after: unix_millis(600),
    });
    assert_eq!(found_again.take(unix_millis(1), unix_millis(900)), late);
}

#[test]
fn whoever_left_is_counted_in_windows_that_started_by_then_and_not_after() {
    let (ia, ib) = (replica("a", 10), replica("b", 20));
    let (mut a, mut b) = (
        Roster::new(ia.clone(), roster_config(2)),
        Roster::new(ib.clone(), roster_config(2)),
    );
    exchange_records(&mut a, &mut b, (&ia, &ib), 200);
    b.leave(unix_millis(1000));
    assert_eq!(
        b.take(unix_millis(300), unix_millis(1000)),
        Err(NoShareReason::Leaving)
    );
    a.handle_record(&ib, b.record(), unix_millis(1000));
    assert_eq!(a.take(unix_millis(1000), unix_millis(1000)).unwrap().divisor(), 2);
    assert_eq!(a.take(unix_millis(1001), unix_millis(1001)).unwrap().divisor(), 1);
}

#[test]
fn a_restart_retires_the_former_generation_and_the_former_stops_itself() {
    let (ia, ib, ib2) = (replica("a", 10), replica("b", 20), replica("b", 1000));
    let mut a = Roster::new(ia.clone(), roster_config(1));
    let mut b = Roster::new(ib.clone(), roster_config(1));
    let mut b2 = Roster::new(ib2.clone(), roster_config(1));
    exchange_records(&mut a, &mut b, (&ia, &ib), 200);
    exchange_records(&mut a, &mut b2, (&ia, &ib2), 1000);
    let until = a.members().find(|m| m.replica == ib).unwrap().departed_until;
    assert_eq!(until, Some(unix_millis(1000 + CLOCK_SKEW_MS)));
    b.handle_record(&ia, a.record(), unix_millis(1000));
    assert_eq!(
        b.take(unix_millis(1000), unix_millis(1000)),
        Err(NoShareReason::Superseded)
    );
    assert!(b.record().leaving_at.is_some());
    assert_eq!(a.take(unix_millis(1101), unix_millis(1101)).unwrap().divisor(), 2);
}

#[test]
fn a_dead_member_blocks_joiners_until_it_is_forgotten() {
    let (ia, ib, ic) = (replica("a", 10), replica("b", 20), replica("c", 2000));
    let (mut a, mut b) = (
        Roster::new(ia.clone(), roster_config(2)),
        Roster::new(ib.clone(), roster_config(2)),
    );
    exchange_records(&mut a, &mut b, (&ia, &ib), 200);
    a.handle_liveness(&ib, false, unix_millis(1500));
    let mut c = Roster::new(ic.clone(), roster_config(2));
    exchange_records(&mut a, &mut c, (&ia, &ic), 2000);
    c.handle_liveness(&ib, false, unix_millis(2010));
    let since = Some(unix_millis(2010));
    assert_eq!(
        c.take(unix_millis(3000), unix_millis(3000)),
        Err(NoShareReason::Missing {
            member: ib.clone(),
            since
        })
    );
    // Replica a's copy of b's record does not list c. Replica a still takes its share, and counts three members.
    assert_eq!(a.take(unix_millis(3000), unix_millis(3000)).unwrap().divisor(), 3);
    assert_eq!(a.forget(&ib.node, unix_millis(3000)), vec![ib.clone()]);
    exchange_records(&mut a, &mut c, (&ia, &ic), 3000);
    assert_eq!(c.take(unix_millis(3200), unix_millis(3200)).unwrap().divisor(), 2);
    let patient = RosterConfig {
        forget_after: Some(Duration::from_millis(500)),
        ..roster_config(1)
    };
    let mut d = Roster::new(replica("d", 10), patient);
    d.handle_peer(&ib, unix_millis(20));
    d.handle_liveness(&ib, false, unix_millis(1000));
    d.handle_tick(unix_millis(1499));
    assert!(d.take(unix_millis(1400), unix_millis(1499)).is_err());
    d.handle_tick(unix_millis(1500));
    assert_eq!(d.take(unix_millis(1601), unix_millis(1601)).unwrap().divisor(), 1);
}

#[test]
fn forgetting_a_node_spares_the_process_that_took_its_place() {
    let careful = RosterConfig {
        retire_on_restart: false,
        ..roster_config(1)
    };
    let mut a = Roster::new(replica("a", 10), careful);
    let (former, latter) = (replica("b", 20), replica("b", 900));
    a.handle_peer(&former, unix_millis(100));
    a.handle_peer(&latter, unix_millis(1000));
    assert_eq!(a.record().members.len(), 3);
    assert_eq!(a.forget(&former.node, unix_millis(1000)), [former]);
    assert_eq!(a.forget(&latter.node, unix_millis(1000)), [latter]);
    assert_eq!(a.forget(&"a".parse().unwrap(), unix_millis(1000)), []);
}

#[test]
fn old_and_repeated_records_change_nothing_and_versions_rise_only_with_change() {
    let (ia, ib) = (replica("a", 10), replica("b", 20));
    let (mut a, mut b) = (
        Roster::new(ia.clone(), roster_config(1)),
        Roster::new(ib.clone(), roster_config(1)),
    );
    let early = b.record().clone();
    exchange_records(&mut a, &mut b, (&ia, &ib), 200);
    let (held, version) = (a.clone(), a.record().version);
    a.handle_record(&ib, &early, unix_millis(200));
    a.handle_record(&ib, &b.record().clone(), unix_millis(200));
    assert_eq!(a, held);
    a.handle_peer(&replica("c", 30), unix_millis(300));
    assert_eq!(a.record().version, version + 1);
}

#[test]
fn a_roster_of_more_members_than_it_holds_takes_nothing_until_there_is_room() {
    let mut a = Roster::new(replica("a", 10), roster_config(1));
    for n in 1..=RosterRecord::ENTRIES_MAX as u64 {
        a.handle_peer(&replica(&format!("n{n}"), 20), unix_millis(200));
    }
    assert_eq!(a.record().members.len(), RosterRecord::ENTRIES_MAX);
    assert_eq!(
        a.take(unix_millis(300), unix_millis(300)),
        Err(NoShareReason::Full)
    );
    a.forget(&"n1".parse().unwrap(), unix_millis(300));
    assert!(matches!(
        a.take(unix_millis(300), unix_millis(300)),
        Err(NoShareReason::Missing { .. })
    ));
}

#[test]
fn the_departed_are_forgotten_once_no_window_needs_them() {
    let (ia, ib) = (replica("a", 10), replica("b", 20));
    let (mut a, mut b) = (
        Roster::new(ia.clone(), roster_config(1)),
        Roster::new(ib.clone(), roster_config(1)),
    );
    exchange_records(&mut a, &mut b, (&ia, &ib), 200);
    b.leave(unix_millis(1000));
    a.handle_record(&ib, b.record(), unix_millis(1000));
    let hour = 60 * 60 * 1000;
    a.retain(&[unix_millis(900)], unix_millis(1001 + hour));
    assert_eq!(a.members().count(), 2);
    a.retain(&[], unix_millis(1001 + hour));
    assert_eq!(a.members().count(), 1);
}

#[test]
fn a_node_that_restarts_all_the_time_is_one_member_until_a_long_window_needs_all_its_lives() {
    let mut a = Roster::new(replica("a", 10), roster_config(1));
    let lives = 2 * RosterRecord::ENTRIES_MAX as u64;
    let life = |n: u64| replica("b", 1_000 * n);
    for n in 1..=lives {
        a.handle_peer(&life(n), unix_millis(1_000 * n));
        a.retain(&[unix_millis(1_000 * n)], unix_millis(1_000 * n));
    }
    assert_eq!(a.record().members.len(), 2);
    assert_eq!(a.record().departed.len(), RosterRecord::ENTRIES_MAX);
    // An undecided one-hour window started before all the recorded departures, so none of them can be evicted.
    let mut a = Roster::new(replica("a", 10), roster_config(1));
    a.retain(&[unix_millis(900)], unix_millis(900));
    for n in 1..=lives {
        a.handle_peer(&life(n), unix_millis(1_000 * n));
    }
    assert!(a.record().departed.contains_key(&life(1)));
    assert!(a.record().members.len() > 2);
    assert_eq!(a.forget(&"b".parse().unwrap(), unix_millis(1_000 * lives)), []);
}

#[test]
fn an_orderly_restart_just_before_a_window_leaves_no_share_unused() {
    // The new process has a share if it starts more than 100 ms (the skew) before the window.
    for (boot, met_at, divisor) in [(899, 950, 2), (900, 950, 1), (990, 999, 1)] {
        let ids = [replica("a", 10), replica("b", 20), replica("b", boot)];
        let [mut a, mut old, mut new] = ids.clone().map(|id| Roster::new(id, roster_config(2)));
        exchange_records(&mut a, &mut old, (&ids[0], &ids[1]), 200);
        old.leave(unix_millis(500));
        exchange_records(&mut a, &mut old, (&ids[0], &ids[1]), 500);
        exchange_records(&mut a, &mut new, (&ids[0], &ids[2]), met_at);
        let (start, now) = (unix_millis(1_000), unix_millis(1_020));
        assert_eq!(a.take(start, now).unwrap().divisor(), divisor, "boot at {boot}");
        assert_eq!(new.take(start, now).is_ok(), divisor == 2, "boot at {boot}");
    }
}

#[test]
fn a_peer_that_states_no_skew_keeps_its_share() {
    // Its record is also that of a release up to 0.7.0.
    let (ia, ib) = (replica("a", 10), replica("b", 950));
    let without_skew = RosterConfig {
        skew: Duration::ZERO,
        ..roster_config(2)
    };
    let mut a = Roster::new(ia.clone(), roster_config(2));
    let mut b = Roster::new(ib.clone(), without_skew);
    exchange_records(&mut a, &mut b, (&ia, &ib), 960);
    for mut roster in [a, b] {
        assert_eq!(
            roster
                .take(unix_millis(1_000), unix_millis(1_000))
                .unwrap()
                .divisor(),
            2
        );
    }
}

#[test]
fn a_late_peer_that_took_the_window_alone_is_not_left_out() {
    let (ia, ib) = (replica("a", 10), replica("b", 950));
    let lax = RosterConfig {
        strict_start: false,
        ..roster_config(1)
    };
    let mut a = Roster::new(ia.clone(), roster_config(2));
    let mut b = Roster::new(ib.clone(), lax);
    let start = unix_millis(1_000);
    a.handle_record(&ib, &b.record().clone(), unix_millis(960));
    assert!(matches!(
        a.take(start, start),
        Err(NoShareReason::Unlisted { .. })
    ));
    assert_eq!(b.take(start, start).unwrap().divisor(), 1);
    exchange_records(&mut a, &mut b, (&ia, &ib), 1_000);
    assert!(matches!(
        a.take(start, start),
        Err(NoShareReason::ListedLate { .. })
    ));
}

#[test]
fn a_peer_that_restarts_within_a_window_does_not_open_it_for_a_stranger() {
    let (ib, ic) = (replica("b", 1_500), replica("c", 10));
    let mut b = Roster::new(ib.clone(), roster_config(2));
    let mut c = Roster::new(ic.clone(), roster_config(2));
    exchange_records(&mut b, &mut c, (&ib, &ic), 1_600);
    let share = c.take(unix_millis(1_000), unix_millis(1_600));
    assert!(matches!(share, Err(NoShareReason::ListedLate { .. })));
}

#[test]
fn a_second_restart_does_not_postpone_the_departure_of_the_first_process() {
    let ids = [
        replica("a", 10),
        replica("b", 20),
        replica("b", 1_000),
        replica("b", 2_950),
    ];
    let [mut a, mut first, mut second, mut third] = ids.clone().map(|id| Roster::new(id, roster_config(2)));
    exchange_records(&mut a, &mut first, (&ids[0], &ids[1]), 200);
    // The first process crashes, and may have taken shares until its successor started.
    exchange_records(&mut a, &mut second, (&ids[0], &ids[2]), 1_000);
    second.leave(unix_millis(2_500));
    exchange_records(&mut a, &mut second, (&ids[0], &ids[2]), 2_500);
    // Membership still reports the first process, before the record that says when it departed.
    third.handle_peer(&ids[1], unix_millis(2_960));
    exchange_records(&mut a, &mut third, (&ids[0], &ids[3]), 2_960);
    for roster in [&a, &third] {
        let departures = Vec::from_iter(roster.record().departed.values().map(|until| until.0));
        assert_eq!(departures, [1_000 + CLOCK_SKEW_MS, 2_500]);
    }
    assert_eq!(
        a.take(unix_millis(3_000), unix_millis(3_000)).unwrap().divisor(),
        1
    );
}
