//! An invalid protected rule among random routes of two namespaces on one host opens no backend, and closes no other namespace (ADR 95).

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{Rng as _, SeedableRng as _};

use super::Cluster;
use super::ingress::nginx::HTTP_LISTENER;

const COMMON_OBJECTS: &str = "
- {kind: IngressClass, namespace: '', name: weir, spec: {controller: weir-gateway.github.io/gateway}}
- {kind: KongPlugin, namespace: app, name: keys, plugin: key-auth}
";

/// An invalid match, a valid one for requests that its author means, and one for all that it may close.
type Mistake = [&'static str; 3];

const ROUTE_MISTAKES: [Mistake; 7] = [
    [
        "path: {type: RegularExpression, value: '/(?!api/)[a-z]+/drafts'}",
        "path: {type: RegularExpression, value: '/(blog|admin)/drafts'}",
        "path: {type: RegularExpression, value: '/.*'}",
    ],
    [
        "path: {type: RegularExpression, value: '/blog/dr(?!y).*'}",
        "path: {type: RegularExpression, value: '/blog/dra.*'}",
        "path: {type: RegularExpression, value: '/blog/dr.*'}",
    ],
    [
        "path: {type: RegularExpression, value: '/admin(?!/help).*'}",
        "path: {type: RegularExpression, value: '/admin(/drafts|s)?'}",
        "path: {type: RegularExpression, value: '/admin.*'}",
    ],
    [
        "path: {type: Fuzzy, value: /blog}",
        "path: {value: /blog}",
        "path: {type: RegularExpression, value: '/blog.*'}",
    ],
    [
        "path: {value: /blog}, headers: [{name: role, type: RegularExpression, value: '(?!guest).*'}]",
        "path: {value: /blog}, headers: [{name: role, value: staff}]",
        "path: {value: /blog}, headers: [{name: role, type: RegularExpression, value: '.*'}]",
    ],
    [
        "headers: [{name: role, type: Fuzzy, value: staff}]",
        "headers: [{name: role, value: staff}]",
        "headers: [{name: role, type: RegularExpression, value: '.*'}]",
    ],
    [
        "path: {value: /admin}, headers: [{name: Host, value: a.test}]",
        "path: {value: /admin}",
        "path: {type: RegularExpression, value: '/admin.*'}",
    ],
];

/// The longer expression wins, so the first and the last of each are longer than those of other Ingresses.
const INGRESS_MISTAKES: [Mistake; 3] = [
    [
        "/~/(?!api/)[a-z]+/drafts",
        "/~/(blog|admin)/drafts",
        "/~/(.*)?(.*)?",
    ],
    ["/~/blog/dr(?!y)", "/~/blog/dra", "/~/blog/dr(.*)?"],
    ["/~/admin(?!/help)", "/~/admin/drafts", "/~/admin(.*)?"],
];

const PATHS: [&str; 9] = [
    "/",
    "/api",
    "/api/drafts",
    "/admin",
    "/admins",
    "/admin/help",
    "/admin/drafts",
    "/blog",
    "/blog/drafts",
];

/// The kind of objects that a host is made of, each with one match.
struct Site {
    is_ingress: bool,
}

impl Site {
    fn object(&self, (namespace, name, year): (&str, &str, usize), host: &str, matched: &str) -> String {
        let plugins = if name == "mistake" { "keys" } else { "" };
        let head = format!(
            "namespace: {namespace}, name: {name}, created: '{year}-01-01T00:00:00Z', annotations: {{konghq.com/plugins: '{plugins}'}}"
        );
        if self.is_ingress {
            let backend = "{service: {name: one, port: {number: 8080}}}";
            return format!(
                "- {{kind: Ingress, {head}, spec: {{ingressClassName: weir, rules: [{{host: '{host}', http: {{paths: [
    {{path: '{matched}', pathType: Prefix, backend: {backend}}}]}}}}]}}}}\n"
            );
        }
        let hostnames = Vec::from_iter((!host.is_empty()).then_some(host));
        format!(
            "- {{kind: HTTPRoute, {head}, spec: {{parentRefs: [{{name: all, namespace: infra}}], hostnames: {hostnames:?}, rules: [
    {{matches: [{{{matched}}}], backendRefs: [{{name: one, port: 8080}}]}}]}}}}\n"
        )
    }

    fn random_match(&self, rng: &mut StdRng) -> String {
        let path = ["/", "/", "/blog", PATHS.choose(rng).unwrap()][rng.random_range(0..4)];
        let pattern = ["/[a-z]+", "/blog.*", "/.*/drafts"].choose(rng).unwrap();
        match (self.is_ingress, rng.random_range(0..6)) {
            (true, 3) => format!("/~{pattern}"),
            (true, _) => path.to_owned(),
            (false, 0) => format!("path: {{type: Exact, value: {path}}}"),
            (false, 3) => format!("path: {{type: RegularExpression, value: '{pattern}'}}"),
            (false, 4) => format!("path: {{value: {path}}}, method: POST"),
            (false, 5) => format!("path: {{value: {path}}}, headers: [{{name: role, value: staff}}]"),
            (false, _) => format!("path: {{value: {path}}}"),
        }
    }

    /// Returns each sample request, with the name of its route and that route's upstream or status.
    fn answers(&self, objects: &str) -> Vec<(String, String, String)> {
        let cluster = Cluster::new(objects);
        let listener = if self.is_ingress {
            HTTP_LISTENER
        } else {
            "infra_all_80"
        };
        let variants = [
            "GET a.test#",
            "POST a.test#",
            "GET a.test# role:staff",
            "GET b.test#",
        ];
        let requests = PATHS
            .iter()
            .flat_map(|path| variants.map(|one| one.replace('#', path)));
        let answer = |request: String| {
            let route = cluster.route_for(listener, &request);
            let action = route
                .as_ref()
                .map_or("404".to_owned(), super::summarize_route_action);
            (request, route.unwrap_or_default()["name"].to_string(), action)
        };
        requests.map(answer).collect()
    }
}

#[test]
fn an_invalid_protected_rule_opens_no_backend_and_closes_no_other_namespace() {
    let (mut closed_count, mut spared_count) = (0, 0);
    for seed in 0..super::seed_count(60) {
        let rng = &mut StdRng::seed_from_u64(seed);
        let site = Site {
            is_ingress: seed % 3 == 0,
        };
        let hosts = ["a.test", "a.test", "a.test", "*.test", ""];
        let random_host = |rng: &mut StdRng| *hosts.choose(rng).unwrap();
        let [mut valid, mut own] = [COMMON_OBJECTS; 2].map(str::to_owned);
        for number in 0..rng.random_range(2..7) {
            let namespace = if rng.random() { "web" } else { "app" };
            let (host, matched) = (random_host(rng), site.random_match(rng));
            let object = site.object(
                (namespace, &format!("r{number}"), 2001 + 2 * number),
                host,
                &matched,
            );
            valid += &object;
            own.extend((namespace == "app").then_some(object));
        }
        // The oldest Ingress of a namespace decides who owns the host, even if it is invalid.
        let (mistakes, year) = match site.is_ingress {
            true => (&INGRESS_MISTAKES[..], 2020),
            false => (&ROUTE_MISTAKES[..], 2000 + 2 * rng.random_range(0..7)),
        };
        let (mistake, host) = (mistakes.choose(rng).unwrap(), random_host(rng));
        let objects = [(&valid, 0), (&valid, 1), (&own, 2)]
            .map(|(others, at)| others.clone() + &site.object(("app", "mistake", year), host, mistake[at]));
        let [after, meant, widest] = objects.each_ref().map(|objects| site.answers(objects));
        for (index, (request, route, action)) in site.answers(&valid).into_iter().enumerate() {
            let context = format!("seed {seed}, {request}: {}", objects[0]);
            let (is_changed, may_close) = (after[index].2 != action, widest[index].1.contains("_mistake_"));
            if meant[index].1.contains("_mistake_") {
                assert!(!after[index].2.starts_with("app_"), "opened in {context}");
            }
            if route.contains("_web_") {
                assert_eq!((&after[index].1, &after[index].2), (&route, &action), "{context}");
                spared_count += usize::from(may_close);
            }
            assert!(may_close || !is_changed, "closed too much in {context}");
            closed_count += usize::from(is_changed && route.contains("_app_"));
        }
    }
    assert!(closed_count > 0 && spared_count > 0);
}

/// Returns the answer of the open route `web/site` for the Service `backend`, beside an invalid protected rule in `app`.
fn answer_beside_mistake(backend: &str, mistake_backend: &str, grants: &str) -> String {
    answer_with_filters("", backend, mistake_backend, grants)
}

fn answer_with_filters(filters: &str, backend: &str, mistake_backend: &str, grants: &str) -> String {
    let route = |head, rule: &str, backend| {
        format!(
            "- {{kind: HTTPRoute, {head}, spec: {{parentRefs: [{{name: all, namespace: infra}}], rules: [
    {{{rule} backendRefs: [{{namespace: {backend}, name: one, port: 8080}}]}}]}}}}\n"
        )
    };
    let grant = |(from, to)| {
        format!(
            "- {{kind: ReferenceGrant, namespace: {to}, name: all, spec: {{to: [{{group: '', kind: Service}}], from: [
    {{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: {from}}}]}}}}\n"
        )
    };
    let head = "namespace: app, name: mistake, annotations: {konghq.com/plugins: keys}";
    let objects = [
        COMMON_OBJECTS.to_owned(),
        route("namespace: web, name: site", filters, backend),
        route(
            head,
            &format!("matches: [{{{}}}],", ROUTE_MISTAKES[0][0]),
            mistake_backend,
        ),
        grants.split_once(" to ").map(grant).unwrap_or_default(),
    ];
    Cluster::new(&objects.concat()).simulate_request("infra_all_80", "a.test/blog/drafts")
}

#[test]
fn an_invalid_protected_rule_closes_another_namespace_only_for_a_service_that_both_may_use() {
    assert_eq!(answer_beside_mistake("app", "app", "web to app"), "500");
    assert_eq!(answer_beside_mistake("web", "web", "app to web"), "500");
    assert_eq!(answer_beside_mistake("web", "web", ""), "web_one_8080");
    assert_eq!(answer_beside_mistake("web", "app", "app to web"), "web_one_8080");
}

#[test]
fn an_invalid_protected_rule_closes_a_route_that_mirrors_to_its_service() {
    let mirror = "filters: [{type: RequestMirror, requestMirror: {backendRef: {namespace: app, name: one, port: 8080}}}],";
    assert_eq!(answer_with_filters(mirror, "web", "app", "web to app"), "500");
    assert_eq!(answer_with_filters(mirror, "web", "app", ""), "web_one_8080");
}

#[test]
fn an_invalid_annotation_takes_no_requests_from_another_namespace() {
    let site = Site { is_ingress: false };
    let mistake = site.object(("app", "mistake", 2001), "a.test", "path: {value: /blog}");
    for plugins in ["keys", ""] {
        let annotations = format!("'{plugins}', konghq.com/headers.role: '~*('");
        let objects = [
            COMMON_OBJECTS.to_owned(),
            mistake.replace("'keys'", &annotations),
            site.object(("web", "site", 2002), "a.test", "path: {value: /blog}"),
        ];
        let answer = Cluster::new(&objects.concat()).simulate_request("infra_all_80", "a.test/blog");
        assert_eq!(answer, "web_one_8080");
    }
}

#[test]
fn the_same_mistake_in_two_namespaces_closes_the_paths_of_each() {
    let site = Site { is_ingress: false };
    let mut objects = COMMON_OBJECTS.to_owned();
    for namespace in ["app", "web"] {
        objects += &site.object((namespace, "mistake", 2001), "a.test", ROUTE_MISTAKES[0][0]);
        objects += &site.object(
            (namespace, "site", 2001),
            "a.test",
            &format!("path: {{value: /{namespace}}}"),
        );
    }
    let cluster = Cluster::new(&objects);
    for request in ["a.test/app/drafts", "a.test/web/drafts"] {
        assert_eq!(cluster.simulate_request("infra_all_80", request), "500");
    }
}

#[test]
fn an_invalid_path_of_a_hosts_owner_keeps_no_guest_out() {
    let site = Site { is_ingress: true };
    let limit =
        "- {kind: KongPlugin, namespace: app, name: keys, plugin: rate-limiting, config: {hour: 5}}\n";
    for (plugin, own_answer) in [("", "503"), (limit, "app_one_8080")] {
        let objects = [
            format!("{COMMON_OBJECTS}{plugin}"),
            site.object(("app", "mistake", 2001), "a.test", INGRESS_MISTAKES[0][0]),
            site.object(("app", "site", 2001), "a.test", "/"),
            site.object(("web", "site", 2002), "a.test", "/api"),
        ];
        let cluster = Cluster::new(&objects.concat());
        let answers =
            ["a.test/api", "a.test/blog/drafts"].map(|one| cluster.simulate_request(HTTP_LISTENER, one));
        assert_eq!(answers, ["web_one_8080", own_answer]);
    }
}
