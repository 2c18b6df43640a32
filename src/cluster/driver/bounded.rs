//! Drives the escrow, which is the state machine of bounded mode. Passes membership and rule changes to the escrow, and passes
//! the escrow's output to replication and membership.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use weir_config::Config;
use weir_core::bounded::{
    Escrow, EscrowStats, EscrowStatus, ForgetError, ListedNodes, RosterConfig, ShareTable,
};
use weir_core::decide::Limiter;
use weir_core::gossip::Replication;
use weir_core::membership::{ClusterView, ModeVersion};
use weir_core::replica::{NodeId, ReplicaId};
use weir_core::{Now, UnixMillis};
use weir_telemetry::log::{info, warn};

use super::bounded_log::{ShareChangeLogger, ShareNotice};
use crate::membership::attributes::{HANDOFF_KEY, ROSTER_KEY};
use crate::membership::task::MembershipCommand;

/// The log target. It keeps this module's former path, so that existing log filters still match.
const LOG_TARGET: &str = "weir::cluster::steward";

/// Connects the escrow (the state machine of bounded mode) to the limiter, replication and membership.
pub(crate) struct EscrowDriver {
    escrow: Escrow,
    limiter: Arc<Limiter>,
    mode: watch::Receiver<ModeVersion>,
    /// Set while `limiter` may be ahead of `mode`. The escrow would take its bounded windows for those of rules with their own
    /// mode, and not wait for the peers to switch.
    pub(crate) is_switching_mode: Arc<AtomicBool>,
    membership: mpsc::Sender<MembershipCommand>,
    /// The versions of the roster record and the handoff record that were last passed to membership.
    published_roster_handoff_versions: [u64; 2],
    log: ShareChangeLogger,
    /// The configured minimum number of members to bootstrap a cluster.
    bootstrap_members_min: usize,
    /// Whether bootstrapping also requires a majority of the nodes that DNS lists.
    bootstrap_needs_dns_majority: bool,
}

impl EscrowDriver {
    /// Creates the driver for the replica `me`. `grace` is how long rows outlive their windows. The replication core must
    /// have the same `shares`.
    pub(crate) fn new(
        (me, shares): (ReplicaId, Arc<ShareTable>),
        config: RosterConfig,
        grace: Duration,
        limiter: Arc<Limiter>,
        mode: watch::Receiver<ModeVersion>,
        membership: mpsc::Sender<MembershipCommand>,
        min_roster_by_dns: bool,
    ) -> Self {
        let configured = (*mode.borrow()).into();
        let min_roster = config.min_roster;
        let mut driver = Self {
            escrow: Escrow::new(me, config, grace, configured, shares),
            limiter,
            mode,
            is_switching_mode: Arc::default(),
            membership,
            published_roster_handoff_versions: [0; 2],
            log: ShareChangeLogger::default(),
            bootstrap_members_min: min_roster,
            bootstrap_needs_dns_majority: min_roster_by_dns,
        };
        driver.handle_dns_node_count(None);
        driver
    }

    /// Updates the minimum number of members that is needed to bootstrap a cluster. `nodes` is the number of nodes that DNS
    /// lists, including this node.
    ///
    /// While DNS lists no nodes, at least two members are required. This prevents nodes that start together from each forming a
    /// separate cluster.
    pub(crate) fn handle_dns_node_count(&mut self, nodes: Option<usize>) {
        if self.bootstrap_needs_dns_majority {
            let majority = nodes.map_or(2, |nodes| nodes / 2 + 1);
            self.escrow
                .set_min_roster(self.bootstrap_members_min.max(majority));
        }
    }

    pub(crate) fn handle_listed_nodes(&mut self, nodes: ListedNodes) {
        self.escrow.handle_listed_nodes(nodes);
    }

    pub(crate) fn extend_listening(&mut self, by: Duration) {
        self.escrow.extend_listening(by);
    }

    pub(crate) fn handle_cluster_view(&mut self, view: &ClusterView, now: Now) {
        self.escrow.handle_members(view.sights(), now.wall);
    }

    /// Returns the escrow's next deadline, in wall-clock time. Rule changes need no deadline, because they are checked on every
    /// replication tick.
    pub(crate) fn poll_timeout(&self) -> Option<UnixMillis> {
        self.escrow.poll_timeout()
    }

    /// Applies rule and mode changes, advances the escrow and publishes its records. Cheap if there is nothing to do.
    pub(crate) fn poll(&mut self, replication: &mut Replication, now: Now) {
        let applied = (*self.mode.borrow()).into();
        if !self.is_switching_mode.load(Relaxed) && self.escrow.look_at_rules(&self.limiter, applied, now) {
            let notices = self.log.notices_for_status(&self.escrow.status());
            notices.iter().for_each(ShareNotice::log);
        }
        let outcome = replication.advance_escrow(&mut self.escrow, now.wall);
        for replica in &outcome.inherited {
            info!(target: LOG_TARGET, %replica, "took over the allowance of a departed node");
        }
        self.publish_roster_and_handoff();
    }

    /// Starts leaving the cluster. [`EscrowDriver::can_exit`] reports when this node may stop.
    pub(crate) fn leave(&mut self, now: Now) {
        self.escrow.leave(now.wall);
        self.publish_roster_and_handoff();
    }

    pub(crate) fn can_exit(&self) -> bool {
        self.escrow.is_settled()
    }

    pub(crate) fn forget_node(&mut self, node: &NodeId, now: Now) -> Result<Vec<ReplicaId>, ForgetError> {
        let removed = self.escrow.forget(node, now.wall)?;
        for replica in &removed {
            warn!(target: LOG_TARGET, %replica, "node removed from the roster by an operator; it gets no share of later windows");
        }
        self.publish_roster_and_handoff();
        Ok(removed)
    }

    pub(crate) fn status(&self) -> EscrowStatus {
        self.escrow.status()
    }

    pub(crate) fn awaited_addresses(&self) -> Vec<NodeId> {
        self.escrow.awaited_addresses()
    }

    pub(crate) fn stats(&self) -> EscrowStats {
        self.escrow.reading()
    }

    /// Passes the changed roster and handoff records to the membership task. If the task's queue is full, the next poll
    /// retries.
    fn publish_roster_and_handoff(&mut self) {
        let membership = &self.membership;
        let send = |published: &mut u64, version, key, text: &dyn Fn() -> String| {
            let command = || MembershipCommand::PublishAttribute(key, text());
            if version != *published && membership.try_send(command()).is_ok() {
                *published = version;
            }
        };
        let [roster, handoff] = &mut self.published_roster_handoff_versions;
        if let Some(record) = self.escrow.roster_record() {
            send(roster, record.version, ROSTER_KEY, &|| record.to_text());
        }
        if let Some(record) = self.escrow.estate_record() {
            send(handoff, record.version, HANDOFF_KEY, &|| record.to_text());
        }
    }
}

/// Returns the roster settings from the configuration.
pub(crate) fn roster_config(config: &Config) -> RosterConfig {
    let listen = config.cluster.join_grace;
    let requires_all_nodes = config.bounded.requires_all_nodes();
    // DNS can list only this node while the pods that have spent the current windows are restarting.
    let may_have_had_peers = requires_all_nodes && !config.cluster.dns.is_empty();
    let config = &config.bounded;
    RosterConfig {
        skew: config.skew,
        min_roster: match requires_all_nodes {
            true => RosterConfig::ALL_NODES,
            false => config.min_roster as usize,
        },
        listen,
        strict_start: config.strict_start || may_have_had_peers,
        retire_on_restart: config.retire_on_restart,
        forget_after: config.forget_after,
    }
}
