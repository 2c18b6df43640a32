//! Assigns the hosts of one port to routes, with priorities that follow the precedence rules of the Gateway API.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use weir_config::Origin;

use super::table::{GatewayPort, ProxyRoute};
use crate::gateway_api::{Attachment, Gateway, attached_listeners};
use crate::resources::Hostname;
use crate::route_model::{Action, Match, Route, Rule};

/// The highest priority of a match.
const PRIORITY_MAX: usize = 10_000;

/// The sort key of a host. It compares the listener's hostname, then the route's hostname, with single-label wildcards before
/// multi-label ones. The route's rank on the host breaks ties.
type HostPrecedence = ((usize, usize), (usize, usize), (bool, usize));

/// The assignment of the hosts on one Gateway port to routes.
pub(super) struct HostClaims {
    /// The hosts of each route, by route index, each with the priority of its matches.
    hosts_by_route: BTreeMap<usize, BTreeMap<Hostname, u16>>,
    /// Hosts whose unmatched requests must not reach a less specific listener, each with the priority of its 404 route.
    not_found_priority_by_host: BTreeMap<Hostname, u16>,
    /// The combinations of priority, host and match that already have a rule.
    claimed_matches: HashSet<(u16, Hostname, Match)>,
}

impl HostClaims {
    pub(super) fn new(
        socket: &GatewayPort,
        gateways: &[Gateway<'_>],
        routes: &[Route<'_>],
        attachments: &[Vec<Attachment>],
    ) -> Self {
        let listeners = &gateways[socket.gateway_index].listeners;
        let hostnames: Vec<_> = socket.listeners_in(gateways).map(|one| &one.hostname).collect();
        let mut levels = BTreeMap::<usize, BTreeMap<Hostname, HostPrecedence>>::new();
        for (position, (route, attachments)) in routes.iter().zip(attachments).enumerate() {
            let attached = attached_listeners(attachments, socket.gateway_index);
            let is_on_port = |index: &&usize| socket.listener_indexes.contains(index);
            for listener in attached.iter().filter(is_on_port) {
                let hostname = &listeners[*listener].hostname;
                for written in &route.hostnames {
                    let Some(host) = written.intersection(hostname) else {
                        continue;
                    };
                    let is_more_specific = |other: &&Hostname| {
                        *other != hostname && hostname.covers(other) && other.covers(host)
                    };
                    if hostnames.iter().any(is_more_specific) {
                        continue;
                    }
                    let rank = route.host_ranks.get(written).copied().unwrap_or(0);
                    let tie_breaker = (matches!(written, Hostname::OneLabelWildcard(_)), rank);
                    let level = (hostname.precedence(), written.precedence(), tie_breaker);
                    let of_route = levels.entry(position).or_default();
                    let existing = of_route.entry(host.clone()).or_insert(level);
                    *existing = level.max(*existing);
                }
            }
        }
        let closed = hostnames.iter().filter(|hostname| {
            let mut others = hostnames.iter();
            others.any(|other| other != *hostname && other.covers(hostname))
        });
        let closed =
            closed.map(|hostname| ((*hostname).clone(), (hostname.precedence(), (0, 0), (false, 0))));
        let closed: BTreeMap<_, HostPrecedence> = closed.collect();
        let priorities = priorities_by_precedence(&levels, &closed);
        let priority = |(host, level)| (host, priorities.get(&level).copied().unwrap_or_default());
        let ranked = |hosts: BTreeMap<Hostname, HostPrecedence>| hosts.into_iter().map(priority).collect();
        let ranked_routes = levels.into_iter().map(|(route, hosts)| (route, ranked(hosts)));
        Self {
            hosts_by_route: ranked_routes.collect(),
            not_found_priority_by_host: ranked(closed),
            claimed_matches: HashSet::new(),
        }
    }

    /// Reserves for `rule` each of its matches that no earlier rule has claimed. Returns the hosts, grouped by priority and by
    /// the indexes of the reserved matches.
    pub(super) fn claim_matches(
        &mut self,
        route: usize,
        rule: &Rule,
    ) -> BTreeMap<(u16, bool, Vec<usize>), Vec<Hostname>> {
        let mut free = BTreeMap::<_, Vec<_>>::new();
        for (host, priority) in self.hosts_by_route.get(&route).into_iter().flatten() {
            let matches = rule.matches.iter().enumerate();
            let claimed = &mut self.claimed_matches;
            // A confined rule leaves its matches to the rules of other namespaces.
            let matches = matches.filter(|(_, one)| {
                rule.confined_to.is_some() || claimed.insert((*priority, host.clone(), (*one).clone()))
            });
            let matches: Vec<_> = matches.map(|(index, _)| index).collect();
            if !matches.is_empty() {
                let group = (*priority, *host == Hostname::Any, matches);
                free.entry(group).or_default().push(host.clone());
            }
        }
        free
    }

    /// Returns the 404 routes that keep unmatched requests from reaching a less specific listener.
    pub(super) fn not_found_routes(&self, socket: &GatewayPort) -> Vec<ProxyRoute<'static>> {
        let everything = Match::default();
        let mut hosts = BTreeMap::<u16, Vec<_>>::new();
        for (host, priority) in &self.not_found_priority_by_host {
            let catch_all = (*priority, host.clone(), everything.clone());
            if !self.claimed_matches.contains(&catch_all) {
                hosts.entry(*priority).or_default().push(host.clone());
            }
        }
        let route = |(priority, hosts)| ProxyRoute {
            name: format!("none_{}_{priority}", socket.name),
            rate_limit_counter_key: None,
            origin: Origin::Nowhere,
            hosts,
            listener_names: vec![socket.name.clone()],
            matches: vec![everything.clone()],
            priority,
            confined_to: None,
            redirect_port: None,
            listener_policies: BTreeSet::new(),
            is_https_bootstrap: false,
            policy_settings: Vec::new(),
            policy_error: None,
            is_exposed: false,
            plugin_set_index: 0,
            source_rule: None,
            action: std::borrow::Cow::Owned(Action::error(404)),
        };
        hosts.into_iter().map(route).collect()
    }
}

/// Maps each host precedence to a match priority. The map is empty if the proxy's own host order suffices.
///
/// Priorities are needed in two cases. First, the routes of one host may have different ranks. Second, a listener may narrow
/// different route hostnames to the same host. The route with the longer original hostname must then still take precedence.
fn priorities_by_precedence(
    levels: &BTreeMap<usize, BTreeMap<Hostname, HostPrecedence>>,
    closed: &BTreeMap<Hostname, HostPrecedence>,
) -> BTreeMap<HostPrecedence, u16> {
    let all = || levels.values().flatten();
    let mut by_host = BTreeMap::new();
    let is_host_order_enough =
        all().all(|(host, level)| by_host.insert(host, level).is_none_or(|other| other == level));
    if is_host_order_enough {
        return BTreeMap::new();
    }
    let levels = all().map(|(_, level)| *level);
    let levels: BTreeSet<HostPrecedence> = levels.chain(closed.values().copied()).collect();
    let numbered = levels.into_iter().enumerate();
    let numbered = numbered.map(|(number, level)| {
        let priority = u16::try_from(number.min(PRIORITY_MAX)).unwrap_or_default();
        (level, priority)
    });
    numbered.collect()
}
