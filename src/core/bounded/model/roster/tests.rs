use super::super::{assert_holds, assert_violates, random_walks};
use super::{SAFETY_PROPERTY, Scenario};
use crate::bounded::safety_rules::SafetyRules;

fn join() -> Scenario {
    Scenario {
        nodes: vec!['a', 'b', 'c'],
        share_holders_min: 3,
        ..Scenario::default()
    }
}

fn restart() -> Scenario {
    Scenario {
        nodes: vec!['a', 'b', 'a'],
        crashes_max: 1,
        min_roster: 2,
        ..Scenario::default()
    }
}

fn founding() -> Scenario {
    Scenario {
        initial_members: 0,
        boots_isolated: true,
        min_roster: 2,
        ..Scenario::default()
    }
}

#[test]
fn members_that_leave_never_leave_more_than_the_limit() {
    assert_holds(
        "leave",
        &Scenario {
            departures_max: 1,
            ticks_max: 7,
            window: 3,
            ..Scenario::default()
        },
    );
    assert_holds(
        "leave, lazy",
        &Scenario {
            departures_max: 1,
            allows_late_shares: true,
            ..Scenario::default()
        },
    );
}

#[test]
fn a_joiner_never_adds_more_than_the_limit() {
    assert_holds("join", &join());
    assert_holds(
        "join, leave",
        &Scenario {
            departures_max: 1,
            delivers_newest_only: true,
            ..join()
        },
    );
    assert_holds(
        "join, lazy",
        &Scenario {
            allows_late_shares: true,
            delivers_newest_only: true,
            ..join()
        },
    );
}

#[test]
fn a_restart_never_adds_more_than_the_limit() {
    assert_holds(
        "restart",
        &Scenario {
            ticks_max: 6,
            ..restart()
        },
    );
    assert_holds(
        "restart, leave",
        &Scenario {
            departures_max: 1,
            delivers_newest_only: true,
            ..restart()
        },
    );
    assert_holds(
        "zombie",
        &Scenario {
            crashes_max: 0,
            has_zombies: true,
            delivers_newest_only: true,
            ..restart()
        },
    );
}

#[test]
fn founders_never_begin_with_more_than_the_limit() {
    assert_holds("founding", &founding());
    assert_holds(
        "founding of three",
        &Scenario {
            nodes: vec!['a', 'b', 'c'],
            delivers_newest_only: true,
            clock_skew: 0,
            ..founding()
        },
    );
    let alone = Scenario {
        nodes: vec!['a', 'a'],
        min_roster: 1,
        crashes_max: 1,
        share_holders_min: 1,
        ..founding()
    };
    assert_holds(
        "founder of one, restart",
        &Scenario {
            ticks_max: 7,
            window: 3,
            ..alone
        },
    );
}

#[test]
fn forgetting_a_crashed_member_never_adds_more_than_the_limit() {
    let forget = Scenario {
        crashes_max: 1,
        removals_max: 1,
        delivers_newest_only: true,
        ..join()
    };
    assert_holds(
        "forget",
        &Scenario {
            clock_skew: 0,
            share_holders_min: 2,
            ..forget
        },
    );
}

#[test]
fn larger_clusters_never_exceed_the_limit() {
    let four = Scenario {
        nodes: vec!['a', 'b', 'c', 'd'],
        min_roster: 3,
        ticks_max: 6,
        ..Scenario::default()
    };
    let walk = |name, scenario: Scenario| random_walks(name, &scenario, |_| {});
    walk(
        "two join, two leave",
        Scenario {
            departures_max: 2,
            share_holders_min: 2,
            ..four.clone()
        },
    );
    walk(
        "two join, two leave, lazy",
        Scenario {
            departures_max: 2,
            allows_late_shares: true,
            ..four.clone()
        },
    );
    let restarts = Scenario {
        nodes: vec!['a', 'b', 'a', 'b'],
        crashes_max: 2,
        min_roster: 2,
        ..four.clone()
    };
    walk(
        "both restart, one leaves",
        Scenario {
            departures_max: 1,
            ..restarts
        },
    );
    let founding = Scenario {
        initial_members: 0,
        boots_isolated: true,
        ticks_max: 8,
        ..four
    };
    walk(
        "founding of four",
        Scenario {
            departures_max: 1,
            share_holders_min: 3,
            ..founding
        },
    );
}

#[test]
fn after_faults_end_every_live_node_shares_again_within_three_windows() {
    let heals = |name, scenario: Scenario| {
        let (mut shared, mut worst) = (0, 0);
        random_walks(name, &scenario, |state| {
            if let Some(able) = scenario.eligible_replicas(&state) {
                let windows = scenario.windows_until_recovery(state.clone(), &able);
                worst = worst
                    .max(windows.unwrap_or_else(|| panic!("{name}: {able:?} never share after {state:#?}")));
                shared += 1;
            }
        });
        println!("{name}: {shared} healed, at most {worst} windows");
        assert!(
            shared > 100 && worst <= 3,
            "{name}: {shared} healed, worst {worst}"
        );
    };
    heals(
        "join, leave, heal",
        Scenario {
            departures_max: 1,
            ..join()
        },
    );
    heals("restart, heal", restart());
    heals(
        "founding, heal",
        Scenario {
            nodes: vec!['a', 'b', 'c'],
            ..founding()
        },
    );
}

#[test]
fn without_from_a_joiner_counts_in_a_window_that_did_not_count_it() {
    let rules = SafetyRules {
        listed_before_window: false,
        ..SafetyRules::ALL
    };
    assert_violates("no from", SAFETY_PROPERTY, Scenario { rules, ..join() });
}

#[test]
fn without_until_a_leaver_is_not_counted_in_the_window_it_spent_in() {
    let rules = SafetyRules {
        count_departed_members: false,
        ..SafetyRules::ALL
    };
    assert_violates(
        "no until",
        SAFETY_PROPERTY,
        Scenario {
            departures_max: 1,
            rules,
            ..Scenario::default()
        },
    );
}

#[test]
fn without_the_skew_after_boot_a_restart_spends_again() {
    let rules = SafetyRules {
        wait_for_skew: false,
        ..SafetyRules::ALL
    };
    let alone = Scenario {
        nodes: vec!['a', 'a'],
        min_roster: 1,
        crashes_max: 1,
        ..founding()
    };
    assert_violates("no + S", SAFETY_PROPERTY, Scenario { rules, ..alone });
}

#[test]
fn without_gathering_two_founders_each_take_the_whole() {
    let rules = SafetyRules {
        min_roster: false,
        ..SafetyRules::ALL
    };
    assert_violates("no gathering", SAFETY_PROPERTY, Scenario { rules, ..founding() });
}

#[test]
fn without_its_own_mark_a_leaver_takes_what_others_share() {
    let rules = SafetyRules {
        stop_on_leave: false,
        ..SafetyRules::ALL
    };
    assert_violates(
        "no leaving",
        SAFETY_PROPERTY,
        Scenario {
            departures_max: 1,
            ticks_max: 6,
            rules,
            ..Scenario::default()
        },
    );
}
