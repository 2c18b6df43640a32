//! The backend's protocol, TLS passthrough and timeouts.

use std::time::Duration;

use super::annotations::{Annotations, PREFIX};
use crate::backend::timeout_item;
use crate::ingress::settings::{IngressOptions, ProxyTls};

/// The default read timeout in seconds, of ingress-nginx and of Weir.
const READ_TIMEOUT_SECS: u32 = 60;

/// The default of `proxy.tunnel_timeout`, in seconds.
const TUNNEL_TIMEOUT_SECS: u32 = 60 * 60;

/// The largest `connect_timeout` and `idle_timeout` of an upstream, in seconds.
const CONNECT_TIMEOUT_MAX: u32 = 5 * 60;
const IDLE_TIMEOUT_SECS_MAX: u32 = 24 * 60 * 60;

pub(crate) fn translate_backend_protocol(annotations: &Annotations<'_>, options: &mut IngressOptions) {
    let protocol = annotations.get("backend-protocol").unwrap_or("HTTP");
    let protocol = protocol.to_ascii_uppercase();
    match &*protocol {
        "HTTP" | "GRPC" => {}
        "AUTO_HTTP" => options.backend_follows_client_scheme = true,
        "HTTPS" | "GRPCS" => options.is_backend_tls = true,
        "FCGI" => options.fail_closed(&format!("`{PREFIX}backend-protocol: FCGI` is not supported")),
        _ => options.advisories.push(format!(
            "`{PREFIX}backend-protocol: {protocol}` is invalid; as in ingress-nginx, the backend is called over HTTP"
        )),
    }
    options.is_backend_http2 = matches!(&*protocol, "GRPC" | "GRPCS");
    let secret = annotations.get("proxy-ssl-secret");
    let secret = secret.map(|written| annotations.secret_name(written));
    options.proxy_tls = ProxyTls {
        server_name: annotations.get("proxy-ssl-name").map(str::to_owned),
        secret: secret.and_then(|secret| secret.map_err(|reason| options.fail_closed(&reason)).ok()),
        verifies_server: annotations.get("proxy-ssl-verify") == Some("on"),
    };
    if (options.is_backend_tls || options.backend_follows_client_scheme) && !options.proxy_tls.verifies_server
    {
        let note = "backend certificates are not verified, as in ingress-nginx; create a BackendTLSPolicy to verify them";
        options.advisories.push(note.to_owned());
    }
}

pub(crate) fn translate_tls_passthrough(annotations: &Annotations<'_>, options: &mut IngressOptions) {
    options.is_passthrough = annotations.parse_bool("ssl-passthrough") == Some(true);
    if options.is_passthrough {
        options.advisories.push(format!(
            "ingress-nginx ignores `{PREFIX}ssl-passthrough` unless it runs with `--enable-ssl-passthrough`; if yours does not, remove the annotation"
        ));
    }
}

/// Translates the `proxy-*-timeout` annotations. nginx's read timeout is the longest pause between two reads, before and within
/// the response body.
pub(crate) fn translate_timeouts(annotations: &Annotations<'_>, options: &mut IngressOptions) {
    let mut timeout = |name| annotations.number(name, options).filter(|seconds| *seconds > 0);
    let (connect, read) = (timeout("proxy-connect-timeout"), timeout("proxy-read-timeout"));
    let send = timeout("proxy-send-timeout");
    options.upstream_options.connect_timeout_secs = connect.map(|seconds| seconds.min(CONNECT_TIMEOUT_MAX));
    // Weir has one timeout for both reading and sending, so its default must be at least the send timeout.
    let read = read.unwrap_or(READ_TIMEOUT_SECS.max(send.unwrap_or_default()));
    if read != READ_TIMEOUT_SECS {
        options.upstream_options.idle_timeout_secs = Some(read.min(IDLE_TIMEOUT_SECS_MAX));
        let response = timeout_item(Duration::from_secs(read.into()), annotations.origin);
        options.forwarding_settings.push(("response_timeout", response));
    }
    if read > TUNNEL_TIMEOUT_SECS {
        options.advisories.push(format!(
            "to keep idle WebSockets open for the {read} seconds of `{PREFIX}proxy-read-timeout`, raise `proxy.tunnel_timeout`"
        ));
    }
    if send.is_some_and(|send| send != read) {
        let annotation = format!("{PREFIX}proxy-send-timeout");
        options.warn_unsupported(&annotation, "the read timeout also applies to sending");
    }
}
