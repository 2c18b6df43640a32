//! Exponential backoff with jitter.

use std::time::Duration;

use rand::Rng;

/// An exponential backoff that doubles after each failure, up to a maximum. Half of each delay is random, so that nodes that
/// fail together do not retry together.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backoff {
    min: Duration,
    max: Duration,
    failure_count: u32,
}

impl Backoff {
    pub(crate) fn new(min: Duration, max: Duration) -> Self {
        Self {
            min,
            max,
            failure_count: 0,
        }
    }

    /// Records a failure, and returns the delay before the next attempt.
    pub(crate) fn next_delay(&mut self, rng: &mut impl Rng) -> Duration {
        let wait = self
            .min
            .saturating_mul(1 << self.failure_count.min(16))
            .min(self.max);
        self.failure_count += 1;
        jitter(wait, rng)
    }

    /// Resets the delay to the minimum after a success.
    pub(crate) fn reset(&mut self) {
        self.failure_count = 0;
    }
}

/// Returns a random duration between half of `wait` and `wait`.
pub(crate) fn jitter(wait: Duration, rng: &mut impl Rng) -> Duration {
    wait.mul_f64(rng.random_range(0.5..=1.0))
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;
    use rand::rngs::StdRng;

    use super::*;

    #[test]
    fn the_wait_doubles_up_to_a_bound_and_begins_anew_after_a_success() {
        let rng = &mut StdRng::seed_from_u64(1);
        let second = Duration::from_secs(1);
        let mut backoff = Backoff::new(second, second * 5);
        for expected in [1, 2, 4, 5, 5] {
            let wait = backoff.next_delay(rng);
            assert!(
                wait >= second * expected / 2 && wait <= second * expected,
                "{wait:?}"
            );
        }
        backoff.reset();
        assert!(backoff.next_delay(rng) <= second);
    }
}
