//! Writes snapshots of a running node.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::sync::{Mutex, Notify};
use tokio::task::spawn_blocking;
use weir_core::UnixMillis;
use weir_core::gossip::codec::DeltaRow;
use weir_core::readings::SnapshotStats;

use super::file::{SnapshotDraft, SnapshotFile, WriteSummary};
use super::format::SnapshotHeader;
use super::{ENDED_WINDOWS_SUFFIX, SnapshotError, SnapshotStore};
use crate::ClusterHandle;

/// The delay of a requested snapshot, so that a series of requests does not keep the disk busy.
const EARLY_WRITE_DELAY: Duration = Duration::from_secs(1);

/// Writes the counts of one node to its snapshot file, one snapshot at a time.
pub struct SnapshotWriter {
    store: Arc<SnapshotStore>,
    cluster: Arc<ClusterHandle>,
    /// Whether the final snapshot has started. Locked during each write.
    has_final_write_started: Mutex<bool>,
    write_requested: Notify,
    counters: SnapshotCounters,
}

#[derive(Default)]
struct SnapshotCounters {
    successful_writes: AtomicU64,
    failed_writes: AtomicU64,
    last_row_count: AtomicU64,
    last_written_at: AtomicU64,
}

impl SnapshotWriter {
    /// Creates a writer for the counts of `cluster`.
    #[must_use]
    pub fn new(file: SnapshotFile, cluster: Arc<ClusterHandle>) -> Self {
        let store = cluster.snapshot_store.clone();
        let loaded = store.filter(|it| it.file.path() == file.path());
        Self {
            store: loaded.unwrap_or_else(|| Arc::new(SnapshotStore::new(file))),
            cluster,
            has_final_write_started: Mutex::new(false),
            write_requested: Notify::new(),
            counters: SnapshotCounters::default(),
        }
    }

    /// Writes a snapshot every `interval`. Never returns.
    pub async fn run(&self, interval: Duration, clock: impl Fn() -> UnixMillis) {
        loop {
            let requested = tokio::time::timeout(interval, self.write_requested.notified());
            if requested.await.is_ok() {
                tokio::time::sleep(EARLY_WRITE_DELAY).await;
            }
            self.write_logging_errors(clock()).await;
        }
    }

    /// Makes [`SnapshotWriter::run`] write the next snapshot early.
    pub fn write_soon(&self) {
        self.write_requested.notify_one();
    }

    /// Writes a snapshot now. A failure is logged, counted and reported as a problem.
    pub async fn write_logging_errors(&self, now: UnixMillis) {
        let _ = self.write_and_record_result(now, false).await;
    }

    /// Like [`SnapshotWriter::write_logging_errors`], but returns the error. If `is_last` is set, all later writes are
    /// rejected, and the node must already have stopped counting.
    ///
    /// Do not start another write after cancelling this future, because its blocking threads may still be using the temporary
    /// files.
    ///
    /// # Errors
    /// The snapshot was not written, or lacks counters.
    pub async fn write_and_record_result(&self, now: UnixMillis, is_last: bool) -> Result<(), SnapshotError> {
        let mut is_finished = self.has_final_write_started.lock().await;
        if *is_finished {
            return Err(SnapshotError::Stopped("this node is shutting down".to_owned()));
        }
        *is_finished = is_last;
        self.store.record_write_start(now);
        let outcome = self.write_files(now, is_last).await;
        self.store
            .record_write_result(outcome.as_ref().err().map(ToString::to_string));
        let path = self.store.file.path().display();
        match &outcome {
            Ok(written) => {
                self.counters.successful_writes.fetch_add(1, Relaxed);
                self.counters.last_row_count.store(written.rows, Relaxed);
                self.counters.last_written_at.store(now.0, Relaxed);
                weir_telemetry::log::debug!(%path, rows = written.rows, bytes = written.bytes, "snapshot written");
            }
            Err(error) => {
                self.counters.failed_writes.fetch_add(1, Relaxed);
                weir_telemetry::log::error!(
                    %path, %error,
                    "failed to write snapshot; counters would be lost if all nodes restarted at once"
                );
            }
        }
        outcome.map(drop)
    }

    async fn write_files(&self, now: UnixMillis, is_last: bool) -> Result<WriteSummary, SnapshotError> {
        // Read the history before the rows, so that the history cannot mark counts as complete that are missing from the rows.
        let history = self.cluster.history_for_snapshot(is_last, now);
        let head = SnapshotHeader {
            written_at: now,
            limits: self.cluster.limit_changes().to_text(),
        };
        let store = Arc::clone(&self.store);
        let mut drafts = run_blocking(move || SnapshotDrafts::new(&store, &head)).await?;
        let mut next = Some(0);
        while let Some(from) = next {
            let batch = self.cluster.snapshot_rows(from).await;
            let (rows, next_slot) = batch.map_err(|error| SnapshotError::Stopped(error.to_string()))?;
            next = next_slot;
            if !rows.is_empty() {
                drafts = run_blocking(move || drafts.add_rows(rows).map(|()| drafts)).await?;
            }
        }
        let (store, limiter) = (Arc::clone(&self.store), Arc::clone(&self.cluster.limiter.0));
        run_blocking(move || {
            drafts.ended_windows.map(SnapshotDraft::commit).transpose()?;
            let written = drafts.all_windows.commit()?;
            store.write_client_overrides(&limiter)?;
            if written.is_full {
                let problem = "the snapshot reached its maximum size, so some counters were omitted";
                return Err(io::Error::other(problem));
            }
            store.write_history(&history, now).map(|()| written)
        })
        .await
    }

    /// Returns the statistics of the writes so far.
    #[must_use]
    pub fn stats(&self) -> SnapshotStats {
        SnapshotStats {
            written: self.counters.successful_writes.load(Relaxed),
            failed: self.counters.failed_writes.load(Relaxed),
            rows: self.counters.last_row_count.load(Relaxed),
            written_at: UnixMillis(self.counters.last_written_at.load(Relaxed)),
        }
    }
}

/// The files of counts that are being written.
struct SnapshotDrafts {
    all_windows: SnapshotDraft,
    /// The file with a copy of the counts of ended windows. It is created when the first row of an ended window is added.
    ended_windows: Option<SnapshotDraft>,
    ended_windows_file: SnapshotFile,
    now: UnixMillis,
}

impl SnapshotDrafts {
    fn new(store: &SnapshotStore, head: &SnapshotHeader) -> io::Result<Self> {
        store.check_writable()?;
        Ok(Self {
            all_windows: store.file.draft(head)?,
            ended_windows: None,
            ended_windows_file: store.file.with_suffix(ENDED_WINDOWS_SUFFIX),
            now: head.written_at,
        })
    }

    fn add_rows(&mut self, rows: Vec<DeltaRow>) -> io::Result<()> {
        // Do not copy rows without a subject (an owning replica). The next process adopts such rows as its own, so an old copy
        // could be counted twice.
        let is_ended = |row: &&DeltaRow| row.key.window.end <= self.now && row.subject.is_some();
        let ended: Vec<_> = rows.iter().filter(is_ended).cloned().collect();
        if !ended.is_empty() {
            let head = SnapshotHeader {
                written_at: self.now,
                limits: String::new(),
            };
            match &mut self.ended_windows {
                Some(draft) => draft.add(ended)?,
                none => none.insert(self.ended_windows_file.draft(&head)?).add(ended)?,
            }
        }
        self.all_windows.add(rows)
    }
}

/// Runs `write` on a blocking thread, because disks may be slow and the calling thread serves health probes.
async fn run_blocking<T: Send + 'static>(
    write: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, SnapshotError> {
    let written = spawn_blocking(write).await;
    Ok(written.map_err(io::Error::other)??)
}
