//! Any set of objects yields a configuration that a node accepts.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{Rng as _, SeedableRng as _};
use rcgen::{CertificateParams, KeyPair};
use serde_json::{Value, json};

use weir_config::{Config, RouteConfig};
use weir_kubernetes::{ControllerOptions as Options, Kind, Name, Objects, Translation, translate};

/// Panics if a node would reject the configuration that `objects` translate to.
fn assert_valid_config(objects: &Objects, options: &Options, context: &str) -> Translation {
    let answer = translate(objects, options);
    assert!(answer.configuration.is_some(), "{context}: {:?}", answer.notes);
    answer
}

struct RandomObjectGenerator(StdRng);

impl RandomObjectGenerator {
    fn one_of<'t>(&mut self, texts: &[&'t str]) -> &'t str {
        texts.choose(&mut self.0).copied().unwrap_or_default()
    }

    fn chance(&mut self, probability: f64) -> bool {
        self.0.random_bool(probability)
    }

    fn list_of(&mut self, most: usize, mut make: impl FnMut(&mut Self) -> Value) -> Value {
        let count = self.0.random_range(0..=most);
        (0..count).map(|_| make(self)).collect()
    }

    fn random_host(&mut self) -> Value {
        let hosts = [
            "a.test", "*.test", "b.a.test", "*.a.test", "1.2.3", "A.TEST", "-", "*", "", "a..b",
        ];
        self.one_of(&hosts).into()
    }

    fn random_path(&mut self) -> Value {
        let paths = [
            "/", "/a", "/a/", "/%61", "/a/b", "/a%2Fb", "a", "", "/..", "/a//b", "/é", "/a?b", "/[a-z]+",
            "/(", "/%", "/a;b", "/..;/",
        ];
        self.one_of(&paths).into()
    }

    fn random_word(&mut self) -> Value {
        let words = [
            "a",
            "X-A",
            "x-a",
            "Host",
            "Via",
            "",
            "a b",
            "ü",
            "content-length",
            "[a-z]+",
            "(",
            "Cookie",
        ];
        self.one_of(&words).into()
    }

    fn random_header_or_query(&mut self) -> Value {
        let r#type = self.one_of(&["Exact", "Exact", "RegularExpression", "Newer"]);
        json!({"type": r#type, "name": self.random_word(), "value": self.random_word()})
    }

    fn random_backend_ref(&mut self) -> Value {
        let mut backend = json!({
            "name": self.one_of(&["one", "two", "three", "missing"]),
            "port": 8080,
            "weight": self.0.random_range(0..3),
        });
        if self.chance(0.2) {
            backend["namespace"] = self.one_of(&["app", "infra"]).into();
        }
        if self.chance(0.2) {
            backend["filters"] = self.list_of(2, Self::random_route_filter);
        }
        backend
    }

    fn random_route_filter(&mut self) -> Value {
        let modifier = json!({
            "set": self.list_of(2, Self::random_header_or_query), "add": self.list_of(2, Self::random_header_or_query), "remove": self.list_of(2, Self::random_word),
        });
        let path = json!({
            "type": self.one_of(&["ReplaceFullPath", "ReplacePrefixMatch", "ReplacePrefixMatch", "Newer"]),
            "replaceFullPath": self.random_path(), "replacePrefixMatch": self.random_path(),
        });
        match self.0.random_range(0..7) {
            0 => json!({"type": "RequestHeaderModifier", "requestHeaderModifier": modifier}),
            1 => json!({"type": "ResponseHeaderModifier", "responseHeaderModifier": modifier}),
            2 => json!({"type": "URLRewrite", "urlRewrite": {"hostname": self.random_host(), "path": path}}),
            3 => json!({"type": "RequestRedirect", "requestRedirect": {
                "hostname": self.random_host(), "path": path, "statusCode": self.0.random_range(300..310), "scheme": self.one_of(&["http", "https", "ws"])}}),
            4 => {
                json!({"type": "RequestMirror", "requestMirror": {"backendRef": self.random_backend_ref(), "percent": self.0.random_range(0..110)}})
            }
            5 => json!({"type": "CORS", "cors": {
                "allowOrigins": self.list_of(2, |generator| generator.one_of(&["*", "https://a.test", "https://*.a.test", "a", "http://*"]).into()),
                "allowMethods": self.list_of(2, |generator| generator.one_of(&["*", "GET", "TRACE", "get"]).into()),
                "allowHeaders": self.list_of(2, Self::random_word), "allowCredentials": self.chance(0.5)}}),
            _ => json!({"type": self.one_of(&["Newer", "CORS"]), "newer": 7}),
        }
    }

    fn random_route_rule(&mut self) -> Value {
        let r#match = |generator: &mut Self| {
            let mut one = json!({
                "path": {"type": generator.one_of(&["Exact", "PathPrefix", "PathPrefix", "RegularExpression", "Newer"]), "value": generator.random_path()},
                "headers": generator.list_of(1, Self::random_header_or_query), "queryParams": generator.list_of(1, Self::random_header_or_query),
            });
            if generator.chance(0.3) {
                one["method"] = generator.one_of(&["GET", "POST", "TRACE", "get"]).into();
            }
            one
        };
        let mut rule = json!({"matches": self.list_of(3, r#match), "backendRefs": self.list_of(3, Self::random_backend_ref)});
        if self.chance(0.4) {
            rule["filters"] = self.list_of(3, Self::random_route_filter);
        }
        if self.chance(0.2) {
            rule["timeouts"] =
                json!({"request": self.one_of(&["1s", "0s", "99999h", "1ms1ms", "x", "0.5s"])});
        }
        if self.chance(0.2) {
            rule["name"] = self.one_of(&["a", "0", "1", "a.b"]).into();
        }
        // Occasionally give a field a value of the wrong type.
        if self.chance(0.05) {
            let key = self.one_of(&["matches", "filters", "backendRefs", "timeouts", "name"]);
            rule[key] = json!(7);
        }
        rule
    }

    fn random_parent_ref(&mut self) -> Value {
        let mut parent =
            json!({"name": self.one_of(&["same", "all", "hosts", "hosts", "missing"]), "namespace": "infra"});
        if self.chance(0.2) {
            parent["kind"] = "ListenerSet".into();
            parent["name"] = self.one_of(&["s0", "s1"]).into();
        }
        if self.chance(0.2) {
            parent["sectionName"] = self.one_of(&["http", "l0", "l1"]).into();
        }
        parent
    }

    fn random_listener(&mut self, index: usize) -> Value {
        json!({
            "name": format!("l{index}"),
            "port": self.0.random_range(80..83),
            "protocol": self.one_of(&["HTTP", "HTTP", "HTTP", "HTTPS", "TCP"]),
            "hostname": self.random_host(),
            "tls": {"certificateRefs": [{"name": self.one_of(&["cert", "missing"])}]},
            "allowedRoutes": {"namespaces": {"from": self.one_of(&["All", "Same", "Newer"])}},
        })
    }

    /// Returns a random JSON value of almost any type.
    fn random_json(&mut self) -> Value {
        match self.0.random_range(0..9) {
            0 => json!(self.0.random_range(0..9)),
            1 => json!(true),
            2 => json!(["10.0.0.0/8", self.random_word()]),
            3 => json!({"X-A": "b"}),
            4 => json!("5/minute"),
            5 => json!({"headers": ["x-a:b", self.random_word()]}),
            6 => json!("consumer"),
            _ => self.random_word(),
        }
    }

    fn random_kong_annotations(&mut self) -> Value {
        let plugins = ["", "", "p0", "p1, p2", "p3", "missing", "all"];
        let mut annotations = json!({"konghq.com/plugins": self.one_of(&plugins)});
        let keys = [
            "strip-path",
            "preserve-host",
            "methods",
            "headers.x-a",
            "snis",
            "protocols",
            "host-aliases",
            "path",
            "host-header",
            "protocol",
            "retries",
        ];
        for _ in 0..self.0.random_range(0..3) {
            let value = self.one_of(&[
                "true", "false", "GET,get", "https", "a.test", "/a", "/$ a", "~*(", "99",
            ]);
            annotations[format!("konghq.com/{}", self.one_of(&keys))] = value.into();
        }
        annotations
    }

    fn random_kong_plugin(&mut self) -> Value {
        let kinds = [
            "rate-limiting",
            "rate-limiting",
            "rate-limiting-advanced",
            "key-auth",
            "jwt",
            "acl",
            "cors",
            "ip-restriction",
            "request-transformer",
            "response-transformer",
            "request-termination",
            "redirect",
            "bot-detection",
            "ldap-auth",
        ];
        let keys = [
            "minute",
            "second",
            "limit_by",
            "policy",
            "allow",
            "deny",
            "add",
            "remove",
            "status_code",
            "location",
            "limit",
            "window_size",
            "anonymous",
            "origins",
            "typo",
        ];
        let mut config = json!({});
        for _ in 0..self.0.random_range(0..4) {
            config[self.one_of(&keys)] = self.random_json();
        }
        // Valid plugins matter too: they can be invalid in combination with a route.
        let valid = [
            json!({"plugin": "request-transformer", "config": {"add": {"headers": ["x-a:b"]}, "replace": {"uri": "/new"}}}),
            json!({"plugin": "request-transformer", "config": {"replace": {"headers": ["host:b.test"]}}}),
            json!({"plugin": "rate-limiting", "config": {"minute": 5, "day": 100, "limit_by": self.one_of(&["consumer", "service", "ip"])}}),
            json!({"plugin": "key-auth"}),
            json!({"plugin": "acl", "config": {"allow": [self.one_of(&["g", "h"])]}}),
        ];
        match valid.choose(&mut self.0).cloned() {
            Some(plugin) if self.chance(0.5) => plugin,
            _ => json!({"plugin": self.one_of(&kinds), "config": config}),
        }
    }

    fn random_limit_policy(&mut self) -> Value {
        let target = |generator: &mut Self| {
            let (group, kind, name) = [
                ("gateway.networking.k8s.io", "Gateway", "hosts"),
                ("gateway.networking.k8s.io", "HTTPRoute", "r0"),
                ("gateway.networking.k8s.io", "HTTPRoute", "r1"),
                ("networking.k8s.io", "Ingress", "i0"),
                ("", "Service", "one"),
            ][generator.0.random_range(0..5)];
            json!({"group": group, "kind": kind, "name": name})
        };
        let rule = |generator: &mut Self| {
            let mut rule =
                json!({"windows": generator.one_of(&["5/minute", "5/minute", "5/minute", "0/minute", "5"])});
            for _ in 0..generator.0.random_range(0..3) {
                let keys = [
                    "name",
                    "by",
                    "for",
                    "exempt",
                    "oneOf",
                    "default",
                    "hits",
                    "denied",
                    "algorithm",
                    "mode",
                    "shadow",
                    "deny",
                    "overrides",
                ];
                rule[generator.one_of(&keys)] = generator.random_json();
            }
            rule
        };
        json!({"spec": {"targetRefs": self.list_of(3, target), "rules": self.list_of(3, rule)}})
    }

    fn random_ingress(&mut self) -> Value {
        let keys = [
            "rewrite-target",
            "use-regex",
            "limit-rps",
            "whitelist-source-range",
            "permanent-redirect",
            "app-root",
            "enable-cors",
            "cors-allow-origin",
            "proxy-body-size",
            "proxy-read-timeout",
            "upstream-vhost",
            "server-alias",
            "auth-url",
            "backend-protocol",
            "force-ssl-redirect",
            "x-forwarded-prefix",
            "server-snippet",
            "ssl-passthrough",
            "proxy-ssl-name",
            "newer",
        ];
        let values = [
            "true",
            "/$1",
            "5",
            "10.0.0.0/8",
            "https://a.test/b",
            "a.test",
            "HTTPS",
            "8m",
            "",
            "a b",
            "$",
            "/(",
            "https://web.tenant.svc:80/",
            "rewrite ^/a(.*) /b/$1; location /a { deny all; }",
        ];
        let mut annotations = self.random_kong_annotations();
        for _ in 0..self.0.random_range(0..4) {
            let key = format!("nginx.ingress.kubernetes.io/{}", self.one_of(&keys));
            annotations[key] = self.one_of(&values).into();
        }
        for key in ["strip-path", "methods", "rewrite", "host-aliases"] {
            if self.chance(0.1) {
                annotations[format!("konghq.com/{key}")] = self.one_of(&values).into();
            }
        }
        let path = |generator: &mut Self| {
            let path = if generator.chance(0.2) {
                "/~/a/(.*)".into()
            } else {
                generator.random_path()
            };
            let service = json!({"name": generator.one_of(&["one", "missing"]), "port": {"number": 8080}});
            json!({"path": path, "pathType": generator.one_of(&["Exact", "Prefix", "ImplementationSpecific"]), "backend": {"service": service}})
        };
        let rule = |generator: &mut Self| json!({"host": generator.random_host(), "http": {"paths": generator.list_of(3, path)}});
        let tls = |generator: &mut Self| json!({"hosts": generator.list_of(2, Self::random_host), "secretName": generator.one_of(&["cert", "missing"])});
        let class = self.one_of(&["weir", "nginx", "kong"]);
        json!({
            "metadata": {"annotations": annotations},
            "spec": {"ingressClassName": class, "rules": self.list_of(3, rule), "tls": self.list_of(2, tls)},
        })
    }

    fn random_objects(&mut self) -> Objects {
        let mut objects = Objects::default();
        let mut put = |kind: Kind, namespace: &str, name: &str, mut object: Value| {
            // Every real object has a generation and a creation time.
            object["metadata"]["generation"] = 1.into();
            if object["metadata"]["creationTimestamp"].is_null() {
                object["metadata"]["creationTimestamp"] = "2025-06-01T00:00:00Z".into();
            }
            objects.insert(kind, Name::new(namespace, name), object.into());
        };
        let class = json!({"spec": {"controllerName": Options::default().controller}});
        put(Kind::GatewayClass, "", "weir", class);
        let class = json!({"spec": {"controller": Options::default().controller}});
        put(Kind::IngressClass, "", "weir", class);
        for (name, from) in [("same", "Same"), ("all", "All")] {
            let allowed = json!({"namespaces": {"from": from}});
            let listener = json!({"name": "http", "port": 80, "protocol": "HTTP", "allowedRoutes": allowed});
            let gateway = json!({"spec": {"gatewayClassName": "weir", "listeners": [listener]}});
            put(Kind::Gateway, "infra", name, gateway);
        }
        for (namespace, name) in [
            ("infra", "one"),
            ("infra", "two"),
            ("infra", "three"),
            ("app", "one"),
        ] {
            let service = json!({"metadata": {"annotations": self.random_kong_annotations()}, "spec": {"ports": [{"port": 8080}]}});
            put(Kind::Service, namespace, name, service);
        }
        let listeners: Value = (0..self.0.random_range(1..6))
            .map(|index| self.random_listener(index))
            .collect();
        let gateway = json!({"spec": {
            "gatewayClassName": "weir",
            "listeners": listeners,
            "allowedListeners": {"namespaces": {"from": self.one_of(&["All", "Same", "None"])}},
            "tls": {"backend": {"clientCertificateRef": {"name": self.one_of(&["cert", "missing"])}}},
        }});
        put(Kind::Gateway, "infra", "hosts", gateway);
        for name in ["s0", "s1"] {
            let listeners = [self.random_listener(0), self.random_listener(1)];
            let set = json!({"spec": {"parentRef": {"name": "hosts"}, "listeners": listeners}});
            put(Kind::ListenerSet, "infra", name, set);
        }
        for index in 0..self.0.random_range(1..8) {
            let created = self.one_of(&["2025-01-01T00:00:00Z", "2026-01-01T00:00:00Z"]);
            let spec = json!({
                "parentRefs": self.list_of(3, Self::random_parent_ref),
                "hostnames": self.list_of(3, Self::random_host),
                "rules": self.list_of(4, Self::random_route_rule),
            });
            let namespace = self.one_of(&["infra", "app"]);
            let kind = if self.chance(0.9) {
                Kind::HttpRoute
            } else {
                Kind::GrpcRoute
            };
            let metadata =
                json!({"creationTimestamp": created, "annotations": self.random_kong_annotations()});
            let route = json!({"metadata": metadata, "spec": spec});
            put(kind, namespace, &format!("r{index}"), route);
        }
        for index in 0..4 {
            put(
                Kind::KongPlugin,
                "infra",
                &format!("p{index}"),
                self.random_kong_plugin(),
            );
            put(
                Kind::LimitPolicy,
                "infra",
                &format!("l{index}"),
                self.random_limit_policy(),
            );
            put(
                Kind::Ingress,
                "infra",
                &format!("i{index}"),
                self.random_ingress(),
            );
            let mut consumer = json!({"username": format!("c{}", index % 3), "metadata": {"annotations": self.random_kong_annotations()}});
            consumer["consumerGroups"] = self.list_of(1, |generator| generator.one_of(&["g", "h"]).into());
            put(Kind::KongConsumer, "infra", &format!("c{index}"), consumer);
        }
        let validation = json!({"hostname": "a.test", "wellKnownCACertificates": "System"});
        let policy =
            json!({"spec": {"targetRefs": [{"kind": "Service", "name": "two"}], "validation": validation}});
        put(Kind::BackendTlsPolicy, "infra", "tls", policy);
        put(Kind::KongConsumerGroup, "infra", "g", json!({}));
        let mut everywhere = self.random_kong_plugin();
        everywhere["metadata"] = json!({"labels": {"global": self.one_of(&["true", "false"])}});
        put(Kind::KongClusterPlugin, "", "all", everywhere);
        objects
    }
}

#[test]
fn any_objects_yield_a_valid_configuration() {
    let mut rules = 0;
    let key = KeyPair::generate().unwrap();
    let params = CertificateParams::new(vec!["a.test".to_owned()]).unwrap();
    let cert = STANDARD.encode(params.self_signed(&key).unwrap().pem());
    let secret = json!({"data": {"tls.crt": cert, "tls.key": STANDARD.encode(key.serialize_pem())}});
    let secret = weir_kubernetes::Manifest::from(secret);
    for seed in 0..seed_count(100) {
        let mut objects = RandomObjectGenerator(StdRng::seed_from_u64(seed)).random_objects();
        objects.insert(Kind::Secret, Name::new("infra", "cert"), secret.clone());
        let options = Options {
            take_over: ["kong", "nginx"].map(str::to_owned).into(),
            mode: ["gossip", "bounded"][usize::from(seed % 3 == 0)].to_owned(),
            has_system_roots: seed % 5 != 0,
            ..Options::default()
        };
        let answer = assert_valid_config(&objects, &options, &format!("seed {seed}"));
        assert_eq!(answer.notes, Vec::<String>::new(), "seed {seed}");
        let broken = answer
            .statuses
            .iter()
            .filter(|status| status.status.to_value().to_string().contains("Dropped Rule"));
        rules += broken.count();
    }
    assert!(rules > 20, "too few objects were broken: {rules}");
}

/// Returns the number of seeds to try; `WEIR_TEST_SEEDS` overrides it for a longer search.
fn seed_count(default: u64) -> u64 {
    std::env::var("WEIR_TEST_SEEDS").map_or(default, |text| text.parse().expect("it is a number"))
}

/// A tenant with its own namespace, hostname, consumer and limits, on the Gateway that everyone shares.
const TENANT_OBJECTS: &str = "
- [Service, web, {spec: {ports: [{port: 80}]}}]
- [Secret, key, {metadata: {labels: {konghq.com/credential: key-auth}}, data: {key: c2VjcmV0}}]
- [KongPlugin, auth, {plugin: key-auth}]
- [KongPlugin, limit, {plugin: rate-limiting, config: {minute: 5}}]
- [KongPlugin, paid, {plugin: rate-limiting, config: {minute: 50}}]
- [KongConsumer, c, {username: c0, credentials: [key], metadata: {annotations: {konghq.com/plugins: paid}}}]
- [HTTPRoute, web, {metadata: {annotations: {konghq.com/plugins: 'auth, limit, paid'}}, spec: {
    parentRefs: [{name: all, namespace: infra}], hostnames: [tenant.example], rules: [{backendRefs: [{name: web, port: 80}]}]}}]
- [Ingress, web, {spec: {ingressClassName: weir, rules: [{host: tenant.example, http: {paths: [
    {path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}}]
- [LimitPolicy, web, {spec: {targetRefs: [{kind: Service, name: web}], rules: [{windows: 9/minute, deny: [10.0.0.0/8]}]}}]
";

/// Returns everything in `config` that determines how the tenant's requests are handled.
fn describe_tenant_config(config: &Config) -> String {
    let (mut routes, others): (Vec<_>, Vec<_>) = config
        .routes
        .iter()
        .cloned()
        .partition(|one| one.name.contains("_tenant_"));
    // Priorities are numbered for each listener. Only their order matters: no route for all hosts may outrank the tenant's.
    for route in &mut routes {
        let priority = std::mem::take(&mut route.matches[0].priority);
        // Another namespace's certificate opens port 443 for all Ingresses.
        route.listeners.retain(|name| !name.ends_with("__443"));
        let shares_listener =
            |listeners: &[String]| listeners.iter().any(|name| route.listeners.contains(name));
        let shares_host = |other: &&RouteConfig| other.hosts.iter().any(|host| route.hosts.contains(host));
        assert!(
            !others
                .iter()
                .filter(shares_host)
                .any(|other| shares_listener(&other.listeners))
        );
        let rivals = others
            .iter()
            .filter(|one| one.hosts.is_empty() && shares_listener(&one.listeners));
        assert!(
            rivals
                .flat_map(|one| &one.matches)
                .all(|one| one.priority <= priority)
        );
    }
    let rules: Vec<_> = config
        .limits
        .rules
        .iter()
        .filter(|one| one.name.starts_with("tenant_"))
        .collect();
    let consumers: Vec<_> = config.consumers.iter().filter(|one| one.name == "c0").collect();
    assert_eq!((routes.len(), rules.len(), consumers.len()), (2, 3, 1));
    let upstream = config
        .upstreams
        .iter()
        .find(|one| Some(&*one.name) == routes[0].upstream());
    format!("{routes:#?} {rules:#?} {consumers:#?} {upstream:#?}")
}

#[test]
fn no_objects_in_other_namespaces_change_a_tenants_routes() {
    for seed in 0..seed_count(40) {
        // With exclusive hosts, the other namespaces may also use the tenant's host.
        let options = Options {
            take_over: ["kong", "nginx"].map(str::to_owned).into(),
            has_exclusive_hosts: seed % 2 == 1,
            ..Options::default()
        };
        let host = if options.has_exclusive_hosts {
            "a.test"
        } else {
            "tenant.example"
        };
        let tenant: Vec<(String, String, Value)> =
            serde_saphyr::from_str(&TENANT_OBJECTS.replace("tenant.example", host)).unwrap();
        let mut noisy = RandomObjectGenerator(StdRng::seed_from_u64(seed)).random_objects();
        // A global plugin is meant to affect everyone.
        noisy.remove(Kind::KongClusterPlugin, &Name::new("", "all"));
        let mut quiet = Objects::default();
        for kind in [Kind::GatewayClass, Kind::IngressClass, Kind::Gateway] {
            noisy
                .iter(kind)
                .for_each(|(name, object)| quiet.insert(kind, name.clone(), object.clone()));
        }
        for (kind, name, mut object) in tenant {
            let kind = Kind::ALL
                .into_iter()
                .find(|one| one.resource().kind == kind)
                .unwrap();
            object["metadata"]["creationTimestamp"] = "2020-01-01T00:00:00Z".into();
            for objects in [&mut quiet, &mut noisy] {
                objects.insert(kind, Name::new("tenant", &*name), object.clone().into());
            }
        }
        let [quiet, noisy] = [quiet, noisy].map(|objects| {
            let answer = assert_valid_config(&objects, &options, &format!("seed {seed}"));
            describe_tenant_config(&answer.configuration.unwrap())
        });
        assert_eq!(quiet, noisy, "seed {seed}");
    }
}
