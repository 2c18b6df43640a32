//! Rate limit windows by the test's clock, and skewed clocks for nodes through libfaketime.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::sleep;

use crate::prerequisite::{Prerequisite, faketime_library};

/// Milliseconds since 1970, by the clock of this machine.
///
/// # Panics
/// It is before 1970.
#[must_use]
pub fn now() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    u64::try_from(since.expect("a clock after 1970").as_millis()).expect("few enough milliseconds")
}

/// One window of a limit `HITS/Ns`, as every node aligns them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    /// When it starts, in Unix milliseconds: what nodes report with each answer.
    pub start: u64,
    /// How long it lasts, in milliseconds.
    pub length: u64,
}

impl Window {
    /// The one in progress, of those that last `length`.
    ///
    /// # Panics
    /// `length` is shorter than a millisecond.
    #[must_use]
    pub fn current(length: Duration) -> Self {
        let length = u64::try_from(length.as_millis()).expect("a short time");
        Self {
            start: now() / length * length,
            length,
        }
    }

    /// The one after this.
    #[must_use]
    pub fn next(self) -> Self {
        Self {
            start: self.start + self.length,
            ..self
        }
    }

    /// Waits until it starts.
    pub async fn await_start(self) {
        wait_until_ms(self.start).await;
    }

    /// Milliseconds until it ends; 0 once it has.
    #[must_use]
    pub fn remaining_ms(self) -> u64 {
        (self.start + self.length).saturating_sub(now())
    }
}

/// Waits until the clock of this machine has reached `instant`, in Unix milliseconds.
pub async fn wait_until_ms(instant: u64) {
    loop {
        match instant.saturating_sub(now()) {
            0 => return,
            left => sleep(Duration::from_millis(left)).await,
        }
    }
}

/// The environment of a process whose wall clock is `seconds` ahead, and whose monotonic clock is right.
///
/// # Panics
/// libfaketime is not installed.
#[must_use]
pub fn skewed_env(seconds: f64) -> Vec<(String, String)> {
    faketime_env([("FAKETIME", format!("{seconds:+}s"))])
}

/// A wall clock that can be set while processes go by it. Their monotonic clock is right.
#[derive(Clone, Debug)]
pub struct SettableClock {
    file: PathBuf,
}

impl SettableClock {
    /// How soon processes notice.
    pub const UPDATE_DELAY: Duration = Duration::from_secs(1);

    /// A clock that is right. What it shows is kept in `file`.
    #[must_use]
    pub fn new(file: PathBuf) -> Self {
        let clock = Self { file };
        clock.set_ahead(0);
        clock
    }

    /// Sets it so many milliseconds ahead.
    ///
    /// # Panics
    /// The folder of its file is not writable.
    pub fn set_ahead(&self, milliseconds: i64) {
        let sign = if milliseconds < 0 { '-' } else { '+' };
        let (seconds, rest) = (milliseconds.abs() / 1_000, milliseconds.abs() % 1_000);
        // Nobody may read half of it.
        let new = self.file.with_extension("new");
        let written = fs::write(&new, format!("{sign}{seconds}.{rest:03}\n"));
        written
            .and_then(|()| fs::rename(&new, &self.file))
            .expect("the folder of the clock is writable");
    }

    /// The environment of a process that goes by it.
    ///
    /// # Panics
    /// libfaketime is not installed.
    #[must_use]
    pub fn environment(&self) -> Vec<(String, String)> {
        faketime_env([
            ("FAKETIME_TIMESTAMP_FILE", self.file.display().to_string()),
            ("FAKETIME_CACHE_DURATION", Self::UPDATE_DELAY.as_secs().to_string()),
        ])
    }
}

/// Takes away what libfaketime shared within the process `id`, if it had to leave it behind, since it was killed: the next
/// process of that id would stumble over it.
pub(crate) fn clean_up_faketime(id: u32) {
    for file in ["faketime_shm", "sem.faketime_sem"] {
        let _ = fs::remove_file(format!("/dev/shm/{file}_{id}"));
    }
}

fn faketime_env<const N: usize>(variables: [(&str, String); N]) -> Vec<(String, String)> {
    Prerequisite::FakeTime.assert_declared();
    let library = faketime_library();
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
