//! Parses values with their own syntax: limits, targets, hosts, networks, PEM and log filters.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;

use http::Uri;
use http::uri::Scheme;
use weir_auth::pem::{PEM_PREFIX, is_pem};
use weir_rules::{CountBy, Hits, OverflowPolicy, RuleError, SyncMode, WindowLimit};

use crate::diagnostics::error::did_you_mean;
use crate::model::upstreams::upstream::Target;
use crate::text::scalars::{
    BadValue, fail, integer_parser, invalid, parse_name, parse_socket_addr, sanitize_for_message,
};

/// The maximum length of a route or target path, far above any handwritten one.
const PATH_BYTES_MAX: usize = 1024;

/// The maximum length of a limit or `by` value. Real values are far shorter, and error messages quote invalid ones.
const RULE_VALUE_BYTES_MAX: usize = 256;

/// Reads a limit over a window, such as `5/minute` or `100/10s`.
pub(crate) fn parse_window_limit(text: &str) -> Result<WindowLimit, BadValue> {
    let limit: WindowLimit = parse_rule_value(text)?;
    if !limit.is_window() {
        let problem = format!("`{}` is not allowed here", sanitize_for_message(text));
        return fail(problem, "use HITS/PERIOD, such as `5/minute`");
    }
    Ok(limit)
}

/// Parses the `by` value of a rule, which selects the rate limit key.
pub(crate) fn parse_count_by(text: &str) -> Result<CountBy, BadValue> {
    parse_rule_value(text)
}

/// Parses a part of a rule. Errors have no separate remedy, because the rule parsers already suggest the nearest valid word.
pub(crate) fn parse_rule_value<T: FromStr<Err = RuleError>>(text: &str) -> Result<T, BadValue> {
    if text.len() > RULE_VALUE_BYTES_MAX || text.chars().any(char::is_control) {
        let sanitized = sanitize_for_message(text);
        let problem = format!("`{sanitized}` is too long or contains control characters");
        return fail(problem, "");
    }
    text.parse().or_else(|RuleError(problem)| fail(problem, ""))
}

/// Parses the cost of a request, in hits.
pub(crate) fn parse_hits(text: &str) -> Result<Hits, BadValue> {
    let hits = integer_parser(1..=Hits::MAX)(text)?;
    Ok(Hits::try_new(hits).expect("the range is that of hits"))
}

/// Parses a reference to an upstream, where other proxies take the address of a server.
pub(crate) fn parse_upstream_name(text: &str) -> Result<String, BadValue> {
    if !text.contains(':') {
        return parse_name(text);
    }
    let problem = format!(
        "`{}` is not the name of an upstream",
        sanitize_for_message(&redact_url(text))
    );
    let remedy = "add the server to the top-level list, as in `upstreams: [{name: app, targets: [URL]}]`, and write `app` here";
    fail(problem, remedy)
}

/// Parses a server URL: `http://HOST[:PORT][/PATH]`, or the same with `https`.
pub(crate) fn parse_target(text: &str) -> Result<Target, BadValue> {
    const TARGET_FORMAT_REMEDY: &str = "use http://HOST:PORT or http://HOST:PORT/PATH";
    let problem = || format!("invalid server URL `{}`", sanitize_for_message(&redact_url(text)));
    if !text.contains("://") {
        let guess = format!("http://{text}");
        return match parse_target(&guess) {
            Ok(_) => fail(problem(), format!("use `{guess}`")),
            Err(_) => fail(problem(), TARGET_FORMAT_REMEDY),
        };
    }
    let Ok(uri) = text.parse::<Uri>() else {
        return fail(problem(), TARGET_FORMAT_REMEDY);
    };
    let tls = uri.scheme() == Some(&Scheme::HTTPS);
    let authority = uri.authority().map_or("", |authority| authority.as_str());
    if authority.contains('@') {
        let remedy = "remove the credentials from the URL and send them with the route's `request_headers`";
        return fail(problem(), remedy);
    }
    if (!tls && uri.scheme() != Some(&Scheme::HTTP)) || uri.query().is_some() {
        return fail(problem(), TARGET_FORMAT_REMEDY);
    }
    let host = uri.host().unwrap_or("");
    let unbracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let host = unbracketed.unwrap_or(host);
    let port = match authority.rsplit_once(':') {
        Some((_, port)) if !port.ends_with(']') => port.parse().unwrap_or(0),
        _ if tls => 443,
        _ => 80,
    };
    if port == 0 || !(is_host_name(host) || host.parse::<Ipv6Addr>().is_ok()) {
        return fail(problem(), TARGET_FORMAT_REMEDY);
    }
    parse_url_path(uri.path()).or_else(|why| fail(why, TARGET_FORMAT_REMEDY))?;
    let base_path = Some(uri.path()).filter(|path| *path != "/").unwrap_or_default();
    Ok(Target {
        tls,
        host: host.to_owned(),
        port,
        base_path: base_path.to_owned(),
        weight: 1,
        service: None,
    })
}

/// The prefix of a target that refers to a Kubernetes Service.
const SERVICE_PREFIX: &str = "service:";

/// The longest path of a Unix socket (`sun_path` in unix(7)).
const SOCKET_PATH_BYTES_MAX: usize = 107;

/// Returns a parser like [`parse_target`] that accepts one more form. With `has_services`, which is set for Kubernetes
/// resources, that form is `service:NAMESPACE/NAME:PORT`. Without it, the form is `unix:PATH`. Kubernetes resources cannot use
/// `unix:PATH`, because tenants must not reach the node's sockets.
pub(crate) fn target_or_service_parser(has_services: bool) -> impl Fn(&str) -> Result<Target, BadValue> {
    move |text| match text.strip_prefix(SERVICE_PREFIX) {
        None if text.starts_with(Target::UNIX_PREFIX) && !has_services => parse_unix_target(text),
        None => parse_target(text),
        Some(_) if !has_services => fail(
            format!(
                "target `{}` is only allowed in Kubernetes resources",
                sanitize_for_message(text)
            ),
            "use http://HOST:PORT with the DNS name of the Service",
        ),
        Some(reference) => parse_service_target(text, reference),
    }
}

fn parse_unix_target(text: &str) -> Result<Target, BadValue> {
    let target = Target {
        service: Some(text.to_owned()),
        ..parse_target("http://localhost")?
    };
    let path = target.unix_path().unwrap_or_default();
    if path.starts_with('/') && path.len() <= SOCKET_PATH_BYTES_MAX && !path.contains(char::is_control) {
        return Ok(target);
    }
    let remedy =
        format!("use an absolute path of up to {SOCKET_PATH_BYTES_MAX} bytes, such as `unix:/run/app.sock`");
    invalid("Unix socket", text, remedy)
}

fn parse_service_target(text: &str, reference: &str) -> Result<Target, BadValue> {
    // Kubernetes object names are DNS labels (RFC 1123 §2.1).
    let is_label = |label: &str| {
        let allowed = |b: u8| b.is_ascii_alphanumeric() || b == b'-';
        (1..=63).contains(&label.len()) && label.bytes().all(allowed)
    };
    let parts = reference.split_once('/').and_then(|(namespace, rest)| {
        let (name, port) = rest.split_once(':')?;
        let port = port.parse::<u16>().ok().filter(|port| *port != 0)?;
        (is_label(namespace) && is_label(name)).then_some((namespace, name, port))
    });
    let Some((namespace, name, port)) = parts else {
        return invalid("Service reference", text, "use service:NAMESPACE/NAME:PORT");
    };
    Ok(Target {
        tls: false,
        host: format!("{name}.{namespace}.svc"),
        port,
        base_path: String::new(),
        weight: 1,
        service: Some(format!("{SERVICE_PREFIX}{namespace}/{name}:{port}")),
    })
}

/// Redacts `url` for error messages, because its userinfo or query may contain a password.
fn redact_url(url: &str) -> String {
    let hidden = |shown: &str| format!("{shown}…");
    match (url.contains('@'), url.split_once('?')) {
        (true, _) => hidden(url.find("://").map_or("", |at| &url[..at + "://".len()])),
        (false, Some((path, _))) => hidden(path),
        (false, None) => url.to_owned(),
    }
}

/// Parses the path and optional query of a request that Weir originates, such as a health check.
pub(crate) fn parse_request_path(text: &str) -> Result<String, BadValue> {
    let (bare, query) = text.split_once('?').unwrap_or((text, ""));
    let plain = parse_url_path(bare).is_ok() && query.bytes().all(|b| b.is_ascii_graphic() && b != b'#');
    if plain && text.len() <= PATH_BYTES_MAX {
        Ok(text.to_owned())
    } else {
        let problem = format!("invalid path `{}`", sanitize_for_message(&redact_url(text)));
        fail(problem, "use an absolute path, such as `/healthz`")
    }
}

/// Reads a host name or address without a port.
pub(crate) fn parse_server_name(text: &str) -> Result<String, BadValue> {
    if is_host_name(text) || text.parse::<IpAddr>().is_ok() {
        Ok(text.to_owned())
    } else {
        invalid("hostname", text, "use a name such as `app.example.com`")
    }
}

/// Reads a sync mode.
pub(crate) fn parse_sync_mode(text: &str) -> Result<SyncMode, BadValue> {
    text.parse::<SyncMode>().or_else(|error| {
        let problem = error.to_string();
        fail(problem, did_you_mean(text, ["local", "gossip", "bounded"]))
    })
}

/// Parses the policy for requests that cannot be counted because the counter table is full.
pub(crate) fn parse_overflow_policy(text: &str) -> Result<OverflowPolicy, BadValue> {
    text.parse::<OverflowPolicy>()
        .or_else(|error| fail(error.to_string(), did_you_mean(text, ["deny", "allow"])))
}

/// Reads a cluster id.
pub(crate) fn parse_cluster_id(text: &str) -> Result<String, BadValue> {
    if (1..=64).contains(&text.len()) && !text.chars().any(char::is_control) {
        Ok(text.to_owned())
    } else {
        let problem = "the cluster ID must be 1 to 64 bytes without control characters";
        fail(problem, "")
    }
}

/// Parses a socket address that peers can reach: a specific IP address and a nonzero port.
pub(crate) fn parse_peer_addr(text: &str) -> Result<SocketAddr, BadValue> {
    let address = parse_socket_addr(text)?;
    if address.ip().is_unspecified() || address.port() == 0 {
        let problem = format!("`{address}` is not reachable by peers");
        return fail(problem, "use a specific IP address and a non-zero port");
    }
    Ok(address)
}

/// Parses the `HOST:PORT` of a seed node.
pub(crate) fn parse_seed(text: &str) -> Result<String, BadValue> {
    let remedy = "use HOST:PORT, such as `10.0.0.2:7946` or `weir-0.weir:7946`";
    let problem = || format!("invalid seed address `{}`", sanitize_for_message(text));
    let Some((host, port)) = text.rsplit_once(':') else {
        return fail(problem(), remedy);
    };
    let port_fits = port.parse::<u16>().is_ok_and(|port| port != 0) && !port.starts_with('+');
    if port_fits && (text.parse::<SocketAddr>().is_ok() || is_host_name(host)) {
        Ok(text.to_owned())
    } else {
        fail(problem(), remedy)
    }
}

/// Parses the `NAME:PORT` for DNS peer discovery. IP addresses are rejected.
pub(crate) fn parse_discovery_name(text: &str) -> Result<String, BadValue> {
    let remedy = "use NAME:PORT, such as `weir-peers:7946`";
    if text.parse::<SocketAddr>().is_ok() {
        let sanitized = sanitize_for_message(text);
        let problem = format!("expected a DNS name, found IP address `{sanitized}`");
        return fail(problem, "move it to `cluster.seeds` (--seed)");
    }
    parse_seed(text).or_else(|_| invalid("DNS name and port", text, remedy))
}

/// Parses a file path.
pub(crate) fn parse_file_path(text: &str) -> Result<PathBuf, BadValue> {
    if text.is_empty() || text.contains('\0') {
        return fail("invalid file path", "");
    }
    Ok(PathBuf::from(text))
}

/// Reads a secret of several lines, such as a keyring.
pub(crate) fn parse_multiline_secret(text: &str) -> Result<String, BadValue> {
    if text.trim().is_empty() || text.len() > 4096 {
        return fail("the secret is empty or too long", "");
    }
    Ok(text.to_owned())
}

/// Parses a CIDR range. A bare IP address is a range of one address.
pub(crate) fn parse_network(text: &str) -> Result<ipnet::IpNet, BadValue> {
    let address = text.parse::<IpAddr>().map(ipnet::IpNet::from);
    let network = address.or_else(|error| weir_rules::parse_cidr(text).ok_or(error));
    network
        .map(unmap_ipv4)
        .or_else(|_| invalid("CIDR range", text, "use ADDRESS/BITS, such as `10.0.0.0/8`"))
}

/// Converts an IPv4-mapped IPv6 network to IPv4 (RFC 4291 section 2.5.5.2).
fn unmap_ipv4(network: ipnet::IpNet) -> ipnet::IpNet {
    let v4_bits = network.prefix_len().checked_sub(96);
    match (network.addr().to_canonical(), v4_bits) {
        (IpAddr::V4(v4), Some(bits)) if network.addr().is_ipv6() => {
            ipnet::Ipv4Net::new(v4, bits).map_or(network, Into::into)
        }
        _ => network,
    }
}

/// Parses a `tracing` filter. A word that resembles a log level is rejected, because the crate would treat a misspelled level
/// as a target name.
pub(crate) fn parse_log_filter(text: &str) -> Result<String, BadValue> {
    const LOG_LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];
    // These words look like log levels, but `tracing` would read them as target names and turn all logging off.
    const UNSUPPORTED_LOG_LEVELS: [&str; 9] = [
        "all", "alert", "crit", "critical", "fatal", "none", "notice", "quiet", "verbose",
    ];
    let parts = text.split(',').map(|part| {
        let (target, level) = part.split_at(part.rfind('=').map_or(0, |equals| equals + 1));
        match level.trim().eq_ignore_ascii_case("warning") {
            true => format!("{target}warn"),
            false => part.to_owned(),
        }
    });
    let text = &*parts.collect::<Vec<_>>().join(",");
    for part in text.split(',').map(str::trim) {
        let level = part.rsplit_once('=').map_or(part, |(_, level)| level);
        if UNSUPPORTED_LOG_LEVELS.contains(&level.to_lowercase().as_str()) {
            let remedy = "use `error`, `warn`, `info`, `debug` or `off`";
            return fail(format!("unknown log level `{level}`"), remedy);
        }
        let remedy = did_you_mean(level, LOG_LEVELS);
        if !LOG_LEVELS.contains(&level.to_lowercase().as_str()) && !remedy.is_empty() {
            let problem = format!("unknown log level `{}`", sanitize_for_message(level));
            return fail(problem, remedy);
        }
    }
    #[cfg(feature = "gateway")]
    if !text
        .split(',')
        .all(|part| part.is_empty() || is_log_directive(part))
    {
        let remedy = "use a level or per-target levels, such as `info` or `info,weir=debug`";
        return invalid("log filter", text, remedy);
    }
    Ok(text.to_owned())
}

/// Returns whether `text` is a valid filter directive. This avoids building an `EnvFilter`, which would print advice about
/// Cargo features for the `trace` level, because release builds omit that level.
#[cfg(feature = "gateway")]
fn is_log_directive(text: &str) -> bool {
    // The directive parser can panic by slicing inside a UTF-8 character, because it applies offsets from the trimmed text to
    // the untrimmed text.
    let could_panic = text.starts_with(char::is_whitespace) && !text.is_ascii();
    !could_panic && text.parse::<tracing_subscriber::filter::Directive>().is_ok()
}

/// Returns whether `text` is an IPv4 address or a hostname: dot-separated labels of letters, digits, `-` and `_` (RFC 1123
/// section 2.1; Docker and Kubernetes names can contain `_`).
pub(crate) fn is_host_name(text: &str) -> bool {
    let label = |label: &str| {
        let allowed = |b: u8| b.is_ascii_alphanumeric() || b == b'-' || b == b'_';
        (1..=63).contains(&label.len()) && label.bytes().all(allowed)
    };
    let name = text.strip_suffix('.').unwrap_or(text);
    let digits_and_dots = name.bytes().all(|b| b.is_ascii_digit() || b == b'.');
    // A name of only digits and dots must be a valid IPv4 address, or a typo such as 10.0.0.300 would be resolved by DNS.
    let plausible = !digits_and_dots || name.parse::<IpAddr>().is_ok();
    name.len() <= 253 && name.split('.').all(label) && plausible
}

/// Validates an absolute URL path and removes its trailing slash, so `/` becomes empty.
pub(crate) fn parse_url_path(text: &str) -> Result<String, String> {
    let allowed = |b: u8| b.is_ascii_graphic() && !b"?#\\\"<>^`{|}".contains(&b);
    let path = text.strip_suffix('/').unwrap_or(text);
    let dots = path.split('/').any(|segment| segment == "." || segment == "..");
    let rooted = text.starts_with('/');
    if !rooted || dots || text.contains("//") || !text.bytes().all(allowed) || text.len() > PATH_BYTES_MAX {
        return Err(format!("invalid path `{}`", sanitize_for_message(text)));
    }
    Ok(path.to_owned())
}

/// The maximum size of inline PEM, the same as for a PEM file.
const PEM_BYTES_MAX: usize = 1 << 20;

/// Parses a file path or inline PEM. Error messages never quote PEM.
pub(crate) fn pem(text: &str) -> Result<PathBuf, BadValue> {
    if is_pem(text) {
        if text.len() > PEM_BYTES_MAX {
            return fail("inline PEM exceeds 1 MiB", "remove unneeded certificates");
        }
        if !text.trim().contains('\n') {
            let problem = "inline PEM has no line breaks";
            return fail(problem, "use a YAML block scalar (`|`) to preserve them");
        }
        return Ok(text.into());
    }
    // This is malformed PEM rather than a path. It may be a private key, so the error must not quote it.
    if text.contains(['\n', '\r']) || text.contains("--BEGIN") || text.contains("KEY--") {
        let problem = "expected a file path or inline PEM";
        return fail(problem, format!("inline PEM must start with `{PEM_PREFIX}`"));
    }
    parse_file_path(text)
}
