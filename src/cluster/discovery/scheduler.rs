//! Decides which names to resolve and which addresses to contact, and when. Does no I/O: time, randomness and answers are arguments.

use std::collections::{BTreeSet, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use rand::Rng;
use weir_core::bounded::ListedNodes;
use weir_io::resolver::{CacheBypassFlags, ResolveError};

use super::contacts::Listing;
use super::dns::ResolvedPeers;
use super::status::{DiscoveryStatus, DnsNameStatus, SourceKind};

/// The initial and the maximum delay between lookups while no peer is known.
const LOOKUP_BACKOFF_RANGE: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(2));
/// The minimum and the maximum delay between lookups once a peer is known. These lookups merge clusters that started
/// separately.
const REFRESH_INTERVAL_RANGE: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(30));
/// The maximum delay between lookups is this value times the number of nodes. The cluster's total query rate is then
/// independent of its size, and some node sees a change within 10 s, which is enough.
const REFRESH_DELAY_PER_NODE: Duration = Duration::from_millis(2_500);
/// The number of consecutive DNS answers that must list only this node before the node concludes that it is alone. A single
/// answer may miss a pod that is starting at the same time.
const SELF_ONLY_ANSWERS_MIN: u32 = 2;
/// The normal and the long timeout of one lookup, covering all search domains.
///
/// The normal timeout is short because the query for the last search domain leaves the cluster, and is slow if egress is
/// blocked. The name may appear during that wait. The long timeout is used occasionally to allow for slow name servers.
const SHORT_AND_LONG_LOOKUP_TIMEOUTS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(5));
/// Every n-th lookup of a name uses the long timeout.
const LOOKUPS_PER_LONG_TIMEOUT: u32 = 4;
/// The maximum number of addresses stored per name. A headless Service lists every pod.
pub(super) const ADDRESSES_MAX: usize = 1024;

/// A request to resolve one seed or DNS name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DnsQuery {
    /// The index of the seed or name in the scheduler.
    pub(crate) source_index: usize,
    /// `HOST:PORT`, as configured.
    pub(crate) name: String,
    /// Whether the name stands for many nodes, and may have SRV records.
    pub(crate) is_service: bool,
    /// The addresses from the last successful lookup.
    pub(crate) last_addresses: Vec<SocketAddr>,
    /// The DNS flags that select a separately cached variant of the query.
    pub(crate) cache_bypass: CacheBypassFlags,
    /// Whether to query SRV records even if the name may have no addresses.
    pub(crate) always_query_srv: bool,
    /// The time to wait for the answer.
    pub(crate) timeout: Duration,
}

/// A source of peer addresses: a seed or a DNS name.
#[derive(Debug, Default)]
struct PeerSource {
    name: String,
    is_service: bool,
    /// Whether the source is a literal address, which needs no lookup.
    is_literal_address: bool,
    /// The addresses from the last successful lookup. A failed lookup leaves them unchanged.
    addresses: Vec<SocketAddr>,
    error: Option<ResolveError>,
    /// The number of consecutive answers that listed only this node.
    self_only_answer_count: u32,
    /// The time of the next lookup; `None` while one is in flight.
    next_lookup: Option<Duration>,
    /// The number of lookups since this node gained its first peer or lost its last one.
    lookup_count: u32,
}

/// The DNS query variants that a node without peers uses in sequence. Each entry holds the lookup number at which the variant
/// starts, the DNS flags, and whether to always query SRV.
///
/// Each new variant bypasses DNS caches. A cache would otherwise repeat a stale answer without the pods for half a minute
/// (CoreDNS with `cache 30`). The intervals between variants grow, so that unused variants remain even if the pods are listed
/// late.
const QUERY_VARIANTS: [(u32, CacheBypassFlags, bool); 2 * CacheBypassFlags::ALL.len()] = {
    let [first, second, third, fourth] = CacheBypassFlags::ALL;
    [
        (0, first, false),
        // Switch variants for the second lookup, so that its answer is not a cached copy of the first. See
        // `SELF_ONLY_ANSWERS_MIN`.
        (1, second, false),
        (3, first, true),
        (4, second, true),
        (6, third, false),
        (8, fourth, false),
        (11, third, true),
        (14, fourth, true),
    ]
};
/// The number of lookups after which the query variants repeat. This many lookups take half a minute, so the first variant's
/// cached answer has expired by then.
const LOOKUPS_PER_VARIANT_CYCLE: u32 = 20;

/// Schedules peer discovery for as long as the node runs.
#[derive(Debug, Default)]
pub(super) struct Scheduler {
    sources: Vec<PeerSource>,
    /// The number of configured sources. All dynamic seeds are stored as one additional source after the configured ones.
    configured_source_count: usize,
    local_addresses: BTreeSet<SocketAddr>,
    live_peers: BTreeSet<SocketAddr>,
    alone_since: Option<Duration>,
    sources_to_query: VecDeque<usize>,
    addresses_to_contact: BTreeSet<SocketAddr>,
    lookup_counts_by_outcome: [u64; 3],
}

impl Scheduler {
    /// Creates the scheduler of a node with the address `own`, which discovers peers through `seeds` and the DNS names
    /// `services`.
    pub(super) fn new(seeds: &[String], services: &[String], own: SocketAddr) -> Self {
        let source = |name: &String, is_service| {
            let address: Option<SocketAddr> = name.parse().ok();
            PeerSource {
                name: name.clone(),
                is_service,
                is_literal_address: address.is_some(),
                addresses: address.map(canonical_address).into_iter().collect(),
                next_lookup: Some(Duration::ZERO),
                ..PeerSource::default()
            }
        };
        let configured = seeds.len() + services.len();
        let seeds = seeds.iter().map(|name| source(name, false));
        let services = services.iter().map(|name| source(name, true));
        Self {
            sources: seeds.chain(services).collect(),
            configured_source_count: configured,
            local_addresses: BTreeSet::from([canonical_address(own)]),
            alone_since: Some(Duration::ZERO),
            ..Self::default()
        }
    }

    /// Updates the live peers. If the last peer is lost, discovery restarts immediately.
    pub(super) fn handle_live_peers(&mut self, live: impl IntoIterator<Item = SocketAddr>, now: Duration) {
        let had_peers = !self.live_peers.is_empty();
        self.live_peers = live.into_iter().map(canonical_address).collect();
        self.addresses_to_contact
            .retain(|it| !self.live_peers.contains(it));
        let has_peers = !self.live_peers.is_empty();
        if had_peers == has_peers {
            return;
        }
        self.alone_since = (!has_peers).then_some(now);
        for source in &mut self.sources {
            source.lookup_count = 0;
            source.self_only_answer_count = 0;
            if !has_peers && source.next_lookup.is_some() {
                source.next_lookup = Some(now);
            }
        }
    }

    /// Replaces the dynamic seeds, and contacts the unknown ones immediately.
    pub(super) fn handle_dynamic_seeds(&mut self, seeds: &[SocketAddr], now: Duration) {
        self.sources.truncate(self.configured_source_count);
        let addresses = seeds.iter().copied().map(canonical_address);
        self.sources.push(PeerSource {
            is_literal_address: true,
            addresses: addresses.take(ADDRESSES_MAX).collect(),
            next_lookup: Some(now),
            ..PeerSource::default()
        });
    }

    /// Records `address` as another address of this node.
    pub(super) fn add_local_address(&mut self, address: SocketAddr) {
        self.local_addresses.insert(canonical_address(address));
    }

    /// Records that `address` no longer belongs to this node.
    pub(super) fn remove_local_address(&mut self, address: SocketAddr) {
        self.local_addresses.remove(&canonical_address(address));
    }

    /// Queues the lookups and contacts that are due, for the caller to poll.
    pub(super) fn handle_timeout(&mut self, now: Duration, rng: &mut impl Rng) {
        for index in 0..self.sources.len() {
            let source = &mut self.sources[index];
            if source.next_lookup.is_none_or(|due| due > now) {
                continue;
            }
            if source.is_literal_address {
                self.queue_contacts(index);
                self.schedule_lookup(index, now, rng);
            } else {
                source.next_lookup = None;
                self.sources_to_query.push_back(index);
            }
        }
    }

    /// Handles the lookup result for the source at `index`.
    pub(super) fn handle_dns_answer(
        &mut self,
        index: usize,
        answer: Result<ResolvedPeers, ResolveError>,
        now: Duration,
        rng: &mut impl Rng,
    ) {
        let Some(source) = self.sources.get_mut(index) else {
            return;
        };
        let outcome = match answer {
            Ok(found) if !found.addresses.is_empty() => {
                let failed = found.partial_error;
                let mut addresses: Vec<_> = found.addresses.into_iter().map(canonical_address).collect();
                addresses.sort_unstable();
                addresses.dedup();
                addresses.truncate(ADDRESSES_MAX);
                let is_alone =
                    failed.is_none() && addresses.iter().all(|it| self.local_addresses.contains(it));
                let answers = source.self_only_answer_count.saturating_add(1);
                source.self_only_answer_count = if is_alone { answers } else { 0 };
                source.addresses = addresses;
                source.error = failed.map(ResolveError::QueryFailed);
                if source.error.is_some() { 2 } else { 0 }
            }
            Ok(_) | Err(ResolveError::NoRecords) => {
                source.self_only_answer_count = 0;
                source.error = Some(ResolveError::NoRecords);
                1
            }
            Err(error) => {
                source.self_only_answer_count = 0;
                source.error = Some(error);
                2
            }
        };
        self.lookup_counts_by_outcome[outcome] += 1;
        self.queue_contacts(index);
        self.schedule_lookup(index, now, rng);
    }

    /// Returns when to call [`Scheduler::handle_timeout`]; `None` while all sources are waiting for answers.
    pub(super) fn poll_timeout(&self) -> Option<Duration> {
        self.sources.iter().filter_map(|source| source.next_lookup).min()
    }

    /// Returns the next name to resolve. Pass each result to [`Scheduler::handle_dns_answer`] exactly once.
    pub(super) fn poll_query(&mut self) -> Option<DnsQuery> {
        let index = self.sources_to_query.pop_front()?;
        let source = self.sources.get(index)?;
        let (cache_bypass, always_query_srv) = if self.live_peers.is_empty() {
            source.query_variant()
        } else {
            (CacheBypassFlags::default(), true)
        };
        let (short, long) = SHORT_AND_LONG_LOOKUP_TIMEOUTS;
        let is_long = source.lookup_count % LOOKUPS_PER_LONG_TIMEOUT == LOOKUPS_PER_LONG_TIMEOUT - 1;
        Some(DnsQuery {
            cache_bypass,
            always_query_srv,
            source_index: index,
            name: source.name.clone(),
            is_service: source.is_service,
            last_addresses: source.addresses.clone(),
            timeout: if is_long { long } else { short },
        })
    }

    /// Returns the next address to contact, which belongs neither to this node nor to a live peer.
    pub(super) fn poll_address_to_contact(&mut self) -> Option<SocketAddr> {
        self.addresses_to_contact.pop_first()
    }

    /// Returns the addresses that any source lists.
    pub(super) fn listed(&self) -> BTreeSet<SocketAddr> {
        self.sources
            .iter()
            .flat_map(|source| &source.addresses)
            .copied()
            .collect()
    }

    /// Returns the addresses of each source.
    pub(super) fn listings(&self) -> impl Iterator<Item = Listing<'_>> {
        self.sources.iter().enumerate().map(|(index, source)| Listing {
            kind: match source.is_service {
                true => SourceKind::Dns,
                false if index < self.configured_source_count => SourceKind::Seed,
                false => SourceKind::Dynamic,
            },
            seed_name: (!source.is_service && !source.is_literal_address).then_some(source.name.as_str()),
            addresses: &source.addresses,
        })
    }

    /// Returns the seeds and DNS names that have never been resolved.
    pub(super) fn unresolved_names(&self) -> impl Iterator<Item = &str> {
        let names = self.sources.iter().filter(|source| !source.is_literal_address);
        names
            .filter(|source| source.addresses.is_empty())
            .map(|source| source.name.as_str())
    }

    /// Returns the known addresses of this node.
    pub(super) fn local_addresses(&self) -> &BTreeSet<SocketAddr> {
        &self.local_addresses
    }

    /// Returns the current results of the lookups, without the answers of the listed addresses.
    pub(super) fn status(&self) -> DiscoveryStatus {
        let distinct = self.listed();
        // Count this node even if no source lists it. Otherwise, a single seed that names another node would look like a
        // one-node cluster.
        let lacks_own =
            !distinct.is_empty() && !self.local_addresses.iter().any(|own| distinct.contains(own));
        let [answered, nothing, failed] = self.lookup_counts_by_outcome;
        let names = self.sources.iter().filter(|source| !source.is_literal_address);
        DiscoveryStatus {
            addresses: distinct.len() + usize::from(lacks_own),
            listed: distinct.into_iter().collect(),
            silent: Vec::new(),
            listed_nodes: ListedNodes::new(),
            names: names.map(PeerSource::status).collect(),
            lookups: [("answered", answered), ("nothing", nothing), ("failed", failed)],
            alone_since: self.alone_since,
            dns_lists_only_self: self.sources.iter().all(|source| self.lists_only_self(source)),
            dns_omits_self: self.dns_omits_self(),
            dns_node_count: self.dns_node_count(),
        }
    }

    fn lists_only_self(&self, source: &PeerSource) -> bool {
        let mut addresses = source.addresses.iter();
        let is_own = addresses.all(|address| self.local_addresses.contains(address));
        is_own && (source.is_literal_address || source.self_only_answer_count >= SELF_ONLY_ANSWERS_MIN)
    }

    /// Returns whether every service name has a DNS answer and no answer lists this node. Such answers are older than this
    /// node, so they may also omit other nodes that started at the same time.
    fn dns_omits_self(&self) -> bool {
        let own: BTreeSet<IpAddr> = self.local_addresses.iter().map(SocketAddr::ip).collect();
        let mut services = self.sources.iter().filter(|source| source.is_service).peekable();
        let is_answered = |source: &PeerSource| match source.error {
            None => !source.addresses.is_empty(),
            Some(ResolveError::NoRecords) => true,
            Some(ResolveError::QueryFailed(_)) => false,
        };
        services.peek().is_some()
            && services.all(|source| {
                is_answered(source) && !source.addresses.iter().any(|address| own.contains(&address.ip()))
            })
    }

    /// Returns the number of nodes that the service names list, including this one. A node may have both an IPv4 and an IPv6
    /// address, so only the larger family is counted.
    fn dns_node_count(&self) -> Option<usize> {
        let services = || self.sources.iter().filter(|source| source.is_service);
        if services().any(|source| source.addresses.is_empty()) {
            return None;
        }
        let listed = services().flat_map(|source| &source.addresses);
        let remote = listed.filter(|address| !self.local_addresses.contains(address));
        let others: BTreeSet<IpAddr> = remote.map(SocketAddr::ip).collect();
        let of_ipv4 = others.iter().filter(|ip| ip.is_ipv4()).count();
        Some(of_ipv4.max(others.len() - of_ipv4) + 1)
    }

    fn queue_contacts(&mut self, index: usize) {
        let addresses = self.sources.get(index).map(|source| &source.addresses);
        let addresses = addresses.into_iter().flatten();
        let unknown = addresses
            .filter(|address| !self.local_addresses.contains(address) && !self.live_peers.contains(address));
        self.addresses_to_contact.extend(unknown);
    }

    /// Schedules the next lookup of the source at `index`, with exponential backoff while no peer is known. Jitter keeps nodes
    /// that start together from querying together.
    fn schedule_lookup(&mut self, index: usize, now: Duration, rng: &mut impl Rng) {
        let nodes = u32::try_from(self.live_peers.len() + 1).unwrap_or(u32::MAX);
        let Some(source) = self.sources.get_mut(index) else {
            return;
        };
        let pause = if nodes == 1 {
            let (first, longest) = LOOKUP_BACKOFF_RANGE;
            let factor = 1 << source.lookup_count.min(10);
            let full = first.saturating_mul(factor).min(longest);
            full.mul_f64(rng.random_range(0.75..=1.0))
        } else {
            let (shortest, longest) = REFRESH_INTERVAL_RANGE;
            let max = REFRESH_DELAY_PER_NODE.saturating_mul(nodes.max(3)).min(longest);
            rng.random_range(shortest..=max)
        };
        source.lookup_count = source.lookup_count.saturating_add(1);
        source.next_lookup = Some(now.saturating_add(pause));
    }
}

impl PeerSource {
    /// Returns the DNS flags for the current lookup, and whether to always query SRV records.
    fn query_variant(&self) -> (CacheBypassFlags, bool) {
        let lookup = self.lookup_count % LOOKUPS_PER_VARIANT_CYCLE;
        let current = QUERY_VARIANTS.iter().rev().find(|(begins, ..)| *begins <= lookup);
        let default = (CacheBypassFlags::default(), true);
        current.map_or(default, |&(_, flags, query_srv)| (flags, query_srv))
    }

    fn status(&self) -> DnsNameStatus {
        DnsNameStatus {
            name: self.name.clone(),
            addresses: self.addresses.clone(),
            error: self.error.as_ref().map(ToString::to_string),
        }
    }
}

/// Converts an IPv4-mapped IPv6 address to IPv4 (RFC 4291, section 2.5.5.2).
fn canonical_address(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

#[cfg(test)]
mod tests;
