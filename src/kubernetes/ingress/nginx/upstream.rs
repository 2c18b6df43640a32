//! How the backend is called: protocol, TLS passthrough and timeouts.

use weir_settings::document::Item;

use super::{Annotations, PREFIX};
use crate::ingress::ways::Ways;
use crate::rule::RESPONSE_TIMEOUT_MAX;

/// The default read timeout in seconds, of ingress-nginx and of Weir.
const READ_TIMEOUT: u32 = 60;

/// The default of `proxy.tunnel_timeout`, in seconds.
const TUNNEL_TIMEOUT: u32 = 60 * 60;

/// The largest `connect_timeout` and `idle_timeout` of an upstream, in seconds.
const CONNECT_TIMEOUT_MAX: u32 = 5 * 60;
const IDLE_TIMEOUT_MAX: u32 = 24 * 60 * 60;

pub(super) fn protocol(annotations: &Annotations<'_>, ways: &mut Ways) {
    let protocol = annotations
        .get("backend-protocol")
        .unwrap_or("HTTP")
        .to_ascii_uppercase();
    match &*protocol {
        "HTTP" | "GRPC" => {}
        "AUTO_HTTP" => ways.lack(
            &format!("{PREFIX}backend-protocol: AUTO_HTTP"),
            "the backend is called over HTTP",
        ),
        "HTTPS" | "GRPCS" => ways.is_secure = true,
        _ => ways.close_because(&format!(
            "`{PREFIX}backend-protocol: {protocol}` is not supported"
        )),
    }
    ways.is_http2 = protocol.starts_with("GRPC");
    ways.verifies_backend = annotations.get("proxy-ssl-verify") == Some("on");
    if ways.is_secure && !ways.verifies_backend {
        let note = "backend certificates are not verified, as in ingress-nginx; create a BackendTLSPolicy to verify them";
        ways.advice.push(note.to_owned());
    }
}

pub(super) fn passthrough(annotations: &Annotations<'_>, ways: &mut Ways) {
    ways.is_passthrough = annotations.flag("ssl-passthrough") == Some(true);
    if ways.is_passthrough {
        ways.advice.push(format!(
            "ingress-nginx ignores `{PREFIX}ssl-passthrough` unless it runs with `--enable-ssl-passthrough`; if yours does not, remove the annotation"
        ));
    }
}

/// nginx's read timeout is the longest pause between two reads, before and within the response body.
pub(super) fn timeouts(annotations: &Annotations<'_>, ways: &mut Ways) {
    let [connect, read, send] = [
        "proxy-connect-timeout",
        "proxy-read-timeout",
        "proxy-send-timeout",
    ]
    .map(|name| annotations.number(name, ways).filter(|seconds| *seconds > 0));
    ways.tuning.connect_seconds = connect.map(|seconds| seconds.min(CONNECT_TIMEOUT_MAX));
    let read = read.unwrap_or(READ_TIMEOUT);
    if read != READ_TIMEOUT {
        ways.tuning.idle_seconds = Some(read.min(IDLE_TIMEOUT_MAX));
        // Zero disables the timeout, which is closer to a longer one than the maximum is.
        let response = Some(u64::from(read)).filter(|seconds| *seconds <= RESPONSE_TIMEOUT_MAX.as_secs());
        let response = Item::text(annotations.origin, format!("{}s", response.unwrap_or(0)));
        ways.upstream.push(("response_timeout", response));
    }
    if read > TUNNEL_TIMEOUT {
        ways.advice.push(format!(
            "to keep idle WebSockets open for the {read} seconds of `{PREFIX}proxy-read-timeout`, raise `proxy.tunnel_timeout`"
        ));
    }
    if send.is_some_and(|send| send != read) {
        ways.lack(
            &format!("{PREFIX}proxy-send-timeout"),
            "the read timeout also applies to sending",
        );
    }
}
