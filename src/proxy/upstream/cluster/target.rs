//! The precomputed authority, base path and protocol of a target, and the preparation of requests for it.

use std::net::{IpAddr, SocketAddr};

use http::uri::{Authority, PathAndQuery, Scheme};
use http::{HeaderValue, Method, Request, Uri, header};
use hyper::body::Body;
use weir_config::request::path::join_base_path;
use weir_config::{Target, UpstreamConfig, UpstreamProtocol};

use crate::protocol::headers::hop_by_hop::has_header;

/// The precomputed data for addressing requests to one target.
pub(crate) struct TargetAddressing {
    /// The prefix for request paths.
    base_path: String,
    /// The authority for requests without a host: `host`, with `:port` unless it is the scheme's default.
    authority: HeaderValue,
    scheme: Scheme,
    /// The target's HTTP version; `None` if ALPN negotiates it.
    pub(crate) http_version: Option<HttpVersion>,
}

/// The HTTP version of an upstream connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HttpVersion {
    Http1,
    Http2,
}

impl TargetAddressing {
    pub(crate) fn new(target: &Target, config: &UpstreamConfig) -> Self {
        let is_implied = target.port == if target.tls { 443 } else { 80 };
        let authority = match (target.host.parse::<IpAddr>(), is_implied) {
            (Ok(IpAddr::V6(ip)), true) => format!("[{ip}]"),
            (Ok(ip), false) => SocketAddr::new(ip, target.port).to_string(),
            (Err(_), false) => format!("{}:{}", target.host, target.port),
            (_, true) => target.host.clone(),
        };
        Self {
            base_path: target.base_path.clone(),
            authority: HeaderValue::try_from(authority).expect("a checked host is visible ASCII"),
            scheme: if target.tls { Scheme::HTTPS } else { Scheme::HTTP },
            http_version: match config.protocol {
                UpstreamProtocol::Http1 => Some(HttpVersion::Http1),
                UpstreamProtocol::Http2 => Some(HttpVersion::Http2),
                UpstreamProtocol::Auto => None,
            },
        }
    }

    /// Prepares `request` for a connection with the given HTTP version, and appends `path` to the target's base path.
    pub(crate) fn prepare_request<B: Body>(
        &self,
        request: &mut Request<B>,
        path: &PathAndQuery,
        version: HttpVersion,
    ) {
        self.prepare_without_base_path(request, join_base_path(&self.base_path, path), version);
    }

    /// Prepares `request` for a connection with the given HTTP version, and uses `path` without the base path.
    pub(crate) fn prepare_without_base_path<B: Body>(
        &self,
        request: &mut Request<B>,
        path: PathAndQuery,
        version: HttpVersion,
    ) {
        match version {
            HttpVersion::Http1 => self.prepare_http1_request(request, path),
            HttpVersion::Http2 => self.prepare_http2_request(request, path),
        }
    }

    /// Sets the origin-form target (RFC 9112 §3.2.1), `Host`, and chunked framing for a body of unknown length. An empty body
    /// gets `Content-Length: 0` if the method expects content (RFC 9110 §8.6).
    fn prepare_http1_request<B: Body>(&self, request: &mut Request<B>, path: PathAndQuery) {
        *request.uri_mut() = Uri::from(path);
        if request.body().is_end_stream() && expects_body(request.method()) {
            let none = HeaderValue::from_static("0");
            request.headers_mut().insert(header::CONTENT_LENGTH, none);
        }
        let is_unsized = !request.body().is_end_stream() && request.body().size_hint().exact().is_none();
        if is_unsized && !has_header(request.headers(), &header::CONTENT_LENGTH) {
            let chunked = HeaderValue::from_static("chunked");
            request.headers_mut().insert(header::TRANSFER_ENCODING, chunked);
        }
        if !has_header(request.headers(), &header::HOST) {
            request.headers_mut().insert(header::HOST, self.authority.clone());
        }
    }

    /// Moves `Host` to `:authority`, and removes connection-specific headers (RFC 9113 §8.2.2, §8.3.1). `TE: trailers` stays,
    /// because it is allowed and gRPC requires it.
    fn prepare_http2_request<B: Body>(&self, request: &mut Request<B>, path: PathAndQuery) {
        let length = request.body().size_hint().exact();
        let length = length.filter(|length| *length > 0 || expects_body(request.method()));
        let headers = request.headers_mut();
        if let Some(length) = length {
            let entry = headers.entry(header::CONTENT_LENGTH);
            entry.or_insert_with(|| length.into());
        }
        headers.remove(header::CONNECTION);
        headers.remove(header::UPGRADE);
        // An earlier attempt over HTTP/1 may have added `Transfer-Encoding`.
        headers.remove(header::TRANSFER_ENCODING);
        let host = headers.remove(header::HOST);
        let authority = |value: &HeaderValue| Authority::try_from(value.as_bytes()).ok();
        let named = host.as_ref().and_then(authority);
        let mut parts = http::uri::Parts::default();
        parts.scheme = Some(self.scheme.clone());
        parts.authority = named.or_else(|| authority(&self.authority));
        parts.path_and_query = Some(path);
        if let Ok(uri) = Uri::from_parts(parts) {
            *request.uri_mut() = uri;
        }
    }
}

/// Returns whether requests with `method` are expected to have a body (RFC 9110 §9.3). Returns true for unknown methods.
fn expects_body(method: &Method) -> bool {
    let others = [Method::GET, Method::HEAD, Method::DELETE, Method::OPTIONS];
    !others.contains(method)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use http_body_util::Empty;
    use weir_config::Config;

    use super::*;

    fn parse_target(url: &str) -> TargetAddressing {
        let yaml = format!("node_id: a\nupstreams: [{{name: u, targets: ['{url}']}}]\n");
        let config = Config::from_yaml("test", &yaml).unwrap();
        let upstream = &config.upstreams[0];
        TargetAddressing::new(&upstream.targets[0], upstream)
    }

    fn prepared_request(url: &str, host: Option<&str>, version: HttpVersion) -> Request<Empty<Bytes>> {
        let mut request = Request::new(Empty::new());
        let headers = request.headers_mut();
        if let Some(host) = host {
            headers.insert(header::HOST, host.parse().unwrap());
        }
        headers.insert(header::TE, HeaderValue::from_static("trailers"));
        headers.insert(header::CONNECTION, HeaderValue::from_static("te"));
        parse_target(url).prepare_request(&mut request, &PathAndQuery::from_static("/x?y"), version);
        request
    }

    #[test]
    fn http1_gets_origin_form_and_a_host() {
        let request = prepared_request("http://app.test:81/base", None, HttpVersion::Http1);
        assert_eq!(request.uri(), "/base/x?y");
        assert_eq!(request.headers()[header::HOST], "app.test:81");
        for (url, host) in [
            ("http://app.test", "app.test"),
            ("https://app.test", "app.test"),
            ("https://app.test:80", "app.test:80"),
            ("http://[::1]", "[::1]"),
        ] {
            assert_eq!(
                prepared_request(url, None, HttpVersion::Http1).headers()[header::HOST],
                host
            );
        }
        let request = prepared_request("http://app.test:81", Some("shop.test"), HttpVersion::Http1);
        assert_eq!(
            (
                request.uri().to_string().as_str(),
                &request.headers()[header::HOST]
            ),
            ("/x?y", &HeaderValue::from_static("shop.test"))
        );
    }

    #[test]
    fn http2_gets_an_authority_and_nothing_that_concerns_one_connection() {
        let request = prepared_request(
            "https://app.test/base",
            Some("shop.test:8443"),
            HttpVersion::Http2,
        );
        assert_eq!(request.uri(), "https://shop.test:8443/base/x?y");
        assert!(
            !request.headers().contains_key(header::HOST)
                && !request.headers().contains_key(header::CONNECTION)
        );
        assert_eq!(request.headers()[header::TE], "trailers");
        // If `Host` is not a valid URI authority, the target's authority is used.
        let request = prepared_request("http://[::1]:81", Some("a:b:c"), HttpVersion::Http2);
        assert_eq!(request.uri(), "http://[::1]:81/x?y");
    }
}
