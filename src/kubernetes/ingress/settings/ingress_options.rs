//! All settings that annotations add to one Ingress.

use weir_config::document::Item;

use super::canary::Canary;
use super::external_auth::AuthService;
use super::headers::{HeaderChanges, NginxVariableValues};
use super::proxy_tls::ProxyTls;
use super::session_cookie::SessionCookie;
use super::snippet_routes::SnippetRoutes;
use crate::backend::{Upstream, UpstreamOptions};
use crate::kong::Restriction;
use crate::resources::spec::ingress::IngressPath;
use crate::resources::{CertificateLoader, Hostname, Name, Problem};
use crate::validation::{is_enforcing, restricts_client_ips};

/// The settings that the annotations of an Ingress add to its `spec`.
#[derive(Default)]
pub(crate) struct IngressOptions {
    /// The status of the redirect to HTTPS; `None` disables it.
    pub(crate) https_redirect_status: Option<u16>,
    /// Whether the redirect to HTTPS applies even to hosts without a certificate.
    pub(crate) is_https_forced: bool,
    /// Whether the Ingress has Kong's class, whose wildcards and default backend differ from the specification.
    pub(crate) is_kong_class: bool,
    /// Whether the Ingress is taken over from ingress-nginx, whose defaults then apply.
    pub(crate) is_nginx_class: bool,
    /// The `Strict-Transport-Security` value for hosts with TLS.
    pub(crate) hsts_header_value: Option<String>,
    pub(crate) external_auth: Option<AuthService>,
    /// The `basic_auth` section, and the Secret that its users come from.
    pub(crate) basic_auth: Option<Item>,
    pub(crate) htpasswd_secret: Option<Name>,
    /// Whether the Ingress requests TLS passthrough for its hosts.
    pub(crate) is_passthrough: bool,
    pub(crate) session_cookie: Option<SessionCookie>,
    pub(crate) request_headers: HeaderChanges,
    pub(crate) response_headers: HeaderChanges,
    /// The `Host` header that is sent to the backend.
    pub(crate) upstream_host: Option<String>,
    /// The `X-Forwarded-Prefix` of rewritten requests.
    pub(crate) forwarded_prefix: Option<String>,
    /// Whether the `www.` or non-`www.` variant of each host redirects to that host.
    pub(crate) redirects_www: bool,
    /// Set if the Ingress is a canary of another one.
    pub(crate) canary: Option<Canary>,
    /// Whether the paths are regular expressions.
    pub(crate) uses_regex: bool,
    /// The redirect that is returned instead of forwarding to the backend.
    pub(crate) redirect: Option<Item>,
    /// The redirect for requests to `/`.
    pub(crate) app_root_redirect: Option<Item>,
    /// The rewritten path that is sent upstream, in which `$1` is the first capture group.
    pub(crate) rewrite_target: Option<String>,
    /// The rewritten path from nginx's `rewrite-target`. An Ingress path that equals this value is not rewritten.
    pub(crate) nginx_rewrite_target: Option<String>,
    /// Whether the matched part of the path is removed before forwarding.
    pub(crate) strips_path: bool,
    /// The prefix that marks a path as a regular expression, if it is not `/~`.
    pub(crate) regex_prefix: Option<String>,
    /// Additional hosts that serve the same paths.
    pub(crate) host_aliases: Vec<Hostname>,
    /// Proxy route settings for all requests. `forwarding_settings` holds the settings for forwarded requests only.
    pub(crate) common_settings: Vec<(&'static str, Item)>,
    pub(crate) forwarding_settings: Vec<(&'static str, Item)>,
    /// Whether the backend uses HTTP/2.
    pub(crate) is_backend_http2: bool,
    pub(crate) is_backend_tls: bool,
    /// Whether the backend is called over TLS when the client connected over TLS.
    pub(crate) backend_follows_client_scheme: bool,
    pub(crate) proxy_tls: ProxyTls,
    /// The `rewrite` and `location` directives of the snippets.
    pub(crate) snippet_routes: SnippetRoutes,
    /// Whether the Ingress has an access rule that does not come from the ConfigMap, or overrides one that does.
    pub(crate) has_own_access_rules: bool,
    /// The restriction by the Kong plugins and `RoutePolicy` objects of the Ingress.
    pub(crate) restriction: Restriction,
    pub(crate) upstream_options: UpstreamOptions,
    /// Rate limit rules, each with the suffix of its name.
    pub(crate) rate_limit_rules: Vec<(&'static str, Item)>,
    /// The reason for rejecting all requests: an access control that Weir cannot enforce.
    pub(crate) fail_closed_reason: Option<String>,
    /// The name of an annotation that Weir cannot enforce, if it makes all Ingresses with the same host reject requests.
    pub(crate) host_fail_closed_annotation: Option<String>,
    /// Messages about unsupported annotations.
    pub(crate) warnings: Vec<String>,
    /// Informational messages that do not indicate a difference from the previous controller.
    pub(crate) advisories: Vec<String>,
    /// Messages about limits and access rules that are not enforced as written.
    pub(crate) unenforced: Vec<String>,
}

impl IngressOptions {
    /// Makes the Ingress reject all requests with 503, and reports `reason`.
    pub(crate) fn fail_closed(&mut self, reason: &str) {
        let text = format!("{reason}; requests are rejected with 503");
        self.unenforced.push(text.clone());
        self.fail_closed_reason.get_or_insert(text);
    }

    /// Reports that `annotation` is ignored.
    pub(crate) fn warn_unsupported(&mut self, annotation: &str, effect: &str) {
        self.warnings
            .push(format!("`{annotation}` is not supported; {effect}"));
    }

    /// Reports a limit that is not enforced.
    pub(crate) fn warn_unenforced(&mut self, annotation: &str, remedy: &str) {
        self.unenforced
            .push(format!("`{annotation}` is not enforced; {remedy}"));
    }

    /// Whether the Ingress has an access control, or rejects all requests because one cannot be enforced.
    pub(crate) fn has_access_control(&self) -> bool {
        self.authenticates() || self.restricts_client_ips()
    }

    /// Whether the Ingress authenticates requests, or rejects all requests because an access control cannot be enforced.
    pub(crate) fn authenticates(&self) -> bool {
        self.fail_closed_reason.is_some() || self.external_auth.is_some() || self.basic_auth.is_some()
    }

    pub(crate) fn restricts_client_ips(&self) -> bool {
        let mut sections = self.common_settings.iter();
        sections.any(|(key, section)| *key == "ip_restriction" && restricts_client_ips(section))
    }

    /// Whether the Ingress has a rate limit that can reject a request.
    pub(crate) fn is_rate_limited(&self) -> bool {
        self.rate_limit_rules.iter().any(|(_, rule)| is_enforcing(rule))
    }

    /// Returns the `rewrite-target` that applies to `path`.
    pub(crate) fn rewrite_target_for(&self, path: &IngressPath) -> Option<&str> {
        let written = if path.path.is_empty() { "/" } else { &path.path };
        let target = self.nginx_rewrite_target.as_deref();
        target.filter(|target| *target != written)
    }

    /// Adds the protocol and the connection settings to an upstream, for requests to `host`.
    pub(crate) fn configure_upstream(
        &self,
        mut upstream: Upstream,
        (host, variables): (&str, NginxVariableValues<'_>),
        keychain: CertificateLoader<'_>,
    ) -> Result<Upstream, Problem> {
        upstream.is_http2 |= self.is_backend_http2;
        upstream.options = UpstreamOptions {
            tls_label: upstream.options.tls_label.take(),
            ..self.upstream_options.clone()
        };
        if self.uses_backend_tls() {
            upstream.override_tls(self.proxy_tls.resolve(&upstream, (host, variables), keychain)?);
        } else if self.backend_follows_client_scheme {
            let tls = self.proxy_tls.resolve(&upstream, (host, variables), keychain)?;
            upstream.listener_tls = Some(Box::new(tls));
        }
        Ok(upstream)
    }

    /// Whether the backend is always called over TLS. With TLS passthrough, plain HTTP requests are also forwarded over TLS.
    pub(crate) fn uses_backend_tls(&self) -> bool {
        self.is_backend_tls || self.is_passthrough
    }
}
