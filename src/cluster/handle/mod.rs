//! The interface through which other threads send commands to the gossip thread and read its published state. The `history`
//! submodule adds the methods for usage reports.

mod history;

use std::collections::{BTreeMap, BTreeSet};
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
use weir_core::membership::{ClusterView, LimitChanges, Member, ModeVersion};
use weir_core::readings::RowCounts;
use weir_core::replica::{NodeId, ReplicaId};
use weir_core::table::RowRef;
use weir_core::{Period, SyncMode, UnixMillis, WindowLimits};
use weir_telemetry::problem::{GossipMismatch, Problem};

use super::ClusterError;
use super::clock::Clock;
use super::history::CoverageHistory;
use super::snapshot::SnapshotStore;
use super::status::ClusterStatus;
use crate::crypto::keyring::Keyring;
use crate::crypto::seal::DatagramCipher;
use crate::driver::clients::{PeerQuery, SurveyReplies};
use crate::driver::event_loop::{DriverCommand, SnapshotRows};
use crate::flusher::Flusher;
use crate::membership::attributes;
use crate::membership::observations::SharedObservations;
use crate::membership::task::{MembershipCommand, NEW_MEMBER_WAIT};
use crate::transport::rejections::RejectedSenders;

/// The maximum number of rows in one request for counts.
const QUERY_ROWS_MAX: usize = 1_000;

/// The exit result of the gossip thread.
pub(super) type GossipExitResult = Result<(), Arc<str>>;

/// A handle to the running gossip thread. Dropping the last handle stops the thread without notifying peers; use
/// [`ClusterHandle::leave`] for a graceful shutdown.
pub struct ClusterHandle {
    /// The limiter, which is only read, for snapshots. Wrapped because the public API guarantees that the handle is
    /// unwind-safe.
    pub(super) limiter: AssertUnwindSafe<Arc<Limiter>>,
    pub(super) snapshot_store: Option<Arc<SnapshotStore>>,
    pub(super) coverage_history: Mutex<CoverageHistory>,
    pub(super) observations: SharedObservations,
    pub(super) peer_queries: Mutex<Option<mpsc::Receiver<PeerQuery>>>,
    /// The address that was advertised at startup.
    pub(super) address: SocketAddr,
    pub(super) rejected_senders: RejectedSenders,
    pub(super) cluster_id: String,
    pub(super) datagram_cipher: Arc<ArcSwap<DatagramCipher>>,
    pub(super) flusher: Flusher,
    pub(super) status: Arc<ArcSwap<ClusterStatus>>,
    pub(super) lease_health: Arc<ArcSwap<LeaseHealth>>,
    pub(super) awaited_addresses: Arc<ArcSwap<Vec<NodeId>>>,
    pub(super) view: watch::Receiver<Arc<ClusterView>>,
    pub(super) mode: watch::Receiver<ModeVersion>,
    pub(super) limit_changes: watch::Receiver<Arc<LimitChanges>>,
    pub(super) ready: watch::Receiver<bool>,
    pub(super) exit_result: watch::Receiver<Option<GossipExitResult>>,
    pub(super) membership_commands: mpsc::Sender<MembershipCommand>,
    pub(super) driver: mpsc::Sender<DriverCommand>,
}

/// Whether peers acknowledged the counts and tokens of a departing node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaveOutcome {
    /// Every live peer has acknowledged all counts of this node, and its successor, if any, has acknowledged its tokens.
    Acknowledged,
    /// The deadline passed first. Peers may miss the last counts of this node, and its tokens may be lost for their windows.
    TimedOut,
}

impl ClusterHandle {
    /// Returns the handle with which request threads wake the gossip thread to send urgent counts.
    #[must_use]
    pub fn flusher(&self) -> Flusher {
        self.flusher.clone()
    }

    /// Returns the gossip address that is advertised to peers, with the bound port.
    #[must_use]
    pub fn gossip_address(&self) -> SocketAddr {
        let view = self.view.borrow();
        let this = view.members.iter().find(|member| member.is_self);
        this.map_or(self.address, |member| member.address)
    }

    /// Returns the addresses that have sent datagrams with another gossip key or cluster ID since the last call.
    #[doc(hidden)]
    #[must_use]
    pub fn take_rejected_senders(&self) -> BTreeMap<SocketAddr, GossipMismatch> {
        self.rejected_senders.take()
    }

    /// Replaces the gossip keys of a node that does not read them from a file.
    pub fn set_keys(&self, keys: &Keyring) {
        self.datagram_cipher
            .store(Arc::new(DatagramCipher::sealed(keys, &self.cluster_id)));
    }

    /// Returns the most recently published status of replication and transport.
    #[must_use]
    pub fn status(&self) -> Arc<ClusterStatus> {
        self.status.load_full()
    }

    /// Returns the most recently published health of the leases that protect against bursts.
    #[must_use]
    pub fn lease_health(&self) -> Arc<LeaseHealth> {
        self.lease_health.load_full()
    }

    /// Returns the addresses of the listed nodes that must answer before this node takes a share in bounded mode.
    #[doc(hidden)]
    #[must_use]
    pub fn awaited_addresses(&self) -> Arc<Vec<NodeId>> {
        self.awaited_addresses.load_full()
    }

    /// Returns all known replicas, including this one and recently dead ones, sorted by node and generation. Omits a
    /// replica that was just discovered, until it is known to be live or dead.
    #[must_use]
    pub fn members(&self) -> Vec<Member> {
        let mut members = self.view.borrow().members.clone();
        let new = &self.observations.load().new_replicas;
        members.retain(|member| member.live || !new.contains(&member.replica));
        members
    }

    /// Returns whether membership lists `replica`, in any state.
    #[doc(hidden)]
    #[must_use]
    pub fn has_member(&self, replica: &ReplicaId) -> bool {
        self.view.borrow().members.iter().any(|it| it.replica == *replica)
    }

    /// Returns whether a replica was discovered so recently that the nodes may not have exchanged their records yet.
    #[doc(hidden)]
    #[must_use]
    pub fn has_new_member(&self) -> bool {
        !self.observations.load().new_replicas.is_empty()
    }

    /// Publishes the periods in whose current bounded windows this node holds no share.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`].
    #[doc(hidden)]
    pub async fn set_periods_without_share(&self, periods: &BTreeSet<Period>) -> Result<(), ClusterError> {
        let periods = periods.iter().take(attributes::NO_SHARE_PERIODS_MAX);
        let lines: Vec<_> = periods.map(Period::to_string).collect();
        self.publish(attributes::NO_SHARE_KEY, lines.join("\n")).await
    }

    /// Returns whether every live peer has published that it holds no share of the current window of `period`.
    #[doc(hidden)]
    #[must_use]
    pub fn peers_lack_share(&self, period: Period) -> bool {
        let period = period.to_string();
        let view = Arc::clone(&self.view.borrow());
        let published = self.published(attributes::NO_SHARE_KEY);
        view.peers.iter().all(|(peer, _)| {
            published
                .get(peer)
                .is_some_and(|text| text.lines().any(|it| it == period))
        })
    }

    /// Returns the number of nodes that share the limits. The threshold for urgent updates is divided by this number.
    #[must_use]
    pub fn replicas(&self) -> u32 {
        self.view.borrow().replicas
    }

    /// Returns the cluster-wide sync mode that is active on this node.
    #[must_use]
    pub fn mode(&self) -> ModeVersion {
        *self.mode.borrow()
    }

    /// Sets the sync mode of the whole cluster. A switch between local and gossip mode applies immediately on this node, and
    /// within one or two gossip rounds on peers. A switch to or from bounded mode applies to windows that start after
    /// [`ModeVersion::from`].
    ///
    /// # Errors
    /// [`ClusterError::Stopped`]; nothing changed.
    pub async fn set_mode(&self, mode: SyncMode) -> Result<ModeVersion, ClusterError> {
        let command = |reply| MembershipCommand::SetMode(mode, reply);
        self.query_task(&self.membership_commands, command).await
    }

    /// Gives up, on all nodes, the guarantee of the windows that are still bounded after a switch to another mode.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`]; nothing changed.
    #[doc(hidden)]
    pub async fn suspend_guarantee(&self) -> Result<(), ClusterError> {
        self.query_task(&self.membership_commands, MembershipCommand::SuspendGuarantee)
            .await
    }

    /// Returns the runtime limit overrides that this node knows.
    #[must_use]
    pub fn limit_changes(&self) -> Arc<LimitChanges> {
        Arc::clone(&self.limit_changes.borrow())
    }

    /// Overrides the windows of `rule` in the whole cluster; `None` removes the override. The change applies immediately on
    /// this node, and within one or two gossip rounds on peers. In bounded mode it applies to windows that start after
    /// [`LimitChange::from`](super::LimitChange::from).
    ///
    /// # Errors
    /// [`ClusterError::Stopped`] and [`ClusterError::NotChanged`]; nothing changed.
    pub async fn set_limits(&self, rule: String, windows: Option<WindowLimits>) -> Result<(), ClusterError> {
        self.set_limits_until(rule, windows, None).await
    }

    /// Like [`ClusterHandle::set_limits`], but the override expires at `until`. The nodes that are running at that time remove
    /// it.
    ///
    /// # Errors
    /// Those of [`ClusterHandle::set_limits`].
    pub async fn set_limits_until(
        &self,
        rule: String,
        windows: Option<WindowLimits>,
        until: Option<UnixMillis>,
    ) -> Result<(), ClusterError> {
        let command = |reply| MembershipCommand::SetLimits(rule, windows, until, reply);
        Ok(self.query_task(&self.membership_commands, command).await??)
    }

    /// Publishes the digest of the active configuration to peers.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`]; nothing was published.
    pub async fn set_config_digest(&self, digest: String) -> Result<(), ClusterError> {
        self.publish(attributes::CONFIG_DIGEST_KEY, digest).await
    }

    /// Publishes the digest of the active consumers and credentials, or withdraws it.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`].
    #[doc(hidden)]
    pub async fn set_credentials_digest(&self, digest: Option<String>) -> Result<(), ClusterError> {
        self.publish(attributes::CREDENTIALS_DIGEST_KEY, digest.unwrap_or_default())
            .await
    }

    /// Returns the credentials digest of each live node that has published one, including this node.
    #[doc(hidden)]
    #[must_use]
    pub fn credentials_digests(&self) -> BTreeMap<ReplicaId, String> {
        self.published(attributes::CREDENTIALS_DIGEST_KEY)
    }

    /// Publishes the digest of the access rules of this node's routes.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`].
    #[doc(hidden)]
    pub async fn set_access_digest(&self, digest: String) -> Result<(), ClusterError> {
        self.publish(attributes::ACCESS_DIGEST_KEY, digest).await
    }

    /// Returns the access digest of each live node that has published one, including this node.
    #[doc(hidden)]
    #[must_use]
    pub fn access_digests(&self) -> BTreeMap<ReplicaId, String> {
        self.published(attributes::ACCESS_DIGEST_KEY)
    }

    /// Publishes the current addresses of this node's client listeners.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`]; nothing was published.
    pub async fn set_listen(&self, addresses: &[SocketAddr]) -> Result<(), ClusterError> {
        self.publish(attributes::LISTENERS_KEY, attributes::encode_listeners(addresses))
            .await
    }

    /// Publishes the reasons why this node is not ready for requests. An empty list means that it is ready.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`]; nothing was published.
    pub async fn set_missing(&self, missing: &[String]) -> Result<(), ClusterError> {
        self.publish(attributes::READINESS_KEY, attributes::encode_readiness(missing))
            .await
    }

    /// Returns, for each live node, the published reasons why it is not ready. Nodes that run Weir's first release publish no
    /// reasons.
    #[must_use]
    pub fn missing(&self) -> BTreeMap<ReplicaId, Vec<String>> {
        self.view.borrow().lacking.clone()
    }

    /// Publishes the current problems of this node.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`]; nothing was published.
    pub async fn set_troubles(&self, text: String) -> Result<(), ClusterError> {
        self.publish(attributes::PROBLEMS_KEY, text).await
    }

    /// Returns the problems that each live node has published.
    #[must_use]
    pub fn troubles(&self) -> BTreeMap<ReplicaId, String> {
        self.published(attributes::PROBLEMS_KEY)
    }

    /// Returns whether this node has caught up with one peer after joining, or has timed out waiting for one. Once true, it
    /// stays true.
    #[must_use]
    pub fn ready(&self) -> bool {
        *self.ready.borrow()
    }

    /// Returns whether a newer process with this node's ID is alive. If so, peers treat the newer process as the cluster
    /// member, instead of this process.
    #[must_use]
    pub fn superseded(&self) -> bool {
        self.view.borrow().superseded
    }

    /// Waits until [`ClusterHandle::ready`] is true.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`] if the gossip thread ends first.
    pub async fn wait_ready(&self) -> Result<(), ClusterError> {
        let mut ready = self.ready.clone();
        let waited = ready.wait_for(|ready| *ready).await;
        waited.map(drop).map_err(|_| self.stopped_error())
    }

    /// Returns the per-replica counts of each of `rows`, in the given order. Only the first 1,000 rows are looked up.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`].
    pub async fn row_counts(&self, mut rows: Vec<RowRef>) -> Result<Vec<RowCounts>, ClusterError> {
        rows.truncate(QUERY_ROWS_MAX);
        let command = |reply| DriverCommand::RowCounts(rows, reply);
        self.query_task(&self.driver, command).await
    }

    /// Sends `question` to all live peers, and waits a limited time for their replies.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`].
    #[doc(hidden)]
    pub async fn survey(&self, question: SurveyQuery) -> Result<SurveyReplies, ClusterError> {
        let command = |reply| DriverCommand::StartSurvey(Some(Box::new(question)), reply);
        self.query_task(&self.driver, command).await
    }

    /// Takes the channel of survey requests from peers; later calls return `None`. Reply with [`ClusterHandle::answer_survey`].
    #[doc(hidden)]
    pub fn take_peer_queries(&self) -> Option<mpsc::Receiver<PeerQuery>> {
        let mut inquiries = self.peer_queries.lock().unwrap_or_else(PoisonError::into_inner);
        inquiries.take()
    }

    /// Sends the `answer` to a peer's survey request.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`].
    #[doc(hidden)]
    pub async fn answer_survey(&self, inquiry: PeerQuery, answer: PeerReply) -> Result<(), ClusterError> {
        self.send_to_driver(DriverCommand::AnswerSurvey(Box::new((inquiry, answer))))
            .await
    }

    /// Returns the live peers whose Weir version does not support per-client runtime limits and bans.
    #[doc(hidden)]
    #[must_use]
    pub fn peers_without_client_sync(&self) -> Vec<ReplicaId> {
        let (view, older) = (self.view.borrow(), &self.observations.load().legacy_replicas);
        let peers = view.peers.iter().map(|(replica, _)| replica);
        peers.filter(|replica| older.contains(replica)).cloned().collect()
    }

    /// Writes the unsaved per-client limits and bans to disk, if snapshots are enabled on this node.
    ///
    /// # Errors
    /// The write failed.
    #[doc(hidden)]
    pub async fn save_client_overrides(&self) -> io::Result<()> {
        let Some(store) = self.snapshot_store.clone() else {
            return Ok(());
        };
        let limiter = Arc::clone(&self.limiter.0);
        let save = move || {
            let saved = store.write_unsaved_overrides(&limiter);
            saved.inspect_err(|error| store.record_write_result(Some(error.to_string())))
        };
        tokio::task::spawn_blocking(save).await?
    }

    /// Returns the failures to load and to write snapshots.
    #[doc(hidden)]
    #[must_use]
    pub fn snapshot_problems(&self, now: UnixMillis) -> Vec<Problem> {
        let stores = self.snapshot_store.iter();
        stores.flat_map(|store| store.problems(now)).collect()
    }

    /// Returns one page of the long-window counts for a snapshot, starting at table slot `from`, and the slot of the next page.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`].
    pub(super) async fn snapshot_rows(&self, from: u32) -> Result<SnapshotRows, ClusterError> {
        let command = |reply| DriverCommand::SnapshotRows(from, reply);
        self.query_task(&self.driver, command).await
    }

    /// Returns this node's view of the roster, the shares and the handoff records.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`].
    pub async fn roster(&self) -> Result<EscrowStatus, ClusterError> {
        self.query_task(&self.driver, DriverCommand::GetEscrowStatus)
            .await
    }

    /// Removes `node` from the roster permanently, and returns the replicas that were removed. The node gets no share of
    /// windows that start later than now plus the tolerated clock skew.
    ///
    /// The node's process must have stopped. If the process is still running behind a partition, the cluster may admit up to
    /// twice the limit.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`] and [`ClusterError::NotForgotten`]; nothing changed.
    pub async fn forget(&self, node: NodeId) -> Result<Vec<ReplicaId>, ClusterError> {
        let command = |reply| DriverCommand::ForgetNode(node, reply);
        Ok(self.query_task(&self.driver, command).await??)
    }

    /// Leaves the cluster gracefully: notifies the peers, flushes unsent counts, hands off tokens, waits up to `deadline` for
    /// both to be acknowledged, announces the departure and stops the gossip thread. Do not count hits after calling it.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`] if the thread had already ended; the last counts may be lost.
    pub async fn leave(&self, deadline: Duration) -> Result<LeaveOutcome, ClusterError> {
        self.query_task(&self.membership_commands, MembershipCommand::MarkLeaving)
            .await?;
        let clock = Clock::start();
        // A node that has only just met its peers can hand off its counts as soon as one of them is live.
        let mut view = self.view.clone();
        let has_peer = view.wait_for(|view| !view.peers.is_empty() || !self.has_new_member());
        let _ = tokio::time::timeout(NEW_MEMBER_WAIT.min(deadline / 2), has_peer).await;
        let (acknowledged, is_acknowledged) = oneshot::channel();
        self.send_to_driver(DriverCommand::Leave(acknowledged)).await?;
        let remaining = deadline.saturating_sub(clock.monotonic());
        let (outcome, may_have_unsent_counts) = match tokio::time::timeout(remaining, is_acknowledged).await {
            Ok(Ok(is_alone_with_counts)) => (LeaveOutcome::Acknowledged, is_alone_with_counts),
            Ok(Err(_)) => return Err(self.stopped_error()),
            Err(_) => (LeaveOutcome::TimedOut, true),
        };
        let status = self.status();
        let mut peers = status.peers.iter();
        let is_handed_over = peers.any(|peer| peer.live && peer.unacknowledged == 0);
        if may_have_unsent_counts && !is_handed_over {
            self.announce_unsent_counts().await?;
        }
        let remaining = deadline.saturating_sub(clock.monotonic());
        let depart = |reply| MembershipCommand::Depart(remaining, reply);
        self.query_task(&self.membership_commands, depart).await?;
        Ok(outcome)
    }

    /// Returns whether the gossip thread has ended, for whatever reason.
    #[doc(hidden)]
    #[must_use]
    pub fn has_stopped(&self) -> bool {
        self.exit_result.borrow().is_some()
    }

    /// Resolves with the reason if the gossip thread fails. Never resolves after a requested stop. A node whose gossip thread
    /// has failed no longer shares its counts, and should exit.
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

    /// Returns the value of each live node under `key`, which is one of [`attributes::MONITORED_KEYS`].
    fn published(&self, key: &str) -> BTreeMap<ReplicaId, String> {
        let values = &self.observations.load().monitored_values;
        values.get(key).cloned().unwrap_or_default()
    }

    /// Publishes `value` under `key` of this node's membership state.
    async fn publish(&self, key: &'static str, value: String) -> Result<(), ClusterError> {
        let command = MembershipCommand::PublishAttribute(key, value);
        let sent = self.membership_commands.send(command).await;
        sent.map_err(|_| self.stopped_error())
    }

    /// Sends a command to a `task` of the gossip thread, and waits for its reply.
    async fn query_task<C, T>(
        &self,
        task: &mpsc::Sender<C>,
        command: impl FnOnce(oneshot::Sender<T>) -> C,
    ) -> Result<T, ClusterError> {
        let (reply, answer) = oneshot::channel();
        let sent = task.send(command(reply)).await;
        sent.map_err(|_| self.stopped_error())?;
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
