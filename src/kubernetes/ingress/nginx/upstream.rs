//! The backend's protocol, TLS passthrough and timeouts.

use std::time::Duration;

use super::annotations::{Annotations, PREFIX};
use crate::backend::timeout;
use crate::ingress::settings::{ProxyTls, Ways};

/// The default read timeout in seconds, of ingress-nginx and of Weir.
const READ_TIMEOUT: u32 = 60;

/// The default of `proxy.tunnel_timeout`, in seconds.
const TUNNEL_TIMEOUT: u32 = 60 * 60;

/// The largest `connect_timeout` and `idle_timeout` of an upstream, in seconds.
const CONNECT_TIMEOUT_MAX: u32 = 5 * 60;
const IDLE_TIMEOUT_MAX: u32 = 24 * 60 * 60;

pub(crate) fn protocol(annotations: &Annotations<'_>, ways: &mut Ways) {
    let protocol = annotations
        .get("backend-protocol")
        .unwrap_or("HTTP")
        .to_ascii_uppercase();
    match &*protocol {
        "HTTP" | "GRPC" => {}
        "AUTO_HTTP" => ways.follows_listener = true,
        "HTTPS" | "GRPCS" => ways.is_secure = true,
        "FCGI" => ways.close_because(&format!("`{PREFIX}backend-protocol: FCGI` is not supported")),
        _ => ways.advice.push(format!(
            "`{PREFIX}backend-protocol: {protocol}` is invalid; as in ingress-nginx, the backend is called over HTTP"
        )),
    }
    ways.is_http2 = matches!(&*protocol, "GRPC" | "GRPCS");
    let secret = annotations
        .get("proxy-ssl-secret")
        .map(|written| annotations.secret(written));
    ways.proxy_tls = ProxyTls {
        server_name: annotations.get("proxy-ssl-name").map(str::to_owned),
        secret: secret.and_then(|secret| secret.map_err(|reason| ways.close_because(&reason)).ok()),
        verifies: annotations.get("proxy-ssl-verify") == Some("on"),
    };
    if (ways.is_secure || ways.follows_listener) && !ways.proxy_tls.verifies {
        let note = "backend certificates are not verified, as in ingress-nginx; create a BackendTLSPolicy to verify them";
        ways.advice.push(note.to_owned());
    }
}

pub(crate) fn passthrough(annotations: &Annotations<'_>, ways: &mut Ways) {
    ways.is_passthrough = annotations.flag("ssl-passthrough") == Some(true);
    if ways.is_passthrough {
        ways.advice.push(format!(
            "ingress-nginx ignores `{PREFIX}ssl-passthrough` unless it runs with `--enable-ssl-passthrough`; if yours does not, remove the annotation"
        ));
    }
}

/// nginx's read timeout is the longest pause between two reads, before and within the response body.
pub(crate) fn timeouts(annotations: &Annotations<'_>, ways: &mut Ways) {
    let [connect, read, send] = [
        "proxy-connect-timeout",
        "proxy-read-timeout",
        "proxy-send-timeout",
    ]
    .map(|name| annotations.number(name, ways).filter(|seconds| *seconds > 0));
    ways.tuning.connect_seconds = connect.map(|seconds| seconds.min(CONNECT_TIMEOUT_MAX));
    // One timeout covers both directions, so its default must not undercut the send timeout.
    let read = read.unwrap_or(READ_TIMEOUT.max(send.unwrap_or_default()));
    if read != READ_TIMEOUT {
        ways.tuning.idle_seconds = Some(read.min(IDLE_TIMEOUT_MAX));
        let response = timeout(Duration::from_secs(read.into()), annotations.origin);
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
