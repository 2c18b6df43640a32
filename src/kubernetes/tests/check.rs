//! `weir check --manifests`.

use serde_json::{Value, json};

use crate::check::Manifests;
use crate::options::Options;
use crate::{CheckResult, ManifestReport};

fn ingress_manifest(name: &str, class: Option<&str>, annotations: &Value) -> Value {
    let prefixed =
        |(key, value): (&String, &Value)| (format!("nginx.ingress.kubernetes.io/{key}"), value.clone());
    let annotations: Value = annotations.as_object().unwrap().iter().map(prefixed).collect();
    let host = format!("{name}.test");
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
        "metadata": {"name": name, "annotations": annotations, "creationTimestamp": null},
        "spec": {"ingressClassName": class, "tls": [{"hosts": [host], "secretName": "cert"}], "rules": [{"host": host, "http": {"paths": [
            {"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "app", "port": {"name": "http"}}}},
        ]}}]},
    })
}

pub(super) fn check_manifests(text: &str) -> ManifestReport {
    let mut manifests = Manifests::default();
    manifests.add("a.yaml", text).unwrap();
    manifests.check(&test_options())
}

fn test_options() -> Options {
    Options {
        take_over: ["kong", "nginx"].map(str::to_owned).into(),
        ..Options::default()
    }
}

/// Returns the check result of the object `name`, and its reasons.
pub(super) fn check_result_of(report: &ManifestReport, name: &str) -> (CheckResult, String) {
    let object = report.objects.iter().find(|one| one.name.ends_with(name));
    let object = object.unwrap_or_else(|| panic!("no {name} in {report:?}"));
    (object.result, object.reasons.join("; "))
}

#[test]
fn each_ingress_gets_a_result_and_a_reason_without_its_services_and_secrets() {
    let nginx = Some("nginx");
    for (class, annotations, expected, reason) in [
        (nginx, json!({}), CheckResult::Working, ""),
        (None, json!({"misspelled": "1"}), CheckResult::Working, ""),
        (
            Some("nginx-internal"),
            json!({"auth-type": "basic", "auth-secret": "users"}),
            CheckResult::Working,
            "",
        ),
        (
            nginx,
            json!({"custom-http-errors": "404"}),
            CheckResult::Different,
            "custom-http-errors",
        ),
        (
            nginx,
            json!({"limit-rate": "1"}),
            CheckResult::Different,
            "not enforced",
        ),
        (
            nginx,
            json!({"global-rate-limit": "1"}),
            CheckResult::Different,
            "global-rate-limit",
        ),
        (
            nginx,
            json!({"enable-modsecurity": "true"}),
            CheckResult::Closed,
            "enable-modsecurity",
        ),
        (
            nginx,
            json!({"ssl-redirect": false}),
            CheckResult::Closed,
            "put its value in quotes",
        ),
        (Some("traefik"), json!({}), CheckResult::Skipped, "traefik"),
    ] {
        let report = check_manifests(&ingress_manifest("web", class, &annotations).to_string());
        let (actual, reasons) = check_result_of(&report, "web");
        assert_eq!(actual, expected, "{annotations}: {reasons}");
        assert!(
            reasons.contains(reason) && reasons.is_empty() == reason.is_empty(),
            "{reasons}"
        );
        assert_eq!(report.warnings, [""; 0]);
    }
    let report = check_manifests(&ingress_manifest("web", None, &json!({})).to_string());
    assert_eq!(report.assumptions, ["`nginx` is the default IngressClass"]);
    assert_eq!(
        report.unchecked,
        [
            "Service default/app",
            "Secret default/cert",
            "ConfigMap ingress-nginx/ingress-nginx-controller"
        ]
    );
}

#[test]
fn objects_in_the_input_replace_the_assumptions() {
    let basic = json!({"auth-type": "basic", "auth-secret": "users"});
    let text = format!(
        "{}\n---\n{}\n---\n{}\n---\n
kind: Secret\napiVersion: v1\nmetadata: {{name: users}}\nstringData: {{auth: 'ann:rqXexS6ZhobKA'}}\n---
kind: IngressClass\napiVersion: networking.k8s.io/v1\nmetadata: {{name: nginx}}\nspec: {{controller: k8s.io/ingress-nginx}}\n---
kind: Ingress\napiVersion: extensions/v1beta1\nmetadata: {{name: old}}\n---
kind: TCPIngress\napiVersion: configuration.konghq.com/v1beta1\nmetadata: {{name: tcp}}\n---
kind: Gateway\napiVersion: networking.istio.io/v1\nmetadata: {{name: istio}}\n---\nreplicas: 3\n",
        ingress_manifest("guarded", Some("nginx"), &basic),
        ingress_manifest("classless", None, &basic),
        ingress_manifest("internal", Some("nginx-internal"), &json!({})),
    );
    let report = check_manifests(&text);
    for (name, reason) in [
        ("guarded", "no usable user"),
        ("classless", "no class"),
        ("internal", "does not adopt"),
        ("old", "removed in Kubernetes 1.22"),
        ("tcp", "does not support"),
    ] {
        let (actual, reasons) = check_result_of(&report, name);
        assert!(
            actual == CheckResult::Closed && reasons.contains(reason),
            "{name}: {reasons}"
        );
        assert!(!reasons.contains("rqXexS6ZhobKA"));
    }
    assert_eq!(report.objects.len(), 5);
}

#[test]
fn gateway_api_and_kong_objects_are_checked_too() {
    let route = |name: &str, parent: &str, plugins: &str, rule: &str| {
        format!(
            "- {{kind: HTTPRoute, metadata: {{name: {name}, annotations: {{{plugins}}}}}, spec: {{parentRefs: [{{name: {parent}}}], \
             hostnames: [{name}.test], rules: [{{backendRefs: [{{name: app, port: 80}}], {rule}}}]}}}}\n"
        )
    };
    let text = [
        "kind: List\nitems:
- {kind: Gateway, metadata: {name: edge}, spec: {gatewayClassName: kong, listeners: [{name: a, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}]}}
- {kind: KongPlugin, metadata: {name: directory}, plugin: ldap-auth}\n".to_owned(),
        route("plain", "edge", "", ""),
        route("guarded", "edge", "konghq.com/plugins: directory", ""),
        route("filtered", "edge", "", "filters: [{type: ExternalAuth}]"),
        route("foreign", "other", "", ""),
    ];
    let report = check_manifests(&text.concat());
    assert_eq!(
        ["edge", "plain", "guarded", "filtered", "foreign"].map(|name| check_result_of(&report, name).0),
        [
            CheckResult::Working,
            CheckResult::Working,
            CheckResult::Closed,
            CheckResult::Closed,
            CheckResult::Skipped
        ],
        "{report:#?}"
    );
    assert!(check_result_of(&report, "directory").1.contains("ldap-auth"));
}

#[test]
fn no_finding_is_lost_among_many_objects_or_to_a_duplicate() {
    let different = json!({"custom-http-errors": "404"});
    let mut items: Vec<_> = (0..1100)
        .map(|number| ingress_manifest(&format!("n{number}"), Some("nginx"), &different))
        .collect();
    items.insert(0, ingress_manifest("n7", Some("nginx"), &json!({})));
    for item in &mut items {
        item["spec"]["tls"].take();
        item.as_object_mut().unwrap().remove("kind");
    }
    let report = check_manifests(&json!({"kind": "IngressList", "items": items}).to_string());
    assert_eq!(
        report
            .objects
            .iter()
            .filter(|one| one.result == CheckResult::Different)
            .count(),
        1100
    );
    assert!(report.warnings[0].contains("default/n7 in a.yaml is not checked"));
}

#[test]
fn a_syntax_error_names_its_line_without_quoting_it() {
    let error = Manifests::default()
        .add("a.yaml", "kind: Secret\nstringData: [hunter2\nb: {{ .Values }}\n")
        .unwrap_err()
        .concat();
    assert!(
        error.contains("line") && error.contains("helm template") && !error.contains("hunter2"),
        "{error}"
    );
}

#[test]
fn a_mistake_in_a_manifest_is_never_skipped_or_reported_as_working() {
    let valid = ingress_manifest("web", Some("nginx"), &json!({})).to_string();
    for (right, wrong, reason) in [
        ("\"Ingress\"", "\"ingress\"", "kind `ingress`"),
        ("\"Ingress\"", "\"Ingress \"", "kind `Ingress `"),
        ("\"web\"", "\"my_web\"", "lowercase letters"),
        ("\"rules\"", "\"rule\"", "needs `spec.rules`"),
        (
            "\"pathType\"",
            "\"type\"",
            "`spec.rules[0].http.paths[0]`: set `pathType`",
        ),
        ("Prefix", "prefix", "set `pathType`"),
        ("\"path\":\"/\"", "\"path\":\"api\"", "start with a slash"),
        ("\"path\":\"/\"", "\"path\":\"/a//b\"", "cannot have `//`"),
        ("\"paths\"", "\"path\"", "needs `paths`"),
        ("\"service\"", "\"serviceName\"", "either `service` or `resource`"),
        (
            "\"name\":\"http\"",
            "\"name\":\"http\",\"number\":80",
            "both `name` and `number`",
        ),
        ("web.test", "Web.test", "lowercase letters"),
        ("web.test", "${HOST}", "invalid hostname"),
        ("\"name\":\"http\"", "\"numbr\":80", "has no port"),
        ("\"name\":\"http\"", "\"number\":\"80\"", "invalid object"),
    ] {
        let report = check_manifests(&format!(
            r#"{{"kind": "list", "items": [{}]}}"#,
            valid.replace(right, wrong)
        ));
        let (actual, reasons) = check_result_of(&report, "web");
        assert!(
            actual == CheckResult::Closed && reasons.contains(reason),
            "{wrong}: {reasons}"
        );
    }
}

#[test]
fn a_broken_document_is_reported_with_its_line_and_the_others_are_checked() {
    let valid = |name| ingress_manifest(name, Some("nginx"), &json!({})).to_string();
    let twice = valid("twice").replace(
        r#""ingressClassName":"#,
        "\"ingressClassName\":\"traefik\",\n \"ingressClassName\":",
    );
    let text = format!(
        "%YAML 1.2\n---\n{}\n--- # two\n{twice}\n---\r\nkind: Service\nmetadata: a: b\n---\nkind: Ingress\n---\n{}\n",
        valid("first"),
        valid("last")
    );
    let mut manifests = Manifests::default();
    let errors = manifests.add("a.yaml", &text).unwrap_err();
    assert!(
        errors[0].starts_with("a.yaml: invalid YAML") && errors[0].contains("line 9,"),
        "{errors:?}"
    );
    assert!(
        errors[1].starts_with("a.yaml: document at line 10: ") && errors.len() == 2,
        "{errors:?}"
    );
    let report = manifests.check(&test_options());
    assert_eq!(
        ["first", "twice", "last"].map(|name| check_result_of(&report, name).0),
        [CheckResult::Working; 3]
    );
    assert_eq!(
        report.warnings,
        [
            "a.yaml: Ingress default/twice: duplicate key `ingressClassName` at line 6; as in kubectl, the last value counts"
        ]
    );
    assert_eq!(
        Manifests::default()
            .add("a.yaml", &"---\n[\n".repeat(500))
            .unwrap_err()
            .len(),
        101
    );
}

#[test]
fn a_closed_object_names_the_cause_beside_its_other_findings() {
    let ignored = json!({"service-upstream": "true"});
    let on_host = |name: &str, class, annotations: &Value, host: &str| {
        let mut object = ingress_manifest(name, Some(class), annotations);
        object["spec"]["rules"][0]["host"] = host.into();
        object
    };
    let mut plugin = ingress_manifest("plugin", Some("kong"), &ignored);
    plugin["metadata"]["annotations"]["konghq.com/plugins"] = "directory".into();
    let mut pathless = on_host("pathless", "nginx", &ignored, "a.test");
    pathless["spec"]["rules"][0]["http"].take();
    let report = check_manifests(&json!([
        on_host("winner", "nginx", &json!({}), "a.test"),
        on_host("noisy", "nginx", &ignored, "a.test"),
        on_host("quiet", "nginx", &json!({}), "a.test"),
        on_host("guarded", "nginx", &json!({"allowlist-source-range": "10.0.0.0/8"}), "a.test"),
        on_host("kong-1", "kong", &json!({}), "b.test"),
        on_host("kong-2", "kong", &ignored, "b.test"),
        plugin,
        pathless,
        {"kind": "KongPlugin", "metadata": {"name": "directory"}, "plugin": "ldap-auth"},
        {"kind": "Gateway", "metadata": {"name": "edge"},
         "spec": {"gatewayClassName": "weir", "listeners": [{"name": "a", "port": 80, "protocol": "HTTP"}]}},
        {"kind": "HTTPRoute", "metadata": {"name": "empty"}, "spec": {"parentRefs": [{"name": "edge"}], "rules": [{}]}},
    ]).to_string());
    for (name, cause) in [
        ("noisy", "Ingress `default/winner` takes precedence"),
        ("quiet", "Ingress `default/winner` takes precedence"),
        ("guarded", "access control of this Ingress does not apply"),
        ("kong-2", "same hosts and matches"),
        ("plugin", "Kong plugin"),
        ("empty", "no backend"),
    ] {
        let (actual, reasons) = check_result_of(&report, name);
        assert!(
            actual == CheckResult::Closed && reasons.matches(cause).count() == 1,
            "{name}: {reasons}"
        );
    }
    assert_eq!(check_result_of(&report, "pathless").0, CheckResult::Different);
}

#[test]
fn minor_differences_are_listed_for_the_ingresses_that_they_affect() {
    let auth = "http://auth.default.svc/";
    for (annotations, edit, expected) in [
        (json!({}), ("", ""), &[][..]),
        (json!({}), ("\"tls\"", "\"other\""), &["self-signed"]),
        (
            json!({"force-ssl-redirect": "true"}),
            ("", ""),
            &["trailing slash"],
        ),
        (json!({"enable-cors": "true"}), ("", ""), &["204"]),
        (json!({"enable-cors": "false"}), ("", ""), &[]),
        (
            json!({"auth-url": auth}),
            ("\"/\"", "\"/a\""),
            &["503 instead of 500", "404 without authentication"],
        ),
        (
            json!({"auth-url": auth, "auth-signin": "https://a.test/"}),
            ("", ""),
            &["503 instead of 500", "sign-in"],
        ),
        (
            json!({"limit-rps": "5", "affinity": "cookie"}),
            ("", ""),
            &["429", "sessions"],
        ),
        (
            json!({"rewrite-target": "/$1"}),
            ("\"/\"", "\"/(.*)\""),
            &["rewritten", "line feed"],
        ),
        (json!({}), ("\"/\"", "\"/a%20b\""), &["`/a%2520b`"]),
        (json!({}), ("\"/\"", "\"/a:b:c:d:e\""), &["`%40`"]),
    ] {
        let mut object = ingress_manifest("web", Some("nginx"), &annotations);
        object["metadata"]["annotations"]["nginx.ingress.kubernetes.io/ssl-redirect"] = "false".into();
        let report = check_manifests(&object.to_string().replace(edit.0, edit.1));
        let actual = &report.objects[0].differences;
        assert!(
            actual.len() == expected.len()
                && actual
                    .iter()
                    .zip(expected)
                    .all(|(text, part)| text.contains(part)),
            "{annotations}: {actual:?}"
        );
        assert!(report.differences.iter().any(|text| text.contains("`Via`")));
    }
    let report =
        check_manifests(&ingress_manifest("web", Some("kong"), &json!({"enable-cors": "true"})).to_string());
    assert!(report.differences.is_empty() && report.objects[0].differences.is_empty());
}

#[test]
fn a_renamed_or_malformed_config_map_is_reported() {
    let config_map = |name: &str, value: Value| json!({"kind": "ConfigMap", "metadata": {"namespace": "ingress-nginx", "name": name}, "data": {"hsts": value}});
    let report = check_manifests(&config_map("edge-nginx-controller", "false".into()).to_string());
    assert!(
        report.warnings[0].contains("`kubernetes.nginx_config_map`"),
        "{report:?}"
    );
    let report = check_manifests(&config_map("ingress-nginx-controller", false.into()).to_string());
    let (actual, reasons) = check_result_of(&report, "controller");
    assert!(
        actual == CheckResult::Closed && reasons.contains("`hsts` is not a string"),
        "{reasons}"
    );
}

#[test]
fn the_classes_of_the_helm_chart_are_checked_unless_the_configuration_names_a_controller() {
    let class = json!({"apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "metadata": {"name": "edge"},
        "spec": {"controller": "weir-gateway.github.io/weir/weir"}});
    let text = json!([class, ingress_manifest("app", Some("edge"), &json!({}))]).to_string();
    assert_eq!(
        check_result_of(&check_manifests(&text), "app").0,
        CheckResult::Working
    );
    let mut manifests = Manifests::default();
    manifests.add("a.yaml", &text).unwrap();
    let controller = "weir-gateway.github.io/weir/second".to_owned();
    assert_eq!(
        check_result_of(
            &manifests.check(&Options {
                controller,
                ..test_options()
            }),
            "app"
        )
        .0,
        CheckResult::Skipped
    );
}

#[test]
fn a_limit_policy_that_the_crd_rejects_is_closed() {
    for (rule, reason) in [
        (json!({"rate": "5/second", "burst": 10}), ""),
        (json!({"concurrent": 5}), ""),
        (
            json!({"by": "ip"}),
            r#"`spec.rules[0]`: it needs "windows" or "rate" or "concurrent""#,
        ),
        (
            json!({"concurrent": "5"}),
            "`spec.rules[0].concurrent`: it must be of type integer",
        ),
        (json!({"concurrent": 0}), "it must be at least 1"),
        (
            json!({"concurrent": 5, "one_of": "a"}),
            "`spec.rules[0].one_of`: unknown field",
        ),
        (json!({"concurrent": 5, "name": "a b"}), "it must match"),
    ] {
        let target = json!({"group": "networking.k8s.io", "kind": "Ingress", "name": "app"});
        let policy = json!({"apiVersion": "weir-gateway.github.io/v1alpha1", "kind": "LimitPolicy", "metadata": {"name": "limit"},
            "spec": {"targetRefs": [target], "rules": [rule]}});
        let (verdict, reasons) = check_result_of(
            &check_manifests(
                &json!([policy, ingress_manifest("app", Some("nginx"), &json!({}))]).to_string(),
            ),
            "limit",
        );
        assert_eq!(
            verdict,
            if reason.is_empty() {
                CheckResult::Working
            } else {
                CheckResult::Closed
            },
            "{rule}: {reasons}"
        );
        assert!(reasons.contains(reason), "{reasons}");
    }
}

#[test]
fn an_undated_manifest_is_the_newest_object_unless_it_replaces_a_dated_one() {
    let of = |namespace: &str, created: Value| {
        let mut object = ingress_manifest("web", Some("nginx"), &json!({}));
        object["metadata"]["namespace"] = namespace.into();
        object["metadata"]["creationTimestamp"] = created;
        object
    };
    let (older, newer) = (json!("2020-01-01T00:00:00Z"), json!("2021-01-01T00:00:00Z"));
    for (served, closed) in [("a", "z"), ("z", "a")] {
        for objects in [
            json!([of(served, older.clone()), of(closed, Value::Null)]),
            json!([
                of(served, older.clone()),
                of(closed, newer.clone()),
                of(served, Value::Null)
            ]),
        ] {
            let report = check_manifests(&objects.to_string());
            let results =
                [served, closed].map(|namespace| check_result_of(&report, &format!("{namespace}/web")).0);
            assert_eq!(results, [CheckResult::Working, CheckResult::Closed], "{objects}");
        }
    }
}

#[test]
fn an_access_setting_without_a_value_is_checked_as_empty() {
    let config_map = json!({
        "kind": "ConfigMap", "metadata": {"namespace": "ingress-nginx", "name": "ingress-nginx-controller"},
        "data": {"whitelist-source-range": null},
    });
    for objects in [
        json!([ingress_manifest(
            "web",
            Some("nginx"),
            &json!({"allowlist-source-range": null})
        )]),
        json!([ingress_manifest("web", Some("nginx"), &json!({"auth-url": null}))]),
        json!([ingress_manifest("web", Some("nginx"), &json!({})), config_map]),
    ] {
        assert_eq!(
            check_result_of(&check_manifests(&objects.to_string()), "web").0,
            CheckResult::Closed,
            "{objects}"
        );
    }
}

#[test]
fn a_policy_of_envoy_gateway_is_reported_if_weir_serves_its_target() {
    for (controller, of_gateway, of_policy) in [
        (
            "weir-gateway.github.io/gateway",
            CheckResult::Different,
            CheckResult::Closed,
        ),
        ("example.com/other", CheckResult::Skipped, CheckResult::Skipped),
    ] {
        let report = check_manifests(&format!(
            "- {{kind: GatewayClass, metadata: {{name: c}}, spec: {{controllerName: {controller}}}}}
- {{kind: Gateway, metadata: {{name: public}}, spec: {{gatewayClassName: c, listeners: [{{name: a, port: 80, protocol: HTTP}}]}}}}
- {{apiVersion: gateway.envoyproxy.io/v1alpha1, kind: SecurityPolicy, metadata: {{name: jwt}}, spec: {{targetRefs: [{{kind: Gateway, name: public}}]}}}}"
        ));
        assert_eq!(check_result_of(&report, "/public").0, of_gateway);
        assert_eq!(check_result_of(&report, "/jwt").0, of_policy);
    }
}
