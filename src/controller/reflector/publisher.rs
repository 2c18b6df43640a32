//! Applies batches of events to the store, publishes a snapshot after each, and keeps the object cache up to date.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, sleep_until};
use weir_kubernetes::Objects;
use weir_telemetry::log::{error, info, warn};

use super::object_cache::CopyFile;
use super::reference_tracker::Key;
use super::source::{Change, Fetch, Source};
use super::store::{Known, Mirror, References, Standing};
use crate::clock::now;
use crate::metrics::ApiserverMetrics;
use crate::options::Pace;

/// News that wait to be put together. Who has more waits as well.
pub(crate) const NEWS_MAX: usize = 256;

/// The longest time that an update waits for the Secrets and `ConfigMap`s that it newly refers to. Applied without them, it would
/// briefly close routes or listeners.
const LOADING_MAX: Duration = Duration::from_secs(2);

/// Loads the objects that are referenced.
pub(crate) struct Loader {
    pub(crate) references: OnReferences,
    pub(crate) fetches: mpsc::UnboundedSender<Fetch>,
}

/// Returns the Secrets and `ConfigMap`s that the objects refer to.
pub(crate) type OnReferences = Box<dyn Fn(&Objects) -> BTreeSet<Key> + Send>;

/// Takes in `news`, and publishes what is `known` by them.
pub(crate) async fn gather(
    (mut mirror, loader): (Mirror, Loader),
    mut news: mpsc::Receiver<(Source, Change)>,
    known: watch::Sender<Arc<Known>>,
    copy: Option<CopyFile>,
    pace: Pace,
    metrics: Arc<ApiserverMetrics>,
) {
    let mut held_until = None;
    let mut patience = pin!(sleep(pace.patience));
    let mut some = Vec::new();
    // Where only statuses have changed, thousands of which are written one after the other, there is time.
    let (mut said, mut statuses) = (None, None);
    loop {
        tokio::select! {
            count = news.recv_many(&mut some, NEWS_MAX) => if count == 0 { return },
            () = sleep_until(statuses.unwrap_or_else(now)), if statuses.is_some() => (said, statuses) = (None, None),
            () = &mut patience, if !mirror.is_settled() => settle(&mut mirror, copy.clone(), &*loader.references).await,
            () = sleep_until(held_until.unwrap_or_else(now)), if held_until.is_some() => {}
        }
        let was_followed = mirror.is_followed();
        let mut reason = None;
        for (source, change) in some.drain(..) {
            if let Change::Lost(failure) = &change {
                reason = Some((source.kind.resource().plural, failure.clone()));
            }
            mirror.take(&source, change);
        }
        match (was_followed, mirror.is_followed(), reason) {
            (true, false, Some((objects, failure))) => warn!(
                objects,
                %failure,
                "watch failed; serving the last known resources"
            ),
            (false, true, _) => info!("all watches have recovered"),
            _ => {}
        }
        metrics.set_forbidden(mirror.forbidden());
        for fetch in mirror.start_fetches(&*loader.references) {
            let _ = loader.fetches.send(fetch);
        }
        let footing = mirror.footing();
        let is_held = mirror.is_loading() && held_until.is_none_or(|until| now() < until);
        held_until = is_held.then(|| held_until.unwrap_or_else(|| now() + LOADING_MAX));
        if !is_held && footing.standing != Standing::Waiting && known.borrow().footing != footing {
            let is_news = said != Some(mirror.said()) || known.borrow().footing.standing != footing.standing;
            if is_news {
                said = Some(mirror.said());
                known.send_replace(Arc::new(mirror.known()));
            }
            statuses = (!is_news).then(|| statuses.unwrap_or_else(|| now() + pace.statuses));
        }
        // What changes together is handed over together.
        sleep(pace.gather).await;
    }
}

/// The API server was waited for long enough.
async fn settle(mirror: &mut Mirror, copy: Option<CopyFile>, references: References<'_>) {
    let missing: Vec<_> = mirror.missing().map(|one| one.kind.resource().plural).collect();
    let missing = if missing.is_empty() {
        "referenced secrets and configmaps".to_owned()
    } else {
        missing.join(", ")
    };
    let found = match copy {
        None => None,
        Some(copy) => {
            let path = copy.0.display().to_string();
            match spawn_blocking(move || copy.read()).await {
                Ok(Ok(found)) => found,
                Ok(Err(error)) => {
                    error!(path, %error, "ignoring invalid object cache");
                    None
                }
                Err(error) => {
                    error!(path, %error, "failed to read the object cache");
                    None
                }
            }
        }
    };
    mirror.settle(found.as_ref(), references);
    match mirror.footing().standing {
        Standing::Synced => warn!(
            missing,
            "access to these resources is forbidden; continuing without them"
        ),
        Standing::Copy => warn!(missing, "failed to list these resources; using the object cache"),
        Standing::Waiting if !mirror.forbidden().is_empty() => error!(
            missing,
            "access to required resources is forbidden; this node is not ready until it can list them"
        ),
        Standing::Waiting => error!(
            missing,
            "failed to list these resources and no object cache is available; this node is not ready until they are listed"
        ),
    }
}

/// Keeps what the API server told on disk.
pub(crate) async fn keep_copy(mut known: watch::Receiver<Arc<Known>>, copy: Option<CopyFile>, pace: Pace) {
    let Some(copy) = copy else {
        return std::future::pending().await;
    };
    let (mut edition, mut is_troubled) = (None, false);
    while known.changed().await.is_ok() {
        let now = Arc::clone(&known.borrow_and_update());
        if now.footing.standing != Standing::Synced || edition == Some(now.footing.edition) {
            continue;
        }
        edition = Some(now.footing.edition);
        let file = copy.clone();
        let outcome =
            spawn_blocking(move || file.write(&now.objects).map_err(|error| error.to_string())).await;
        let outcome = outcome.unwrap_or_else(|error| Err(error.to_string()));
        if !is_troubled && let Err(error) = &outcome {
            let path = copy.0.display();
            error!(%path, %error, "failed to write the object cache; this node cannot restart during an API server outage");
        }
        is_troubled = outcome.is_err();
        sleep(pace.copy).await;
    }
}
