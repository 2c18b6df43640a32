//! The progress bar on standard error.

#![expect(clippy::disallowed_methods, reason = "it shows real time")]

use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use tokio::time::{Instant, sleep};

/// The refresh interval of the progress bar.
const REFRESH_INTERVAL: Duration = Duration::from_millis(100);

/// A progress bar on standard error, hidden unless that is a terminal.
pub(crate) struct ProgressLine(ProgressBar);

impl ProgressLine {
    /// Returns a progress bar for `runs` runs of `duration` each.
    pub(crate) fn new(runs: usize, duration: Duration) -> Self {
        let length = duration.as_millis() as u64 * runs as u64;
        let bar = ProgressBar::with_draw_target(Some(length), ProgressDrawTarget::stderr());
        let style = ProgressStyle::with_template("{spinner} {bar:30} {percent:>3} %  {msg}");
        bar.set_style(style.expect("a valid template"));
        bar.enable_steady_tick(REFRESH_INTERVAL);
        Self(bar)
    }

    /// Shows `message` as the current activity.
    pub(crate) fn set_message(&self, message: &str) {
        self.0.set_message(message.to_owned());
    }

    /// Advances the bar in real time until `end`.
    pub(crate) async fn advance_until(&self, end: Instant) {
        let mut last = Instant::now();
        while last < end {
            sleep(REFRESH_INTERVAL.min(end - last)).await;
            let now = Instant::now();
            self.0.inc((now - last).as_millis() as u64);
            last = now;
        }
    }

    /// Removes the bar from the terminal.
    pub(crate) fn finish(&self) {
        self.0.finish_and_clear();
    }
}
