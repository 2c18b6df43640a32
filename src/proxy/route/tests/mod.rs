//! Tests routes built from configuration, without network I/O.

mod actions;
mod kong;
mod listeners;
mod precedence;
mod random;

use std::borrow::Cow;
use std::net::SocketAddr;
use std::sync::Arc;

use http::uri::PathAndQuery;
use http::{HeaderMap, HeaderName, Method};
use weir_auth::ConsumerIndex;
use weir_config::request::path::{EscapedSlashes, normalize};
use weir_config::{Config, PathMatch, RouteConfig, UrlScheme};
use weir_core::IdentityHasher;
use weir_core::decide::Rules;

use super::action::Action;
use super::state::RouteState;
use super::*;
use crate::rate_limit::charge::plan::{ChargePlan, RuleIndex};

/// Parses a configuration whose `routes` key has the given YAML, and returns its routes.
fn parse_routes(routes: &str) -> Vec<RouteConfig> {
    let head =
        "node_id: a\nupstreams: [{name: app, targets: ['http://h:1']}]\nrouting: {escaped_slashes: pass}\n";
    let config = Config::from_yaml("w.yaml", &format!("{head}routes:\n{routes}"));
    config.unwrap_or_else(|errors| panic!("{errors}")).routes.to_vec()
}

/// Compiles `routes` without rate limits.
fn build_route_states(routes: &[RouteConfig]) -> Vec<RouteState> {
    let config = Config::from_yaml(
        "w.yaml",
        "node_id: a\nupstreams: [{name: app, targets: ['http://h:1']}]",
    );
    let config = config.unwrap_or_else(|errors| panic!("{errors}"));
    let (hasher, rules) = (IdentityHasher::new([0; 16]), Rules::new(Vec::new()));
    let book = RuleIndex::new(&config, &rules, &ConsumerIndex::default());
    let named = index_upstreams(&config.upstreams);
    let state = |route: &RouteConfig| {
        let counted = |upstream: Option<&str>| {
            let plan = ChargePlan::new(&book, (route, upstream), &hasher);
            (plan, Arc::default())
        };
        RouteState::new(route, &named, None, counted)
    };
    routes.iter().map(state).collect()
}

/// Creates a router for one unnamed listener.
fn build_router(routes: &[RouteConfig]) -> Router {
    let listener = SocketAddr::from(([127, 0, 0, 1], 80));
    Router::for_listeners(routes, &[listener.into()])
}

/// A request as a client writes it: `METHOD HOST/PATH?QUERY` and its header fields.
#[derive(Debug)]
struct Request {
    method: Method,
    host: String,
    target: PathAndQuery,
    headers: HeaderMap,
    scheme: UrlScheme,
}

impl Request {
    fn new(line: &str, fields: &[(&str, &str)]) -> Self {
        let (method, url) = line.split_once(' ').unwrap_or(("GET", line));
        let (host, target) = url.split_at(url.find('/').expect("a path"));
        let mut headers = HeaderMap::new();
        for (name, value) in fields {
            headers.append(name.parse::<HeaderName>().unwrap(), value.parse().unwrap());
        }
        Self {
            method: method.parse().unwrap(),
            host: host.to_owned(),
            target: target.parse().unwrap(),
            headers,
            scheme: UrlScheme::Http,
        }
    }

    fn path(&self) -> Cow<'_, str> {
        normalize(self.target.path(), EscapedSlashes::Pass).unwrap()
    }

    fn match_input<'r>(&'r self, path: &'r str) -> MatchInput<'r> {
        MatchInput {
            listener_index: 0,
            host: &self.host,
            path,
            method: &self.method,
            headers: &self.headers,
            query: self.target.query().unwrap_or_default(),
            scheme: self.scheme,
        }
    }

    /// Returns the name of the route that matches this request.
    fn matched_route_name<'c>(&self, router: &Router, routes: &'c [RouteConfig]) -> Option<&'c str> {
        let hit = router.find(&self.match_input(&self.path()))?;
        Some(&routes[hit.route].name)
    }
}
