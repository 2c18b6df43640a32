//! A namespace can neither take over nor disable the hosts, routes and limits of an older namespace.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{Rng as _, SeedableRng as _};
use serde_json::{Value, json};
use weir_config::maxima;

use super::nginx::{HTTP_LISTENER, TLS_SPEC, config_map_yaml, events_text, ingress_yaml, nginx_cluster_with};
use crate::tests::{Cluster, json_array_items, json_to_text};

pub(crate) const ALLOWLIST_ANNOTATION: &str = "allowlist-source-range: 10.0.0.0/8";

/// Moves the objects in `text` to `namespace`, and sets their creation time to `year`.
pub(crate) fn with_namespace_and_year(namespace: &str, year: u16, text: &str) -> String {
    text.replace(
        "- {kind:",
        &format!("- {{namespace: {namespace}, created: '{year}-01-01T00:00:00Z', kind:"),
    )
}

/// Returns a newer Ingress in the namespace `web`.
fn newer_ingress(annotations: &str, url: &str) -> String {
    with_namespace_and_year(
        "web",
        2030,
        &ingress_yaml("guest", annotations, &format!("{url} one"), ""),
    )
}

pub(crate) fn random_ingress(random: &mut StdRng, name: &str, hosts: &[&str]) -> String {
    let annotations = [
        ALLOWLIST_ANNOTATION,
        ALLOWLIST_ANNOTATION,
        "limit-rps: '5'",
        "use-regex: 'true'",
        "rewrite-target: /new",
        "app-root: /admin",
        "server-alias: 'a.test,c.test'",
        "ssl-passthrough: 'true'",
        "force-ssl-redirect: 'true'",
        "auth-tls-secret: ca",
        "backend-protocol: HTTPS",
        "server-snippet: 'location ~ x { deny all; }'",
        "configuration-snippet: 'rewrite ^/admin/x /y;'",
        "canary: 'true', canary-weight: '100'",
    ];
    let count = random.random_range(0..3);
    let mut annotations: Vec<_> = annotations.choose_multiple(random, count).copied().collect();
    annotations.dedup();
    let paths = [
        "/",
        "/",
        "/admin",
        "/admin",
        "/admin/",
        "/Admin",
        "/adm",
        "/admin/x",
        "/api",
        "/(.*)",
        "/admin(/|$)(.*)",
        "/[a-z]+/x",
        "/~/.*",
    ];
    let [host, path, kind, class, tls] = [
        hosts,
        &paths[..],
        &["Exact", "Prefix", "Prefix", "ImplementationSpecific"],
        &["nginx", "nginx", "weir", "kong"],
        &["", "", TLS_SPEC],
    ]
    .map(|texts| *texts.choose(random).unwrap());
    let more = if random.random_bool(0.1) {
        "defaultBackend: {service: {name: one, port: {number: 8080}}},"
    } else {
        tls
    };
    let text = ingress_yaml(
        name,
        &annotations.join(", "),
        &format!("{host}{path} one"),
        &more.replace("a.test", &format!("'{host}'")),
    );
    let conditions = if random.random_bool(0.15) {
        r#""konghq.com/methods": GET, "#
    } else {
        ""
    };
    text.replace("ImplementationSpecific", kind)
        .replace("Name: nginx", &format!("Name: {class}"))
        .replace("annotations: {", &format!("annotations: {{{conditions}"))
}

/// Returns all settings that determine how `request` is handled, and the Ingress path that handles it.
pub(crate) fn route_settings_for_request(cluster: &Cluster, request: &str) -> Option<Value> {
    let mut route = cluster.route_for(HTTP_LISTENER, request)?;
    let name = json_to_text(&route["name"]);
    let applies = |rule: &Value| json_array_items(&rule["route"]).contains(&json!(name));
    let rules: Vec<_> = json_array_items(&cluster.config_document["rules"])
        .into_iter()
        .filter(applies)
        .map(|rule| rule["name"].clone())
        .collect();
    let upstream = cluster.upstream_of(&route);
    // Ignore these keys, because they vary with the numbering of priorities and with whether port 443 is open.
    for key in ["hosts", "listeners", "matches"] {
        route.as_object_mut()?.remove(key);
    }
    route["name"] = json!(name.split('_').take(4).collect::<Vec<_>>().join("_"));
    Some(json!({"route": route, "upstream": upstream, "rules": rules}))
}

#[test]
fn newer_ingresses_of_another_namespace_change_no_protected_or_limited_route() {
    let seeds = std::env::var("WEIR_TEST_SEEDS").map_or(60, |text| text.parse().unwrap());
    let (mut guarded, mut added) = (0, 0);
    for seed in 0..seeds {
        let random = &mut StdRng::seed_from_u64(seed);
        let is_exclusive = seed % 3 == 0;
        let older = (0..3).map(|index| {
            let namespace = if index < 2 { "infra" } else { "app" };
            with_namespace_and_year(
                namespace,
                2020 + index,
                &random_ingress(
                    random,
                    &format!("i{index}"),
                    if is_exclusive {
                        &["a.test", "*.test"]
                    } else {
                        &["a.test"]
                    },
                ),
            )
        });
        let older: Vec<_> = older.collect();
        let newer = (0..3).map(|index| {
            with_namespace_and_year(
                "web",
                2030,
                &random_ingress(
                    random,
                    &format!("i{index}"),
                    &["a.test", "a.test", "b.test", "*.test"],
                ),
            )
        });
        let newer = newer.collect::<Vec<_>>().concat();
        let mut cluster = Cluster::new(
            "- {kind: IngressClass, namespace: '', name: weir, spec: {controller: weir-gateway.github.io/gateway}}",
        );
        cluster.options.take_over = ["kong", "nginx"].map(str::to_owned).into();
        cluster.options.has_exclusive_hosts = is_exclusive;
        let paths = [
            "/", "/admin", "/admin/", "/admin/x", "/admin/y", "/ADMIN", "/adminx", "/api/x", "/z",
        ];
        let requests: Vec<_> = paths
            .iter()
            .flat_map(|path| ["http", "https"].map(|scheme| format!("a.test{path} scheme:{scheme}")))
            .collect();
        let [before, after] = [&older.concat(), &newer].map(|objects| {
            cluster.upsert_objects(objects);
            cluster.reconcile();
            requests
                .iter()
                .map(|request| route_settings_for_request(&cluster, request))
                .collect::<Vec<_>>()
        });
        for ((request, before), after) in requests.iter().zip(before).zip(after) {
            let Some(before) = before.filter(|one| one["route"]["respond"]["status"] != 404) else {
                continue;
            };
            let is_guarded = before["route"]["ip_restriction"].is_object() || before["rules"] != json!([]);
            let is_taken = after
                .as_ref()
                .is_some_and(|after| json_to_text(&after["route"]["name"]).starts_with("ingress_web_"));
            // A newer namespace may add paths below an unprotected path. It must never change how the older route handles a
            // request.
            if is_taken && !is_guarded && !is_exclusive {
                added += 1;
                let is_silent = !events_text(&cluster).contains("of another namespace matches too");
                // No Event is expected for requests that previously had no backend on this host.
                let name = json_to_text(&before["route"]["name"]);
                // The default backend of a canary serves no requests.
                let serves_rest = |one: &String| one.contains("defaultBackend") && !one.contains("/canary");
                let has_backend = older.iter().any(serves_rest);
                let is_default = name.contains("_default") || (name.contains("-default") && !has_backend);
                assert!(
                    !is_silent || is_default,
                    "seed {seed}: {request}\n{}{newer}",
                    older.concat()
                );
                continue;
            }
            guarded += usize::from(is_guarded);
            // Any named host precedes a default backend for all hosts.
            if is_taken && json_to_text(&before["route"]["name"]).contains("_default") {
                continue;
            }
            assert_eq!(
                Some(before),
                after,
                "seed {seed}: {request}\n{}{newer}",
                older.concat()
            );
        }
    }
    assert!(guarded > 50 && added > 5, "{guarded} {added}");
}

#[test]
fn an_excluded_guest_does_not_replace_the_404_or_the_root_redirect_of_a_host() {
    let mut cluster = nginx_cluster_with(&[ingress_yaml("web", "app-root: /admin", "a.test/admin one", "")]);
    cluster.options.has_exclusive_hosts = true;
    let [before, after] = [String::new(), newer_ingress("", "a.test/")].map(|objects| {
        if !objects.is_empty() {
            cluster.upsert_objects(&objects);
        }
        cluster.reconcile();
        ["a.test/", "a.test/other"].map(|request| route_settings_for_request(&cluster, request).unwrap())
    });
    assert_eq!(before[0]["route"]["redirect"]["path"], "/admin");
    assert_eq!(before, after);
}

#[test]
fn the_older_of_two_equal_paths_is_served_whatever_their_types() {
    let types = ["Prefix", "ImplementationSpecific"];
    for class in ["nginx", "weir"] {
        for (namespace, annotations) in [
            ("web", ""),
            ("web", ALLOWLIST_ANNOTATION),
            ("infra", ALLOWLIST_ANNOTATION),
        ] {
            for (path, older, newer) in [("/", 0, 1), ("/admin", 1, 0), ("/admin", 0, 1)] {
                let url = format!("a.test{path} one");
                let pair = [
                    with_namespace_and_year("infra", 2020, &ingress_yaml("old", annotations, &url, ""))
                        .replace(types[1], types[older]),
                    with_namespace_and_year(namespace, 2030, &ingress_yaml("new", "", &url, ""))
                        .replace(types[1], types[newer]),
                ];
                let cluster = nginx_cluster_with(
                    &pair
                        .each_ref()
                        .map(|one| one.replace("Name: nginx", &format!("Name: {class}"))),
                );
                let route = cluster
                    .route_for(HTTP_LISTENER, &format!("a.test{path}"))
                    .unwrap();
                assert_eq!(route["name"], "ingress_infra_old_0-0", "{class} {pair:?}");
            }
        }
    }
}

#[test]
fn a_guest_adds_paths_only_where_the_older_namespace_has_no_access_control_or_limit() {
    let policy = |kind: &str, group: &str, name: &str| {
        format!(
            "- {{kind: LimitPolicy, name: p, spec: {{targetRefs: [{{group: '{group}', kind: {kind}, name: {name}}}], rules: [{{windows: 5/minute}}]}}}}\n"
        )
    };
    let global = config_map_yaml("whitelist-source-range: 10.0.0.0/8");
    for (own, other, theirs, is_served) in [
        ("", String::new(), "", true),
        ("use-regex: 'true'", String::new(), "", true),
        ("", String::new(), "use-regex: 'true'", true),
        ("", global.clone(), "", true),
        ("", global, "allowlist-source-range: 0.0.0.0/0", false),
        (ALLOWLIST_ANNOTATION, String::new(), "", false),
        ("limit-rps: '5'", String::new(), "", false),
        ("", policy("Ingress", "networking.k8s.io", "web"), "", false),
        ("", policy("Service", "", "one"), "", false),
    ] {
        let mut cluster = nginx_cluster_with(&[
            ingress_yaml("web", own, "a.test/ one", ""),
            other.clone(),
            newer_ingress(theirs, "a.test/api"),
        ]);
        let expected = if is_served {
            "web_one_8080"
        } else {
            "infra_one_8080"
        };
        assert_eq!(
            cluster.simulate_request(HTTP_LISTENER, "a.test/api"),
            expected,
            "{own} {other} {theirs}"
        );
        assert_eq!(
            events_text(&cluster).contains("guest: path `/api` of host `a.test` is not served"),
            !is_served
        );
        let advisories = |cluster: &Cluster| {
            events_text(cluster)
                .matches("gets the requests for path `/api`")
                .count()
        };
        assert_eq!(
            advisories(&cluster),
            if is_served { 2 } else { 0 },
            "{own} {theirs}"
        );
        cluster.options.has_exclusive_hosts = true;
        cluster.reconcile();
        assert_eq!(
            cluster.simulate_request(HTTP_LISTENER, "a.test/api"),
            "infra_one_8080"
        );
        assert_eq!(advisories(&cluster), 0);
        cluster.options.shared_hosts = vec!["*.test".to_owned()];
        cluster.reconcile();
        assert_eq!(
            cluster.simulate_request(HTTP_LISTENER, "a.test/api"),
            "web_one_8080"
        );
        assert_eq!(advisories(&cluster), 0);
    }
}

#[test]
fn a_host_below_the_wildcard_of_an_older_namespace_is_reported() {
    for (year, count) in [(2020, 2), (2040, 0)] {
        let cluster = nginx_cluster_with(&[
            with_namespace_and_year("infra", year, &ingress_yaml("all", "", "*.test/ one", "")),
            newer_ingress("", "a.test/"),
        ]);
        assert_eq!(cluster.simulate_request(HTTP_LISTENER, "a.test/"), "web_one_8080");
        assert_eq!(
            events_text(&cluster)
                .matches("gets the requests for host `a.test`")
                .count(),
            count
        );
    }
}

#[test]
fn a_newer_namespace_cannot_take_the_host_of_a_redirect_or_alias() {
    for annotations in ["from-to-www-redirect: 'true'", "server-alias: www.a.test"] {
        let owner = ingress_yaml("web", annotations, "a.test/ one", "");
        let expected = nginx_cluster_with(std::slice::from_ref(&owner))
            .simulate_request(HTTP_LISTENER, "www.a.test/api");
        for (theirs, path, is_exclusive) in [
            ("", "/", false),
            ("canary: 'true'", "/", false),
            ("", "/", true),
            ("", "/api", true),
        ] {
            let mut cluster =
                nginx_cluster_with(&[owner.clone(), newer_ingress(theirs, &format!("www.a.test{path}"))]);
            cluster.options.has_exclusive_hosts = is_exclusive;
            cluster.reconcile();
            assert_eq!(
                cluster.simulate_request(HTTP_LISTENER, "www.a.test/api"),
                expected,
                "{annotations} {theirs} {path}"
            );
        }
        let mut cluster = nginx_cluster_with(&[owner, newer_ingress("", "www.a.test/")]);
        cluster.options.shared_hosts = vec!["www.a.test".to_owned()];
        cluster.reconcile();
        assert_eq!(
            cluster.simulate_request(HTTP_LISTENER, "www.a.test/api"),
            "web_one_8080"
        );
    }
}

#[test]
fn regular_expressions_of_several_namespaces_keep_their_own_requests() {
    let rewrite = "rewrite-target: /$2";
    for (own, path, theirs, their_path, expected) in [
        (
            format!("{ALLOWLIST_ANNOTATION}, {rewrite}"),
            "/api(/|$)(.*)",
            rewrite,
            "/api-v2(/|$)(.*)",
            ["infra", "web"],
        ),
        (String::new(), "/api", rewrite, "/()(.*)", ["infra", "web"]),
        (
            rewrite.to_owned(),
            "/()(.*)",
            ALLOWLIST_ANNOTATION,
            "/api-v2",
            ["infra", "web"],
        ),
    ] {
        let newer_ingress =
            newer_ingress(theirs, &format!("a.test{their_path}")).replace("Name: nginx", "Name: weir");
        let cluster = nginx_cluster_with(&[
            ingress_yaml("web", &own, &format!("a.test{path} one"), "")
                .replace("ImplementationSpecific", "Prefix"),
            newer_ingress,
        ]);
        let answers = ["/api/x", "/api-v2/x"]
            .map(|path| cluster.simulate_request(HTTP_LISTENER, &format!("a.test{path}")));
        assert_eq!(
            answers,
            expected.map(|namespace| format!("{namespace}_one_8080")),
            "{path} {their_path}"
        );
    }
}

#[test]
fn only_the_namespace_of_the_login_service_may_add_paths_below_an_authenticated_one() {
    for (url, outpost) in [
        (
            "http://one.web.svc.cluster.local:8080/login/check",
            "web_one_8080",
        ),
        ("https://$host/login/check", "web_one_8080"),
        ("https://id.test/login/check", "infra_one_8080"),
    ] {
        let cluster = nginx_cluster_with(&[
            ingress_yaml("web", &format!("auth-url: '{url}'"), "a.test/ one", ""),
            newer_ingress("", "a.test/login"),
            with_namespace_and_year("app", 2031, &ingress_yaml("other", "", "a.test/other one", "")),
        ]);
        assert_eq!(
            ["/login/start", "/other"]
                .map(|path| cluster.simulate_request(HTTP_LISTENER, &format!("a.test{path}"))),
            [outpost, "infra_one_8080"],
            "{url}"
        );
    }
}

#[test]
fn a_guest_cannot_answer_the_authentication_requests_of_an_older_ingress() {
    let cluster = nginx_cluster_with(&[
        ingress_yaml("web", "auth-url: 'https://id.test/check'", "a.test/ one", ""),
        ingress_yaml("login", "", "id.test/ two", ""),
        newer_ingress("", "id.test/check"),
    ]);
    assert_eq!(
        cluster.simulate_request(HTTP_LISTENER, "id.test/check"),
        "infra_two_8080"
    );
}

#[test]
fn a_guest_cannot_change_the_protocol_of_another_namespaces_upstream() {
    let cluster = nginx_cluster_with(&[
        ingress_yaml("web", "", "a.test/ one", ""),
        newer_ingress("auth-url: 'https://one.infra.svc:8080/'", "b.test/"),
    ]);
    assert!(cluster.upstream_of(&cluster.proxy_route_named("ingress_infra_web_0-0"))["tls"].is_null());
}

#[test]
fn a_guest_cannot_replace_the_default_certificate_of_an_older_host() {
    let mut cluster = nginx_cluster_with(&[
        ingress_yaml("web", "", "a.test/ one", "tls: [{hosts: [a.test]}],"),
        with_namespace_and_year(
            "web",
            2030,
            &ingress_yaml("guest", "", "a.test/api one", TLS_SPEC),
        ),
    ]);
    cluster.options.default_certificate = Some(crate::resources::Name::new("infra", "cert"));
    cluster.reconcile();
    let listeners = json_array_items(&cluster.config_document["listen"]);
    assert_eq!(
        listeners
            .iter()
            .flat_map(|one| json_array_items(&one["tls"]["certificates"]))
            .count(),
        1
    );
}

#[test]
fn exclusive_hosts_also_hold_for_the_routes_of_a_gateway() {
    let route = |name: &str, hosts: &str, path: &str| {
        format!("- {{kind: HTTPRoute, name: {name}, spec: {{parentRefs: [{{name: all, namespace: infra}}], hostnames: [{hosts}],
    rules: [{{matches: [{{path: {{value: {path}}}}}], backendRefs: [{{name: one, port: 8080}}]}}]}}}}\n")
    };
    let mut cluster = Cluster::new(
        &(route("old", "a.test, '*.b.test'", "/")
            + &with_namespace_and_year("web", 2030, &route("new", "a.test, x.b.test, c.test", "/api"))),
    );
    let answers = |cluster: &Cluster| {
        ["a.test", "x.b.test", "c.test"]
            .map(|host| cluster.simulate_request("infra_all_80", &format!("{host}/api")))
    };
    assert_eq!(answers(&cluster), ["web_one_8080"; 3]);
    cluster.options.has_exclusive_hosts = true;
    cluster.reconcile();
    assert_eq!(
        answers(&cluster),
        ["infra_one_8080", "infra_one_8080", "web_one_8080"]
    );
    assert_eq!(
        events_text(&cluster)
            .matches("reserves it for namespace `infra`")
            .count(),
        2
    );
}

#[test]
fn a_gateway_overrides_the_operators_annotations_only_where_that_is_allowed() {
    let mut cluster = Cluster::new(
        "- {kind: Gateway, name: a, spec: {gatewayClassName: weir, infrastructure: {labels: {pool: public}, annotations: {lb/scheme: public, dns: a.test}},
    listeners: [{name: a, port: 80, protocol: HTTP}]}}",
    );
    cluster.options.service_annotations = [("lb/scheme".to_owned(), "internal".to_owned())].into();
    for (keys, expected) in [
        (vec![], json!(["internal", "a.test", "public"])),
        (vec!["dns"], json!(["internal", "a.test", null])),
        (vec!["lb/*"], json!(["public", null, null])),
    ] {
        cluster.options.gateway_keys = keys.into_iter().map(str::to_owned).collect();
        cluster.reconcile();
        let name = crate::gateway_api::services::service_name(
            &crate::resources::Name::new("infra", "a"),
            &cluster.options,
        );
        let metadata = &cluster.object(&format!("Service weir/{name}"))["metadata"];
        assert_eq!(
            json!([
                metadata["annotations"]["lb/scheme"],
                metadata["annotations"]["dns"],
                metadata["labels"]["pool"]
            ]),
            expected
        );
        assert!(events_text(&cluster).contains("in `infrastructure` is ignored"));
    }
}

#[test]
fn an_excess_of_rules_affects_only_the_newest() {
    let limited = |name: &str, count: usize| {
        let rules = vec!["{windows: 5/minute}"; count].join(", ");
        format!(
            "- {{kind: LimitPolicy, name: {name}, spec: {{targetRefs: [{{kind: Service, name: one}}], rules: [{rules}]}}}}\n"
        )
    };
    let mut cluster = nginx_cluster_with(&[
        ingress_yaml("web", "limit-rps: '5'", "a.test/ one", ""),
        with_namespace_and_year("app", 2030, &ingress_yaml("web", "", "b.test/ one", "")),
    ]);
    cluster.upsert_objects(&limited("old", 1));
    for number in 0..maxima::RULES_MAX / 16 {
        cluster.upsert_objects(&with_namespace_and_year(
            "app",
            2030,
            &limited(&format!("p{number}"), 16),
        ));
    }
    let answer = crate::translate::pipeline::translate(&cluster.objects, &cluster.options);
    let rules = answer.configuration.unwrap().limits.rules;
    assert_eq!(
        (
            rules.len(),
            rules.iter().filter(|rule| rule.name.contains("infra_")).count()
        ),
        (maxima::RULES_MAX, 2)
    );
    assert_eq!(
        answer
            .unenforced_objects
            .iter()
            .map(|one| &*one.name.namespace)
            .collect::<Vec<_>>(),
        ["app"]
    );
}

#[test]
fn an_excess_of_listeners_leaves_the_ingresses_their_ports() {
    let mut cluster = nginx_cluster_with(&[ingress_yaml("web", "", "a.test/ one", TLS_SPEC)]);
    let listeners: Value = (1..=64)
        .map(|port| json!({"name": format!("p{port}"), "port": port, "protocol": "HTTP"}))
        .collect();
    for number in 0..16 {
        cluster.upsert_objects(&with_namespace_and_year("web", 2030, &format!("- {{kind: Gateway, name: g{number}, spec: {{gatewayClassName: weir, listeners: {listeners}}}}}")));
    }
    let answer = crate::translate::pipeline::translate(&cluster.objects, &cluster.options);
    let listen = answer.configuration.unwrap().listen;
    assert_eq!(
        listen
            .iter()
            .filter(|one| one
                .name
                .as_ref()
                .is_some_and(|name| name.starts_with("weir_ingress_")))
            .count(),
        2
    );
    assert!(
        answer
            .events
            .iter()
            .any(|event| event.message.contains("maximum number of listeners"))
    );
}

#[test]
fn a_route_or_consumer_of_another_namespace_does_not_switch_off_a_consumers_limit() {
    let route = |plugins: &str| {
        format!(
            "- {{kind: HTTPRoute, name: a, annotations: {{konghq.com/plugins: '{plugins}'}}, spec: {{parentRefs: [{{name: all, namespace: infra}}], rules: [{{backendRefs: [{{name: one, port: 8080}}]}}]}}}}\n"
        )
    };
    let mut cluster = Cluster::new(
        &(route("auth")
            + "
- {kind: KongClusterPlugin, namespace: '', name: auth, plugin: key-auth}
- {kind: KongClusterPlugin, namespace: '', name: free, plugin: rate-limiting, config: {minute: 5}}
- {kind: KongClusterPlugin, namespace: '', name: team, plugin: rate-limiting, config: {minute: 50}}
- {kind: KongConsumer, name: ann, username: ann, annotations: {konghq.com/plugins: free}}
- {kind: KongConsumerGroup, name: staff, annotations: {konghq.com/plugins: team}}"),
    );
    let rules = |cluster: &Cluster| -> Vec<_> {
        let rules = json_array_items(&cluster.config_document["rules"]).into_iter();
        let own = rules.filter(|rule| json_array_items(&rule["route"]).contains(&json!("http_infra_a_0")));
        own.map(|rule| json_to_text(&rule["name"]))
            .filter(|name| !name.ends_with("bob"))
            .collect()
    };
    let before = rules(&cluster);
    assert_eq!(before.len(), 2, "{before:?}");
    cluster.upsert_objects(&with_namespace_and_year(
        "web",
        2030,
        &route("free").replace("rules:", "hostnames: [b.test], rules:"),
    ));
    cluster.upsert_objects(&with_namespace_and_year(
        "app",
        2030,
        "- {kind: KongConsumer, name: bob, username: bob, annotations: {konghq.com/plugins: team}}",
    ));
    cluster.reconcile();
    let mut after = rules(&cluster);
    after.sort();
    assert_eq!(after, before);
}

#[test]
fn a_guest_may_take_the_requests_that_no_older_path_matches() {
    let fallback = "defaultBackend: {service: {name: two, port: {number: 8080}}},";
    let guest_fallback = with_namespace_and_year(
        "web",
        2030,
        &ingress_yaml("guest", "", "a.test/b one", &fallback.replace("two", "one")),
    );
    for (more, newer_ingress, expected) in [
        (
            TLS_SPEC,
            newer_ingress("", "a.test/")
                .replace("Name: nginx", "Name: weir")
                .replace("ImplementationSpecific", "Prefix"),
            "web_one_8080",
        ),
        ("", guest_fallback.clone(), "web_one_8080"),
        (fallback, newer_ingress("", "a.test/"), "web_one_8080"),
        (fallback, guest_fallback, "infra_two_8080"),
    ] {
        let cluster = nginx_cluster_with(&[
            ingress_yaml("web", "", "a.test/api one", more),
            newer_ingress.clone(),
        ]);
        assert_eq!(
            cluster.simulate_request(HTTP_LISTENER, "a.test/x scheme:http"),
            expected,
            "{more} {newer_ingress}"
        );
        assert_eq!(
            cluster.simulate_request(HTTP_LISTENER, "a.test/api scheme:https"),
            "infra_one_8080"
        );
    }
}
