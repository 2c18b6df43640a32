//! Checks generated routes and paths against models of servers, in both directions: no request reaches a resource without its
//! restrictions, and a request that satisfies the restrictions of all its readings is served.

use std::collections::{BTreeMap, BTreeSet};

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};

use crate::tests::*;

/// The steps in which servers divide a path: `;` removes parameters, and the others decode. Express takes the first, Flask the
/// second and Tomcat the fifth (ADR 78).
const SERVER_STEPS: [&[&str]; 11] = [
    &[],
    &["%2F"],
    &["%5C"],
    &["%2F", "%5C"],
    &[";"],
    &[";", "%2F"],
    &[";", "%2F", "%5C"],
    &["%2F", ";"],
    &["%3B", ";"],
    &["%3B", "%2F", ";"],
    &["%3B", "%2F", "%5C", ";"],
];

/// The conditions of generated routes, in the order of precedence.
const CONDITIONS: [(&str, &str); 12] = [
    ("path", "/a"),
    ("methods: GET, path", "/b/a"),
    ("path_regex", "/b/.*b"),
    ("path_regex", "/é x/.*a"),
    ("path_regex", "/a/%40c/.*a"),
    ("path_prefix", "/b/%40c"),
    ("path_prefix", "/a/B"),
    ("path_starts_with", "/a/a"),
    ("path_prefix", "/@c"),
    ("path_prefix", "/a"),
    ("path_starts_with", "/b"),
    ("path_starts_with", "/"),
];

const PERIODS: [&str; 2] = ["month", "year"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Restriction {
    Open,
    Key,
    UserAgent,
    FixedResponse,
    /// The rule whose window has this period.
    Limit(&'static str),
}

type Route = ((&'static str, &'static str), Restriction);

struct Server {
    steps: &'static [&'static str],
    decodes: bool,
    ignores_case: bool,
    ignores_trailing_slash: bool,
    treats_head_as_get: bool,
}

impl Server {
    fn all(is_tolerant: bool) -> impl Iterator<Item = Self> {
        (0..if is_tolerant { 16 } else { 2 }).flat_map(|bits| {
            SERVER_STEPS.map(|steps| Self {
                steps,
                decodes: bits & 1 != 0,
                ignores_case: bits & 2 != 0,
                ignores_trailing_slash: bits & 4 != 0,
                treats_head_as_get: bits & 8 != 0,
            })
        })
    }

    /// Omits the servers whose steps divide `target` like those of another.
    fn distinct(is_tolerant: bool, target: &str) -> impl Iterator<Item = Self> {
        let undecoded = Self::all(false).filter(|it| !it.decodes);
        let by_path: BTreeMap<_, _> = undecoded.map(|it| (it.path(target), it.steps)).collect();
        Self::all(is_tolerant).filter(move |it| by_path.values().any(|steps| *steps == it.steps))
    }

    fn spelling(&self, text: &str) -> String {
        let mut text = text.to_owned();
        if self.decodes && text.contains('%') {
            text = text
                .replace("%40", "@")
                .replace("%C3%A9%20", "é ")
                .replace("%3B", ";");
        }
        if self.ignores_case {
            text.to_ascii_lowercase()
        } else {
            text
        }
    }

    fn path(&self, target: &str) -> String {
        let path = self
            .steps
            .iter()
            .fold(target.to_owned(), |path, step| match *step {
                ";" => path
                    .split('/')
                    .filter_map(|it| it.split(';').next())
                    .collect::<Vec<_>>()
                    .join("/"),
                "%3B" => path.replace(step, ";"),
                _ => path.replace(step, "/"),
            });
        let mut segments = Vec::new();
        for segment in path.split('/') {
            match segment {
                "" | "." => {}
                ".." => drop(segments.pop()),
                _ => segments.push(segment),
            }
        }
        if matches!(path.rsplit('/').next(), Some("" | "." | "..")) {
            segments.push("");
        }
        self.spelling(&format!("/{}", segments.join("/")))
    }

    /// Returns the restriction of the resource that this server serves, if a route exposes it.
    fn restriction(&self, routes: &[Route], method: &str, target: &str) -> Option<Restriction> {
        let path = self.path(target);
        let bare = path.strip_suffix('/').filter(|_| self.ignores_trailing_slash);
        let found = routes.iter().find(|((key, text), _)| {
            let text = self.spelling(text);
            [&*path]
                .into_iter()
                .chain(bare)
                .any(|path| match (*key, text.split_once(".*")) {
                    (_, Some((start, end))) => path.starts_with(start) && path.ends_with(end),
                    ("path_prefix", _) => path == text || path.starts_with(&format!("{text}/")),
                    ("path_starts_with", _) => path.starts_with(&text),
                    _ => path == text && (*key == "path" || method == "GET" || self.treats_head_as_get),
                })
        });
        found.map(|(_, restriction)| *restriction)
    }
}

fn random_routes(rng: &mut StdRng) -> Vec<Route> {
    use Restriction::{FixedResponse, Key, Limit, Open, UserAgent};
    let restrictions = [
        Open,
        Open,
        Key,
        Key,
        UserAgent,
        FixedResponse,
        Limit("month"),
        Limit("year"),
    ];
    let mut routes = CONDITIONS
        .map(|it| (it, *restrictions.choose(rng).unwrap()))
        .to_vec();
    routes.retain(|((_, text), _)| rng.random_bool(if *text == "/" { 0.8 } else { 0.6 }));
    routes
}

fn random_path(rng: &mut StdRng) -> String {
    let mut path = String::new();
    for _ in 0..rng.random_range(1..4) {
        let separator = ["/", "/", "/", "/", "//", "%2F", "%5C"].choose(rng).unwrap();
        path += if path.is_empty() { "/" } else { separator };
        path += [
            "a",
            "a",
            "a",
            "b",
            "b",
            "b",
            "A",
            "B",
            "@c",
            "%40c",
            "%40C",
            "%C3%A9%20x",
            "",
            "",
            ".",
            "..",
        ]
        .choose(rng)
        .unwrap();
        path += ["", "", "", "", "", ";", ";b", "%3Bb"].choose(rng).unwrap();
    }
    path
}

fn config_yaml(routes: &[Route], is_tolerant: bool) -> String {
    let mut yaml = format!(
        "routing: {{tolerant_upstreams: {is_tolerant}}}\n{}routes:\n",
        super::path_parameters::CONSUMERS
    );
    for (index, ((key, text), restriction)) in routes.iter().enumerate() {
        let action = match restriction {
            Restriction::Open | Restriction::Limit(_) => "upstream: up",
            Restriction::Key => "upstream: up, auth: on",
            Restriction::UserAgent => "upstream: up, user_agents: {deny: bot}",
            Restriction::FixedResponse => "respond: {status: 410}",
        };
        yaml += &format!("- {{name: r{index}, {key}: '{text}', {action}}}\n");
    }
    yaml += "rules:\n";
    for period in PERIODS {
        let limited = (0..routes.len()).filter(|index| routes[*index].1 == Restriction::Limit(period));
        let names: Vec<_> = limited.map(|index| format!("r{index}")).collect();
        if !names.is_empty() {
            yaml += &format!("- {{name: {period}, windows: 9999/{period}, route: {names:?}}}\n");
        }
    }
    yaml
}

async fn spawn_target_echo() -> MockUpstream {
    MockUpstream::spawn(|mut peer, _| async move {
        while let Some(request) = peer.read_head().await {
            let target = request.head.split(' ').nth(1).unwrap();
            peer.send(&format!("HTTP/1.1 204 No Content\r\nX-Target: {target}\r\n\r\n"))
                .await;
        }
    })
    .await
}

#[tokio::test]
async fn a_request_is_served_exactly_if_it_satisfies_the_restrictions_of_all_readings() {
    let upstream = spawn_target_echo().await;
    let mut combined = 0;
    let mut rejected = 0;
    for seed in 0..60 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let routes = random_routes(rng);
        let is_tolerant = seed % 3 == 0;
        let gateway = Gateway::start(upstream.address, &config_yaml(&routes, is_tolerant));
        let mut remaining = [9999; 2];
        for _ in 0..80 {
            let path = random_path(rng);
            let method = *["GET", "HEAD"].choose(rng).unwrap();
            let [has_key, is_bot] = [0.6, 0.3].map(|share| rng.random_bool(share));
            let key = if has_key { "X-Api-Key: acme-key\r\n" } else { "" };
            let agent = if is_bot { "bot" } else { "browser" };
            let mut client = gateway.connect().await;
            client
                .send(&format!(
                    "{method} {path} HTTP/1.1\r\nHost: a\r\nUser-Agent: {agent}\r\n{key}\r\n"
                ))
                .await;
            let response = with_timeout(client.read_head()).await.unwrap();
            let context = format!(
                "seed {seed}: {method} {path} got {} from {routes:?}",
                response.status()
            );

            let target = response.header("x-target").unwrap_or_else(|| path.clone());
            let restriction = |server: Server| server.restriction(&routes, method, &target);
            let restrictions: BTreeSet<_> = Server::distinct(is_tolerant, &target)
                .filter_map(restriction)
                .collect();
            let is_exposed = SERVER_STEPS
                .iter()
                .filter(|steps| !steps.contains(&"%3B"))
                .all(|steps| {
                    Server::all(false).any(|server| server.steps == *steps && restriction(server).is_some())
                });
            let is_allowed = is_exposed
                && restrictions.iter().all(|one| match one {
                    Restriction::Open | Restriction::Limit(_) => true,
                    Restriction::Key => has_key,
                    Restriction::UserAgent => !is_bot,
                    Restriction::FixedResponse => false,
                });
            // Weir resolves or rejects dot segments before any server reads them.
            if response.status() != 204 {
                assert!(!is_allowed || path.contains('.'), "{context}");
                rejected += 1;
                continue;
            }
            assert!(is_allowed, "{context}");
            assert!(
                path.contains('.') || target[1..] == *path.trim_start_matches('/'),
                "{context}"
            );
            for (period, remaining) in PERIODS.into_iter().zip(&mut remaining) {
                let applies = restrictions.contains(&Restriction::Limit(period));
                *remaining -= u32::from(applies);
                let reported = response.header(&format!("x-ratelimit-remaining-{period}"));
                assert_eq!(
                    reported.map(|it| it.parse().unwrap()),
                    applies.then_some(*remaining),
                    "{context}"
                );
            }
            combined += usize::from(restrictions.len() > 1);
        }
    }
    assert!(combined > 300 && rejected > 500, "{combined} {rejected}");
}

#[tokio::test]
async fn a_request_counts_under_exactly_the_plans_that_its_readings_match() {
    let upstream = spawn_target_echo().await;
    let mut combined = 0;
    for seed in 0..36 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let is_tolerant = seed / 12 == 0;
        let (key, text) = CONDITIONS[seed as usize % CONDITIONS.len()];
        let matches = format!("matches: [{{{key}: '{text}'}}]");
        let gateway = Gateway::start(
            upstream.address,
            &format!(
                "routing: {{tolerant_upstreams: {is_tolerant}}}\nrules:\n- {{name: a, {matches}, windows: 999/day}}\n\
             - {{name: b, windows: 999/year, overrides: [{{name: p, {matches}, windows: 999/month}}]}}"
            ),
        );
        let mut client = gateway.connect().await;
        for _ in 0..120 {
            let path = random_path(rng);
            let method = *["GET", "HEAD"].choose(rng).unwrap();
            client
                .send(&format!("{method} {path} HTTP/1.1\r\nHost: a\r\n\r\n"))
                .await;
            let response = with_timeout(client.read_head()).await.unwrap();
            let Some(target) = response.header("x-target") else {
                assert!(path.contains('.'), "seed {seed}: {path}");
                client = gateway.connect().await;
                continue;
            };
            let results: BTreeSet<_> = Server::distinct(is_tolerant, &target)
                .map(|server| {
                    server
                        .restriction(&[((key, text), Restriction::Open)], method, &target)
                        .is_some()
                })
                .collect();
            let counted = ["day", "month", "year"]
                .map(|period| response.header(&format!("x-ratelimit-limit-{period}")).is_some());
            assert_eq!(
                counted,
                [true, true, false].map(|it| results.contains(&it)),
                "seed {seed}: {method} {path} with {matches}"
            );
            combined += results.len() - 1;
        }
    }
    assert!(combined > 100, "{combined}");
}
