//! Updates the endpoints of `service:` targets from the addresses that the Kubernetes controller reports, without a
//! configuration change.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use tokio::sync::watch;
use weir_config::UpstreamConfig;

use crate::upstream::cluster::state::UpstreamState;

/// The addresses of Kubernetes Services, by target name: `service:NAMESPACE/NAME:PORT`. A missing entry means no addresses.
pub type ServiceAddresses = BTreeMap<String, Vec<SocketAddr>>;

/// Returns the index and name of each `service:` target of an upstream.
pub(crate) fn service_targets(config: &UpstreamConfig) -> impl Iterator<Item = (usize, &str)> {
    let targets = config.targets.iter().enumerate();
    let targets = targets.filter(|(_, target)| target.unix_path().is_none());
    targets.filter_map(|(index, target)| Some((index, target.service.as_deref()?)))
}

/// One `service:` target, with its last reported addresses.
struct ServiceTarget {
    state: Arc<UpstreamState>,
    target_index: usize,
    service_name: String,
    /// The last reported addresses; `None` before the first update.
    addresses: Option<Vec<SocketAddr>>,
}

impl ServiceTarget {
    fn update_addresses(&mut self, known: &ServiceAddresses) {
        let addresses = known.get(&self.service_name).map_or(&[][..], Vec::as_slice);
        if self.addresses.as_deref() == Some(addresses) {
            return;
        }
        let (state, target) = (&self.state, self.target_index);
        if state.update(|endpoints| endpoints.set_addresses(target, addresses, Instant::now())) {
            weir_telemetry::log::debug!(
                upstream = state.config.name,
                service = self.service_name,
                ?addresses,
                "resolved Service endpoints"
            );
        }
        self.addresses = Some(addresses.to_vec());
    }
}

/// Updates the service addresses of `states` until the future is dropped. Without a source of addresses, the services have
/// none.
pub(crate) async fn watch_services(
    states: Vec<Arc<UpstreamState>>,
    known: Option<watch::Receiver<ServiceAddresses>>,
) {
    let mut targets = Vec::new();
    for state in &states {
        for (target_index, service) in service_targets(&state.config) {
            targets.push(ServiceTarget {
                state: Arc::clone(state),
                target_index,
                service_name: service.to_owned(),
                addresses: None,
            });
        }
    }
    let Some(mut known) = known else {
        let none = ServiceAddresses::new();
        return targets.iter_mut().for_each(|one| one.update_addresses(&none));
    };
    loop {
        {
            let now = known.borrow_and_update();
            targets.iter_mut().for_each(|one| one.update_addresses(&now));
        }
        // The last addresses stay in use if the sender is dropped.
        if known.changed().await.is_err() {
            return;
        }
    }
}
