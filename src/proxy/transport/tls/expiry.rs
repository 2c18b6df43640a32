//! Schedules the warnings about expiring certificates. Does no I/O.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The time before expiry at which warnings start. By then, the renewal of a 90-day certificate has been failing for two weeks.
pub(super) const WARN_BEFORE_EXPIRY: Duration = Duration::from_secs(14 * 24 * 3600);
/// The interval between repeated warnings.
const WARN_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// The time of the last expiry warning for each certificate file.
#[derive(Default)]
pub(super) struct ExpiryWarnings(HashMap<PathBuf, SystemTime>);

impl ExpiryWarnings {
    /// Returns the certificates that need a warning at `now`, with their remaining validity, and records the warning. The input
    /// pairs each file with its expiry in Unix seconds.
    pub(super) fn take_due_warnings<'e>(
        &mut self,
        expiries: impl Iterator<Item = &'e (PathBuf, u64)>,
        now: SystemTime,
    ) -> Vec<(&'e Path, Duration)> {
        let mut due = Vec::new();
        for (path, not_after) in expiries {
            let since_epoch = now.duration_since(UNIX_EPOCH).unwrap_or_default();
            let left = Duration::from_secs(*not_after).saturating_sub(since_epoch);
            let warned = self.0.get(path);
            let recently = warned.is_some_and(|at| {
                // A clock that was set back must not suppress the warning.
                now.duration_since(*at).is_ok_and(|age| age < WARN_INTERVAL)
            });
            if left < WARN_BEFORE_EXPIRY && !recently {
                self.0.insert(path.clone(), now);
                due.push((path.as_path(), left));
            }
        }
        due
    }

    /// Forgets all warnings, because the certificates have changed.
    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_secs(24 * 3600);

    #[test]
    fn a_certificate_is_warned_of_daily_from_two_weeks_before_its_end() {
        let at = |time: Duration| UNIX_EPOCH + time;
        let ends = [
            ("a".into(), (100 * DAY).as_secs()),
            ("b".into(), (500 * DAY).as_secs()),
        ];
        let mut warnings = ExpiryWarnings::default();
        let mut due = |time: Duration| -> Option<Duration> {
            let due = warnings.take_due_warnings(ends.iter(), at(time));
            assert!(due.iter().all(|(path, _)| *path == Path::new("a")));
            due.first().map(|(_, left)| *left)
        };
        let second = Duration::from_secs(1);
        assert_eq!(due(86 * DAY), None);
        assert_eq!(due(86 * DAY + second), Some(14 * DAY - second));
        assert_eq!(due(87 * DAY), None);
        assert_eq!(due(87 * DAY + second), Some(13 * DAY - second));
        assert_eq!(due(101 * DAY), Some(Duration::ZERO));
        warnings.clear();
        assert_eq!(warnings.take_due_warnings(ends.iter(), at(101 * DAY)).len(), 1);
    }
}
