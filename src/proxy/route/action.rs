//! The action of a route: forward, redirect or respond directly.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use http::StatusCode;
use http::header::{self, HeaderMap, HeaderValue};
use http::uri::{PathAndQuery, Uri};
use weir_auth::Caller;
use weir_config::request::path::{EscapedSlashes, PathError, RawPath, normalize, with_leading_slash};
use weir_config::request::routing::without_port;
use weir_config::{
    Forward, HeaderChanges, Mirror, PathChange, PathMatch, QueryChanges, Redirect, RouteAction, RouteConfig,
    RouteMatch, Target, UpstreamConfig, UpstreamHost, UrlScheme,
};

use super::destination::NO_UPSTREAM_STATUS;
use super::direct_response::{DirectResponse, StaticResponse};
use super::rewrite::headers::apply_header_changes;
use super::rewrite::path::{removed_prefix, rewrite_path};
use super::rewrite::query::rewrite_query;
use super::rewrite::template::{TemplateInput, Templates};
use crate::upstream::Timeouts;

/// The parts of a request that determine its upstream path or redirect location.
pub(crate) struct ActionInput<'r> {
    /// The scheme that the client used.
    pub(crate) scheme: UrlScheme,
    /// The `Host` value, which may include a port. Empty if the request has none.
    pub(crate) host: &'r str,
    /// The normalized path.
    pub(crate) path: &'r Cow<'r, str>,
    /// The path and query as the client sent them.
    pub(crate) target: Option<&'r PathAndQuery>,
    pub(crate) headers: &'r HeaderMap,
    /// Whether dot segments can be forwarded unchanged, because they cannot bypass a route or a rule.
    pub(crate) may_keep_dot_segments: bool,
}

impl ActionInput<'_> {
    fn query(&self) -> Option<&str> {
        self.target.and_then(PathAndQuery::query)
    }

    /// Returns the path in the client's original spelling, as far as that is safe to forward.
    fn raw_path(&self) -> RawPath<'_> {
        match (self.path, self.target) {
            (Cow::Owned(_), Some(sent)) => RawPath::new(sent.path()),
            _ => RawPath::normally(self.path),
        }
    }
}

/// The result of applying a route's action to one request.
pub(crate) enum RouteOutcome<'c> {
    /// Forward the request with this path and query, which [`weir_config::request::path::below`] appends to the upstream's base
    /// path.
    Forward(&'c Forwarding, PathAndQuery),
    /// Respond directly. Boxed, because most requests are forwarded.
    Respond(Box<DirectResponse>),
    /// Reject the request with this status, because it has no upstream.
    Reject(StatusCode),
}

/// The configured upstreams by name, each with its index.
pub(crate) type UpstreamsByName<'c> = HashMap<&'c str, (usize, &'c UpstreamConfig)>;

/// Indexes `configs` by name.
pub(crate) fn index_upstreams(configs: &[UpstreamConfig]) -> UpstreamsByName<'_> {
    let named = configs.iter().enumerate();
    named.map(|(at, it)| (it.name.as_str(), (at, it))).collect()
}

/// The action that a route applies to its requests.
#[expect(
    clippy::large_enum_variant,
    reason = "nearly every route forwards: a box would be one more pointer to follow"
)]
#[derive(Clone)]
pub(super) enum Action {
    Forward(Forwarding),
    Redirect(Redirect),
    Respond(StaticResponse),
    Reject(StatusCode),
}

impl Action {
    /// Creates the action of `route`. For a weighted split, this is the fallback when no destination is selected.
    pub(super) fn new(route: &RouteConfig, upstreams: &UpstreamsByName<'_>) -> Self {
        match &route.action {
            RouteAction::Forward(forward) => {
                Self::Forward(Forwarding::new(forward, &route.matches, upstreams))
            }
            RouteAction::Split(_) => Self::Reject(NO_UPSTREAM_STATUS),
            RouteAction::Redirect(redirect) => Self::Redirect(redirect.clone()),
            RouteAction::Respond(response) => Self::Respond(StaticResponse::new(response)),
        }
    }

    pub(super) fn resolve(
        &self,
        matched: &PathMatch,
        request: &ActionInput<'_>,
        slashes: EscapedSlashes,
    ) -> Result<RouteOutcome<'_>, PathError> {
        match self {
            Self::Forward(forwarding) => {
                let path = forwarding.path_change(matched, request, slashes)?;
                Ok(RouteOutcome::Forward(forwarding, path))
            }
            Self::Redirect(redirect) => {
                let url = redirect_location(redirect, matched, request, slashes)?;
                let response = DirectResponse::redirect(redirect.status, url);
                Ok(RouteOutcome::Respond(Box::new(response)))
            }
            Self::Respond(prepared) => Ok(RouteOutcome::Respond(Box::new(prepared.to_direct_response()))),
            Self::Reject(status) => Ok(RouteOutcome::Reject(*status)),
        }
    }
}

/// The settings with which a route forwards requests to one upstream.
#[derive(Clone)]
pub(crate) struct Forwarding {
    /// The index of the upstream in the configuration.
    pub(crate) upstream_index: usize,
    /// The path to forward for `/`: empty if the upstream's base path has no trailing slash.
    upstream_path_for_root: &'static str,
    path_change: Option<PathChange>,
    forwarded_prefix: bool,
    host: UpstreamHost,
    header_changes: HeaderChanges,
    /// The header changes for this upstream only, applied after the route's.
    upstream_header_changes: Option<Box<HeaderChanges>>,
    query_changes: QueryChanges,
    /// The templates in the header and query changes, which are expanded for each request.
    templates: Option<Arc<Templates>>,
    pub(crate) timeouts: Timeouts,
    /// The upstreams that receive copies of the requests.
    pub(crate) mirrors: Box<[MirrorTarget]>,
}

/// An upstream that gets copies of requests.
#[derive(Clone)]
pub(crate) struct MirrorTarget {
    /// The index of the upstream in the configuration.
    pub(crate) upstream_index: usize,
    /// The share of requests that are mirrored, in thousandths.
    pub(crate) share_permille: u32,
}

impl Forwarding {
    pub(super) fn new(forward: &Forward, matches: &[RouteMatch], upstreams: &UpstreamsByName<'_>) -> Self {
        let named = |name: &String| {
            let named = upstreams.get(name.as_str());
            *named.expect("a checked configuration has the upstreams of every route")
        };
        let (upstream, config) = named(&forward.upstream);
        let is_bare = |target: &Target| !target.base_path.is_empty() && !target.base_path.ends_with('/');
        let has_bare_root = config.targets.iter().any(is_bare);
        let mirror_to = |mirror: &Mirror| MirrorTarget {
            upstream_index: named(&mirror.upstream).0,
            share_permille: mirror.share_permille,
        };
        let upstream_headers = Some(&forward.own_headers).filter(|changes| !changes.is_empty());
        Self {
            upstream_index: upstream,
            upstream_header_changes: upstream_headers.cloned().map(Box::new),
            timeouts: Timeouts::new(config).with_overrides(forward.response_timeout, forward.total_timeout),
            mirrors: forward.mirrors.iter().map(mirror_to).collect(),
            upstream_path_for_root: if has_bare_root { "" } else { "/" },
            path_change: forward.path.clone(),
            forwarded_prefix: forward.forwarded_prefix,
            host: forward.host.clone(),
            header_changes: forward.headers.clone(),
            query_changes: forward.query.clone(),
            templates: Templates::new(&[&forward.headers, &forward.own_headers], &forward.query, matches)
                .map(Arc::from),
        }
    }

    /// The value of `X-Forwarded-Prefix` for the normalized `path`, if the route sends one. Boxed to keep requests small.
    pub(crate) fn forwarded_prefix(&self, matched: &PathMatch, path: &str) -> Option<Box<HeaderValue>> {
        let change = self.path_change.as_ref().filter(|_| self.forwarded_prefix)?;
        let prefix = removed_prefix(change, matched, path)?;
        HeaderValue::from_bytes(prefix.as_bytes()).ok().map(Box::new)
    }

    /// Returns whether forwarding reads, changes or copies any request header other than `Host`.
    pub(crate) fn needs_request_headers(&self) -> bool {
        !self.header_changes.is_empty() || self.upstream_header_changes.is_some() || !self.mirrors.is_empty()
    }

    /// Applies the route's header changes to a request that is about to be forwarded. `uri` and `caller` provide values for
    /// templates. If the changes remove `Host`, the upstream client sets it to the target's host.
    pub(crate) fn rewrite_headers(&self, headers: &mut HeaderMap, uri: &Uri, caller: Option<&Caller<'_>>) {
        let changes = self.templates(&self.header_changes, headers, uri, caller);
        match &self.host {
            UpstreamHost::Preserved => {}
            UpstreamHost::Target => drop(headers.remove(header::HOST)),
            UpstreamHost::Fixed(host) => drop(headers.insert(header::HOST, host.clone())),
        }
        apply_header_changes(&changes, headers);
    }

    /// Applies the header changes for this upstream only. Call it after all other changes.
    pub(crate) fn rewrite_for_upstream(
        &self,
        headers: &mut HeaderMap,
        uri: &Uri,
        caller: Option<&Caller<'_>>,
    ) {
        if let Some(changes) = &self.upstream_header_changes {
            apply_header_changes(&self.templates(changes, headers, uri, caller), headers);
        }
    }

    /// Returns `changes` with their templates expanded for this request.
    fn templates<'f>(
        &self,
        changes: &'f HeaderChanges,
        headers: &HeaderMap,
        uri: &Uri,
        caller: Option<&Caller<'_>>,
    ) -> Cow<'f, HeaderChanges> {
        let Some(templates) = &self.templates else {
            return Cow::Borrowed(changes);
        };
        let path = normalize(uri.path(), EscapedSlashes::Pass).unwrap_or_default();
        let input = TemplateInput {
            headers,
            query: uri.query(),
            path: &path,
            caller,
        };
        Cow::Owned(templates.expand_headers(changes, &input))
    }

    /// Returns the path and query to forward: the client's, unless the route rewrites them or dot segments must be resolved.
    fn path_change(
        &self,
        matched: &PathMatch,
        request: &ActionInput<'_>,
        slashes: EscapedSlashes,
    ) -> Result<PathAndQuery, PathError> {
        let raw = match request.target {
            Some(sent) if request.may_keep_dot_segments && self.path_change.is_none() => {
                RawPath::normally(sent.path())
            }
            _ => request.raw_path(),
        };
        let mut changed = match &self.path_change {
            Some(change) => rewrite_path(change, matched, (&**request.path, &raw), slashes)?,
            None if *request.path == "/" && self.upstream_path_for_root.is_empty() => String::new(),
            None => match (raw.into_text(), request.target) {
                (Cow::Borrowed(same), Some(sent))
                    if sent.as_str().starts_with(same) && self.query_changes.is_empty() =>
                {
                    return Ok(sent.clone());
                }
                (raw, _) => raw.into_owned(),
            },
        };
        if changed.is_empty() {
            changed.push_str(match &**request.path {
                "/" => self.upstream_path_for_root,
                path if path.ends_with('/') => "/",
                _ => "",
            });
        }
        let whole = if self.query_changes.is_empty() {
            with_query(changed, request.query())
        } else {
            let changes = match &self.templates {
                None => Cow::Borrowed(&self.query_changes),
                Some(templates) => {
                    let input = TemplateInput {
                        headers: request.headers,
                        query: request.query(),
                        path: request.path,
                        caller: None,
                    };
                    Cow::Owned(templates.expand_query(&self.query_changes, &input))
                }
            };
            with_query(changed, rewrite_query(&changes, request.query()).as_deref())
        };
        let whole = if whole.is_empty() { "?".to_owned() } else { whole };
        whole.try_into().map_err(|_| PathError::Character)
    }
}

/// Returns the `Location` of a redirect. The URL is absolute if the redirect or the request has a host, and relative otherwise.
fn redirect_location(
    redirect: &Redirect,
    matched: &PathMatch,
    request: &ActionInput<'_>,
    slashes: EscapedSlashes,
) -> Result<HeaderValue, PathError> {
    let raw = request.raw_path();
    let path = match &redirect.path {
        Some(change) => rewrite_path(change, matched, (&**request.path, &raw), slashes)?,
        None => raw.into_text().into_owned(),
    };
    // In a relative URL, a client would read the segment after two leading slashes as a host.
    let path = with_query(with_leading_slash(&path), request.query());
    let sent_host = without_port(request.host);
    let host = redirect.host.as_deref().unwrap_or(sent_host);
    let url = if host.is_empty() {
        path
    } else {
        let scheme = redirect.scheme.unwrap_or(request.scheme);
        let after_host = request.host.get(sent_host.len()..);
        let sent_port = after_host.and_then(|port| port.strip_prefix(':'));
        let sent_port = sent_port.and_then(|port| port.parse::<u16>().ok());
        // The client's port is kept only if the redirect does not set the scheme.
        let port = redirect.port.or(sent_port.filter(|_| redirect.scheme.is_none()));
        match port.filter(|port| *port != scheme.port()) {
            Some(port) => format!("{}://{host}:{port}{path}", scheme.as_str()),
            None => format!("{}://{host}{path}", scheme.as_str()),
        }
    };
    HeaderValue::try_from(url.into_bytes()).map_err(|_| PathError::Character)
}

fn with_query(mut path: String, query: Option<&str>) -> String {
    if let Some(query) = query {
        path.push('?');
        path.push_str(query);
    }
    path
}
