//! Describes the upstream for a Service port: its connection settings and its generated name.

use weir_config::document::Item;

use super::kong_annotations::ServiceSettings;
use super::retry::RetryPolicy;
use super::tls_policy::BackendTls;
use crate::resources::{Certificate, Kind, Name, origin, with_hash};

/// A Service port with its connection settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Upstream {
    pub(crate) service: Name,
    pub(crate) port: u16,
    /// The DNS name of an `ExternalName` Service, which has no pods.
    pub(crate) external_name: Option<String>,
    pub(crate) is_http2: bool,
    pub(crate) tls: Option<BackendTls>,
    /// The settings from Kong's annotations on the Service.
    pub(crate) kong_settings: Option<Box<ServiceSettings>>,
    pub(crate) options: UpstreamOptions,
    /// The TLS settings that apply only to requests from an HTTPS listener.
    pub(crate) listener_tls: Option<Box<BackendTls>>,
}

/// Upstream settings from the annotations of an Ingress, a route rule or a Gateway. Each combination is a separate upstream.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UpstreamOptions {
    /// A label for the TLS settings, if they differ from the Service's. It becomes part of the upstream's name.
    pub(crate) tls_label: Option<String>,
    pub(crate) connect_timeout_secs: Option<u32>,
    pub(crate) idle_timeout_secs: Option<u32>,
    /// The key of `balance: hash:KEY`.
    pub(crate) hash_by: Option<String>,
    pub(crate) retry: Option<Box<RetryPolicy>>,
    /// The Gateway whose client certificate is presented. Gateways must not share such connections.
    pub(crate) client_cert_gateway: Option<Name>,
}

impl UpstreamOptions {
    /// Returns the suffix of the upstream's name; empty for the defaults.
    fn name_suffix(&self) -> String {
        let (hash_key, gateway) = (self.hash_by.as_ref(), self.client_cert_gateway.as_ref());
        let parts = [
            self.tls_label.as_ref().map(|transport| format!("_{transport}")),
            self.connect_timeout_secs.map(|secs| format!("_connect{secs}")),
            self.idle_timeout_secs.map(|secs| format!("_idle{secs}")),
            hash_key.map(|key| format!("_hash-{}", key.replace(':', "-"))),
            self.retry.as_ref().map(|retry| format!("_{}", retry.label())),
            gateway.map(|gateway| format!("_{}", with_hash("client", &gateway.to_string()))),
        ];
        parts.into_iter().flatten().collect()
    }

    fn apply_to(&self, upstream: &mut Item) {
        for (key, seconds) in [
            ("connect_timeout", self.connect_timeout_secs),
            ("idle_timeout", self.idle_timeout_secs),
        ] {
            if let Some(seconds) = seconds {
                upstream.set(key, format!("{seconds}s"));
            }
        }
        if let Some(retry) = &self.retry {
            upstream.put("retries", retry.to_item(upstream.origin()));
        }
        if let Some(key) = &self.hash_by {
            upstream.set("balance", format!("hash:{key}"));
        }
    }
}

impl Upstream {
    /// Returns the upstream's name. Kubernetes names have no underscores, so it is unambiguous.
    pub(crate) fn name(&self) -> String {
        let protocol = if self.is_http2 { "_h2" } else { "" };
        format!("{}{protocol}{}", self.counter_key(), self.options.name_suffix())
    }

    /// Returns the rate limit counter key of this upstream, for rules with `by: upstream`. The key does not depend on
    /// connection settings.
    pub(crate) fn counter_key(&self) -> String {
        format!("{}_{}_{}", self.service.namespace, self.service.name, self.port)
    }

    /// Replaces the Service's TLS settings with `tls`. This renames the upstream, so that other routes to the Service are
    /// unaffected.
    pub(crate) fn override_tls(&mut self, tls: BackendTls) {
        if self.tls.as_ref() == Some(&tls) {
            return;
        }
        let client = tls.client_cert.as_ref().map(|client| &client.chain_pem);
        let describe = || format!("{} {:?} {client:?}", tls.server_name, tls.ca_bundle);
        self.options.tls_label = Some(match tls == BackendTls::insecure(&self.service) {
            true => "tls".to_owned(),
            false => with_hash("tls", &describe()),
        });
        self.tls = Some(tls);
    }

    /// Whether the upstream uses TLS without a client certificate.
    pub(crate) fn lacks_client_certificate(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.client_cert.is_none())
    }

    /// Sets the client `certificate` of `gateway` on the upstream, if the upstream uses TLS and has no client certificate yet.
    pub(crate) fn set_client_cert(&mut self, certificate: &Certificate, gateway: &Name) {
        if let Some(tls) = self.tls.as_mut().filter(|tls| tls.client_cert.is_none()) {
            tls.client_cert = Some(certificate.clone());
            self.options.client_cert_gateway = Some(gateway.clone());
        }
    }

    /// Converts the upstream to an element of `upstreams`.
    pub(crate) fn to_item(&self) -> Item {
        let origin = origin(Kind::Service, &self.service);
        let mut item = Item::section(&origin);
        item.set("name", self.name());
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let target = match &self.external_name {
            Some(host) => format!("{scheme}://{host}:{}", self.port),
            None => target(&self.service, self.port),
        };
        item.put("targets", Item::texts(&origin, [target]));
        if self.is_http2 {
            item.set("protocol", "h2");
        }
        if let Some(tls) = &self.tls {
            let mut tls = tls.clone();
            if let Some(host) = &self.external_name
                && tls.server_name == BackendTls::default_server_name(&self.service)
            {
                tls.server_name.clone_from(host);
            }
            item.put("tls", tls.to_item(&origin));
        }
        if let Some(settings) = &self.kong_settings {
            settings.apply_to(&mut item);
        }
        self.options.apply_to(&mut item);
        item
    }
}

/// Returns the `NAMESPACE_NAME` of the Service from an [`Upstream::name`].
pub(crate) fn service_key(upstream: &str) -> &str {
    let separator = upstream.match_indices('_').nth(1);
    separator.map_or(upstream, |(end, _)| &upstream[..end])
}

/// Formats the configuration's target for a Service port. Its addresses come from [`super::endpoints_with`].
pub(crate) fn target(service: &Name, port: u16) -> String {
    format!("service:{service}:{port}")
}

/// Parses a Service name and port from the format of [`target`].
pub(crate) fn parse_target(text: &str) -> Option<(Name, u16)> {
    let (namespace, rest) = text.strip_prefix("service:")?.split_once('/')?;
    let (name, port) = rest.split_once(':')?;
    Some((Name::new(namespace, name), port.parse().ok()?))
}
