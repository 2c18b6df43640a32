//! Neither another percent-encoding of a request nor another Ingress bypasses a protected path.

use serde_json::{Value, json};
use weir_config::request::path::{EscapedSlashes, normalize};

use super::nginx::{HTTP_LISTENER, TLS_SPEC, events_text, ingress_yaml};
use crate::tests::{Cluster, json_array_items};

const ALLOWLIST_ANNOTATION: &str = "allowlist-source-range: 10.0.0.0/8";
const USE_REGEX_ANNOTATION: &str = "use-regex: 'true'";

/// Returns a cluster whose namespaces share all hosts.
fn cluster_with_objects(objects: &[String]) -> Cluster {
    let mut cluster = super::nginx::nginx_cluster_with(objects);
    cluster.options.shared_hosts = vec!["*".to_owned()];
    cluster.reconcile();
    cluster
}

/// Whether a request for `path` reaches the Service `two`, which is behind the protected path.
fn is_protected(cluster: &Cluster, path: &str) -> bool {
    let path = normalize(path, EscapedSlashes::Check).unwrap();
    let answer = cluster.simulate_request(HTTP_LISTENER, &format!("a.test{path}"));
    assert!(answer.ends_with("_8080"), "{path}: {answer}");
    answer.ends_with("two_8080")
}

/// Moves an Ingress of ingress-nginx to `class` and the namespace `app`.
fn with_class(ingress: &str, class: &str) -> String {
    let ingress = ingress.replace("Name: nginx", &format!("Name: {class}"));
    ingress.replace("kind: Ingress,", "kind: Ingress, namespace: app,")
}

#[test]
fn a_path_matches_the_decoded_request_as_in_nginx() {
    for (flag, path, protected, open) in [
        (
            USE_REGEX_ANNOTATION,
            "/@me/x",
            &["/%40me/x", "/%40ME/x", "//@me//x", "/y/%2e%2e/%40%6De/x"][..],
            &["/%2540me/x", "/%40you"][..],
        ),
        (
            USE_REGEX_ANNOTATION,
            "/v1/[a-z]+:delete$",
            &["/v1/a:delete", "/v1/a%3adelete"],
            &["/v1/a%3Bdelete"],
        ),
        (
            USE_REGEX_ANNOTATION,
            "/api/[@:]a.min",
            &["/api/%3Aa%2Bmin"],
            &["/api/%3Aa%2B%2Bmin"],
        ),
        (
            USE_REGEX_ANNOTATION,
            r"/café\x20x/.$",
            &["/caf%c3%a9%20x/%20"],
            &["/caf%C3%A9%20x/ab"],
        ),
        (
            USE_REGEX_ANNOTATION,
            "/admin|/secret",
            &["/admin", "/a/secret"],
            &["/a/admin"],
        ),
        (
            "",
            "/a:b@c",
            &["/a:b@c", "/a%3Ab@c", "/a:b%40c/d", "/a%3Ab%40c"],
            &["/a%3Ax", "/A:b@c"],
        ),
        ("", "/a?b", &["/a%3Fb"], &["/a"]),
        (
            "",
            "/a%20b",
            &["/a%20b", "/a%2520b", "/a%2520b/c"],
            &["/a%252520b"],
        ),
        (
            USE_REGEX_ANNOTATION,
            "/a%20b",
            &["/a%20b", "/a%2520b"],
            &["/a%252520b"],
        ),
        (
            USE_REGEX_ANNOTATION,
            "/admin$",
            &["/admin", "/admin%0a"],
            &["/admin%0Ax", "/admin%0D"],
        ),
        (
            USE_REGEX_ANNOTATION,
            r"/x/.*\badmin\b",
            &["/x/admin", "/x/%20admin", "/x/%40admin%20"],
            &["/x/admins"],
        ),
        (
            USE_REGEX_ANNOTATION,
            r"/\badmin\B",
            &["/admins"],
            &["/admin", "/admin%20"],
        ),
        (
            USE_REGEX_ANNOTATION,
            "/[a-z&&~~]+/s",
            &["/a/s", "/%26~/s"],
            &["/1/s"],
        ),
        (USE_REGEX_ANNOTATION, r"/a\<b", &["/a%3Cb"], &["/ab"]),
    ] {
        let cluster = cluster_with_objects(&[
            ingress_yaml("open", "", "a.test/ one", ""),
            ingress_yaml(
                "guarded",
                &format!("{ALLOWLIST_ANNOTATION}, {flag}"),
                &format!("a.test{path} two"),
                "",
            ),
        ]);
        for (requests, expected) in [(protected, true), (open, false)] {
            for request in requests {
                assert_eq!(is_protected(&cluster, request), expected, "{path}: {request}");
            }
        }
        assert_eq!(events_text(&cluster), "", "{path}");
    }
}

#[test]
fn an_open_pattern_does_not_match_more_when_the_request_is_encoded() {
    let cluster = cluster_with_objects(&[
        ingress_yaml("open", USE_REGEX_ANNOTATION, "a.test/users/[^@]+$ one", ""),
        ingress_yaml("guarded", ALLOWLIST_ANNOTATION, "a.test/users two", ""),
    ]);
    let answers = ["/users/a%20b", "/users/a@b", "/users/a%40b"].map(|path| is_protected(&cluster, path));
    assert_eq!(answers, [false, true, true]);
}

#[test]
fn spellings_that_cannot_be_matched_are_rejected() {
    let long = ":".repeat(70);
    for (annotations, path, request, status) in [
        ("", "/a:b:c:d:e".to_owned(), "/a:b:c:d%3Ae".to_owned(), "400"),
        ("", format!("/{long}@"), format!("/{long}%40"), "400"),
        ("", "/@a|b".to_owned(), "/%40a%7Cb".to_owned(), "503"),
        ("", "/100%".to_owned(), "/100%25".to_owned(), "503"),
        ("", "/a".repeat(900), "/a".repeat(900), "503"),
        (
            USE_REGEX_ANNOTATION,
            "/@me(?!x)".to_owned(),
            "/%40me".to_owned(),
            "503",
        ),
        (
            USE_REGEX_ANNOTATION,
            format!("/{long}{long}"),
            format!("/{long}{long}"),
            "503",
        ),
    ] {
        let cluster = cluster_with_objects(&[
            ingress_yaml("open", "", "a.test/ one", ""),
            ingress_yaml(
                "guarded",
                &format!("{ALLOWLIST_ANNOTATION}, {annotations}"),
                &format!("a.test{path} two"),
                "",
            ),
        ]);
        assert_eq!(
            cluster.simulate_request(HTTP_LISTENER, &format!("a.test{request}")),
            status,
            "{path}"
        );
    }
}

#[test]
fn a_shorter_open_path_does_not_take_the_rejected_spellings() {
    let cluster = cluster_with_objects(&[
        ingress_yaml("open", "", "a.test/@x/a:b:c one", ""),
        ingress_yaml("guarded", ALLOWLIST_ANNOTATION, "a.test/@x/a:b:c:d two", ""),
    ]);
    for path in ["/%40x/a:b:c:d", "/%40x/a%3Ab%3Ac:d", "/@x/a:b:c%3Ad"] {
        assert_eq!(
            cluster.simulate_request(HTTP_LISTENER, &format!("a.test{path}")),
            "400",
            "{path}"
        );
    }
    assert!(is_protected(&cluster, "/@x/a:b:c:d"));
    assert!(!is_protected(&cluster, "/%40x/a:b:c/e"));
}

#[test]
fn passing_encoded_slashes_is_reported_for_each_protected_ingress() {
    let mut cluster = cluster_with_objects(&[
        ingress_yaml("open", "", "a.test/ one", ""),
        ingress_yaml("guarded", ALLOWLIST_ANNOTATION, "a.test/admin two", ""),
    ]);
    cluster.options.passes_escaped_slashes = true;
    let unenforced =
        crate::translate::pipeline::translate(&cluster.objects, &cluster.options).unenforced_objects;
    let names: Vec<_> = unenforced.iter().map(|one| &*one.name.name).collect();
    assert_eq!(names, ["guarded"]);
    assert!(events_text(&cluster).starts_with("guarded: with `routing.escaped_slashes: pass`"));
}

#[test]
fn a_pattern_of_kong_that_is_too_large_for_all_spellings_is_served_as_written() {
    let mut cluster = cluster_with_objects(&[]);
    cluster.options.take_over.insert("kong".to_owned());
    cluster.upsert_objects(
        &ingress_yaml(
            "large",
            ALLOWLIST_ANNOTATION,
            "a.test/~/u/[^/]{1,255}/x/[^/]{1,255} two",
            "",
        )
        .replace("Name: nginx", "Name: kong"),
    );
    cluster.reconcile();
    assert!(is_protected(&cluster, "/u/a%20b/x/c"));
    assert!(events_text(&cluster).contains("they match only as written"));
}

#[test]
fn overlapping_protected_paths_of_two_classes_are_reported() {
    let cluster = cluster_with_objects(&[
        with_class(
            &ingress_yaml(
                "other",
                &format!("{ALLOWLIST_ANNOTATION}, {USE_REGEX_ANNOTATION}"),
                "a.test/admin.* one",
                "",
            ),
            "weir",
        ),
        ingress_yaml("guarded", ALLOWLIST_ANNOTATION, "a.test/admin two", ""),
    ]);
    let events = events_text(&cluster);
    assert!(
        events.starts_with("other: ") && events.contains("overlaps the protected path `/admin`"),
        "{events}"
    );
}

#[test]
fn every_spelling_is_redirected_to_the_trailing_slash() {
    let cluster = cluster_with_objects(&[ingress_yaml(
        "guarded",
        ALLOWLIST_ANNOTATION,
        "a.test/@me/ two",
        "",
    )]);
    assert!(
        cluster
            .simulate_request(HTTP_LISTENER, "a.test/%40me")
            .contains("301")
    );
}

#[test]
fn a_path_that_nginx_never_matches_takes_no_requests() {
    let cluster = cluster_with_objects(&[
        ingress_yaml("open", "", "a.test//admin one", ""),
        ingress_yaml("guarded", ALLOWLIST_ANNOTATION, "a.test/admin two", ""),
    ]);
    assert!(is_protected(&cluster, "/admin"));
    assert!(events_text(&cluster).starts_with("open: path `//admin` is not served"));
}

#[test]
fn a_prefix_ranks_with_its_trailing_slash_among_patterns_as_in_nginx() {
    let cluster = cluster_with_objects(&[
        ingress_yaml("open", USE_REGEX_ANNOTATION, "a.test/(.*) one", ""),
        ingress_yaml("guarded", ALLOWLIST_ANNOTATION, "a.test/api two", "")
            .replace("ImplementationSpecific", "Prefix"),
    ]);
    let answers = ["/api/users", "/API/", "/api"].map(|path| is_protected(&cluster, path));
    assert_eq!(answers, [true, true, false]);
}

#[test]
fn a_pattern_of_another_class_or_namespace_yields_to_a_protected_path() {
    let open = |path: &str| ingress_yaml("open", USE_REGEX_ANNOTATION, &format!("a.test{path} one"), "");
    let guarded = |more: &str, path: &str| {
        ingress_yaml(
            "guarded",
            &format!("{ALLOWLIST_ANNOTATION}, {more}"),
            &format!("a.test{path} two"),
            "",
        )
    };
    let native = |ingress: String| ingress.replace("Name: nginx", "Name: weir");
    for pair in [
        [open("/(.*)"), with_class(&guarded("", "/admin"), "weir")],
        [open("/()()(.*)"), native(guarded("", "/admin"))],
        [
            open("/[a-z/]+(.*)"),
            with_class(&guarded(USE_REGEX_ANNOTATION, "/(admin)"), "weir"),
        ],
        [with_class(&open("/(.*)"), "weir"), guarded("", "/admin")],
        [with_class(&open("/(.*)"), "weir"), native(guarded("", "/admin"))],
        [
            with_class(&ingress_yaml("open", "", "a.test/~/.* one", ""), "weir"),
            guarded("", "/admin"),
        ],
    ] {
        let cluster = cluster_with_objects(&pair);
        let answers = ["/admin", "/admin/users", "/shop"].map(|path| is_protected(&cluster, path));
        assert_eq!(answers, [true, true, false], "{pair:?}");
        let events = events_text(&cluster);
        assert!(
            events.starts_with("open: ") && events.contains("yields to the protected path"),
            "{events}"
        );
    }
}

#[test]
fn a_protected_path_does_not_outrank_more_specific_paths_or_hosts() {
    let cluster = cluster_with_objects(&[
        ingress_yaml("all", USE_REGEX_ANNOTATION, "*.test/(.*) one", ""),
        ingress_yaml("public", USE_REGEX_ANNOTATION, "*.test/admin/public/(.*) one", ""),
        ingress_yaml("acme", "", "*.test/.well-known/acme-challenge/t one", ""),
        with_class(
            &ingress_yaml("guarded", ALLOWLIST_ANNOTATION, "*.test/admin two", ""),
            "weir",
        ),
        with_class(
            &ingress_yaml(
                "hidden",
                &format!("{ALLOWLIST_ANNOTATION}, {USE_REGEX_ANNOTATION}"),
                "*.test/\\. two",
                "",
            ),
            "weir",
        ),
        ingress_yaml("exact", "", "b.test/ three", ""),
    ]);
    let paths = [
        "/admin/x",
        "/.git",
        "/admin/public/x",
        "/.well-known/acme-challenge/t",
    ];
    assert_eq!(
        paths.map(|path| is_protected(&cluster, path)),
        [true, true, false, false]
    );
    assert_eq!(
        cluster.simulate_request(HTTP_LISTENER, "b.test/admin"),
        "infra_three_8080"
    );
}

#[test]
fn passthrough_does_not_bypass_an_access_control_of_another_class() {
    let relay = ingress_yaml("relay", "ssl-passthrough: 'true'", "a.test/ one", "");
    let guarded = ingress_yaml("guarded", ALLOWLIST_ANNOTATION, "a.test/admin two", "");
    let native = |ingress: &str| ingress.replace("Name: nginx", "Name: weir");
    for pair in [
        [relay.clone(), native(&guarded)],
        [relay.clone(), with_class(&guarded, "weir")],
        [native(&relay), guarded.clone()],
        [with_class(&relay, "weir"), guarded.clone()],
        [with_class(&relay, "weir"), native(&guarded)],
    ] {
        let cluster = cluster_with_objects(&pair);
        let routes = json_array_items(&cluster.config_document["routes"]);
        assert!(
            routes.iter().all(|route| route["tls_passthrough"].is_null()),
            "{pair:?}"
        );
        assert!(
            events_text(&cluster).contains("is not passed through"),
            "{pair:?}"
        );
    }
}

#[test]
fn a_tls_entry_does_not_displace_the_certificate_of_another_namespace() {
    let intruder = ingress_yaml("intruder", "", "b.test/ one", TLS_SPEC).replace(
        "kind: Ingress,",
        "kind: Ingress, namespace: web, created: '2020-01-01T00:00:00Z',",
    );
    let certificates = |cluster: &Cluster| -> Vec<Value> {
        let listeners = json_array_items(&cluster.config_document["listen"]);
        listeners
            .iter()
            .flat_map(|one| json_array_items(&one["tls"]["certificates"]))
            .collect()
    };
    let mut cluster = cluster_with_objects(&[ingress_yaml("owner", "", "a.test/ one", TLS_SPEC)]);
    let own = certificates(&cluster);
    assert_eq!(own[0]["hosts"], json!(["a.test"]));
    cluster.upsert_objects(&intruder);
    cluster.reconcile();
    assert_eq!(certificates(&cluster), own);
}

#[test]
fn a_full_route_table_neither_displaces_an_older_ingress_nor_exposes_a_protected_path() {
    let mut cluster = cluster_with_objects(&[
        ingress_yaml("old", USE_REGEX_ANNOTATION, "a.test/ one", ""),
        ingress_yaml("open", USE_REGEX_ANNOTATION, "b.test/ one", ""),
    ]);
    cluster.upsert_objects(
        &ingress_yaml("guarded", ALLOWLIST_ANNOTATION, "b.test/admin/a{400} two", "").replace(
            "kind: Ingress,",
            "kind: Ingress, created: '2028-01-01T00:00:00Z',",
        ),
    );
    let backend = json!({"service": {"name": "one", "port": {"number": 8080}}});
    // Longer paths rank first. The generated paths and the protected path are all large regular expressions.
    let rule = |number| json!({"host": format!("h{number}.test"), "http": {"paths": [{"path": format!("/~/{number}/a{{400}}"), "pathType": "Prefix", "backend": backend}]}});
    let rules: Value = (0..2049).map(rule).collect();
    cluster.upsert_objects(&format!(
        "- {{kind: Ingress, name: new, created: '2027-01-01T00:00:00Z', spec: {{ingressClassName: weir, rules: {rules}}}}}"
    ));
    let answer = crate::translate::pipeline::translate(&cluster.objects, &cluster.options);
    let routes = answer.configuration.unwrap().routes;
    let forwards = |name: &str| {
        let route = routes
            .iter()
            .find(|route| route.name == format!("ingress_infra_{name}_0-0"));
        route.map(|route| route.upstream().is_some())
    };
    assert_eq!(
        ["old", "open", "guarded"].map(forwards),
        [Some(true), Some(false), None]
    );
    assert!(
        answer
            .events
            .iter()
            .any(|event| event.name.name == "new" && event.message.contains("maximum number"))
    );
}

#[test]
fn a_request_that_matches_no_path_is_checked_before_its_404() {
    let route = cluster_with_objects(&[ingress_yaml("web", ALLOWLIST_ANNOTATION, "a.test/api one", "")])
        .proxy_route_named("ingress_infra_web_0-default");
    assert!(
        route["ip_restriction"].is_object() && !route["body_bytes_max"].is_null(),
        "{route}"
    );
}
