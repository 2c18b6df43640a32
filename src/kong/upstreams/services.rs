//! Kong's services and upstreams as Weir's upstreams: one for each service, with the targets of the upstream that it
//! names, if it names one.

use super::health_checks::put_health;
use crate::input::record::{Notes, Record};
use crate::model::entities::{Entity, Model};
use crate::names::Names;
use weir_settings::config::shown;
use weir_settings::document::Item;

/// What Kong waits for unless told otherwise, in milliseconds.
const TIMEOUT: u64 = 60_000;
/// The port of a target that gives none.
const TARGET_PORT: u16 = 8000;
/// Weir's bounds.
const CONNECT_TIMEOUT_MAX: u64 = 300_000;
const READ_TIMEOUT_MAX: u64 = 3_600_000;
const TRIES_MAX: u64 = 10;
const WEIGHT_MAX: u64 = 100;

/// What becomes of the requests for a service.
pub(crate) enum Service {
    /// This upstream answers them.
    Forwards(Upstream),
    /// Nobody can answer them.
    Unavailable,
    /// There are none: the service is disabled, and Kong passes its routes over.
    Disabled,
}

/// An upstream of Weir's.
pub(crate) struct Upstream {
    pub(crate) name: String,
    pub(crate) item: Item,
    /// The Host that servers are to see instead of their own name.
    pub(crate) host: Option<String>,
    /// Paths get something put before them.
    pub(crate) has_path: bool,
}

impl Service {
    /// Its upstream, if it has one.
    pub(crate) fn upstream(&self) -> Option<&Upstream> {
        match self {
            Self::Forwards(upstream) => Some(upstream),
            Self::Unavailable | Self::Disabled => None,
        }
    }
}

/// What becomes of each service of `model`.
pub(crate) fn services(model: &Model<'_>, names: &mut Names, notes: &Notes) -> Vec<Service> {
    let read = |service: &Entity<'_>| {
        let record = &service.record;
        if !record.flag("enabled", true) {
            let problem = "the service is disabled";
            let instead = "its routes are skipped, as in Kong";
            notes.differs(&record.at_of("enabled"), problem, instead);
            return Service::Disabled;
        }
        let upstream = upstream(model, service, names, notes);
        upstream.map_or(Service::Unavailable, Service::Forwards)
    };
    model.services.iter().map(read).collect()
}

/// Where a service leads.
struct Address<'a> {
    scheme: &'static str,
    host: &'a str,
    port: Option<u16>,
    path: &'a str,
}

/// `None` where nobody can answer.
fn upstream(model: &Model<'_>, service: &Entity<'_>, names: &mut Names, notes: &Notes) -> Option<Upstream> {
    let record = &service.record;
    let protocol = protocol(record, notes)?;
    let address = address(record, protocol, notes)?;
    let balanced = model
        .upstreams
        .iter()
        .position(|upstream| upstream.name == address.host);
    let targets = match balanced {
        Some(upstream) => targets(model, upstream, &address, notes)?,
        None => {
            let port = address.port.map_or(String::new(), |port| format!(":{port}"));
            vec![(url(&address, &format!("{}{port}", address.host)), 1)]
        }
    };
    let name = names.upstream(service.name);
    let mut item = Item::section(&record.at.origin);
    item.set("name", &name);
    let origin = &record.at.origin;
    let first = targets.first().map(|(_, weight)| *weight);
    let weighted = targets.iter().any(|(_, weight)| Some(*weight) != first);
    let targets = targets.into_iter().map(|(url, weight)| {
        if !weighted {
            return Item::text(origin, url);
        }
        let mut target = Item::section(origin);
        target.set("url", url);
        target.set("weight", weight);
        target
    });
    item.put("targets", Item::list(origin, targets));
    if protocol.starts_with("grpc") {
        item.set("protocol", "h2");
    }
    put_timeouts(record, &mut item, notes);
    put_retries(record, &mut item, notes);
    if address.scheme == "https" {
        put_tls(record, &mut item, notes);
    }
    let host = balanced.and_then(|upstream| {
        let upstream = &model.upstreams[upstream].record;
        put_balance(upstream, &mut item, notes);
        put_health(upstream, &mut item, notes);
        upstream.text("host_header").map(str::to_owned)
    });
    Some(Upstream {
        name,
        item,
        host,
        has_path: !address.path.trim_end_matches('/').is_empty(),
    })
}

fn protocol<'a>(record: &Record<'a>, notes: &Notes) -> Option<&'a str> {
    let of_url = record.text("url").and_then(|url| url.split_once("://"));
    let protocol = record
        .text("protocol")
        .or(of_url.map(|(protocol, _)| protocol))
        .unwrap_or("http");
    if matches!(protocol, "http" | "https" | "grpc" | "grpcs" | "ws" | "wss") {
        return Some(protocol);
    }
    let problem = format!("unsupported protocol `{}`", shown(protocol));
    notes.differs(&record.at, problem, "HTTP requests to the service get 503");
    None
}

/// Either `url`, or its parts.
fn address<'a>(record: &Record<'a>, protocol: &str, notes: &Notes) -> Option<Address<'a>> {
    let scheme = match protocol {
        "https" | "grpcs" | "wss" => "https",
        _ => "http",
    };
    let address = match record.text("url") {
        Some(url) => of_url(record, scheme, url, notes),
        None => {
            let port = record
                .value("port", "port")
                .filter(|port| *port != if scheme == "https" { 443 } else { 80 });
            Address {
                scheme,
                host: record.text("host").unwrap_or_default(),
                port,
                path: record.text("path").unwrap_or_default(),
            }
        }
    };
    if address.host.is_empty() {
        // What is there and cannot be read has been told of.
        let is_unreadable = |key| record.is_given(key) && record.text(key).is_none();
        if !is_unreadable("url") && !is_unreadable("host") {
            notes.wrong(&record.at, "the service has no host", "set `url` or `host`");
        }
        return None;
    }
    if address.host.starts_with('_') || address.host.ends_with(".consul") {
        let instead = "Weir uses A and AAAA records with the service's port, unless `dns.srv` is enabled";
        notes.differs(&record.at, "SRV records are not resolved by default", instead);
    }
    Some(address)
}

fn of_url<'a>(record: &Record<'a>, scheme: &'static str, url: &'a str, notes: &Notes) -> Address<'a> {
    let at = record.at_of("url");
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let (rest, query) = rest.split_at(rest.find(['?', '#']).unwrap_or(rest.len()));
    if !query.is_empty() {
        notes.differs(
            &at,
            "the service URL contains a query",
            "it is ignored, as in Kong",
        );
    }
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let authority = authority.rsplit_once('@').map_or(authority, |(_, host)| {
        let instead = "they are ignored, as in Kong: send them with `request_headers`";
        notes.differs(&at, "the service URL contains credentials", instead);
        host
    });
    let (host, port) = match authority.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
        _ => (authority, None),
    };
    let port = port.and_then(|text| {
        let port = text.parse::<u16>().ok().filter(|port| *port > 0);
        if port.is_none() {
            let problem = format!("invalid port `{}`", shown(text));
            notes.wrong(&at, problem, "use a number from 1 to 65535");
        }
        port
    });
    Address {
        scheme,
        host,
        port,
        path,
    }
}

/// `authority` with the scheme and path of the service.
fn url(address: &Address<'_>, authority: &str) -> String {
    let path = address.path.trim_end_matches('/');
    let slash = if path.is_empty() || path == address.path {
        ""
    } else {
        "/"
    };
    format!("{}://{authority}{path}{slash}", address.scheme)
}

/// The servers of Kong's upstream at `upstream` with their weights, 1 to 100; `None` if no request goes to any.
fn targets(
    model: &Model<'_>,
    upstream: usize,
    address: &Address<'_>,
    notes: &Notes,
) -> Option<Vec<(String, u64)>> {
    let mut targets = Vec::new();
    for target in model
        .targets
        .iter()
        .filter(|target| target.upstream == Some(upstream))
    {
        let record = &target.record;
        let weight = record.value::<u64>("weight", "integer").unwrap_or(WEIGHT_MAX);
        let Some(target) = record.text("target").or(record.text("name")) else {
            notes.wrong(&record.at, "the target has no address", "set `target: HOST:PORT`");
            continue;
        };
        let has_port = target
            .rsplit_once(':')
            .is_some_and(|(host, _)| !host.contains(':') || host.ends_with(']'));
        let authority = if has_port {
            target.to_owned()
        } else {
            format!("{target}:{TARGET_PORT}")
        };
        if weight > 0 {
            targets.push((url(address, &authority), weight));
        }
    }
    if targets.is_empty() {
        let at = &model.upstreams[upstream].record.at;
        let problem = "the upstream has no target with a weight above 0";
        notes.differs(at, problem, "its requests get 503, as in Kong");
        return None;
    }
    Some(scaled(targets))
}

/// Weights in the same proportions, to one in a hundred.
fn scaled(mut targets: Vec<(String, u64)>) -> Vec<(String, u64)> {
    let largest = targets.iter().map(|(_, weight)| *weight).max().unwrap_or(0);
    if largest > WEIGHT_MAX {
        for (_, weight) in &mut targets {
            *weight = (*weight * WEIGHT_MAX).div_ceil(largest);
        }
    }
    targets
}

fn put_timeouts(record: &Record<'_>, item: &mut Item, notes: &Notes) {
    let read = |key: &'static str, most: u64| {
        let millis = record
            .value::<u64>(key, "number of milliseconds")
            .unwrap_or(TIMEOUT);
        if millis > most {
            let problem = format!("the timeout of {millis} ms exceeds the maximum");
            notes.differs(&record.at_of(key), problem, format!("{most} ms is used"));
        }
        millis.clamp(1, most)
    };
    let connect = read("connect_timeout", CONNECT_TIMEOUT_MAX);
    let response = read("read_timeout", READ_TIMEOUT_MAX);
    item.set("connect_timeout", duration(connect));
    if response != TIMEOUT {
        item.set("response_timeout", duration(response));
        item.set("idle_timeout", duration(response));
    }
    let instead = "set `total_timeout` to limit slow writes to the upstream";
    if let Some(text) = record.text("write_timeout").filter(|text| *text != "60000") {
        let problem = format!("a write timeout (`{}`) is not supported", shown(text));
        notes.differs_beside(&record.at_of("write_timeout"), problem, instead);
    }
}

/// Milliseconds in the largest unit that fits.
pub(crate) fn duration(millis: u64) -> String {
    match millis {
        _ if millis.is_multiple_of(60_000) => format!("{}m", millis / 60_000),
        _ if millis.is_multiple_of(1_000) => format!("{}s", millis / 1_000),
        _ => format!("{millis}ms"),
    }
}

/// Kong counts the tries after the first.
fn put_retries(record: &Record<'_>, item: &mut Item, notes: &Notes) {
    let tries = record
        .value::<u64>("retries", "integer")
        .unwrap_or(5)
        .saturating_add(1);
    if tries > TRIES_MAX {
        let problem = format!("{tries} attempts exceed the maximum");
        notes.differs(
            &record.at_of("retries"),
            problem,
            format!("{TRIES_MAX} attempts are used"),
        );
    }
    let mut retries = Item::section(&record.at.origin);
    retries.set("tries", tries.min(TRIES_MAX));
    item.put("retries", retries);
}

/// Kong checks no certificate unless it is told to; Weir does unless it is told not to.
fn put_tls(record: &Record<'_>, item: &mut Item, notes: &Notes) {
    if record.is_given("client_certificate") {
        let instead = "no client certificate is sent, configure mTLS in `upstreams[].tls`";
        notes.differs(
            &record.at_of("client_certificate"),
            "certificates are not converted",
            instead,
        );
    }
    match record.switch("tls_verify") {
        Some(true) => {}
        Some(false) => {
            let mut tls = Item::section(&record.at.origin);
            tls.set("insecure_accept_any_certificate", true);
            item.put("tls", tls);
        }
        None => {
            let instead = "Weir verifies it against the system CAs: set `tls_verify: false` to disable \
                 verification, or set `upstreams[].tls.ca_file`";
            notes.differs(
                &record.at,
                "Kong does not verify this service's certificate",
                instead,
            );
        }
    }
}

/// Kong's `algorithm` and `hash_on` set each other: the least busy server goes before any hash, and a hash before turns.
fn put_balance(record: &Record<'_>, item: &mut Item, notes: &Notes) {
    let algorithm = record.text("algorithm").unwrap_or("round-robin");
    let differs = |key: &'static str, problem: String, instead: &str| {
        notes.differs(&record.at_of(key), problem, instead);
    };
    match algorithm {
        "least-connections" => return item.set("balance", "least_request"),
        "latency" => {
            let problem = "latency-based load balancing is not supported".to_owned();
            differs("algorithm", problem, "`least_request` is used");
            return item.set("balance", "least_request");
        }
        _ => {}
    }
    let mut keys = Vec::new();
    for (key, named) in [
        (
            "hash_on",
            ["hash_on_header", "hash_on_cookie", "hash_on_query_arg"],
        ),
        (
            "hash_fallback",
            [
                "hash_fallback_header",
                "hash_on_cookie",
                "hash_fallback_query_arg",
            ],
        ),
    ] {
        let [header, cookie, argument] = named.map(|key| record.text(key));
        let by = record.text(key).unwrap_or("none");
        let name = match by {
            "none" => break,
            "ip" | "path" | "consumer" => Some(by.to_owned()),
            "header" => header.map(|name| format!("header:{name}")),
            "cookie" => cookie.map(|name| format!("cookie:{name}")),
            "query_arg" => argument.map(|name| format!("query:{name}")),
            _ => None,
        };
        // Who has no such value has an address, and keeps to a server by that.
        let name = name.unwrap_or_else(|| {
            let problem = format!("hashing by `{}` is not supported", shown(by));
            differs(key, problem, "the client IP address is used");
            "ip".to_owned()
        });
        keys.push(name);
    }
    if !keys.is_empty() {
        item.set("balance", format!("hash:{}", keys.join("/")));
    }
}
