//! A field that affects requests is converted or reported, unless it has Kong's default.

use super::*;

/// Returns a file with `field` in the record called `place`.
fn kong_file(place: &str, field: &str) -> String {
    let template = "_format_version: '3.0'
services: [{name: s, url: 'https://pool', tls_verify: true, routes: [{name: r, paths: [/], <route>}], <service>}]
upstreams: [{name: pool, targets: [{target: 'a:1'}, {target: 'b:1', failover: false}], healthchecks: {
  active: {type: https, healthy: {interval: 1, <healthy>}, unhealthy: {interval: 1, timeouts: 1, tcp_failures: 1}, <active>},
  passive: {unhealthy: {timeouts: 1, tcp_failures: 1}, <passive>}, <checks>}, <upstream>}]
consumer_groups: [{name: g}, {name: g-limits}]
consumers:
- {id: a, username: member, groups: [{name: g}]}
- {id: b, username: by-acl, acls: [{group: g}]}
- {id: c, username: other, groups: [{name: g-limits}]}
plugins:
- {name: key-auth, config: {<key>}, <plugin>}
- {name: basic-auth, config: {<basic>}}
- {name: acl, config: {deny: [g], <acl>}}
- {name: cors, config: {<cors>}}
- {name: request-transformer, config: {add: {headers: ['x-role:writer']}}, <transformer>}
- {name: rate-limiting-advanced, config: {limit: [1], window_size: [1], window_type: fixed, <limit>}}";
    let filled = template.replace(&format!("<{place}>"), field);
    filled.split(['<', '>']).step_by(2).collect()
}

#[test]
fn a_field_is_reported_unless_it_has_its_default() {
    let table = "\
        plugin | condition | null | 'http.method == \"GET\"'
        plugin | ordering | {} | {before: {access: [acl]}}
        plugin | protocols | [grpc, grpcs, http, https] | [https]
        plugin | run_on | first | second
        key | identity_realms | [{id: null, region: null, scope: cp}] | [{id: x, scope: realm}]
        basic | realm | service | shop
        basic | brute_force_protection | {strategy: 'off', redis: {port: 6379}} | {strategy: memory}
        acl | hide_groups_header | No | true
        acl | always_use_authenticated_groups | false | true
        cors | allow_origin_absent | true | false
        limit | retry_after_jitter_max | 0.0 | 5
        limit | counter_key | consumer.id | consumer.custom_id
        limit | custom_key | null | a
        limit | enforce_consumer_groups | false, consumer_groups: [g] | true, consumer_groups: [g]
        plugin | expressions | {custom_key: null, limit: []} | {limit: [principal.metadata.limit]}
        route | path_handling | v0 | v1
        service | write_timeout | 60000 | 5
        service | ca_certificates | [] | [x]
        service | tls_sans | {dnsnames: null} | {dnsnames: [a]}
        service | tls_verify_depth | null | 0
        upstream | client_certificate | null | {id: x}
        upstream | use_srv_name | false | true
        upstream | hash_on_cookie_path | / | /a
        upstream | algorithm | round-robin, sticky_sessions_cookie_path: / | sticky-sessions, sticky_sessions_cookie: s
        checks | threshold | 0 | 50
        active | headers | {} | {Authorization: ['{vault://env/unset}']}
        active | https_sni | null | a
        active | https_verify_certificate | true | false
        healthy | http_statuses | [302, 200] | [200]
        passive | type | http | tcp
        passive | healthy | {successes: 0} | {successes: 5}";
    for row in table.lines() {
        let [place, key, default, other] = row.trim().split(" | ").collect::<Vec<_>>()[..] else {
            panic!("{row}");
        };
        for (value, count) in [(default, 0), (other, 1)] {
            let file = kong_file(place, &format!("{key}: {value}"));
            let conversion = convert("kong.yml", &file, SyncPolicyMapping::Followed).unwrap();
            let findings = conversion.findings;
            assert_eq!(
                (findings.len(), conversion.summary.different),
                (count, count),
                "{row}: {findings:?}"
            );
            assert!(findings.iter().all(|finding| finding.key.contains(key)), "{row}");
        }
    }
}

#[test]
fn an_acl_matches_consumer_groups_only_if_it_includes_them() {
    for (flag, expected) in [(false, &["by-acl"][..]), (true, &["member", "by-acl"])] {
        let (config, _) =
            convert_with_findings(&kong_file("acl", &format!("include_consumer_groups: {flag}")));
        let document = config.to_unredacted_json();
        let list = document["routes"][0]["auth"]["deny"].as_array().unwrap();
        let denied = config
            .consumers
            .iter()
            .filter(|consumer| {
                consumer
                    .groups
                    .iter()
                    .any(|group| list.contains(&format!("group:{group}").into()))
            })
            .map(|consumer| &consumer.name);
        assert_eq!(denied.collect::<Vec<_>>(), expected);
    }
}

#[test]
fn a_conditional_request_transformer_closes_its_routes() {
    for (fields, is_closed) in [
        ("condition: a", true),
        ("condition: ''", false),
        ("condition: a, enabled: false", false),
    ] {
        let (config, _) = convert_with_findings(&kong_file("transformer", fields));
        assert_eq!(
            find_route(&config, "r").upstream().is_none(),
            is_closed,
            "{fields}"
        );
    }
}

#[test]
fn kong_identity_is_an_error_only_if_it_is_enabled() {
    let file = kong_file("key", "principals: {enabled: false, directory: default}");
    assert!(convert_with_findings(&file).1.is_empty());
    assert!(conversion_errors(&file.replace("false", "true")).contains("principals.enabled"));
}

#[test]
fn a_compound_identifier_overrides_the_identifier() {
    for (identifiers, by, finding_count) in [
        ("null", "upstream", 0),
        ("[]", "upstream", 0),
        ("[consumer, ip, ip]", "consumer+ip", 0),
        ("[header, service]", "header:x-a+upstream", 0),
        ("[ip, route]", "ip+route", 1),
        ("[ip, path]", "ip", 1),
        (
            "[consumer, credential, header, ip, service]",
            "consumer+credential+header:x-a+ip",
            1,
        ),
    ] {
        let fields = format!("identifier: service, header_name: x-a, compound_identifier: {identifiers}");
        let (config, findings) = convert_with_findings(&kong_file("limit", &fields));
        assert_eq!(config.to_unredacted_json()["rules"][0]["by"], by);
        assert_eq!(findings.len(), finding_count, "{findings:?}");
    }
}

#[test]
fn the_summary_counts_skipped_routes_and_the_differences_of_consumers() {
    let base = "_format_version: '3.0'
services: [{name: s, url: 'http://h', routes: [{name: a, paths: [/a], plugins: [{name: key-auth}]}, {name: b, paths: [/b]}]}]";
    for (more, expected) in [
        ("consumers: [{username: u}]", (2, 0)),
        (
            "consumers: [{username: u, keyauth_credentials: [{key: k, ttl: 5}]}]",
            (1, 1),
        ),
        (
            "consumers: [{username: u}]\nplugins: [{name: proxy-cache, consumer: u}]",
            (1, 1),
        ),
        ("routes: [{name: c, service: s, paths: ['~/c(?=d)']}]", (2, 1)),
    ] {
        let file = format!("{base}\n{more}").replace("{username", "{id: u, username");
        let summary = convert("kong.yml", &file, SyncPolicyMapping::Followed)
            .unwrap()
            .summary;
        assert_eq!((summary.same, summary.different), expected, "{more}");
    }
}
