//! Builds the tasks of the gossip thread, runs them, and reports how the thread ended.

use std::collections::VecDeque;
use std::io::BufReader;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use arc_swap::ArcSwap;
use rand::{RngCore, SeedableRng};
use tokio::sync::{mpsc, watch};
use weir_config::Config;
use weir_core::Now;
use weir_core::bounded::{RosterConfig, ShareTable};
use weir_core::decide::Limiter;
use weir_core::gossip::codec::FRAME_BYTES_SENT_MAX;
use weir_core::gossip::{Replication, ReplicationConfig};
use weir_core::lease::LeaseHealth;
use weir_core::membership::{Attributes, ClusterView, LimitChanges, ModeAnnouncement, ModeVersion, Presence};
use weir_core::readiness::Readiness;
use weir_core::replica::{NodeId, ReplicaId};
use weir_telemetry::clock::wall_clock;
use weir_telemetry::log::{error, info};

use super::clock::Clock;
use super::handle::{ClusterHandle, GossipExitResult};
use super::history::{CoverageHistory, started_at};
use super::snapshot::{ENDED_WINDOWS_SUFFIX, Reader, SnapshotError, SnapshotStore, VerifiedSnapshot};
use super::status::ClusterStatus;
use crate::crypto::key_file;
use crate::crypto::keyring::Keyring;
use crate::crypto::seal::DatagramCipher;
use crate::discovery::task::{Discovery, DiscoveryConfig};
use crate::driver::bounded::{EscrowDriver, roster_config};
use crate::driver::clients::{ClientSyncDriver, PeerQuery, QUEUED_QUERIES_MAX};
use crate::driver::event_loop::{Driver, DriverCommand};
use crate::error::ClusterError;
use crate::flusher::Flusher;
use crate::membership::chitchat_transport::{GossipTransport, INBOX_MESSAGES_MAX};
use crate::membership::handshake_filter::{FilterBypass, HandshakeFilter};
use crate::membership::task::{Membership, MembershipChannels, MembershipCommand, MembershipConfig};
use crate::transport::fragment;
use crate::transport::socket::{BoundSocket, Receiver, Sender, Transport};

/// The capacity of each command queue of the gossip thread. Operators and metrics scrapers cause the commands.
const QUEUED_COMMANDS_MAX: usize = 64;

/// The settings and restored state from which the gossip thread starts.
pub(super) struct GossipThread {
    membership: MembershipConfig,
    replication: ReplicationConfig,
    lease_wait_max: Duration,
    roster: RosterConfig,
    datagram_bytes_max: usize,
    needs_dns_majority: bool,
    pub(crate) peer_sources: DiscoveryConfig,
    join_grace: Duration,
    /// Whether any rule starts in bounded mode. If so, even a node without seeds waits `join_grace` for peers.
    has_bounded_rules: bool,
    envelope: Arc<ArcSwap<DatagramCipher>>,
    watched_key_file: Option<(PathBuf, Keyring)>,
    mode: ModeVersion,
    snapshot_store: Option<Arc<SnapshotStore>>,
    history: CoverageHistory,
    /// The files of counts to restore, with their suffixes.
    snapshots_to_restore: Vec<(&'static str, VerifiedSnapshot)>,
    limit_changes: LimitChanges,
}

/// The channel ends that the gossip thread owns.
struct Channels {
    membership: MembershipChannels,
    view: watch::Receiver<Arc<ClusterView>>,
    mode: watch::Receiver<ModeVersion>,
    to_membership: mpsc::Sender<MembershipCommand>,
    driver_commands: mpsc::Receiver<DriverCommand>,
    peer_queries: mpsc::Sender<PeerQuery>,
    signals: Signals,
    status: Arc<ArcSwap<ClusterStatus>>,
    lease_health: Arc<ArcSwap<LeaseHealth>>,
    awaited_addresses: Arc<ArcSwap<Vec<NodeId>>>,
}

impl GossipThread {
    pub(super) fn new(
        config: &Config,
        me: ReplicaId,
        advertise: SocketAddr,
        envelope: Arc<ArcSwap<DatagramCipher>>,
        watched_keys: Option<(PathBuf, Keyring)>,
    ) -> Self {
        let mode = ModeVersion::configured(config.sync.mode);
        let attributes = Attributes {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            config_digest: config.digest(),
            mode: Some(ModeAnnouncement::of(mode)),
            // An embedded node has no admin API.
            admin: Some(config.admin.listen).filter(|address| address.port() != 0),
            listen: config.listen.iter().map(|listener| listener.address).collect(),
            frame_version: Some(config.sync.frame_version),
            presence: Presence::Staying,
            ..Attributes::default()
        };
        Self {
            membership: MembershipConfig {
                me,
                cluster_id: config.cluster.id.clone(),
                advertise,
                gossip_interval: config.cluster.gossip_interval,
                replicas_min: config.sync.min_replicas,
                attributes,
            },
            replication: replication_config(config),
            lease_wait_max: config.sync.confirmation_wait,
            roster: roster_config(config),
            datagram_bytes_max: config.sync.datagram_bytes,
            needs_dns_majority: config.bounded.min_roster_by_dns,
            peer_sources: DiscoveryConfig::new(config, None),
            join_grace: config.cluster.join_grace,
            has_bounded_rules: config.has_bounded_rules(),
            envelope,
            watched_key_file: watched_keys,
            mode,
            snapshot_store: None,
            history: CoverageHistory::new(wall_clock()),
            snapshots_to_restore: Vec::new(),
            limit_changes: LimitChanges::default(),
        }
    }

    /// Loads the initial state from the files in `store`. Blocks.
    pub(super) fn restore_from_store(&mut self, store: SnapshotStore, limiter: &Limiter) {
        let read = |file| Reader::new(BufReader::new(file));
        let load = |suffix| Some((suffix, store.load(suffix, read)?));
        let (snapshot, now) = (load(""), wall_clock());
        match &snapshot {
            Some((_, reader)) => {
                self.limit_changes = LimitChanges::from_text(&reader.head().limits).unwrap_or_default();
            }
            None => info!("starting without a snapshot"),
        }
        let written_at = snapshot.as_ref().map(|(_, reader)| reader.head().written_at);
        self.history = store.resume_history(&self.membership.me, written_at.unwrap_or_default(), now);
        self.snapshots_to_restore
            .extend(snapshot.into_iter().chain(load(ENDED_WINDOWS_SUFFIX)));
        store.restore_client_overrides(limiter, now);
        self.snapshot_store = Some(Arc::new(store));
    }

    /// Starts the thread on `socket`.
    pub(super) fn start(
        self,
        socket: BoundSocket,
        limiter: Arc<Limiter>,
        signals: Signals,
    ) -> Result<ClusterHandle, ClusterError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(ClusterError::Thread)?;
        let status = Arc::new(ArcSwap::from_pointee(ClusterStatus::default()));
        let (view_sender, view) = watch::channel(Arc::new(ClusterView::default()));
        let (mode_sender, mode) = watch::channel(self.mode);
        let (limits_sender, limits) = watch::channel(Arc::new(self.limit_changes.clone()));
        let (outcome_sender, outcome) = watch::channel(None);
        let (membership_sender, membership_commands) = mpsc::channel(QUEUED_COMMANDS_MAX);
        let (driver_sender, driver_commands) = mpsc::channel(QUEUED_COMMANDS_MAX);
        let (inquiry_sender, inquiries) = mpsc::channel(QUEUED_QUERIES_MAX);
        let handle = ClusterHandle {
            limiter: AssertUnwindSafe(Arc::clone(&limiter)),
            snapshot_store: self.snapshot_store.clone(),
            coverage_history: Mutex::new(self.history.clone()),
            observations: Arc::default(),
            peer_queries: Mutex::new(Some(inquiries)),
            address: self.membership.advertise,
            rejected_senders: socket.rejected_senders.clone(),
            cluster_id: self.membership.cluster_id.clone(),
            datagram_cipher: Arc::clone(&self.envelope),
            flusher: signals.flusher.clone(),
            status: Arc::clone(&status),
            lease_health: Arc::default(),
            awaited_addresses: Arc::default(),
            view: view.clone(),
            mode: mode.clone(),
            limit_changes: limits,
            ready: signals.ready.subscribe(),
            exit_result: outcome,
            membership_commands: membership_sender.clone(),
            driver: driver_sender,
        };
        let channels = Channels {
            membership: MembershipChannels {
                mode: mode_sender,
                limits: limits_sender,
                view: view_sender,
                observations: Arc::clone(&handle.observations),
                commands: membership_commands,
            },
            view,
            mode,
            to_membership: membership_sender,
            driver_commands,
            peer_queries: inquiry_sender,
            signals,
            status,
            lease_health: Arc::clone(&handle.lease_health),
            awaited_addresses: Arc::clone(&handle.awaited_addresses),
        };
        let body = move || {
            // A panic must not leave a node that serves requests but no longer gossips.
            let run = AssertUnwindSafe(|| runtime.block_on(self.run(socket, limiter, channels)));
            let outcome: GossipExitResult = match catch_unwind(run) {
                Ok(result) => result.map_err(|reason| format!("{reason:#}").into()),
                Err(_) => Err("it panicked; the message is above".into()),
            };
            // Send the outcome before logging, because logging may fail or block, and the outcome triggers the node's
            // shutdown.
            outcome_sender.send_replace(Some(outcome.clone()));
            if let Err(reason) = &outcome {
                error!(%reason, "the gossip thread has stopped");
            }
        };
        let builder = std::thread::Builder::new().name("weir-gossip".to_owned());
        builder.spawn(body).map_err(ClusterError::Thread)?;
        Ok(handle)
    }

    /// Creates the replication core with the counts of the snapshots. Blocks for seconds if they are large.
    fn restore_replication(&mut self, limiter: &Limiter, shares: &Arc<ShareTable>) -> Replication {
        // The runtime limits decide how long the counts are kept.
        if self.limit_changes != LimitChanges::default() {
            limiter.amend(self.limit_changes.amendments(wall_clock()));
        }
        let (me, counters) = (self.membership.me.clone(), Arc::clone(limiter.counters()));
        let seed = rand::rngs::StdRng::from_os_rng().next_u64();
        let mut replication = Replication::new(me, counters, self.replication.clone(), seed);
        replication.set_bounded(Arc::clone(shares));
        replication.set_confirmation_patience(self.lease_wait_max);
        for (suffix, found) in self.snapshots_to_restore.drain(..) {
            let result = restore_rows(found, &mut replication);
            if let (Err(error), Some(store)) = (result, &self.snapshot_store) {
                let _ = store.quarantine(suffix, &error);
            }
        }
        replication
    }

    async fn run(
        mut self,
        socket: BoundSocket,
        limiter: Arc<Limiter>,
        channels: Channels,
    ) -> anyhow::Result<()> {
        let me = self.membership.me.clone();
        let shares = Arc::new(ShareTable::new(me.clone()));
        let replication = self.restore_replication(&limiter, &shares);
        // All waits for peers begin here. The roster measures its own from the start of the process.
        let clock = Clock::start();
        self.roster.listen += wall_clock().since(started_at(&me));
        let advertise = self.membership.advertise;
        let bound = socket.address;
        let cluster_id = self.membership.cluster_id.clone();
        let transport = Transport::new(socket, Arc::clone(&self.envelope), self.datagram_bytes_max)?;
        let transport = Arc::new(transport);
        let (inbox_sender, inbox) = mpsc::channel(INBOX_MESSAGES_MAX);
        let bypass = FilterBypass::default();
        let handshakes = HandshakeFilter::new(self.membership.gossip_interval, bypass.clone());
        let sender = Sender::new(Arc::clone(&transport));
        let counters = Arc::clone(limiter.counters());
        let gossip_transport = GossipTransport::new(sender, inbox, handshakes, clock, counters);
        let senders = gossip_transport.senders.clone();
        let observations = Arc::clone(&channels.membership.observations);
        let membership = Membership::start(
            self.membership,
            gossip_transport,
            channels.membership,
            Arc::clone(&limiter),
            channels.signals.flusher.clone(),
            (clock, bypass),
        )
        .await?;
        let (discovery, found) = Discovery::new(&self.peer_sources, bound, advertise, senders);
        let mut escrow = EscrowDriver::new(
            (me.clone(), shares),
            self.roster,
            self.replication.grace,
            Arc::clone(&limiter),
            channels.mode,
            channels.to_membership.clone(),
            self.needs_dns_majority,
        );
        escrow.is_switching_mode = Arc::clone(&membership.is_switching_mode);
        let receiver = Receiver::new(Arc::clone(&transport), &me);
        let overhead = DatagramCipher::OVERHEAD_BYTES;
        let message_bytes = self.datagram_bytes_max.saturating_sub(overhead);
        let clients = ClientSyncDriver::new(
            &me,
            Arc::clone(&limiter),
            message_bytes,
            observations,
            channels.peer_queries,
        );
        let discovery_task = discovery.run(channels.view.clone(), membership.chitchat(), clock);
        let mut driver = Driver {
            pending_flush_ticket: None,
            blocked_frame: None,
            replication,
            escrow,
            client_sync_driver: clients,
            receiver,
            sender: Sender::new(Arc::clone(&transport)),
            transport,
            membership_inbox: inbox_sender,
            membership_commands: channels.to_membership,
            view: channels.view,
            discovery: found,
            starts_in_bounded_mode: self.has_bounded_rules,
            commands: channels.driver_commands,
            flusher: channels.signals.flusher,
            clock,
            readiness: Readiness::new(self.join_grace),
            ready: channels.signals.ready,
            status: channels.status,
            lease_health: channels.lease_health,
            awaited_addresses: channels.awaited_addresses,
            next_status_at: Duration::ZERO,
            leave_reply: None,
            postponed_frames: VecDeque::new(),
        };
        driver.apply_discovery_status();
        // Dropping the set aborts its remaining tasks when this function returns.
        let mut background = tokio::task::JoinSet::new();
        background.spawn(discovery_task);
        background.spawn(map_index_in_cluster(driver.view.clone(), limiter));
        if let Some((path, ring)) = self.watched_key_file {
            background.spawn(key_file::watch_file(path, cluster_id, ring, self.envelope));
        }
        let membership = tokio::spawn(membership.run());
        tokio::select! {
            () = driver.run() => Ok(()),
            ended = membership => Ok(ended??),
        }
    }
}

/// Maps the table's index once this node has a peer. Otherwise, each of the first few thousand rows causes a page fault, and
/// merging them in a burst makes the gossip thread lag.
async fn map_index_in_cluster(mut view: watch::Receiver<Arc<ClusterView>>, limiter: Arc<Limiter>) {
    if view.wait_for(|view| !view.peers.is_empty()).await.is_ok() {
        tokio::task::spawn_blocking(move || limiter.counters().map_index());
    }
}

/// Restores the rows of a snapshot, up to the first error.
fn restore_rows(mut reader: VerifiedSnapshot, replication: &mut Replication) -> Result<(), SnapshotError> {
    let written_at = reader.head().written_at;
    let (mut rows, mut restored) = (0, 0);
    while let Some(batch) = reader.next_rows()? {
        rows += batch.len();
        let now = Now {
            monotonic: Duration::ZERO,
            wall: wall_clock(),
        };
        restored += replication.restore(&batch, now);
    }
    info!(%written_at, rows, restored, "counts restored from the snapshot");
    Ok(())
}

fn replication_config(config: &Config) -> ReplicationConfig {
    let overhead = DatagramCipher::OVERHEAD_BYTES + fragment::FRAME_HEADER.len();
    let default = ReplicationConfig::default();
    let payload_bytes = config.sync.datagram_bytes.saturating_sub(overhead);
    ReplicationConfig {
        tick: config.sync.tick,
        frame_bytes_max: payload_bytes.min(FRAME_BYTES_SENT_MAX),
        significance: config.sync.significance,
        min_replicas: config.sync.min_replicas,
        max_clock_skew: config.sync.max_clock_skew,
        // The retention does not depend on the current sync mode, because the mode may change while rows are stored.
        grace: weir_core::bounded::row_retention(default.grace, config.bounded.skew),
        ..default
    }
}

/// The signals between request threads and the gossip thread. They are created first, because listeners are bound before gossip
/// starts.
#[derive(Debug, Default)]
pub struct Signals {
    /// Wakes the gossip thread. If a flush is requested before the thread starts, the thread handles it as soon as it starts.
    pub flusher: Flusher,
    /// Becomes true once the node is [ready](ClusterHandle::ready).
    pub ready: watch::Sender<bool>,
}
