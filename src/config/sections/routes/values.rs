//! Parses the values of route settings.

use std::net::Ipv6Addr;

use http::uri::Authority;
use http::{HeaderName, HeaderValue, Method, StatusCode};

use crate::diagnostics::error::did_you_mean;
use crate::model::routes::pattern::Pattern;
use crate::model::routes::route::{HostMatch, UrlScheme};
use crate::model::routes::template::Template;
use crate::request::path::{EscapedSlashes, PathError, normalize};
use crate::sections::syntax::{is_host_name, parse_url_path};
use crate::text::scalars::{BadValue, fail, integer_parser, invalid, sanitize_for_message};

/// The maximum length of the name or value of a header or query parameter, in bytes.
const FIELD_VALUE_BYTES_MAX: usize = 4096;
/// The maximum size of a fixed response body, which is written in the configuration file and kept in memory.
const FIXED_BODY_BYTES_MAX: usize = 64 * 1024;

/// The hop-by-hop (RFC 9110 §7.6.1) and message framing headers.
const HOP_BY_HOP_HEADERS: [&str; 10] = [
    "connection",
    "content-length",
    "expect",
    "http2-settings",
    "keep-alive",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];
/// The headers that Weir sets itself, and that routes cannot modify.
const RESERVED_HEADERS: [&str; 10] = [
    "forwarded",
    "ratelimit",
    "ratelimit-policy",
    "via",
    "x-forwarded-client-cert",
    "x-forwarded-for",
    "x-forwarded-host",
    "x-forwarded-proto",
    "x-real-ip",
    "x-request-id",
];
const RESERVED_HEADER_PREFIXES: [&str; 3] = ["ratelimit-", "x-ratelimit-", "x-weir-"];

/// Parses a host pattern of a route and lowercases it, because host names are case-insensitive (RFC 9110 §4.2.3).
pub(crate) fn parse_host_match(text: &str) -> Result<HostMatch, BadValue> {
    let host = text.to_ascii_lowercase();
    if let Some(name) = host.strip_prefix("*.")
        && is_host_name(name)
    {
        return Ok(HostMatch::Below(name.trim_end_matches('.').to_owned()));
    }
    if let Some(name) = host.strip_prefix("?.")
        && is_host_name(name)
    {
        return Ok(HostMatch::Child(name.trim_end_matches('.').to_owned()));
    }
    if let Some(name) = host.strip_suffix(".*")
        && !name.ends_with('.')
        && name.split('.').all(is_host_name)
    {
        return Ok(HostMatch::Above(name.to_owned()));
    }
    let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    if is_host_name(&host) || bare.is_some_and(|bare| bare.parse::<Ipv6Addr>().is_ok()) {
        return Ok(HostMatch::Exact(host.trim_end_matches('.').to_owned()));
    }
    let remedy = "use a name without scheme or port, such as `example.com` or `*.example.com`";
    invalid("host", text, remedy)
}

/// Returns a parser that normalizes a path in the same way as request paths.
pub(crate) fn exact_path_parser(slashes: EscapedSlashes) -> impl Fn(&str) -> Result<String, BadValue> {
    move |text| {
        parse_url_path(text).or_else(|why| fail(why, "use an absolute path, such as `/api`"))?;
        normalize_path(text, slashes)
    }
}

/// Returns a parser for a route's path prefix, which removes a trailing slash unless the prefix is `/`.
pub(crate) fn path_prefix_parser(slashes: EscapedSlashes) -> impl Fn(&str) -> Result<String, BadValue> {
    move |text| {
        let path = parse_url_path(text).or_else(|why| fail(why, "use an absolute path, such as `/api`"))?;
        normalize_path(if path.is_empty() { "/" } else { &path }, slashes)
    }
}

fn normalize_path(path: &str, slashes: EscapedSlashes) -> Result<String, BadValue> {
    // If encoded slashes are checked, no request can reach a route whose path contains one.
    let slashes = match slashes {
        EscapedSlashes::Check | EscapedSlashes::Refuse => EscapedSlashes::Refuse,
        EscapedSlashes::Pass => EscapedSlashes::Pass,
    };
    match normalize(path, slashes) {
        Ok(path) => Ok(path.into_owned()),
        Err(PathError::EscapedSlash) => {
            let shown = sanitize_for_message(path);
            let problem = format!("path `{shown}` can never match because it contains an encoded slash");
            fail(problem, "set `routing.escaped_slashes: pass`, or change the path")
        }
        Err(error) => fail(
            format!("invalid path `{}`: {error}", sanitize_for_message(path)),
            "",
        ),
    }
}

/// Reads a regular expression.
pub(crate) fn parse_regex(text: &str) -> Result<Pattern, BadValue> {
    Pattern::try_new(text).or_else(|error| {
        let shown = sanitize_for_message(text);
        let problem = format!("invalid regular expression `{shown}`: {error}");
        fail(problem, "")
    })
}

/// Parses an HTTP method. Methods are case-sensitive (RFC 9110 §9.1).
pub(crate) fn parse_method(text: &str) -> Result<Method, BadValue> {
    let problem = || format!("invalid HTTP method `{}`", sanitize_for_message(text));
    if text.bytes().any(|b| b.is_ascii_lowercase()) {
        let remedy = format!("use `{}`", sanitize_for_message(&text.to_ascii_uppercase()));
        return fail(problem(), remedy);
    }
    match Method::from_bytes(text.as_bytes()) {
        Ok(Method::CONNECT | Method::TRACE) => {
            fail(format!("{text} requests are rejected before routing"), "")
        }
        Ok(method) => Ok(method),
        Err(_) => fail(problem(), "use a method such as `GET`"),
    }
}

/// Parses the name of a header that requests are matched by.
pub(crate) fn parse_matched_header_name(text: &str) -> Result<HeaderName, BadValue> {
    let name = parse_header_name(text)?;
    if name == http::header::HOST {
        return fail(
            "the `Host` header cannot be matched in `headers`",
            "use `hosts` on a route",
        );
    }
    Ok(name)
}

/// Parses the name of a header that a route modifies.
pub(crate) fn parse_mutable_header_name(text: &str) -> Result<HeaderName, BadValue> {
    let name = parse_header_name(text)?;
    let text = name.as_str();
    if HOP_BY_HOP_HEADERS.contains(&text) {
        let problem = format!("`{text}` is a hop-by-hop or framing header and cannot be modified");
        return fail(problem, "remove it, Weir sets it for each connection");
    }
    let has_prefix = |prefix: &&str| text.starts_with(*prefix);
    if RESERVED_HEADERS.contains(&text) || RESERVED_HEADER_PREFIXES.iter().any(has_prefix) {
        let problem = format!("header `{text}` is reserved by Weir");
        return fail(problem, "remove it, or choose a different name");
    }
    if name == http::header::HOST {
        let problem = "the `Host` header cannot be modified here";
        return fail(problem, "use `rewrite.host` or `preserve_host`");
    }
    Ok(name)
}

/// Parses the name of a request header that a route changes. `X-Forwarded-Proto` and `X-Forwarded-Host` are allowed although
/// Weir sets them, for example because TLS may be terminated in front of Weir.
pub(crate) fn parse_mutable_request_header(text: &str) -> Result<HeaderName, BadValue> {
    let name = parse_header_name(text)?;
    if matches!(name.as_str(), "x-forwarded-host" | "x-forwarded-proto") {
        return Ok(name);
    }
    parse_mutable_header_name(text)
}

/// Returns the reason why a route cannot set the header `name` to `value`, or `None` if it can.
#[must_use]
pub fn header_change_error(name: &str, value: &str) -> Option<String> {
    let wrong = parse_mutable_header_name(name)
        .err()
        .or_else(|| parse_header_value(value).err());
    wrong.map(|wrong| wrong.problem)
}

/// Parses any header name.
pub(crate) fn parse_header_name(text: &str) -> Result<HeaderName, BadValue> {
    let name = HeaderName::from_bytes(text.as_bytes()).ok();
    match name.filter(|_| text.len() <= FIELD_VALUE_BYTES_MAX) {
        Some(name) => Ok(name),
        None => invalid("header name", text, ""),
    }
}

/// Parses a regular expression for header or query values. Errors never include it, because it may be a secret.
pub(crate) fn parse_value_regex(text: &str) -> Result<Pattern, BadValue> {
    Pattern::try_new(text).or_else(|error| fail(format!("invalid regular expression: {error}"), ""))
}

/// Parses a header value. Errors never include it.
pub(crate) fn parse_header_value(text: &str) -> Result<HeaderValue, BadValue> {
    let value = HeaderValue::from_str(text).ok();
    let plain = text.is_ascii() && text.trim() == text && text.len() <= FIELD_VALUE_BYTES_MAX;
    let remedy = "use printable ASCII without leading or trailing spaces";
    match value.filter(|_| plain) {
        Some(value) => Ok(value),
        None => fail("invalid header value", remedy),
    }
}

/// Parses the value of a request header, which may be a template that is evaluated per request.
pub(crate) fn parse_header_template(text: &str) -> Result<HeaderValue, BadValue> {
    check_template(text)?;
    parse_header_value(text)
}

/// Parses the value of a query parameter, which may be a template without JWT claims.
pub(crate) fn parse_query_template(text: &str) -> Result<String, BadValue> {
    if check_template(text)?.is_some_and(|template| template.uses_jwt_claims) {
        let problem = "JWT claims can only be used in headers";
        return fail(problem, "move it to `request_headers`");
    }
    parse_field_text(text)
}

fn check_template(text: &str) -> Result<Option<Template>, BadValue> {
    let remedy = "use an expression such as `$(headers.x_user)`, see docs/routing.md";
    Template::parse(text).or_else(|_| fail("invalid template expression in `$(…)`", remedy))
}

/// Parses a header value, or the name or value of a query parameter. Errors never include it.
pub(crate) fn parse_field_text(text: &str) -> Result<String, BadValue> {
    if text.len() > FIELD_VALUE_BYTES_MAX || text.chars().any(char::is_control) {
        return fail("the text is too long or contains control characters", "");
    }
    Ok(text.to_owned())
}

/// Reads the status of a redirect.
pub(crate) fn parse_redirect_status(text: &str) -> Result<StatusCode, BadValue> {
    match text {
        "301" | "302" | "303" | "307" | "308" => parse_status(text),
        _ => invalid("redirect status", text, "use 301, 302, 303, 307 or 308"),
    }
}

/// Reads the status of a final response.
pub(crate) fn parse_status(text: &str) -> Result<StatusCode, BadValue> {
    let number = integer_parser(200..=599_u16)(text)?;
    StatusCode::from_u16(number).or_else(|_| invalid("status code", text, ""))
}

/// Parses an error status, from 400 to 599.
pub(crate) fn parse_error_status(text: &str) -> Result<StatusCode, BadValue> {
    integer_parser(400..=599_u16)(text)?;
    parse_status(text)
}

/// Parses a single-line message for clients.
pub(crate) fn parse_single_line_message(text: &str) -> Result<String, BadValue> {
    if text.is_empty() || text.len() > FIELD_VALUE_BYTES_MAX || text.chars().any(char::is_control) {
        let problem = "the message is empty, too long or contains control characters";
        return fail(problem, "use a single line of text");
    }
    Ok(text.to_owned())
}

/// Parses an origin as browsers send it: `scheme://host[:port]` or `null`. Returns `None` for the wildcard `*`.
pub(crate) fn parse_cors_origin(text: &str) -> Result<Option<String>, BadValue> {
    const INVALID_ORIGIN_REMEDY: &str = "use `https://example.com`, `*` or `regex: …`";
    let problem = || format!("invalid origin `{}`", sanitize_for_message(text));
    let lower = text.to_ascii_lowercase();
    if matches!(text, "*" | "null") {
        return Ok(Some(lower).filter(|origin| origin != "*"));
    }
    let Some((scheme, authority)) = lower.split_once("://") else {
        return fail(problem(), INVALID_ORIGIN_REMEDY);
    };
    let allowed = |b: u8| b.is_ascii_alphanumeric() || b"+-.".contains(&b);
    let is_scheme = scheme.starts_with(|c: char| c.is_ascii_lowercase()) && scheme.bytes().all(allowed);
    if !is_scheme || parse_upstream_host(authority).is_err() {
        return fail(problem(), INVALID_ORIGIN_REMEDY);
    }
    let port = match scheme {
        "http" => ":80",
        "https" => ":443",
        _ => return Ok(Some(lower)),
    };
    let authority = authority.strip_suffix(port).unwrap_or(authority);
    Ok(Some(format!("{scheme}://{authority}")))
}

/// Reads the scheme of a URL.
pub(crate) fn parse_scheme(text: &str) -> Result<UrlScheme, BadValue> {
    match text {
        "http" => Ok(UrlScheme::Http),
        "https" => Ok(UrlScheme::Https),
        _ => {
            let remedy = did_you_mean(text, ["http", "https"]);
            let shown = sanitize_for_message(text);
            let problem = format!("invalid scheme `{shown}`: expected `http` or `https`");
            fail(problem, remedy)
        }
    }
}

/// Reads the host of a redirect, which has no port.
pub(crate) fn parse_redirect_host(text: &str) -> Result<String, BadValue> {
    let remedy = "use a name without scheme or port, such as `example.com`";
    match parse_host_match(text) {
        Ok(HostMatch::Exact(host)) => Ok(host),
        _ => invalid("host", text, remedy),
    }
}

/// Parses the `Host` header to send upstream: `HOST` or `HOST:PORT`.
pub(crate) fn parse_upstream_host(text: &str) -> Result<HeaderValue, BadValue> {
    let authority = text.parse::<Authority>().ok();
    let plain = |authority: &Authority| {
        let port_fits = match authority.as_str().strip_prefix(authority.host()) {
            Some("") => true,
            Some(_) => authority.port_u16().is_some_and(|port| port != 0),
            None => false,
        };
        port_fits && matches!(parse_host_match(authority.host()), Ok(HostMatch::Exact(_)))
    };
    match authority.filter(plain).map(|_| HeaderValue::from_str(text)) {
        Some(Ok(value)) => Ok(value),
        _ => invalid("host", text, "use HOST or HOST:PORT, such as `app.internal`"),
    }
}

/// Reads the body of a fixed response.
pub(crate) fn parse_response_body(text: &str) -> Result<String, BadValue> {
    if text.len() > FIXED_BODY_BYTES_MAX {
        let problem = format!("the body is too large ({} bytes)", text.len());
        return fail(problem, format!("the maximum is {FIXED_BODY_BYTES_MAX}"));
    }
    Ok(text.to_owned())
}

/// Parses the policy for encoded slashes.
pub(crate) fn parse_escaped_slashes(text: &str) -> Result<EscapedSlashes, BadValue> {
    match text {
        "check" => Ok(EscapedSlashes::Check),
        "refuse" => Ok(EscapedSlashes::Refuse),
        "pass" => Ok(EscapedSlashes::Pass),
        _ => {
            let remedy = did_you_mean(text, ["check", "refuse", "pass"]);
            let shown = sanitize_for_message(text);
            let problem = format!("invalid value `{shown}`: expected `check`, `refuse` or `pass`");
            fail(problem, remedy)
        }
    }
}
