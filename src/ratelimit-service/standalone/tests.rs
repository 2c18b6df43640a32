//! Matching, counting and statistics, from a configuration file to the JSON response.

use std::sync::Arc;

use proptest::prelude::*;
use serde_json::{Value, json};
use weir_config::{Config, ConfigError};
use weir_core::decide::Limiter;
use weir_core::{GossipSendThresholds, SyncMode};
use weir_node::admission::GossipWaker;

use super::config::loader::{DescriptorTreeLoader, LoadOptions};
use super::environment::ConfigSource;
use super::prometheus::MetricMapper;
use super::*;
use crate::decision::request_log::RequestLog;
use crate::decision::state::Evaluator;
use crate::envoy_stats::EnvoyStats;
use crate::protocol::json;

struct TestService {
    service: Arc<Standalone>,
    evaluator: Arc<Evaluator>,
}

fn parse_environment(variables: &[(&str, &str)]) -> Result<Environment, Vec<ConfigError>> {
    Environment::new(
        variables
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned())),
    )
}

fn load_config_files(files: &[&str], merge_domains: bool) -> Result<(DescriptorTree, Vec<String>), String> {
    load_with_options(
        files,
        LoadOptions {
            merge_domains,
            ..LoadOptions::default()
        },
    )
}

fn load_with_options(files: &[&str], options: LoadOptions) -> Result<(DescriptorTree, Vec<String>), String> {
    let (mut loader, mut warnings) = (DescriptorTreeLoader::new(options), Vec::new());
    for text in files {
        warnings.extend(
            super::config::yaml::load(&mut loader, "f.yaml", text).map_err(|error| error.to_string())?,
        );
    }
    Ok((loader.finish(), warnings))
}

/// Returns a configuration file for the domain `d`. In `descriptors`, a token such as `L9` stands for a limit of 9 per year.
fn domain_yaml(descriptors: &str) -> String {
    let limits = regex::bytes::Regex::new("(?-u)L([0-9]+)").unwrap();
    let text = limits.replace_all(
        descriptors.as_bytes(),
        b"rate_limit: {unit: year, requests_per_unit: $1}",
    );
    format!("domain: d\ndescriptors: [{}]", String::from_utf8_lossy(&text))
}

/// Converts a shorthand such as `a=1,b=2` into a JSON descriptor. The entries may be followed by space-separated options:
/// `+HITS`, `-REFUND` or `@LIMIT` (per year).
fn descriptor_json(text: &str) -> Value {
    let mut words = text.split(' ');
    let entries = words
        .next()
        .unwrap()
        .split(',')
        .filter_map(|entry| entry.split_once('='));
    let mut descriptor = json!({"entries": entries.map(|(key, value)| json!({"key": key, "value": value})).collect::<Value>()});
    for (sign, number) in words.map(|word| word.split_at(1)) {
        match sign {
            "@" => descriptor["limit"] = json!({"requestsPerUnit": number, "unit": "YEAR"}),
            _ => {
                (descriptor["hitsAddend"], descriptor["is_negative_hits"]) =
                    (number.into(), (sign == "-").into());
            }
        }
    }
    descriptor
}

impl TestService {
    fn new(descriptors: &str, variables: &[(&str, &str)]) -> Self {
        let service = Arc::new(Standalone::new(parse_environment(variables).unwrap()).unwrap());
        let rules = service
            .stage(Ok(load_with_options(
                &[&domain_yaml(descriptors)],
                service.environment.load_options,
            )
            .unwrap()
            .0))
            .unwrap();
        let mut config = Config::from_yaml("w.yaml", "node_id: a\nratelimit: {insecure: true}").unwrap();
        config.limits.rules = rules.into_iter().map(Into::into).collect();
        let limiter = Limiter::new(
            config.limiter_rules(),
            SyncMode::Gossip,
            GossipSendThresholds::default(),
            1024,
        );
        let on_due: GossipWaker = Arc::new(|| Box::pin(std::future::ready(())));
        let judge = Arc::new(Evaluator::new(
            Arc::new(limiter),
            on_due,
            &config,
            Some(service.evaluator_inputs()),
        ));
        Self {
            service,
            evaluator: judge,
        }
    }

    /// Makes a rate limit call with `descriptors`, which are separated by `; `, and returns the JSON response.
    async fn call_with_descriptors(&self, descriptors: &str) -> Value {
        self.post_json(&json!({"domain": "d", "descriptors": descriptors.split("; ").map(descriptor_json).collect::<Value>()})).await
    }

    async fn post_json(&self, body: &Value) -> Value {
        let call = json::decode_call(body.to_string().as_bytes()).unwrap();
        json::encode_reply(
            self.evaluator
                .should_rate_limit(&call, &RequestLog::default())
                .await
                .unwrap(),
        )
    }

    /// Makes a call and summarizes the response: the overall code, then each descriptor's remaining hits, or `over` if it is
    /// over its limit.
    async fn call_and_summarize(&self, descriptors: &str) -> String {
        let response = self.call_with_descriptors(descriptors).await;
        let statuses =
            response["statuses"]
                .as_array()
                .unwrap()
                .iter()
                .map(|status| match status["code"] == "OK" {
                    true => status["limitRemaining"].as_u64().unwrap_or(0).to_string(),
                    false => "over".to_owned(),
                });
        format!(
            "{} {}",
            response["overallCode"].as_str().unwrap(),
            statuses.collect::<Vec<_>>().join(" ")
        )
    }

    fn counter_lines(&self) -> Vec<String> {
        let counters = self.service.stats.counters().into_iter();
        counters
            .filter_map(|(name, count)| {
                Some(format!(
                    "{} {count}",
                    name.strip_prefix("ratelimit.service.rate_limit.")?
                ))
            })
            .collect()
    }
}

#[tokio::test]
async fn an_exact_value_wins_then_patterns_in_order_then_the_key() {
    let service = TestService::new(
        "{key: k, L1}, {key: k, value: 'a*', L2}, {key: k, value: '*z', L3}, {key: k, value: az, L4}, \
         {key: k, value: /api/*/export, L5}, {key: k, value: 'ab*', L6}, {key: k, value: 007, L7}, \
         {key: k, value: deep, descriptors: [{key: j, value: x, L8}]}, {key: 'w*', value: v, L9}, \
         {key: p, L10, descriptors: [{key: j, L11}]}, {key: p, value: closed}, {key: e, value: '', L12}",
        &[],
    );
    for (entries, expected) in [
        ("k=other", Some(1)),
        ("k=", Some(1)),
        ("k=a", Some(2)),
        ("k=abz", Some(2)),
        ("k=bz", Some(3)),
        ("k=az", Some(4)),
        ("k=/api/7/export", Some(5)),
        ("k=/api/export", Some(1)),
        // A pattern is also an exact value.
        ("k=ab*", Some(6)),
        ("k=007", Some(7)),
        ("k=deep,j=x", Some(8)),
        ("wide=v", Some(9)),
        ("p=x", Some(10)),
        ("p=x,j=y", Some(11)),
        ("e=any", Some(12)),
        // Depths must match, and there is no backtracking.
        ("k=deep", None),
        ("k=deep,j=y", None),
        ("k=a,j=x", None),
        ("p=closed", None),
        ("p=closed,j=y", None),
        ("unknown=a", None),
        ("=a", None),
        ("", None),
    ] {
        let status = &service.call_with_descriptors(entries).await["statuses"][0];
        assert_eq!(
            status["currentLimit"]["requestsPerUnit"].as_u64(),
            expected,
            "{entries}"
        );
    }
}

#[tokio::test]
async fn descriptors_are_counted_as_in_the_original() {
    let replacing = "{key: a, rate_limit: {unit: year, requests_per_unit: 1, name: n}}, \
        {key: b, rate_limit: {unlimited: true, replaces: [{name: n}]}}";
    let quotas = "{key: a, L1, quota_mode: true}, {key: b, L2, quota_mode: true}, {key: c, L9}";
    // The variable that is set, the descriptors, and each call with its result.
    for (variable, descriptors, calls) in [
        (
            "",
            "{key: a, L1}, {key: b, L9}",
            "a=1; b=1 => OK 0 8 | a=1; b=1 => OVER_LIMIT over 7 | a=2 => OK 0",
        ),
        (
            "",
            "{key: a, L3}",
            "a=1; a=1 => OK 2 1 | a=1; a=1 => OVER_LIMIT 0 over",
        ),
        (
            "",
            "{key: a, L10}",
            "a=1 +10 => OK 0 | a=1 +0 => OK 0 | a=1 => OVER_LIMIT over | a=1 +0 => OVER_LIMIT over",
        ),
        (
            "",
            "{key: a, L10}",
            "a=1 +0 => OK 10 | a=1 +25 => OVER_LIMIT over | a=1 -14 => OK 0 | a=1 +0 => OVER_LIMIT over | a=1 -2 => OK 1",
        ),
        (
            "",
            "{key: a, L4000000000}",
            "a=1 +1000000000 => OK 3000000000 | a=1 +2000000000 => OK 1000000000",
        ),
        (
            "",
            "{key: a, L9}",
            "a=1 +18446744073709551615 => OVER_LIMIT over | a=1 +18446744073709551615 => OVER_LIMIT over | a=1 +0 => OVER_LIMIT over",
        ),
        (
            "",
            "{key: a, L5}",
            "a=1 -3 => OK 5 | a=1 +2 => OK 3 | a=1 -9 => OK 5 | a=1 +5 => OK 0 | a=1 => OVER_LIMIT over",
        ),
        (
            "",
            "{key: a, L2}",
            "a=1 => OK 1 | a=1 @5 => OK 3 | a=1 @5 => OK 2 | a=1 +0 => OVER_LIMIT over | a=1 @0 => OVER_LIMIT over",
        ),
        (
            "",
            "{key: a, L9, shadow_mode: true}",
            "a=1 @1 => OK 0 | a=1 @1 => OVER_LIMIT over | a=1 +9 => OK 0",
        ),
        (
            "",
            "{key: a}",
            "x=1 @2 => OK 1 | x=2 @2 => OK 1 | x=1 @1 => OVER_LIMIT over | x=1 @4000000000 => OK 3999999997 | x=1 => OK 0",
        ),
        (
            "",
            "{key: a, L0}",
            "a=1 => OVER_LIMIT over | a=1 +0 => OVER_LIMIT over | a=1 -1 => OK 0",
        ),
        (
            "",
            "{key: a, value: 'x*', share_threshold: true, descriptors: [{key: b, L2}]}",
            "a=x1,b=1 => OK 1 | a=x2,b=1 => OK 0 | a=x2,b=2 => OK 1",
        ),
        (
            "",
            replacing,
            "a=1; b=1 => OK 0 4294967295 | a=1 => OK 0 | a=1 => OVER_LIMIT over | b=1; a=1 => OK 4294967295 0",
        ),
        (
            "",
            quotas,
            "a=1; b=1 => OK 0 1 | a=1; b=1 => OK over 0 | a=1; b=1; c=1 => OVER_LIMIT over over 8 | a=2; c=1 +9 => OVER_LIMIT 0 over",
        ),
        (
            "QUOTA_MODE",
            "{key: a, L1}, {key: b, L2}",
            "a=1 +2; b=1 => OK over 1 | a=1; b=1 +2 => OVER_LIMIT over over",
        ),
        ("SHADOW_MODE", "{key: a, L1}", "a=1 +2 => OK over"),
        (
            "STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT",
            "{key: a, L1}, {key: b, L9}",
            "a=1; b=1 => OK 0 8 | a=1; b=1 => OVER_LIMIT over 8 | a=1 +0 => OVER_LIMIT over",
        ),
    ] {
        let service = TestService::new(descriptors, &[(variable, "true")]);
        for (call, expected) in calls.split(" | ").filter_map(|step| step.split_once(" => ")) {
            assert_eq!(
                service.call_and_summarize(call).await,
                expected,
                "`{call}` in `{calls}`"
            );
        }
    }
}

#[tokio::test]
async fn long_units_have_fixed_lengths_and_headers_need_enabling() {
    for (unit, days) in [("WEEK", 7), ("MONTH", 30), ("YEAR", 365)] {
        let descriptors = format!("{{key: a, rate_limit: {{unit: {unit}, requests_per_unit: 5}}}}");
        let service = TestService::new(&descriptors, &[]);
        let response = service.call_with_descriptors("a=1").await;
        assert_eq!(response["statuses"][0]["currentLimit"]["unit"], unit);
        assert_eq!(response.get("responseHeadersToAdd"), None);
        let period = service.evaluator.descriptor_tree().unwrap().rules()[0].windows[0].period;
        assert_eq!(period.to_string(), format!("{days}d"));
    }
    let variables = [
        ("LIMIT_RESPONSE_HEADERS_ENABLED", "1"),
        ("LIMIT_REMAINING_HEADER", "Left"),
    ];
    let response = TestService::new("{key: a, L9}, {key: b, L3}", &variables)
        .call_with_descriptors("a=1; b=1")
        .await;
    let headers = &response["responseHeadersToAdd"];
    assert_eq!(headers[0], json!({"key": "RateLimit-Limit", "value": "3"}));
    assert_eq!(headers[1], json!({"key": "Left", "value": "2"}));
}

#[tokio::test]
async fn a_variable_selects_calendar_months_for_configured_and_supplied_limits() {
    for (is_calendar, unit, expected) in [
        ("true", "MONTH", "month"),
        ("false", "MONTH", "30d"),
        ("true", "YEAR", "365d"),
    ] {
        let descriptors = format!("{{key: a, rate_limit: {{unit: {unit}, requests_per_unit: 5}}}}");
        let service = TestService::new(&descriptors, &[("USE_CALENDAR_MONTH_RATE_LIMIT", is_calendar)]);
        let mut supplied = descriptor_json("b=1");
        supplied["limit"] = json!({"requestsPerUnit": 5, "unit": unit});
        let call = json!({"domain": "d", "descriptors": [descriptor_json("a=1"), supplied]});
        let period: weir_core::Period = expected.parse().unwrap();
        let seconds_left = || {
            let now = weir_telemetry::clock::wall_clock();
            (period.window_at(now).end.0 - now.0) / 1000
        };
        let (before, response, after) = (seconds_left(), service.post_json(&call).await, seconds_left());
        for status in [0, 1].map(|index| &response["statuses"][index]) {
            assert_eq!(status["currentLimit"]["unit"], unit);
            let reset = status["durationUntilReset"]
                .as_str()
                .unwrap()
                .trim_end_matches('s');
            let expected_range = before.min(after)..=before.max(after) + 1;
            assert!(
                expected_range.contains(&reset.parse().unwrap()),
                "{expected}: {status}"
            );
        }
    }
}

#[tokio::test]
async fn dynamic_metadata_merges_the_descriptors_that_passed() {
    let service = TestService::new(
        "{key: a, L0, metadata: {to: {a: 1}}}, {key: b, L5, metadata: {to: {b: 2}, first: b}}, \
         {key: c, L5, metadata: {to: {c: [x]}, first: c}}",
        &[("RESPONSE_DYNAMIC_METADATA", "true")],
    );
    let metadata = &service.call_with_descriptors("a=1; b=1 +2; c=1").await["dynamicMetadata"];
    assert_eq!(
        metadata["metadata"],
        json!({"to": {"b": 2, "c": ["x"]}, "first": "b"})
    );
    assert_eq!(
        metadata["descriptors"][1],
        json!({"entries": ["b=1"], "hitsAddend": 2})
    );
}

#[tokio::test]
async fn statistics_have_the_names_and_values_of_the_original() {
    let service = TestService::new(
        "{key: a, L10}, {key: ip, L9, detailed_metric: true}, {key: p, value_to_metric: true, descriptors: [{key: q, L9}]}",
        &[],
    );
    for call in [
        "a=1 +7",
        "a=1 +2",
        "a=1 +4",
        "a=1 -1",
        "ip=10.0.0.1:80",
        "p=x,q=y",
    ] {
        service.call_with_descriptors(call).await;
    }
    service
        .post_json(&json!({"domain": "other", "descriptors": [descriptor_json("a=1 @1")]}))
        .await;
    let expected = [
        "d.a.near_limit 2",
        "d.a.over_limit 3",
        "d.a.total_hits 13",
        "d.a.total_negative_hits 1",
        "d.a.within_limit 9",
        "d.ip_10_0_0_1_80.total_hits 1",
        "d.ip_10_0_0_1_80.within_limit 1",
        "d.p_x.q.total_hits 1",
        "d.p_x.q.within_limit 1",
        "other.domain_not_found 1",
    ];
    assert_eq!(service.counter_lines(), expected);
}

#[test]
fn values_from_requests_cannot_grow_the_statistics_without_bound() {
    let stats = EnvoyStats::new(0.8);
    for value in 0..33_000 {
        let counters = stats.stats_for_limit_override("d", &[("k".to_owned(), value.to_string())]);
        counters.add(crate::envoy_stats::LimitStat::TotalHits, 1);
    }
    let counters = stats.counters();
    assert_eq!(counters.len(), 32_769);
    assert_eq!(
        counters[0],
        ("ratelimit.service.rate_limit.d.k.total_hits".to_owned(), 232)
    );
}

#[test]
fn a_mapping_file_renames_and_drops_metrics() {
    let mapper = MetricMapper::from_yaml(
        r#"mappings: [{match: ".", match_type: regex, action: drop, name: dropped},
            {match: "a.*.hits", name: "a_${1}_total", labels: {user: "$1"}, timer_type: histogram}]"#,
    );
    let mut page = String::new();
    let counters = [("a.x\"y.hits".to_owned(), 3), ("a.b.c.hits".to_owned(), 1)];
    mapper.unwrap().write_counters(&mut page, &counters).unwrap();
    assert_eq!(
        page,
        "# TYPE a_x_y_total counter\na_x_y_total{user=\"x\\\"y\"} 3\n"
    );
}

#[test]
fn invalid_files_are_rejected_with_the_place() {
    for (text, expected) in [
        (String::new(), "f.yaml: missing `domain`"),
        (
            domain_yaml("{key: a, rate_limits: {}}"),
            "unknown field `rate_limits`",
        ),
        (
            domain_yaml("{key: a, descriptors: [{value: x}]}"),
            "f.yaml: d/a: a descriptor has no `key`",
        ),
        (
            domain_yaml("{key: a}, {key: a, value: ''}"),
            "descriptor `a`: defined twice",
        ),
        (
            domain_yaml("{key: a, rate_limit: {unit: fortnight}}"),
            "invalid unit `fortnight`",
        ),
        (
            domain_yaml("{key: a, rate_limit: {unit: day, unlimited: true}}"),
            "cannot be combined",
        ),
        (domain_yaml("{key: a, L4294967296}"), "line 2"),
        (
            domain_yaml("{key: a, value: b, share_threshold: true}"),
            "requires a value with `*`",
        ),
        (
            domain_yaml("{key: a, rate_limit: {unit: day, name: n, replaces: [{name: n}]}}"),
            "must name another limit",
        ),
        (
            domain_yaml(&format!(
                "{}{}",
                "{key: a, descriptors: [".repeat(500),
                "]}".repeat(500)
            )),
            "f.yaml: ",
        ),
    ] {
        let error = load_config_files(&[&text], false).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
    let files = [domain_yaml("{key: a, L1}"), domain_yaml("{key: b, L1}")];
    let files = files.each_ref().map(String::as_str);
    assert!(
        load_config_files(&files, false)
            .unwrap_err()
            .contains("duplicate domain `d`")
    );
    assert_eq!(load_config_files(&files, true).unwrap().0.rules().len(), 2);
}

#[test]
fn a_quoted_number_is_a_valid_limit() {
    let text = domain_yaml(r#"{key: a, rate_limit: {unit: day, requests_per_unit: "10"}}"#);
    assert_eq!(load_config_files(&[&text], false).unwrap().0.rules().len(), 1);
}

#[test]
fn files_that_the_original_tolerates_load_with_warnings() {
    let text = domain_yaml(
        "{key: a, value: x, value: true, shadow_mode: yes, rate_limit: {unit: Day, requests_per_unit: 1, shadow_mode: true}}",
    );
    let (tree, warnings) = load_config_files(&[&format!("{text}\n---\ndomain: e\n")], false).unwrap();
    assert_eq!(tree.rules()[0].name, "d/a=true");
    let expected = [
        "f.yaml: `shadow_mode` has no effect in `rate_limit`",
        "f.yaml: only the first YAML document is used",
    ];
    assert_eq!(warnings[..2], expected);
    let is_named = warnings[2].contains("repeated key") && warnings[2].contains("key: value");
    assert!(is_named && warnings.len() == 3, "{warnings:?}");
    let deep = format!(
        "{}{{key: z, L1}}{}",
        "{key: a, descriptors: [".repeat(29),
        "]}".repeat(29)
    );
    assert_eq!(
        load_config_files(&[&domain_yaml(&deep)], false)
            .unwrap()
            .0
            .rules()
            .len(),
        1
    );
}

#[test]
fn the_environment_names_the_service_and_the_ignored_variables() {
    let defaults = parse_environment(&[("GRPC_PORT", "")]).unwrap();
    assert_eq!(
        (
            defaults.service_name(),
            defaults.grpc_address.port,
            defaults.log_filter
        ),
        ("ratelimit", 8081, "warn")
    );
    let gateway = parse_environment(&[
        ("CONFIG_TYPE", "GRPC_XDS_SOTW"),
        ("CONFIG_GRPC_XDS_NODE_ID", "envoy-ratelimit"),
        ("REDIS_AUTH", "secret"),
        ("LIMIT_REQUEST_HEADERS_ENABLED", "true"),
        ("LIMIT_RESPONSE_HEADERS_ENABLED", "true"),
        ("USE_CALENDAR_MONTH_RATE_LIMIT", "true"),
        ("HOME", "/"),
    ])
    .unwrap();
    assert_eq!(gateway.service_name(), "envoy-ratelimit");
    assert_eq!(gateway.ignored, ["LIMIT_REQUEST_HEADERS_ENABLED", "REDIS_AUTH"]);
    let errors = parse_environment(&[("GRPC_SERVER_USE_TLS", "true"), ("PORT", "70000")])
        .err()
        .unwrap();
    let origins: Vec<_> = errors.iter().map(|error| error.origin.to_string()).collect();
    assert_eq!(origins, ["PORT", "GRPC_SERVER_USE_TLS"]);
}

#[test]
fn values_have_the_syntax_of_go_and_of_grpc() {
    for (text, millis) in [("1.5s", 1500), ("1m30s", 90_000), ("2000us", 2)] {
        let variables = [("STATS_FLUSH_INTERVAL", text), ("STATSD_PROTOCOL", "udp")];
        let statsd = parse_environment(&variables).unwrap().statsd.unwrap();
        assert_eq!((statsd.interval.as_millis(), statsd.is_udp), (millis, true));
    }
    assert!(parse_environment(&[("GRPC_MAX_CONNECTION_AGE", "0")]).is_ok());
    for (url, expected) in [
        ("xds:18001", "xds:18001"),
        ("dns:///xds", "xds:443"),
        ("passthrough:///[::1]:1", "[::1]:1"),
        ("unix:///run/xds", "/run/xds"),
        ("unix:xds", "xds"),
    ] {
        let variables = [
            ("CONFIG_TYPE", "GRPC_XDS_SOTW"),
            ("CONFIG_GRPC_XDS_SERVER_URL", url),
        ];
        let ConfigSource::Xds(xds) = parse_environment(&variables).unwrap().config_source else {
            unreachable!()
        };
        let socket = xds.unix_socket_path.map(|path| path.display().to_string());
        assert_eq!(socket.unwrap_or_else(|| xds.server.to_string()), expected);
    }
    let variables = [
        ("EXTRA_TAGS", "a:b"),
        ("OTEL_SERVICE_NAME", "x"),
        ("USE_STATSD", "false"),
    ];
    assert_eq!(
        parse_environment(&variables).unwrap().ignored,
        ["EXTRA_TAGS", "OTEL_SERVICE_NAME"]
    );
    assert!(parse_environment(&variables[..1]).unwrap().ignored.is_empty());
}

proptest! {
    #[test]
    fn no_input_makes_a_parser_panic(bytes in prop::collection::vec(any::<u8>(), 0..256)) {
        parse_for_fuzzing(&bytes);
    }
}
