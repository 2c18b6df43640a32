//! Translates Service ports into upstreams.

use std::net::Ipv4Addr;

use super::kong_annotations::ServiceSettings;
use super::tls_policy::{BackendTls, Policies};
use crate::gateway_api::services::hashed;
use crate::report::conditions::Problem;
use crate::resources::certificates::{Certificate, Keychain};
use crate::resources::hostname::Hostname;
use crate::resources::objects::{Kind, Name, origin};
use crate::resources::spec::core::{Service, ServicePort};
use crate::resources::spec::route::BackendRef;
use weir_settings::document::Item;

/// A Service port with its connection settings.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Upstream {
    pub(crate) service: Name,
    pub(crate) port: u16,
    /// The DNS name of an `ExternalName` Service, which has no pods.
    pub(crate) external_name: Option<String>,
    pub(crate) is_http2: bool,
    pub(crate) tls: Option<BackendTls>,
    /// From Kong's annotations on the Service.
    pub(crate) kong: Option<Box<ServiceSettings>>,
    pub(crate) tuning: Tuning,
    /// The TLS settings that apply only to requests from an HTTPS listener.
    pub(crate) listener_tls: Option<Box<BackendTls>>,
}

/// Upstream settings from the annotations of an Ingress, or from a Gateway. Each combination is a separate upstream.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Tuning {
    /// Names the use of TLS, if that is not the Service's own.
    pub(crate) transport: Option<String>,
    pub(crate) connect_seconds: Option<u32>,
    pub(crate) idle_seconds: Option<u32>,
    /// The key of `balance: hash:KEY`.
    pub(crate) hash_by: Option<String>,
    /// The Gateway whose client certificate is presented. Gateways must not share such connections.
    pub(crate) gateway: Option<Name>,
}

impl Tuning {
    /// The end of the upstream's name; empty for the defaults.
    fn suffix(&self) -> String {
        let parts = [
            self.transport.as_ref().map(|transport| format!("_{transport}")),
            self.connect_seconds.map(|seconds| format!("_connect{seconds}")),
            self.idle_seconds.map(|seconds| format!("_idle{seconds}")),
            self.hash_by
                .as_ref()
                .map(|key| format!("_hash-{}", key.replace(':', "-"))),
            self.gateway
                .as_ref()
                .map(|gateway| format!("_{}", hashed("client", &gateway.to_string()))),
        ];
        parts.into_iter().flatten().collect()
    }

    fn put_into(&self, upstream: &mut Item) {
        for (key, seconds) in [
            ("connect_timeout", self.connect_seconds),
            ("idle_timeout", self.idle_seconds),
        ] {
            if let Some(seconds) = seconds {
                upstream.set(key, format!("{seconds}s"));
            }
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
        format!("{}{protocol}{}", self.counter_key(), self.tuning.suffix())
    }

    /// Its key for `by: upstream`, which does not depend on connection settings.
    pub(crate) fn counter_key(&self) -> String {
        format!("{}_{}_{}", self.service.namespace, self.service.name, self.port)
    }

    /// Uses `tls` instead of the settings of the Service. That takes another name, or other routes to the Service would change too.
    pub(crate) fn secure(&mut self, tls: BackendTls) {
        if self.tls.as_ref() == Some(&tls) {
            return;
        }
        let client = tls.client.as_ref().map(|client| &client.cert);
        self.tuning.transport = Some(match tls == BackendTls::with_anybody(&self.service) {
            true => "tls".to_owned(),
            false => hashed(
                "tls",
                &format!("{} {:?} {client:?}", tls.server_name, tls.authorities),
            ),
        });
        self.tls = Some(tls);
    }

    /// Whether it uses TLS, and the Service specifies no client certificate.
    pub(crate) fn lacks_client_certificate(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.client.is_none())
    }

    /// Presents the client `certificate` of `gateway`, if it lacks one.
    pub(crate) fn present(&mut self, certificate: &Certificate, gateway: &Name) {
        if let Some(tls) = self.tls.as_mut().filter(|tls| tls.client.is_none()) {
            tls.client = Some(certificate.clone());
            self.tuning.gateway = Some(gateway.clone());
        }
    }

    /// As an element of `upstreams`.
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
            if let Some(host) = self
                .external_name
                .as_ref()
                .filter(|_| tls.server_name == BackendTls::default_server_name(&self.service))
            {
                tls.server_name.clone_from(host);
            }
            item.put("tls", tls.to_item(&origin));
        }
        if let Some(settings) = &self.kong {
            settings.put_into(&mut item);
        }
        self.tuning.put_into(&mut item);
        item
    }
}

/// The Service of the upstream with this [`Upstream::name`], as `NAMESPACE_NAME`.
pub(crate) fn service_of(upstream: &str) -> &str {
    upstream
        .match_indices('_')
        .nth(1)
        .map_or(upstream, |(end, _)| &upstream[..end])
}

/// How the configuration names a port of a Service, whose addresses come from [`super::endpoints::endpoints()`].
pub(crate) fn target(service: &Name, port: u16) -> String {
    format!("service:{service}:{port}")
}

/// The inverse of [`target`].
pub(crate) fn parse_target(text: &str) -> Option<(Name, u16)> {
    let (namespace, rest) = text.strip_prefix("service:")?.split_once('/')?;
    let (name, port) = rest.split_once(':')?;
    Some((Name::new(namespace, name), port.parse().ok()?))
}

/// Resolves the backend references of routes.
#[derive(Clone, Copy)]
pub(crate) struct Backends<'o> {
    pub(crate) keychain: Keychain<'o>,
    pub(crate) policies: &'o Policies<'o>,
    pub(crate) allows_external_names: bool,
    /// The caller uses TLS even without a BackendTLSPolicy.
    pub(crate) expects_tls: bool,
    /// Like ingress-nginx, the caller chooses the protocol, whatever `appProtocol` or Kong's annotations say.
    pub(crate) ignores_protocol_hints: bool,
}

impl Backends<'_> {
    /// The upstream that a route of the kind `from` in `namespace` refers to.
    pub(crate) fn upstream(
        self,
        reference: &BackendRef,
        (from, namespace): (Kind, &str),
    ) -> Result<Upstream, Problem> {
        let name = reference.backend.target(namespace);
        let kind = reference.backend.kind.as_deref().unwrap_or("Service");
        if !reference.backend.group.is_empty() || kind != "Service" {
            let group = &reference.backend.group;
            let message =
                format!("backend `{name}` has kind {kind} in group `{group}`; only Services are supported");
            return Err(Problem::new("InvalidKind", message));
        }
        if !self
            .keychain
            .grants
            .permit((from, namespace), Kind::Service, &name)
        {
            let from = from.resource().kind;
            let message = format!(
                "no ReferenceGrant allows {from} resources in namespace `{namespace}` to reference Service `{name}`"
            );
            return Err(Problem::new("RefNotPermitted", message));
        }
        let missing = |message| Problem::new("BackendNotFound", message);
        let service = self.keychain.objects.read::<Service>(Kind::Service, &name);
        let is_assumed = self.keychain.objects.assumes(Kind::Service, &name);
        let service = service.or_else(|| is_assumed.then(Service::default));
        let service = service.ok_or_else(|| missing(format!("Service `{name}` not found")))?;
        let is_external = service.spec.r#type == "ExternalName";
        let external_name = is_external
            .then(|| self.external_name(&name, &service))
            .transpose()?;
        let port = reference.port.unwrap_or_default();
        // An ExternalName Service need not list its ports.
        let unlisted = ((is_external || is_assumed) && port > 0).then(|| ServicePort {
            port,
            ..ServicePort::default()
        });
        let numbered = service.spec.ports.iter().filter(|one| one.port == port);
        let of_port = numbered.min_by_key(|one| !one.is_tcp()).or(unlisted.as_ref());
        let of_port = of_port.ok_or_else(|| missing(format!("Service `{name}` has no port {port}")))?;
        let kong = ServiceSettings::read(&name, &service.metadata.annotations, self.keychain)?;
        let annotated = kong.as_ref().and_then(|settings| settings.tls.as_ref());
        // A BackendTLSPolicy decides how the backend is verified, but cannot specify a client certificate.
        let tls = self.policies.tls(&name, &of_port.name)?.map(|tls| BackendTls {
            client: annotated.and_then(|annotated| annotated.client.clone()),
            ..tls
        });
        let is_plain =
            self.ignores_protocol_hints && !self.expects_tls && tls.is_none() && annotated.is_some();
        let tls = tls.or_else(|| annotated.cloned()).filter(|_| !is_plain);
        let can_use_tls = tls.is_some() || self.expects_tls || self.ignores_protocol_hints;
        let hints_http2 =
            is_http2(of_port, can_use_tls, &name)? || kong.as_ref().is_some_and(|settings| settings.is_http2);
        let is_http2 = from == Kind::GrpcRoute || (hints_http2 && !self.ignores_protocol_hints);
        Ok(Upstream {
            service: name,
            port,
            external_name,
            is_http2,
            tls,
            kong,
            tuning: Tuning {
                transport: is_plain.then(|| "plain".to_owned()),
                ..Tuning::default()
            },
            listener_tls: None,
        })
    }

    /// The DNS name of an `ExternalName` Service. It needs an opt-in, because it can name any host that Weir's pods can reach
    /// (CVE-2021-25740).
    fn external_name(self, name: &Name, service: &Service) -> Result<String, Problem> {
        let host = service.spec.external_name.trim_end_matches('.');
        let message = if !self.allows_external_names {
            format!(
                "Service `{name}` has type ExternalName; set `kubernetes.external_names: true` to allow it"
            )
        } else if matches!(Hostname::read(host), Some(Hostname::Exact(_))) || host.parse::<Ipv4Addr>().is_ok()
        {
            return Ok(host.to_owned());
        } else {
            format!("Service `{name}` has an invalid externalName")
        };
        Err(Problem::new("InvalidKind", message))
    }
}

/// Whether the pods speak HTTP/2, by the protocol that the Service names (KEP-3726).
fn is_http2(port: &ServicePort, has_tls: bool, service: &Name) -> Result<bool, Problem> {
    let refused = |message: String| Err(Problem::new("UnsupportedProtocol", message));
    let number = port.port;
    if !port.is_tcp() {
        return refused(format!("port {number} of Service `{service}` is not a TCP port"));
    }
    let protocol = port.app_protocol.as_deref().unwrap_or_default();
    let wants_tls = matches!(&*protocol.to_ascii_lowercase(), "https" | "kubernetes.io/wss");
    if wants_tls && !has_tls {
        let message =
            format!("port {number} of Service `{service}` requires TLS; create a BackendTLSPolicy for it");
        return refused(message);
    }
    Ok(protocol == "kubernetes.io/h2c")
}
