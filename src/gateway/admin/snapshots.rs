//! Snapshots of long windows while a node runs, and a last one when it stops.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinHandle;
use weir_admin::Refused;
use weir_cluster::snapshot::Keeper;
use weir_telemetry::clock::wall_clock;

use super::node::Observed;

/// Longest wait for the last one: a million counts take a second, and whoever stops a node gives it some ten.
const LAST_MAX: Duration = Duration::from_secs(5);

/// The task that writes them.
pub(crate) struct Snapshots {
    keeper: Arc<Keeper>,
    task: JoinHandle<()>,
}

impl Snapshots {
    /// Begins, if `node` has snapshots. The rules decide which counts are saved, so it waits for them.
    pub(crate) fn start(node: &Arc<Observed>) -> Option<Self> {
        let interval = node.config.load().limits.snapshot.as_ref()?.interval;
        let keeper = node.keeper.clone()?;
        let (node, writing) = (Arc::clone(node), Arc::clone(&keeper));
        let task = tokio::spawn(async move {
            node.wait_for_rules().await;
            writing.run(interval, wall_clock).await;
        });
        Some(Self { keeper, task })
    }

    /// Writes the last one. Nothing is counted any more, and the gossip thread still runs.
    pub(crate) async fn stop(self) {
        let last = self.keeper.save(wall_clock(), true);
        if tokio::time::timeout(LAST_MAX, last).await.is_err() {
            weir_telemetry::log::warn!("the final snapshot timed out; keeping the previous snapshot");
        }
    }
}

/// Nothing of a node that is dropped goes on.
impl Drop for Snapshots {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Observed {
    /// Writes a snapshot, if this node has any, so that a change of a rule is on disk before it is confirmed.
    pub(crate) async fn save_snapshot(&self) -> Result<(), Refused> {
        let Some(keeper) = self.keeper.clone() else {
            return Ok(());
        };
        // The write must finish even if the caller disconnects.
        let saved = tokio::spawn(async move { keeper.save(wall_clock(), false).await });
        saved.await.map_err(unsaved)?.map_err(unsaved)
    }
}

/// Returns the response to a change that could not be written to disk.
pub(crate) fn unsaved(error: impl Display) -> Refused {
    Refused::Unavailable(format!(
        "the change is active, but a stop of all nodes could lose it, because saving it failed: {error}; check the directory of \
         `limits.snapshot.path`"
    ))
}
