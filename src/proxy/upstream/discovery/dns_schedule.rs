//! Decides when a target name is looked up next. Does no I/O: time and randomness are arguments.

use std::time::{Duration, Instant};

use rand::{Rng as _, RngCore};
use weir_config::DnsConfig;

use super::dns_answers::Outcome;

/// The times of the lookups of one name.
#[derive(Clone, Debug, Default)]
pub(crate) struct LookupSchedule {
    last: Option<LastLookup>,
    consecutive_failures: u32,
    has_had_answer: bool,
}

#[derive(Clone, Debug)]
struct LastLookup {
    ended_at: Instant,
    delay: Duration,
    dns: DnsConfig,
}

impl LookupSchedule {
    /// Returns the time of the next lookup under the settings `dns`, or `None` if it must not wait.
    pub(super) fn next_lookup_at(&self, dns: &DnsConfig) -> Option<Instant> {
        let last = self.last.as_ref()?;
        let is_same_query = last.dns.servers == dns.servers && last.dns.srv == dns.srv;
        is_same_query.then(|| last.ended_at + last.delay.min(dns.ttl_max))
    }

    /// Whether the last lookup failed, at least in part.
    pub(super) fn is_failing(&self) -> bool {
        self.consecutive_failures > 0
    }

    /// Records a lookup that ended at `now`.
    ///
    /// The delay after the first answer is multiplied by `phase`, from 0 to 1. All names start together, so their refreshes
    /// would otherwise stay in step. Jitter cannot separate them, because `ttl_min` and `ttl_max` are equal by default.
    pub(super) fn record(
        &mut self,
        outcome: Outcome,
        dns: &DnsConfig,
        phase: f64,
        now: Instant,
        rng: &mut impl RngCore,
    ) {
        let backoff = dns.ttl_min.saturating_mul(1 << self.consecutive_failures.min(16));
        // Jitter spreads the retries of names that failed together.
        let backoff = backoff.min(dns.ttl_max).mul_f64(rng.random_range(0.75..=1.0));
        self.consecutive_failures = self.consecutive_failures.saturating_add(1);
        let delay = match outcome {
            Outcome::Answer(ttl) => {
                self.consecutive_failures = 0;
                let is_first = !std::mem::replace(&mut self.has_had_answer, true);
                let delay = ttl.clamp(dns.ttl_min, dns.ttl_max);
                if is_first { delay.mul_f64(phase) } else { delay }
            }
            Outcome::Partial(ttl) => backoff.min(ttl.max(dns.ttl_min)),
            Outcome::Missing => dns.ttl_min,
            Outcome::Failure => backoff,
        };
        self.last = Some(LastLookup {
            ended_at: now,
            delay,
            dns: dns.clone(),
        });
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests need some instant to begin with")]
mod tests {
    use rand::SeedableRng as _;
    use rand::rngs::SmallRng;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn settings() -> DnsConfig {
        DnsConfig {
            servers: Vec::new(),
            ttl_min: 2 * SECOND,
            ttl_max: 30 * SECOND,
            srv: false,
        }
    }

    fn delay_after(schedule: &mut LookupSchedule, outcome: Outcome, phase: f64) -> Duration {
        let now = Instant::now();
        let mut rng = SmallRng::seed_from_u64(schedule.consecutive_failures.into());
        schedule.record(outcome, &settings(), phase, now, &mut rng);
        schedule.next_lookup_at(&settings()).unwrap() - now
    }

    #[test]
    fn answers_hold_for_their_ttl_within_bounds_and_failures_back_off_up_to_the_longest() {
        let mut schedule = LookupSchedule::default();
        let mut delay = |outcome| delay_after(&mut schedule, outcome, 1.0);
        let ttls = [0, 2, 17, 3600].map(|ttl| delay(Outcome::Answer(ttl * SECOND)).as_secs());
        assert_eq!(ttls, [2, 2, 17, 30]);
        for longest in [2, 4, 8, 16, 30, 30].map(|seconds| seconds * SECOND) {
            let pause = delay(Outcome::Failure);
            assert!(pause <= longest && pause >= longest * 3 / 4, "{pause:?}");
        }
        assert_eq!(delay(Outcome::Missing), 2 * SECOND);
        delay(Outcome::Answer(SECOND));
        assert!(delay(Outcome::Failure) <= 2 * SECOND);
        // If one address family fails, the backoff never exceeds the TTL of the other family's answer.
        for longest in [4, 8, 9, 9] {
            assert!(delay(Outcome::Partial(9 * SECOND)) <= longest * SECOND);
        }
    }

    #[test]
    fn only_the_first_refresh_is_early() {
        let mut schedule = LookupSchedule::default();
        assert_eq!(schedule.next_lookup_at(&settings()), None);
        let delays = [(); 3].map(|()| delay_after(&mut schedule, Outcome::Answer(8 * SECOND), 0.25));
        assert_eq!(delays, [2 * SECOND, 8 * SECOND, 8 * SECOND]);
    }

    #[test]
    fn changed_settings_apply_to_the_pending_lookup() {
        let mut schedule = LookupSchedule::default();
        delay_after(&mut schedule, Outcome::Answer(30 * SECOND), 1.0);
        let next_after = |edit: fn(&mut DnsConfig)| {
            let mut dns = settings();
            edit(&mut dns);
            schedule.next_lookup_at(&dns)
        };
        let planned = next_after(|_| {}).unwrap();
        assert_eq!(next_after(|dns| dns.ttl_max *= 2), Some(planned));
        assert_eq!(
            next_after(|dns| dns.ttl_max /= 2),
            planned.checked_sub(15 * SECOND)
        );
        assert_eq!(next_after(|dns| dns.srv = true), None);
        assert_eq!(
            next_after(|dns| dns.servers.push(([127, 0, 0, 1], 53).into())),
            None
        );
    }
}
