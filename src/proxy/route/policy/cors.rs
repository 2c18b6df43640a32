//! The CORS protocol of the Fetch standard, with the options and responses of Kong's `cors` plugin. Unlike Kong, it never
//! reflects an origin together with credentials unless the configuration lists that origin.

use std::collections::{BTreeSet, HashSet};

use http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE,
    ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD, CONTENT_TYPE, COOKIE, ORIGIN, VARY,
};
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use weir_config::{CorsConfig, OriginMatch, Origins};

const REQUEST_PRIVATE_NETWORK: HeaderName = HeaderName::from_static("access-control-request-private-network");
const ALLOW_PRIVATE_NETWORK: HeaderName = HeaderName::from_static("access-control-allow-private-network");
const WILDCARD: HeaderValue = HeaderValue::from_static("*");
const TRUE: HeaderValue = HeaderValue::from_static("true");
/// The methods that browsers send whether or not a preflight lists them (Fetch standard, "CORS-safelisted method").
const SAFELISTED_METHODS: [Method; 3] = [Method::GET, Method::HEAD, Method::POST];
/// The content types that browsers send without a preflight (Fetch standard, "CORS-safelisted request-header").
const SAFELISTED_CONTENT_TYPES: [&str; 3] = [
    "application/x-www-form-urlencoded",
    "multipart/form-data",
    "text/plain",
];

pub(crate) type HeaderNames = HashSet<HeaderName, foldhash::fast::RandomState>;

/// The CORS settings of a route, with the request-independent header values precomputed.
pub(crate) struct Cors {
    config: CorsConfig,
    /// False if any method is allowed.
    lists_methods: bool,
    /// `None` if any header is allowed.
    allowed_headers: Option<HeaderValue>,
    exposed_headers: Option<HeaderValue>,
    /// Whether each response must name all its headers. Browsers take `*` as a name if the request has credentials.
    lists_all_headers: bool,
    max_age: Option<HeaderValue>,
}

impl Cors {
    pub(crate) fn new(config: &CorsConfig) -> Self {
        let names = |names: &[HeaderName]| join_names(names.iter().map(HeaderName::as_str));
        let lists_methods = config.methods.iter().all(|method| method != "*");
        let has_wildcard = |names: &[HeaderName]| names.iter().any(|name| name == "*");
        let allowed = config.headers.as_deref().filter(|names| !has_wildcard(names));
        let exposed = &*config.exposed_headers;
        Self {
            lists_methods,
            allowed_headers: allowed.map(names),
            lists_all_headers: config.credentials && has_wildcard(exposed),
            exposed_headers: (!exposed.is_empty()).then(|| names(exposed)),
            max_age: config.max_age.map(|age| HeaderValue::from(age.as_secs())),
            config: config.clone(),
        }
    }

    /// Whether the request is a preflight that Weir answers.
    pub(crate) fn handles_preflight(&self, method: &Method, headers: &HeaderMap) -> bool {
        !self.config.preflight_continue && is_preflight(method, headers)
    }

    pub(crate) fn lists_all_headers(&self) -> bool {
        self.lists_all_headers
    }

    pub(crate) fn lists_origins(&self) -> bool {
        matches!(self.config.origins, Origins::These(_))
    }

    /// Returns whether these settings allow the origin of `request`.
    pub(crate) fn allows_origin(&self, request: &HeaderMap) -> bool {
        match &self.config.origins {
            Origins::These(allowed) => request
                .get(ORIGIN)
                .is_some_and(|it| allowed.iter().any(|one| matches_origin(one, it))),
            Origins::Any => true,
        }
    }

    pub(crate) fn allows_method(&self, method: &Method) -> bool {
        !self.lists_methods || self.config.methods.contains(method) || SAFELISTED_METHODS.contains(method)
    }

    pub(crate) fn allows_credentials(&self) -> bool {
        self.config.credentials && self.lists_origins()
    }

    /// Returns whether these settings allow the origin of `preflight`, and the headers `names`.
    pub(crate) fn approves(&self, preflight: &HeaderMap, names: &HeaderNames) -> bool {
        self.allows_origin(preflight) && self.allows_headers(names)
    }

    /// Returns whether these settings allow the origin, the method and the cookies of an actual `request`.
    pub(crate) fn allows_request(&self, method: &Method, request: &HeaderMap) -> bool {
        self.allows_origin(request)
            && self.allows_method(method)
            && (self.allows_credentials() || !request.contains_key(COOKIE))
    }

    /// Returns `None` if any header is allowed.
    fn listed_headers(&self) -> Option<&[HeaderName]> {
        self.allowed_headers.as_ref().and(self.config.headers.as_deref())
    }

    fn allows_headers<'n>(&self, names: impl IntoIterator<Item = &'n HeaderName>) -> bool {
        (self.listed_headers()).is_none_or(|own| names.into_iter().all(|name| own.contains(name)))
    }

    /// Returns the methods that the settings name.
    pub(crate) fn methods(&self) -> &[Method] {
        &self.config.methods
    }

    /// Returns whether these settings allow `methods` wherever the answer of `other` would, to a preflight `request` for the headers
    /// `names`.
    pub(crate) fn allows_as_much_as(
        &self,
        other: &Self,
        methods: &[&Method],
        request: &HeaderMap,
        names: &HeaderNames,
    ) -> bool {
        let allows_all = self.allows_origin(request)
            && methods.iter().all(|method| self.allows_method(method))
            && match other.listed_headers() {
                Some(granted) => self.listed_headers() == Some(granted) || self.allows_headers(granted),
                None => self.allows_headers(names),
            }
            && (self.allows_credentials() || !other.allows_credentials());
        allows_all || !other.allows_origin(request)
    }

    /// Returns the response headers for a preflight with the headers in `request`. Lists only the methods that `is_allowed` accepts.
    pub(crate) fn preflight_headers(
        &self,
        request: &HeaderMap,
        is_allowed: impl Fn(&Method) -> bool,
    ) -> HeaderMap {
        let mut response = HeaderMap::new();
        self.set_allow_origin_headers(request.get(ORIGIN), &mut response);
        let requested_headers = request.get(ACCESS_CONTROL_REQUEST_HEADERS);
        let headers = self.allowed_headers.as_ref().or(requested_headers);
        // Browsers take a literal `*` as the name of a method or header if the request has credentials.
        let requested_method = request.get(ACCESS_CONTROL_REQUEST_METHOD);
        let listed = self.config.methods.iter().filter(|method| is_allowed(method));
        let listed = self.lists_methods.then(|| join_names(listed.map(Method::as_str)));
        let methods = listed.as_ref().or(requested_method);
        let private = request.get(REQUEST_PRIVATE_NETWORK).filter(|it| *it == TRUE);
        let private = private.filter(|_| self.config.private_network);
        for (name, value) in [
            (ACCESS_CONTROL_ALLOW_METHODS, methods),
            // Gateway API requires this header on preflight responses too.
            (ACCESS_CONTROL_EXPOSE_HEADERS, self.exposed_headers.as_ref()),
            (ACCESS_CONTROL_ALLOW_HEADERS, headers),
            (ACCESS_CONTROL_MAX_AGE, self.max_age.as_ref()),
            (ALLOW_PRIVATE_NETWORK, private),
        ] {
            if let Some(value) = value {
                response.insert(name, value.clone());
            }
        }
        response
    }

    /// Sets the CORS headers of the response to a request from `origin`, replacing the upstream's.
    pub(crate) fn apply_to_response(&self, origin: Option<&HeaderValue>, headers: &mut HeaderMap) {
        headers.remove(ACCESS_CONTROL_ALLOW_ORIGIN);
        headers.remove(ACCESS_CONTROL_ALLOW_CREDENTIALS);
        self.set_allow_origin_headers(origin, headers);
        if let Some(exposed) = &self.exposed_headers {
            headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, exposed.clone());
        }
    }

    fn set_allow_origin_headers(&self, origin: Option<&HeaderValue>, headers: &mut HeaderMap) {
        let Origins::These(allowed) = &self.config.origins else {
            headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, WILDCARD);
            return;
        };
        // Without `Vary: Origin`, a cache could serve a response to a different origin than the one it was made for.
        headers.append(VARY, HeaderValue::from_name(ORIGIN));
        let Some(origin) = origin.filter(|origin| allowed.iter().any(|one| matches_origin(one, origin)))
        else {
            return;
        };
        headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
        if self.config.credentials {
            headers.insert(ACCESS_CONTROL_ALLOW_CREDENTIALS, TRUE);
        }
    }
}

/// Returns whether a request is a CORS preflight as the Fetch standard defines it: OPTIONS with `Origin` and
/// `Access-Control-Request-Method`.
pub(crate) fn is_preflight(method: &Method, headers: &HeaderMap) -> bool {
    method == Method::OPTIONS
        && headers.contains_key(ORIGIN)
        && headers.contains_key(ACCESS_CONTROL_REQUEST_METHOD)
}

/// Returns whether the method and the content type of a request need no preflight, although it is a write.
pub(crate) fn is_form_post(method: &Method, headers: &HeaderMap) -> bool {
    let is_form = |value: &HeaderValue| {
        let essence = value
            .as_bytes()
            .split(|byte| *byte == b';')
            .next()
            .unwrap_or_default();
        (SAFELISTED_CONTENT_TYPES.iter()).any(|it| essence.trim_ascii().eq_ignore_ascii_case(it.as_bytes()))
    };
    method == Method::POST && headers.get(CONTENT_TYPE).is_none_or(is_form)
}

/// Returns whether a request to `host` is a write from another origin, which a browser may have sent after a preflight.
pub(crate) fn is_preflighted_write(method: &Method, headers: &HeaderMap, host: &str) -> bool {
    let is_write = match *method {
        Method::GET | Method::HEAD | Method::OPTIONS => false,
        // Scripts can add headers only in this mode. Browsers name the mode only to HTTPS and loopback addresses.
        _ if is_form_post(method, headers) => headers.get("sec-fetch-mode").is_none_or(|mode| mode == "cors"),
        _ => true,
    };
    let is_foreign = |origin: &HeaderValue| {
        let authority = origin
            .as_bytes()
            .rsplit(|byte| *byte == b'/')
            .next()
            .unwrap_or_default();
        // A proxy in front can have changed the host.
        !authority.eq_ignore_ascii_case(host.as_bytes())
            && headers
                .get("sec-fetch-site")
                .is_none_or(|site| site != "same-origin")
    };
    is_write && headers.get(ORIGIN).is_some_and(is_foreign)
}

/// Returns the method that the script will use, if the request is a preflight.
pub(crate) fn requested_method(method: &Method, headers: &HeaderMap) -> Option<Method> {
    let requested = is_preflight(method, headers).then(|| headers.get(ACCESS_CONTROL_REQUEST_METHOD))??;
    Method::from_bytes(requested.as_bytes()).ok()
}

/// Lets scripts read the headers `added` of `response`, besides those that it already exposes.
pub(crate) fn expose_headers<'n>(added: impl Iterator<Item = &'n str>, response: &mut HeaderMap) {
    let lines = response.get_all(ACCESS_CONTROL_EXPOSE_HEADERS).iter();
    let known = lines.filter_map(|line| line.to_str().ok());
    let mut names: BTreeSet<_> = known.flat_map(|line| line.split(',')).map(str::trim).collect();
    for name in added {
        names.insert(name);
    }
    if !names.is_empty() {
        let all = join_names(names.into_iter());
        response.insert(ACCESS_CONTROL_EXPOSE_HEADERS, all);
    }
}

fn matches_origin(condition: &OriginMatch, origin: &HeaderValue) -> bool {
    match condition {
        OriginMatch::Exact(exact) => origin.as_bytes().eq_ignore_ascii_case(exact.as_bytes()),
        OriginMatch::Regex(pattern) => pattern.matches(origin.as_bytes()),
    }
}

/// Returns the valid names of a comma-separated `list`. A client can repeat a name thousands of times.
pub(crate) fn header_names(list: Option<&HeaderValue>) -> HeaderNames {
    let names = list
        .into_iter()
        .flat_map(|list| list.as_bytes().split(|byte| *byte == b','));
    names
        .filter_map(|name| HeaderName::from_bytes(name.trim_ascii()).ok())
        .collect()
}

fn join_names<'t>(texts: impl Iterator<Item = &'t str>) -> HeaderValue {
    let texts: Vec<_> = texts.collect();
    HeaderValue::try_from(texts.join(",")).expect("names of methods and header fields are visible ASCII")
}
