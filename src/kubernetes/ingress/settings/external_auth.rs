//! The external authentication service of `auth-url`, and its upstream.

use weir_config::Origin;
use weir_config::document::Item;

use crate::backend::{BackendResolver, BackendTls, Upstream, UpstreamOptions};
use crate::document::text_at;
use crate::resources::spec::route::BackendRef;
use crate::resources::{Hostname, Kind, Name, Objects, Problem, unsupported};

/// The target of `auth-url`, and the settings of its subrequest.
pub(crate) struct AuthService {
    is_https: bool,
    /// The host of the URL, which may be the variable `$host`.
    host: String,
    port: u16,
    /// The `external_auth` section without `upstream`.
    pub(crate) settings: Item,
}

impl AuthService {
    pub(crate) fn parse(url: &str, origin: &Origin) -> Option<Self> {
        let (is_https, rest) = match url.split_once("://")? {
            ("http", rest) => (false, rest),
            ("https", rest) => (true, rest),
            _ => return None,
        };
        let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let (host, port) = match authority.split_once(':') {
            Some((host, port)) => (host, port.parse().ok()?),
            None => (authority, if is_https { 443 } else { 80 }),
        };
        let mut settings = Item::section(origin);
        settings.set("path", format!("/{}", path.strip_prefix('/').unwrap_or(path)));
        (!path.contains('$')).then(|| Self {
            is_https,
            host: host.trim_end_matches('.').replace("$http_host", "$host"),
            port,
            settings,
        })
    }

    /// Returns the Service and port if the URL's host is `NAME.NAMESPACE.svc…`, or is `NAME.NAMESPACE` and that Service exists.
    pub(crate) fn kubernetes_service_and_port(&self, objects: &Objects) -> Option<(Name, u16)> {
        let mut labels = self.host.split('.');
        let (name, namespace) = (labels.next()?, labels.next()?);
        let service = Name::new(namespace, name);
        let is_service = match labels.next() {
            Some(label) => label == "svc",
            None => objects.get(Kind::Service, &service).is_some(),
        };
        is_service.then_some((service, self.port))
    }

    /// Returns the host and path of the URL, for a request to `host`.
    pub(crate) fn url_host_and_path(&self, host: &str) -> (String, &str) {
        let path = text_at(&self.settings, "path").unwrap_or_default();
        let path = path.split('?').next().unwrap_or(path);
        (self.host.replace("$host", host), path)
    }

    /// Returns the path of the sign-in page, if the page is on `host`.
    pub(crate) fn sign_in_path(&self, host: &str) -> Option<&str> {
        let url = self.settings.get("sign_in")?.as_text()?.split('?').next()?;
        let Some((_, rest)) = url.split_once("://") else {
            return Some(url);
        };
        let (authority, path) = rest.split_at(rest.find('/')?);
        (authority == "{host}" || authority == host).then_some(path)
    }

    /// Resolves the URL to an upstream, for requests to `host` in an Ingress of `namespace`.
    pub(crate) fn upstream(
        &self,
        host: &str,
        namespace: &str,
        backends: BackendResolver<'_>,
    ) -> Result<Upstream, Problem> {
        if let Some((service, port)) = self.kubernetes_service_and_port(backends.keychain.objects) {
            let reference = BackendRef::for_service(&service.name, Some(port));
            let backends = BackendResolver {
                expects_tls: self.is_https,
                ignores_protocol_hints: true,
                ..backends
            };
            // ingress-nginx needs no ReferenceGrant for a Service in another namespace.
            let mut upstream = backends.resolve_upstream(&reference, (Kind::Ingress, &service.namespace))?;
            if self.is_https && upstream.tls.is_none() {
                upstream.override_tls(BackendTls::insecure(&service));
            }
            return Ok(upstream);
        }
        let host = self.host.replace("$host", host);
        let Some(Hostname::Exact(host)) = Hostname::parse(&host).filter(|_| host.contains('.')) else {
            let message = "`auth-url` must name a Service or a fully qualified host";
            return Err(unsupported(message));
        };
        // Certificate verification keeps the subrequest away from internal endpoints, such as a metadata service.
        if !self.is_https && !backends.allows_external_names {
            let message =
                "`auth-url` outside the cluster requires HTTPS, or `kubernetes.external_names: true`";
            return Err(unsupported(message));
        }
        Ok(Upstream {
            service: Name::new(namespace, &*host),
            port: self.port,
            tls: self.is_https.then(|| BackendTls::verified(host.clone(), None)),
            external_name: Some(host),

            options: UpstreamOptions {
                tls_label: (self.is_https != (self.port == 443))
                    .then(|| if self.is_https { "tls" } else { "plain" }.to_owned()),
                ..UpstreamOptions::default()
            },
            ..Upstream::default()
        })
    }
}
