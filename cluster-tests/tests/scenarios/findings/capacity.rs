//! The findings about counters, connections and memory that a node has no room for.

use cluster_tests::remedies::Case;
use cluster_tests::remedies::Step::{Edit, Hold, Linger, Reload, Restart, Send};

use super::{A, FIVE_MINUTES};

/// The smallest table, and more clients than it holds. Each path is a client.
const SMALL_TABLE: Case = Case {
    config: "limits: {max_keys: 1024}\nroutes: [{name: all, respond: {status: 200}}]\n\
             rules: [{name: r, by: path, windows: 1/hour}]",
    traffic: &[Send(A, 1_200, "")],
    says: &["raise `limits.max_keys` and the memory limit on all nodes, and restart them"],
    remedy: &[Edit(A, "max_keys: 1024", "max_keys: 65536"), Restart(A)],
    ..Case::ONE
};
const OVERSIZED_TABLE: Case = Case {
    code: "table-exceeds-memory",
    urgency: "soon",
    config: "limits: {max_keys: 1000000}\nproxy: {memory_bytes_max: 268435456}",
    ..Case::ONE
};

cases!({
    a_full_table_is_enlarged: Case {
        code: "table-full",
        ..SMALL_TABLE
    },
    a_table_without_room_for_bans_is_enlarged: Case {
        code: "bans-dropped",
        prepare: &[Edit(A, "1/hour", "1/hour, ban: {after: 1/hour, for: 1h}")],
        traffic: &[Send(A, 300, ""), Send(A, 300, "")],
        ..SMALL_TABLE
    },
    a_table_without_room_for_buckets_is_enlarged: Case {
        code: "buckets-dropped",
        prepare: &[Edit(A, "windows: 1/hour", "rate: 1/hour, burst: 2")],
        ..SMALL_TABLE
    },
    a_table_without_room_for_bounded_counters_is_enlarged: Case {
        code: "keys-overflow",
        prepare: &[Edit(A, "1/hour", "1/hour, mode: bounded")],
        ..SMALL_TABLE
    },
    an_oversized_table_gets_the_suggested_size: Case {
        says: &["set `limits.max_keys` to 262144", "and restart"],
        remedy: &[Edit(A, "1000000", "262144"), Restart(A)],
        ..OVERSIZED_TABLE
    },
    an_oversized_table_gets_a_larger_budget: Case {
        says: &["`proxy.memory_bytes_max`", "and reload"],
        remedy: &[Edit(A, "268435456", "1073741824"), Reload(A)],
        ..OVERSIZED_TABLE
    },
    the_connection_limit_is_raised: Case {
        code: "connections-full",
        config: "proxy: {connections_max: 2}",
        traffic: &[Hold(4, 1)],
        says: &["raise `proxy.connections_max` and restart"],
        remedy: &[Edit(A, "max: 2", "max: 100"), Restart(A)],
        ..Case::ONE
    },
} slow: {
    a_table_that_merges_counts_is_enlarged: Case {
        code: "counts-merged",
        traffic: &[Send(A, 20_000, "")],
        ..SMALL_TABLE
    },
    the_memory_budget_is_raised: Case {
        code: "memory-pressure",
        config: "limits: {max_keys: 1024}\nproxy: {memory_bytes_max: 16777216}",
        traffic: &[Hold(600, 30_000)],
        says: &["`proxy.memory_bytes_max`", "clears 5 minutes after"],
        remedy: &[Edit(A, "16777216", "1073741824"), Reload(A), Linger(FIVE_MINUTES)],
        ..Case::ONE
    },
});
