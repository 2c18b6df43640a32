//! Source address lists and `auth-url`.

use super::{Annotations, PREFIX, snippet};
use crate::backend::tls_policy::BackendTls;
use crate::backend::upstream::{Backends, Tuning, Upstream};
use crate::gateway_api::filters::unsupported;
use crate::ingress::settings::annotations::Ways;
use crate::report::conditions::Problem;
use crate::resources::hostname::Hostname;
use crate::resources::objects::{Kind, Name, Objects};
use crate::resources::parse::{Reference, listed};
use crate::resources::spec::route::BackendRef;
use crate::validation::enforcement::has_all_addresses;
use weir_settings::config::Origin;
use weir_settings::document::Item;

/// nginx variables in `auth-signin` and their placeholders, longest first.
const VARIABLES: [(&str, &str); 8] = [
    ("$escaped_request_uri", "{uri}"),
    ("$pass_access_scheme", "{scheme}"),
    ("$best_http_host", "{host}"),
    ("$request_method", "{method}"),
    ("$request_uri", "{uri}"),
    ("$http_host", "{host}"),
    ("$scheme", "{scheme}"),
    ("$host", "{host}"),
];

/// The headers of every subrequest, with the nginx variables that have the same value.
const SUBREQUEST_HEADERS: [(&str, &[&str]); 10] = [
    ("x-auth-request-redirect", &["$request_uri"]),
    ("x-forwarded-for", &["$remote_addr", "$proxy_add_x_forwarded_for"]),
    ("x-forwarded-host", &["$best_http_host", "$host", "$http_host"]),
    ("x-forwarded-method", &["$request_method"]),
    ("x-forwarded-proto", &["$pass_access_scheme", "$scheme"]),
    ("x-forwarded-uri", &["$request_uri"]),
    ("x-original-method", &["$request_method"]),
    ("x-original-uri", &["$request_uri"]),
    (
        "x-original-url",
        &["$scheme://$host$request_uri", "$scheme://$http_host$request_uri"],
    ),
    ("x-real-ip", &["$remote_addr"]),
];

/// Whether an `auth-snippet` only sets headers that Weir sends anyway, as those of authentik and Authelia do, or tunes buffers.
pub(crate) fn is_redundant_snippet(text: &str) -> bool {
    let is_redundant = |directive: &snippet::Directive| match directive.words()[..] {
        ["proxy_set_header", name, value] => SUBREQUEST_HEADERS
            .iter()
            .any(|(known, values)| known.eq_ignore_ascii_case(name) && values.contains(&value)),
        [name, ..] => name.starts_with("proxy_buffer") || name == "proxy_busy_buffers_size",
        [] => false,
    };
    snippet::parse(text).is_some_and(|directives| directives.iter().all(is_redundant))
}

/// Whether the Ingress adds an access rule, or lifts one of the ConfigMap.
pub(crate) fn has_own_rules(annotations: &Annotations<'_>) -> bool {
    let global = |key| annotations.defaults?.get(key);
    let restricts = |list: &str| !has_all_addresses(listed(list));
    let allowed = annotations
        .own("allowlist-source-range")
        .or(annotations.own("whitelist-source-range"));
    ["auth-type", "auth-url", "denylist-source-range"]
        .iter()
        .any(|name| annotations.own(name).is_some())
        || allowed
            .is_some_and(|list| restricts(list) || global("whitelist-source-range").is_some_and(restricts))
        || (annotations.flag("enable-global-auth") == Some(false) && global("global-auth-url").is_some())
}

pub(crate) fn addresses(annotations: &Annotations<'_>, ways: &mut Ways) {
    let allowed = annotations
        .own("allowlist-source-range")
        .or(annotations.get("whitelist-source-range"));
    let blocked = annotations
        .defaults
        .and_then(|defaults| defaults.get("block-cidrs"));
    let denied = annotations
        .get("denylist-source-range")
        .filter(|list| Some(*list) != blocked);
    let mut item = Item::section(annotations.origin);
    for (key, lists) in [("allow", [allowed, None]), ("deny", [denied, blocked])] {
        let networks = Item::texts(annotations.origin, lists.into_iter().flatten().flat_map(listed));
        if !networks.is_empty() {
            item.put(key, networks);
        } else if lists != [None, None] {
            return ways.close_because("a source range list has no address");
        }
    }
    ways.always.push(("ip_restriction", item));
}

/// The target of `auth-url`, and the settings of its subrequest.
pub(crate) struct AuthService {
    is_secure: bool,
    /// May be `$host`.
    host: String,
    port: u16,
    /// The `external_auth` section without `upstream`.
    pub(crate) settings: Item,
}

pub(crate) fn external_auth(annotations: &Annotations<'_>, ways: &mut Ways) {
    let is_global = annotations.own("auth-url").is_none();
    let get = |name: &str| match is_global {
        true => annotations.defaults?.get(&format!("global-{name}")),
        false => annotations.own(name),
    };
    if is_global && annotations.flag("enable-global-auth") == Some(false) {
        return;
    }
    let Some(url) = get("auth-url") else { return };
    // An Ingress of another class must not be able to make Weir call other namespaces or hosts.
    if annotations.defaults.is_none() {
        return ways.close_because(&format!(
            "`{PREFIX}auth-url` is supported only for Ingresses of ingress-nginx"
        ));
    }
    if annotations
        .own("auth-snippet")
        .is_some_and(|text| !is_redundant_snippet(text))
    {
        return ways.close_because(&format!(
            "`{PREFIX}auth-snippet` is not supported and may restrict access (it can only set headers that Weir sends anyway; \
             pass other values in the query of `auth-url`)"
        ));
    }
    let Some(mut service) = AuthService::parse(url, annotations.origin) else {
        return ways
            .close_because("`auth-url` must be an HTTP URL whose only variable is `$host`, as its host");
    };
    if let Some(method) = get("auth-method") {
        service.settings.set("method", method);
    }
    if let Some(names) = get("auth-response-headers") {
        service
            .settings
            .put("copy_headers", Item::texts(annotations.origin, listed(names)));
    }
    if let Some(url) = get("auth-signin") {
        service.settings.set(
            "sign_in",
            sign_in(url, get("auth-signin-redirect-param").unwrap_or("rd")),
        );
    }
    ways.auth = Some(service);
}

/// Adds the original URL as `parameter`, unless `url` already has that.
fn sign_in(url: &str, parameter: &str) -> String {
    let url = VARIABLES
        .iter()
        .fold(url.to_owned(), |url, (variable, placeholder)| {
            url.replace(variable, placeholder)
        });
    let Some((_, query)) = url.split_once('?') else {
        return format!("{url}?{parameter}={{scheme}}://{{host}}{{uri}}");
    };
    match query
        .split('&')
        .any(|pair| pair.split('=').next() == Some(parameter))
    {
        true => url,
        false => format!("{url}&{parameter}={{scheme}}://{{host}}{{uri}}"),
    }
}

impl AuthService {
    fn parse(url: &str, origin: &Origin) -> Option<Self> {
        let (is_secure, rest) = match url.split_once("://")? {
            ("http", rest) => (false, rest),
            ("https", rest) => (true, rest),
            _ => return None,
        };
        let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let (host, port) = match authority.split_once(':') {
            Some((host, port)) => (host, port.parse().ok()?),
            None => (authority, if is_secure { 443 } else { 80 }),
        };
        let mut settings = Item::section(origin);
        settings.set("path", format!("/{}", path.strip_prefix('/').unwrap_or(path)));
        (!path.contains('$')).then(|| Self {
            is_secure,
            host: host.trim_end_matches('.').replace("$http_host", "$host"),
            port,
            settings,
        })
    }

    /// The Service port that the URL names as `NAME.NAMESPACE.svc…`, or as `NAME.NAMESPACE` if that Service exists.
    pub(crate) fn service(&self, objects: &Objects) -> Option<(Name, u16)> {
        let mut labels = self.host.split('.');
        let (name, namespace) = (labels.next()?, labels.next()?);
        let service = Name::new(namespace, name);
        let is_service = match labels.next() {
            Some(label) => label == "svc",
            None => objects.get(Kind::Service, &service).is_some(),
        };
        is_service.then_some((service, self.port))
    }

    /// The host and path of the URL, for a request to `host`.
    pub(crate) fn endpoint(&self, host: &str) -> (String, &str) {
        let path = self
            .settings
            .get("path")
            .and_then(Item::as_text)
            .unwrap_or_default();
        (
            self.host.replace("$host", host),
            path.split('?').next().unwrap_or(path),
        )
    }

    /// The path of the sign-in page, if that is on `host`.
    pub(crate) fn sign_in_path(&self, host: &str) -> Option<&str> {
        let url = self.settings.get("sign_in")?.as_text()?.split('?').next()?;
        let Some((_, rest)) = url.split_once("://") else {
            return Some(url);
        };
        let (authority, path) = rest.split_at(rest.find('/')?);
        (authority == "{host}" || authority == host).then_some(path)
    }

    /// Resolves the URL for a path of `host`, in an Ingress of `namespace`.
    pub(crate) fn upstream(
        &self,
        host: &str,
        namespace: &str,
        backends: Backends<'_>,
    ) -> Result<Upstream, Problem> {
        if let Some((service, port)) = self.service(backends.keychain.objects) {
            let reference = BackendRef {
                backend: Reference {
                    name: service.name.clone(),
                    ..Reference::default()
                },
                port: Some(port),
                weight: None,
                filters: Vec::new(),
            };
            let backends = Backends {
                expects_tls: self.is_secure,
                ignores_protocol_hints: true,
                ..backends
            };
            // ingress-nginx needs no ReferenceGrant for a Service in another namespace.
            let mut upstream = backends.upstream(&reference, (Kind::Ingress, &service.namespace))?;
            if self.is_secure && upstream.tls.is_none() {
                upstream.secure(BackendTls::with_anybody(&service));
            }
            return Ok(upstream);
        }
        let host = self.host.replace("$host", host);
        let Some(Hostname::Exact(host)) = Hostname::read(&host).filter(|_| host.contains('.')) else {
            return Err(unsupported(
                "`auth-url` must name a Service or a fully qualified host",
            ));
        };
        // Certificate verification keeps the subrequest away from internal endpoints, such as a metadata service.
        if !self.is_secure && !backends.allows_external_names {
            return Err(unsupported(
                "`auth-url` outside the cluster requires HTTPS, or `kubernetes.external_names: true`",
            ));
        }
        Ok(Upstream {
            service: Name::new(namespace, &*host),
            port: self.port,
            is_http2: false,
            tls: self.is_secure.then(|| BackendTls {
                server_name: host.clone(),
                authorities: None,
                believes_anybody: false,
                client: None,
            }),
            external_name: Some(host),
            kong: None,
            tuning: Tuning {
                transport: (self.is_secure != (self.port == 443))
                    .then(|| if self.is_secure { "tls" } else { "plain" }.to_owned()),
                ..Tuning::default()
            },
            listener_tls: None,
        })
    }
}
