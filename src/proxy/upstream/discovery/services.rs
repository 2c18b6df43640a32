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

/// The addresses of services, by the texts that name them as targets: `service:NAMESPACE/NAME:PORT`. One that is missing has
/// none.
pub type ServiceAddresses = BTreeMap<String, Vec<SocketAddr>>;

/// The targets of an upstream that are services, with their index.
pub(crate) fn service_targets(config: &UpstreamConfig) -> impl Iterator<Item = (usize, &str)> {
    let targets = config.targets.iter().enumerate();
    let targets = targets.filter(|(_, target)| target.unix_path().is_none());
    targets.filter_map(|(index, target)| Some((index, target.service.as_deref()?)))
}

/// One target that is a service, and what was said of it last.
struct ServiceTarget {
    state: Arc<UpstreamState>,
    target: usize,
    service: String,
    /// `None` before the first look.
    addresses: Option<Vec<SocketAddr>>,
}

impl ServiceTarget {
    fn update(&mut self, known: &ServiceAddresses) {
        let addresses = known.get(&self.service).map_or(&[][..], Vec::as_slice);
        if self.addresses.as_deref() == Some(addresses) {
            return;
        }
        let (state, target) = (&self.state, self.target);
        if state.update(|endpoints| endpoints.set_addresses(target, addresses, Instant::now())) {
            weir_telemetry::log::debug!(
                upstream = state.config.name,
                service = self.service,
                ?addresses,
                "resolved Service endpoints"
            );
        }
        self.addresses = Some(addresses.to_vec());
    }
}

/// Tells `states` the addresses of their services, for as long as it is polled. Without anybody who says them there are none.
pub(crate) async fn watch_services(
    states: Vec<Arc<UpstreamState>>,
    known: Option<watch::Receiver<ServiceAddresses>>,
) {
    let mut targets = Vec::new();
    for state in &states {
        targets.extend(service_targets(&state.config).map(|(target, service)| ServiceTarget {
            state: Arc::clone(state),
            target,
            service: service.to_owned(),
            addresses: None,
        }));
    }
    let Some(mut known) = known else {
        return targets
            .iter_mut()
            .for_each(|one| one.update(&ServiceAddresses::new()));
    };
    loop {
        {
            let now = known.borrow_and_update();
            targets.iter_mut().for_each(|one| one.update(&now));
        }
        // What was said last stays, should nobody say more.
        if known.changed().await.is_err() {
            return;
        }
    }
}
