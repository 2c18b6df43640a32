//! Resolves the host names of targets again whenever their TTLs expire.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::cell::RefCell;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use rand::SeedableRng;
use rand::rngs::SmallRng;
use weir_config::{DnsConfig, UpstreamConfig};
use weir_io::resolver::{NameServers, Resolver, look_up, look_up_targets};
use weir_io::sockets::is_routable;

use super::dns_answers::{DnsAnswers, Lookup};
use super::dns_state::DnsState;
use crate::upstream::cluster::endpoint_set::ADDRESSES_PER_TARGET_MAX;
use crate::upstream::cluster::state::UpstreamState;

/// Returns the index and host name of each target that needs DNS resolution.
pub(crate) fn dns_targets(config: &UpstreamConfig) -> impl Iterator<Item = (usize, &str)> {
    let targets = config.targets.iter().enumerate();
    let targets = targets.filter(|(_, target)| target.service.is_none());
    let hosts = targets.map(|(index, target)| (index, target.host.as_str()));
    hosts.filter(|(_, host)| host.parse::<IpAddr>().is_err())
}

/// Resolves the name of the target at `index` repeatedly until the future is dropped, and updates its addresses in `state`.
/// `phase` is the name's place in each round of refreshes, from 0 to 1.
pub(crate) async fn resolve_loop(
    servers: Rc<RefCell<NameServers>>,
    state: Arc<UpstreamState>,
    index: usize,
    phase: f64,
    config: DnsConfig,
) {
    let mut rng = SmallRng::from_os_rng();
    let target = &state.config.targets[index];
    let mut dns = state.dns_state(index);
    // A reload starts this loop again, and may be meant for a name that has just been created.
    let mut is_urgent = dns.answers.endpoint_addresses.as_ref().is_none_or(Vec::is_empty);
    loop {
        let may_wait = !std::mem::take(&mut is_urgent);
        if let Some(due_at) = dns.schedule.next_lookup_at(&config).filter(|_| may_wait) {
            tokio::time::sleep_until(due_at.into()).await;
        }
        let resolver = servers.borrow_mut().resolver().with_proof_of_absence();
        let lookup = look_up_name(&resolver, &target.host, &config, &dns.answers).await;
        if let Some(error) = lookup.error().filter(|_| !dns.schedule.is_failing()) {
            weir_telemetry::log::warn!(
                upstream = state.config.name,
                name = target.host,
                error,
                "DNS resolution failed or is incomplete"
            );
        }
        let outcome = dns.answers.record(target, lookup, is_routable);
        dns.schedule
            .record(outcome, &config, phase, Instant::now(), &mut rng);
        publish_answers(&state, index, &dns);
    }
}

/// Looks up the SRV records of `name` if they are enabled, or else its addresses. `known` fills in for the parts that fail.
async fn look_up_name(resolver: &Resolver, name: &str, config: &DnsConfig, known: &DnsAnswers) -> Lookup {
    let previous = known.srv_targets.as_deref().unwrap_or_default();
    let service = match config.srv {
        true => look_up_targets(resolver, name, ADDRESSES_PER_TARGET_MAX, previous).await,
        false => Ok(None),
    };
    match service {
        Ok(Some(found)) => Lookup::Srv(found),
        // A name with known SRV records does not fall back to its A and AAAA records, which may lead to another service at
        // the configured port.
        Err(error) if known.srv_targets.is_some() => Lookup::Failed(error),
        // Some name servers never answer SRV queries, so a name without known SRV records falls back to its A and AAAA
        // records (RFC 2782, "Usage rules").
        absent => match look_up(resolver, name, &known.ips).await {
            Ok(mut found) => {
                let srv_error = absent.err().map(|error| format!("SRV query: {error}"));
                found.error = found.error.or(srv_error);
                Lookup::Addresses(found)
            }
            Err(error) => Lookup::Failed(error),
        },
    }
}

/// Stores `dns` and the addresses that follow from it in one step, so that a reload copies both or neither. Logs a change.
fn publish_answers(state: &UpstreamState, target: usize, dns: &DnsState) {
    let addresses = dns.answers.endpoint_addresses.as_deref();
    let has_changed = state.update(|endpoints| {
        endpoints.dns_state(target).clone_from(dns);
        match addresses {
            Some(addresses) => endpoints.set_addresses(target, addresses, Instant::now()),
            None => endpoints.record_lookup_failure(target),
        }
    });
    if let Some(addresses) = addresses.filter(|_| has_changed) {
        let addresses: Vec<_> = addresses.iter().map(|address| address.socket).collect();
        weir_telemetry::log::info!(
            upstream = state.config.name,
            name = state.config.targets[target].host,
            ?addresses,
            "resolved upstream addresses"
        );
    }
}
