//! Stores the [`CoverageHistory`] of a snapshot in a file next to the snapshot. Older Weir versions ignore this file.
//!
//! ```text
//! "weir history 1\n"   written_at of the snapshot: u64 ms   u32 length, JSON   HMAC-SHA256 of all before
//! ```

use std::fs::{self, File};
use std::io::{self, Read as _};

use weir_core::UnixMillis;
use weir_core::replica::ReplicaId;

use super::{SnapshotError, SnapshotStore, format};
use crate::history::{CoverageHistory, HISTORY_BYTES_MAX};

const HISTORY_SUFFIX: &str = ".history";
const MAGIC: &[u8; 15] = b"weir history 1\n";

impl SnapshotStore {
    /// Loads the coverage history from disk, and returns it for the new replica `me` to continue. `snapshot_at` is the write
    /// time of the restored snapshot, or zero if there is no snapshot.
    ///
    /// Also records this start on disk before any request is counted, so that the next start can detect a crash. Blocks.
    pub(crate) fn resume_history(
        &self,
        me: &ReplicaId,
        snapshot_at: UnixMillis,
        now: UnixMillis,
    ) -> CoverageHistory {
        let (saved_with, saved) = self.load(HISTORY_SUFFIX, read_history).unwrap_or_default();
        // If the two times differ, another Weir version wrote the snapshot, or one of the files is from a backup.
        let is_matching = saved_with == snapshot_at;
        let valid_until = (!is_matching).then(|| saved_with.min(snapshot_at));
        let is_intact = self.are_loaded_files_intact();
        let mut history = saved.clone().resume_after_restart(valid_until, is_intact, now);
        let started = history.for_snapshot([(me, now)], now);
        if let Err(error) = self.write_history(&started, snapshot_at) {
            self.record_write_result(Some(error.to_string()));
            // The previous process may also have failed to record its start, so the saved history is unreliable. Remove the
            // file, which works even on a full disk.
            history = saved.resume_after_restart(valid_until, false, now);
            if self.check_writable().is_ok() {
                let _ = fs::remove_file(self.file.with_suffix(HISTORY_SUFFIX).path());
            }
        }
        if is_matching && snapshot_at == UnixMillis(0) {
            history.ignore_restored_meters();
        }
        history
    }

    /// Writes the `history` that belongs to the snapshot written at `snapshot_at`. Blocks.
    pub(super) fn write_history(&self, history: &CoverageHistory, snapshot_at: UnixMillis) -> io::Result<()> {
        self.check_writable()?;
        let mut file = self.file.with_suffix(HISTORY_SUFFIX).create_signed()?;
        let text = history.to_text();
        let length = u32::try_from(text.len()).map_err(io::Error::other)?;
        file.write_bytes(MAGIC)?;
        file.write_bytes(&snapshot_at.0.to_le_bytes())?;
        file.write_bytes(&length.to_le_bytes())?;
        file.write_bytes(text.as_bytes())?;
        file.commit()
    }
}

fn read_history(mut file: File) -> Result<(UnixMillis, CoverageHistory), SnapshotError> {
    let (mut magic, mut snapshot_at) = ([0; MAGIC.len()], [0; 8]);
    file.read_exact(&mut magic)?;
    file.read_exact(&mut snapshot_at)?;
    // The bound is higher than in gossip, because a stored history also lists the live nodes.
    let text = format::read_length_prefixed(&mut file, 8 * HISTORY_BYTES_MAX)?;
    let history = serde_json::from_slice(&text).ok().filter(|_| magic == *MAGIC);
    let history = history.ok_or(SnapshotError::Strange)?;
    Ok((UnixMillis(u64::from_le_bytes(snapshot_at)), history))
}
