//! The attributes of a request that selectors and keys read.

use std::net::IpAddr;

use http::{HeaderMap, Method};
use weir_auth::Caller;
use weir_config::request::path::{PathComparison, decode_text, toggle_trailing_slash};
use weir_config::{QuotaRule, UrlScheme};

use super::Captures;
use crate::rate_limit::body::BodyFields;
use crate::route::RequestHost;
use crate::transport::tls::ClientCertificate;

/// The attributes of a request that rate limit selectors and keys read.
pub(crate) struct RequestAttrs<'r> {
    /// The client's address.
    pub(crate) client_ip: IpAddr,
    /// The authenticated caller, if the route uses authentication.
    pub(crate) caller: Option<Caller<'r>>,
    /// The verified client certificate of the connection.
    pub(crate) certificate: &'r ClientCertificate,
    /// The model of an LLM request, in lowercase.
    pub(crate) llm_model: Option<&'r str>,
    /// The fields of the body, once a route with `read_body` has read it.
    pub(crate) body_fields: Option<&'r BodyFields<'r>>,
    pub(crate) captures: Captures<'r>,
    pub(crate) method: &'r Method,
    pub(crate) scheme: UrlScheme,
    pub(crate) target: MatchTarget<'r>,
    /// The request's header fields, as the client sent them.
    pub(crate) headers: &'r HeaderMap,
    pub(crate) host: &'r RequestHost<'r>,
    /// The path that selectors match.
    pub(crate) path: &'r str,
    /// The form of the path that is used as a rate limit key.
    pub(crate) rate_limit_path: &'r str,
    /// The raw query, without the question mark. May be empty.
    pub(crate) query: &'r str,
    /// The name of the matched route.
    pub(crate) route: &'r str,
    /// The name of the selected upstream, if the request is forwarded.
    pub(crate) upstream: Option<&'r str>,
}

/// The path and the method that the `matches` of rules are tested against.
#[derive(Clone, Copy)]
pub(crate) enum MatchTarget<'r> {
    /// Those of the request.
    Literal,
    Reading(&'r TargetReading),
    /// Those that this rule requires, because a quota route reports on it.
    Quota(&'r QuotaRule),
}

/// The path and the method of a request, as one kind of server compares them.
#[derive(Clone)]
pub(crate) struct TargetReading {
    pub(super) comparison: PathComparison,
    /// The folded paths that the server treats as equal.
    pub(super) paths: Vec<String>,
    pub(super) method: Method,
    pub(super) is_also_get: bool,
}

impl TargetReading {
    /// Folds `path`. If `is_tolerant`, the server ignores a trailing slash, and treats HEAD as GET.
    pub(crate) fn new(method: &Method, path: &str, comparison: PathComparison, is_tolerant: bool) -> Self {
        let folded = comparison.fold(path).into_owned();
        let text = comparison.decodes.then(|| decode_text(&folded)).flatten();
        let mut paths = Vec::new();
        for path in [folded].into_iter().chain(text) {
            if is_tolerant {
                paths.extend(toggle_trailing_slash(&path).map(String::from));
            }
            paths.push(path);
        }
        Self {
            comparison,
            paths,
            method: method.clone(),
            is_also_get: is_tolerant && method == Method::HEAD,
        }
    }
}
