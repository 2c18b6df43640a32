//! The action of a route: forward, redirect or respond directly.

use std::borrow::Cow;
use std::collections::HashMap;

use http::StatusCode;
use http::header::{self, HeaderMap, HeaderValue};
use http::uri::{PathAndQuery, Uri};
use weir_auth::Caller;
use weir_config::request::path::{EscapedSlashes, PathError, RequestPath, Written, normalize, rooted};
use weir_config::{
    Forward, HeaderChanges, Mirror, PathChange, PathMatch, QueryChanges, Redirect, RouteAction, RouteConfig,
    RouteMatch, Target, UpstreamConfig, UpstreamHost, UrlScheme,
};

use super::destination::NOWHERE;
use super::direct_response::{OwnAnswer, Prepared};
use super::matching::host::without_port;
use super::rewrite::headers::apply;
use super::rewrite::path::{changed_path, removed_prefix};
use super::rewrite::query::changed_query;
use super::rewrite::template::{Said, WorkedOut};
use crate::upstream::Timeouts;

/// What a client asked for, as far as it decides where the request goes.
pub(crate) struct Asked<'r> {
    /// The scheme that the client used.
    pub(crate) scheme: UrlScheme,
    /// As in the Host field: may have a port. Empty when the request names none.
    pub(crate) host: &'r str,
    /// In normal form.
    pub(crate) path: &'r Cow<'r, str>,
    /// As it was sent.
    pub(crate) sent: Option<&'r PathAndQuery>,
    pub(crate) headers: &'r HeaderMap,
    /// Its dot segments cannot bypass a route or a rule.
    pub(crate) may_keep_dots: bool,
}

impl Asked<'_> {
    fn query(&self) -> Option<&str> {
        self.sent.and_then(PathAndQuery::query)
    }

    /// The path as it was sent, as far as an upstream may see that.
    fn written(&self) -> Written<'_> {
        match (self.path, self.sent) {
            (Cow::Owned(_), Some(sent)) => Written::new(sent.path()),
            _ => Written::normally(self.path),
        }
    }
}

/// What becomes of one request.
pub(crate) enum Step<'c> {
    /// It goes upstream with this path and query, which [`weir_config::request::path::below`] puts below that of the upstream.
    Forward(&'c Forwarding, PathAndQuery),
    /// It is answered here. Boxed, since most requests are not.
    Answer(Box<OwnAnswer>),
    /// It is refused, since it leads nowhere.
    Refuse(StatusCode),
}

/// The upstreams of a configuration by name, each with its place.
pub(crate) type UpstreamsByName<'c> = HashMap<&'c str, (usize, &'c UpstreamConfig)>;

/// Those of `configs`.
pub(crate) fn by_name(configs: &[UpstreamConfig]) -> UpstreamsByName<'_> {
    let named = configs.iter().enumerate();
    named
        .map(|(place, config)| (config.name.as_str(), (place, config)))
        .collect()
}

/// What becomes of the requests of a route.
#[expect(
    clippy::large_enum_variant,
    reason = "nearly every route forwards: a box would be one more pointer to follow"
)]
pub(super) enum Action {
    Forward(Forwarding),
    Redirect(Redirect),
    Respond(Prepared),
    Refuse(StatusCode),
}

impl Action {
    /// That of a route; where several upstreams share its requests, that of those which come to none.
    pub(super) fn new(route: &RouteConfig, upstreams: &UpstreamsByName<'_>) -> Self {
        match &route.action {
            RouteAction::Forward(forward) => {
                Self::Forward(Forwarding::new(forward, &route.matches, upstreams))
            }
            RouteAction::Split(_) => Self::Refuse(NOWHERE),
            RouteAction::Redirect(redirect) => Self::Redirect(redirect.clone()),
            RouteAction::Respond(response) => Self::Respond(Prepared::new(response)),
        }
    }

    /// Whether requests for two paths, each beside the match that took it, ask the upstream for one and the same, to a server
    /// that decodes slashes.
    pub(super) fn asks_alike(&self, ways: [(&PathMatch, &str); 2]) -> bool {
        let Self::Forward(Forwarding {
            path: Some(change), ..
        }) = self
        else {
            return true;
        };
        let slashes = EscapedSlashes::Check;
        let [one, other] = ways.map(|(matched, path)| {
            let changed = changed_path(change, matched, (path, &Written::normally(path)), slashes)?;
            let asked = rooted(&changed);
            RequestPath::try_new(&asked, slashes).map(|asked| asked.counted().to_owned())
        });
        one.is_ok() && one == other
    }

    pub(super) fn step(
        &self,
        matched: &PathMatch,
        asked: &Asked<'_>,
        slashes: EscapedSlashes,
    ) -> Result<Step<'_>, PathError> {
        match self {
            Self::Forward(forwarding) => {
                let path = forwarding.path(matched, asked, slashes)?;
                Ok(Step::Forward(forwarding, path))
            }
            Self::Redirect(redirect) => {
                let location = location(redirect, matched, asked, slashes)?;
                Ok(Step::Answer(Box::new(OwnAnswer::redirect(
                    redirect.status,
                    location,
                ))))
            }
            Self::Respond(prepared) => Ok(Step::Answer(Box::new(prepared.answer()))),
            Self::Refuse(status) => Ok(Step::Refuse(*status)),
        }
    }
}

/// How the requests of a route go upstream.
pub(crate) struct Forwarding {
    /// The upstream's place in the configuration.
    pub(crate) upstream: usize,
    /// What `/` leaves to ask for below the path of the upstream: nothing, if that has no slash at its end.
    root: &'static str,
    path: Option<PathChange>,
    forwarded_prefix: bool,
    host: UpstreamHost,
    headers: HeaderChanges,
    /// What is changed after that for this upstream alone.
    own_headers: Option<Box<HeaderChanges>>,
    query: QueryChanges,
    /// What of these is worked out for each request.
    worked_out: Option<Box<WorkedOut>>,
    pub(crate) timeouts: Timeouts,
    /// Who gets copies of them.
    pub(crate) mirrors: Box<[MirrorTo]>,
}

/// An upstream that gets copies of requests.
pub(crate) struct MirrorTo {
    /// Its place in the configuration.
    pub(crate) upstream: usize,
    /// How many of a thousand.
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
        let mirror_to = |mirror: &Mirror| MirrorTo {
            upstream: named(&mirror.upstream).0,
            share_permille: mirror.share_permille,
        };
        let own_headers = Some(&forward.own_headers).filter(|changes| !changes.is_empty());
        Self {
            upstream,
            own_headers: own_headers.cloned().map(Box::new),
            timeouts: Timeouts::of(config).or(forward.response_timeout, forward.total_timeout),
            mirrors: forward.mirrors.iter().map(mirror_to).collect(),
            root: if has_bare_root { "" } else { "/" },
            path: forward.path.clone(),
            forwarded_prefix: forward.forwarded_prefix,
            host: forward.host.clone(),
            headers: forward.headers.clone(),
            query: forward.query.clone(),
            worked_out: WorkedOut::new(&[&forward.headers, &forward.own_headers], &forward.query, matches),
        }
    }

    /// The value of `X-Forwarded-Prefix` for the normalized `path`, if the route sends one. Boxed to keep requests small.
    pub(crate) fn forwarded_prefix(&self, matched: &PathMatch, path: &str) -> Option<Box<HeaderValue>> {
        let change = self.path.as_ref().filter(|_| self.forwarded_prefix)?;
        HeaderValue::from_str(removed_prefix(change, matched, path)?)
            .ok()
            .map(Box::new)
    }

    /// Whether it reads, changes or copies any field of a request but the Host.
    pub(crate) fn looks_at_fields(&self) -> bool {
        !self.headers.is_empty() || self.own_headers.is_some() || !self.mirrors.is_empty()
    }

    /// Makes the changes of the route to a request that is otherwise ready to be sent: one for `uri`, from `caller`. Without a
    /// Host, the upstream puts its own.
    pub(crate) fn change_request(&self, headers: &mut HeaderMap, uri: &Uri, caller: Option<&Caller<'_>>) {
        let changes = self.worked_out(&self.headers, headers, uri, caller);
        match &self.host {
            UpstreamHost::Preserved => {}
            UpstreamHost::Target => drop(headers.remove(header::HOST)),
            UpstreamHost::Fixed(host) => drop(headers.insert(header::HOST, host.clone())),
        }
        apply(&changes, headers);
    }

    /// Makes the changes that only this upstream is to see, after all others.
    pub(crate) fn change_for_upstream(
        &self,
        headers: &mut HeaderMap,
        uri: &Uri,
        caller: Option<&Caller<'_>>,
    ) {
        if let Some(changes) = &self.own_headers {
            apply(&self.worked_out(changes, headers, uri, caller), headers);
        }
    }

    /// `changes` as they are for this request.
    fn worked_out<'f>(
        &self,
        changes: &'f HeaderChanges,
        headers: &HeaderMap,
        uri: &Uri,
        caller: Option<&Caller<'_>>,
    ) -> Cow<'f, HeaderChanges> {
        let Some(worked_out) = &self.worked_out else {
            return Cow::Borrowed(changes);
        };
        let path = normalize(uri.path(), EscapedSlashes::Pass).unwrap_or_default();
        let said = Said {
            headers,
            query: uri.query(),
            path: &path,
            caller,
        };
        Cow::Owned(worked_out.headers(changes, &said))
    }

    /// What was sent, unless the route changes it or its dot segments must be resolved.
    fn path(
        &self,
        matched: &PathMatch,
        asked: &Asked<'_>,
        slashes: EscapedSlashes,
    ) -> Result<PathAndQuery, PathError> {
        let written = match asked.sent {
            Some(sent) if asked.may_keep_dots && self.path.is_none() => Written::normally(sent.path()),
            _ => asked.written(),
        };
        let mut changed = match &self.path {
            Some(change) => changed_path(change, matched, (&**asked.path, &written), slashes)?,
            None if *asked.path == "/" && self.root.is_empty() => String::new(),
            None => match (written.into_text(), asked.sent) {
                (Cow::Borrowed(same), Some(sent))
                    if sent.as_str().starts_with(same) && self.query.is_empty() =>
                {
                    return Ok(sent.clone());
                }
                (written, _) => written.into_owned(),
            },
        };
        if changed.is_empty() {
            changed.push_str(match &**asked.path {
                "/" => self.root,
                path if path.ends_with('/') => "/",
                _ => "",
            });
        }
        let whole = if self.query.is_empty() {
            with_query(changed, asked.query())
        } else {
            let changes = match &self.worked_out {
                None => Cow::Borrowed(&self.query),
                Some(worked_out) => {
                    let said = Said {
                        headers: asked.headers,
                        query: asked.query(),
                        path: asked.path,
                        caller: None,
                    };
                    Cow::Owned(worked_out.query(&self.query, &said))
                }
            };
            with_query(changed, changed_query(&changes, asked.query()).as_deref())
        };
        let whole = if whole.is_empty() { "?".to_owned() } else { whole };
        whole.try_into().map_err(|_| PathError::Character)
    }
}

/// The URL that a redirect leads to. Absolute, unless neither it nor the client names a host.
fn location(
    redirect: &Redirect,
    matched: &PathMatch,
    asked: &Asked<'_>,
    slashes: EscapedSlashes,
) -> Result<HeaderValue, PathError> {
    let written = asked.written();
    let path = match &redirect.path {
        Some(change) => changed_path(change, matched, (&**asked.path, &written), slashes)?,
        None => written.into_text().into_owned(),
    };
    // Where no host is named, a client would take what follows two slashes for one.
    let path = with_query(rooted(&path), asked.query());
    let sent_host = without_port(asked.host);
    let host = redirect.host.as_deref().unwrap_or(sent_host);
    let url = if host.is_empty() {
        path
    } else {
        let scheme = redirect.scheme.unwrap_or(asked.scheme);
        let sent_port = asked
            .host
            .get(sent_host.len()..)
            .and_then(|port| port.strip_prefix(':'));
        let sent_port = sent_port.and_then(|port| port.parse::<u16>().ok());
        // A port belongs to its scheme.
        let port = redirect.port.or(sent_port.filter(|_| redirect.scheme.is_none()));
        match port.filter(|port| *port != scheme.port()) {
            Some(port) => format!("{}://{host}:{port}{path}", scheme.as_str()),
            None => format!("{}://{host}{path}", scheme.as_str()),
        }
    };
    HeaderValue::try_from(url).map_err(|_| PathError::Character)
}

fn with_query(mut path: String, query: Option<&str>) -> String {
    if let Some(query) = query {
        path.push('?');
        path.push_str(query);
    }
    path
}
