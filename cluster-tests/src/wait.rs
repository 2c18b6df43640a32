//! Polls for a condition until a deadline.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// The timeout for conditions that take well under a second on an idle machine. It is generous, because it measures nothing and
/// a loaded machine must not fail a scenario.
pub const DEADLINE: Duration = Duration::from_secs(30);

/// The interval between two checks of a condition.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Polls `probe` until it succeeds, and returns its value.
///
/// # Panics
/// `probe` still fails after `deadline`; the message contains `description` and the last error.
pub async fn wait_until<T>(
    description: &str,
    deadline: Duration,
    mut probe: impl AsyncFnMut() -> Result<T, String>,
) -> T {
    let end = Instant::now() + deadline;
    loop {
        // A failure from before the deadline may arrive after it, if another task blocks the thread.
        let is_last = Instant::now() >= end;
        match probe().await {
            Ok(found) => return found,
            Err(why) if is_last => panic!("{description}: not within {deadline:?}: {why}"),
            Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

/// Runs `work`, which may take any time as long as `progress` keeps increasing.
///
/// # Panics
/// `progress` has not increased for `deadline`; the message contains `description`.
pub async fn await_with_stall_timeout<T>(
    description: &str,
    deadline: Duration,
    progress: &AtomicUsize,
    work: impl Future<Output = T>,
) -> T {
    let mut work = std::pin::pin!(work);
    loop {
        let before = progress.load(Relaxed);
        if let Ok(result) = tokio::time::timeout(deadline, &mut work).await {
            return result;
        }
        assert!(
            progress.load(Relaxed) > before,
            "{description}: stuck at {before} for {deadline:?}"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    #[should_panic(expected = "steps: stuck at 1")]
    async fn work_fails_once_its_progress_has_stopped() {
        let steps = AtomicUsize::new(0);
        let work = async {
            steps.fetch_add(1, Relaxed);
            std::future::pending::<()>().await;
        };
        await_with_stall_timeout("steps", POLL_INTERVAL, &steps, work).await;
    }

    #[tokio::test]
    async fn a_failure_from_before_the_deadline_is_not_the_last_result() {
        let deadline = Duration::from_millis(500);
        let mut is_first = true;
        wait_until("the second probe", deadline, async || {
            if std::mem::take(&mut is_first) {
                tokio::time::sleep(deadline).await;
                return Err("outdated".to_owned());
            }
            Ok(())
        })
        .await;
    }
}
