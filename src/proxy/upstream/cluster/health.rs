//! Derives an endpoint's health from consecutive health check results. Does no I/O.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use weir_config::HealthConfig;

/// The health of a server, which all configurations with the same checks share.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedHealth(Arc<Mutex<Health>>);

impl SharedHealth {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Health> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a separate health for other checks. It has the current verdict until the first of them ends.
    pub(super) fn until_next_check(&self) -> Self {
        Self(Arc::new(Mutex::new(Health {
            is_healthy: self.lock().is_healthy,
            ..Health::default()
        })))
    }
}

/// The health of one endpoint according to its checks. It counts as healthy until the first check ends, so a starting node
/// serves immediately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Health {
    is_healthy: bool,
    has_been_checked: bool,
    /// The number of consecutive checks that contradict the current state.
    contrary_check_streak: u32,
    /// When the next check is due; `None` before the first.
    pub(crate) next_check_at: Option<Instant>,
}

impl Default for Health {
    fn default() -> Self {
        Self {
            is_healthy: true,
            has_been_checked: false,
            contrary_check_streak: 0,
            next_check_at: None,
        }
    }
}

impl Health {
    pub(crate) fn is_healthy(self) -> bool {
        self.is_healthy
    }

    /// Records a check, and returns whether the health changed. The first check alone decides the initial state.
    pub(crate) fn record_check(&mut self, passed: bool, config: &HealthConfig) -> bool {
        let was_checked = std::mem::replace(&mut self.has_been_checked, true);
        if passed == self.is_healthy {
            self.contrary_check_streak = 0;
            return false;
        }
        self.contrary_check_streak += 1;
        let needed = match (was_checked, self.is_healthy) {
            (false, _) => 1,
            (true, true) => config.unhealthy_after,
            (true, false) => config.healthy_after,
        };

        if self.contrary_check_streak < needed {
            return false;
        }
        self.is_healthy = passed;
        self.contrary_check_streak = 0;
        true
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn config() -> HealthConfig {
        HealthConfig {
            path: "/".to_owned(),
            host: None,
            statuses: Vec::new(),
            interval: Duration::from_secs(1),
            timeout: Duration::from_secs(1),
            healthy_after: 2,
            unhealthy_after: 3,
        }
    }

    /// The states after each check: `+` passed, `-` failed.
    fn health_after_each_check(checks: &str) -> String {
        let mut health = Health::default();
        let state = |check| {
            health.record_check(check == '+', &config());
            if health.is_healthy() { 'H' } else { 'u' }
        };
        checks.chars().map(state).collect()
    }

    #[test]
    fn it_takes_several_checks_in_a_row_to_change_but_one_to_learn() {
        assert_eq!(health_after_each_check("+--+---"), "HHHHHHu");
        assert_eq!(health_after_each_check("-+-++--"), "uuuuHHH");
        assert_eq!(health_after_each_check("-"), "u");
    }
}
