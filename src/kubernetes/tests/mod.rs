//! An in-memory cluster for the tests. It stores objects from short YAML, applies the desired statuses and Services, and routes
//! requests as `docs/routing.md` specifies, independently of the proxy.

mod check;
mod endpoints;
mod fail_closed;
mod gateway_api;
mod ingress;
mod installations;
mod isolation;
mod kong;
mod limit_policy;
mod migration;
mod node_conflicts;
mod open_rules;
mod policy_listeners;
mod policy_status;
mod protected_rules;
mod required_policy;
mod route_policy;
mod shared_hosts;
mod timeouts;

use std::cmp::Reverse;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rcgen::{CertificateParams, KeyPair};
use serde_json::{Value, json};
use weir_config::{ExtraRouteAndConsumerSettings, Pattern};

use crate::options::Options;
use crate::resources::{Kind, Name, Objects};
use crate::translate::pipeline::translate_with_document;

/// The objects that all tests share, modeled on the base manifests of the Gateway API conformance suite.
const BASE_OBJECTS: &str = r#"
- {kind: GatewayClass, namespace: "", name: weir, spec: {controllerName: weir-gateway.github.io/gateway}}
- {kind: Namespace, namespace: "", name: app, labels: {team: backend}}
- {kind: Namespace, namespace: "", name: web, labels: {team: backend}}
- {kind: Gateway, name: same, spec: {gatewayClassName: weir, listeners: [
    {name: http, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: Same}}}]}}
- {kind: Gateway, name: all, spec: {gatewayClassName: weir, listeners: [
    {name: http, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]}}
- {kind: Gateway, name: backend, spec: {gatewayClassName: weir, listeners: [
    {name: http, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: {team: backend}}}}}]}}
- {kind: Service, name: one, spec: {ports: [{port: 8080, targetPort: 3000}]}}
- {kind: Service, name: two, spec: {ports: [{port: 8080, targetPort: 3000}]}}
- {kind: Service, name: three, spec: {ports: [{port: 8080, targetPort: 3000}]}}
- {kind: Service, namespace: app, name: one, spec: {ports: [{port: 8080, targetPort: 3000}]}}
- {kind: Service, namespace: app, name: two, spec: {ports: [{port: 8080, targetPort: 3000}]}}
- {kind: Service, namespace: web, name: one, spec: {ports: [{port: 8080, targetPort: 3000}]}}
"#;

/// An in-memory cluster: its objects, and the configuration that they translate to.
struct Cluster {
    objects: Objects,
    options: Options,
    /// The generated configuration, in the format of a configuration file.
    config_document: Value,
    /// The settings of the configuration that a file cannot have.
    extensions: ExtraRouteAndConsumerSettings,
}

impl Cluster {
    /// Creates a cluster with [`BASE_OBJECTS`] and the YAML list `objects`, and reconciles it.
    fn new(objects: &str) -> Self {
        let mut cluster = Self {
            objects: Objects::default(),
            options: Options {
                now: "2026-01-01T00:00:00Z".to_owned(),
                ..Options::default()
            },
            config_document: Value::Null,
            extensions: ExtraRouteAndConsumerSettings::default(),
        };
        cluster.upsert_objects(&format!("{BASE_OBJECTS}{objects}"));
        for namespace in ["infra", "web"] {
            let (cert, key) = generate_cert_and_key(&["example.org"]);
            let (cert, key) = (STANDARD.encode(cert), STANDARD.encode(key));
            let secret = json!({"metadata": {}, "data": {"tls.crt": cert, "tls.key": key}});
            let name = Name::new(namespace, "cert");
            cluster.objects.insert(Kind::Secret, name, secret.into());
        }
        cluster.reconcile();
        cluster
    }

    /// Adds the objects in a YAML list, replacing any with the same kind and name.
    fn upsert_objects(&mut self, objects: &str) {
        let list: Vec<Value> = serde_saphyr::from_str(objects).unwrap();
        for mut object in list {
            let text = |key: &str, default: &str| object[key].as_str().unwrap_or(default).to_owned();
            let kind = kind_of(&text("kind", ""));
            let name = Name::new(text("namespace", "infra"), text("name", ""));
            let known = self
                .objects
                .get(kind, &name)
                .map(crate::Manifest::to_value)
                .unwrap_or_default();
            let generation = known["metadata"]["generation"].as_i64().unwrap_or(0) + 1;
            object["metadata"] = json!({
                "generation": generation,
                "resourceVersion": generation.to_string(),
                "creationTimestamp": text("created", "2026-01-01T00:00:00Z"),
                "labels": object.get("labels").cloned().unwrap_or_else(|| json!({})),
                "annotations": object.get("annotations").cloned().unwrap_or_else(|| json!({})),
            });
            if let Some(status) = known.get("status") {
                object["status"] = status.clone();
            }
            self.objects.insert(kind, name, object.into());
        }
    }

    /// Returns only the objects that a real node would load. Every test therefore also checks that [`crate::references`] lists
    /// every object that the translation needs.
    fn loaded_objects(&self) -> Objects {
        let referenced = crate::references(&self.objects, &self.options);
        let mut loaded = self.objects.clone();
        for kind in Kind::ALL
            .into_iter()
            .filter(|kind| kind.is_loaded_only_if_referenced())
        {
            for (name, _) in self.objects.iter(kind) {
                if !referenced.contains(&(kind, name.clone())) {
                    loaded.remove(kind, name);
                }
            }
        }
        loaded
    }

    /// Applies the desired statuses and Services until nothing changes. Panics if that does not converge.
    fn reconcile(&mut self) {
        for round in 0.. {
            let (document, answer) = translate_with_document(&self.loaded_objects(), &self.options);
            let mut changes = answer.statuses.len();
            for status in &answer.statuses {
                let mut object = self.objects.get(status.kind, &status.name).unwrap().to_value();
                object["status"] = status.status.to_value();
                self.objects
                    .insert(status.kind, status.name.clone(), object.into());
            }
            for (index, service) in answer.gateway_services.iter().enumerate() {
                let text = |key: &str| service["metadata"][key].as_str().unwrap();
                let name = Name::new(text("namespace"), text("name"));
                let mut service = service.clone();
                let ip = format!("198.51.100.{}", index + 1);
                service["status"] = json!({"loadBalancer": {"ingress": [{"ip": ip}]}});
                if self.objects.get(Kind::Service, &name) != Some(&service.clone().into()) {
                    self.objects.insert(Kind::Service, name, service.into());
                    changes += 1;
                }
            }
            if changes == 0 {
                self.config_document = serde_saphyr::from_str(&document.to_yaml()).unwrap();
                self.extensions = answer
                    .configuration
                    .map(|config| config.extensions)
                    .unwrap_or_default();
                return;
            }
            assert!(round < 3, "it never ends: {:?}", answer.statuses);
        }
    }

    /// Returns the proxy route with this name.
    fn proxy_route_named(&self, name: &str) -> Value {
        let mut routes = json_array_items(&self.config_document["routes"]).into_iter();
        routes
            .find(|route| route["name"] == name)
            .unwrap_or_else(|| panic!("no route {name}: {}", self.config_document))
    }

    /// Returns the upstream of `route`.
    fn upstream_of(&self, route: &Value) -> Value {
        let mut upstreams = json_array_items(&self.config_document["upstreams"]).into_iter();
        upstreams
            .find(|one| one["name"] == route["upstream"])
            .unwrap_or_default()
    }

    /// Returns the Events of all objects.
    fn events(&self) -> Vec<String> {
        let events = crate::translate::pipeline::translate(&self.objects, &self.options).events;
        events
            .iter()
            .map(|one| format!("{} {}: {}", one.kind.resource().kind, one.name, one.message))
            .collect()
    }

    /// Returns the objects that are reported as not enforced as written.
    fn unenforced(&self) -> Vec<String> {
        let unenforced =
            crate::translate::pipeline::translate(&self.objects, &self.options).unenforced_objects;
        unenforced
            .iter()
            .map(|one| format!("{} {}", one.kind.resource().kind, one.name))
            .collect()
    }

    fn object(&self, object: &str) -> Value {
        let (kind, name) = object.split_once(' ').unwrap();
        let (namespace, name) = name.split_once('/').unwrap_or(("infra", name));
        let namespace = if kind == "GatewayClass" { "" } else { namespace };
        let found = self.objects.get(kind_of(kind), &Name::new(namespace, name));
        found.unwrap_or_else(|| panic!("there is no {object}")).to_value()
    }

    /// Summarizes the conditions of an object such as `HTTPRoute app/one`. A true condition appears as `TYPE` or
    /// `TYPE(REASON)`, and a false one as `TYPE=REASON`. The conditions of each parent or listener follow its name.
    fn summarize_conditions_of(&self, object: &str) -> String {
        let status = &self.object(object)["status"];
        let mut parts = Vec::new();
        if status["conditions"].is_array() {
            parts.push(summarize_conditions(&status["conditions"]));
        }
        for (list, reference) in [("parents", "parentRef"), ("ancestors", "ancestorRef")] {
            for entry in json_array_items(&status[list]) {
                let name = json_to_text(&entry[reference]["name"]);
                parts.push(format!("{name}: {}", summarize_conditions(&entry["conditions"])));
            }
        }
        for listener in json_array_items(&status["listeners"]) {
            let kinds = json_array_items(&listener["supportedKinds"]);
            let kinds: Vec<_> = kinds.iter().map(|kind| json_to_text(&kind["kind"])).collect();
            let (name, routes) = (json_to_text(&listener["name"]), &listener["attachedRoutes"]);
            let conditions = summarize_conditions(&listener["conditions"]);
            parts.push(format!("{name}: {conditions} [{}] {routes}", kinds.join(" ")));
        }
        parts.join("; ")
    }

    /// Returns the upstream, redirect or status for a request such as `GET a.test/x?y=1 version:two`. `listener` has the form
    /// `NAMESPACE_GATEWAY_PORT`.
    fn simulate_request(&self, listener: &str, request: &str) -> String {
        self.route_for(listener, request)
            .as_ref()
            .map_or("404".to_owned(), summarize_route_action)
    }

    /// Returns the route that matches `request`. Scheme conditions apply only if the request contains `scheme:SCHEME`.
    fn route_for(&self, listener: &str, request: &str) -> Option<Value> {
        let request = Request::parse(request);
        let routes = json_array_items(&self.config_document["routes"]);
        let mut ranked = Vec::new();
        for (index, route) in routes.iter().enumerate() {
            if !json_array_items(&route["listeners"])
                .iter()
                .any(|name| json_to_text(name) == listener)
            {
                continue;
            }
            let hosts = json_array_items(&route["hosts"]);
            let mut hosts: Vec<_> = hosts.iter().map(json_to_text).collect();
            if hosts.is_empty() {
                hosts.push("*".to_owned());
            }
            let Some(host) = hosts.iter().filter_map(|host| request.host_rank(host)).max() else {
                continue;
            };
            for one in json_array_items(&route["matches"]) {
                if let Some(rank) = request.match_rank(&one) {
                    let priority = one["priority"].as_u64().unwrap_or(0);
                    ranked.push(((priority, host, rank, Reverse(index)), route));
                }
            }
        }
        ranked.sort_by_key(|(rank, _)| Reverse(*rank));
        let confinement = |route: &Value| self.extensions.confined_routes.get(route["name"].as_str()?);
        let mut ranked = ranked.into_iter().map(|(_, route)| route);
        let rival = ranked.clone().find(|route| confinement(route).is_none());
        let rival = rival.map_or(String::new(), |route| json_to_text(&route["name"]));
        let may_take = |route: &&Value| {
            confinement(route).is_none_or(|groups| !groups.is_disjoint(&self.extensions.route_groups[&rival]))
        };
        ranked.find(may_take).cloned()
    }
}

/// The precedence of a match: by path, method, headers, query and scheme.
type MatchRank = ((u8, usize), bool, usize, usize, bool);

/// A parsed test request.
struct Request {
    method: String,
    host: String,
    path: String,
    query: Vec<(String, String)>,
    headers: Vec<(String, String)>,
}

impl Request {
    fn parse(text: &str) -> Self {
        let mut words = text.split(' ');
        let first = words.next().unwrap();
        let (method, url) = if first.contains('/') {
            ("GET", first)
        } else {
            (first, words.next().unwrap())
        };
        let (url, query) = url.split_once('?').unwrap_or((url, ""));
        let slash = url.find('/').unwrap();
        let pair = |pair: &str, sign: char| {
            let (name, value) = pair.split_once(sign).unwrap();
            (name.to_owned(), value.to_owned())
        };
        let query = query.split('&').filter(|text| !text.is_empty());
        Self {
            method: method.to_owned(),
            host: url[..slash].to_owned(),
            path: url[slash..].to_owned(),
            query: query.map(|text| pair(text, '=')).collect(),
            headers: words.map(|text| pair(text, ':')).collect(),
        }
    }

    /// Returns the precedence of `host` if it matches: exact names before wildcards, and longer wildcards before shorter ones.
    fn host_rank(&self, host: &str) -> Option<(bool, usize)> {
        if let Some(parent) = host.strip_prefix("?.") {
            let is_child = self.host.split_once('.').is_some_and(|(_, rest)| rest == parent);
            return is_child.then_some((false, host.len()));
        }
        match host.strip_prefix('*') {
            Some(end) if end.is_empty() || self.host.ends_with(end) => Some((false, end.len())),
            None if self.host == host => Some((true, 0)),
            _ => None,
        }
    }

    fn match_rank(&self, one: &Value) -> Option<MatchRank> {
        let scheme = self
            .headers
            .iter()
            .find(|(name, _)| name == "scheme")
            .map(|(_, scheme)| scheme);
        let has_scheme = scheme
            .zip(one.get("scheme"))
            .map(|(own, wanted)| *own == json_to_text(wanted));
        let path = |key: &str| one.get(key).map(json_to_text);
        let path = if let Some(exact) = path("path") {
            (exact == self.path).then_some((2, 0))
        } else if let Some(pattern) = path("path_regex") {
            let pattern = Pattern::try_new(&pattern).unwrap();
            pattern.matches(self.path.as_bytes()).then_some((1, 0))
        } else if let Some(start) = path("path_starts_with") {
            self.path.starts_with(&start).then_some((0, start.len()))
        } else {
            let prefix = path("path_prefix").unwrap();
            let prefix = prefix.trim_end_matches('/');
            let rest = self.path.strip_prefix(prefix);
            rest.filter(|rest| rest.is_empty() || rest.starts_with('/'))
                .map(|_| (0, prefix.len()))
        }?;
        let methods = json_array_items(&one["methods"]);
        let has_method =
            methods.is_empty() || methods.iter().any(|method| json_to_text(method) == self.method);
        let all_met = |conditions: &Value, values: &[(String, String)], ignores_case: bool| {
            let conditions = conditions.as_object().cloned().unwrap_or_default();
            let is_met = |(name, condition): (&String, &Value)| {
                let is_named =
                    |known: &str| known == name || ignores_case && known.eq_ignore_ascii_case(name);
                let value = values.iter().find(|(known, _)| is_named(known));
                value.is_some_and(|(_, value)| match condition.get("regex") {
                    Some(regex) => Pattern::try_new(&json_to_text(regex))
                        .unwrap()
                        .matches(value.as_bytes()),
                    None => json_to_text(condition) == *value,
                })
            };
            conditions.iter().all(is_met).then_some(conditions.len())
        };
        let headers = all_met(&one["headers"], &self.headers, true)?;
        let query = all_met(&one["query"], &self.query, false)?;
        (has_method && has_scheme != Some(false)).then_some((
            path,
            !methods.is_empty(),
            headers,
            query,
            has_scheme.is_some(),
        ))
    }
}

/// Summarizes the action of a route: its upstreams, redirect or response status.
fn summarize_route_action(route: &Value) -> String {
    if let Some(name) = route.get("upstream") {
        return json_to_text(name);
    }
    if let Some(redirect) = route.get("redirect") {
        return redirect.to_string();
    }
    let part = |part: &Value| {
        let to = part.get("name").or(part.get("status")).map(json_to_text);
        format!("{}*{}", part["weight"], to.unwrap())
    };
    match json_array_items(&route["upstreams"])
        .iter()
        .map(part)
        .collect::<Vec<_>>()
    {
        parts if parts.is_empty() => json_to_text(&route["respond"]["status"]),
        parts => parts.join(" "),
    }
}

fn summarize_conditions(conditions: &Value) -> String {
    let condition = |condition: &Value| {
        let (name, reason) = (
            json_to_text(&condition["type"]),
            json_to_text(&condition["reason"]),
        );
        match (condition["status"] == "True", name == reason) {
            (true, true) => name,
            (true, false) => format!("{name}({reason})"),
            (false, _) => format!("{name}={reason}"),
        }
    };
    let conditions = json_array_items(conditions)
        .iter()
        .map(condition)
        .collect::<Vec<_>>();
    conditions.join(" ").replace(" Conflicted=NoConflicts", "")
}

/// Returns the elements of a list. A single value counts as a list of one, and `null` as an empty list.
fn json_array_items(value: &Value) -> Vec<Value> {
    match value {
        Value::Null => Vec::new(),
        Value::Array(elements) => elements.clone(),
        one => vec![one.clone()],
    }
}

fn json_to_text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Returns the number of seeds to try; `WEIR_TEST_SEEDS` overrides it for a longer search.
fn seed_count(default: u64) -> u64 {
    std::env::var("WEIR_TEST_SEEDS").map_or(default, |text| text.parse().expect("it is a number"))
}

fn kind_of(name: &str) -> Kind {
    let found = Kind::ALL.into_iter().find(|kind| kind.resource().kind == name);
    found.unwrap_or_else(|| panic!("there is no kind `{name}`"))
}

/// Returns a self-signed certificate for `names` and its key, as PEM.
fn generate_cert_and_key(names: &[&str]) -> (String, String) {
    let key = KeyPair::generate().unwrap();
    let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
    let cert = CertificateParams::new(names).unwrap().self_signed(&key).unwrap();
    (cert.pem(), key.serialize_pem())
}

/// A conformance test: its objects, their expected conditions, and the expected results of requests.
struct ConformanceCase {
    /// The name of the test in the conformance suite.
    name: &'static str,
    objects_yaml: &'static str,
    expected_conditions: &'static [(&'static str, &'static str)],
    /// Pairs of `LISTENER REQUEST` and the expected result.
    expected_request_outcomes: &'static [(&'static str, &'static str)],
}

fn assert_conformance_cases(cases: &[ConformanceCase]) {
    for case in cases {
        let cluster = Cluster::new(case.objects_yaml);
        for (object, expected) in case.expected_conditions {
            assert_eq!(
                cluster.summarize_conditions_of(object),
                *expected,
                "{}: {object}",
                case.name
            );
        }
        for (line, answer) in case.expected_request_outcomes {
            let (listener, request) = line.split_once(' ').unwrap();
            assert_eq!(
                cluster.simulate_request(listener, request),
                *answer,
                "{}: {line}",
                case.name
            );
        }
        assert_valid_config(&cluster, case.name);
    }
}

/// Panics if a node would reject the configuration of `cluster`.
fn assert_valid_config(cluster: &Cluster, context: &str) {
    let answer = crate::translate::pipeline::translate(&cluster.objects, &cluster.options);
    assert!(answer.configuration.is_some(), "{context}: {:?}", answer.notes);
}

/// Asserts that `page` in docs/ contains `table`, which is generated from the file `source`. Updates the document if
/// `WEIR_WRITE_REFERENCE` is set.
pub(crate) fn assert_docs_table(page: &str, source: &str, table: &str) {
    let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../docs")
        .join(page);
    let page = std::fs::read_to_string(&path).unwrap();
    let (begin, end) = (
        format!("<!-- Generated by scripts/reference from {source} -->\n"),
        "<!-- end -->",
    );
    let (before, rest) = page.split_once(&begin).unwrap();
    let (actual, after) = rest.split_once(end).unwrap();
    if std::env::var_os("WEIR_WRITE_REFERENCE").is_some() {
        std::fs::write(path, [before, &begin, table, end, after].concat()).unwrap();
    } else {
        assert!(
            actual == table,
            "the table of {source} is out of date: run `./scripts/reference`"
        );
    }
}
