//! Translates the timeouts, retries, TLS settings and load balancing of a service.

use weir_config::document::Item;
use weir_config::sanitize_for_message;

use crate::input::{Diagnostics, Record};

/// Kong's default timeout, in milliseconds.
const DEFAULT_TIMEOUT_MS: u64 = 60_000;

/// Weir's maximum connect timeout, in milliseconds.
const CONNECT_TIMEOUT_MS_MAX: u64 = 300_000;

const READ_TIMEOUT_MS_MAX: u64 = 3_600_000;

const TRIES_MAX: u64 = 10;

pub(super) fn put_timeouts(record: &Record<'_>, item: &mut Item, notes: &Diagnostics) {
    let read = |key: &'static str, max: u64| {
        let millis = record.parse::<u64>(key, "number of milliseconds");
        let millis = millis.unwrap_or(DEFAULT_TIMEOUT_MS);
        if millis > max {
            let problem = format!("the timeout of {millis} ms exceeds the maximum");
            record.warn(key, problem, format!("{max} ms is used"));
        }
        millis.clamp(1, max)
    };
    let connect = read("connect_timeout", CONNECT_TIMEOUT_MS_MAX);
    let response = read("read_timeout", READ_TIMEOUT_MS_MAX);
    item.set("connect_timeout", format_millis(connect));
    if response != DEFAULT_TIMEOUT_MS {
        item.set("response_timeout", format_millis(response));
        item.set("idle_timeout", format_millis(response));
    }
    let instead = "set `total_timeout` to limit slow writes to the upstream";
    if let Some(text) = record.text("write_timeout").filter(|text| *text != "60000") {
        let shown_text = sanitize_for_message(text);
        let problem = format!("a write timeout (`{shown_text}`) is not supported");
        notes.warn(&record.location_of("write_timeout"), problem, instead);
    }
}

/// Formats `millis` in the largest unit that divides it evenly.
pub(crate) fn format_millis(millis: u64) -> String {
    match millis {
        _ if millis.is_multiple_of(60_000) => format!("{}m", millis / 60_000),
        _ if millis.is_multiple_of(1_000) => format!("{}s", millis / 1_000),
        _ => format!("{millis}ms"),
    }
}

/// Converts `retries`, which excludes the first attempt, to `tries`, which includes it.
pub(super) fn put_retries(record: &Record<'_>, item: &mut Item) {
    let retries = record.parse::<u64>("retries", "integer");
    let tries = retries.unwrap_or(5).saturating_add(1);
    if tries > TRIES_MAX {
        let problem = format!("{tries} attempts exceed the maximum");
        record.warn("retries", problem, format!("{TRIES_MAX} attempts are used"));
    }
    let mut retries = Item::section(&record.location.origin);
    retries.set("tries", tries.min(TRIES_MAX));
    item.put("retries", retries);
}

/// Converts a service's TLS settings. By default, Weir verifies certificates and Kong does not.
pub(super) fn put_tls(record: &Record<'_>, item: &mut Item, notes: &Diagnostics) {
    if record.is_set("client_certificate") {
        let instead = "no client certificate is sent, configure mTLS in `upstreams[].tls`";
        record.warn("client_certificate", "certificates are not converted", instead);
    }
    let verifies = record.read_optional_flag("tls_verify");
    if verifies != Some(false) {
        record.warn_unless_default(
            "ca_certificates",
            "",
            "the system CAs are trusted instead, set `upstreams[].tls.ca_file`",
        );
        record.warn_unless_default(
            "tls_sans",
            "",
            "the certificate must name the host, or `upstreams[].tls.server_name`",
        );
        record.warn_unless_default("tls_verify_depth", "", "longer certificate chains are accepted");
    }
    match verifies {
        Some(true) => {}
        Some(false) => {
            let mut tls = Item::section(&record.location.origin);
            tls.set("insecure_accept_any_certificate", true);
            item.put("tls", tls);
        }
        None => {
            let instead = "Weir verifies it against the system CAs: set `tls_verify: false` to disable \
                 verification, or set `upstreams[].tls.ca_file`";
            let problem = "Kong does not verify this service's certificate";
            notes.warn(&record.location, problem, instead);
        }
    }
}

/// Converts `algorithm` and `hash_on`. Least connections takes precedence over hashing, and hashing over round robin.
pub(super) fn put_load_balancing(record: &Record<'_>, item: &mut Item) {
    let algorithm = record.text("algorithm").unwrap_or("round-robin");
    match algorithm {
        "least-connections" => return item.set("balance", "least_request"),
        "latency" => {
            let problem = "latency-based load balancing is not supported";
            record.warn("algorithm", problem, "`least_request` is used");
            return item.set("balance", "least_request");
        }
        "sticky-sessions" => {
            let instead = "Weir sets no cookie, and keeps a client on one server by its IP address";
            record.warn("algorithm", "sticky sessions are not supported", instead);
            return item.set("balance", "hash:ip");
        }
        "round-robin" | "consistent-hashing" => {}
        other => {
            let problem = format!("unsupported algorithm `{}`", sanitize_for_message(other));
            let instead = "round robin is used, unless `hash_on` is set";
            record.warn("algorithm", problem, instead);
        }
    }
    let mut keys = Vec::new();
    for (key, header_key, argument_key) in [
        ("hash_on", "hash_on_header", "hash_on_query_arg"),
        ("hash_fallback", "hash_fallback_header", "hash_fallback_query_arg"),
    ] {
        let [header, cookie, argument] =
            [header_key, "hash_on_cookie", argument_key].map(|key| record.text(key));
        let by = record.text(key).unwrap_or("none");
        let name = match by {
            "none" => break,
            "ip" | "path" | "consumer" => Some(by.to_owned()),
            "header" => header.map(|name| format!("header:{name}")),
            "cookie" => cookie.map(|name| format!("cookie:{name}")),
            "query_arg" => argument.map(|name| format!("query:{name}")),
            _ => None,
        };
        // Hashing by IP address still keeps a client on one server.
        let name = name.unwrap_or_else(|| {
            let problem = format!("hashing by `{}` is not supported", sanitize_for_message(by));
            record.warn(key, problem, "the client IP address is used");
            "ip".to_owned()
        });
        keys.push(name);
    }
    if !keys.is_empty() {
        item.set("balance", format!("hash:{}", keys.join("/")));
    }
}
