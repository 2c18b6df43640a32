//! The findings about the proxies in front of a node, and the services behind it.

use cluster_tests::remedies::Case;
use cluster_tests::remedies::Step::{
    self, AwaitFinding, AwaitLog, DelayResponses, Edit, Linger, Reload, Respond, Send,
};

use super::{A, FIVE_MINUTES};

const FAILING: Case = Case {
    code: "upstream-fails",
    traffic: &[Send(A, 3, "")],
    ..Case::ONE
};
const UNHEALTHY: Case = Case {
    code: "upstream-down",
    config: "upstreams: [{name: app, targets: 'http://$BACKEND', health: {path: /, interval: 50ms, statuses: 200}}]",
    ..Case::ONE
};
const TRUSTED_PROXY: Case = Case {
    code: "client-ip-unusable",
    urgency: "soon",
    config: "proxy: {trusted_proxies: 127.0.0.1}\nrules: [{name: r, by: ip, windows: 10/hour}]",
    ..Case::ONE
};
const FORWARDED: Step = Send(A, 8, "x-forwarded-for: 192.0.2.7\r\n");
const WITH_OTHER_HEADER: Step = Send(A, 8, "x-real-ip: 192.0.2.7\r\n");
const ISSUER: Case = Case {
    config: "all_routes: {auth: {from: jwt}}\n\
             consumers: [{name: app, tokens: [{issuer: 'https://id.test/', audience: app, jwks: 'http://$BACKEND/keys'}]}]",
    remedy: &[SERVE_KEYS],
    ..Case::ONE
};
/// The key is that of RFC 8037, appendix A.2.
const SERVE_KEYS: Step = Respond(
    200,
    "",
    r#"{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"a","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}"#,
);
/// A token of that issuer with the key ID `b`, which makes a node fetch the keys again.
const UNKNOWN_KEY: &str = "authorization: Bearer eyJhbGciOiJFZERTQSIsImtpZCI6ImIifQ.\
    eyJpc3MiOiJodHRwczovL2lkLnRlc3QvIiwiYXVkIjoiYXBwIn0.\
    AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\r\n";

cases!({
    a_wrong_target_is_corrected: Case {
        prepare: &[Edit(A, "$BACKEND", "$UNUSED")],
        says: &["correct its `targets`", "and reload"],
        remedy: &[Edit(A, "$UNUSED", "$BACKEND"), Reload(A)],
        ..FAILING
    },
    a_target_without_tls_gets_the_right_scheme: Case {
        config: "upstreams: [{name: app, tls: {insecure_accept_any_certificate: true}, targets: 'https://$BACKEND'}]",
        says: &["the scheme of its `targets` and reload"],
        remedy: &[Edit(A, "tls: {insecure_accept_any_certificate: true}, targets: 'https", "targets: 'http"), Reload(A)],
        ..FAILING
    },
    a_slow_upstream_gets_a_longer_response_timeout: Case {
        prepare: &[Edit(A, "name: app", "name: app, response_timeout: 10ms"), DelayResponses(200)],
        says: &["raise the `response_timeout`"],
        remedy: &[Edit(A, "10ms", "1m"), Reload(A)],
        ..FAILING
    },
    a_slow_upstream_gets_a_longer_total_timeout: Case {
        prepare: &[Edit(A, "name: app", "name: app, total_timeout: 10ms"), DelayResponses(200)],
        says: &["raise the `total_timeout`"],
        remedy: &[Edit(A, "10ms", "1m"), Reload(A)],
        ..FAILING
    },
    an_authentication_service_is_repaired: Case {
        config: "routes: [{name: all, upstream: app, external_auth: {upstream: app}}]",
        prepare: &[Respond(500, "", "")],
        says: &["repair the service"],
        remedy: &[Respond(200, "", "")],
        ..FAILING
    },
    unhealthy_endpoints_are_restored: Case {
        prepare: &[Respond(503, "", "")],
        says: &["restore its endpoints"],
        remedy: &[Respond(200, "", "")],
        ..UNHEALTHY
    },
    a_wrong_health_check_is_corrected: Case {
        prepare: &[Respond(202, "", "")],
        says: &["correct its `health` check and reload"],
        remedy: &[Edit(A, "statuses: 200", "statuses: 202"), Reload(A)],
        ..UNHEALTHY
    },
    a_load_balancer_is_trusted_by_a_reload: Case {
        code: "proxy-not-trusted",
        prepare: &[Edit(A, "proxies: 127.0.0.1", "proxies: 10.0.0.1")],
        traffic: &[FORWARDED],
        says: &["`proxy.trusted_proxies` (--trusted-proxy) and reload"],
        remedy: &[Edit(A, "proxies: 10.0.0.1", "proxies: 127.0.0.1"), Reload(A)],
        ..TRUSTED_PROXY
    },
    the_header_of_a_trusted_proxy_is_named_by_a_reload: Case {
        traffic: &[WITH_OTHER_HEADER],
        says: &["`proxy.client_ip_header` and reload"],
        remedy: &[Edit(A, "proxy: {", "proxy: {client_ip_header: x-real-ip, "), Reload(A)],
        ..TRUSTED_PROXY
    },
    a_trusted_proxy_sends_the_client_address_and_another_reload_changes_nothing: Case {
        provoke: &[WITH_OTHER_HEADER, AwaitFinding("client-ip-unusable"), Edit(A, "10/hour", "20/hour"), Reload(A)],
        traffic: &[FORWARDED],
        says: &["set `X-Forwarded-For`, and this finding clears after 5 minutes"],
        remedy: &[Linger(FIVE_MINUTES)],
        ..TRUSTED_PROXY
    },
    an_issuer_that_never_answered_is_repaired: Case {
        code: "signing-keys-missing",
        prepare: &[Respond(503, "", "")],
        says: &["check the URL", "tries again within a minute"],
        ..ISSUER
    },
    an_authentication_service_with_expired_approvals_is_restored: Case {
        code: "auth-stale",
        urgency: "soon",
        config: "routes: [{name: all, upstream: app, external_auth: \
                 {upstream: app, cache: {headers: x-key, ttl: 1ms, stale_if_error: 1h}}}]",
        provoke: &[Send(A, 1, "x-key: a\r\n"), Respond(500, "", ""), Send(A, 20, "x-key: a\r\n")],
        traffic: &[Send(A, 1, "x-key: b\r\n")],
        says: &["restore the service", "clears 5 minutes after"],
        remedy: &[Respond(200, "", ""), Linger(FIVE_MINUTES)],
        ..Case::ONE
    },
} slow: {
    an_issuer_that_stopped_answering_is_repaired: Case {
        code: "signing-keys-stale",
        urgency: "soon",
        prepare: &[SERVE_KEYS],
        provoke: &[AwaitLog("fetched JWKS"), Respond(503, "", "")],
        traffic: &[Send(A, 1, UNKNOWN_KEY)],
        says: &["check the issuer", "tries again within a minute"],
        ..ISSUER
    },
});
