//! Resolves the host names of targets again whenever their TTLs expire.
//!
//! The last answer stays valid if a lookup fails or is empty, so a DNS mistake does not remove a working upstream. IPv4 and
//! IPv6 are tracked separately. If the lookup of one family fails, its addresses are kept until the name server reports that
//! the name has addresses only in the other family. The targets of SRV records follow the same rules.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::cell::RefCell;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rand::rngs::SmallRng;
use rand::{Rng as _, RngCore, SeedableRng};
use weir_config::{DnsConfig, UpstreamConfig};
use weir_io::resolver::{NameServers, SrvTarget, look_up, look_up_targets};
use weir_io::sockets::is_routable;

use super::address::{self, EndpointAddress};
use crate::upstream::cluster::endpoint_set::ADDRESSES_PER_TARGET_MAX;
use crate::upstream::cluster::state::UpstreamState;

/// Computes the delay until the next lookup of a name. Pure.
#[derive(Clone, Copy, Debug)]
struct LookupSchedule {
    ttl_min: Duration,
    ttl_max: Duration,
    consecutive_failures: u32,
}

impl LookupSchedule {
    fn new(dns: &DnsConfig) -> Self {
        Self {
            ttl_min: dns.ttl_min,
            ttl_max: dns.ttl_max,
            consecutive_failures: 0,
        }
    }

    /// Returns the delay after an answer with `ttl`.
    fn delay_after_answer(&mut self, ttl: Duration) -> Duration {
        self.consecutive_failures = 0;
        ttl.clamp(self.ttl_min, self.ttl_max)
    }

    /// Returns the delay after an answer with `ttl` in which one address family failed.
    fn delay_after_partial_answer(&mut self, ttl: Duration, rng: &mut impl RngCore) -> Duration {
        self.delay_after_failure(rng).min(ttl.max(self.ttl_min))
    }

    /// Returns the delay after a failure. It backs off exponentially, so that a failing name server can recover.
    fn delay_after_failure(&mut self, rng: &mut impl RngCore) -> Duration {
        let factor = 1 << self.consecutive_failures.min(16);
        let pause = self.ttl_min.saturating_mul(factor);
        self.consecutive_failures = self.consecutive_failures.saturating_add(1);
        let pause = pause.min(self.ttl_max);
        // Jitter spreads the retries of names that failed together.
        pause.mul_f64(rng.random_range(0.75..=1.0))
    }
}

/// The last usable answers for one target. They outlive reloads, because the next lookup can fail.
#[derive(Clone, Debug, Default)]
pub(crate) struct DnsAnswers {
    /// The addresses of the name itself.
    ips: Vec<IpAddr>,
    /// The SRV targets, while SRV records define the endpoints.
    srv_targets: Option<Vec<SrvTarget>>,
    /// The endpoints that result, once there has been an answer.
    pub(crate) endpoint_addresses: Option<Vec<EndpointAddress>>,
}

/// Returns the index and host name of each target that needs DNS resolution.
pub(crate) fn dns_targets(config: &UpstreamConfig) -> impl Iterator<Item = (usize, &str)> {
    let targets = config.targets.iter().enumerate();
    let targets = targets.filter(|(_, target)| target.service.is_none());
    let hosts = targets.map(|(index, target)| (index, target.host.as_str()));
    hosts.filter(|(_, host)| host.parse::<IpAddr>().is_err())
}

/// Resolves `name` repeatedly until the future is dropped, and updates the addresses of `target` in `state`.
pub(crate) async fn resolve_loop(
    servers: Rc<RefCell<NameServers>>,
    state: Arc<UpstreamState>,
    target: usize,
    name: String,
    dns: DnsConfig,
) {
    let mut schedule = LookupSchedule::new(&dns);
    let mut rng = SmallRng::from_os_rng();
    let port = state.config.targets[target].port;
    let answers = state.dns_answers_for(target);
    let (mut known, mut targets, mut last) = (answers.ips, answers.srv_targets, answers.endpoint_addresses);
    loop {
        let resolver = servers.borrow_mut().resolver();
        let previous = targets.as_deref().unwrap_or_default();
        let service = match dns.srv {
            true => look_up_targets(&resolver, &name, ADDRESSES_PER_TARGET_MAX, previous).await,
            false => Ok(None),
        };
        // `found` holds the new addresses with their TTL. `failed` holds the error if all or part of the lookup failed.
        let (found, failed) = match service {
            Ok(Some(found)) if found.targets.is_empty() && found.error.is_some() => {
                targets.get_or_insert_default();
                (None, found.error.map(|error| error.to_string()))
            }
            Ok(Some(found)) => {
                let addresses = address::from_srv(targets.insert(found.targets), is_routable);
                let failed = found.error.map(|error| error.to_string());
                (Some((addresses, found.ttl)), failed)
            }
            // A name with known SRV records does not fall back to its A and AAAA records, which may lead to another service at
            // the configured port.
            Err(error) if targets.is_some() => (None, Some(error.to_string())),
            // Some name servers never answer SRV queries, so a name without known SRV records falls back to its A and AAAA
            // records (RFC 2782, "Usage rules").
            absent => match look_up(&resolver, &name, &known).await {
                Ok(found) => {
                    (known, targets) = (found.addresses, None);
                    let address =
                        |ip: &IpAddr| EndpointAddress::new(SocketAddr::new(*ip, port), 0, is_routable);
                    let srv_error = absent.err().map(|error| format!("SRV query: {error}"));
                    let failed = found.error.or(srv_error);
                    (Some((known.iter().map(address).collect(), found.ttl)), failed)
                }
                Err(error) => (None, Some(error.to_string())),
            },
        };
        if let Some(error) = failed.as_deref().filter(|_| schedule.consecutive_failures == 0) {
            weir_telemetry::log::warn!(
                upstream = state.config.name,
                name,
                error,
                "DNS resolution failed or is incomplete"
            );
        }
        let pause = match found {
            Some((addresses, ttl)) => {
                update_target_addresses(&state, target, &name, last.insert(addresses));
                match failed {
                    None => schedule.delay_after_answer(ttl),
                    Some(_) => schedule.delay_after_partial_answer(ttl, &mut rng),
                }
            }
            None => {
                state.update(|endpoints| endpoints.record_lookup_failure(target));
                schedule.delay_after_failure(&mut rng)
            }
        };
        let resolution = DnsAnswers {
            ips: known.clone(),
            srv_targets: targets.clone(),
            endpoint_addresses: last.clone(),
        };
        state.set_dns_answers(target, resolution);
        tokio::time::sleep(pause).await;
    }
}

/// Replaces the addresses of `target`, and logs a change.
fn update_target_addresses(state: &UpstreamState, target: usize, name: &str, addresses: &[EndpointAddress]) {
    if state.update(|endpoints| endpoints.set_addresses(target, addresses, Instant::now())) {
        let addresses: Vec<_> = addresses.iter().map(|address| address.socket).collect();
        weir_telemetry::log::info!(
            upstream = state.config.name,
            name,
            ?addresses,
            "resolved upstream addresses"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_hold_for_their_ttl_within_bounds_and_failures_back_off_up_to_the_longest() {
        let second = Duration::from_secs(1);
        let mut schedule = LookupSchedule {
            ttl_min: 2 * second,
            ttl_max: 30 * second,
            consecutive_failures: 0,
        };
        let ttls = [0, 2, 17, 3600].map(|ttl| schedule.delay_after_answer(ttl * second).as_secs());
        assert_eq!(ttls, [2, 2, 17, 30]);
        let mut rng = SmallRng::seed_from_u64(3);
        for longest in [2, 4, 8, 16, 30, 30] {
            let pause = schedule.delay_after_failure(&mut rng);
            assert!(
                pause <= longest * second && pause >= longest * second * 3 / 4,
                "{pause:?}"
            );
        }
        schedule.delay_after_answer(second);
        assert!(schedule.delay_after_failure(&mut rng) <= 2 * second);
        // If one address family fails, the backoff never exceeds the TTL of the other family's answer.
        for longest in [4, 8, 9, 9] {
            assert!(schedule.delay_after_partial_answer(9 * second, &mut rng) <= longest * second);
        }
    }
}
