//! Rate limit windows by the test's clock, and skewed clocks for nodes through libfaketime.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::sleep;

use crate::prerequisite::{Prerequisite, faketime_library_path};

/// Returns the time of this machine's clock, in Unix milliseconds.
///
/// # Panics
/// The clock is before 1970.
#[must_use]
pub fn now_unix_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    u64::try_from(since.expect("a clock after 1970").as_millis()).expect("few enough milliseconds")
}

/// One window of a limit `HITS/Ns`, aligned in the same way as on the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    /// The start in Unix milliseconds, as nodes report it in each response.
    pub start_ms: u64,
    /// The length in milliseconds.
    pub length_ms: u64,
}

impl Window {
    /// Returns the current window of the given `length`.
    ///
    /// # Panics
    /// `length` is shorter than a millisecond.
    #[must_use]
    pub fn current(length: Duration) -> Self {
        let length = u64::try_from(length.as_millis()).expect("a short time");
        Self {
            start_ms: now_unix_ms() / length * length,
            length_ms: length,
        }
    }

    /// Waits for the next window of `length` if the current one has less than `needed` left. Prefer a limit per year, which needs
    /// no wait, unless the test depends on the length.
    pub async fn await_time_left(length: Duration, needed: Duration) {
        let window = Self::current(length);
        if Duration::from_millis(window.remaining_ms()) < needed {
            window.next().await_start().await;
        }
    }

    /// Returns the following window.
    #[must_use]
    pub fn next(self) -> Self {
        Self {
            start_ms: self.start_ms + self.length_ms,
            ..self
        }
    }

    /// Waits until the window starts.
    pub async fn await_start(self) {
        wait_until_ms(self.start_ms).await;
    }

    /// Returns the milliseconds until the window ends, or 0 if it has ended.
    #[must_use]
    pub fn remaining_ms(self) -> u64 {
        (self.start_ms + self.length_ms).saturating_sub(now_unix_ms())
    }
}

/// Waits until the clock of this machine has reached `instant`, in Unix milliseconds.
pub async fn wait_until_ms(instant: u64) {
    loop {
        match instant.saturating_sub(now_unix_ms()) {
            0 => return,
            left => sleep(Duration::from_millis(left)).await,
        }
    }
}

/// Returns the environment variables that set a process's wall clock `seconds` ahead, without changing its monotonic clock.
///
/// # Panics
/// libfaketime is not installed.
#[must_use]
pub fn skewed_clock_env(seconds: f64) -> Vec<(String, String)> {
    faketime_env([("FAKETIME", format!("{seconds:+}s"))])
}

/// A fake wall clock that can be changed while processes use it. Their monotonic clock is unaffected.
#[derive(Clone, Debug)]
pub struct SettableClock {
    offset_file: PathBuf,
}

impl SettableClock {
    /// The maximum time until processes see a change of the clock.
    pub const UPDATE_DELAY: Duration = Duration::from_secs(1);

    /// Creates a clock without an offset. The offset is stored in `file`.
    #[must_use]
    pub fn new(file: PathBuf) -> Self {
        let clock = Self { offset_file: file };
        clock.set_offset_ms(0);
        clock
    }

    /// Sets the clock's offset from the real time, in milliseconds.
    ///
    /// # Panics
    /// The directory of the clock file is not writable.
    pub fn set_offset_ms(&self, milliseconds: i64) {
        let sign = if milliseconds < 0 { '-' } else { '+' };
        let (seconds, rest) = (milliseconds.abs() / 1_000, milliseconds.abs() % 1_000);
        // Write and rename, so that no process reads a partial file.
        let new = self.offset_file.with_extension("new");
        let written = fs::write(&new, format!("{sign}{seconds}.{rest:03}\n"));
        written
            .and_then(|()| fs::rename(&new, &self.offset_file))
            .expect("the folder of the clock is writable");
    }

    /// Returns the environment variables that make a process use this clock.
    ///
    /// # Panics
    /// libfaketime is not installed.
    #[must_use]
    pub fn faketime_env_vars(&self) -> Vec<(String, String)> {
        faketime_env([
            ("FAKETIME_TIMESTAMP_FILE", self.offset_file.display().to_string()),
            (
                "FAKETIME_CACHE_DURATION",
                Self::UPDATE_DELAY.as_secs().to_string(),
            ),
        ])
    }
}

/// Removes the shared memory files that libfaketime leaves behind when the process `id` is killed. They would break the next
/// process with that ID.
pub(crate) fn clean_up_faketime(id: u32) {
    for file in ["faketime_shm", "sem.faketime_sem"] {
        let _ = fs::remove_file(format!("/dev/shm/{file}_{id}"));
    }
}

fn faketime_env<const N: usize>(variables: [(&str, String); N]) -> Vec<(String, String)> {
    Prerequisite::FakeTime.assert_required_by_test();
    let library = faketime_library_path();
    assert!(
        Path::new(&library).is_file(),
        "{library} does not exist (on Debian: apt-get install libfaketime)"
    );
    let common = [
        ("LD_PRELOAD", library),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
    ];
    let all = common.into_iter().chain(variables);
    all.map(|(name, value)| (name.to_owned(), value)).collect()
}
