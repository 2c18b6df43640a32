//! Assigns the hosts of one port to routes, with priorities that follow the precedence rules of the Gateway API.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use weir_config::Origin;

use super::table::{ProxyRoute, Socket};
use crate::gateway_api::{Attachment, Gateway, listeners_at};
use crate::resources::Hostname;
use crate::route_model::{Action, Match, Route, Rule};

/// The highest priority of a match.
const PRIORITY_MAX: usize = 10_000;

/// The precedence of a host: by the listener's hostname, then by the route's. A wildcard for one label precedes one for any depth. The
/// route's tier breaks ties.
type Level = ((usize, usize), (usize, usize), (bool, usize));

/// The assignment of one socket's hosts to routes.
pub(super) struct Claims {
    /// By route index: its hosts, each with the priority of its matches.
    hosts: BTreeMap<usize, BTreeMap<Hostname, u16>>,
    /// Hosts whose unmatched requests must not reach a less specific listener, each with the priority of its 404 route.
    closed: BTreeMap<Hostname, u16>,
    /// The combinations of priority, host and match that already have a rule.
    taken: HashSet<(u16, Hostname, Match)>,
}

impl Claims {
    pub(super) fn of(
        socket: &Socket,
        gateways: &[Gateway<'_>],
        routes: &[Route<'_>],
        attachments: &[Vec<Attachment>],
    ) -> Self {
        let listeners = &gateways[socket.gateway].listeners;
        let here: Vec<_> = socket.listeners_in(gateways).map(|one| &one.hostname).collect();
        let mut levels = BTreeMap::<usize, BTreeMap<Hostname, Level>>::new();
        for (position, (route, attachments)) in routes.iter().zip(attachments).enumerate() {
            let attached = listeners_at(attachments, socket.gateway);
            for listener in attached.iter().filter(|index| socket.listeners.contains(index)) {
                let hostname = &listeners[*listener].hostname;
                for written in &route.hostnames {
                    let Some(host) = written.shared(hostname) else {
                        continue;
                    };
                    let is_more_specific = |other: &&Hostname| {
                        *other != hostname && hostname.covers(other) && other.covers(host)
                    };
                    if here.iter().any(is_more_specific) {
                        continue;
                    }
                    let tier = route.tiers.get(written).copied().unwrap_or(0);
                    let level = (
                        hostname.precedence(),
                        written.precedence(),
                        (matches!(written, Hostname::Child(_)), tier),
                    );
                    let of_route = levels.entry(position).or_default();
                    let known = of_route.entry(host.clone()).or_insert(level);
                    *known = level.max(*known);
                }
            }
        }
        let closed = here.iter().filter(|hostname| {
            here.iter()
                .any(|other| other != *hostname && other.covers(hostname))
        });
        let closed =
            closed.map(|hostname| ((*hostname).clone(), (hostname.precedence(), (0, 0), (false, 0))));
        let closed: BTreeMap<_, Level> = closed.collect();
        let priorities = priorities(&levels, &closed);
        let priority = |(host, level)| (host, priorities.get(&level).copied().unwrap_or_default());
        let ranked = |hosts: BTreeMap<Hostname, Level>| hosts.into_iter().map(priority).collect();
        Self {
            hosts: levels
                .into_iter()
                .map(|(route, hosts)| (route, ranked(hosts)))
                .collect(),
            closed: ranked(closed),
            taken: HashSet::new(),
        }
    }

    /// Claims the free matches of `rule`, and returns the hosts grouped by priority and match indexes.
    pub(super) fn claim(
        &mut self,
        route: usize,
        rule: &Rule,
    ) -> BTreeMap<(u16, bool, Vec<usize>), Vec<Hostname>> {
        let mut free = BTreeMap::<_, Vec<_>>::new();
        for (host, priority) in self.hosts.get(&route).into_iter().flatten() {
            let matches = rule.matches.iter().enumerate();
            let matches =
                matches.filter(|(_, one)| self.taken.insert((*priority, host.clone(), (*one).clone())));
            let matches: Vec<_> = matches.map(|(index, _)| index).collect();
            if !matches.is_empty() {
                let is_any = *host == Hostname::Any;
                free.entry((*priority, is_any, matches))
                    .or_default()
                    .push(host.clone());
            }
        }
        free
    }

    /// Returns the 404 routes for the unmatched requests of the closed hosts.
    pub(super) fn closing_routes(&self, socket: &Socket) -> Vec<ProxyRoute<'static>> {
        let everything = Match::default();
        let mut hosts = BTreeMap::<u16, Vec<_>>::new();
        for (host, priority) in &self.closed {
            if !self
                .taken
                .contains(&(*priority, host.clone(), everything.clone()))
            {
                hosts.entry(*priority).or_default().push(host.clone());
            }
        }
        let route = |(priority, hosts)| ProxyRoute {
            name: format!("none_{}_{priority}", socket.name),
            counter_key: None,
            origin: Origin::Nowhere,
            hosts,
            listeners: vec![socket.name.clone()],
            matches: vec![everything.clone()],
            priority,
            port: None,
            limits: BTreeSet::new(),
            class: 0,
            source: None,
            action: std::borrow::Cow::Owned(Action::failing(404)),
        };
        hosts.into_iter().map(route).collect()
    }
}

/// Returns the priority of each level, or nothing if the proxy's own host order suffices. Priorities are needed if routes of one host
/// have different tiers, or if a listener narrows different route hostnames to the same host, where the longer hostname still takes
/// precedence.
fn priorities(
    levels: &BTreeMap<usize, BTreeMap<Hostname, Level>>,
    closed: &BTreeMap<Hostname, Level>,
) -> BTreeMap<Level, u16> {
    let all = || levels.values().flatten();
    let mut by_host = BTreeMap::new();
    let is_host_order_enough =
        all().all(|(host, level)| by_host.insert(host, level).is_none_or(|known| known == level));
    if is_host_order_enough {
        return BTreeMap::new();
    }
    let levels: BTreeSet<Level> = all()
        .map(|(_, level)| *level)
        .chain(closed.values().copied())
        .collect();
    let numbered = levels.into_iter().enumerate();
    let numbered = numbered.map(|(number, level)| {
        let priority = u16::try_from(number.min(PRIORITY_MAX)).unwrap_or_default();
        (level, priority)
    });
    numbered.collect()
}
