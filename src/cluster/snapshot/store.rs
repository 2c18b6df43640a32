//! Loads the files of a node's snapshot, quarantines the files that cannot be loaded, and reports failures.
//!
//! To quarantine a file, the store renames it before writing to its path again. A later start restores a quarantined file if
//! that file has become readable and no regular file can be loaded.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use weir_core::UnixMillis;
use weir_telemetry::clock::since_epoch;
use weir_telemetry::log::{info, warn};
use weir_telemetry::problem::Problem;

use super::SnapshotError;
use super::clients::SavedOverrideVersions;
use super::file::SnapshotFile;

/// The suffix of a quarantined file. A timestamp follows it.
const UNREADABLE_SUFFIX: &str = ".unreadable-";
/// The time after which a snapshot write is reported as failing. Writing the largest possible file takes half of this time.
const WRITE_TIME_MAX: Duration = Duration::from_secs(60);

/// The snapshot files of one node, and their load and write errors.
pub(crate) struct SnapshotStore {
    pub(super) file: SnapshotFile,
    /// The versions of the client records on disk. Locked while those records are written.
    pub(super) saved_versions: Mutex<SavedOverrideVersions>,
    lock_state: Mutex<StoreState>,
}

#[derive(Clone, Default)]
struct StoreState {
    unreadable_files: Vec<UnreadableFile>,
    write_started_at: Option<UnixMillis>,
    write_error: Option<String>,
    /// Whether a quarantined file was restored, which means that an earlier process ran without it.
    has_restored_quarantined_file: bool,
}

#[derive(Clone)]
struct UnreadableFile {
    path: PathBuf,
    error: String,
    /// Whether the unreadable file could not be renamed. If so, writing a new snapshot would overwrite it.
    has_rename_failed: bool,
}

impl SnapshotStore {
    pub(crate) fn new(file: SnapshotFile) -> Self {
        Self {
            file,
            saved_versions: Mutex::default(),
            lock_state: Mutex::default(),
        }
    }

    /// Passes the file with `suffix` to `read`, once its checksum is verified. Blocks.
    pub(crate) fn load<T>(&self, suffix: &str, read: impl Fn(File) -> Result<T, SnapshotError>) -> Option<T> {
        let file = self.file.with_suffix(suffix);
        let load = |file: &SnapshotFile| file.open_verified()?.map(&read).transpose();
        match load(&file) {
            Ok(Some(loaded)) => return Some(loaded),
            Ok(None) => {}
            Err(error) => self.quarantine(suffix, &error).ok()?,
        }
        let earlier = file.with_suffix(UNREADABLE_SUFFIX).related_files();
        earlier.iter().rev().find_map(|earlier| {
            let loaded = load(earlier).ok()??;
            fs::rename(earlier.path(), file.path()).ok()?;
            info!(path = %earlier.path().display(), "recovered a snapshot file that an earlier start could not load");
            self.lock_state().has_restored_quarantined_file = true;
            Some(loaded)
        })
    }

    /// Returns whether the files loaded so far are those that the previous process wrote.
    pub(super) fn are_loaded_files_intact(&self) -> bool {
        let state = self.lock_state();
        state.unreadable_files.is_empty() && !state.has_restored_quarantined_file
    }

    /// Renames the file with `suffix`, which failed to load with `error`. Blocks.
    pub(crate) fn quarantine(&self, suffix: &str, error: &SnapshotError) -> io::Result<()> {
        let file = self.file.with_suffix(suffix);
        let aside = file.with_suffix(&format!("{UNREADABLE_SUFFIX}{}", since_epoch().as_micros()));
        let renamed = fs::rename(file.path(), aside.path());
        let path = if renamed.is_ok() { &aside } else { &file }.path();
        warn!(path = %path.display(), %error, "failed to load the snapshot; keeping the file, and restoring from peers only");
        self.lock_state().unreadable_files.push(UnreadableFile {
            path: path.to_owned(),
            error: error.to_string(),
            has_rename_failed: renamed.is_err(),
        });
        renamed
    }

    /// Returns an error if a write would overwrite a file that could not be loaded. Also stops tracking the unreadable files
    /// that the operator has removed. Blocks.
    pub(super) fn check_writable(&self) -> io::Result<()> {
        let mut files = self.lock_state().unreadable_files.clone();
        files.retain(|file| !matches!(file.path.try_exists(), Ok(false)));
        let in_place = files.iter().find(|file| file.has_rename_failed);
        let error = in_place.map(|file| format!("{} can be neither loaded nor renamed", file.path.display()));
        self.lock_state().unreadable_files = files;
        error.map_or(Ok(()), |error| Err(io::Error::other(error)))
    }

    /// Records that a snapshot write started at `now`.
    pub(super) fn record_write_start(&self, now: UnixMillis) {
        self.lock_state().write_started_at = Some(now);
    }

    /// Records the result of a write.
    pub(crate) fn record_write_result(&self, error: Option<String>) {
        let mut state = self.lock_state();
        (state.write_started_at, state.write_error) = (None, error);
    }

    pub(crate) fn problems(&self, now: UnixMillis) -> Vec<Problem> {
        let state = self.lock_state().clone();
        let started_at = state.write_started_at;
        let hung = started_at.filter(|at| now.since(*at) > WRITE_TIME_MAX);
        let hung = hung.map(|since| format!("the write that began at {since} has not finished"));
        let failed = hung.or(state.write_error);
        let failed = failed.map(|why| Problem::SnapshotWriteFailed { why });
        let unreadable = state.unreadable_files.into_iter().next();
        let unreadable = unreadable.map(|file| Problem::SnapshotUnreadable {
            file: file.path.display().to_string(),
            why: file.error,
        });
        failed.into_iter().chain(unreadable).collect()
    }

    fn lock_state(&self) -> MutexGuard<'_, StoreState> {
        self.lock_state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::path::Path;

    use super::*;

    fn new_store(path: &Path, secret: u8) -> SnapshotStore {
        SnapshotStore::new(SnapshotFile::new(
            path.to_owned(),
            "a".parse().unwrap(),
            &[secret; 16],
        ))
    }

    fn write_one_byte_file(store: &SnapshotStore, byte: u8) -> io::Result<()> {
        store.check_writable()?;
        let mut file = store.file.create_signed()?;
        file.write_bytes(&[byte])?;
        file.commit()
    }

    fn load_one_byte_file(store: &SnapshotStore) -> Option<u8> {
        store.load("", |mut file| {
            let mut byte = [0];
            file.read_exact(&mut byte)?;
            Ok(byte[0])
        })
    }

    fn problem_codes(store: &SnapshotStore, now: u64) -> Vec<&'static str> {
        store
            .problems(UnixMillis(now))
            .iter()
            .map(Problem::code)
            .collect()
    }

    #[test]
    fn a_file_of_another_secret_is_kept_and_returns_with_that_secret() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("counts");
        write_one_byte_file(&new_store(&path, 1), 7).unwrap();
        let wrong = new_store(&path, 2);
        assert_eq!(
            (load_one_byte_file(&wrong), problem_codes(&wrong, 0)),
            (None, vec!["snapshot-unreadable"])
        );
        write_one_byte_file(&wrong, 8).unwrap();
        let right = new_store(&path, 1);
        assert_eq!(load_one_byte_file(&right), Some(7));
        assert_eq!(load_one_byte_file(&new_store(&path, 1)), Some(7));
        let aside = right.file.with_suffix(UNREADABLE_SUFFIX).related_files();
        assert_eq!(aside.len(), 1, "the file of the wrong secret is kept too");
        fs::remove_file(aside[0].path()).unwrap();
        write_one_byte_file(&right, 9).unwrap();
        assert!(problem_codes(&right, 0).is_empty());
    }

    #[test]
    fn a_file_that_cannot_be_renamed_is_not_overwritten() {
        let folder = tempfile::tempdir().unwrap();
        // With this name length, the temporary file's suffix fits within the file name limit, but the longer quarantine suffix
        // does not.
        let path = folder.path().join("x".repeat(245));
        fs::write(&path, "damaged").unwrap();
        let store = new_store(&path, 1);
        assert_eq!(load_one_byte_file(&store), None);
        write_one_byte_file(&store, 1).unwrap_err();
        assert_eq!(fs::read(&path).unwrap(), b"damaged");
        fs::remove_file(&path).unwrap();
        write_one_byte_file(&store, 1).unwrap();
    }

    #[test]
    fn a_write_that_hangs_is_reported_after_a_minute() {
        let store = new_store(Path::new("unused"), 1);
        store.record_write_start(UnixMillis(0));
        assert!(problem_codes(&store, 60_000).is_empty());
        assert_eq!(problem_codes(&store, 60_001), ["snapshot-write-failed"]);
        store.record_write_result(None);
        assert!(problem_codes(&store, 60_001).is_empty());
    }
}
