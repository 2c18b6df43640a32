//! Names become addresses, again and again, as often as their TTLs say.
//!
//! What a name server last said stays in force when it fails, or says that there is nothing: an upstream that
//! worked is rather kept than given up for a mistake in DNS. So it is for the IPv4 and the IPv6 addresses of a name,
//! each by itself: when one of both lookups fails, its addresses stay. They go when the name server says that the
//! name has others only.

#![expect(clippy::disallowed_methods, reason = "a shell: answers age by a real clock")]

use std::cell::RefCell;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rand::rngs::SmallRng;
use rand::{Rng as _, RngCore, SeedableRng};

use super::address::{self, Address};
use super::endpoints::ADDRESSES_MAX;
use super::state::UpstreamState;
use weir_io::resolver::{NameServers, Targets, look_up, look_up_targets};
use weir_io::sockets::is_routable;
use weir_settings::config::{DnsConfig, UpstreamConfig};

/// When to look up a name next. Pure.
#[derive(Clone, Copy, Debug)]
struct Schedule {
    ttl_min: Duration,
    ttl_max: Duration,
    failures: u32,
}

impl Schedule {
    fn new(dns: &DnsConfig) -> Self {
        Self {
            ttl_min: dns.ttl_min,
            ttl_max: dns.ttl_max,
            failures: 0,
        }
    }

    /// After an answer that holds for `ttl`.
    fn after_answer(&mut self, ttl: Duration) -> Duration {
        self.failures = 0;
        ttl.clamp(self.ttl_min, self.ttl_max)
    }

    /// After an answer that holds for `ttl`, with one family that could not be looked up.
    fn after_part(&mut self, ttl: Duration, rng: &mut impl RngCore) -> Duration {
        self.after_failure(rng).min(ttl.max(self.ttl_min))
    }

    /// After a failure: soon, and later each time, so that a name server that is down is not kept down.
    fn after_failure(&mut self, rng: &mut impl RngCore) -> Duration {
        let pause = self.ttl_min.saturating_mul(1 << self.failures.min(16));
        self.failures = self.failures.saturating_add(1);
        let pause = pause.min(self.ttl_max);
        // Names that fail together are not asked for together for ever.
        pause.mul_f64(rng.random_range(0.75..=1.0))
    }
}

/// The targets of an upstream that are names, with their index.
pub(super) fn names(config: &UpstreamConfig) -> impl Iterator<Item = (usize, &str)> {
    let targets = config.targets.iter().enumerate();
    targets
        .filter(|(_, target)| target.service.is_none())
        .map(|(index, target)| (index, target.host.as_str()))
        .filter(|(_, host)| host.parse::<IpAddr>().is_err())
}

/// Looks up `name` for as long as it is polled, and tells `state` the addresses of its target.
pub(super) async fn keep_up(
    servers: Rc<RefCell<NameServers>>,
    state: Arc<UpstreamState>,
    target: usize,
    name: String,
    dns: DnsConfig,
) {
    let mut schedule = Schedule::new(&dns);
    let mut rng = SmallRng::from_os_rng();
    let port = state.config.targets[target].port;
    let mut known = Vec::new();
    // SRV records say where its servers are.
    let mut has_targets = false;
    loop {
        let resolver = servers.borrow_mut().resolver();
        if dns.srv {
            let pause = match look_up_targets(&resolver, &name, ADDRESSES_MAX).await {
                Ok(Some(Targets { targets, ttl })) => {
                    has_targets = true;
                    update(&state, target, &name, address::of_srv(&targets));
                    Some(schedule.after_answer(ttl))
                }
                // Without an answer they stay: the name's addresses at the target's port would be others.
                Err(_) if has_targets => Some(schedule.after_failure(&mut rng)),
                Ok(None) | Err(_) => None,
            };
            if let Some(pause) = pause {
                tokio::time::sleep(pause).await;
                continue;
            }
            has_targets = false;
        }
        let found = look_up(&resolver, &name, &known).await;
        let failed = match &found {
            Ok(found) => found.failed.clone(),
            Err(error) => Some(error.to_string()),
        };
        if let Some(error) = failed.filter(|_| schedule.failures == 0) {
            weir_io::log::warn!(
                upstream = state.config.name,
                name,
                error,
                "DNS resolution failed or is incomplete"
            );
        }
        let pause = match found {
            Ok(found) => {
                let addresses = found.addresses.iter().map(|ip| SocketAddr::new(*ip, port).into());
                update(&state, target, &name, addresses.collect());
                known = found.addresses;
                match found.failed {
                    None => schedule.after_answer(found.ttl),
                    Some(_) => schedule.after_part(found.ttl, &mut rng),
                }
            }
            Err(_) => {
                state.change(|endpoints| endpoints.unresolved(target));
                schedule.after_failure(&mut rng)
            }
        };
        tokio::time::sleep(pause).await;
    }
}

/// Replaces the addresses of `target`, and logs a change.
fn update(state: &UpstreamState, target: usize, name: &str, mut addresses: Vec<Address>) {
    let unroutable = addresses
        .iter_mut()
        .filter(|address| !is_routable(address.socket));
    unroutable.for_each(Address::demote);
    if state.change(|endpoints| endpoints.resolved(target, &addresses, Instant::now())) {
        let addresses: Vec<_> = addresses.iter().map(|address| address.socket).collect();
        weir_io::log::info!(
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
        let mut schedule = Schedule {
            ttl_min: 2 * second,
            ttl_max: 30 * second,
            failures: 0,
        };
        let ttls = [0, 2, 17, 3600].map(|ttl| schedule.after_answer(ttl * second).as_secs());
        assert_eq!(ttls, [2, 2, 17, 30]);
        let mut rng = SmallRng::seed_from_u64(3);
        for longest in [2, 4, 8, 16, 30, 30] {
            let pause = schedule.after_failure(&mut rng);
            assert!(
                pause <= longest * second && pause >= longest * second * 3 / 4,
                "{pause:?}"
            );
        }
        schedule.after_answer(second);
        assert!(schedule.after_failure(&mut rng) <= 2 * second);
        // What was found of a part does not outlast its TTL for the other part's failing.
        for longest in [4, 8, 9, 9] {
            assert!(schedule.after_part(9 * second, &mut rng) <= longest * second);
        }
    }
}
