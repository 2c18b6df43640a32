//! Runs the translation on each snapshot of the objects, and passes the result to the status writer.

use std::sync::Arc;

use tokio::sync::{Notify, watch};
use tokio::task::spawn_blocking;
use weir_kubernetes::{Answer, Objects};
use weir_telemetry::log::error;

use crate::metrics::ApiserverMetrics;
use crate::reflector::{Known, Standing};

/// What was answered for the objects, and whether these were known as they were.
#[derive(Clone, Debug, Default)]
pub(crate) struct Answered {
    pub(crate) answer: Arc<Answer>,
    pub(crate) is_current: bool,
}

/// Told of all objects, returns what they come to.
pub(crate) type OnObjects = Arc<dyn Fn(Objects) -> Answer + Send + Sync>;

/// Hands over what is `known` whenever it changed, and passes on what is answered.
pub(crate) async fn hand_over(
    mut known: watch::Receiver<Arc<Known>>,
    (on_objects, stale): (OnObjects, Arc<Notify>),
    answers: watch::Sender<Answered>,
    standing: watch::Sender<Standing>,
    metrics: Arc<ApiserverMetrics>,
) {
    let mut edition = None;
    loop {
        tokio::select! {
            changed = known.changed() => if changed.is_err() { return },
            () = stale.notified(), if edition.is_some() => edition = None,
        }
        let now = Arc::clone(&known.borrow_and_update());
        let footing = now.footing;
        let mut answer = Arc::clone(&answers.borrow().answer);
        if edition != Some(footing.edition) {
            let (on_objects, objects) = (Arc::clone(&on_objects), now.objects.clone());
            // It may take a while, and the lease has to be renewed.
            match spawn_blocking(move || on_objects(objects)).await {
                Ok(fresh) => {
                    metrics.set_unenforced(&fresh.unenforced);
                    answer = Arc::new(fresh);
                }
                Err(error) => {
                    error!(%error, "failed to translate Kubernetes resources; retrying on the next change");
                    continue;
                }
            }
            edition = Some(footing.edition);
        }
        answers.send_replace(Answered {
            answer,
            is_current: footing.is_current,
        });
        metrics.set_cache_in_use(footing.standing == Standing::Copy);
        standing.send_replace(footing.standing);
    }
}
