//! The discovery loop: runs the lookups that the scheduler requests, and passes the addresses to chitchat.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use chitchat::{Chitchat, ChitchatHandle};
use rand::SeedableRng;
use rand::rngs::StdRng;
use tokio::sync::watch;
use tokio::task::JoinSet;
use weir_config::Config;
use weir_core::bounded::{ListedAnswer, ListedNodes};
use weir_core::membership::ClusterView;
use weir_core::replica::NodeId;
use weir_telemetry::log::{debug, info, warn};

use super::advertise::{KnownPeers, Routes, is_on_this_host};
use super::contacts::ContactLog;
use super::dns::PeerResolver;
use super::scheduler::Scheduler;
use super::status::DiscoveryStatus;
use crate::clock::Clock;
use crate::membership::addresses;
use crate::membership::chitchat_transport::MessageSenders;

/// The maximum sleep of the loop. A DNS answer or a membership change ends it earlier.
const SLEEP_MAX: Duration = Duration::from_secs(60);
/// The time after the first membership message by which every path that works has delivered one.
const ANSWER_DELAY_MAX: Duration = Duration::from_secs(1);
/// The interval for checking that the host still has a derived address. Until the node notices, its peers cannot reach it.
const ADDRESS_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// What is known about the advertised address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AddressState {
    /// The address is configured, and never changes.
    Explicit,
    /// No listed peer has answered over the address yet.
    Guessed,
    Confirmed,
    /// The host has not had the confirmed address since this time.
    Lost(Duration),
}

/// The task that resolves seeds and DNS names, and passes their addresses to chitchat.
pub(crate) struct Discovery {
    scheduler: Scheduler,
    resolver: PeerResolver,
    dynamic_seeds: Option<DynamicSeeds>,
    own_seeds: Vec<String>,
    contacts: ContactLog,
    senders: MessageSenders,
    /// The address that gossip listens on.
    bound: SocketAddr,
    advertised: SocketAddr,
    address_state: AddressState,
    first_message_at: Option<Duration>,
    status: watch::Sender<Arc<DiscoveryStatus>>,
}

/// The configured sources of peer addresses.
#[derive(Clone, Debug)]
pub(crate) struct DiscoveryConfig {
    seeds: Vec<String>,
    /// The seeds that have this node's address or ID.
    own_seeds: Vec<String>,
    dns_names: Vec<String>,
    name_servers: Vec<SocketAddr>,
    pub(crate) is_address_guessed: bool,
    dynamic_seeds: Option<DynamicSeeds>,
}

impl DiscoveryConfig {
    pub(crate) fn new(config: &Config, dynamic_seeds: Option<DynamicSeeds>) -> Self {
        Self {
            seeds: config.cluster.seeds.clone(),
            own_seeds: config
                .cluster
                .seeds
                .iter()
                .filter(|seed| config.is_own_seed(seed))
                .cloned()
                .collect(),
            dns_names: config.cluster.dns.clone(),
            name_servers: config.dns.servers.clone(),
            is_address_guessed: false,
            dynamic_seeds,
        }
    }
}

impl Discovery {
    /// Creates the discovery task, and a receiver for its status. This node listens on `bound`.
    pub(crate) fn new(
        config: &DiscoveryConfig,
        bound: SocketAddr,
        advertised: SocketAddr,
        senders: MessageSenders,
    ) -> (Self, watch::Receiver<Arc<DiscoveryStatus>>) {
        let mut scheduler = Scheduler::new(&config.seeds, &config.dns_names, advertised);
        if let Some(seeds) = &config.dynamic_seeds {
            scheduler.handle_dynamic_seeds(&seeds.borrow(), Duration::ZERO);
        }
        let (status, receiver) = watch::channel(Arc::new(scheduler.status()));
        let discovery = Self {
            scheduler,
            resolver: PeerResolver::new(&config.name_servers),
            dynamic_seeds: config.dynamic_seeds.clone(),
            own_seeds: config.own_seeds.clone(),
            contacts: ContactLog::default(),
            senders,
            bound,
            advertised,
            address_state: match config.is_address_guessed {
                true => AddressState::Guessed,
                false => AddressState::Explicit,
            },
            first_message_at: None,
            status,
        };
        // Bounded mode must know the listed nodes before this task first runs.
        discovery.publish_status();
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
        let mut senders = self.senders.subscribe();
        loop {
            let now = clock.monotonic();
            self.scheduler.handle_timeout(now, &mut rng);
            while let Some(query) = self.scheduler.poll_query() {
                lookups.spawn(self.resolver.look_up(query));
            }
            let due = self.take_addresses_to_contact();
            // Before the handshakes, so that the first one already carries a corrected address.
            let current = Arc::clone(&view.borrow());
            chitchat
                .with_chitchat(|it| self.update_addresses(it, &current, now))
                .await;
            for address in due {
                self.record_contact(address, now);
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
                Ok(()) = senders.changed() => {}
                () = address_loss(self.advertised), if self.address_state != AddressState::Explicit => {}
                Some(seeds) = next_seeds(self.dynamic_seeds.as_mut()) => {
                    self.scheduler.handle_dynamic_seeds(&seeds, clock.monotonic());
                }
                Some(Ok((index, answer))) = lookups.join_next() => {
                    self.scheduler.handle_dns_answer(index, answer, clock.monotonic(), &mut rng);
                }
            }
        }
    }

    /// Returns the addresses that are due for a handshake, except for this node's own.
    fn take_addresses_to_contact(&mut self) -> Vec<SocketAddr> {
        let mut due = Vec::new();
        while let Some(address) = self.scheduler.poll_address_to_contact() {
            match self.is_local(address) {
                true => self.scheduler.add_local_address(address),
                false => due.push(address),
            }
        }
        due
    }

    /// Returns whether `address` is another address of this node. In a dual-stack cluster, DNS lists both addresses of each
    /// pod.
    fn is_local(&self, address: SocketAddr) -> bool {
        let is_covered = self.bound.ip().is_unspecified() && self.bound.port() == address.port();
        address == self.bound || is_covered && is_on_this_host(address)
    }

    fn record_contact(&mut self, address: SocketAddr, now: Duration) {
        // An answer adds the sender again, which wakes this task.
        self.senders.send_if_modified(|senders| {
            senders.remove(&address);
            false
        });
        if !self.is_own_name(address) {
            self.contacts.record_contact(address, now);
        }
    }

    /// Debian resolves a host's own name to loopback, where a node with a specific address does not listen.
    fn is_own_name(&self, address: SocketAddr) -> bool {
        address.ip().is_loopback() && !self.bound.ip().is_loopback() && address.port() == self.bound.port()
    }

    /// Returns the listed nodes other than this one.
    fn listed_nodes(&self) -> ListedNodes {
        let senders = self.senders.borrow();
        let is_own =
            |address| self.scheduler.local_addresses().contains(&address) || self.is_own_name(address);
        let answers = self.contacts.answers(self.scheduler.listings(), &senders);
        let others = answers.filter(|(address, _)| !is_own(*address));
        let others = others.map(|(address, answer)| (NodeId::of_address(&address.to_string()), answer));
        // If this node is listed otherwise, a name that leads only to loopback is a peer's, as in a cloned /etc/hosts.
        let mut local = self
            .scheduler
            .local_addresses()
            .iter()
            .filter(|it| !it.ip().is_loopback());
        let listed = self.scheduler.listed();
        let is_listed = !self.own_seeds.is_empty() || local.any(|it| listed.contains(it));
        let misdirected = self.scheduler.listings().filter_map(|listing| {
            let is_loopback = listing
                .addresses
                .iter()
                .all(|it| it.ip().is_loopback() && is_own(*it));
            listing
                .seed_name
                .filter(|name| is_listed && is_loopback && !name.starts_with("localhost"))
        });
        let names = self.scheduler.unresolved_names().chain(misdirected);
        let names = names.filter(|name| !self.own_seeds.iter().any(|own| own == name));
        others
            .chain(names.map(|name| (NodeId::of_address(name), ListedAnswer::Silent)))
            .collect()
    }

    /// Records which addresses have answered, and publishes those of this node.
    fn update_addresses(&mut self, chitchat: &mut Chitchat, view: &ClusterView, now: Duration) {
        let listed = self.scheduler.listed();
        let local = self.scheduler.local_addresses();
        self.contacts
            .handle_members(&view.members, &addresses::of_live_nodes(chitchat));
        self.contacts
            .handle_answers(&self.senders.borrow(), &(&listed - local));
        match self.address_state {
            AddressState::Explicit => {}
            AddressState::Guessed => self.correct_advertised_address(&listed, now),
            _ if is_on_this_host(self.advertised) => self.address_state = AddressState::Confirmed,
            AddressState::Confirmed => self.replace_lost_address(&listed, now, now),
            AddressState::Lost(since) => self.replace_lost_address(&listed, since, now),
        }
        let aliases = &listed & self.scheduler.local_addresses();
        addresses::publish(chitchat, self.advertised, aliases);
    }

    fn correct_advertised_address(&mut self, listed: &BTreeSet<SocketAddr>, now: Duration) {
        let (routes, peers) = (Routes::of_host(self.bound), self.known_peers(listed, now));
        let ip = routes.correct(self.advertised.ip(), &peers);
        self.advertise(ip);
        if routes.is_confirmed(ip, &peers) {
            self.address_state = AddressState::Confirmed;
        }
    }

    /// Moves to an interface over which a listed peer has answered since the loss. A tunnel that is briefly down therefore does
    /// not move the node to the default route.
    fn replace_lost_address(&mut self, listed: &BTreeSet<SocketAddr>, lost_at: Duration, now: Duration) {
        self.address_state = AddressState::Lost(lost_at);
        if now < lost_at + ANSWER_DELAY_MAX {
            // These messages may have arrived at the lost address.
            self.senders.send_if_modified(|senders| {
                senders.clear();
                false
            });
        } else if let Some(ip) = Routes::of_host(self.bound)
            .to_answering(&self.known_peers(listed, now))
            .first()
        {
            self.advertise(*ip);
            self.address_state = AddressState::Confirmed;
        }
    }

    fn known_peers(&mut self, listed: &BTreeSet<SocketAddr>, now: Duration) -> KnownPeers {
        let senders = self.senders.borrow().clone();
        if !senders.is_empty() {
            self.first_message_at.get_or_insert(now);
        }
        KnownPeers {
            listed: listed.iter().copied().collect(),
            are_answers_due: self
                .first_message_at
                .is_some_and(|at| now >= at + ANSWER_DELAY_MAX),
            senders,
        }
    }

    fn advertise(&mut self, ip: IpAddr) {
        if ip == self.advertised.ip() {
            return;
        }
        info!(%ip, previous = %self.advertised.ip(), "another interface routes to the peers; advertising its address");
        if !is_on_this_host(self.advertised) {
            // Another node can get that address.
            self.scheduler.remove_local_address(self.advertised);
        }
        self.advertised.set_ip(ip);
        self.scheduler.add_local_address(self.advertised);
    }

    /// Publishes the discovery status, and logs the changes.
    fn publish_status(&self) {
        let status = DiscoveryStatus {
            silent: self.contacts.silent(self.scheduler.listings()),
            listed_nodes: self.listed_nodes(),
            ..self.scheduler.status()
        };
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

/// Waits until a check finds that this host does not have `address`.
async fn address_loss(address: SocketAddr) {
    loop {
        tokio::time::sleep(ADDRESS_CHECK_INTERVAL).await;
        if !is_on_this_host(address) {
            return;
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the other listed nodes of the node `id` at 10.0.0.1. Each seed is a host name with its address, if it resolves.
    fn other_listed_nodes(id: &str, seeds: &[(&str, Option<&str>)]) -> Vec<String> {
        let names = Vec::from_iter(seeds.iter().map(|(host, _)| format!("{host}:7946")));
        let yaml = format!(
            "{{node_id: {id}, cluster: {{seeds: {names:?}}}, upstreams: [{{name: app, targets: ['http://app']}}]}}"
        );
        let config = DiscoveryConfig::new(&Config::from_yaml("test", &yaml).unwrap(), None);
        let address = |ip: &str| SocketAddr::new(ip.parse().unwrap(), 7946);
        let own = address("10.0.0.1");
        let (mut discovery, _) = Discovery::new(&config, own, own, MessageSenders::default());
        for (index, (_, ip)) in seeds.iter().enumerate() {
            let answer = Ok(Vec::from_iter(ip.map(address)).into());
            let rng = &mut StdRng::seed_from_u64(0);
            discovery
                .scheduler
                .handle_dns_answer(index, answer, Duration::ZERO, rng);
        }
        discovery.listed_nodes().keys().map(ToString::to_string).collect()
    }

    #[tokio::test]
    async fn a_node_recognizes_its_own_name_and_no_other() {
        let (own, loopback, peer) = (Some("10.0.0.1"), Some("127.0.1.1"), Some("10.0.0.2"));
        for (id, first, second, expected) in [
            ("a", own, peer, "10.0.0.2:7946"),
            ("other", own, peer, "10.0.0.2:7946"),
            ("other", loopback, peer, "10.0.0.2:7946"),
            ("a", None, peer, "10.0.0.2:7946"),
            ("a", own, None, "b:7946"),
            ("a", loopback, loopback, "b:7946"),
            ("other", own, loopback, "b:7946"),
        ] {
            let listed = other_listed_nodes(id, &[("a", first), ("b", second)]);
            assert_eq!(listed, [expected], "{id}: {first:?}, {second:?}");
        }
    }
}
