//! Tracks key IDs that appear in tokens but are missing from the cached JWKS.
//!
//! A missing key ID may belong to a key that the issuer has just published, and a 401 would sign the user out. The ID therefore
//! counts as unknown only if a fetch that started after its first use does not find it.
//!
//! There is one exception. After a successful fetch for a missing key, fetching pauses. During that pause, every ID that the
//! fresh JWKS lacks counts as unknown.

use std::collections::HashSet;

use crate::credential::CredentialHash;

/// The maximum number of key IDs in each set of `KeyMisses`. A bound is needed because clients can send arbitrary IDs. IDs
/// beyond the bound are not tracked.
const KEY_IDS_MAX: usize = 1024;

/// The hashes of key IDs that were not in the cache, grouped by state: awaiting a fetch, being fetched, or confirmed absent.
#[derive(Debug, Default)]
pub(crate) struct KeyMisses {
    ids_awaiting_fetch: HashSet<CredentialHash>,
    ids_in_current_fetch: HashSet<CredentialHash>,
    absent_ids: HashSet<CredentialHash>,
    is_fetch_paused: bool,
}

impl KeyMisses {
    /// Records a cache miss for the key ID `id`. Returns true if an earlier fetch confirmed that the key is absent, or if
    /// fetching is paused.
    pub(crate) fn record_and_check_absent(&mut self, id: CredentialHash) -> bool {
        let is_absent = self.absent_ids.contains(&id);
        if !is_absent && self.ids_awaiting_fetch.len() < KEY_IDS_MAX {
            self.ids_awaiting_fetch.insert(id);
        }
        is_absent || self.is_fetch_paused
    }

    pub(crate) fn set_fetch_paused(&mut self, is_paused: bool) {
        self.is_fetch_paused = is_paused;
    }

    pub(crate) fn record_fetch_start(&mut self) {
        self.is_fetch_paused = false;
        self.ids_in_current_fetch = std::mem::take(&mut self.ids_awaiting_fetch);
    }

    /// Marks all key IDs that were waiting for the completed fetch as absent, even those that the fetch found. This is
    /// harmless, because the cached keys are searched first.
    pub(crate) fn record_fetch_success(&mut self) {
        if self.absent_ids.len() + self.ids_in_current_fetch.len() > KEY_IDS_MAX {
            self.absent_ids.clear();
        }
        self.absent_ids.extend(self.ids_in_current_fetch.drain());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_decides_misses_only_until_the_next_fetch_starts() {
        let id = CredentialHash::of_key(b"new");
        let mut misses = KeyMisses::default();
        misses.set_fetch_paused(true);
        assert!(misses.record_and_check_absent(id));
        misses.record_fetch_start();
        assert!(!misses.record_and_check_absent(id));
    }

    #[test]
    fn only_a_fetch_that_started_after_the_miss_proves_absence() {
        let id = |number: usize| CredentialHash::of_key(&number.to_be_bytes());
        let mut misses = KeyMisses::default();
        assert!(!misses.record_and_check_absent(id(0)));
        misses.record_fetch_start();
        assert!(!misses.record_and_check_absent(id(1)));
        misses.record_fetch_success();
        assert_eq!(
            [
                misses.record_and_check_absent(id(0)),
                misses.record_and_check_absent(id(1))
            ],
            [true, false]
        );
        for number in 2..3 * KEY_IDS_MAX {
            misses.record_and_check_absent(id(number));
        }
        misses.record_fetch_start();
        misses.record_fetch_success();
        assert_eq!(misses.absent_ids.len(), KEY_IDS_MAX);
    }
}
