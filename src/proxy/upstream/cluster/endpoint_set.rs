//! The endpoints of one upstream, with their health and ejection state. Does no I/O: time is an argument.
//!
//! An endpoint is used while it passes its health checks and is not ejected. If none qualifies, all are used (panic mode). Of
//! a target's endpoints, only those with the best available priority are used.

#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Instant;

use weir_config::{Balance, UpstreamConfig};

use super::endpoint::Endpoint;
use super::health::Health;
use super::outlier_detection::{Ejection, may_eject};
use super::snapshot::{EndpointSnapshot, EndpointState, EndpointStatus};
use crate::upstream::discovery::address::EndpointAddress;
use crate::upstream::load_balancer::ring_hash::HashRing;

/// The maximum number of addresses per target: as many pods as one service has in a large cluster.
pub(crate) const ADDRESSES_PER_TARGET_MAX: usize = 5_000;

/// The endpoints of one upstream, with their health and ejection state.
#[derive(Debug)]
pub(crate) struct EndpointSet {
    config: Arc<UpstreamConfig>,
    members: Vec<EndpointEntry>,
    /// For each target, whether its first lookup has finished or it needs none.
    is_lookup_done_by_target: Vec<bool>,
    ring: Option<Arc<HashRing>>,
}

#[derive(Debug)]
struct EndpointEntry {
    endpoint: Arc<Endpoint>,
    health: Health,
    ejection: Ejection,
    slow_start_began_at: Option<Instant>,
}

impl EndpointSet {
    /// Creates the set with the endpoints that need no lookup. [`EndpointSet::set_addresses`] adds the others.
    pub(crate) fn new(config: &Arc<UpstreamConfig>) -> Self {
        let mut endpoints = Self {
            config: Arc::clone(config),
            members: Vec::new(),
            is_lookup_done_by_target: vec![false; config.targets.len()],
            ring: None,
        };
        for (index, target) in config.targets.iter().enumerate() {
            // The address of a Unix socket is never used.
            let placeholder = target.unix_path().map(|_| IpAddr::from([0; 4]));
            if let Some(ip) = placeholder.or_else(|| target.host.parse().ok()) {
                endpoints.is_lookup_done_by_target[index] = true;
                let address = SocketAddr::new(ip, target.port);
                let endpoint = Endpoint::new(index, target, address.into(), config.connections_max);
                endpoints.members.push(EndpointEntry::new(endpoint, None));
            }
        }
        endpoints.rebuild_ring();
        endpoints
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
        let is_first = !std::mem::replace(&mut self.is_lookup_done_by_target[target], true);
        let is_of_target = |member: &&EndpointEntry| member.endpoint.target_index == target;
        let known = self.members.iter().filter(is_of_target);
        let known = known.map(|member| member.endpoint.resolved_address);
        if known.eq(addresses.iter().copied()) {
            return is_first;
        }
        let slow_start_at = (!is_first && !self.config.slow_start.is_zero()).then_some(now);
        let is_before_target = |member: &EndpointEntry| member.endpoint.target_index < target;
        let first = self.members.partition_point(is_before_target);
        let end = first + self.members.iter().filter(is_of_target).count();
        let previous = self.members.drain(first..end);
        let mut previous: HashMap<_, _> = previous.map(|it| (it.endpoint.resolved_address, it)).collect();
        let member = |address: EndpointAddress| {
            let endpoint = || Endpoint::new(target, config, address, self.config.connections_max);
            let new = || EndpointEntry::new(endpoint(), slow_start_at);
            previous.remove(&address).unwrap_or_else(new)
        };
        let members: Vec<EndpointEntry> = addresses.into_iter().map(member).collect();
        self.members.splice(first..first, members);
        self.rebuild_ring();
        true
    }

    /// Records a failed lookup of `target`, which keeps its known addresses. Returns whether this was its first lookup.
    pub(crate) fn record_lookup_failure(&mut self, target: usize) -> bool {
        let is_lookup_done = self.is_lookup_done_by_target.get_mut(target);
        is_lookup_done.is_some_and(|is_lookup_done| !std::mem::replace(is_lookup_done, true))
    }

    /// Records a health check of `endpoint`. Returns whether its health changed.
    pub(crate) fn record_health_check(
        &mut self,
        endpoint: &Arc<Endpoint>,
        passed: bool,
        now: Instant,
    ) -> bool {
        let Some(config) = &self.config.health else {
            return false;
        };
        let Some(member) = find_entry(&mut self.members, endpoint) else {
            return false;
        };
        let changed = member.health.record_check(passed, config);
        if changed && passed {
            member.slow_start_began_at = (!self.config.slow_start.is_zero()).then_some(now);
        }
        changed
    }

    /// Ejects `endpoint` for failed requests, unless too many are ejected already. Returns whether it was ejected.
    pub(crate) fn eject(&mut self, endpoint: &Arc<Endpoint>, now: Instant) -> bool {
        let ejected = self.ejection_end_times().count();
        let is_standby = |other: &EndpointEntry| {
            other.endpoint.target_index == endpoint.target_index
                && other.endpoint.resolved_address.priority > endpoint.resolved_address.priority
                && other.endpoint.resolved_address.is_routable()
                && other.state().status == EndpointStatus::Healthy
        };
        // A healthy standby lifts the ejection limit, because the standby gets traffic only after all preferred endpoints are
        // ejected.
        let is_allowed = may_eject(ejected, self.members.len(), &self.config.ejection)
            || self.members.iter().any(is_standby);
        let Some(member) = find_entry(&mut self.members, endpoint) else {
            return false;
        };
        // The failure count is reset even if the ejection is not allowed, so the next attempt needs the same number of
        // failures.
        member.endpoint.reset_failures();
        if !is_allowed || member.ejection.ends_at().is_some() {
            return false;
        }
        member.ejection.eject(&self.config.ejection, now);
        true
    }

    /// Records whether the server of `endpoint` is up, and ends its ejection if it has restarted. Returns whether that ended.
    pub(crate) fn record_probe(&mut self, endpoint: &Arc<Endpoint>, is_up: bool, now: Instant) -> bool {
        let member = find_entry(&mut self.members, endpoint);
        member.is_some_and(|member| member.ejection.record_probe(is_up)) && self.readmit(endpoint, now)
    }

    /// Returns the end of the current ejection of `endpoint`.
    pub(crate) fn ejection_end(&mut self, endpoint: &Arc<Endpoint>) -> Option<Instant> {
        find_entry(&mut self.members, endpoint)?.ejection.ends_at()
    }

    /// Ends the ejection of `endpoint` early, because it works again. Returns whether it was ejected.
    pub(crate) fn readmit(&mut self, endpoint: &Arc<Endpoint>, now: Instant) -> bool {
        let Some(member) = find_entry(&mut self.members, endpoint) else {
            return false;
        };
        member.ejection.expire_at(now);
        self.end_expired_ejections(now)
    }

    /// Readmits the endpoints whose ejection has expired. Returns whether there were any.
    pub(crate) fn end_expired_ejections(&mut self, now: Instant) -> bool {
        let slow_start_at = (!self.config.slow_start.is_zero()).then_some(now);
        let mut any = false;
        for member in &mut self.members {
            if member.ejection.try_readmit(now) {
                member.endpoint.reset_failures();
                member.slow_start_began_at = slow_start_at;
                any = true;
            }
        }
        any
    }

    /// Returns the current state of all endpoints.
    pub(crate) fn snapshot(&self) -> EndpointSnapshot {
        EndpointSnapshot {
            endpoints: self.members.iter().map(EndpointEntry::state).collect(),
            ring: self.ring.clone(),
            next_readmission_at: self.ejection_end_times().min(),
            is_awaiting_first_lookup: self.members.is_empty()
                && self.is_lookup_done_by_target.contains(&false),
        }
    }

    /// When each current ejection ends.
    fn ejection_end_times(&self) -> impl Iterator<Item = Instant> {
        self.members.iter().filter_map(|member| member.ejection.ends_at())
    }

    fn rebuild_ring(&mut self) {
        if matches!(self.config.balance, Balance::Hash(_)) {
            let names = self.members.iter();
            let names = names.map(|member| (member.endpoint.name.as_str(), member.endpoint.weight));
            self.ring = Some(Arc::new(HashRing::new(names)));
        }
    }
}

impl EndpointEntry {
    fn new(endpoint: Endpoint, slow_start_at: Option<Instant>) -> Self {
        Self {
            endpoint: Arc::new(endpoint),
            health: Health::default(),
            ejection: Ejection::default(),
            slow_start_began_at: slow_start_at,
        }
    }

    fn state(&self) -> EndpointState {
        EndpointState {
            endpoint: Arc::clone(&self.endpoint),
            status: match (self.health.is_healthy(), self.ejection.ends_at()) {
                (false, _) => EndpointStatus::Unhealthy,
                (true, Some(_)) => EndpointStatus::Ejected,
                (true, None) => EndpointStatus::Healthy,
            },
            slow_start_began_at: self.slow_start_began_at,
        }
    }
}

fn find_entry<'m>(
    members: &'m mut [EndpointEntry],
    endpoint: &Arc<Endpoint>,
) -> Option<&'m mut EndpointEntry> {
    members.iter_mut().find(|it| Arc::ptr_eq(&it.endpoint, endpoint))
}
