//! Publishes the pod addresses of Services to the proxy.
//!
//! Address changes take effect immediately, but configuration changes only with the next reload. A target therefore keeps its
//! addresses while any configuration that uses it can still serve requests. As a result, no request fails when a route switches
//! to another Service.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;
use weir_config::Config;
use weir_kubernetes::{Objects, endpoints_with};
use weir_proxy::ServiceAddresses;

/// The number of applied configurations whose targets are retained: the active one, and its predecessor for requests in flight.
const RETAINED_CONFIG_COUNT: usize = 2;

type ServiceTargets = Arc<BTreeSet<String>>;

pub(super) struct EndpointPublisher {
    sender: watch::Sender<ServiceAddresses>,
    targets_in_use: Mutex<TargetsInUse>,
}

/// The `service:` targets of the configurations that are translated, being loaded, or applied.
#[derive(Default)]
struct TargetsInUse {
    in_translated_config: ServiceTargets,
    in_loading_config: ServiceTargets,
    in_applied_configs: VecDeque<ServiceTargets>,
}

impl EndpointPublisher {
    pub(super) fn new() -> Self {
        Self {
            sender: watch::channel(ServiceAddresses::new()).0,
            targets_in_use: Mutex::default(),
        }
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<ServiceAddresses> {
        self.sender.subscribe()
    }

    /// Publishes the addresses in `objects`. A target in use whose Service was deleted keeps its last addresses.
    pub(super) fn publish(&self, objects: &Objects) {
        let active: BTreeSet<String> = {
            let in_use = self.targets_in_use();
            let applied = in_use.in_applied_configs.iter();
            let stages = applied.chain([&in_use.in_translated_config, &in_use.in_loading_config]);
            stages.flat_map(|targets| targets.iter().cloned()).collect()
        };
        let mut addresses = endpoints_with(objects, &active);
        self.sender.send_if_modified(|known| {
            for (target, last) in known.iter().filter(|(target, _)| active.contains(*target)) {
                addresses.entry(target.clone()).or_insert_with(|| last.clone());
            }
            let has_changed = *known != addresses;
            *known = addresses;
            has_changed
        });
    }

    /// Records the targets of a configuration that the next reload may load.
    pub(super) fn record_translated_targets(&self, config: &Config) {
        self.targets_in_use().in_translated_config = service_targets(config);
    }

    /// Records the targets of the configuration that a reload has loaded.
    pub(super) fn record_loading_targets(&self, config: &Config) {
        self.targets_in_use().in_loading_config = service_targets(config);
    }

    /// Records that the loaded configuration is now active.
    pub(super) fn record_config_applied(&self) {
        let mut in_use = self.targets_in_use();
        let loaded = Arc::clone(&in_use.in_loading_config);
        in_use.in_applied_configs.push_front(loaded);
        in_use.in_applied_configs.truncate(RETAINED_CONFIG_COUNT);
    }

    fn targets_in_use(&self) -> MutexGuard<'_, TargetsInUse> {
        self.targets_in_use.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn service_targets(config: &Config) -> ServiceTargets {
    let all = config.upstreams.iter().flat_map(|upstream| &upstream.targets);
    Arc::new(all.filter_map(|target| target.service.clone()).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use weir_kubernetes::{ControllerOptions as Options, Kind, Name, translate};

    use super::*;

    /// Builds the objects and configuration of a cluster with a single Service, `service`, and one Ingress that routes to it.
    fn build_cluster_with_service(service: &str) -> (Objects, Config) {
        let backend = json!({"service": {"name": service, "port": {"number": 80}}});
        let slice = json!({
            "metadata": {"labels": {"kubernetes.io/service-name": service}},
            "ports": [{"port": 8080}],
            "endpoints": [{"addresses": ["192.0.2.1"]}],
        });
        let mut objects = Objects::default();
        for (kind, name, object) in [
            (
                Kind::IngressClass,
                "weir",
                json!({"metadata": {}, "spec": {"controller": Options::default().controller}}),
            ),
            (
                Kind::Ingress,
                "app",
                json!({"metadata": {}, "spec": {"ingressClassName": "weir", "defaultBackend": backend}}),
            ),
            (Kind::Service, service, json!({"spec": {"ports": [{"port": 80}]}})),
            (Kind::EndpointSlice, service, slice),
        ] {
            objects.insert(kind, Name::new("shop", name), object.into());
        }
        let config = translate(&objects, &Options::default()).configuration.unwrap();
        (objects, config)
    }

    #[test]
    fn a_service_keeps_its_addresses_until_no_served_configuration_uses_it() {
        let addresses = EndpointPublisher::new();
        let has_blue = || {
            addresses
                .subscribe()
                .borrow()
                .get("service:shop/blue:80")
                .is_some_and(|all| all.len() == 1)
        };
        for (service, is_applied, expected) in [
            ("blue", true, true),
            ("green", false, true),
            ("red", true, true),
            ("green", true, true),
            ("red", true, false),
        ] {
            let (objects, config) = build_cluster_with_service(service);
            addresses.publish(&objects);
            addresses.record_translated_targets(&config);
            assert_eq!(has_blue(), expected, "{service}");
            if is_applied {
                addresses.record_loading_targets(&config);
                addresses.record_config_applied();
            }
        }
    }
}
