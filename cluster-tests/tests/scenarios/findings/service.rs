//! The findings that only `weir ratelimit` has.

use cluster_tests::remedies::Case;
use cluster_tests::remedies::Step::{self, Edit, Linger, Post, Restart, Variable, Weir};

use super::{A, B, BOTH, FIVE_MINUTES};

const REPLICA: Case = Case {
    is_ratelimit_service: true,
    config: "domain: edge\ndescriptors: [{key: user, rate_limit: {unit: hour, requests_per_unit: 5}}]",
    ..Case::ONE
};
/// Makes node `b` the Service through which replicas find each other.
const DISCOVER: Step = Variable(BOTH, "WEIR_PEER_SERVICE", Some("$LISTEN_B"));
/// Calls that charge a billion hits, and refund them.
const CHARGE_AND_REFUND: &[&str] = &[
    r#"{"domain": "edge", "descriptors": [{"entries": [{"key": "user", "value": "a"}], "hitsAddend": 1000000000}]}"#,
    r#"{"domain": "edge", "descriptors": [{"entries": [{"key": "user", "value": "a"}], "hitsAddend": 1000000000,
        "isNegativeHits": true}]}"#,
];

cases!({
    gossip_gets_a_key: Case {
        code: "gossip-unencrypted",
        urgency: "soon",
        prepare: &[Variable(A, "WEIR_GOSSIP_KEY", None)],
        says: &["set WEIR_GOSSIP_KEY"],
        remedy: &[Variable(A, "WEIR_GOSSIP_KEY", Some("$KEY")), Restart(A)],
        ..REPLICA
    },
    a_misplaced_key_is_corrected: Case {
        code: "ineffective-keys",
        urgency: "soon",
        prepare: &[Edit(A, "domain: edge", "domain: edge\nshadow_mode: true")],
        says: &["correct the files"],
        remedy: &[Edit(A, "\nshadow_mode: true", "")],
        ..REPLICA
    },
    an_invalid_file_of_the_service_is_fixed: Case {
        code: "reload-refused",
        urgency: "soon",
        provoke: &[Edit(A, "unit: hour", "unit: fortnight")],
        says: &["fix the configuration"],
        remedy: &[Edit(A, "unit: fortnight", "unit: hour")],
        ..REPLICA
    },
} slow: {
    a_client_with_a_saturated_count_is_reset: Case {
        code: "count-saturated",
        prepare: &[
            Variable(A, "PORT", Some("$UNUSED_PORT")),
            Edit(A, "hour, requests_per_unit: 5", "year, requests_per_unit: 4000000000"),
        ],
        provoke: &[Post(1_100, CHARGE_AND_REFUND)],
        traffic: &[Post(2, CHARGE_AND_REFUND)],
        says: &["reset the client with `weir limits reset`", "clears 5 minutes after"],
        remedy: &[Weir("limits reset edge/user user=a"), Linger(FIVE_MINUTES)],
        ..REPLICA
    },
    replicas_get_the_same_key: Case {
        code: "gossip-key-differs",
        nodes: 2,
        prepare: &[DISCOVER, Variable(B, "WEIR_GOSSIP_KEY", Some("$OTHER_KEY"))],
        says: &["set WEIR_GOSSIP_KEY"],
        remedy: &[Variable(B, "WEIR_GOSSIP_KEY", Some("$KEY")), Restart(B)],
        ..REPLICA
    },
    replicas_get_the_same_cluster_id: Case {
        code: "peer-unreachable",
        nodes: 2,
        prepare: &[DISCOVER, Variable(B, "WEIR_CLUSTER_ID", Some("other"))],
        says: &["the same WEIR_CLUSTER_ID"],
        remedy: &[Variable(B, "WEIR_CLUSTER_ID", None), Restart(B)],
        ..REPLICA
    },
    replicas_get_their_service: Case {
        code: "peer-service-not-found",
        nodes: 2,
        prepare: &[Variable(BOTH, "WEIR_PEER_SERVICE", Some("$UNUSED"))],
        says: &["set WEIR_PEER_SERVICE=NAME:PORT"],
        remedy: &[DISCOVER, Restart(BOTH)],
        ..REPLICA
    },
    a_single_replica_turns_discovery_off: Case {
        code: "peer-service-not-found",
        prepare: &[Variable(A, "WEIR_PEER_SERVICE", Some("$UNUSED"))],
        says: &["set WEIR_PEER_SERVICE=off"],
        remedy: &[Variable(A, "WEIR_PEER_SERVICE", Some("off")), Restart(A)],
        ..REPLICA
    },
});
