//! Decides which names to resolve and which addresses to contact, and when. Pure: time, randomness and answers are arguments.

use std::collections::{BTreeSet, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use rand::Rng;
use weir_io::resolver::{CacheBypassFlags, ResolveError};

use super::dns::ResolvedPeers;
use super::status::{DiscoveryStatus, DnsNameStatus};

/// First and longest pause while no peer is known.
const SEARCH_BACKOFF: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(2));
/// Shortest and longest pause once one is: it costs a lookup, and brings clusters together that started apart.
const REFRESH_INTERVAL: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(30));
/// The longest pause of a cluster's nodes is this times their number: together they ask as often, however many they
/// are, and a change is seen within 10 s by one of them, which is enough.
const REFRESH_PER_NODE: Duration = Duration::from_millis(2_500);
/// Answers in a row that must show nobody else: an answer may be older than a pod that starts with this one.
const ALONE_ANSWERS: u32 = 2;
/// Longest lookup, with all search domains: the last of them is asked for outside the cluster, which takes long where
/// there is no way out, and the name may appear meanwhile. Now and then there is time for a server that is slow.
const LOOKUP_TIMEOUT: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(5));
/// Every so many looks at a name take the longer time.
const LONG_LOOKUP_EVERY: u32 = 4;
/// Most addresses kept of one name: a headless Service lists every pod.
pub(super) const ADDRESSES_MAX: usize = 1024;

/// What to find out about a place where peers may be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DnsQuery {
    /// Which of the places.
    pub(crate) index: usize,
    /// `HOST:PORT`, as configured.
    pub(crate) name: String,
    /// The name stands for many nodes, and may have SRV records.
    pub(crate) is_service: bool,
    /// What was found last.
    pub(crate) last_addresses: Vec<SocketAddr>,
    /// How it is put.
    pub(crate) cache_flags: CacheBypassFlags,
    /// Whether to ask for SRV records where there may be no addresses.
    pub(crate) always_query_srv: bool,
    /// How long the answer is waited for.
    pub(crate) timeout: Duration,
}

/// A place where peers may be: a seed, or a name from DNS.
#[derive(Debug)]
struct PeerSource {
    name: String,
    is_service: bool,
    /// It is an address itself: there is nothing to look up.
    is_address: bool,
    /// The last good ones: a failure changes nothing.
    addresses: Vec<SocketAddr>,
    error: Option<ResolveError>,
    /// Answers in a row that showed this node and nobody else.
    alone_answers: u32,
    /// When to look next; nothing while an answer is awaited.
    next_lookup: Option<Duration>,
    /// Looks since peers came or went.
    lookup_count: u32,
}

/// How a lone node puts its questions, one after the other, and with which look it begins to: each time in a way that a cache
/// has not answered yet. Else what was said of pods that had not been listed yet would hold for half a minute (CoreDNS with
/// `cache 30`). The pauses grow, so that some are left however late the pods are listed.
const QUERY_VARIANTS: [(u32, CacheBypassFlags, bool); 2 * CacheBypassFlags::ALL.len()] = {
    let [first, second, third, fourth] = CacheBypassFlags::ALL;
    [
        (0, first, false),
        // Two answers that show nobody else have to be two: see `ALONE_ANSWERS`.
        (1, second, false),
        (3, first, true),
        (4, second, true),
        (6, third, false),
        (8, fourth, false),
        (11, third, true),
        (14, fourth, true),
    ]
};
/// After so many looks, which take half a minute, what was answered first has aged.
const VARIANT_CYCLE: u32 = 20;

/// The search for peers, for as long as the node runs.
#[derive(Debug)]
pub(super) struct Scheduler {
    sources: Vec<PeerSource>,
    /// The number of configured places. The dynamic seeds follow them as one place.
    configured_count: usize,
    local_addresses: BTreeSet<SocketAddr>,
    live_peers: BTreeSet<SocketAddr>,
    alone_since: Option<Duration>,
    pending_queries: VecDeque<usize>,
    to_contact: BTreeSet<SocketAddr>,
    outcome_counts: [u64; 3],
}

impl Scheduler {
    /// A node reached at `local_addresses` that looks for peers at `seeds` and behind the names `services`.
    pub(super) fn new(seeds: &[String], services: &[String], own: SocketAddr) -> Self {
        let source = |name: &String, is_service| {
            let address: Option<SocketAddr> = name.parse().ok();
            PeerSource {
                name: name.clone(),
                is_service,
                is_address: address.is_some(),
                addresses: address.map(canonical).into_iter().collect(),
                error: None,
                alone_answers: 0,
                next_lookup: Some(Duration::ZERO),
                lookup_count: 0,
            }
        };
        let configured = seeds.len() + services.len();
        let seeds = seeds.iter().map(|name| source(name, false));
        let services = services.iter().map(|name| source(name, true));
        Self {
            sources: seeds.chain(services).collect(),
            configured_count: configured,
            local_addresses: BTreeSet::from([canonical(own)]),
            live_peers: BTreeSet::new(),
            alone_since: Some(Duration::ZERO),
            pending_queries: VecDeque::new(),
            to_contact: BTreeSet::new(),
            outcome_counts: [0; 3],
        }
    }

    /// Membership shows these live peers. Whoever has lost the last one searches anew at once.
    pub(super) fn handle_live_peers(&mut self, live: impl IntoIterator<Item = SocketAddr>, now: Duration) {
        let had_peers = !self.live_peers.is_empty();
        self.live_peers = live.into_iter().map(canonical).collect();
        self.to_contact.retain(|address| !self.live_peers.contains(address));
        let has_peers = !self.live_peers.is_empty();
        if had_peers == has_peers {
            return;
        }
        self.alone_since = (!has_peers).then_some(now);
        for source in &mut self.sources {
            source.lookup_count = 0;
            source.alone_answers = 0;
            if !has_peers && source.next_lookup.is_some() {
                source.next_lookup = Some(now);
            }
        }
    }

    /// Replaces the dynamic seeds, and calls the unknown ones at once.
    pub(super) fn handle_dynamic_seeds(&mut self, seeds: &[SocketAddr], now: Duration) {
        self.sources.truncate(self.configured_count);
        self.sources.push(PeerSource {
            name: String::new(),
            is_service: false,
            is_address: true,
            addresses: seeds.iter().copied().map(canonical).take(ADDRESSES_MAX).collect(),
            error: None,
            alone_answers: 0,
            next_lookup: Some(now),
            lookup_count: 0,
        });
    }

    /// `address` turned out to be one more of this node.
    pub(super) fn add_local_address(&mut self, address: SocketAddr) {
        self.local_addresses.insert(canonical(address));
    }

    /// Does what is due: then there are questions and calls to poll.
    pub(super) fn handle_timeout(&mut self, now: Duration, rng: &mut impl Rng) {
        for index in 0..self.sources.len() {
            let Some(source) = self.sources.get_mut(index) else {
                return;
            };
            if source.next_lookup.is_none_or(|due| due > now) {
                continue;
            }
            if source.is_address {
                self.queue_contacts(index);
                self.schedule_next(index, now, rng);
            } else {
                source.next_lookup = None;
                self.pending_queries.push_back(index);
            }
        }
    }

    /// The answer to the question about the place number `index`.
    pub(super) fn handle_answer(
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
            Ok(ResolvedPeers { addresses, partial_error: failed }) if !addresses.is_empty() => {
                let mut addresses: Vec<_> = addresses.into_iter().map(canonical).collect();
                addresses.sort_unstable();
                addresses.dedup();
                addresses.truncate(ADDRESSES_MAX);
                let is_alone = failed.is_none() && addresses.iter().all(|address| self.local_addresses.contains(address));
                source.alone_answers = if is_alone {
                    source.alone_answers.saturating_add(1)
                } else {
                    0
                };
                source.addresses = addresses;
                source.error = failed.map(ResolveError::Failed);
                if source.error.is_some() { 2 } else { 0 }
            }
            Ok(_) | Err(ResolveError::NoRecords) => {
                source.alone_answers = 0;
                source.error = Some(ResolveError::NoRecords);
                1
            }
            Err(error) => {
                source.alone_answers = 0;
                source.error = Some(error);
                2
            }
        };
        if let Some(count) = self.outcome_counts.get_mut(outcome) {
            *count += 1;
        }
        self.queue_contacts(index);
        self.schedule_next(index, now, rng);
    }

    /// When [`Scheduler::handle_timeout`] is to be called; never while only answers are awaited.
    pub(super) fn poll_timeout(&self) -> Option<Duration> {
        self.sources.iter().filter_map(|source| source.next_lookup).min()
    }

    /// What to look up now. Each question is answered once, by [`Scheduler::handle_answer`].
    pub(super) fn poll_query(&mut self) -> Option<DnsQuery> {
        let index = self.pending_queries.pop_front()?;
        let source = self.sources.get(index)?;
        let (cache_flags, always_query_srv) = if self.live_peers.is_empty() {
            source.query_variant()
        } else {
            (CacheBypassFlags::default(), true)
        };
        Some(DnsQuery {
            cache_flags,
            always_query_srv,
            index,
            name: source.name.clone(),
            is_service: source.is_service,
            last_addresses: source.addresses.clone(),
            timeout: if source.lookup_count % LONG_LOOKUP_EVERY == LONG_LOOKUP_EVERY - 1 {
                LOOKUP_TIMEOUT.1
            } else {
                LOOKUP_TIMEOUT.0
            },
        })
    }

    /// Whom to call now: an address that is neither this node's nor a live peer's.
    pub(super) fn poll_contact(&mut self) -> Option<SocketAddr> {
        self.to_contact.pop_first()
    }

    /// What the search has come to.
    pub(super) fn status(&self) -> DiscoveryStatus {
        let distinct: BTreeSet<_> = self.sources.iter().flat_map(|source| &source.addresses).collect();
        // A single seed usually names another node, and must not look like a cluster of one.
        let lacks_own = !distinct.is_empty() && !self.local_addresses.iter().any(|own| distinct.contains(own));
        let [answered, nothing, failed] = self.outcome_counts;
        let names = self.sources.iter().filter(|source| !source.is_address);
        DiscoveryStatus {
            addresses: distinct.len() + usize::from(lacks_own),
            names: names.map(PeerSource::status).collect(),
            lookups: [("answered", answered), ("nothing", nothing), ("failed", failed)],
            alone_since: self.alone_since,
            lists_only_self: self.sources.iter().all(|source| self.lists_only_self(source)),
            is_unlisted: self.is_unlisted(),
            listed_nodes: self.listed_nodes(),
        }
    }

    fn lists_only_self(&self, source: &PeerSource) -> bool {
        let is_own = source.addresses.iter().all(|address| self.local_addresses.contains(address));
        is_own && (source.is_address || source.alone_answers >= ALONE_ANSWERS)
    }

    /// Whether names of services are answered for, and not with this node. What is said then is older than this node, so the
    /// others that start with it may be missing, too.
    fn is_unlisted(&self) -> bool {
        let own: BTreeSet<IpAddr> = self.local_addresses.iter().map(SocketAddr::ip).collect();
        let mut services = self.sources.iter().filter(|source| source.is_service).peekable();
        let is_answered = |source: &PeerSource| match source.error {
            None => !source.addresses.is_empty(),
            Some(ResolveError::NoRecords) => true,
            Some(ResolveError::Failed(_)) => false,
        };
        services.peek().is_some()
            && services.all(|source| {
                is_answered(source) && !source.addresses.iter().any(|address| own.contains(&address.ip()))
            })
    }

    /// How many nodes the names of services show, this one included. A node may have an address of each family, so
    /// they are not added up.
    fn listed_nodes(&self) -> Option<usize> {
        let services = || self.sources.iter().filter(|source| source.is_service);
        if services().any(|source| source.addresses.is_empty()) {
            return None;
        }
        let others: BTreeSet<IpAddr> = services()
            .flat_map(|source| &source.addresses)
            .filter(|address| !self.local_addresses.contains(address))
            .map(SocketAddr::ip)
            .collect();
        let of_ipv4 = others.iter().filter(|ip| ip.is_ipv4()).count();
        Some(of_ipv4.max(others.len() - of_ipv4) + 1)
    }

    fn queue_contacts(&mut self, index: usize) {
        let addresses = self.sources.get(index).map(|source| &source.addresses);
        let unknown = addresses
            .into_iter()
            .flatten()
            .filter(|address| !self.local_addresses.contains(address) && !self.live_peers.contains(address));
        self.to_contact.extend(unknown);
    }

    /// Sets when the place number `index` is due again: soon while no peer is known, but later each time. The pause
    /// is random, so that nodes that start together do not ask together.
    fn schedule_next(&mut self, index: usize, now: Duration, rng: &mut impl Rng) {
        let nodes = u32::try_from(self.live_peers.len() + 1).unwrap_or(u32::MAX);
        let Some(source) = self.sources.get_mut(index) else {
            return;
        };
        let pause = if nodes == 1 {
            let (first, longest) = SEARCH_BACKOFF;
            let full = first.saturating_mul(1 << source.lookup_count.min(10)).min(longest);
            full.mul_f64(rng.random_range(0.75..=1.0))
        } else {
            let (shortest, longest) = REFRESH_INTERVAL;
            let max = REFRESH_PER_NODE.saturating_mul(nodes.max(3)).min(longest);
            rng.random_range(shortest..=max)
        };
        source.lookup_count = source.lookup_count.saturating_add(1);
        source.next_lookup = Some(now.saturating_add(pause));
    }
}

impl PeerSource {
    /// How to ask for it now, and whether for SRV records that may not be there.
    fn query_variant(&self) -> (CacheBypassFlags, bool) {
        let lookup = self.lookup_count % VARIANT_CYCLE;
        let current = QUERY_VARIANTS.iter().rev().find(|(begins, ..)| *begins <= lookup);
        current.map_or((CacheBypassFlags::default(), true), |(_, cache_flags, always_query_srv)| {
            (*cache_flags, *always_query_srv)
        })
    }

    fn status(&self) -> DnsNameStatus {
        DnsNameStatus {
            name: self.name.clone(),
            addresses: self.addresses.clone(),
            error: self.error.as_ref().map(ToString::to_string),
        }
    }
}

/// An IPv4 address is the same however it was written (RFC 4291, section 2.5.5.2).
fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

#[cfg(test)]
mod tests;
