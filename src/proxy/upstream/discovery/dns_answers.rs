//! What DNS has said about one target name, and the endpoints that follow from it. Does no I/O.
//!
//! A failed lookup never removes an address. A name that does not exist loses its addresses after a few such answers, because
//! another server may get them. The targets of SRV records follow the same rules.

use std::collections::{BTreeMap, HashSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use weir_config::Target;
use weir_io::resolver::{ResolveError, ResolvedAddresses, SrvTarget, SrvTargets};

use super::address::{self, EndpointAddress};

/// The number of answers without an address after which a name loses its addresses. One such answer may be a mistake, or come
/// from a name server that has just restarted.
const MISSES_MAX: u32 = 3;

/// The result of one lookup of a target name.
pub(super) enum Lookup {
    Addresses(ResolvedAddresses),
    Srv(SrvTargets),
    Failed(ResolveError),
}

/// The quality of a lookup, which determines when it is repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// A complete answer, with its TTL.
    Answer(Duration),
    /// An answer, with its TTL, that lacks an address family or an SRV target.
    Partial(Duration),
    /// A name that has had addresses was reported not to exist. It may soon return.
    Missing,
    Failure,
}

/// The last usable answers for one target.
#[derive(Clone, Debug, Default)]
pub(crate) struct DnsAnswers {
    /// The addresses of the name itself.
    pub(super) ips: Vec<IpAddr>,
    /// The SRV targets, while SRV records define the endpoints.
    pub(super) srv_targets: Option<Vec<SrvTarget>>,
    /// The endpoints that result, once there has been an answer.
    pub(super) endpoint_addresses: Option<Vec<EndpointAddress>>,
    /// For the name or its SRV targets, the number of answers without an address since the last one with an address.
    misses_by_name: BTreeMap<String, u32>,
}

impl Lookup {
    /// Describes what has failed, if anything.
    pub(super) fn error(&self) -> Option<String> {
        match self {
            Self::Addresses(found) => found.error.clone(),
            Self::Srv(found) => found.error.as_ref().map(ToString::to_string),
            Self::Failed(error) => Some(error.to_string()),
        }
    }
}

impl DnsAnswers {
    /// Records a `lookup` of the name of `target`.
    pub(super) fn record(
        &mut self,
        target: &Target,
        lookup: Lookup,
        is_routable: impl Fn(SocketAddr) -> bool,
    ) -> Outcome {
        let answer = match lookup.error() {
            None => Outcome::Answer,
            Some(_) => Outcome::Partial,
        };
        match lookup {
            Lookup::Addresses(found) => {
                let address = |ip| EndpointAddress::new(SocketAddr::new(ip, target.port), 0, &is_routable);
                *self = Self {
                    endpoint_addresses: Some(found.addresses.iter().copied().map(address).collect()),
                    ips: found.addresses,
                    ..Self::default()
                };
                answer(found.ttl)
            }
            Lookup::Srv(SrvTargets {
                targets,
                error: Some(error),
                ..
            }) if targets.is_empty() => {
                self.srv_targets.get_or_insert_default();
                self.record_failure(&target.host, &error)
            }
            Lookup::Srv(found) => {
                let targets = self.without_lost_targets(found.targets, &found.missing_hosts);
                self.endpoint_addresses = Some(address::from_srv(&targets, is_routable));
                self.srv_targets = Some(targets);
                match self.misses_by_name.values().any(|misses| *misses < MISSES_MAX) {
                    true => Outcome::Missing,
                    false => answer(found.ttl),
                }
            }
            Lookup::Failed(error) => self.record_failure(&target.host, &error),
        }
    }

    /// Returns a name that has lost its addresses, and has not got new ones.
    pub(crate) fn lost_name(&self) -> Option<&str> {
        let mut misses = self.misses_by_name.iter();
        misses.find_map(|(name, misses)| (*misses >= MISSES_MAX).then_some(name.as_str()))
    }

    fn record_failure(&mut self, name: &str, error: &ResolveError) -> Outcome {
        let was_known = self.lost_name().is_some();
        let known = self
            .endpoint_addresses
            .as_mut()
            .filter(|known| was_known || !known.is_empty());
        let (Some(known), ResolveError::NoRecords) = (known, error) else {
            return Outcome::Failure;
        };
        let misses = self.misses_by_name.entry(name.to_owned()).or_default();
        *misses = misses.saturating_add(1);
        if *misses >= MISSES_MAX {
            known.clear();
            self.ips.clear();
            self.srv_targets.iter_mut().for_each(Vec::clear);
        }
        Outcome::Missing
    }

    /// Counts a miss for each of the `missing` hosts that once had addresses, and removes those with too many from `targets`.
    fn without_lost_targets(&mut self, mut targets: Vec<SrvTarget>, missing: &[String]) -> Vec<SrvTarget> {
        let with_addresses: HashSet<_> = targets.iter().map(|target| &target.host).collect();
        let count_miss = |host: &String| {
            let before = self.misses_by_name.get(host).copied();
            let before = before.or(with_addresses.contains(host).then_some(0))?;
            Some((host.clone(), before.saturating_add(1)))
        };
        self.misses_by_name = missing.iter().filter_map(count_miss).collect();
        let misses = &self.misses_by_name;
        targets.retain(|target| misses.get(&target.host).is_none_or(|misses| *misses < MISSES_MAX));
        targets
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TTL: Duration = Duration::from_secs(60);

    fn record(answers: &mut DnsAnswers, lookup: Lookup) -> Outcome {
        let target = Target {
            tls: false,
            host: "app".to_owned(),
            port: 80,
            base_path: String::new(),
            weight: 1,
            service: None,
        };
        answers.record(&target, lookup, |_| true)
    }

    /// Returns the number of addresses after each lookup, or `!` while the name is reported as lost. The lookups are `+` for an
    /// address, `-` for a name that does not exist, and `?` for a failure.
    fn addresses_after_each(lookups: &str) -> String {
        let mut answers = DnsAnswers::default();
        let step = |symbol| {
            let lookup = match symbol {
                '+' => Lookup::Addresses(ResolvedAddresses {
                    addresses: vec![[10, 0, 0, 1].into()],
                    ttl: TTL,
                    error: None,
                }),
                '-' => Lookup::Failed(ResolveError::NoRecords),
                _ => Lookup::Failed(ResolveError::QueryFailed("timeout".to_owned())),
            };
            record(&mut answers, lookup);
            match (
                answers.endpoint_addresses.iter().flatten().count(),
                answers.lost_name(),
            ) {
                (0, Some("app")) => "!".to_owned(),
                (count, None) => count.to_string(),
                other => panic!("{other:?}"),
            }
        };
        lookups.chars().map(step).collect()
    }

    #[test]
    fn only_three_answers_that_a_name_does_not_exist_remove_its_addresses() {
        assert_eq!(addresses_after_each("+---?-+"), "111!!!1");
        assert_eq!(addresses_after_each("+--+--+"), "1111111");
        assert_eq!(addresses_after_each("+??????"), "1111111");
        assert_eq!(addresses_after_each("+-?-??-"), "111111!");
        assert_eq!(addresses_after_each("----+"), "00001");
    }

    #[test]
    fn only_a_name_that_never_had_addresses_is_retried_with_a_backoff() {
        let mut answers = DnsAnswers::default();
        let missing = || Lookup::Failed(ResolveError::NoRecords);
        assert_eq!(record(&mut answers, missing()), Outcome::Failure);
        let found = ResolvedAddresses {
            addresses: vec![[10, 0, 0, 1].into()],
            ttl: TTL,
            error: None,
        };
        record(&mut answers, Lookup::Addresses(found));
        for _ in 0..2 * MISSES_MAX {
            assert_eq!(record(&mut answers, missing()), Outcome::Missing);
        }
    }

    #[test]
    fn an_srv_target_that_does_not_exist_is_removed_alone() {
        let lookup = |hosts: &[u8], missing: &[u8]| {
            let target = |host: &u8| SrvTarget {
                host: host.to_string(),
                addresses: vec![([10, 0, 0, *host], 80).into()],
                priority: 0,
                weight: 1,
            };
            Lookup::Srv(SrvTargets {
                targets: hosts.iter().map(target).collect(),
                missing_hosts: missing.iter().map(u8::to_string).collect(),
                ttl: TTL,
                error: missing.first().map(|_| ResolveError::NoRecords),
            })
        };
        let mut answers = DnsAnswers::default();
        for (lookup, outcome, count, lost) in [
            // The third target never had an address.
            (lookup(&[1, 2], &[3]), Outcome::Partial(TTL), 2, None),
            (lookup(&[1, 2], &[2, 3]), Outcome::Missing, 2, None),
            (lookup(&[1, 2], &[2, 3]), Outcome::Missing, 2, None),
            (lookup(&[1, 2], &[2, 3]), Outcome::Partial(TTL), 1, Some("2")),
            (lookup(&[1], &[2, 3]), Outcome::Partial(TTL), 1, Some("2")),
            (lookup(&[1], &[]), Outcome::Answer(TTL), 1, None),
        ] {
            assert_eq!(record(&mut answers, lookup), outcome);
            assert_eq!(answers.endpoint_addresses.iter().flatten().count(), count);
            assert_eq!(answers.lost_name(), lost);
        }
    }
}
