//! The findings about the nodes of a cluster, their clocks and their sync modes.

use std::time::Duration;

use cluster_tests::remedies::Case;
use cluster_tests::remedies::Step::{
    self, AvoidFullHour, AwaitFinding, AwaitHealthy, AwaitWindow, Clock, Edit, Kill, Linger, Partition,
    Restart, Send, Start, Stop, Terminate, Weir,
};

use super::{A, B, BOTH};

const TWO: Case = Case {
    nodes: 2,
    config: "sync: {mode: gossip}\nrules: [{name: r, by: all, windows: 10/hour}]",
    ..Case::ONE
};
/// Three nodes in bounded mode, of which `c` has crashed.
const CRASHED_MEMBER: Case = Case {
    nodes: 3,
    config: "sync: {mode: bounded}\nrules: [{name: r, by: all, windows: 10/2s}]",
    provoke: &[AwaitHealthy, AwaitWindow(2), Kill(2)],
    ..Case::ONE
};
/// Membership lists a lost node for ten minutes.
const TWELVE_MINUTES: Duration = Duration::from_secs(720);
/// Nodes gossip about a crash for as long as the finding has a duration, so a node that restarts earlier may learn of it again.
const AWAIT_OLD_CRASH: Step = AwaitFinding("has been unreachable: ");
const RETIRE: &str = "from `cluster.seeds` and restart";
/// Two nodes that admit twice the limit during a partition.
const EXCEEDED: Case = Case {
    code: "limit-exceeded",
    urgency: "soon",
    config: "sync: {confirmation_wait: 0s}\nrules: [{name: r, by: all, windows: 4/20s}]",
    provoke: &[
        AwaitHealthy,
        AwaitWindow(20),
        Partition(B),
        Send(BOTH, 4, ""),
        Partition(&[]),
    ],
    ..TWO
};

cases!({
    a_crashed_node_is_started: Case {
        code: "node-silent",
        provoke: &[AwaitHealthy, Kill(1)],
        says: &["start it"],
        remedy: &[Start(1)],
        ..TWO
    },
    a_clock_is_synchronized: Case {
        code: "clocks-differ",
        urgency: "soon",
        provoke: &[AwaitHealthy, Clock(1, 3)],
        says: &["synchronize both clocks"],
        remedy: &[Clock(1, 0)],
        ..TWO
    },
    a_node_in_local_mode_is_switched_at_runtime: Case {
        code: "modes-differ",
        prepare: &[Edit(B, "gossip", "local")],
        says: &["run `weir mode MODE`"],
        remedy: &[Weir("mode gossip")],
        leaves: &["mode-overridden"],
        ..TWO
    },
    a_node_in_bounded_mode_gets_the_mode_of_its_peer: Case {
        code: "modes-differ",
        urgency: "soon",
        prepare: &[Edit(B, "gossip", "bounded")],
        says: &["the same `sync.mode` and restart"],
        remedy: &[Edit(B, "bounded", "gossip"), Restart(B)],
        ..TWO
    },
    a_switch_to_bounded_mode_completes_with_the_window: Case {
        code: "modes-differ",
        urgency: "note",
        nodes: 1,
        prepare: &[AvoidFullHour],
        provoke: &[Weir("mode bounded")],
        says: &["no action needed"],
        remedy: &[Linger(7_200)],
        leaves: &["mode-overridden"],
        ..TWO
    },
    a_runtime_mode_is_reverted: Case {
        code: "mode-overridden",
        urgency: "soon",
        provoke: &[AwaitHealthy, Weir("mode local")],
        says: &["revert with `weir mode gossip`"],
        remedy: &[Weir("mode gossip")],
        ..TWO
    },
    a_runtime_mode_is_configured: Case {
        code: "mode-overridden",
        urgency: "soon",
        provoke: &[AwaitHealthy, Weir("mode local")],
        says: &["set `sync.mode: local` on all nodes and restart them"],
        remedy: &[Edit(BOTH, "gossip", "local"), Restart(BOTH)],
        ..TWO
    },
    a_suspended_guarantee_ends_with_the_window: Case {
        code: "guarantee-suspended",
        urgency: "note",
        config: "sync: {mode: bounded}\nrules: [{name: r, by: all, windows: 10/hour}]",
        prepare: &[AvoidFullHour],
        provoke: &[Weir("mode gossip --now")],
        says: &["clears when those windows end"],
        remedy: &[Linger(7_200)],
        leaves: &["mode-overridden"],
        ..Case::ONE
    },
    a_different_skew_is_corrected_by_a_restart: Case {
        code: "configuration-differs",
        config: "bounded: {skew: 1s}",
        prepare: &[Edit(B, "1s", "2s")],
        says: &["restart for flags, environment variables and `bounded.skew`"],
        remedy: &[Edit(B, "2s", "1s"), Restart(B)],
        ..TWO
    },
} slow: {
    a_partition_is_ended: Case {
        code: "node-silent",
        provoke: &[AwaitHealthy, Partition(B)],
        says: &["allow UDP traffic"],
        remedy: &[Partition(&[])],
        ..TWO
    },
    a_decommissioned_node_is_removed_from_the_seeds: Case {
        code: "node-silent",
        nodes: 3,
        provoke: &[AwaitHealthy, Kill(2), AWAIT_OLD_CRASH],
        says: &[RETIRE, "clears within 10 minutes"],
        remedy: &[Edit(BOTH, ", $GOSSIP_C", ""), Restart(BOTH)],
        deadline: TWELVE_MINUTES,
        ..TWO
    },
    a_decommissioned_member_is_forgotten: Case {
        code: "node-silent",
        says: &["run `weir roster forget c`"],
        remedy: &[Weir("roster forget c")],
        leaves: &["node-given-up"],
        ..CRASHED_MEMBER
    },
    a_missing_member_is_started: Case {
        code: "member-missing",
        says: &["start them"],
        remedy: &[Start(2)],
        ..CRASHED_MEMBER
    },
    a_missing_member_is_forgotten: Case {
        code: "member-missing",
        says: &["`weir roster forget NODE`"],
        remedy: &[Weir("roster forget c")],
        leaves: &["node-given-up"],
        ..CRASHED_MEMBER
    },
    a_forgotten_member_is_removed_from_the_seeds: Case {
        code: "node-given-up",
        urgency: "note",
        provoke: &[AwaitHealthy, AwaitWindow(2), Kill(2), AWAIT_OLD_CRASH, Weir("roster forget c")],
        says: &[RETIRE, "clears within 10 minutes"],
        remedy: &[Edit(BOTH, ", $GOSSIP_C", ""), Restart(BOTH)],
        deadline: TWELVE_MINUTES,
        ..CRASHED_MEMBER
    },
    a_spare_seed_is_removed: Case {
        code: "seed-silent",
        urgency: "note",
        prepare: &[Edit(BOTH, "seeds: [", "seeds: [$UNUSED, ")],
        says: &["this note stays until you remove it", RETIRE],
        remedy: &[Edit(BOTH, "$UNUSED, ", ""), Restart(BOTH)],
        ..TWO
    },
    a_smaller_cluster_gets_a_lower_minimum_and_fewer_seeds: Case {
        code: "seed-silent",
        prepare: &[Edit(BOTH, "seeds: [", "seeds: [$UNUSED, "), Edit(BOTH, "mode: gossip", "min_replicas: 3")],
        says: &["lower `sync.min_replicas`", RETIRE],
        remedy: &[Edit(BOTH, "$UNUSED, ", ""), Edit(BOTH, "replicas: 3", "replicas: 2"), Restart(BOTH)],
        ..TWO
    },
    the_seed_of_a_lost_member_is_removed: Case {
        code: "seed-silent",
        nodes: 3,
        provoke: &[AwaitHealthy, Kill(2)],
        says: &["if it is decommissioned", RETIRE],
        remedy: &[Edit(BOTH, ", $GOSSIP_C", ""), Restart(BOTH)],
        deadline: TWELVE_MINUTES,
        ..TWO
    },
    a_single_node_stops_expecting_peers: Case {
        code: "alone",
        config: "sync: {min_replicas: 3}",
        says: &["for a single node, remove `sync.min_replicas`"],
        remedy: &[Edit(A, "sync: {min_replicas: 3}", ""), Restart(A)],
        ..Case::ONE
    },
    a_node_that_waits_for_peers_becomes_ready: Case {
        code: "node-not-ready",
        urgency: "soon",
        provoke: &[Stop(1), Stop(0), Edit(A, "{seeds", "{join_grace: 10s, seeds"), Start(0)],
        says: &["wait a few seconds"],
        leaves: &["alone"],
        ..TWO
    },
    a_stopping_node_leaves: Case {
        code: "node-stopping",
        urgency: "note",
        config: "proxy: {drain_delay: 10s}\ncluster: {seeds: [$GOSSIP_A]}",
        provoke: &[AwaitHealthy, Terminate(1)],
        says: &["no action needed"],
        ..TWO
    },
    an_excess_from_a_partition_clears_after_the_next_window: Case {
        says: &["check for network partitions", "clears after the next window"],
        ..EXCEEDED
    },
    an_excess_from_before_a_switch_to_bounded_mode_needs_no_action: Case {
        provoke: &[
            AwaitHealthy, AwaitWindow(20), Partition(B), Send(BOTH, 4, ""), Partition(&[]),
            AwaitFinding("limit-exceeded"), Weir("mode bounded"),
        ],
        says: &["no action needed", "clears after the next window"],
        leaves: &["mode-overridden"],
        ..EXCEEDED
    },
    bounded_mode_stops_failing_open: Case {
        config: "sync: {mode: bounded}\nbounded: {min_roster: 3, when_without_share: local}\n\
                 rules: [{name: r, by: all, windows: 4/5s}]",
        provoke: &[],
        traffic: &[Send(BOTH, 4, "")],
        says: &["`when_without_share` and `overflow` are `deny`", "`bounded.min_roster` is `all`", "restart"],
        // The new processes still audit the last windows of the old settings, one window after each has ended.
        remedy: &[
            Edit(BOTH, "3, when_without_share: local", "all"), Restart(BOTH),
            AwaitWindow(5), AwaitWindow(5), AwaitWindow(5),
        ],
        ..EXCEEDED
    },
});
