//! Tests that random Kong configurations, once converted, route requests and strip paths as Kong's router does.
//!
//! The oracle follows `traditional_compatible`, Kong's default since 3.0: each route is divided by the length of its paths,
//! each part has its own priority, and the highest that matches wins (`kong/router/transform.lua`). The upstream path follows
//! `get_upstream_uri_v0` (`kong/router/utils.lua`).

use std::collections::BTreeMap;

use proptest::prelude::*;
use serde_json::{Value, json};
use weir_config::request::path::join_base_path;
use weir_kong::{SyncPolicyMapping, convert};

use super::*;

#[derive(Clone, Debug)]
struct KongRoute {
    hosts: Vec<&'static str>,
    paths: Vec<&'static str>,
    methods: Vec<&'static str>,
    headers: BTreeMap<&'static str, Vec<&'static str>>,
    regex_priority: u64,
    strip_path: bool,
}

/// The priority of a matching part of a route, and the length of the path that it matched.
type PriorityAndLength = (u64, usize);

impl KongRoute {
    fn to_json(&self, name: &str) -> Value {
        json!({
            "name": name, "service": "s", "hosts": self.hosts, "paths": self.paths, "methods": self.methods,
            "headers": self.headers, "regex_priority": self.regex_priority, "strip_path": self.strip_path,
        })
    }

    fn rank_matches(&self, request: &Request, path: &str) -> Vec<PriorityAndLength> {
        let host = |pattern: &&str| match (pattern.strip_prefix('*'), pattern.strip_suffix('*')) {
            (Some(end), _) => request.host.ends_with(end),
            (_, Some(start)) => request.host.starts_with(start),
            _ => request.host == **pattern,
        };
        let sent = |name: &str| -> Vec<String> {
            let lines = request.headers.get_all(name).iter();
            lines.map(|line| line.to_str().unwrap().to_lowercase()).collect()
        };
        let header = |(name, values): (&&str, &Vec<&str>)| {
            values
                .iter()
                .any(|value| sent(name).contains(&value.to_lowercase()))
        };
        let takes = (self.hosts.is_empty() || self.hosts.iter().any(host))
            && (self.methods.is_empty() || self.methods.contains(&request.method.as_str()))
            && self.headers.iter().all(header);
        if !takes {
            return Vec::new();
        }
        if self.paths.is_empty() {
            // Kong counts the slash as matched.
            return vec![(self.priority(None), 1)];
        }
        let mut parts: BTreeMap<Option<usize>, Vec<&str>> = BTreeMap::new();
        for path in &self.paths {
            let part = (!path.starts_with('~')).then_some(path.len());
            parts.entry(part).or_default().push(path);
        }
        let found = parts.values().filter_map(|paths| {
            let matched_len = paths.iter().find_map(|pattern| matched_len(pattern, path))?;
            Some((self.priority(Some(paths[0])), matched_len))
        });
        found.collect()
    }

    fn priority(&self, path: Option<&str>) -> u64 {
        let kinds = [
            !self.methods.is_empty(),
            !self.hosts.is_empty(),
            !self.headers.is_empty(),
            path.is_some(),
        ];
        let weight = kinds.into_iter().filter(|has| *has).count() as u64;
        let plain_hosts = !self.hosts.is_empty() && !self.hosts.iter().any(|host| host.contains('*'));
        let is_regex = path.is_some_and(|path| path.starts_with('~'));
        let length = path.filter(|_| !is_regex).map_or(0, |path| path.len() as u64);
        let regex_priority = if is_regex { self.regex_priority } else { 0 };
        weight << 61
            | u64::from(plain_hosts) << 60
            | (self.headers.len() as u64) << 52
            | u64::from(is_regex) << 51
            | regex_priority << 19
            | length
    }
}

/// Returns the length of the prefix of `path` that a route's `pattern` matches.
fn matched_len(pattern: &str, path: &str) -> Option<usize> {
    match pattern.strip_prefix('~') {
        Some(regex) => {
            let found = regex::Regex::new(&format!("^{regex}")).unwrap().find(path);
            found.map(|found| found.end())
        }
        None => path.starts_with(pattern).then_some(pattern.len()),
    }
}

/// Returns the index of the route that Kong selects, and the upstream path for a service whose path is `base`.
fn select_kong_route(routes: &[KongRoute], base: &str, request: &Request) -> Option<(usize, String)> {
    let path = request.path().into_owned();
    let mut best: Option<(u64, usize, usize)> = None;
    for (at, route) in routes.iter().enumerate() {
        for (priority, matched_len) in route.rank_matches(request, &path) {
            if best.is_none_or(|(other, ..)| priority > other) {
                best = Some((priority, at, matched_len));
            }
        }
    }
    let (_, at, matched_len) = best?;
    let rest = match &path[if routes[at].strip_path { matched_len } else { 0 }..] {
        "/" if path == "/" => "",
        rest => rest,
    };
    // If no path remains after stripping, the trailing slash follows the client's path. For a request to `/`, it follows the
    // service's path.
    let ends_in_slash = if path == "/" { base } else { &path }.ends_with('/');
    let slash = match rest {
        "" if !ends_in_slash && base != "/" => "",
        _ if rest.starts_with('/') => "",
        _ => "/",
    };
    Some((at, format!("{}{slash}{rest}", base.trim_end_matches('/'))))
}

fn subset_strategy<T: Clone + std::fmt::Debug + 'static>(
    items: Vec<T>,
    len_max: usize,
) -> impl Strategy<Value = Vec<T>> {
    let len_min = 0;
    prop::sample::subsequence(items, len_min..=len_max)
}

fn kong_route_strategy() -> impl Strategy<Value = KongRoute> {
    let hosts = subset_strategy(vec!["a.t", "b.a.t", "*.t", "*.a.t", "a.*", "b.a.*"], 2);
    let paths = vec![
        "/",
        "/a",
        "/ab",
        "/a/",
        "/a/b",
        "/b",
        "~/a",
        "~/[ab]+$",
        "~/a/(?<x>b|c)",
        "~/a|/b/c",
    ];
    let headers = prop::collection::btree_map(
        prop::sample::select(vec!["x-a", "x-b"]),
        prop::sample::subsequence(vec!["1", "Two"], 1..=2),
        0..=2,
    );
    (
        hosts,
        subset_strategy(paths, 3),
        subset_strategy(vec!["GET", "POST"], 1),
        headers,
        0..3_u64,
        any::<bool>(),
    )
        .prop_map(
            |(hosts, paths, methods, headers, regex_priority, strip_path)| KongRoute {
                hosts,
                paths,
                methods,
                headers,
                regex_priority,
                strip_path,
            },
        )
}

fn request_strategy() -> impl Strategy<Value = Request> {
    let host = prop::sample::select(vec!["a.t", "b.a.t", "c.b.a.t", "a.u", "b.a.u", "t"]);
    let path = prop::sample::select(vec![
        "/", "/a", "/ab", "/abc", "/a/", "/a/b", "/a/bc", "/a/c/d", "/b", "/b/c", "/b/c/d", "/c",
    ]);
    let field = (
        prop::sample::select(vec!["x-a", "x-b"]),
        prop::sample::select(vec!["1", "two", "3"]),
    );
    let fields = prop::collection::vec(field, 0..3);
    let method = prop::sample::select(vec!["GET", "POST"]);
    (method, host, path, fields)
        .prop_map(|(method, host, path, fields)| Request::new(&format!("{method} {host}{path}"), &fields))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1000))]
    #[test]
    fn a_converted_configuration_routes_as_kong_does(
        routes in prop::collection::vec(kong_route_strategy(), 1..8),
        requests in prop::collection::vec(request_strategy(), 1..20),
        base in prop::sample::select(vec!["/", "/v1", "/v1/"]),
    ) {
        let named = routes.iter().enumerate().map(|(at, route)| route.to_json(&format!("r{at}")));
        let kong = json!({
            "_format_version": "3.0",
            "services": [{ "name": "s", "url": format!("http://h{base}") }],
            "routes": named.collect::<Value>(),
        });
        let converted = convert("kong.json", &kong.to_string(), SyncPolicyMapping::Followed);
        let converted = converted.map_err(|errors| TestCaseError::fail(format!("{errors}\n{kong:#}")))?;
        let text = &converted.yaml;
        let config = Config::from_yaml("w.yaml", &format!("node_id: a\n{text}"));
        let config = config.map_err(|errors| TestCaseError::fail(format!("{errors}\n{text}")))?;
        let router = build_router(&config.routes);
        for request in requests {
            let path = request.path();
            let hit = router.find(&request.match_input(&path));
            let found = hit.map(|hit| {
                let route = &config.routes[hit.route];
                let asked = ActionInput {
may_keep_dot_segments: false,
                    scheme: UrlScheme::Http,
                    host: &request.host,
                    path: &path,
                    target: Some(&request.target),
                    headers: &request.headers,
                };
                let action = Action::new(route, &index_upstreams(&config.upstreams));
                let step = action.resolve(hit.path, &asked, EscapedSlashes::Refuse).unwrap();
                let RouteOutcome::Forward(_, target) = step else { panic!("{} forwards", route.name) };
                let name = route.name.trim_end_matches("-regex");
                let target = join_base_path(&config.upstreams[0].targets[0].base_path, &target);
                (name[1..].parse::<usize>().unwrap(), target.to_string())
            });
            let expected = select_kong_route(&routes, base, &request);
            prop_assert_eq!(found, expected, "{:?}\n{}\n{:#}", request, text, kong);
        }
    }
}
