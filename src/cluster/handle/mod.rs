//! The commands and the published state through which other threads use the gossip thread. `history` adds those for usage reports.

mod history;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use arc_swap::ArcSwap;
use tokio::sync::{mpsc, oneshot, watch};
use weir_core::bounded::EscrowStatus;
use weir_core::clients::{PeerReply, SurveyQuery};
use weir_core::decide::Limiter;
use weir_core::lease::LeaseHealth;
use weir_core::membership::{LimitChanges, Member, ModeVersion, ClusterView};
use weir_core::readings::RowCounts;
use weir_core::replica::{NodeId, ReplicaId};
use weir_core::table::RowRef;
use weir_core::{SyncMode, UnixMillis, Windows};
use weir_telemetry::problem::Problem;

use super::ClusterError;
use super::clock::Clock;
use super::history::History;
use super::snapshot::SnapshotStore;
use super::status::ClusterStatus;
use crate::crypto::keyring::Keyring;
use crate::crypto::seal::Envelope;
use crate::driver::clients::{PeerQuery, Replies};
use crate::driver::event_loop::{DriverCommand, SnapshotRows};
use crate::flusher::Flusher;
use crate::membership::attributes;
use crate::membership::task::{MembershipCommand, LegacyReplicas};

/// Rows that one request for counts may name.
const ROWS_MAX: usize = 1_000;

/// How the gossip thread ended.
pub(super) type GossipResult = Result<(), Arc<str>>;

/// A running cluster shell. The gossip thread stops without a goodbye when the last handle is dropped;
/// use [`ClusterHandle::leave`] to go in order.
pub struct ClusterHandle {
    /// Only read, for snapshots. The released handle is unwind-safe.
    pub(super) limiter: AssertUnwindSafe<Arc<Limiter>>,
    pub(super) store: Option<Arc<SnapshotStore>>,
    pub(super) history: Mutex<History>,
    pub(super) legacy_replicas: LegacyReplicas,
    pub(super) inquiries: Mutex<Option<mpsc::Receiver<PeerQuery>>>,
    pub(super) address: SocketAddr,
    pub(super) cluster_id: String,
    pub(super) envelope: Arc<ArcSwap<Envelope>>,
    pub(super) flusher: Flusher,
    pub(super) status: Arc<ArcSwap<ClusterStatus>>,
    pub(super) lease_health: Arc<ArcSwap<LeaseHealth>>,
    pub(super) view: watch::Receiver<Arc<ClusterView>>,
    pub(super) mode: watch::Receiver<ModeVersion>,
    pub(super) problems: watch::Receiver<BTreeMap<ReplicaId, String>>,
    pub(super) credentials: watch::Receiver<BTreeMap<ReplicaId, String>>,
    pub(super) limits: watch::Receiver<Arc<LimitChanges>>,
    pub(super) ready: watch::Receiver<bool>,
    pub(super) exit_result: watch::Receiver<Option<GossipResult>>,
    pub(super) membership: mpsc::Sender<MembershipCommand>,
    pub(super) driver: mpsc::Sender<DriverCommand>,
}

/// Whether the counters and the rights of a leaving node arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaveOutcome {
    /// Every live peer has acknowledged everything that this node counted, and its heir, if there is one, that
    /// it owns this node's rights.
    Acknowledged,
    /// The deadline passed first; peers may miss the last counts of this node, and its rights may be lost for
    /// their windows.
    TimedOut,
}

impl ClusterHandle {
    /// What request threads call when a counted row is due.
    #[must_use]
    pub fn flusher(&self) -> Flusher {
        self.flusher.clone()
    }

    /// The gossip address that peers are told, with the actual port.
    #[must_use]
    pub fn gossip_address(&self) -> SocketAddr {
        self.address
    }

    /// Replaces the gossip keys of a node that does not read them from a file.
    pub fn set_keys(&self, keys: &Keyring) {
        self.envelope
            .store(Arc::new(Envelope::sealed(keys, &self.cluster_id)));
    }

    /// A snapshot of replication and transport, at most a moment old.
    #[must_use]
    pub fn status(&self) -> Arc<ClusterStatus> {
        self.status.load_full()
    }

    /// Returns the state of burst protection, at most a moment old.
    #[must_use]
    pub fn lease_health(&self) -> Arc<LeaseHealth> {
        self.lease_health.load_full()
    }

    /// Every known replica, ourselves included, recently dead ones too, in order of node and generation.
    #[must_use]
    pub fn members(&self) -> Vec<Member> {
        self.view.borrow().members.clone()
    }

    /// How many nodes share the limits, as significance divides by.
    #[must_use]
    pub fn replicas(&self) -> u32 {
        self.view.borrow().replicas
    }

    /// The cluster-wide mode in force here.
    #[must_use]
    pub fn mode(&self) -> ModeVersion {
        *self.mode.borrow()
    }

    /// Sets the mode of the whole cluster. Between local and gossip mode it holds at once here, and within a
    /// gossip round or two elsewhere; a switch to or from bounded mode holds for windows that start after
    /// [`ModeVersion::from`].
    ///
    /// # Errors
    /// [`ClusterError::Stopped`]; nothing changed.
    pub async fn set_mode(&self, mode: SyncMode) -> Result<ModeVersion, ClusterError> {
        let command = |reply| MembershipCommand::SetMode(mode, reply);
        self.query(&self.membership, command).await
    }

    /// What was changed of limits in the running cluster, as far as known here.
    #[must_use]
    pub fn limit_changes(&self) -> Arc<LimitChanges> {
        Arc::clone(&self.limits.borrow())
    }

    /// Sets the windows of `rule` in the whole cluster, or takes back what was set. It holds at once here, and within
    /// a gossip round or two elsewhere; where bounded mode is involved, for windows that start after
    /// [`LimitChange::from`](super::LimitChange::from).
    ///
    /// # Errors
    /// [`ClusterError::Stopped`] and [`ClusterError::NotChanged`]; nothing changed.
    pub async fn set_limits(&self, rule: String, windows: Option<Windows>) -> Result<(), ClusterError> {
        self.set_limits_until(rule, windows, None).await
    }

    /// The same, taken back at `until` by whoever runs then.
    ///
    /// # Errors
    /// The same.
    pub async fn set_limits_until(
        &self,
        rule: String,
        windows: Option<Windows>,
        until: Option<UnixMillis>,
    ) -> Result<(), ClusterError> {
        let command = |reply| MembershipCommand::SetLimits(rule, windows, until, reply);
        Ok(self.query(&self.membership, command).await??)
    }

    /// Tells the peers the digest of the configuration that is now in force.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`]; they are not told.
    pub async fn set_config_digest(&self, digest: String) -> Result<(), ClusterError> {
        self.publish(attributes::CONFIG_DIGEST, digest).await
    }

    /// Publishes the digest of the active consumers and credentials, or withdraws it.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`].
    #[doc(hidden)]
    pub async fn set_credentials_digest(&self, digest: Option<String>) -> Result<(), ClusterError> {
        self.publish(attributes::CREDENTIALS, digest.unwrap_or_default())
            .await
    }

    /// Returns the credentials digest of each live node that has published one, including this node.
    #[doc(hidden)]
    #[must_use]
    pub fn credentials_digests(&self) -> BTreeMap<ReplicaId, String> {
        self.credentials.borrow().clone()
    }

    /// Tells the peers where clients can connect now.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`]; they are not told.
    pub async fn set_listen(&self, addresses: &[SocketAddr]) -> Result<(), ClusterError> {
        self.publish(attributes::LISTEN, attributes::listen_value(addresses))
            .await
    }

    /// Tells the peers what keeps this node from taking requests; nothing once it takes some.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`]; they are not told.
    pub async fn set_missing(&self, missing: &[String]) -> Result<(), ClusterError> {
        self.publish(attributes::READY, attributes::ready_value(missing))
            .await
    }

    /// What live nodes say keeps them from taking requests. Nodes of the first release do not say.
    #[must_use]
    pub fn missing(&self) -> BTreeMap<ReplicaId, Vec<String>> {
        self.view.borrow().lacking.clone()
    }

    /// Tells the peers what goes wrong on this node.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`]; they are not told.
    pub async fn set_troubles(&self, text: String) -> Result<(), ClusterError> {
        self.publish(attributes::PROBLEMS, text).await
    }

    /// What live nodes say goes wrong with them.
    #[must_use]
    pub fn troubles(&self) -> BTreeMap<ReplicaId, String> {
        self.problems.borrow().clone()
    }

    /// Whether this node knows what one peer knew when it joined, or waited long enough for one. Once
    /// true, it stays true.
    #[must_use]
    pub fn ready(&self) -> bool {
        *self.ready.borrow()
    }

    /// Whether a newer process under this node's id is alive: peers count that one, and no longer this.
    #[must_use]
    pub fn superseded(&self) -> bool {
        self.view.borrow().superseded
    }

    /// Waits until [`ClusterHandle::ready`].
    ///
    /// # Errors
    /// [`ClusterError::Stopped`] if the gossip thread ends before.
    pub async fn wait_ready(&self) -> Result<(), ClusterError> {
        let mut ready = self.ready.clone();
        let waited = ready.wait_for(|ready| *ready).await;
        waited.map(drop).map_err(|_| self.stopped_error())
    }

    /// The counts of each of `rows` by replica, in the order given; at most 1,000 rows are answered.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`].
    pub async fn row_counts(&self, mut rows: Vec<RowRef>) -> Result<Vec<RowCounts>, ClusterError> {
        rows.truncate(ROWS_MAX);
        let command = |reply| DriverCommand::RowCounts(rows, reply);
        self.query(&self.driver, command).await
    }

    /// Puts `question` to all live peers, and waits for their answers for a limited time.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`].
    #[doc(hidden)]
    pub async fn survey(&self, question: SurveyQuery) -> Result<Replies, ClusterError> {
        let command = |reply| DriverCommand::Survey(Some(Box::new(question)), reply);
        self.query(&self.driver, command).await
    }

    /// Returns the questions of peers to the first caller, which answers them with [`ClusterHandle::answer`].
    #[doc(hidden)]
    pub fn take_inquiries(&self) -> Option<mpsc::Receiver<PeerQuery>> {
        let mut inquiries = self.inquiries.lock().unwrap_or_else(PoisonError::into_inner);
        inquiries.take()
    }

    /// Sends the `answer` to a peer's question.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`].
    #[doc(hidden)]
    pub async fn answer(&self, inquiry: PeerQuery, answer: PeerReply) -> Result<(), ClusterError> {
        self.send_to_driver(DriverCommand::Answer(Box::new((inquiry, answer))))
            .await
    }

    /// Returns the live peers whose version ignores runtime limits and bans of single clients.
    #[doc(hidden)]
    #[must_use]
    pub fn peers_without_client_records(&self) -> Vec<ReplicaId> {
        let (view, older) = (self.view.borrow(), self.legacy_replicas.load());
        let peers = view.peers.iter().map(|(replica, _)| replica);
        peers.filter(|replica| older.contains(replica)).cloned().collect()
    }

    /// Writes the unsaved limits and bans of single clients to disk, if this node has snapshots.
    ///
    /// # Errors
    /// The write failed.
    #[doc(hidden)]
    pub async fn save_client_changes(&self) -> io::Result<()> {
        let Some(store) = self.store.clone() else {
            return Ok(());
        };
        let limiter = Arc::clone(&self.limiter.0);
        let save = move || {
            let saved = store.save_changes(&limiter);
            saved.inspect_err(|error| store.record_result(Some(error.to_string())))
        };
        tokio::task::spawn_blocking(save).await?
    }

    /// Returns the failures to load and to write snapshots.
    #[doc(hidden)]
    #[must_use]
    pub fn snapshot_problems(&self, now: UnixMillis) -> Vec<Problem> {
        self.store.iter().flat_map(|store| store.problems(now)).collect()
    }

    /// The counts of long windows in some slots of the table from `from` on, and where to go on: for a snapshot.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`].
    pub(super) async fn snapshot_rows(&self, from: u32) -> Result<SnapshotRows, ClusterError> {
        let command = |reply| DriverCommand::SnapshotRows(from, reply);
        self.query(&self.driver, command).await
    }

    /// The roster, the shares and the wills, as this node sees them.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`].
    pub async fn roster(&self) -> Result<EscrowStatus, ClusterError> {
        self.query(&self.driver, DriverCommand::Roster).await
    }

    /// Declares that `node` is gone for good and that its process has stopped: it takes no share of windows
    /// that start more than the tolerated clock difference from now. Gives its replicas that depart. If it
    /// still lives, cut off from here, up to one more limit may be admitted.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`] and [`ClusterError::NotForgotten`]; nothing changed.
    pub async fn forget(&self, node: NodeId) -> Result<Vec<ReplicaId>, ClusterError> {
        let command = |reply| DriverCommand::Forget(node, reply);
        Ok(self.query(&self.driver, command).await??)
    }

    /// Leaves in order: tells the cluster, sends what is unsent, passes its rights on, waits up to `deadline`
    /// for both to be acknowledged, says goodbye and stops the gossip thread. Count nothing after calling it.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`] if the thread had ended before; the last counts may be lost.
    pub async fn leave(&self, deadline: Duration) -> Result<LeaveOutcome, ClusterError> {
        self.query(&self.membership, MembershipCommand::MarkLeaving)
            .await?;
        let (acknowledged, is_acknowledged) = oneshot::channel();
        self.send_to_driver(DriverCommand::Leave(acknowledged)).await?;
        let clock = Clock::start();
        let outcome = match tokio::time::timeout(deadline, is_acknowledged).await {
            Ok(Ok(())) => LeaveOutcome::Acknowledged,
            Ok(Err(_)) => return Err(self.stopped_error()),
            Err(_) => LeaveOutcome::TimedOut,
        };
        let status = self.status();
        let is_handed_over = status
            .peers
            .iter()
            .any(|peer| peer.live && peer.unacknowledged == 0);
        if outcome == LeaveOutcome::TimedOut && !is_handed_over {
            self.publish_unflushed().await?;
        }
        let remaining = deadline.saturating_sub(clock.monotonic());
        let depart = |reply| MembershipCommand::Depart(remaining, reply);
        self.query(&self.membership, depart).await?;
        Ok(outcome)
    }

    /// Returns whether the gossip thread has ended, for whatever reason.
    #[doc(hidden)]
    #[must_use]
    pub fn has_stopped(&self) -> bool {
        self.exit_result.borrow().is_some()
    }

    /// Resolves with the reason if the gossip thread fails; never if it ends because it was asked to.
    /// A node whose gossip thread has failed counts alone and should exit.
    pub async fn failed(&self) -> ClusterError {
        let mut outcome = self.exit_result.clone();
        let failed = outcome.wait_for(|outcome| matches!(outcome, Some(Err(_))));
        let reason = match failed.await.as_deref() {
            Ok(Some(Err(reason))) => Some(Arc::clone(reason)),
            _ => None,
        };
        match reason {
            Some(reason) => ClusterError::Stopped(reason),
            None => std::future::pending().await,
        }
    }

    /// Publishes `value` under `key` of this node's membership state.
    async fn publish(&self, key: &'static str, value: String) -> Result<(), ClusterError> {
        let command = MembershipCommand::Publish(key, value);
        self.membership.send(command).await.map_err(|_| self.stopped_error())
    }

    /// Sends a command to a `task` of the gossip thread, and waits for its reply.
    async fn query<C, T>(
        &self,
        task: &mpsc::Sender<C>,
        command: impl FnOnce(oneshot::Sender<T>) -> C,
    ) -> Result<T, ClusterError> {
        let (reply, answer) = oneshot::channel();
        task.send(command(reply)).await.map_err(|_| self.stopped_error())?;
        answer.await.map_err(|_| self.stopped_error())
    }

    async fn send_to_driver(&self, command: DriverCommand) -> Result<(), ClusterError> {
        self.driver.send(command).await.map_err(|_| self.stopped_error())
    }

    fn stopped_error(&self) -> ClusterError {
        ClusterError::Stopped(match &*self.exit_result.borrow() {
            Some(Err(reason)) => Arc::clone(reason),
            Some(Ok(())) => "this node has left the cluster".into(),
            None => "this node is shutting down".into(),
        })
    }
}
