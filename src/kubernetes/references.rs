//! The Secrets and `ConfigMap`s that the translation reads. Only these are loaded, so a cluster's other ones cost no memory.

use std::collections::BTreeSet;

use crate::backend::kong_annotations;
use crate::gateway_api::{gateways, listener_sets};
use crate::ingress::Ingresses;
use crate::options::Options;
use crate::report::Diagnostics;
use crate::resources::spec::gateway::{BackendTlsPolicySpec, GatewaySpec, Listener};
use crate::resources::spec::kong::{Consumer, Plugin};
use crate::resources::{
    Kind, Lenient, Name, ObjectReference, Objects, ReferenceGrants, has_only_name_characters,
};

/// The maximum length of an object name (RFC 1123 subdomain).
const NAME_BYTES_MAX: usize = 253;

impl Kind {
    /// Whether objects of this kind are loaded only if [`references`] returns them.
    #[must_use]
    pub fn is_loaded_only_if_referenced(self) -> bool {
        matches!(self, Self::Secret | Self::ConfigMap)
    }

    /// Whether a change to an object of this kind can change the result of [`references`].
    #[must_use]
    pub fn affects_references(self) -> bool {
        !self.is_loaded_only_if_referenced()
            && !matches!(
                self,
                Self::EndpointSlice
                    | Self::HttpRoute
                    | Self::GrpcRoute
                    | Self::LimitPolicy
                    | Self::RoutePolicy
            )
    }
}

/// Returns the Secrets and `ConfigMap`s that `objects` refer to, whether or not they exist. All names are safe to use in URLs.
#[must_use]
pub fn references(objects: &Objects, options: &Options) -> BTreeSet<(Kind, Name)> {
    // Invalid objects are reported by the translation.
    let notes = &mut Vec::new();
    let mut found = gateway_references(objects, options, notes);
    let ingresses = Ingresses::read(objects, options, &mut Diagnostics::default(), notes);
    let secrets = ingresses.secrets().chain(options.default_certificate.clone());
    found.extend(secrets.map(|name| (Kind::Secret, name)));
    // Load the ConfigMap even if no Ingress exists yet, so that the first Ingress is never served without the ConfigMap's
    // allowlist.
    if options.take_over.contains("nginx") {
        found.insert((Kind::ConfigMap, options.nginx_config_map.name()));
    }
    for policy in objects.parse_each::<BackendTlsPolicySpec>(Kind::BackendTlsPolicy, notes) {
        let authorities = policy.spec.validation.ca_certificate_refs.iter();
        found.extend(authorities.map(|one| (Kind::ConfigMap, one.target_name(&policy.name.namespace))));
    }
    for kind in [Kind::KongPlugin, Kind::KongClusterPlugin] {
        for plugin in objects.parse_all_top_level::<Plugin>(kind, notes) {
            let patches = plugin.spec.config_patches.iter().map(|patch| &patch.value_from);
            let sources = plugin.spec.config_from.iter().chain(patches);
            found.extend(sources.map(|source| (Kind::Secret, source.secret_name(&plugin.name.namespace))));
        }
    }
    for consumer in objects.parse_all_top_level::<Consumer>(Kind::KongConsumer, notes) {
        if options.manages_ingress_class(&consumer.metadata.annotations) {
            let secrets = consumer.spec.credentials.iter();
            found.extend(secrets.map(|name| (Kind::Secret, Name::new(&*consumer.name.namespace, name))));
        }
    }
    for (service, object) in objects.iter(Kind::Service) {
        let annotations = object.metadata().unwrap_or_default().annotations;
        let named = kong_annotations::certificate_refs(&annotations);
        found.extend(named.map(|(_, kind, name)| (kind, Name::new(&*service.namespace, name))));
    }
    found.retain(|(_, name)| is_valid_name(&name.namespace) && is_valid_name(&name.name));
    found
}

fn gateway_references(
    objects: &Objects,
    options: &Options,
    notes: &mut Vec<String>,
) -> BTreeSet<(Kind, Name)> {
    let grants = ReferenceGrants::read(objects, notes);
    let classes = gateways::managed_gateway_classes(objects, options, notes);
    let sets = listener_sets::sets_by_parent(objects, notes);
    let mut found = BTreeSet::new();
    for gateway in objects.parse_each::<GatewaySpec>(Kind::Gateway, notes) {
        let mut own_classes = classes.iter();
        if own_classes.all(|class| class.name.name != gateway.spec.gateway_class_name) {
            continue;
        }
        let own = (Kind::Gateway, &*gateway.name.namespace);
        let mut add = |from: (Kind, &str), kind, references: &[ObjectReference]| {
            let names = references.iter().map(|one| one.target_name(from.1));
            let permitted = names.filter(|name| grants.permits(from, kind, name));
            found.extend(permitted.map(|name| (kind, name)));
        };
        let mut add_certificates = |from, listeners: &[Lenient<Listener>]| {
            for listener in listeners.iter().filter_map(Lenient::valid) {
                add(from, Kind::Secret, &listener.tls.certificate_refs);
            }
        };
        add_certificates(own, &gateway.spec.listeners);
        for set in sets.get(gateway.name).into_iter().flatten() {
            if listener_sets::is_allowed(&gateway, &set.name.namespace, objects) {
                add_certificates((Kind::ListenerSet, &set.name.namespace), &set.spec.listeners);
            }
        }
        let client_certificate = gateway.spec.tls.backend.client_certificate_ref.as_slice();
        add(own, Kind::Secret, client_certificate);
        let frontend = &gateway.spec.tls.frontend;
        let per_port = frontend.per_port.iter().map(|one| &one.tls);
        let all = per_port.chain([&frontend.default]);
        for validation in all.filter_map(|tls| tls.validation.as_ref()) {
            add(own, Kind::ConfigMap, &validation.ca_certificate_refs);
        }
    }
    found
}

fn is_valid_name(name: &str) -> bool {
    name.len() <= NAME_BYTES_MAX
        && name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && has_only_name_characters(name)
}
