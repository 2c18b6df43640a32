//! Resolves a `backendRef` to an upstream, with the protocol and TLS settings of its Service.

use std::net::Ipv4Addr;

use super::kong_annotations::ServiceSettings;
use super::tls_policy::{BackendTls, TlsPolicies};
use super::upstream::{Upstream, UpstreamOptions};
use crate::resources::spec::core::{Service, ServicePort};
use crate::resources::spec::route::BackendRef;
use crate::resources::{CertificateLoader, Hostname, Kind, Name, Problem};

/// Resolves the backend references of routes.
#[derive(Clone, Copy)]
pub(crate) struct BackendResolver<'o> {
    pub(crate) keychain: CertificateLoader<'o>,
    pub(crate) tls_policies: &'o TlsPolicies<'o>,
    pub(crate) allows_external_names: bool,
    /// Whether the caller uses TLS even without a BackendTLSPolicy.
    pub(crate) expects_tls: bool,
    /// Whether the caller chooses the protocol regardless of `appProtocol` and Kong's annotations, as ingress-nginx does.
    pub(crate) ignores_protocol_hints: bool,
}

impl BackendResolver<'_> {
    /// Resolves the backend `reference` of a route of the kind `from` in `namespace`.
    pub(crate) fn resolve_upstream(
        self,
        reference: &BackendRef,
        (from, namespace): (Kind, &str),
    ) -> Result<Upstream, Problem> {
        let name = reference.backend.target_name(namespace);
        let kind = reference.backend.kind.as_deref().unwrap_or("Service");
        if !reference.backend.group.is_empty() || kind != "Service" {
            let group = &reference.backend.group;
            let message =
                format!("backend `{name}` has kind {kind} in group `{group}`; only Services are supported");
            return Err(Problem::new("InvalidKind", message));
        }
        let CertificateLoader { objects, grants } = self.keychain;
        if !grants.permits((from, namespace), Kind::Service, &name) {
            let from = from.resource().kind;
            let message = format!(
                "no ReferenceGrant allows {from} resources in namespace `{namespace}` to reference Service `{name}`"
            );
            return Err(Problem::new("RefNotPermitted", message));
        }
        let missing = |message| Problem::new("BackendNotFound", message);
        let service = objects.parse::<Service>(Kind::Service, &name);
        let is_assumed = objects.is_assumed_valid(Kind::Service, &name);
        let service = service.or_else(|| is_assumed.then(Service::default));
        let service = service.ok_or_else(|| missing(format!("Service `{name}` not found")))?;
        let is_external = service.spec.r#type == "ExternalName";
        let external_name = is_external.then(|| self.external_name(&name, &service));
        let external_name = external_name.transpose()?;
        let port = reference.port.unwrap_or_default();
        // An ExternalName Service need not list its ports.
        let unlisted = ((is_external || is_assumed) && port > 0).then(|| ServicePort {
            port,
            ..ServicePort::default()
        });
        let numbered = service.spec.ports.iter().filter(|one| one.port == port);
        let service_port = numbered.min_by_key(|one| !one.is_tcp()).or(unlisted.as_ref());
        let service_port =
            service_port.ok_or_else(|| missing(format!("Service `{name}` has no port {port}")))?;
        let kong = ServiceSettings::read(&name, &service.metadata.annotations, self.keychain)?;
        let annotated = kong.as_ref().and_then(|settings| settings.tls.as_ref());
        // A BackendTLSPolicy decides how the backend is verified, but cannot specify a client certificate.
        let policy_tls = self.tls_policies.tls(&name, &service_port.name)?;
        let tls = policy_tls.map(|tls| BackendTls {
            client_cert: annotated.and_then(|annotated| annotated.client_cert.clone()),
            ..tls
        });
        let is_plain =
            self.ignores_protocol_hints && !self.expects_tls && tls.is_none() && annotated.is_some();
        let tls = tls.or_else(|| annotated.cloned()).filter(|_| !is_plain);
        let can_use_tls = tls.is_some() || self.expects_tls || self.ignores_protocol_hints;
        let hints_http2 = is_http2(service_port, can_use_tls, &name)?
            || kong.as_ref().is_some_and(|settings| settings.is_http2);
        let is_http2 = from == Kind::GrpcRoute || (hints_http2 && !self.ignores_protocol_hints);
        Ok(Upstream {
            service: name,
            port,
            external_name,
            is_http2,
            tls,
            kong_settings: kong,
            options: UpstreamOptions {
                tls_label: is_plain.then(|| "plain".to_owned()),
                ..UpstreamOptions::default()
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
        } else if matches!(Hostname::parse(host), Some(Hostname::Exact(_)))
            || host.parse::<Ipv4Addr>().is_ok()
        {
            return Ok(host.to_owned());
        } else {
            format!("Service `{name}` has an invalid externalName")
        };
        Err(Problem::new("InvalidKind", message))
    }
}

/// Whether the port's `appProtocol` selects HTTP/2 (KEP-3726).
fn is_http2(port: &ServicePort, has_tls: bool, service: &Name) -> Result<bool, Problem> {
    let unsupported = |message: String| Err(Problem::new("UnsupportedProtocol", message));
    let number = port.port;
    if !port.is_tcp() {
        return unsupported(format!("port {number} of Service `{service}` is not a TCP port"));
    }
    let protocol = port.app_protocol.as_deref().unwrap_or_default();
    let wants_tls = matches!(&*protocol.to_ascii_lowercase(), "https" | "kubernetes.io/wss");
    if wants_tls && !has_tls {
        let message =
            format!("port {number} of Service `{service}` requires TLS; create a BackendTLSPolicy for it");
        return unsupported(message);
    }
    Ok(protocol == "kubernetes.io/h2c")
}
