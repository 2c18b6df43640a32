//! Builds sample requests from the conditions of routes, and asks the router which routes they reach.

use std::cell::{Cell, OnceCell};

use http::{HeaderMap, HeaderValue, Method};

use crate::model::routes::pattern::samples::common_samples;
use crate::request::path::normalize;
use crate::request::routing::{MatchCandidate, MatchInput, Router};
use crate::text::scalars::sanitize_for_message;
use crate::{Config, HostMatch, PathMatch, RouteConfig, RouteMatch, UrlScheme, ValueMatch};

/// The maximum number of lookups and automaton states for one check.
const STEPS_MAX: usize = 500_000;
/// The cost of building the automata for a search.
const STEPS_PER_SEARCH: usize = 16;
/// The host of samples for routes without `hosts` (RFC 2606).
const ANY_HOST: &str = "host.invalid";

/// One match of a route.
pub(super) type MatchOfRoute<'c> = (&'c RouteConfig, &'c RouteMatch);

/// A request that was made up to meet some conditions.
#[derive(Clone)]
pub(super) struct Sample {
    pub(super) method: Method,
    pub(super) path: String,
    listener_index: usize,
    host: String,
    scheme: UrlScheme,
    pub(super) headers: HeaderMap,
    query: String,
}

/// The router of a configuration, which is built on first use.
pub(super) struct Prober<'c> {
    config: &'c Config,
    router: OnceCell<Router>,
    steps_left: Cell<usize>,
}

impl<'c> Prober<'c> {
    pub(super) fn new(config: &'c Config) -> Self {
        Self {
            config,
            router: OnceCell::new(),
            steps_left: Cell::new(STEPS_MAX),
        }
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.steps_left.get() == 0
    }

    /// Returns the best match for `sample` of each route, in order of precedence.
    pub(super) fn ranking(&self, sample: &Sample) -> impl Iterator<Item = &MatchCandidate> {
        let router = self.router.get_or_init(|| {
            Router::with_paths(&self.config.routes, &self.config.listen, |route, path| {
                (!route.terms.tls_passthrough).then(|| path.clone())
            })
        });
        let request = MatchInput {
            listener_index: sample.listener_index,
            host: &sample.host,
            path: &sample.path,
            method: &sample.method,
            headers: &sample.headers,
            query: &sample.query,
            scheme: sample.scheme,
        };
        let mut better = Vec::new();
        std::iter::from_fn(move || {
            self.steps_left
                .set(self.steps_left.get().checked_sub(1 + better.len())?);
            let found = router.find_among(&request, |one| !better.contains(&one.route))?;
            better.push(found.route);
            Some(found)
        })
    }

    /// Returns requests that meet the conditions of both matches, except for those on the path and the method.
    pub(super) fn samples(&self, both: [MatchOfRoute<'_>; 2]) -> Vec<Sample> {
        let (mut headers, mut query) = (HeaderMap::new(), form_urlencoded::Serializer::new(String::new()));
        for (_, one) in both {
            for header in &one.headers {
                if let Ok(value) = HeaderValue::from_bytes(self.value(&header.value).as_bytes()) {
                    headers.append(&header.name, value);
                }
            }
            query.extend_pairs(one.query.iter().map(|it| (&it.name, self.value(&it.value))));
        }
        let query = query.finish();
        let listener = self.config.listen.iter().position(|listener| {
            both.iter().all(|(route, _)| {
                route.listeners.is_empty()
                    || listener
                        .name
                        .as_ref()
                        .is_some_and(|it| route.listeners.contains(it))
            })
        });
        let Some(listener_index) = listener else {
            return Vec::new();
        };
        let mut hosts = Vec::from_iter(both.iter().flat_map(|(route, _)| &route.hosts).map(sample_host));
        if hosts.is_empty() {
            hosts.push(ANY_HOST.to_owned());
        }
        let mut samples = Vec::new();
        // A client avoids a redirect to HTTPS by using HTTPS.
        for scheme in [UrlScheme::Http, UrlScheme::Https] {
            if both
                .iter()
                .all(|(_, one)| one.scheme.is_none_or(|it| it == scheme))
            {
                samples.extend(hosts.iter().map(|host| Sample {
                    method: Method::GET,
                    path: String::new(),
                    listener_index,
                    host: host.clone(),
                    scheme,
                    headers: headers.clone(),
                    query: query.clone(),
                }));
            }
        }
        self.steps_left.update(|left| left.saturating_sub(samples.len()));
        samples
    }

    /// Returns normalized paths that meet both conditions.
    pub(super) fn common_paths(&self, both: [&PathMatch; 2]) -> Vec<String> {
        let is_usable = |path: &str| {
            path.starts_with('/')
                && both.iter().all(|it| it.accepts(path))
                && normalize(path, self.config.routing.escaped_slashes).is_ok_and(|normal| normal == path)
        };
        let starts = both.map(PathMatch::literal_start).into_iter();
        let simple = starts.flat_map(|start| ["", "x", "/x"].map(|rest| [start, rest].concat()));
        let mut paths = Vec::from_iter(simple.filter(|path| is_usable(path)));
        if both.iter().any(|it| matches!(it, PathMatch::Regex(_)))
            && !both.iter().any(|it| matches!(it, PathMatch::Exact(_)))
        {
            let [one, other] = both.map(to_regex);
            paths.extend(self.search([&one, &other], is_usable));
        }
        paths
    }

    fn value(&self, condition: &ValueMatch) -> String {
        match condition {
            ValueMatch::Present => "x".to_owned(),
            ValueMatch::Exact(text) => text.clone(),
            ValueMatch::Regex(pattern) => self
                .search([pattern.as_str(), ".*"], |_| true)
                .pop()
                .unwrap_or_default(),
        }
    }

    fn search(&self, regexes: [&str; 2], is_usable: impl Fn(&str) -> bool) -> Vec<String> {
        if self.is_exhausted() {
            return Vec::new();
        }
        let mut budget = self.steps_left.get().saturating_sub(STEPS_PER_SEARCH);
        let samples = common_samples(regexes, is_usable, &mut budget);
        self.steps_left.set(budget);
        samples
    }
}

impl Sample {
    /// Describes the request. It omits the values of headers and parameters, which may be credentials.
    pub(super) fn describe(&self) -> String {
        let origin = match (self.scheme, &*self.host) {
            (UrlScheme::Http, ANY_HOST) => String::new(),
            (scheme, ANY_HOST) => format!("{}://HOST", scheme.as_str()),
            (scheme, host) => format!("{}://{host}", scheme.as_str()),
        };
        let headers = self.headers.keys().map(|name| format!("the header `{name}`"));
        let parameters = form_urlencoded::parse(self.query.as_bytes());
        let parameters =
            parameters.map(|(name, _)| format!("the parameter `{}`", sanitize_for_message(&name)));
        let fields = Vec::from_iter(headers.chain(parameters)).join(" and ");
        let with = if fields.is_empty() { "" } else { " with " };
        format!(
            "`{} {origin}{}`{with}{fields}",
            self.method,
            sanitize_for_message(&self.path)
        )
    }
}

fn sample_host(host: &HostMatch) -> String {
    match host {
        HostMatch::Exact(name) => name.clone(),
        HostMatch::Below(name) | HostMatch::Child(name) => format!("x.{name}"),
        HostMatch::Above(name) => format!("{name}.invalid"),
    }
}

fn to_regex(path: &PathMatch) -> String {
    match path {
        PathMatch::Exact(path) => regex::escape(path),
        PathMatch::Prefix(path) => regex::escape(path.trim_end_matches('/')) + "(/.*)?",
        PathMatch::Start(path) => regex::escape(path) + ".*",
        PathMatch::Regex(pattern) => pattern.as_str().to_owned(),
    }
}
