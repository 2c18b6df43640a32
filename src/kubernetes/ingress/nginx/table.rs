//! Every annotation of ingress-nginx 1.15, and what Weir does with it. The translation and docs/from-ingress-nginx.md both come
//! from this table.

use super::annotations::{AccessScope, Annotations};
use super::{access, affinity, canary, headers, htpasswd, limits, routing, upstream};
use crate::ingress::settings::IngressOptions;
use AnnotationHandling::{FailClosed, Ignored, NoEffect, Snippet, Supported, UnenforcedLimit};

/// Annotations that are handled together.
pub(crate) struct AnnotationGroup {
    pub(crate) names: &'static [&'static str],
    pub(crate) handling: AnnotationHandling,
    /// Values that switch the feature off, so that nothing needs to be reported.
    pub(crate) disabling_values: &'static [&'static str],
    /// A sentence fragment that describes these annotations in the manual. For unsupported annotations, it also appears in
    /// Events.
    pub(crate) note: &'static str,
}

#[derive(Clone, Copy)]
pub(crate) enum AnnotationHandling {
    /// Translated by this function, which runs once if any of the names is set.
    Supported(fn(&Annotations<'_>, &mut IngressOptions)),
    /// Ignored without an Event. The annotation only tunes nginx, or modifies another annotation that is already reported.
    NoEffect,
    /// Ignored, with an Event.
    Ignored,
    /// A limit that is ignored, with an Event and a problem in `weir status`.
    UnenforcedLimit,
    /// An unsupported access control: requests get 503.
    FailClosed(AccessScope),
    /// An nginx snippet. It is applied if it only changes headers, rewrites paths or responds; ignored with an Event if it
    /// cannot restrict access; and otherwise handled like `FailClosed`.
    Snippet(AccessScope),
}

const fn row(
    names: &'static [&'static str],
    handling: AnnotationHandling,
    note: &'static str,
) -> AnnotationGroup {
    AnnotationGroup {
        names,
        handling,
        disabling_values: &[],
        note,
    }
}

impl AnnotationGroup {
    const fn with_disabling_values(mut self, off_values: &'static [&'static str]) -> Self {
        self.disabling_values = off_values;
        self
    }
}

#[rustfmt::skip]
pub(crate) const ANNOTATION_GROUPS: &[AnnotationGroup] = &[
    row(&["allowlist-source-range", "whitelist-source-range", "denylist-source-range"], Supported(access::translate_source_ranges),
        "an invalid address closes the Ingress"),
    row(&["auth-url", "auth-method", "auth-response-headers", "auth-signin", "auth-signin-redirect-param", "auth-snippet", "enable-global-auth"],
        Supported(access::translate_external_auth), "see [external authentication](#external-authentication)"),
    row(&["auth-type", "auth-secret", "auth-secret-type", "auth-realm"], Supported(htpasswd::translate_basic_auth),
        "`basic`, with the [usual hashes](authentication.md#htpasswd); `digest` or a missing Secret closes the Ingress"),
    row(&["ssl-passthrough"], Supported(upstream::translate_tls_passthrough), "see [TLS passthrough](#tls-passthrough)"),
    row(&["limit-rps", "limit-rpm", "limit-connections", "limit-burst-multiplier", "limit-allowlist", "limit-whitelist"], Supported(limits::translate_rate_limits),
        "cluster-wide token buckets and concurrency limits per client IP and Ingress, returning 429; `limit-rps: 10` becomes `rate: 10/second` with `burst: 51`"),
    row(&["proxy-body-size"], Supported(limits::translate_body_size_limit), "413 above this size"),
    row(&["ssl-redirect", "force-ssl-redirect"], Supported(routing::translate_https_redirect),
        "applies if any Ingress has `tls` for the host; ACME challenge paths are exempt"),
    row(&["permanent-redirect", "permanent-redirect-code", "temporal-redirect", "temporal-redirect-code"], Supported(routing::translate_redirect),
        "the only supported variable is a final `$request_uri`"),
    row(&["rewrite-target", "use-regex"], Supported(routing::translate_rewrite),
        "one regex makes all paths of its host regexes; lookaround, backreferences, and a query or named variable in the target are not supported"),
    row(&["app-root"], Supported(routing::translate_app_root), "applies to all Ingresses of the host"),
    row(&["from-to-www-redirect"], Supported(routing::translate_www_redirect), "unless an Ingress of this or an older namespace has the other host"),
    row(&["server-alias"], Supported(routing::translate_host_aliases), "applies to all Ingresses of the host"),
    row(&["enable-cors", "cors-allow-credentials", "cors-allow-headers", "cors-allow-methods", "cors-allow-origin", "cors-expose-headers", "cors-max-age"],
        Supported(routing::translate_cors), "invalid origins are skipped, with an Event"),
    row(&["canary", "canary-by-cookie", "canary-by-header", "canary-by-header-pattern", "canary-by-header-value", "canary-weight", "canary-weight-total"],
        Supported(canary::translate_canary), "the main Ingress's annotations apply; on a host with regex paths, only the weight is used"),
    row(&["backend-protocol", "proxy-ssl-name", "proxy-ssl-secret", "proxy-ssl-verify"], Supported(upstream::translate_backend_protocol),
        "see [backends](#backends); `FCGI` closes the Ingress"),
    row(&["proxy-connect-timeout", "proxy-read-timeout", "proxy-send-timeout"], Supported(upstream::translate_timeouts),
        "the read timeout also applies to sending; WebSockets use `proxy.tunnel_timeout`"),
    row(&["upstream-vhost", "x-forwarded-prefix"], Supported(headers::translate_header_annotations),
        "the only variables are `$namespace`, `$ingress_name`, `$service_name` and `$service_port`"),
    row(&["affinity", "session-cookie-domain", "session-cookie-expires", "session-cookie-max-age", "session-cookie-name", "session-cookie-path",
          "session-cookie-samesite", "session-cookie-secure", "upstream-hash-by"], Supported(affinity::translate_affinity),
        "`upstream-hash-by` takes one client IP, path, header, cookie or query variable"),

    row(&["enable-modsecurity", "enable-owasp-core-rules", "modsecurity-snippet"], FailClosed(AccessScope::Ingress), "run the firewall in front of Weir").with_disabling_values(&["false"]),
    row(&["auth-proxy-set-headers"], FailClosed(AccessScope::Ingress), "pass these values in the query of `auth-url`"),
    row(&["auth-tls-secret", "auth-tls-match-cn"], FailClosed(AccessScope::Host), "use a Gateway with client certificate validation"),
    row(&["configuration-snippet"], Snippet(AccessScope::Ingress), "use an HTTPRoute with filters"),
    row(&["server-snippet"], Snippet(AccessScope::Host), "use an HTTPRoute with filters"),

    row(&["limit-rate", "limit-rate-after"], UnenforcedLimit, "bandwidth is not limited").with_disabling_values(&["0"]),

    row(&["satisfy"], Ignored, "requests must pass all access controls").with_disabling_values(&["all"]),
    row(&["auth-cache-key", "auth-cache-duration"], Ignored, "every request is checked"),
    row(&["auth-request-redirect"], Ignored, "`X-Auth-Request-Redirect` is the request's path and query"),
    row(&["custom-headers", "connection-proxy-header"], Ignored, "use an HTTPRoute with header filters").with_disabling_values(&["keep-alive"]),
    row(&["custom-http-errors", "default-backend"], Ignored, "error responses are not replaced"),
    row(&["affinity-mode"], Ignored, "some sessions move when pods are added").with_disabling_values(&["balanced"]),
    row(&["session-cookie-conditional-samesite-none"], Ignored, "all browsers get the same cookie").with_disabling_values(&["false"]),
    row(&["relative-redirects", "use-port-in-redirects"], Ignored, "redirects are absolute, and use port 443 for HTTPS").with_disabling_values(&["false"]),
    row(&["proxy-cookie-domain", "proxy-cookie-path", "proxy-redirect-from", "proxy-redirect-to"], Ignored, "response headers are not rewritten").with_disabling_values(&["off"]),
    row(&["proxy-next-upstream", "proxy-next-upstream-timeout", "proxy-next-upstream-tries"], Ignored, "the default retry policy applies"),
    row(&["load-balance", "upstream-hash-by-subset"], Ignored, "requests are balanced over all pods").with_disabling_values(&["round_robin", "false"]),
    row(&["service-upstream"], Ignored, "requests go to the pods instead of the cluster IP").with_disabling_values(&["false"]),
    row(&["mirror-target"], Ignored, "use an HTTPRoute with a RequestMirror filter"),
    row(&["ssl-ciphers", "proxy-ssl-ciphers", "proxy-ssl-protocols"], Ignored, "Weir's TLS versions and cipher suites apply"),
    row(&["enable-access-log"], Ignored, "`access_log` applies to all routes").with_disabling_values(&["true"]),
    row(&["enable-opentelemetry"], Ignored, "`tracing` applies to all routes"),
    row(&["stream-snippet"], Ignored, "TCP and UDP are not proxied"),

    row(&["client-body-buffer-size", "proxy-buffer-size", "proxy-buffering", "proxy-buffers-number", "proxy-busy-buffers-size",
          "proxy-max-temp-file-size", "proxy-request-buffering"], NoEffect, "bodies are streamed"),
    row(&["auth-keepalive", "auth-keepalive-requests", "auth-keepalive-share-vars", "auth-keepalive-timeout", "proxy-http-version"],
        NoEffect, "connections are pooled"),
    row(&["auth-always-set-cookie", "preserve-trailing-slash", "proxy-ssl-server-name", "session-cookie-change-on-failure"], NoEffect, "always on"),
    row(&["enable-rewrite-log", "http2-push-preload", "ssl-prefer-server-ciphers"], NoEffect, "specific to nginx"),
    row(&["affinity-canary-behavior", "auth-tls-error-page", "auth-tls-pass-certificate-to-upstream",
          "auth-tls-verify-client", "auth-tls-verify-depth", "disable-proxy-intercept-errors", "fastcgi-index", "fastcgi-params-configmap",
          "mirror-host", "mirror-request-body", "modsecurity-transaction-id", "opentelemetry-operation-name", "opentelemetry-trust-incoming-span",
          "proxy-ssl-verify-depth", "upstream-hash-by-subset-size"],
        NoEffect, "options of features that are reported above"),
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn format_markdown_row(row: &AnnotationGroup) -> String {
        let names: Vec<_> = row.names.iter().map(|name| format!("`{name}`")).collect();
        let result = match row.handling {
            Supported(_) => "Supported",
            NoEffect => "No effect",
            Ignored | UnenforcedLimit => "Ignored, with an Event",
            FailClosed(AccessScope::Ingress) => "Closes the Ingress",
            FailClosed(AccessScope::Host) => "Closes the host",
            Snippet(AccessScope::Ingress) => "[Applied, ignored or closes](#snippets) the Ingress",
            Snippet(AccessScope::Host) => "[Applied, ignored or closes](#snippets) the host",
        };
        format!("| {} | {result} | {} |\n", names.join(", "), row.note)
    }

    #[test]
    fn the_manual_has_the_annotation_table() {
        let rows: String = ANNOTATION_GROUPS.iter().map(format_markdown_row).collect();
        let table = format!("| Annotations | Result | Notes |\n|---|---|---|\n{rows}");
        crate::tests::assert_docs_table(
            "from-ingress-nginx.md",
            "src/kubernetes/ingress/nginx/table.rs",
            &table,
        );
    }

    /// The source of ingress-nginx 1.15 defines 136 annotations and two aliases.
    #[test]
    fn each_annotation_has_one_row() {
        let names: Vec<_> = ANNOTATION_GROUPS.iter().flat_map(|row| row.names).collect();
        assert_eq!((names.len(), BTreeSet::from_iter(&names).len()), (138, 138));
    }
}
