//! The endpoints of one upstream, with their health and ejection state. Does no I/O: time is an argument.
//!
//! An endpoint is used while it passes its health checks and is not ejected. If none qualifies, all are used (panic mode). Of
//! a target's endpoints, only those with the best available priority are used.
//!
//! - `reload`: carries the servers over to the next configuration.

mod reload;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use weir_config::{Balance, UpstreamConfig};

use super::endpoint::Endpoint;
use super::health::SharedHealth;
use super::outlier_detection::may_eject;
use super::server::Server;
use super::snapshot::{EndpointSnapshot, EndpointState, EndpointStatus};
use crate::upstream::discovery::address::EndpointAddress;
use crate::upstream::discovery::dns_state::DnsState;
use crate::upstream::load_balancer::ring_hash::HashRing;
pub(super) use reload::HealthTransfer;

/// The maximum number of addresses per target: as many pods as one service has in a large cluster.
pub(crate) const ADDRESSES_PER_TARGET_MAX: usize = 5_000;

/// The endpoints of one upstream, with their health and ejection state.
#[derive(Debug)]
pub(crate) struct EndpointSet {
    config: Arc<UpstreamConfig>,
    /// The endpoints, in the order of their targets.
    members: Vec<Arc<Endpoint>>,
    /// The state of the lookups of each target.
    resolutions: Vec<Resolution>,
    ring: Option<Arc<HashRing>>,
}

/// The state of the lookups of one target. A reload copies it as a whole.
#[derive(Clone, Debug, Default)]
struct Resolution {
    /// Whether the first lookup has finished, or the target needs none.
    is_done: bool,
    /// Whether the target joined an upstream that was already serving.
    is_added_by_reload: bool,
    dns: DnsState,
}

impl EndpointSet {
    /// Creates the set with the endpoints that need no lookup. [`EndpointSet::set_addresses`] adds the others.
    pub(crate) fn new(config: &Arc<UpstreamConfig>) -> Self {
        let mut endpoints = Self::empty(config);
        (0..config.targets.len()).for_each(|target| endpoints.add_literal_target(target, None));
        endpoints.rebuild_ring();
        endpoints
    }

    fn empty(config: &Arc<UpstreamConfig>) -> Self {
        Self {
            config: Arc::clone(config),
            members: Vec::new(),
            resolutions: vec![Resolution::default(); config.targets.len()],
            ring: None,
        }
    }

    /// Appends the endpoint of the target at `index`, if it needs no lookup.
    fn add_literal_target(&mut self, index: usize, slow_start_at: Option<Instant>) {
        let target = &self.config.targets[index];
        // The address of a Unix socket is never used.
        let placeholder = target.unix_path().map(|_| IpAddr::from([0; 4]));
        if let Some(ip) = placeholder.or_else(|| target.host.parse().ok()) {
            let address = SocketAddr::new(ip, target.port).into();
            self.members
                .push(self.new_endpoint(index, address, slow_start_at));
            self.resolutions[index].is_done = true;
        }
    }

    fn new_endpoint(
        &self,
        target: usize,
        address: EndpointAddress,
        slow_start_at: Option<Instant>,
    ) -> Arc<Endpoint> {
        let server = Arc::new(Server::new(self.config.connections_max, slow_start_at));
        let config = &self.config.targets[target];
        Arc::new(Endpoint::new(
            target,
            config,
            address,
            server,
            SharedHealth::default(),
        ))
    }

    /// Replaces the addresses of `target`. Returns whether anything changed.
    pub(crate) fn set_addresses(
        &mut self,
        target: usize,
        addresses: &[impl Copy + Into<EndpointAddress>],
        now: Instant,
    ) -> bool {
        let Some(config) = self.config.targets.get(target) else {
            return false;
        };
        let mut addresses: Vec<EndpointAddress> = addresses.iter().copied().map(Into::into).collect();
        // Name servers rotate their answers; the order here must not change with them.
        addresses.sort_unstable();
        addresses.dedup_by_key(|address| address.socket);
        addresses.truncate(ADDRESSES_PER_TARGET_MAX);
        let resolution = &mut self.resolutions[target];
        let is_first = !std::mem::replace(&mut resolution.is_done, true);
        let starts_slowly = !is_first || resolution.is_added_by_reload;
        let range = self.range_of_target(target);
        let known = self.members[range.clone()].iter();
        if known
            .clone()
            .map(|member| member.resolved_address)
            .eq(addresses.iter().copied())
        {
            return is_first;
        }
        let slow_start_at = self.slow_start_at(now).filter(|_| starts_slowly);
        let known: HashMap<_, _> = known.map(|member| (member.address, member)).collect();
        let member = |address: EndpointAddress| match known.get(&address.socket).copied() {
            Some(known) if known.resolved_address == address => Arc::clone(known),
            Some(known) => {
                let (server, health) = (Arc::clone(&known.server), known.health.clone());
                Arc::new(Endpoint::new(target, config, address, server, health))
            }
            None => self.new_endpoint(target, address, slow_start_at),
        };
        let members: Vec<_> = addresses.into_iter().map(member).collect();
        self.members.splice(range, members);
        self.rebuild_ring();
        true
    }

    /// Records a failed lookup of `target`, which keeps its known addresses. Returns whether this was its first lookup.
    pub(crate) fn record_lookup_failure(&mut self, target: usize) -> bool {
        let resolution = self.resolutions.get_mut(target);
        resolution.is_some_and(|resolution| !std::mem::replace(&mut resolution.is_done, true))
    }

    pub(crate) fn dns_state(&mut self, target: usize) -> &mut DnsState {
        &mut self.resolutions[target].dns
    }

    /// Returns a host name that has lost its addresses.
    pub(crate) fn lost_name(&self) -> Option<&str> {
        let lost = self.resolutions.iter().find_map(|it| it.dns.answers.lost_name());
        lost.filter(|_| self.members.is_empty())
    }

    /// Returns the endpoint of `server`, if it has one in this set.
    pub(crate) fn find(&self, server: &Arc<Server>) -> Option<&Arc<Endpoint>> {
        self.members
            .iter()
            .find(|member| Arc::ptr_eq(&member.server, server))
    }

    /// Records a health check of `endpoint`. Returns whether its health changed.
    pub(crate) fn record_health_check(&mut self, endpoint: &Endpoint, passed: bool, now: Instant) -> bool {
        let Some(config) = &self.config.health else {
            return false;
        };
        let changed = endpoint.health.lock().record_check(passed, config);
        if changed && passed {
            endpoint.server.standing().slow_start_began_at = self.slow_start_at(now);
        }
        changed
    }

    /// Ejects `endpoint` for failed requests, unless too many are ejected already. Returns whether it was ejected.
    pub(crate) fn eject(&mut self, endpoint: &Endpoint, now: Instant) -> bool {
        if self.find(&endpoint.server).is_none() {
            return false;
        }
        let ejected = self.ejection_end_times().count();
        let is_standby = |other: &Arc<Endpoint>| {
            other.target_index == endpoint.target_index
                && other.resolved_address.priority > endpoint.resolved_address.priority
                && other.resolved_address.is_routable()
                && current_state(other).status == EndpointStatus::Healthy
        };
        // A healthy standby lifts the ejection limit, because the standby gets traffic only after all preferred endpoints are
        // ejected.
        let is_allowed = may_eject(ejected, self.members.len(), &self.config.ejection)
            || self.members.iter().any(is_standby);
        // The failure count is reset even if the ejection is not allowed, so the next attempt needs the same number of
        // failures.
        endpoint.server.reset_failures();
        let ejection = &mut endpoint.server.standing().ejection;
        if !is_allowed || ejection.ends_at().is_some() {
            return false;
        }
        ejection.eject(&self.config.ejection, now);
        true
    }

    /// Records whether the server of `endpoint` is up, and ends its ejection if it has restarted. Returns whether that ended.
    pub(crate) fn record_probe(&mut self, endpoint: &Endpoint, is_up: bool, now: Instant) -> bool {
        let has_restarted = endpoint.server.standing().ejection.record_probe(is_up);
        has_restarted && self.readmit(endpoint, now)
    }

    /// Ends the ejection of `endpoint` early, because it works again. Returns whether it was ejected.
    pub(crate) fn readmit(&mut self, endpoint: &Endpoint, now: Instant) -> bool {
        endpoint.server.standing().ejection.expire_at(now);
        self.end_expired_ejections(now)
    }

    /// Readmits the endpoints whose ejection has expired. Returns whether there were any.
    pub(crate) fn end_expired_ejections(&mut self, now: Instant) -> bool {
        let mut any = false;
        for member in &self.members {
            let mut standing = member.server.standing();
            if standing.ejection.try_readmit(now) {
                member.server.reset_failures();
                standing.slow_start_began_at = self.slow_start_at(now);
                any = true;
            }
        }
        any
    }

    /// Returns the current state of all endpoints, labeled with `generation`.
    pub(crate) fn snapshot(&self, generation: u64) -> EndpointSnapshot {
        EndpointSnapshot {
            generation,
            endpoints: self.members.iter().map(current_state).collect(),
            ring: self.ring.clone(),
            next_readmission_at: self.ejection_end_times().min(),
            is_awaiting_first_lookup: self.members.is_empty()
                && !self.resolutions.iter().all(|it| it.is_done),
        }
    }

    /// Returns the positions of the endpoints of `target` in `members`.
    fn range_of_target(&self, target: usize) -> Range<usize> {
        let start_of = |target| {
            self.members
                .partition_point(|member| member.target_index < target)
        };
        start_of(target)..start_of(target + 1)
    }

    /// Returns `now` if slow start is enabled.
    fn slow_start_at(&self, now: Instant) -> Option<Instant> {
        (!self.config.slow_start.is_zero()).then_some(now)
    }

    /// When each current ejection ends.
    fn ejection_end_times(&self) -> impl Iterator<Item = Instant> {
        self.members
            .iter()
            .filter_map(|member| member.server.ejection_end())
    }

    fn rebuild_ring(&mut self) {
        if matches!(self.config.balance, Balance::Hash(_)) {
            let names = self
                .members
                .iter()
                .map(|member| (member.name.as_str(), member.weight));
            self.ring = Some(Arc::new(HashRing::new(names)));
        }
    }
}

fn current_state(endpoint: &Arc<Endpoint>) -> EndpointState {
    let is_healthy = endpoint.health.lock().is_healthy();
    let standing = endpoint.server.standing();
    EndpointState {
        endpoint: Arc::clone(endpoint),
        status: match (is_healthy, standing.ejection.ends_at()) {
            (false, _) => EndpointStatus::Unhealthy,
            (true, Some(_)) => EndpointStatus::Ejected,
            (true, None) => EndpointStatus::Healthy,
        },
        slow_start_began_at: standing.slow_start_began_at,
    }
}
