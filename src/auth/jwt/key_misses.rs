//! Key IDs that tokens named but the cached JWKS lacks.
//!
//! A key ID only counts as unknown once a fetch that started after its first use has not found it. Until then it may belong
//! to a key that the issuer has just published, and a 401 would sign the user out. The exception is the pause after a
//! successful fetch for a missed key: no fetch can start, so the fresh JWKS decides.

use std::collections::HashSet;

use crate::credential::CredentialHash;

/// The maximum size of each set, because clients choose key IDs freely. An ID that does not fit is not tracked.
const IDS_MAX: usize = 1024;

/// Hashes of key IDs, by the progress of their lookup.
#[derive(Debug, Default)]
pub(crate) struct KeyMisses {
    waiting: HashSet<CredentialHash>,
    fetching: HashSet<CredentialHash>,
    absent: HashSet<CredentialHash>,
    is_paused: bool,
}

impl KeyMisses {
    /// Records a miss. Returns whether the key counts as absent.
    pub(crate) fn record(&mut self, id: CredentialHash) -> bool {
        let is_absent = self.absent.contains(&id);
        if !is_absent && self.waiting.len() < IDS_MAX {
            self.waiting.insert(id);
        }
        is_absent || self.is_paused
    }

    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    pub(crate) fn fetch_started(&mut self) {
        self.is_paused = false;
        self.fetching = std::mem::take(&mut self.waiting);
    }

    /// Marks the key IDs of the finished fetch as absent. This includes IDs that it found, which is harmless: cached keys are
    /// searched first.
    pub(crate) fn fetch_succeeded(&mut self) {
        if self.absent.len() + self.fetching.len() > IDS_MAX {
            self.absent.clear();
        }
        self.absent.extend(self.fetching.drain());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_decides_misses_only_until_the_next_fetch_starts() {
        let id = CredentialHash::of_key(b"new");
        let mut misses = KeyMisses::default();
        misses.set_paused(true);
        assert!(misses.record(id));
        misses.fetch_started();
        assert!(!misses.record(id));
    }

    #[test]
    fn only_a_fetch_that_started_after_the_miss_proves_absence() {
        let id = |number: usize| CredentialHash::of_key(&number.to_be_bytes());
        let mut misses = KeyMisses::default();
        assert!(!misses.record(id(0)));
        misses.fetch_started();
        assert!(!misses.record(id(1)));
        misses.fetch_succeeded();
        assert_eq!([misses.record(id(0)), misses.record(id(1))], [true, false]);
        for number in 2..3 * IDS_MAX {
            misses.record(id(number));
        }
        misses.fetch_started();
        misses.fetch_succeeded();
        assert_eq!(misses.absent.len(), IDS_MAX);
    }
}
