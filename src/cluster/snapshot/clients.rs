//! Stores per-client records in two files next to the snapshot. Older Weir versions ignore these files.
//!
//! `.clients` has all records as of the last snapshot. `.changes` has the limits and bans that changed since then, so that
//! saving one change does not rewrite the names of all clients. Both files have this format:
//!
//! ```text
//! "weir clients 1\n"
//! batches, each:   u32 length, u8 stream, records as in gossip
//! end:             u32 0, HMAC-SHA256 of all preceding bytes
//! ```

use std::fs::File;
use std::io::{self, BufReader, Read as _};
use std::sync::PoisonError;

use weir_core::UnixMillis;
use weir_core::decide::Limiter;

use super::file::{SignedFile, remove_if_present};
use super::{SnapshotError, SnapshotStore, format};

const CLIENTS_FILE_SUFFIX: &str = ".clients";
const CHANGES_FILE_SUFFIX: &str = ".changes";
const MAGIC: &[u8; 15] = b"weir clients 1\n";
/// The maximum batch size that the reader accepts. It is twice the size of the batches that the writer produces.
const BATCH_BYTES_MAX: usize = 32 << 10;
/// The maximum number of changes in the `.changes` file (about 100 kB). With more changes, the `.clients` file is rewritten
/// instead. This bounds the cost of saving one change.
const CHANGES_PER_FILE_MAX: u64 = 1_000;

/// The [`override_versions`](weir_core::clients::Clients::override_versions) that are on disk.
#[derive(Default)]
pub(super) struct SavedOverrideVersions {
    in_clients_file: [u64; 2],
    in_changes_file: [u64; 2],
}

impl SnapshotStore {
    /// Writes all records of `limiter`. Blocks.
    pub(super) fn write_client_overrides(&self, limiter: &Limiter) -> io::Result<()> {
        let mut saved = self.saved_versions.lock().unwrap_or_else(PoisonError::into_inner);
        let versions = limiter.clients().override_versions();
        self.write_override_records(CLIENTS_FILE_SUFFIX, limiter, &[0; 3])?;
        (saved.in_clients_file, saved.in_changes_file) = (versions, versions);
        self.write_override_records(CHANGES_FILE_SUFFIX, limiter, &versions)
    }

    /// Writes the limits and bans that are not on disk yet. Blocks.
    pub(crate) fn write_unsaved_overrides(&self, limiter: &Limiter) -> io::Result<()> {
        self.check_writable()?;
        let mut saved = self.saved_versions.lock().unwrap_or_else(PoisonError::into_inner);
        let versions = limiter.clients().override_versions();
        if versions.iter().sum::<u64>() > saved.in_clients_file.iter().sum::<u64>() + CHANGES_PER_FILE_MAX {
            drop(saved);
            return self.write_client_overrides(limiter);
        }
        if versions != saved.in_changes_file {
            self.write_override_records(CHANGES_FILE_SUFFIX, limiter, &saved.in_clients_file)?;
            saved.in_changes_file = versions;
        }
        Ok(())
    }

    /// Reads the per-client records from disk, and merges them into `limiter`. Blocks.
    pub(crate) fn restore_client_overrides(&self, limiter: &Limiter, now: UnixMillis) {
        for suffix in [CLIENTS_FILE_SUFFIX, CHANGES_FILE_SUFFIX] {
            self.load(suffix, |file| restore_overrides_from_file(file, limiter, now));
        }
    }

    /// Rewrites the file with `suffix` so that it holds the records that are newer than the versions in `after`. Removes the
    /// file if there are no such records.
    fn write_override_records(&self, suffix: &str, limiter: &Limiter, after: &[u64]) -> io::Result<()> {
        let target = self.file.with_suffix(suffix);
        let mut draft: Option<SignedFile> = None;
        limiter.clients().export_records_after(after, |stream, records| {
            let draft = match &mut draft {
                Some(draft) => draft,
                none => {
                    let draft = none.insert(target.create_signed()?);
                    draft.write_bytes(MAGIC)?;
                    draft
                }
            };
            let length = u32::try_from(records.len() + 1).map_err(io::Error::other)?;
            draft.write_bytes(&length.to_le_bytes())?;
            draft.write_bytes(&[stream])?;
            draft.write_bytes(records)
        })?;
        match draft {
            Some(mut draft) => {
                draft.write_bytes(&0_u32.to_le_bytes())?;
                draft.commit()
            }
            None => remove_if_present(target.path()),
        }
    }
}

fn restore_overrides_from_file(file: File, limiter: &Limiter, now: UnixMillis) -> Result<(), SnapshotError> {
    let (mut file, mut magic) = (BufReader::new(file), [0; MAGIC.len()]);
    file.read_exact(&mut magic)?;
    if magic != *MAGIC {
        return Err(SnapshotError::Strange);
    }
    while let Some((stream, records)) =
        format::read_length_prefixed(&mut file, BATCH_BYTES_MAX)?.split_first()
    {
        if !limiter.clients().restore_records(*stream, records, now) {
            return Err(SnapshotError::Malformed("failed to decode a record"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::rngs::StdRng;
    use rand::{Rng as _, SeedableRng as _};
    use weir_core::clients::{ClientId, Override, OverrideKind};
    use weir_core::{GossipSendThresholds, KeyHash, RuleId, SyncMode};

    use super::*;
    use crate::snapshot::SnapshotFile;

    #[test]
    fn every_saved_change_survives_a_crash() {
        const NOW: UnixMillis = UnixMillis(1_767_571_200_000);
        let folder = tempfile::tempdir().unwrap();
        let start = || {
            let store = SnapshotStore::new(SnapshotFile::new(
                folder.path().join("counts"),
                "a".parse().unwrap(),
                &[1; 16],
            ));
            let limiter = Limiter::new(
                Vec::new(),
                SyncMode::Gossip,
                GossipSendThresholds::default(),
                1024,
            );
            store.restore_client_overrides(&limiter, NOW);
            (store, limiter)
        };
        let (mut random, mut banned) = (StdRng::seed_from_u64(1), BTreeSet::new());
        let (mut store, mut limiter) = start();
        for step in 0..40 {
            for _ in 0..[1, 5, CHANGES_PER_FILE_MAX / 2][random.random_range(0..3)] {
                let (key, is_ban) = (random.random_range(0..1_500), random.random_bool(0.7));
                let client = (ClientId::new(RuleId(1), KeyHash(key)), String::new());
                let until = if is_ban { Override::FOREVER } else { UnixMillis(0) };
                limiter
                    .clients()
                    .set_override(OverrideKind::Ban, client, Vec::new(), until, NOW)
                    .unwrap();
                match is_ban {
                    true => banned.insert(key),
                    false => banned.remove(&key),
                };
            }
            match random.random_bool(0.2) {
                true => store.write_client_overrides(&limiter).unwrap(),
                false => store.write_unsaved_overrides(&limiter).unwrap(),
            }
            let (restarted, mut restored) = (start(), BTreeSet::new());
            restarted.1.clients().for_each(OverrideKind::Ban, NOW, |ban| {
                restored.insert(ban.client.key().0);
            });
            assert_eq!(restored, banned, "step {step}");
            if random.random_bool(0.2) {
                (store, limiter) = restarted;
            }
        }
    }
}
