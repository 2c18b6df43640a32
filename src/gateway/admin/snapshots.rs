//! Writes periodic snapshots of long windows while a node runs, and a final one when it stops.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinHandle;
use weir_admin::AdminError;
use weir_cluster::snapshot::SnapshotWriter;
use weir_telemetry::clock::wall_clock;

use super::node::NodeParts;

/// The timeout for the final snapshot. A million counts take a second, and supervisors allow about ten seconds for a stop.
const FINAL_SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(5);

/// The background task that writes periodic snapshots.
pub(crate) struct SnapshotTask {
    writer: Arc<SnapshotWriter>,
    task: JoinHandle<()>,
}

impl SnapshotTask {
    /// Starts the task if `node` has snapshots enabled. The task waits for the rules before its first snapshot, because the
    /// rules determine which counts are saved.
    pub(crate) fn start(node: &Arc<NodeParts>) -> Option<Self> {
        let interval = node.config.load().limits.snapshot.as_ref()?.interval;
        let writer = node.snapshot_writer.clone()?;
        let (node, task_writer) = (Arc::clone(node), Arc::clone(&writer));
        let task = tokio::spawn(async move {
            node.wait_for_rules().await;
            task_writer.run(interval, wall_clock).await;
        });
        Some(Self { writer, task })
    }

    /// Writes the final snapshot. Call it after counting has stopped, while the gossip thread still runs.
    pub(crate) async fn stop_with_final_snapshot(self) {
        let last = self.writer.write_and_record_result(wall_clock(), true);
        if tokio::time::timeout(FINAL_SNAPSHOT_TIMEOUT, last).await.is_err() {
            weir_telemetry::log::warn!("the final snapshot timed out; keeping the previous snapshot");
        }
    }
}

/// Aborts the task, so that it does not outlive the node.
impl Drop for SnapshotTask {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl NodeParts {
    /// Writes a snapshot, if snapshots are enabled, so that a rule change is on disk before it is confirmed.
    pub(crate) async fn save_snapshot(&self) -> Result<(), AdminError> {
        let Some(writer) = self.snapshot_writer.clone() else {
            return Ok(());
        };
        // The write must finish even if the caller disconnects.
        let saved = tokio::spawn(async move { writer.write_and_record_result(wall_clock(), false).await });
        saved.await.map_err(save_error)?.map_err(save_error)
    }
}

/// Returns the response to a change that could not be written to disk.
pub(crate) fn save_error(error: impl Display) -> AdminError {
    AdminError::Unavailable(format!(
        "the change is active, but a stop of all nodes could lose it, because saving it failed: {error}; check the directory of \
         `limits.snapshot.path`"
    ))
}
