use super::super::{assert_properties_hold, assert_violates, run_random_walks};
use super::{SAFETY_PROPERTY, Scenario};
use crate::bounded::RosterConfig;
use crate::bounded::safety_rules::SafetyRules;

fn join_scenario() -> Scenario {
    Scenario {
        replica_node_names: vec!['a', 'b', 'c'],
        share_holders_min: 3,
        ..Scenario::default()
    }
}

fn restart_scenario() -> Scenario {
    Scenario {
        replica_node_names: vec!['a', 'b', 'a'],
        crashes_max: 1,
        min_roster: 2,
        ..Scenario::default()
    }
}

fn bootstrap_scenario() -> Scenario {
    Scenario {
        initial_member_count: 0,
        allows_boot_without_peers: true,
        min_roster: 2,
        ..Scenario::default()
    }
}

/// Two of three members crash, and restart without knowing any peer.
fn joint_restart_scenario(min_roster: usize) -> Scenario {
    Scenario {
        replica_node_names: vec!['a', 'b', 'c', 'b', 'c'],
        initial_member_count: 3,
        crashes_max: 2,
        allows_boot_without_peers: true,
        min_roster,
        ..Scenario::default()
    }
}

/// A node restarts so soon that its clock can be behind its previous start.
fn quick_restart_scenario() -> Scenario {
    Scenario {
        replica_node_names: vec!['a', 'b', 'b'],
        initial_member_count: 1,
        crashes_max: 1,
        ..Scenario::default()
    }
}

#[test]
fn nodes_that_wait_for_all_others_may_start_without_knowing_any() {
    let all = joint_restart_scenario(RosterConfig::ALL_NODES);
    assert_properties_hold(
        "joint restart",
        &Scenario {
            ticks_max: 6,
            ..all.clone()
        },
    );
    for (name, names, initial_member_count) in [
        ("restart of two", "abab", 2),
        ("cold start, restart", "aba", 0),
        ("restart, join", "abca", 2),
    ] {
        let scenario = Scenario {
            replica_node_names: names.chars().collect(),
            initial_member_count,
            departures_max: 1,
            forced_removals_max: 1,
            allows_mid_window_shares: true,
            share_holders_min: 1,
            ticks_max: 6,
            ..all.clone()
        };
        assert_properties_hold(name, &scenario);
    }
}

#[test]
fn a_majority_that_restarts_divides_the_limit_again() {
    let scenario = Scenario {
        clock_skew_ticks: 0,
        window_ticks: 1,
        ticks_max: 1,
        delivers_newest_only: true,
        ..joint_restart_scenario(2)
    };
    assert_violates("majority", SAFETY_PROPERTY, scenario);
}

#[test]
fn a_running_process_is_retired_by_its_predecessor_only_if_close_generations_are_trusted() {
    assert_properties_hold("quick restart", &quick_restart_scenario());
    let rules = SafetyRules {
        doubt_close_generations: false,
        ..SafetyRules::ALL
    };
    assert_violates(
        "no doubt",
        SAFETY_PROPERTY,
        Scenario {
            rules,
            ..quick_restart_scenario()
        },
    );
}

#[test]
fn members_that_leave_never_leave_more_than_the_limit() {
    assert_properties_hold(
        "leave",
        &Scenario {
            departures_max: 1,
            ticks_max: 7,
            window_ticks: 3,
            ..Scenario::default()
        },
    );
    assert_properties_hold(
        "leave, lazy",
        &Scenario {
            departures_max: 1,
            allows_mid_window_shares: true,
            ..Scenario::default()
        },
    );
}

#[test]
fn a_joiner_never_adds_more_than_the_limit() {
    assert_properties_hold("join", &join_scenario());
    assert_properties_hold(
        "join, leave",
        &Scenario {
            departures_max: 1,
            delivers_newest_only: true,
            ..join_scenario()
        },
    );
    assert_properties_hold(
        "join, lazy",
        &Scenario {
            allows_mid_window_shares: true,
            delivers_newest_only: true,
            ..join_scenario()
        },
    );
}

#[test]
fn a_restart_never_adds_more_than_the_limit() {
    assert_properties_hold(
        "restart",
        &Scenario {
            ticks_max: 6,
            ..restart_scenario()
        },
    );
    assert_properties_hold(
        "restart, leave",
        &Scenario {
            departures_max: 1,
            delivers_newest_only: true,
            ..restart_scenario()
        },
    );
    assert_properties_hold(
        "zombie",
        &Scenario {
            crashes_max: 0,
            allows_overlapping_incarnations: true,
            delivers_newest_only: true,
            ..restart_scenario()
        },
    );
}

#[test]
fn founders_never_begin_with_more_than_the_limit() {
    assert_properties_hold("founding", &bootstrap_scenario());
    assert_properties_hold(
        "founding of three",
        &Scenario {
            replica_node_names: vec!['a', 'b', 'c'],
            delivers_newest_only: true,
            clock_skew_ticks: 0,
            ..bootstrap_scenario()
        },
    );
    let alone = Scenario {
        replica_node_names: vec!['a', 'a'],
        min_roster: 1,
        crashes_max: 1,
        share_holders_min: 1,
        ..bootstrap_scenario()
    };
    assert_properties_hold(
        "founder of one, restart",
        &Scenario {
            ticks_max: 7,
            window_ticks: 3,
            ..alone
        },
    );
}

#[test]
fn forgetting_a_crashed_member_never_adds_more_than_the_limit() {
    let forget = Scenario {
        crashes_max: 1,
        forced_removals_max: 1,
        delivers_newest_only: true,
        ..join_scenario()
    };
    assert_properties_hold(
        "forget",
        &Scenario {
            clock_skew_ticks: 0,
            share_holders_min: 2,
            ..forget
        },
    );
}

#[test]
fn larger_clusters_never_exceed_the_limit() {
    let four = Scenario {
        replica_node_names: vec!['a', 'b', 'c', 'd'],
        min_roster: 3,
        ticks_max: 6,
        ..Scenario::default()
    };
    let walk = |name, scenario: Scenario| run_random_walks(name, &scenario, |_| {});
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
            allows_mid_window_shares: true,
            ..four.clone()
        },
    );
    let restarts = Scenario {
        replica_node_names: vec!['a', 'b', 'a', 'b'],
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
        initial_member_count: 0,
        allows_boot_without_peers: true,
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
        run_random_walks(name, &scenario, |state| {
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
            ..join_scenario()
        },
    );
    heals("restart, heal", restart_scenario());
    heals(
        "joint restart, heal",
        joint_restart_scenario(RosterConfig::ALL_NODES),
    );
    heals(
        "founding, heal",
        Scenario {
            replica_node_names: vec!['a', 'b', 'c'],
            ..bootstrap_scenario()
        },
    );
}

#[test]
fn without_from_a_joiner_counts_in_a_window_that_did_not_count_it() {
    let rules = SafetyRules {
        require_listing_before_window: false,
        ..SafetyRules::ALL
    };
    assert_violates(
        "no from",
        SAFETY_PROPERTY,
        Scenario {
            rules,
            ..join_scenario()
        },
    );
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
        wait_skew_after_boot: false,
        ..SafetyRules::ALL
    };
    let alone = Scenario {
        replica_node_names: vec!['a', 'a'],
        min_roster: 1,
        crashes_max: 1,
        ..bootstrap_scenario()
    };
    assert_violates("no + S", SAFETY_PROPERTY, Scenario { rules, ..alone });
}

#[test]
fn without_gathering_two_founders_each_take_the_whole() {
    let rules = SafetyRules {
        require_min_roster: false,
        ..SafetyRules::ALL
    };
    assert_violates(
        "no gathering",
        SAFETY_PROPERTY,
        Scenario {
            rules,
            ..bootstrap_scenario()
        },
    );
}

#[test]
fn without_its_own_mark_a_leaver_takes_what_others_share() {
    let rules = SafetyRules {
        stop_shares_on_leave: false,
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
