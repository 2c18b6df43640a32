//! Decides which names to resolve and which addresses to contact, and when. Pure: time, randomness and answers are arguments.

use std::collections::{BTreeSet, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use rand::Rng;
use weir_io::resolver::{Guise, Unresolved};

use super::dns::Peers;
use super::status::{DiscoveryStatus, NameStatus};

/// First and longest pause while no peer is known.
const SEARCH: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(2));
/// Shortest and longest pause once one is: it costs a lookup, and brings clusters together that started apart.
const WATCH: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(30));
/// The longest pause of a cluster's nodes is this times their number: together they ask as often, however many they
/// are, and a change is seen within 10 s by one of them, which is enough.
const WATCH_SHARE: Duration = Duration::from_millis(2_500);
/// Answers in a row that must show nobody else: an answer may be older than a pod that starts with this one.
const ALONE_ANSWERS: u32 = 2;
/// Longest lookup, with all search domains: the last of them is asked for outside the cluster, which takes long where
/// there is no way out, and the name may appear meanwhile. Now and then there is time for a server that is slow.
const LOOKUP: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(5));
/// Every so many looks at a name take the longer time.
const PATIENT_LOOKS: u32 = 4;
/// Most addresses kept of one name: a headless Service lists every pod.
pub(super) const ADDRESSES_MAX: usize = 1024;

/// What to find out about a place where peers may be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Question {
    /// Which of the places.
    pub(crate) index: usize,
    /// `HOST:PORT`, as configured.
    pub(crate) name: String,
    /// The name stands for many nodes, and may have SRV records.
    pub(crate) is_service: bool,
    /// What was found last.
    pub(crate) known: Vec<SocketAddr>,
    /// How it is put.
    pub(crate) guise: Guise,
    /// Whether to ask for SRV records where there may be no addresses.
    pub(crate) seeks_targets: bool,
    /// How long the answer is waited for.
    pub(crate) time: Duration,
}

/// A place where peers may be: a seed, or a name from DNS.
#[derive(Debug)]
struct SearchedPlace {
    name: String,
    is_service: bool,
    /// It is an address itself: there is nothing to look up.
    is_address: bool,
    /// The last good ones: a failure changes nothing.
    addresses: Vec<SocketAddr>,
    error: Option<Unresolved>,
    /// Answers in a row that showed this node and nobody else.
    alone_answers: u32,
    /// When to look next; nothing while an answer is awaited.
    due: Option<Duration>,
    /// Looks since peers came or went.
    looks: u32,
}

/// How a lone node puts its questions, one after the other, and with which look it begins to: each time in a way that a cache
/// has not answered yet. Else what was said of pods that had not been listed yet would hold for half a minute (CoreDNS with
/// `cache 30`). The pauses grow, so that some are left however late the pods are listed.
const MANNERS: [(u32, Guise, bool); 2 * Guise::ALL.len()] = {
    let [first, second, third, fourth] = Guise::ALL;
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
const MANNERS_LOOKS: u32 = 20;

/// The search for peers, for as long as the node runs.
#[derive(Debug)]
pub(super) struct Search {
    places: Vec<SearchedPlace>,
    /// The number of configured places. The dynamic seeds follow them as one place.
    configured: usize,
    own: BTreeSet<SocketAddr>,
    live: BTreeSet<SocketAddr>,
    alone_since: Option<Duration>,
    questions: VecDeque<usize>,
    calls: BTreeSet<SocketAddr>,
    lookups: [u64; 3],
}

impl Search {
    /// A node reached at `own` that looks for peers at `seeds` and behind the names `services`.
    pub(super) fn new(seeds: &[String], services: &[String], own: SocketAddr) -> Self {
        let place = |name: &String, is_service| {
            let address: Option<SocketAddr> = name.parse().ok();
            SearchedPlace {
                name: name.clone(),
                is_service,
                is_address: address.is_some(),
                addresses: address.map(canonical).into_iter().collect(),
                error: None,
                alone_answers: 0,
                due: Some(Duration::ZERO),
                looks: 0,
            }
        };
        let configured = seeds.len() + services.len();
        let seeds = seeds.iter().map(|name| place(name, false));
        let services = services.iter().map(|name| place(name, true));
        Self {
            places: seeds.chain(services).collect(),
            configured,
            own: BTreeSet::from([canonical(own)]),
            live: BTreeSet::new(),
            alone_since: Some(Duration::ZERO),
            questions: VecDeque::new(),
            calls: BTreeSet::new(),
            lookups: [0; 3],
        }
    }

    /// Membership shows these live peers. Whoever has lost the last one searches anew at once.
    pub(super) fn handle_live(&mut self, live: impl IntoIterator<Item = SocketAddr>, now: Duration) {
        let had_peers = !self.live.is_empty();
        self.live = live.into_iter().map(canonical).collect();
        self.calls.retain(|address| !self.live.contains(address));
        let has_peers = !self.live.is_empty();
        if had_peers == has_peers {
            return;
        }
        self.alone_since = (!has_peers).then_some(now);
        for place in &mut self.places {
            place.looks = 0;
            place.alone_answers = 0;
            if !has_peers && place.due.is_some() {
                place.due = Some(now);
            }
        }
    }

    /// Replaces the dynamic seeds, and calls the unknown ones at once.
    pub(super) fn handle_dynamic_seeds(&mut self, seeds: &[SocketAddr], now: Duration) {
        self.places.truncate(self.configured);
        self.places.push(SearchedPlace {
            name: String::new(),
            is_service: false,
            is_address: true,
            addresses: seeds.iter().copied().map(canonical).take(ADDRESSES_MAX).collect(),
            error: None,
            alone_answers: 0,
            due: Some(now),
            looks: 0,
        });
    }

    /// `address` turned out to be one more of this node.
    pub(super) fn handle_own(&mut self, address: SocketAddr) {
        self.own.insert(canonical(address));
    }

    /// Does what is due: then there are questions and calls to poll.
    pub(super) fn handle_timeout(&mut self, now: Duration, rng: &mut impl Rng) {
        for index in 0..self.places.len() {
            let Some(place) = self.places.get_mut(index) else {
                return;
            };
            if place.due.is_none_or(|due| due > now) {
                continue;
            }
            if place.is_address {
                self.call(index);
                self.pause(index, now, rng);
            } else {
                place.due = None;
                self.questions.push_back(index);
            }
        }
    }

    /// The answer to the question about the place number `index`.
    pub(super) fn handle_answer(
        &mut self,
        index: usize,
        answer: Result<Peers, Unresolved>,
        now: Duration,
        rng: &mut impl Rng,
    ) {
        let Some(place) = self.places.get_mut(index) else {
            return;
        };
        let outcome = match answer {
            Ok(Peers { addresses, failed }) if !addresses.is_empty() => {
                let mut addresses: Vec<_> = addresses.into_iter().map(canonical).collect();
                addresses.sort_unstable();
                addresses.dedup();
                addresses.truncate(ADDRESSES_MAX);
                let is_alone = failed.is_none() && addresses.iter().all(|address| self.own.contains(address));
                place.alone_answers = if is_alone {
                    place.alone_answers.saturating_add(1)
                } else {
                    0
                };
                place.addresses = addresses;
                place.error = failed.map(Unresolved::Failed);
                if place.error.is_some() { 2 } else { 0 }
            }
            Ok(_) | Err(Unresolved::Nothing) => {
                place.alone_answers = 0;
                place.error = Some(Unresolved::Nothing);
                1
            }
            Err(error) => {
                place.alone_answers = 0;
                place.error = Some(error);
                2
            }
        };
        if let Some(count) = self.lookups.get_mut(outcome) {
            *count += 1;
        }
        self.call(index);
        self.pause(index, now, rng);
    }

    /// When [`Search::handle_timeout`] is to be called; never while only answers are awaited.
    pub(super) fn poll_timeout(&self) -> Option<Duration> {
        self.places.iter().filter_map(|place| place.due).min()
    }

    /// What to look up now. Each question is answered once, by [`Search::handle_answer`].
    pub(super) fn poll_question(&mut self) -> Option<Question> {
        let index = self.questions.pop_front()?;
        let place = self.places.get(index)?;
        let (guise, seeks_targets) = if self.live.is_empty() {
            place.manner()
        } else {
            (Guise::default(), true)
        };
        Some(Question {
            guise,
            seeks_targets,
            index,
            name: place.name.clone(),
            is_service: place.is_service,
            known: place.addresses.clone(),
            time: if place.looks % PATIENT_LOOKS == PATIENT_LOOKS - 1 {
                LOOKUP.1
            } else {
                LOOKUP.0
            },
        })
    }

    /// Whom to call now: an address that is neither this node's nor a live peer's.
    pub(super) fn poll_call(&mut self) -> Option<SocketAddr> {
        self.calls.pop_first()
    }

    /// What the search has come to.
    pub(super) fn status(&self) -> DiscoveryStatus {
        let distinct: BTreeSet<_> = self.places.iter().flat_map(|place| &place.addresses).collect();
        // A single seed usually names another node, and must not look like a cluster of one.
        let lacks_own = !distinct.is_empty() && !self.own.iter().any(|own| distinct.contains(own));
        let [answered, nothing, failed] = self.lookups;
        let names = self.places.iter().filter(|place| !place.is_address);
        DiscoveryStatus {
            addresses: distinct.len() + usize::from(lacks_own),
            names: names.map(SearchedPlace::status).collect(),
            lookups: [("answered", answered), ("nothing", nothing), ("failed", failed)],
            alone_since: self.alone_since,
            shows_nobody_else: self.places.iter().all(|place| self.shows_nobody_else(place)),
            is_unlisted: self.is_unlisted(),
            nodes_shown: self.nodes_shown(),
        }
    }

    fn shows_nobody_else(&self, place: &SearchedPlace) -> bool {
        let is_own = place.addresses.iter().all(|address| self.own.contains(address));
        is_own && (place.is_address || place.alone_answers >= ALONE_ANSWERS)
    }

    /// Whether names of services are answered for, and not with this node. What is said then is older than this node, so the
    /// others that start with it may be missing, too.
    fn is_unlisted(&self) -> bool {
        let own: BTreeSet<IpAddr> = self.own.iter().map(SocketAddr::ip).collect();
        let mut services = self.places.iter().filter(|place| place.is_service).peekable();
        let is_answered = |place: &SearchedPlace| match place.error {
            None => !place.addresses.is_empty(),
            Some(Unresolved::Nothing) => true,
            Some(Unresolved::Failed(_)) => false,
        };
        services.peek().is_some()
            && services.all(|place| {
                is_answered(place) && !place.addresses.iter().any(|address| own.contains(&address.ip()))
            })
    }

    /// How many nodes the names of services show, this one included. A node may have an address of each family, so
    /// they are not added up.
    fn nodes_shown(&self) -> Option<usize> {
        let services = || self.places.iter().filter(|place| place.is_service);
        if services().any(|place| place.addresses.is_empty()) {
            return None;
        }
        let others: BTreeSet<IpAddr> = services()
            .flat_map(|place| &place.addresses)
            .filter(|address| !self.own.contains(address))
            .map(SocketAddr::ip)
            .collect();
        let of_ipv4 = others.iter().filter(|ip| ip.is_ipv4()).count();
        Some(of_ipv4.max(others.len() - of_ipv4) + 1)
    }

    fn call(&mut self, index: usize) {
        let addresses = self.places.get(index).map(|place| &place.addresses);
        let strangers = addresses
            .into_iter()
            .flatten()
            .filter(|address| !self.own.contains(address) && !self.live.contains(address));
        self.calls.extend(strangers);
    }

    /// Sets when the place number `index` is due again: soon while no peer is known, but later each time. The pause
    /// is random, so that nodes that start together do not ask together.
    fn pause(&mut self, index: usize, now: Duration, rng: &mut impl Rng) {
        let nodes = u32::try_from(self.live.len() + 1).unwrap_or(u32::MAX);
        let Some(place) = self.places.get_mut(index) else {
            return;
        };
        let pause = if nodes == 1 {
            let (first, longest) = SEARCH;
            let full = first.saturating_mul(1 << place.looks.min(10)).min(longest);
            full.mul_f64(rng.random_range(0.75..=1.0))
        } else {
            let (shortest, longest) = WATCH;
            let most = WATCH_SHARE.saturating_mul(nodes.max(3)).min(longest);
            rng.random_range(shortest..=most)
        };
        place.looks = place.looks.saturating_add(1);
        place.due = Some(now.saturating_add(pause));
    }
}

impl SearchedPlace {
    /// How to ask for it now, and whether for SRV records that may not be there.
    fn manner(&self) -> (Guise, bool) {
        let look = self.looks % MANNERS_LOOKS;
        let begun = MANNERS.iter().rev().find(|(begins, ..)| *begins <= look);
        begun.map_or((Guise::default(), true), |(_, guise, seeks_targets)| {
            (*guise, *seeks_targets)
        })
    }

    fn status(&self) -> NameStatus {
        NameStatus {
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
