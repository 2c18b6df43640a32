//! Invalid or ambiguous input is reported, and never reinterpreted.

use weir_config::Layer;

use super::*;

fn kong_yaml_with_service(service: &str, rest: &str) -> String {
    format!("_format_version: '3.0'\nservices: [{{name: s, {service}}}]\n{rest}")
}

#[test]
fn a_field_that_kong_does_not_know_is_an_error_with_the_nearest_that_it_knows() {
    let text = "_format_version: '3.0'\nservices:\n- {name: staff, url: 'http://h', plugin: [{name: key-auth}], \
                routes: [{name: a, path: /a}]}\nplugins: [{name: rate-limiting, routes: [a], config: {minutes: 1}}]\n\
                service: [{name: x}]\nx-common: &a {b: 1}\n";
    let found = conversion_errors(text);
    for expected in [
        "kong.yml:3:34: services[0].plugin: unknown field `plugin`; did you mean `plugins`?",
        "services[0].routes[0].path: unknown field `path`; did you mean `paths`?",
        "plugins[0].routes: unknown field `routes`; did you mean `route`?",
        "plugins[0].config.minutes: unknown field `minutes`; did you mean `minute`?",
        "service: unknown field `service`; did you mean `services`?",
    ] {
        assert!(found.contains(expected), "{expected}\n{found}");
    }
    assert!(!found.contains("x-common"), "{found}");
}

#[test]
fn an_address_is_read_whole_or_not_at_all() {
    for (service, expected) in [
        (
            "url: 'http://h:8O80'",
            Err("services[0].url: invalid port `8O80`"),
        ),
        ("url: 'http://h:0'", Err("invalid port `0`")),
        ("host: h, port: 99999", Err("invalid port `99999`")),
        ("url: 'http://u:p@h:81/a?b=c'", Ok("http://h:81/a")),
        (
            "url: 'https://[::1]:8443', tls_verify: yes",
            Ok("https://[::1]:8443"),
        ),
    ] {
        let text = kong_yaml_with_service(&format!("{service}, routes: [{{name: r}}]"), "");
        match expected {
            Err(expected) => assert!(
                conversion_errors(&text).contains(expected),
                "{service}: {}",
                conversion_errors(&text)
            ),
            Ok(url) => assert_eq!(
                convert_with_findings(&text).0.upstreams[0].targets[0].to_string(),
                url
            ),
        }
    }
}

#[test]
fn requests_that_a_plugin_answers_do_not_reach_the_placeholder_service() {
    for plugin in [
        "{name: aws-lambda, config: {function_name: pay}}",
        "{name: ai-proxy, config: {route_type: llm/v1/chat}}",
        "{name: forward-proxy}",
        "{name: standard-webhooks, config: {secret_v1: hush}}",
        "{name: pre-function, config: {access: ['kong.response.exit(401)']}}",
        "{name: pre-function, config: {access: ['require(\"x\").run()']}}",
        "{name: pre-function, config: {access: ['kong.service.request.set_path(\"/a\")']}}",
        "{name: of-our-own}",
    ] {
        let (config, findings) = convert_with_findings(&kong_yaml_with_service(
            &format!("url: 'http://h', routes: [{{name: r, plugins: [{plugin}]}}]"),
            "",
        ));
        let RouteAction::Respond(response) = &find_route(&config, "r").action else {
            panic!("{plugin} is open")
        };
        assert_eq!(response.status, 503, "{plugin}");
        assert!(findings[0].contains("return 503"), "{findings:?}");
    }
    let harmless =
        "{name: post-function, config: {header_filter: ['kong.response.set_header(\"X-A\", \"1\")']}}";
    let (config, findings) = convert_with_findings(&kong_yaml_with_service(
        &format!("url: 'http://h', routes: [{{name: r, plugins: [{harmless}]}}]"),
        "",
    ));
    assert_eq!(find_route(&config, "r").upstream(), Some("s"));
    assert!(
        findings[0].contains("the plugin `post-function` is not supported"),
        "{findings:?}"
    );
}

#[test]
fn a_path_template_is_converted_exactly_or_not_at_all() {
    let rewritten = |paths: &str, uri: &str| {
        let plugin = format!("{{name: request-transformer, config: {{replace: {{uri: \"{uri}\"}}}}}}");
        let (config, _) = convert_with_findings(&kong_yaml_with_service(
            &format!("url: 'http://h', routes: [{{name: r, paths: [{paths}], plugins: [{plugin}]}}]"),
            "",
        ));
        match &find_route(&config, "r").action {
            RouteAction::Forward(forward) => match forward.path.as_ref().unwrap() {
                weir_config::PathChange::Regex(pattern, replacement) => replacement
                    .expand(pattern, "/users/77/basket")
                    .unwrap_or_default(),
                other => panic!("{other:?}"),
            },
            RouteAction::Respond(response) => response.status.to_string(),
            other => panic!("{other:?}"),
        }
    };
    let one = "'~/users/(?<id>[0-9]+)/basket'";
    assert_eq!(rewritten(one, "/baskets/$(uri_captures['id'])"), "/baskets/77");
    assert_eq!(rewritten(one, "/b/$(uri_captures[1])/$5"), "/b/77/$5");
    assert_eq!(rewritten(one, "/b/$(uri_captures.id)"), "/b/77");
    for (paths, uri) in [
        (one, "/b/$(uri_captures['no'])"),
        (one, "/b/$(headers.x)"),
        ("/users", "/b/$(uri_captures[1])"),
    ] {
        assert_eq!(rewritten(paths, uri), "503 Service Unavailable", "{paths} {uri}");
    }
}

#[test]
fn expression_routes_precede_equivalent_list_routes() {
    let (config, findings) = convert_with_findings(&kong_yaml_with_service(
        "url: 'http://h', routes: [{name: all, paths: [/rest/]}, \
         {name: root, expression: 'http.path == \"/rest/\" && http.method == \"GET\"', plugins: [{name: key-auth}]}]",
        "",
    ));
    assert_eq!(findings, [""; 0]);
    let (all, root) = (
        &find_route(&config, "all").matches[0],
        &find_route(&config, "root").matches[0],
    );
    assert!(
        root.priority >= all.priority && root.methods == ["GET"],
        "{root:?}"
    );
    assert!(
        matches!(&root.path, weir_config::PathMatch::Regex(path) if path.matches(b"/rest/") && !path.matches(b"/rest/a"))
    );
    let found = conversion_errors(&kong_yaml_with_service(
        "url: 'http://h', routes: [{name: r, expression: 'net.src.ip == 1.1.1.1', plugins: [{name: key-auth}]}]",
        "",
    ));
    assert!(
        found.contains("the expression is not supported, and the route may be protected"),
        "{found}"
    );
}

#[test]
fn servers_are_healthy_unless_kong_counts_their_status_against_them() {
    let upstream = |checks: &str| {
        let (config, _) = convert_with_findings(&kong_yaml_with_service(
            "host: u, routes: [{name: r}]",
            &format!("upstreams: [{{name: u, targets: [{{target: 'a:1'}}], healthchecks: {{{checks}}}}}]"),
        ));
        let json = config.to_unredacted_json()["upstreams"][0].clone();
        (
            json["health"]["statuses"].clone(),
            json["ejection"]["statuses"].clone(),
        )
    };
    let checked = upstream(
        "active: {healthy: {interval: 5}, unhealthy: {http_failures: 2}}, passive: {unhealthy: {http_failures: 3}}",
    );
    assert_eq!(
        checked.0,
        serde_json::json!(["200-403", "405-428", "430-499", "506-599"])
    );
    assert_eq!(checked.1, serde_json::json!([429, 500, 503]));
    // Without a failure threshold, a check never marks a server unhealthy, so none is generated.
    assert!(upstream("active: {healthy: {interval: 5}}").0.is_null());
}

#[test]
fn an_export_may_have_thousands_of_routes_and_names_that_end_in_spaces() {
    let routes: String = (0..1_100)
        .map(|at| format!("{{name: r{at}, paths: [/p{at}]}}, "))
        .collect();
    let (config, _) = convert_with_findings(&kong_yaml_with_service(
        &format!("url: 'http://h', routes: [{routes}]"),
        "consumer_groups: [{name: 'gold '}]\nconsumers: [{username: ann, id: a, groups: [{name: 'gold '}]}]",
    ));
    assert_eq!(config.routes.len(), 1_100);
    assert_eq!(config.consumers[0].groups, ["gold"]);
    // For `acl`, a group name with leading whitespace is a different group.
    let (config, _) = convert_with_findings(&kong_yaml_with_service(
        "url: 'http://h', routes: [{name: r}], plugins: [{name: key-auth}, {name: acl, config: {allow: [' gold']}}]",
        "consumers: [{username: ann, id: a, acls: [{group: gold}]}]",
    ));
    let allowed = &config.to_unredacted_json()["routes"][0]["auth"]["allow"];
    assert_eq!(*allowed, serde_json::json!(["group:_gold"]));
}

#[test]
fn several_files_are_merged_and_must_not_conflict() {
    let source = |name: &str, text: &str| KongFile {
        name: name.to_owned(),
        text: text.to_owned(),
    };
    let of = |sources: &[KongFile]| convert_all(sources, SyncPolicyMapping::Followed, &|_| None);
    let services = source(
        "a.yml",
        "_format_version: '3.0'\nservices: [{name: s, url: 'http://h'}]",
    );
    let routes = source(
        "b.yml",
        "_format_version: '3.0'\nroutes: [{name: r, service: s, paths: [/r]}]",
    );
    let conversion = of(&[services.clone(), routes]).unwrap();
    assert!(conversion.yaml.contains("upstream: s"), "{}", conversion.yaml);
    assert_eq!(conversion.summary.to_string(), "1 route: all equivalent to Kong");
    let other = source("c.yml", "_format_version: '2.1'");
    let error = of(&[services, other]).unwrap_err().to_string();
    assert!(
        error.starts_with("c.yml:1:1: _format_version: conflicts with the value at a.yml:1:1"),
        "{error}"
    );
    for wrapped in [
        r#"{"config": "_format_version: '3.0'\nservices: [{name: s, url: 'http://h', routes: [{name: r}]}]"}"#,
        "config: {_format_version: '3.0', services: [{name: s, url: 'http://h', routes: [{name: r}]}]}\nhash: a",
        "kind: ConfigMap\ndata:\n  kong.yml: |\n    _format_version: '3.0'\n    services: [{name: s, url: 'http://h', routes: [{name: r}]}]",
    ] {
        assert!(of(&[source("k.yml", wrapped)]).is_ok(), "{wrapped}");
    }
    let manifests = "kind: Namespace\n---\nkind: ConfigMap\ndata:\n  kong.yml: |\n    _format_version: '3.0'\n    \
                     services: [{name: s, url: 'http://h', routes: [{name: r}]}]\n---\nkind: Service\n";
    let conversion = of(&[source("all.yml", manifests)]).unwrap();
    assert!(conversion.yaml.contains("upstream: s"), "{}", conversion.yaml);
}

#[test]
fn a_field_that_is_given_twice_has_to_say_the_same() {
    let twice = |second: &str| {
        format!("_format_version: '3.0'\n_format_version: '{second}'\nroutes: [{{name: r, paths: [/a]}}]")
    };
    assert_eq!(convert_with_findings(&twice("3.0")).0.routes.len(), 1);
    assert!(conversion_errors(&twice("2.1")).contains("kong.yml:2:1: _format_version: duplicate key"));
}

#[test]
fn a_file_without_a_route_answers_404_before_anybody_is_asked_for_a_key() {
    let (config, findings) = convert_with_findings("_format_version: '3.0'\nplugins: [{name: key-auth}]");
    let [only] = config.routes.as_slice() else {
        panic!("{:?}", config.routes)
    };
    let RouteAction::Respond(response) = &only.action else {
        panic!("{only:?}")
    };
    assert_eq!((response.status.as_u16(), &only.auth), (404, &None));
    assert!(
        findings[0].contains("every request gets 404, as in Kong"),
        "{findings:?}"
    );
}

#[test]
fn a_path_with_braces_is_rejected_with_a_valid_suggestion() {
    let text = kong_yaml_with_service(
        "url: 'http://h', routes: [{name: r, paths: ['/users/{id}/baskets']}]",
        "",
    );
    let found = conversion_errors(&text);
    assert!(found.contains("use `~/users/(?<id>[^/]+)/baskets`"), "{found}");
}

#[test]
fn https_only_routes_of_kong_share_one_warning() {
    let kong = "_format_version: '3.0'\nservices:\n- {name: s, url: 'http://h', routes: [\
        {name: a, paths: [/a], protocols: [https]}, {name: b, paths: [/b], protocols: [https]}]}";
    let converted = crate::convert("kong.yml", kong, crate::SyncPolicyMapping::Followed).unwrap();
    let layer = Layer::from_yaml("w.yaml", &converted.yaml).unwrap();
    let surroundings = HostInfo {
        host_name: Some("a".to_owned()),
        ..HostInfo::default()
    };
    let config = Config::resolve(layer.clone(), &surroundings).unwrap();
    let found: Vec<_> = config.warnings(&layer).iter().map(ToString::to_string).collect();
    assert!(
        matches!(&found[..], [one] if one.contains("and 1 more require HTTPS")),
        "{found:#?}"
    );
}

#[test]
fn an_unknown_size_unit_or_algorithm_is_reported_and_the_file_still_loads() {
    let findings = |unit: &str, algorithm: &str| {
        let rest = format!(
            "plugins: [{{name: request-size-limiting, config: {{size_unit: {unit}}}}}]\n\
             upstreams: [{{name: u, algorithm: {algorithm}, targets: [{{target: 'a:1'}}]}}]"
        );
        convert_with_findings(&kong_yaml_with_service(
            "host: u, routes: [{name: a, paths: [/a]}]",
            &rest,
        ))
        .1
        .join("\n")
    };
    assert_eq!(findings("megabytes", "round-robin"), "");
    assert_eq!(findings("bytes", "consistent-hashing"), "");
    let found = findings("kb", "fastest");
    for expected in [
        "size_unit: unknown size unit `kb`; `megabytes` is used",
        "algorithm: unsupported algorithm `fastest`; round robin is used",
    ] {
        assert!(found.contains(expected), "{expected}\n{found}");
    }
}

#[test]
fn the_largest_weights_keep_their_proportion() {
    let rest = format!(
        "upstreams: [{{name: u, targets: [{{target: 'a:1', weight: {}}}, {{target: 'b:1', weight: {}}}]}}]",
        u64::MAX,
        u64::MAX / 2
    );
    let (config, _) = convert_with_findings(&kong_yaml_with_service(
        "host: u, routes: [{name: a, paths: [/a]}]",
        &rest,
    ));
    let json = config.to_unredacted_json();
    let targets = &json["upstreams"][0]["targets"];
    assert_eq!(targets[0]["weight"], 100, "{targets}");
    assert_eq!(targets[1]["weight"], 50, "{targets}");
}
