//! Starts the controller on a dedicated thread, connects its tasks, and returns a handle to it.

use std::collections::BTreeSet;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use thiserror::Error;
use tokio::runtime::Builder;
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::time::timeout;
use weir_kubernetes::{Answer, Kind, Name, Objects};
use weir_telemetry::log::{error, warn};

use crate::client::{AccessError, Api};
use crate::leader_election::Lease;
use crate::metrics::ApiserverMetrics;
use crate::options::Options;
use crate::reconciler::{Answered, OnObjects, hand_over};
use crate::reflector::{
    CopyFile, Fetcher, Follower, Known, Loader, Mirror, NEWS_MAX, OnReferences, Source, Standing, publisher,
};
use crate::status_writer::{Owned, Record, Writer};

/// Longest time that a stop waits for the lease to be given up.
const GIVE_UP_MAX: Duration = Duration::from_secs(3);

/// Why the API server is not talked to.
#[derive(Debug, Error)]
pub enum AttendError {
    /// There is no way to it.
    #[error("{0}")]
    Access(#[from] AccessError),
    /// The system gives no thread.
    #[error("failed to start the API server client thread: {0}")]
    Thread(#[from] io::Error),
}

/// A running thread, which ends when this is dropped.
#[derive(Debug)]
pub struct Handle {
    standing: watch::Receiver<Standing>,
    metrics: Arc<ApiserverMetrics>,
    resigned: Arc<Notify>,
    stale: Arc<Notify>,
    stop: oneshot::Sender<()>,
    /// Closes when the thread has ended.
    ended: oneshot::Receiver<()>,
}

impl Handle {
    /// What the objects in use rest on. They were handed over before it says so.
    #[must_use]
    pub fn standing(&self) -> watch::Receiver<Standing> {
        self.standing.clone()
    }

    /// What is counted.
    #[must_use]
    pub fn metrics(&self) -> &Arc<ApiserverMetrics> {
        &self.metrics
    }

    /// Hands over the objects again, although they have not changed.
    pub fn refresh(&self) {
        self.stale.notify_one();
    }

    /// Gives up the lease, so that another node writes at once, and goes on to follow the objects.
    pub fn resign(&self) {
        self.resigned.notify_one();
    }

    /// Gives up the lease, so that another node writes at once, and ends.
    pub async fn stop(self) {
        drop(self.stop);
        let _ = self.ended.await;
    }
}

/// Starts to follow all objects, on a thread of its own. `on_objects` is called with all of them when they are known and
/// whenever they have changed, and never twice at a time; it may take its time, and the changes meanwhile come together. The
/// statuses and Services that it returns are written; whoever called takes the configuration out before. Of all Secrets and
/// `ConfigMap`s, only those that `references` returns are loaded.
///
/// # Errors
/// The access cannot be used, or there is no thread. An API server that does not answer is no error.
pub fn attend(
    options: Options,
    references: impl Fn(&Objects) -> BTreeSet<(Kind, Name)> + Send + 'static,
    on_objects: impl Fn(Objects) -> Answer + Send + Sync + 'static,
) -> Result<Handle, AttendError> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let client = {
        let _entered = runtime.enter();
        options.access.client()
    };
    let api = match client {
        Ok(client) => Api(client),
        Err(error) => {
            // The caller may be asynchronous, and could not wait for its end.
            runtime.shutdown_background();
            return Err(error.into());
        }
    };
    let metrics = Arc::new(ApiserverMetrics::default());
    let (standing_sender, standing) = watch::channel(Standing::default());
    let resigned = Arc::new(Notify::new());
    let stale = Arc::new(Notify::new());
    let (stop, stopped) = oneshot::channel();
    let (end, ended) = oneshot::channel();
    let thread = Thread {
        options,
        api,
        on_objects: Arc::new(on_objects),
        references: Box::new(references),
        metrics: Arc::clone(&metrics),
        standing: standing_sender,
        resigned: Arc::clone(&resigned),
        stale: Arc::clone(&stale),
    };
    let body = move || {
        let run = AssertUnwindSafe(|| runtime.block_on(thread.run(stopped)));
        if catch_unwind(run).is_err() {
            error!(
                "the API server client panicked and Kubernetes resources are no longer watched; restart this node"
            );
        }
        runtime.shutdown_background();
        drop(end);
    };
    std::thread::Builder::new()
        .name("weir-apiserver".to_owned())
        .spawn(body)?;
    Ok(Handle {
        standing,
        metrics,
        resigned,
        stale,
        stop,
        ended,
    })
}

/// What the thread is told before it starts.
struct Thread {
    options: Options,
    api: Api,
    on_objects: OnObjects,
    references: OnReferences,
    metrics: Arc<ApiserverMetrics>,
    standing: watch::Sender<Standing>,
    resigned: Arc<Notify>,
    stale: Arc<Notify>,
}

impl Thread {
    async fn run(self, stopped: oneshot::Receiver<()>) {
        let (namespace, pace) = (&self.options.namespace, self.options.pace);
        let writing = self.options.writing.as_ref();
        let copy = self.options.copy.map(CopyFile);
        let sources = Source::all(&self.options.namespaces, namespace);
        let (news_sender, news) = mpsc::channel(NEWS_MAX);
        let followers = sources.iter().map(|source| {
            let (api, metrics) = (self.api.clone(), Arc::clone(&self.metrics));
            Follower::new(source.clone(), api, pace, metrics, news_sender.clone()).run()
        });
        let following = join_all(followers.collect::<Vec<_>>());
        let (known_sender, known) = watch::channel(Arc::new(Known::default()));
        let (answer_sender, answers) = watch::channel(Answered::default());
        let (fetches, due) = mpsc::unbounded_channel();
        let fetcher = Fetcher {
            api: self.api.clone(),
            pace,
            metrics: Arc::clone(&self.metrics),
            news: news_sender.clone(),
        };
        let loader = Loader {
            references: self.references,
            fetches,
        };
        let gathering = publisher::gather(
            (Mirror::new(sources), loader),
            news,
            known_sender,
            copy.clone(),
            pace,
            Arc::clone(&self.metrics),
        );
        let handing_over = hand_over(
            known.clone(),
            (self.on_objects, self.stale),
            answer_sender,
            self.standing,
            Arc::clone(&self.metrics),
        );
        let copying = publisher::keep_copy(known.clone(), copy, pace);
        let (tenure_sender, tenure) = watch::channel(None);
        let mut lease = writing.map(|writing| {
            let place = (namespace.as_str(), writing.lease.as_str());
            let (api, metrics) = (self.api.clone(), Arc::clone(&self.metrics));
            Lease::new(api, place, writing.node.clone(), pace, metrics, tenure_sender)
        });

        let contending = async {
            if let Some(lease) = &mut lease {
                tokio::select! {
                    () = lease.contend() => {}
                    () = self.resigned.notified() => {}
                }
                lease.give_up().await;
            }
            std::future::pending::<()>().await;
        };
        let owned = Owned {
            namespace: namespace.clone(),
            owner: writing.map(|one| one.owner.clone()).unwrap_or_default(),
            labels: writing.map(|one| one.service_labels.clone()).unwrap_or_default(),
        };
        let writer = Writer {
            api: self.api.clone(),
            owned,
            pace,
            metrics: Arc::clone(&self.metrics),
            known,
            answers,
            tenure,
            record: Record::default(),
            reporter: writing.map(|one| one.node.clone()).unwrap_or_default(),
        };
        // None of them ends by itself.
        tokio::select! {
            _ = stopped => {}
            _ = following => {}
            () = fetcher.run(due) => {}
            () = gathering => {}
            () = handing_over => {}
            () = copying => {}
            () = contending => {}
            () = writer.run() => {}
        }
        if let Some(lease) = &mut lease
            && timeout(GIVE_UP_MAX, lease.give_up()).await.is_err()
        {
            warn!("timed out releasing the leader election Lease; another node takes over when it expires");
        }
    }
}
