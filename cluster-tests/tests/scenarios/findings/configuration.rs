//! The findings about reloads, files, runtime changes and rules that do not work as written.

use std::time::Duration;

use cluster_tests::remedies::Case;
use cluster_tests::remedies::Step::{
    Call, Edit, KeepAppending, Linger, Reload, Remove, Respond, Restart, Send, Start, Stop, Variable, Weir,
    Write,
};
use rcgen::{CertificateParams, KeyPair};

use super::{A, FIVE_MINUTES};

const RULE: Case = Case {
    config: "rules: [{name: r, by: ip, windows: 10/hour}]",
    ..Case::ONE
};
const REFUSED: Case = Case {
    code: "reload-refused",
    urgency: "soon",
    ..RULE
};
const NEEDS_RESTART: Case = Case {
    provoke: &[Edit(A, "rules:", "limits: {max_keys: 4096}\nrules:"), Reload(A)],
    ..REFUSED
};
const CLIENT_LIMIT: Case = Case {
    code: "client-limits-not-enforced",
    provoke: &[
        Weir("limits set r 5/hour --client 192.0.2.7"),
        Edit(A, "hour", "minute"),
        Reload(A),
    ],
    ..RULE
};
/// A rate limit service at `$UNUSED`.
const CHECKS: Case = Case {
    config: "ratelimit: {listen: $UNUSED, token: a-token-for-this-test}\n\
             rules: [{name: r, by: 'header:x-key', windows: 1000/hour}]",
    traffic: &[Call("v1/check?rule=r&key=a")],
    ..Case::ONE
};
const CERTIFICATE: Case = Case {
    urgency: "soon",
    config: "listen: [$LISTEN, {address: $UNUSED, tls: {certificates: [{cert: $DIR/site.pem, key: $DIR/site.pem}]}}]",
    remedy: &[Write("site.pem", || certificate_and_key(0))],
    ..Case::ONE
};

/// Returns a certificate that is valid for 90 days, and was issued `age` days ago.
fn certificate_and_key(age: u32) -> String {
    const DAY: Duration = Duration::from_secs(86_400);
    let key = KeyPair::generate().expect("a key can be generated");
    let mut params = CertificateParams::new(["localhost".to_owned()]).expect("a valid name");
    let now = Duration::from_millis(cluster_tests::host::clock::now_unix_ms());
    params.not_before = rcgen::date_time_ymd(1970, 1, 1) + now - DAY * age;
    params.not_after = params.not_before + DAY * 90;
    params.self_signed(&key).expect("it can be signed").pem() + &key.serialize_pem()
}

cases!({
    an_invalid_file_is_fixed: Case {
        provoke: &[Edit(A, "windows", "widows"), Reload(A)],
        says: &["fix the configuration and reload"],
        remedy: &[Edit(A, "widows", "windows"), Reload(A)],
        ..REFUSED
    },
    a_change_that_needs_a_restart_gets_one: Case {
        says: &["restart the node to apply the file"],
        remedy: &[Restart(A)],
        ..NEEDS_RESTART
    },
    a_change_that_needs_a_restart_is_undone: Case {
        says: &["undo that change and reload"],
        remedy: &[Edit(A, "limits: {max_keys: 4096}", ""), Reload(A)],
        ..NEEDS_RESTART
    },
    a_listener_at_an_address_in_use_is_moved: Case {
        provoke: &[Edit(A, "[$LISTEN]", "[$LISTEN, $BACKEND]"), Reload(A)],
        says: &["change `listen`, and reload"],
        remedy: &[Edit(A, ", $BACKEND]", ", $UNUSED]"), Reload(A)],
        ..REFUSED
    },
    a_runtime_change_that_conflicts_with_the_file_is_removed: Case {
        provoke: &[Weir("limits set r 2/hour"), Edit(A, "by: ip", "by: ip, hits: 5"), Reload(A)],
        says: &["run `weir limits unset RULE`, and reload"],
        remedy: &[Weir("limits unset r"), Reload(A)],
        ..REFUSED
    },
    a_rule_that_bounded_mode_cannot_enforce_gets_its_own_mode: Case {
        provoke: &[Weir("mode bounded"), Edit(A, "by: ip", "by: ip, concurrent: 5"), Reload(A)],
        says: &["fix the configuration and reload"],
        remedy: &[Edit(A, "by: ip", "by: ip, mode: gossip"), Reload(A)],
        leaves: &["mode-overridden"],
        ..REFUSED
    },
    an_evadable_rule_is_fixed: Case {
        code: "rule-evadable",
        urgency: "note",
        provoke: &[Edit(A, "by: ip", "by: ip, exempt: 'header:x-real-ip=10.0.0.1'"), Reload(A)],
        says: &["apply its remedies, and reload"],
        remedy: &[Edit(A, "header:x-real-ip=", ""), Reload(A)],
        ..RULE
    },
    a_limit_that_forward_auth_cannot_enforce_is_removed: Case {
        code: "forward-auth-incomplete",
        urgency: "soon",
        config: "listen: [{address: $LISTEN, forward_auth: true}]\nproxy: {trusted_proxies: 127.0.0.1}\n\
                 rules: [{name: r, by: ip, windows: 10/hour, concurrent: 5}]",
        says: &["apply its remedies, and reload"],
        remedy: &[Edit(A, ", concurrent: 5", ""), Reload(A)],
        ..Case::ONE
    },
    a_permanent_runtime_change_is_copied_into_the_file: Case {
        code: "limits-changed",
        urgency: "note",
        provoke: &[Weir("limits set r 20/hour")],
        says: &["into the configuration and reload, then run `weir limits unset RULE`"],
        remedy: &[Edit(A, "10/hour", "20/hour"), Reload(A), Weir("limits unset r")],
        ..RULE
    },
    a_temporary_runtime_change_expires: Case {
        code: "limits-changed",
        urgency: "note",
        provoke: &[Weir("limits set r 20/hour --for 5m")],
        says: &["expires automatically"],
        remedy: &[Linger(FIVE_MINUTES)],
        ..RULE
    },
    a_client_limit_without_effect_is_removed: Case {
        says: &["`weir limits unset RULE --client CLIENT`"],
        remedy: &[Weir("limits unset r --client 192.0.2.7")],
        ..CLIENT_LIMIT
    },
    a_client_limit_without_effect_is_set_again: Case {
        says: &["set them again with one of its periods"],
        remedy: &[Weir("limits set r 5/minute --client 192.0.2.7")],
        ..CLIENT_LIMIT
    },
    a_client_limit_of_a_bounded_rule_is_removed: Case {
        provoke: &[Weir("limits set r 5/hour --client 192.0.2.7"), Edit(A, "by: ip", "by: ip, mode: bounded"), Reload(A)],
        says: &["`weir limits unset RULE --client CLIENT`"],
        remedy: &[Weir("limits unset r --client 192.0.2.7")],
        ..CLIENT_LIMIT
    },
    a_configured_concurrency_limit_that_checks_ignore_is_removed: Case {
        code: "concurrency-not-enforced",
        prepare: &[Edit(A, "name: r,", "name: r, concurrent: 5,")],
        says: &["remove `concurrent` from the rule and reload"],
        remedy: &[Edit(A, " concurrent: 5,", ""), Reload(A)],
        ..CHECKS
    },
    a_runtime_concurrency_limit_that_checks_ignore_is_removed: Case {
        code: "concurrency-not-enforced",
        provoke: &[Weir("limits set r 1000/hour 5+concurrent")],
        says: &["run `weir limits unset RULE` if it was set at runtime"],
        remedy: &[Weir("limits unset r")],
        ..CHECKS
    },
    checks_without_a_key_are_skipped: Case {
        code: "check-without-key",
        traffic: &[Call("v1/check?rule=r")],
        says: &["set the rule's `missing` to `skip`", "clears 5 minutes after"],
        remedy: &[Edit(A, "name: r,", "name: r, missing: skip,"), Reload(A), Linger(FIVE_MINUTES)],
        ..CHECKS
    },
    checks_get_the_address_that_a_denylist_needs: Case {
        code: "check-incomplete",
        urgency: "soon",
        prepare: &[Edit(A, "name: r,", "name: r, deny: 10.0.0.0/8,")],
        provoke: &[Call("v1/check?rule=r&key=a")],
        traffic: &[Call("v1/check?rule=r&key=a&ip=192.0.2.7")],
        says: &["send `ip`", "clears 5 minutes after"],
        remedy: &[Linger(FIVE_MINUTES)],
        ..CHECKS
    },
    an_upstream_sends_a_readable_cost: Case {
        code: "cost-unreadable",
        urgency: "soon",
        config: "rules: [{name: r, by: all, windows: 9999/hour, hits: {response_header: x-cost}}]",
        prepare: &[Respond(200, "x-cost: many\r\n", "")],
        traffic: &[Send(A, 1, "")],
        says: &["send a whole number in `hits.response_header`", "clears 5 minutes after"],
        remedy: &[Respond(200, "x-cost: 2\r\n", ""), Linger(FIVE_MINUTES)],
        ..Case::ONE
    },
    a_model_gets_a_price: Case {
        code: "price-missing",
        urgency: "soon",
        config: "rules: [{name: r, by: all, windows: $200/hour, \
                 hits: {usage: cost, all: $0.05, prices: {old: {input: 1, output: 1}}}}]",
        prepare: &[Respond(
            200,
            "content-type: application/json\r\n",
            r#"{"model": "new", "usage": {"prompt_tokens": 1, "completion_tokens": 1}}"#,
        )],
        traffic: &[Send(A, 1, "")],
        says: &["add the model to `hits.prices`", "clears 5 minutes after"],
        remedy: &[Edit(A, "old:", "new: {input: 2, output: 2}, old:"), Reload(A), Linger(FIVE_MINUTES)],
        ..Case::ONE
    },
    a_damaged_snapshot_is_removed: Case {
        code: "snapshot-unreadable",
        urgency: "soon",
        config: "limits: {snapshot: {path: $DIR/counts, interval: 1s}}\nrules: [{name: r, by: ip, windows: 10/day}]",
        provoke: &[Stop(0), Write("counts", || "damaged".to_owned()), Start(0)],
        says: &["remove the `*.unreadable-*` files"],
        remedy: &[Remove(".unreadable-")],
        ..Case::ONE
    },
    a_wrong_identity_secret_is_corrected: Case {
        code: "snapshot-unreadable",
        urgency: "soon",
        config: "limits: {snapshot: {path: $DIR/counts, interval: 1s}}\nrules: [{name: r, by: ip, windows: 9999/day}]",
        provoke: &[Send(A, 1, ""), Variable(A, "WEIR_IDENTITY_SECRET", Some("$KEY")), Restart(A)],
        traffic: &[Send(A, 1, "")],
        says: &["correct it and restart", "after that", "remove the `*.unreadable-*` files"],
        remedy: &[Variable(A, "WEIR_IDENTITY_SECRET", None), Restart(A), Remove(".unreadable-")],
        ..Case::ONE
    },
    the_directory_of_snapshots_is_restored: Case {
        code: "snapshot-write-failed",
        urgency: "soon",
        config: "limits: {snapshot: {path: $DIR/state/counts, interval: 1s}}\nrules: [{name: r, by: ip, windows: 9999/day}]",
        prepare: &[Write("state/other", String::new)],
        provoke: &[Remove("state")],
        traffic: &[Send(A, 1, "")],
        says: &["the directory of `limits.snapshot.path`", "clears with the next write"],
        remedy: &[Write("state/other", String::new)],
        ..Case::ONE
    },
} slow: {
    a_file_that_keeps_changing_is_replaced: Case {
        prepare: &[Edit(A, "rules:", "reload: {interval: 1s}\nrules:")],
        provoke: &[KeepAppending],
        says: &["write a new file and rename it"],
        remedy: &[Edit(A, "10/hour", "20/hour")],
        ..REFUSED
    },
    a_damaged_certificate_is_fixed: Case {
        code: "certificate-refused",
        prepare: &[Write("site.pem", || certificate_and_key(0))],
        provoke: &[Write("site.pem", || "damaged".to_owned())],
        says: &["fix the files; they are reloaded without a restart"],
        ..CERTIFICATE
    },
    an_expiring_certificate_is_replaced: Case {
        code: "certificate-ends",
        prepare: &[Write("site.pem", || certificate_and_key(85))],
        says: &["replace the file", "without a restart"],
        ..CERTIFICATE
    },
    an_expired_certificate_is_replaced: Case {
        code: "certificate-ends",
        urgency: "now",
        prepare: &[Write("site.pem", || certificate_and_key(95))],
        says: &["replace the file", "without a restart"],
        ..CERTIFICATE
    },
});
