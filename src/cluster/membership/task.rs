//! Runs chitchat, publishes this node's key-values, and derives the view of the members.
//!
//! The key-values are few and change rarely. Nothing on the request path waits for chitchat's lock.

mod runtime_changes;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use chitchat::{
    Chitchat, ChitchatConfig, ChitchatHandle, ChitchatId, FailureDetectorConfig, ListenerHandle,
    spawn_chitchat,
};
use tokio::sync::{Notify, mpsc, oneshot, watch};
use weir_config::identity_keys_differ;
use weir_core::decide::Limiter;
use weir_core::membership::{
    Attributes, ChangeError, ClusterView, LimitChanges, Member, MemberTable, ModeAnnouncement, ModeVersion,
    Presence,
};
use weir_core::replica::{NodeId, ReplicaId};
use weir_core::{SyncMode, UnixMillis, WindowLimits};
use weir_telemetry::log::{debug, error, info, warn};

use super::attributes::{self, ADDRESSES_KEY, HANDOFF_KEY, LIMIT_CHANGES_KEY, MODE_KEY, ROSTER_KEY};
use super::chitchat_transport::GossipTransport;
use super::departure_receipts::DepartureReceipts;
use super::handshake_filter::FilterBypass;
use super::node_states::{histories, latest_suspension, live_values, read_members, remaining_nodes};
use super::observations::{Observations, SharedObservations};
use super::record_cache::PeerRecords;
use crate::clock::Clock;
use crate::flusher::Flusher;

/// How long chitchat retains a dead node. chitchat gossips the dead node for the first half of this time.
///
/// The time must be short, because it starts again on each node that learns of the dead node. If nodes restart more often than
/// this, dead nodes are never removed and digests grow. A node that has stopped gossiping a dead node then also receives that
/// node's whole state repeatedly.
///
/// [`MemberTable`] retains dead nodes longer, without gossiping them.
const DEAD_NODE_GRACE: Duration = Duration::from_secs(30);
/// The minimum number of gossip rounds without a heartbeat that failure detection tolerates.
const MISSED_HEARTBEATS_MIN: u32 = 8;
/// The weight of the initial heartbeat interval in chitchat's failure detector, as a number of samples.
const INITIAL_HEARTBEAT_SAMPLE_COUNT: usize = 5;
/// The minimum time without a heartbeat before a peer is declared dead. It is long enough for a throttled or paused process to
/// recover. Declaring a live peer dead makes rate limits less accurate, while keeping a dead peer costs only a few datagrams.
const FAILURE_TIMEOUT_MIN: Duration = Duration::from_secs(3);
/// The interval at which time-dependent state is refreshed.
const VIEW_REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of peers that are sent an urgent change before the next round. They spread it further.
const URGENT_FANOUT_MAX: usize = 32;
/// The time between the handshakes of a departing node: several round trips on a local network.
const DEPARTURE_RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// The longest wait of a departing node for a new member that is not live yet. Two heartbeats take a few gossip rounds.
pub(crate) const NEW_MEMBER_WAIT: Duration = Duration::from_secs(1);

/// A command for the membership task.
pub(crate) enum MembershipCommand {
    /// Set the mode of the whole cluster.
    SetMode(SyncMode, oneshot::Sender<ModeVersion>),
    /// Give up the guarantee of the windows that are still bounded after a switch to another mode.
    SuspendGuarantee(oneshot::Sender<()>),
    /// Override the windows of a rule in the whole cluster, optionally until a deadline, or remove the override.
    SetLimits(
        String,
        Option<WindowLimits>,
        Option<UnixMillis>,
        oneshot::Sender<Result<(), ChangeError>>,
    ),
    /// Start a handshake with the node at this address.
    StartHandshake(SocketAddr),
    /// Publish a value under a key of [`attributes`], and gossip it immediately.
    PublishAttribute(&'static str, String),
    /// Return the published coverage history of each known gateway. The history is `None` for a gateway whose Weir version does
    /// not support histories.
    GetHistories(oneshot::Sender<Vec<(ReplicaId, Option<String>)>>),
    /// Announce that this node is about to leave.
    MarkLeaving(oneshot::Sender<()>),
    /// Announce this node's departure, wait up to the given duration for a peer to receive the announcement, and stop. Replies
    /// when done.
    Depart(Duration, oneshot::Sender<()>),
}

/// The startup settings of the membership task.
pub(crate) struct MembershipConfig {
    pub(crate) me: ReplicaId,
    pub(crate) cluster_id: String,
    pub(crate) advertise: SocketAddr,
    pub(crate) gossip_interval: Duration,
    pub(crate) replicas_min: u32,
    pub(crate) attributes: Attributes,
}

/// The membership task, which runs chitchat and derives the cluster view from its state.
pub(crate) struct Membership {
    chitchat: Arc<ChitchatHandle>,
    table: MemberTable,
    channels: MembershipChannels,
    me: NodeId,
    limiter: Arc<Limiter>,
    flusher: Flusher,
    clock: Clock,
    failure_timeout: Duration,
    filter_bypass: FilterBypass,
    departure_receipts: DepartureReceipts,
    /// The sync mode that this node publishes.
    announced_mode: ModeAnnouncement,
    /// Whether the limiter may have a mode that has not been announced yet.
    pub(crate) is_switching_mode: Arc<AtomicBool>,
    /// The value that this node publishes under [`attributes::SUSPENSION_KEY`].
    suspended_before: UnixMillis,
    /// When this node first heard of each other replica in the view.
    discovered_at: BTreeMap<ReplicaId, Duration>,
    peer_records: PeerRecords,
    /// The round-robin counter that selects the next missing node to probe.
    missing_node_cursor: usize,
    state_changed: Arc<Notify>,
    // Dropping these handles cancels the subscriptions to chitchat's key changes.
    _listeners: [ListenerHandle; 5],
}

/// The channels between the membership task and the rest of the node.
pub(crate) struct MembershipChannels {
    pub(crate) mode: watch::Sender<ModeVersion>,
    pub(crate) limits: watch::Sender<Arc<LimitChanges>>,
    pub(crate) view: watch::Sender<Arc<ClusterView>>,
    pub(crate) observations: SharedObservations,
    pub(crate) commands: mpsc::Receiver<MembershipCommand>,
}

/// A fatal error of the membership task, without which the node cannot track its peers.
#[derive(Debug, thiserror::Error)]
#[error("membership stopped: {0:#}")]
pub(crate) struct MembershipStopped(anyhow::Error);

impl Membership {
    /// Starts chitchat over `transport` on the current runtime.
    pub(crate) async fn start(
        config: MembershipConfig,
        transport: GossipTransport,
        channels: MembershipChannels,
        limiter: Arc<Limiter>,
        flusher: Flusher,
        (clock, bypass): (Clock, FilterBypass),
    ) -> Result<Self, MembershipStopped> {
        let published = attributes::to_key_values(&config.attributes);
        let spawned = spawn_chitchat(chitchat_config(&config), published, &transport).await;
        let handle = spawned.map_err(MembershipStopped)?;
        transport.enable_member_limit(handle.chitchat());
        let changed = Arc::new(Notify::new());
        let wake = Arc::clone(&changed);
        let subscribe = |chitchat: &mut Chitchat| {
            // Changes of these keys must not wait for the next periodic refresh.
            [
                MODE_KEY,
                ROSTER_KEY,
                HANDOFF_KEY,
                LIMIT_CHANGES_KEY,
                ADDRESSES_KEY,
            ]
            .map(|key| {
                let wake = Arc::clone(&wake);
                chitchat.subscribe_event(key, move |_| wake.notify_one())
            })
        };
        let _listeners = handle.with_chitchat(subscribe).await;
        let announced_mode = ModeAnnouncement::of(*channels.mode.borrow());
        let restored = LimitChanges::clone(&channels.limits.borrow());
        let membership = Self {
            announced_mode,
            is_switching_mode: Arc::default(),
            suspended_before: UnixMillis(0),
            chitchat: Arc::new(handle),
            failure_timeout: failure_timeout(&config),
            me: config.me.node.clone(),
            table: MemberTable::new(config.me, config.replicas_min),
            channels,
            limiter,
            flusher,
            clock,
            filter_bypass: bypass,
            departure_receipts: transport.receipts.clone(),
            discovered_at: BTreeMap::new(),
            peer_records: PeerRecords::default(),
            missing_node_cursor: 0,
            state_changed: changed,
            _listeners,
        };
        // The restored limits were applied before the snapshot was loaded.
        if restored != LimitChanges::default() {
            membership
                .publish_attribute(LIMIT_CHANGES_KEY, restored.to_text())
                .await;
        }
        Ok(membership)
    }

    /// Returns the chitchat handle, to which discovery passes peer addresses.
    pub(crate) fn chitchat(&self) -> Arc<ChitchatHandle> {
        Arc::clone(&self.chitchat)
    }

    /// Handles commands and membership changes until this node has departed.
    pub(crate) async fn run(mut self) -> Result<(), MembershipStopped> {
        let mut live_nodes = self.chitchat.with_chitchat(|it| it.live_nodes_watcher()).await;
        let mut interval = tokio::time::interval(VIEW_REFRESH_INTERVAL);
        let stopped = self.chitchat.termination_watcher();
        tokio::pin!(stopped);
        loop {
            tokio::select! {
                result = &mut stopped => return Err(stop_reason(result)),
                command = self.channels.commands.recv() => match command {
                    Some(MembershipCommand::Depart(wait_max, done)) => {
                        self.depart(wait_max).await;
                        let _ = done.send(());
                        return Ok(());
                    }
                    Some(command) => self.handle_command(command).await,
                    None => return Ok(()),
                },
                Ok(()) = live_nodes.changed() => {}
                () = self.state_changed.notified() => {}
                _ = interval.tick() => self.probe_missing_node(),
            }
            live_nodes.mark_unchanged();
            self.refresh_view().await;
        }
    }

    async fn handle_command(&mut self, command: MembershipCommand) {
        match command {
            MembershipCommand::SetMode(mode, reply) => {
                let next = self.set_mode(mode).await;
                // The mode stays set even if the caller no longer waits for the reply.
                let _ = reply.send(next);
            }
            MembershipCommand::SuspendGuarantee(reply) => {
                let last_start = self.announced_mode.vouched.max(self.clock.now().wall);
                self.suspend_guarantee_before(last_start.plus(Duration::from_millis(1)))
                    .await;
                self.gossip_now();
                let _ = reply.send(());
            }
            MembershipCommand::SetLimits(rule, windows, until, reply) => {
                let _ = reply.send(self.set_limits(&rule, windows, until).await);
            }
            MembershipCommand::StartHandshake(address) => {
                self.filter_bypass.activate(self.clock.monotonic());
                self.start_handshake(address);
            }
            MembershipCommand::PublishAttribute(key, value) => {
                self.publish_attribute(key, value).await;
                self.gossip_now();
            }
            MembershipCommand::GetHistories(reply) => {
                let _ = reply.send(self.chitchat.with_chitchat(|it| histories(it)).await);
            }
            MembershipCommand::MarkLeaving(reply) => {
                let leaving = attributes::encode_presence(Presence::Leaving);
                self.publish_attribute(attributes::PRESENCE_KEY, leaving).await;
                self.gossip_now();
                // The caller waits for the members that the last handshake has revealed.
                self.refresh_view().await;
                let _ = reply.send(());
            }
            // Handled by the caller, since it ends the loop.
            MembershipCommand::Depart(..) => {}
        }
    }

    async fn refresh_view(&mut self) {
        let records = &mut self.peer_records;
        let mut observations = Observations::default();
        let read = |chitchat: &mut Chitchat| {
            let keys = attributes::MONITORED_KEYS.iter();
            let values = keys.map(|key| {
                let parse = |value: &str| attributes::read_monitored(key, value);
                (*key, live_values(chitchat, key, parse))
            });
            observations.monitored_values = values.collect();
            let current = live_values(chitchat, attributes::SUPPORTS_CLIENT_SYNC_KEY, |_| Some(()));
            let all = live_values(chitchat, attributes::VERSION_KEY, |_| Some(())).into_keys();
            let legacy = all.filter(|replica| !current.contains_key(replica));
            observations.legacy_replicas = legacy.collect();
            let members = read_members(chitchat, records);
            let unready = live_values(chitchat, attributes::READINESS_KEY, attributes::read_ready);
            (members, unready, latest_suspension(chitchat))
        };
        let (sightings, unready, suspended_before) = self.chitchat.with_chitchat(read).await;
        let mut view = self.table.build_cluster_view(sightings, self.clock.monotonic());
        observations.new_replicas = self.record_new_replicas(&view);
        view.lacking = unready;
        view.malformed_records = self.peer_records.malformed_count();
        if let Some(next) = self.follow_cluster_mode(&view).await {
            let received = next.set;
            let known = *self.channels.mode.borrow();
            if known.version == 0 && known.mode != received.mode {
                warn!(
                    mode = %received.mode, configured = %known.mode,
                    "cluster sync mode was set with `weir mode` and replaces the configured mode"
                );
            } else {
                info!(mode = %received.mode, version = received.version, "cluster sync mode changed");
            }
            self.announce_mode(next).await;
        }
        self.suspend_guarantee_before(suspended_before).await;
        // Before the view is published, so that a joining node has the limits of its peers before it becomes ready.
        self.merge_limits(&view).await;
        let previous = Arc::clone(&self.channels.view.borrow());
        log_view_changes(&previous, &view);
        if previous.replicas != view.replicas {
            self.limiter.set_replicas(view.replicas);
        }
        self.channels.observations.store(Arc::new(observations));
        if *previous != view {
            // Other nodes may not know of this membership change yet.
            self.filter_bypass.activate(self.clock.monotonic());
            self.channels.view.send_replace(Arc::new(view));
        }
    }

    /// Records when each member of `view` was discovered, and returns [`Observations::new_replicas`].
    fn record_new_replicas(&mut self, view: &ClusterView) -> BTreeSet<ReplicaId> {
        let now = self.clock.monotonic();
        let known = std::mem::take(&mut self.discovered_at);
        let mut new = BTreeSet::new();
        for member in view.members.iter().filter(|member| !member.is_self) {
            let discovered_at = known.get(&member.replica).copied().unwrap_or(now);
            self.discovered_at.insert(member.replica.clone(), discovered_at);
            if now < discovered_at + self.failure_timeout && member.attributes.presence != Presence::Left {
                new.insert(member.replica.clone());
            }
        }
        new
    }

    async fn publish_attribute(&self, key: &str, value: String) {
        let set = |chitchat: &mut Chitchat| chitchat.self_node_state().set(key, &value);
        self.chitchat.with_chitchat(set).await;
        self.filter_bypass.activate(self.clock.monotonic());
    }

    /// Starts a handshake with peers at once rather than at the next round.
    fn gossip_now(&self) {
        self.filter_bypass.activate(self.clock.monotonic());
        for (replica, address) in self.channels.view.borrow().peers.iter().take(URGENT_FANOUT_MAX) {
            if let Err(error) = self.chitchat.gossip(*address) {
                debug!(%replica, %error, "failed to start membership handshake");
            }
        }
    }

    /// Starts a handshake with one of the nodes that disappeared without announcing a departure. This reconnects the cluster
    /// after a partition, during which chitchat may have forgotten the unreachable nodes.
    fn probe_missing_node(&mut self) {
        let missing: Vec<SocketAddr> = self.channels.view.borrow().missing().collect();
        self.missing_node_cursor = self.missing_node_cursor.wrapping_add(1);
        if let Some(next) = self.missing_node_cursor.checked_rem(missing.len()) {
            self.start_handshake(missing[next]);
        }
    }

    fn start_handshake(&self, address: SocketAddr) {
        if let Err(error) = self.chitchat.gossip(address) {
            debug!(%address, %error, "failed to start membership handshake");
        }
    }

    /// Announces the departure, waits up to `wait_max` for a receipt, and stops chitchat. Peers report a node as unreachable
    /// unless they learn that it has left. One peer is enough, because it informs the others.
    async fn depart(&mut self, wait_max: Duration) {
        let left = attributes::encode_presence(Presence::Left);
        self.publish_attribute(attributes::PRESENCE_KEY, left).await;
        self.departure_receipts.start_recording();
        let started_at = self.clock.monotonic();
        loop {
            let nodes = self.chitchat.with_chitchat(|it| remaining_nodes(it)).await;
            if nodes.is_empty() {
                break;
            }
            self.gossip_now();
            let view = Arc::clone(&self.channels.view.borrow());
            if !view.members.iter().any(Member::is_staying_peer) {
                // A node that is not live here may be new, or have this node's ID. It would later report a crash.
                let addresses = nodes.iter().take(URGENT_FANOUT_MAX);
                addresses.for_each(|(address, _)| self.start_handshake(*address));
            }
            tokio::time::sleep(DEPARTURE_RETRY_INTERVAL).await;
            self.refresh_view().await;
            let has_unknown_node = nodes.iter().any(|(_, has_state)| !has_state);
            let wait = self.receipt_wait(has_unknown_node).min(wait_max);
            if self.is_departure_known() || self.clock.monotonic() - started_at >= wait {
                break;
            }
        }
        let stopped = self.chitchat.termination_watcher();
        if self.chitchat.initiate_shutdown().is_ok()
            && let Err(error) = stopped.await
        {
            warn!(%error, "failed to stop membership cleanly");
        }
    }

    /// Returns for how long a receipt is worth waiting for. A node that is dead or leaving sends none.
    fn receipt_wait(&self, has_unknown_node: bool) -> Duration {
        let (view, observations) = (self.channels.view.borrow(), self.channels.observations.load());
        let is_new = |member: &Member| {
            observations.new_replicas.contains(&member.replica)
                && member.attributes.presence == Presence::Staying
        };
        if view.members.iter().any(Member::is_staying_peer) {
            Duration::MAX
        } else if has_unknown_node || view.members.iter().any(is_new) {
            NEW_MEMBER_WAIT
        } else {
            Duration::ZERO
        }
    }

    /// Returns whether a node that stays has received this node's final state.
    fn is_departure_known(&self) -> bool {
        let view = self.channels.view.borrow();
        self.departure_receipts.has_receipt_from(|address| {
            let members = view.members.iter().filter(|member| member.address == address);
            // Behind NAT, a receipt can come from an address that no member advertises.
            members
                .max_by_key(|member| (member.live, member.replica.generation))
                .is_none_or(|member| !member.is_self && member.attributes.presence == Presence::Staying)
        })
    }
}

fn failure_timeout(config: &MembershipConfig) -> Duration {
    FAILURE_TIMEOUT_MIN.max(config.gossip_interval * MISSED_HEARTBEATS_MIN)
}

fn chitchat_config(config: &MembershipConfig) -> ChitchatConfig {
    let silence = failure_timeout(config);
    ChitchatConfig {
        chitchat_id: ChitchatId::new(config.me.node.as_str(), config.me.generation.0, config.advertise),
        cluster_id: config.cluster_id.clone(),
        gossip_interval: config.gossip_interval,
        // The socket is already bound; chitchat only passes this address back to the transport.
        listen_addr: config.advertise,
        // Discovery provides the addresses, because chitchat resolves names only once a minute, and forgets them on failure.
        seed_nodes: Vec::new(),
        failure_detector_config: FailureDetectorConfig {
            // With this threshold, the failure timeout is `silence` plus the peer's recent heartbeat interval (twice the mean
            // of the two). A timeout based only on the heartbeat interval would be five times as long in an idle cluster.
            phi_threshold: 2.0,
            initial_interval: silence,
            sampling_window_size: INITIAL_HEARTBEAT_SAMPLE_COUNT,
            dead_node_grace_period: DEAD_NODE_GRACE,
            ..FailureDetectorConfig::default()
        },
        marked_for_deletion_grace_period: DEAD_NODE_GRACE,
        catchup_callback: None,
        extra_liveness_predicate: None,
    }
}

fn log_view_changes(previous: &ClusterView, view: &ClusterView) {
    for (replica, address) in &view.peers {
        if !previous.peers.iter().any(|(known, _)| known == replica) {
            info!(%replica, %address, "peer joined");
        }
    }
    for (replica, _) in &previous.peers {
        if !view.peers.iter().any(|(known, _)| known == replica) {
            info!(%replica, "peer left or is unreachable");
        }
    }
    for replica in peers_with_other_identity_key(view) {
        if !peers_with_other_identity_key(previous).any(|known| known == replica) {
            error!(
                %replica,
                "peer has a different `cluster.identity_secret` or `cluster.id`, so clients are counted \
                 separately and can exceed their limits; use the same values on all nodes"
            );
        }
    }
    if view.superseded && !previous.superseded {
        error!(
            "not ready: a newer process uses the same node ID; node IDs must be unique, so stop one of \
             the two processes"
        );
    }
    if previous.superseded && !view.superseded {
        info!("duplicate node ID resolved: the other process is gone");
    }
}

/// Returns the live peers that hash client identities with a different key.
fn peers_with_other_identity_key(view: &ClusterView) -> impl Iterator<Item = &ReplicaId> {
    let own = view.members.iter().find(|member| member.is_self);
    let own = own.map_or("", |member| member.attributes.config_digest.as_str());
    let is_other = move |member: &&Member| identity_keys_differ(own, &member.attributes.config_digest);
    let live = view.members.iter().filter(|member| member.live);
    live.filter(is_other).map(|member| &member.replica)
}

fn stop_reason(result: anyhow::Result<()>) -> MembershipStopped {
    let exited = || anyhow::anyhow!("the chitchat membership task exited unexpectedly");
    MembershipStopped(result.err().unwrap_or_else(exited))
}

#[cfg(test)]
mod tests;
