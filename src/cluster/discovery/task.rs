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
use weir_core::membership::View;
use weir_telemetry::log::{debug, info, warn};

use super::advertise::source_towards;
use super::dns::Names;
use super::scheduler::Search;
use super::status::DiscoveryStatus;
use crate::clock::Clock;

/// The longest sleep: what ends it earlier is an answer or a change of membership.
const SLEEP_MAX: Duration = Duration::from_secs(60);

/// Feeds chitchat the addresses that seeds and names lead to.
pub(crate) struct Discovery {
    search: Search,
    names: Names,
    dynamic_seeds: Option<DynamicSeeds>,
    /// The port of addresses that may be further ones of this node; none where gossip listens on one address alone.
    own_port: Option<u16>,
    status: watch::Sender<Arc<DiscoveryStatus>>,
}

/// What the configuration says about where to look.
#[derive(Clone, Debug)]
pub(crate) struct PeerPlaces {
    seeds: Vec<String>,
    services: Vec<String>,
    servers: Vec<SocketAddr>,
    listens_everywhere: bool,
    pub(crate) dynamic_seeds: Option<DynamicSeeds>,
}

impl PeerPlaces {
    pub(crate) fn of(config: &Config) -> Self {
        Self {
            seeds: config.cluster.seeds.clone(),
            services: config.cluster.dns.clone(),
            servers: config.dns.servers.clone(),
            listens_everywhere: config.cluster.gossip.ip().is_unspecified(),
            dynamic_seeds: None,
        }
    }
}

impl Discovery {
    /// The search of a node that is reached at `own`, and how it goes.
    pub(crate) fn new(places: &PeerPlaces, own: SocketAddr) -> (Self, watch::Receiver<Arc<DiscoveryStatus>>) {
        let mut search = Search::new(&places.seeds, &places.services, own);
        if let Some(seeds) = &places.dynamic_seeds {
            search.handle_dynamic_seeds(&seeds.borrow(), Duration::ZERO);
        }
        let (status, receiver) = watch::channel(Arc::new(search.status()));
        let discovery = Self {
            search,
            names: Names::new(&places.servers),
            dynamic_seeds: places.dynamic_seeds.clone(),
            own_port: places.listens_everywhere.then_some(own.port()),
            status,
        };
        (discovery, receiver)
    }

    /// Searches for as long as the node runs.
    pub(crate) async fn run(
        mut self,
        mut view: watch::Receiver<Arc<View>>,
        chitchat: Arc<ChitchatHandle>,
        clock: Clock,
    ) {
        let mut rng = StdRng::from_os_rng();
        let mut lookups = JoinSet::new();
        loop {
            let now = clock.monotonic();
            self.search.handle_timeout(now, &mut rng);
            while let Some(question) = self.search.poll_question() {
                lookups.spawn(self.names.look_up(question));
            }
            while let Some(address) = self.search.poll_call() {
                if self.is_own(address) {
                    self.search.handle_own(address);
                    continue;
                }
                debug!(%address, "starting membership handshake with a discovered address");
                if chitchat.gossip(address).is_err() {
                    // chitchat has stopped, and the node with it.
                    return;
                }
            }
            self.publish();
            let longest = now.saturating_add(SLEEP_MAX);
            let due = self.search.poll_timeout().map_or(longest, |due| due.min(longest));
            tokio::select! {
                () = clock.sleep_until(due) => {}
                Ok(()) = view.changed() => {
                    let view = Arc::clone(&view.borrow_and_update());
                    let live = view.peers.iter().map(|(_, address)| *address);
                    self.search.handle_live(live, clock.monotonic());
                }
                Some(seeds) = next_seeds(self.dynamic_seeds.as_mut()) => {
                    self.search.handle_dynamic_seeds(&seeds, clock.monotonic());
                }
                Some(Ok((index, answer))) = lookups.join_next() => {
                    self.search.handle_answer(index, answer, clock.monotonic(), &mut rng);
                }
            }
        }
    }

    /// Whether `address` is one more of this node: in a dual-stack cluster a name lists both families of each pod.
    fn is_own(&self, address: SocketAddr) -> bool {
        self.own_port == Some(address.port()) && source_towards(address) == Some(address.ip())
    }

    /// Tells how the search goes, and people only what has changed.
    fn publish(&self) {
        let status = self.search.status();
        let former = Arc::clone(&self.status.borrow());
        if *former == status {
            return;
        }
        for name in &status.names {
            let before = former.names.iter().find(|before| before.name == name.name);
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

/// Waits for a change of `seeds`; `None` if there will be none.
async fn next_seeds(seeds: Option<&mut DynamicSeeds>) -> Option<Vec<SocketAddr>> {
    let seeds = seeds?;
    seeds.changed().await.ok()?;
    Some(seeds.borrow_and_update().clone())
}

/// Gossip addresses from a discovery mechanism outside this crate. Each value replaces the previous one.
pub type DynamicSeeds = watch::Receiver<Vec<SocketAddr>>;
