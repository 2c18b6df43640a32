//! A setting that enforces nothing never changes routing.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{Rng as _, SeedableRng as _};
use serde_json::{Value, json};

use super::nginx::{HTTP_LISTENER, config_map_yaml, ingress_yaml, nginx_cluster_with};
use super::tenants::{random_ingress, with_namespace_and_year};
use crate::ingress::NGINX_PREFIX;
use crate::tests::{Cluster, summarize_route_action};

/// Sets of ingress-nginx annotations that enforce nothing.
const NO_OP_ANNOTATIONS: [&[(&str, &str)]; 12] = [
    &[("whitelist-source-range", "0.0.0.0/0,::/0")],
    &[("whitelist-source-range", "::/0, 128.0.0.0/1, 0.0.0.0/1, 10.0.0.1")],
    &[
        ("limit-rpm", "0"),
        ("limit-connections", "0"),
        ("limit-rate", "0"),
    ],
    &[("limit-rpm", "5"), ("limit-whitelist", "0.0.0.0/0,::/0")],
    &[("proxy-body-size", "0")],
    &[("enable-cors", "false")],
    &[("enable-cors", "true")],
    &[("enable-global-auth", "true")],
    &[
        ("enable-modsecurity", "false"),
        ("enable-owasp-core-rules", "true"),
    ],
    &[("auth-tls-secret", "ca"), ("auth-tls-verify-client", "off")],
    &[("auth-realm", "staff")],
    &[("satisfy", "all")],
];

const NO_OP_PLUGINS: [&str; 5] = [
    "plugin: key-auth, disabled: true",
    "plugin: rate-limiting, disabled: true, config: {minute: 5}",
    "plugin: ip-restriction, config: {allow: [0.0.0.0/0, '::/0'], deny: []}",
    "plugin: prometheus",
    "plugin: correlation-id",
];

/// `LimitPolicy` rules that enforce nothing.
const NO_OP_RULES: [&str; 4] = [
    "",
    "{windows: 5/minute, shadow: true}",
    "{windows: 5/minute, shadow: true, deny: [10.0.0.0/99]}",
    "{windows: 5/minute, exempt: [0.0.0.0/0, '::/0']}",
];

/// Returns the Ingress `name` with a random setting that enforces nothing, and the objects that the setting needs.
fn with_no_op_setting(random: &mut StdRng, name: &str, ingress: &str) -> String {
    let annotated = |text: &str| ingress.replacen("annotations: {", &format!("annotations: {{{text}"), 1);
    let plugin = format!(
        "- {{kind: KongPlugin, name: {name}, {}}}\n",
        NO_OP_PLUGINS.choose(random).unwrap()
    );
    let named = format!(r#""konghq.com/plugins": {name}, "#);
    match random.random_range(0..12) {
        0 => annotated(r#""konghq.com/plugins": "", "#),
        1 | 2 => annotated(&named) + &plugin,
        3 => format!(
            "{ingress}{plugin}- {{kind: Service, name: one, annotations: {{{named}}}, spec: {{ports: [{{port: 8080}}]}}}}\n"
        ),
        4 | 5 => {
            let targets = [
                format!("group: networking.k8s.io, kind: Ingress, name: {name}"),
                "kind: Service, name: one".to_owned(),
            ];
            let (target, rules) = (
                targets.choose(random).unwrap(),
                NO_OP_RULES.choose(random).unwrap(),
            );
            format!(
                "{ingress}- {{kind: LimitPolicy, name: {name}, spec: {{targetRefs: [{{{target}}}], rules: [{rules}]}}}}\n"
            )
        }
        number => {
            // The first two choices are the allowlists, which have the most ways to affect routing.
            let choices = if number < 9 {
                &NO_OP_ANNOTATIONS[..2]
            } else {
                &NO_OP_ANNOTATIONS[2..]
            };
            let added = choices.choose(random).unwrap();
            // If the Ingress really uses one of these annotations, a no-op setting could disable it.
            if ["auth-tls-secret", "limit-rps"]
                .iter()
                .any(|real| ingress.contains(real))
            {
                return ingress.to_owned();
            }
            let added = added
                .iter()
                .map(|(key, value)| format!(r#""{NGINX_PREFIX}{key}": "{value}", "#));
            annotated(&added.collect::<Vec<_>>().concat())
        }
    }
}

/// Returns the route and the result of each test request.
fn routing_results(objects: &str) -> Vec<Value> {
    let mut cluster = Cluster::new(
        "- {kind: IngressClass, namespace: '', name: weir, spec: {controller: weir-gateway.github.io/gateway}}",
    );
    cluster.options.take_over = ["kong", "nginx"].map(str::to_owned).into();
    cluster.upsert_objects(objects);
    cluster.reconcile();
    let paths = [
        "/", "/admin", "/admin/", "/admin/x", "/ADMIN", "/adminx", "/api/x", "/z",
    ];
    let requests = paths
        .iter()
        .flat_map(|path| ["http", "https"].map(|scheme| format!("a.test{path} scheme:{scheme}")));
    let result = |request: String| {
        let route = cluster.route_for(HTTP_LISTENER, &request);
        json!([
            request,
            route.map(|route| json!([
                route["name"],
                summarize_route_action(&route),
                route["tls_passthrough"]
            ]))
        ])
    };
    requests.map(result).collect()
}

#[test]
fn neutral_settings_change_the_route_of_no_request() {
    let seeds = std::env::var("WEIR_TEST_SEEDS").map_or(80, |text| text.parse().unwrap());
    for seed in 0..seeds {
        let random = &mut StdRng::seed_from_u64(seed);
        let global = [
            "",
            "",
            "global-auth-url: 'https://id.test/'",
            "block-cidrs: 10.0.0.0/8",
        ];
        let mut plain = config_map_yaml(global.choose(random).unwrap());
        let mut changed = plain.clone();
        for (year, namespace) in (2020..).zip(["infra", "infra", "app", "web"]) {
            let name = format!("i{year}");
            let one = match year == 2020 && random.random_bool(0.5) {
                true => ingress_yaml(&name, "", "a.test/ one", ""),
                false => random_ingress(random, &name, &["a.test"]),
            };
            plain += &with_namespace_and_year(namespace, year, &one);
            changed += &with_namespace_and_year(namespace, year, &with_no_op_setting(random, &name, &one));
        }
        for (before, after) in routing_results(&plain).into_iter().zip(routing_results(&changed)) {
            assert_eq!(before, after, "seed {seed}\n{changed}");
        }
    }
}

#[test]
fn a_setting_that_rejects_any_client_still_keeps_guests_out() {
    let with_plugin = |spec: &str| {
        ingress_yaml("web", "", "a.test/ one", "")
            .replace("annotations: {", r#"annotations: {"konghq.com/plugins": p"#)
            + &format!("- {{kind: KongPlugin, {spec}}}\n")
    };
    for owner in [
        ingress_yaml("web", "whitelist-source-range: 0.0.0.0/0", "a.test/ one", ""),
        ingress_yaml(
            "web",
            "whitelist-source-range: '0.0.0.0/0,::/0,typo'",
            "a.test/ one",
            "",
        ),
        ingress_yaml(
            "web",
            "whitelist-source-range: '0.0.0.0/0,::/0', denylist-source-range: 10.0.0.1",
            "a.test/ one",
            "",
        ),
        ingress_yaml(
            "web",
            "limit-rps: '5', limit-whitelist: 0.0.0.0/0",
            "a.test/ one",
            "",
        ),
        with_plugin("name: p, plugin: key-auth"),
        with_plugin("name: p, plugin: custom"),
        with_plugin(
            "name: p, plugin: ip-restriction, config: {allow: [0.0.0.0/0, '::/0'], deny: [10.0.0.1]}",
        ),
        with_plugin("name: misspelled, plugin: prometheus"),
    ] {
        let cluster = nginx_cluster_with(&[
            owner.clone(),
            with_namespace_and_year("web", 2030, &ingress_yaml("guest", "", "a.test/api one", "")),
        ]);
        assert_eq!(
            cluster.route_for(HTTP_LISTENER, "a.test/api").unwrap()["name"],
            "ingress_infra_web_0-0",
            "{owner}"
        );
    }
}
