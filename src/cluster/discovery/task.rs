//! The discovery loop: runs the lookups that the scheduler requests, and passes the addresses to chitchat.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use chitchat::ChitchatHandle;
use rand::SeedableRng;
use rand::rngs::StdRng;
use tokio::sync::watch;
use tokio::task::JoinSet;
use weir_config::Config;
use weir_core::membership::ClusterView;
use weir_telemetry::log::{debug, info, warn};

use super::advertise::source_ip_for;
use super::dns::PeerResolver;
use super::scheduler::Scheduler;
use super::status::DiscoveryStatus;
use crate::clock::Clock;

/// The maximum sleep of the loop. A DNS answer or a membership change ends it earlier.
const SLEEP_MAX: Duration = Duration::from_secs(60);

/// The task that resolves seeds and DNS names, and passes their addresses to chitchat.
pub(crate) struct Discovery {
    scheduler: Scheduler,
    resolver: PeerResolver,
    dynamic_seeds: Option<DynamicSeeds>,
    /// The gossip port, if gossip listens on a wildcard address. Discovered addresses with this port may belong to this node.
    wildcard_bind_port: Option<u16>,
    status: watch::Sender<Arc<DiscoveryStatus>>,
}

/// The configured sources of peer addresses.
#[derive(Clone, Debug)]
pub(crate) struct DiscoveryConfig {
    seeds: Vec<String>,
    dns_names: Vec<String>,
    name_servers: Vec<SocketAddr>,
    binds_wildcard: bool,
    pub(crate) dynamic_seeds: Option<DynamicSeeds>,
}

impl DiscoveryConfig {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            seeds: config.cluster.seeds.clone(),
            dns_names: config.cluster.dns.clone(),
            name_servers: config.dns.servers.clone(),
            binds_wildcard: config.cluster.gossip.ip().is_unspecified(),
            dynamic_seeds: None,
        }
    }
}

impl Discovery {
    /// Creates the discovery task, and a receiver for its status. `own` is the address of this node.
    pub(crate) fn new(
        config: &DiscoveryConfig,
        own: SocketAddr,
    ) -> (Self, watch::Receiver<Arc<DiscoveryStatus>>) {
        let mut scheduler = Scheduler::new(&config.seeds, &config.dns_names, own);
        if let Some(seeds) = &config.dynamic_seeds {
            scheduler.handle_dynamic_seeds(&seeds.borrow(), Duration::ZERO);
        }
        let (status, receiver) = watch::channel(Arc::new(scheduler.status()));
        let discovery = Self {
            scheduler,
            resolver: PeerResolver::new(&config.name_servers),
            dynamic_seeds: config.dynamic_seeds.clone(),
            wildcard_bind_port: config.binds_wildcard.then_some(own.port()),
            status,
        };
        (discovery, receiver)
    }

    /// Discovers peers for as long as the node runs.
    pub(crate) async fn run(
        mut self,
        mut view: watch::Receiver<Arc<ClusterView>>,
        chitchat: Arc<ChitchatHandle>,
        clock: Clock,
    ) {
        let mut rng = StdRng::from_os_rng();
        let mut lookups = JoinSet::new();
        loop {
            let now = clock.monotonic();
            self.scheduler.handle_timeout(now, &mut rng);
            while let Some(query) = self.scheduler.poll_query() {
                lookups.spawn(self.resolver.look_up(query));
            }
            while let Some(address) = self.scheduler.poll_address_to_contact() {
                if self.is_local(address) {
                    self.scheduler.add_local_address(address);
                    continue;
                }
                debug!(%address, "starting membership handshake with a discovered address");
                if chitchat.gossip(address).is_err() {
                    // chitchat has stopped, which means that the node is stopping too.
                    return;
                }
            }
            self.publish_status();
            let longest = now.saturating_add(SLEEP_MAX);
            let next_lookup = self.scheduler.poll_timeout();
            let deadline = next_lookup.map_or(longest, |deadline| deadline.min(longest));
            tokio::select! {
                () = clock.sleep_until(deadline) => {}
                Ok(()) = view.changed() => {
                    let view = Arc::clone(&view.borrow_and_update());
                    let live = view.peers.iter().map(|(_, address)| *address);
                    self.scheduler.handle_live_peers(live, clock.monotonic());
                }
                Some(seeds) = next_seeds(self.dynamic_seeds.as_mut()) => {
                    self.scheduler.handle_dynamic_seeds(&seeds, clock.monotonic());
                }
                Some(Ok((index, answer))) = lookups.join_next() => {
                    self.scheduler.handle_dns_answer(index, answer, clock.monotonic(), &mut rng);
                }
            }
        }
    }

    /// Returns whether `address` is another address of this node. In a dual-stack cluster, DNS lists both addresses of each
    /// pod.
    fn is_local(&self, address: SocketAddr) -> bool {
        self.wildcard_bind_port == Some(address.port()) && source_ip_for(address) == Some(address.ip())
    }

    /// Publishes the discovery status, and logs the changes.
    fn publish_status(&self) {
        let status = self.scheduler.status();
        let previous = Arc::clone(&self.status.borrow());
        if *previous == status {
            return;
        }
        for name in &status.names {
            let before = previous.names.iter().find(|before| before.name == name.name);
            if before == Some(name) {
                continue;
            }
            match &name.error {
                Some(error) if before.is_none_or(|before| before.error.is_none()) => {
                    warn!(
                        name = %name.name, %error, known = name.addresses.len(),
                        "DNS discovery found no peers; retrying"
                    );
                }
                Some(_) => {}
                None => info!(name = %name.name, addresses = ?name.addresses, "DNS discovery resolved peers"),
            }
        }
        self.status.send_replace(Arc::new(status));
    }
}

/// Waits until `seeds` changes, and returns the new addresses. Returns `None` if `seeds` can no longer change.
async fn next_seeds(seeds: Option<&mut DynamicSeeds>) -> Option<Vec<SocketAddr>> {
    let seeds = seeds?;
    seeds.changed().await.ok()?;
    Some(seeds.borrow_and_update().clone())
}

/// Gossip addresses from a discovery mechanism outside this crate. Each value replaces the previous one.
pub type DynamicSeeds = watch::Receiver<Vec<SocketAddr>>;
