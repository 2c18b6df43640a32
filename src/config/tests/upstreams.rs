//! Tests the parsing of upstreams, and the exact error messages for invalid ones.

use std::time::Duration;

use http::StatusCode;

use super::{UPSTREAMS_YAML, collect_config_errors};
use crate::Config;
use crate::load::layer::Layer;
use crate::model::surroundings::HostInfo;
use crate::model::upstreams::load_balancing::{Balance, HashBy};
use crate::model::upstreams::upstream::{StatusRange, UpstreamProtocol};

/// Returns a configuration whose only upstream has the extra keys `more`.
fn yaml_with_upstream_keys(more: &str) -> String {
    format!("node_id: a\nupstreams: [{{name: u, targets: 'http://h', {more}}}]\n")
}

#[test]
fn a_full_upstream_becomes_the_values_it_says() {
    let config = Config::from_yaml("w.yaml", UPSTREAMS_YAML).unwrap();
    let [app, cache, grpc] = config.upstreams.as_slice() else {
        panic!("not three upstreams");
    };
    let targets: Vec<_> = app
        .targets
        .iter()
        .map(|target| (target.to_string(), target.weight))
        .collect();
    let expected = [
        ("http://127.0.0.1:9000".to_owned(), 3),
        ("http://127.0.0.1:9001".to_owned(), 1),
        ("http://localhost:9002".to_owned(), 1),
    ];
    assert_eq!(targets, expected);
    assert_eq!(
        (&app.balance, app.protocol),
        (&Balance::LeastRequest, UpstreamProtocol::Http1)
    );
    assert_eq!(app.total_timeout, Some(Duration::from_secs(120)));
    assert_eq!(
        (app.connections_max, app.pending_max, app.slow_start.as_secs()),
        (200, 100, 30)
    );
    let health = app.health.as_ref().unwrap();
    assert_eq!(
        (
            health.path.as_str(),
            health.interval.as_secs(),
            health.healthy_after
        ),
        ("/healthz", 2, 2)
    );
    assert_eq!(
        health.statuses,
        [StatusRange {
            first: 200,
            last: 299
        }]
    );
    assert!(app.retries.on_reset);
    assert_eq!(
        app.retries.on_statuses,
        [StatusCode::BAD_GATEWAY, StatusCode::SERVICE_UNAVAILABLE]
    );
    assert_eq!(
        (app.retries.body_bytes_max, app.retries.budget_permille),
        (65_536, 200)
    );
    let user = http::HeaderName::from_static("x-user");
    assert_eq!(cache.balance, Balance::Hash(HashBy::Header(user)));
    assert_eq!((grpc.protocol, &grpc.health), (UpstreamProtocol::Http2, &None));
}

#[test]
fn https_has_its_own_port_and_settings_and_reads_back_from_json() {
    let text = "node_id: a\ndns: {servers: '10.0.0.53:53', ttl_max: 1m}\n\
                upstreams: [{name: u, targets: ['https://h/x', {url: 'https://[::1]:8443', weight: 100}], \
                protocol: auto, balance: 'hash:cookie:id', retries: {on: []}, \
                health: {path: '/h?x=1', statuses: [204, 300-399], host: h.test}, \
                tls: {ca_file: ca.pem, server_name: h.test, certificate: c.pem, key: k.pem}}]";
    let config = Config::from_yaml("w.yaml", text).unwrap();
    let ports = config.upstreams[0]
        .targets
        .iter()
        .map(|target| (target.port, target.tls));
    assert_eq!(ports.collect::<Vec<_>>(), [(443, true), (8443, true)]);
    let json = config.to_unredacted_json().to_string();
    assert_eq!(Config::from_yaml("json", &json).unwrap(), config, "{json}");
}

#[test]
fn each_wrong_setting_of_an_upstream_is_reported_with_its_remedy() {
    for (more, expected) in [
        (
            "balance: hash",
            "w.yaml:2:53: upstreams[0].balance: invalid load balancing algorithm `hash`; use \
             `round_robin`, `least_request`, or `hash:` followed by `ip`, `path`, `consumer`, \
             `header:NAME`, `cookie:NAME` or `query:NAME`",
        ),
        (
            "balance: least_requests",
            "w.yaml:2:53: upstreams[0].balance: invalid load balancing algorithm `least_requests`; did \
             you mean `least_request`?",
        ),
        (
            "protocol: http2",
            "w.yaml:2:54: upstreams[0].protocol: invalid protocol `http2`: expected `http1`, `h2` or \
             `auto`; did you mean `http1`?",
        ),
        (
            "protocol: auto",
            "w.yaml:2:54: upstreams[0].protocol: `auto` requires TLS to negotiate the HTTP version; use \
             `http1` or `h2`, or `https://` targets",
        ),
        (
            "tls: {ca_file: x}",
            "w.yaml:2:49: upstreams[0].tls: `tls` is set, but no target uses TLS; use `https://` targets, \
             or remove `tls`",
        ),
        (
            "health: {interval: 1s}",
            "w.yaml:2:52: upstreams[0].health.path: missing; set the health check path, such as `/healthz`",
        ),
        (
            "health: {path: healthz}",
            "w.yaml:2:59: upstreams[0].health.path: invalid path `healthz`; use an absolute path, such as \
             `/healthz`",
        ),
        (
            "health: {path: /, statuses: 299-200}",
            "w.yaml:2:72: upstreams[0].health.statuses: invalid status range `299-200`; use a status from \
             200 to 599, or a range such as `200-299`",
        ),
        (
            "retries: {on: connect}",
            "w.yaml:2:58: upstreams[0].retries.on: invalid retry condition `connect`; use `reset`, `timeout`, \
             or a status from 400 to 599",
        ),
        (
            "retries: {tries: 11}",
            "w.yaml:2:61: upstreams[0].retries.tries: `11` is out of range; use 1 to 10",
        ),
        (
            "ejection: {statuses: [404]}",
            "w.yaml:2:66: upstreams[0].ejection.statuses[0]: invalid failure status `404`; use 429 or 500 \
             to 599",
        ),
        (
            "ejection: {share_max: 1.1}",
            "w.yaml:2:66: upstreams[0].ejection.share_max: `1.1` is out of range; use 0 to 1",
        ),
        (
            "balance: 'hash:ip', slow_start: 3s",
            "w.yaml:2:76: upstreams[0].slow_start: slow start cannot be combined with consistent hashing; \
             remove `slow_start` or change `balance`",
        ),
    ] {
        assert_eq!(
            collect_config_errors(&yaml_with_upstream_keys(more)),
            [expected],
            "{more}"
        );
    }
    let targets =
        "node_id: a\nupstreams: [{name: u, targets: [{weight: 2}, {url: 'http://h', weight: 101}]}]\n";
    assert_eq!(
        collect_config_errors(targets),
        [
            "w.yaml:2:33: upstreams[0].targets[0].url: missing; set the server URL, such as \
             `http://127.0.0.1:9000`",
            "w.yaml:2:72: upstreams[0].targets[1].weight: `101` is out of range; use 1 to 100",
        ]
    );
    assert_eq!(
        collect_config_errors(&format!(
            "{}dns: {{ttl_min: 10m, ttl_max: 5m}}\n",
            yaml_with_upstream_keys("")
        )),
        ["w.yaml:1:1: dns: `ttl_min` is greater than `ttl_max`; lower `ttl_min` or raise `ttl_max`"]
    );
    let half = "node_id: a\nupstreams: [{name: u, targets: 'https://h', tls: {certificate: c}}]\n";
    assert_eq!(
        collect_config_errors(half),
        ["w.yaml:2:64: upstreams[0].tls.certificate: requires `key`; set both `certificate` and `key`"]
    );
}

#[test]
fn service_targets_are_allowed_only_in_kubernetes_resources() {
    let text = |target: &str| format!("node_id: a\nupstreams: [{{name: u, targets: '{target}'}}]\n");
    assert_eq!(
        collect_config_errors(&text("service:shop/cart:80")),
        [
            "w.yaml:2:32: upstreams[0].targets: target `service:shop/cart:80` is only allowed in \
             Kubernetes resources; use http://HOST:PORT with the DNS name of the Service"
        ]
    );
    let here = HostInfo {
        services: true,
        ..HostInfo::default()
    };
    let read = |text: &str| Config::resolve(Layer::from_yaml("w.yaml", text).unwrap(), &here);
    let config = read(&text("service:7/cart:80")).unwrap();
    let target = &config.upstreams[0].targets[0];
    assert_eq!(
        (target.to_string().as_str(), target.tls),
        ("service:7/cart:80", false)
    );
    assert_eq!((target.host.as_str(), target.port), ("cart.7.svc", 80));
    let secure =
        "node_id: a\nupstreams: [{name: u, targets: 'service:shop/cart:443', tls: {server_name: a.test}}]\n";
    assert!(read(secure).unwrap().upstreams[0].targets[0].tls);
    for wrong in [
        "service:cart:80",
        "service:shop/cart",
        "service:shop/cart:0",
        "service:a.b/cart:80",
        "service:/x:1",
    ] {
        let said = read(&text(wrong)).unwrap_err().to_string();
        assert!(
            said.ends_with(&format!(
                "invalid Service reference `{wrong}`; use service:NAMESPACE/NAME:PORT"
            )),
            "{said}"
        );
    }
}

#[test]
fn a_unix_target_needs_a_short_absolute_path_and_never_comes_from_kubernetes() {
    let read = |path: &str, services| {
        let text = format!("node_id: a\nupstreams: [{{name: u, targets: ['unix:{path}']}}]");
        let surroundings = HostInfo {
            services,
            ..HostInfo::default()
        };
        Config::resolve(Layer::from_yaml("w.yaml", &text).unwrap(), &surroundings)
    };
    let longest = format!("/{}", "a".repeat(106));
    let config = read(&longest, false).unwrap();
    assert_eq!(config.upstreams[0].targets[0].unix_path(), Some(&*longest));
    assert_eq!(
        config.to_json()["upstreams"][0]["targets"][0],
        format!("unix:{longest}")
    );
    for (path, services) in [
        (&*format!("{longest}a"), false),
        ("a.sock", false),
        ("", false),
        ("/a", true),
        ("///a", true),
    ] {
        assert!(read(path, services).is_err(), "{path}");
    }
}
