//! Connects the counters to the cluster, and drives the admission state machine that the gateway uses.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::task::JoinSet;
use weir_cluster::{Cluster, ClusterHandle, LeaveOutcome};
use weir_core::limit::{Charge, Decision, Due, Limiter};
use weir_core::replica::{Generation, ReplicaId};
use weir_io::admission::{
    ANNOUNCE_MAX, Announced, ConfirmationWaits, OnDue, Rights, WaitEnd, WaitLog, get_in_touch, micros,
};
use weir_io::announce::announce;
use weir_io::clock::{since_epoch, wall_clock};
use weir_settings::config::Config;

use crate::Error;
use crate::monitor::Monitor;

/// Longest wait for peers to acknowledge the final counts. The gateway waits as long.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(3);

/// A cluster member without listeners.
pub(crate) struct Node {
    pub(crate) config: Config,
    pub(crate) limiter: Arc<Limiter>,
    pub(crate) cluster: Arc<ClusterHandle>,
    pub(crate) monitor: Arc<Monitor>,
    on_due: OnDue,
    waits: Waits,
    is_stopped: Arc<AtomicBool>,
    /// Watches for a failure of the gossip thread, and runs the monitor; aborted on drop.
    _watchdog: JoinSet<()>,
}

/// The result of deciding a request without waiting.
pub(crate) enum Attempt {
    /// The decision is final.
    Decided(Decision),
    /// [`Node::finish`] must continue. There is no decision yet if the process was paused and its counts are stale.
    Pending(Option<Decision>),
}

impl Node {
    pub(crate) async fn start(mut config: Config) -> Result<Self, Error> {
        // Peers must not be told about listeners that do not exist.
        config.listen.clear();
        config.admin.listen.set_port(0);
        if config.limits.snapshot.take().is_some() {
            weir_io::log::warn!("ignoring `limits.snapshot`: only gateway nodes write snapshots");
        }
        if config.cluster.advertise.is_none() {
            config.cluster.advertise = weir_cluster::find_advertise(&config).await;
        }
        let (limits, sync) = (&config.limits, &config.sync);
        let limiter = Limiter::new(
            limits.rules.clone(),
            sync.mode,
            sync.significance,
            limits.max_keys,
        );
        limiter.set_overflow(limits.overflow);
        limiter.set_without_share(config.bounded.when_without_share);
        if sync.audit {
            limiter.counters().audit_local();
        }
        let limiter = Arc::new(limiter);
        let replica = ReplicaId {
            node: config.node_id.clone(),
            generation: Generation(micros(since_epoch())),
        };
        let cluster = Arc::new(Cluster::start(&config, replica, Arc::clone(&limiter))?);
        if config.counts_together() {
            cluster.wait_ready().await?;
        }
        cluster.set_missing(&[]).await?;

        let is_stopped = Arc::<AtomicBool>::default();
        let mut watchdog = JoinSet::new();
        watchdog.spawn(stop_on_failure(Arc::clone(&cluster), Arc::clone(&is_stopped)));
        let monitor = Arc::new(Monitor::new(Arc::clone(&limiter), Arc::clone(&cluster)));
        watchdog.spawn(Arc::clone(&monitor).run());
        let flusher = cluster.flusher();
        Ok(Self {
            config,
            limiter,
            cluster,
            monitor,
            on_due: Arc::new(move || -> Announced { Box::pin(flusher.request()) }),
            waits: Waits::default(),
            is_stopped,
            _watchdog: watchdog,
        })
    }

    /// Decides `charges` if that needs no wait, which is the case far from the limit.
    pub(crate) fn attempt(&self, charges: &[Charge]) -> Result<Attempt, Error> {
        if self.is_stopped.load(Ordering::Acquire) {
            return Err(Error::Stopped);
        }
        let now = wall_clock();
        if !self.limiter.is_in_touch(now) {
            return Ok(Attempt::Pending(None));
        }
        let decision = self
            .limiter
            .check_with(charges, self.limiter.counters().lead(), now);
        // Wakes replication now, because the caller may drop the request before it polls `finish`.
        drop(announce(decision.due, &self.on_due));
        Ok(if decision.short.is_empty() && decision.due != Due::Await {
            Attempt::Decided(decision)
        } else {
            Attempt::Pending(Some(decision))
        })
    }

    /// Continues an [`Attempt::Pending`]: waits for fresh counts, in queues, for a lease or tokens, and until a due count has been sent.
    pub(crate) async fn finish(&self, charges: &[Charge], attempted: Option<Decision>) -> Decision {
        let limiter = &*self.limiter;
        let mut decision = match attempted {
            Some(decision) => decision,
            None => {
                get_in_touch(limiter, &self.on_due, charges).await;
                limiter.check_with(charges, limiter.counters().lead(), wall_clock())
            }
        };
        if !decision.short.is_empty() {
            let rights = Rights {
                limiter,
                on_due: &self.on_due,
                patience: self.config.bounded.wait_at(limiter.counters().round_trip()),
                confirmation_patience: self.config.sync.confirmation_wait,
            };
            // Concurrency slots are released at once, and the monitor reports that.
            (decision, _) = rights.admit(&self.waits, charges, decision).await;
        }
        if let Some(sent) = announce(decision.due, &self.on_due) {
            // After the timeout, the count is still sent; only the response no longer waits for it.
            let _ = tokio::time::timeout(ANNOUNCE_MAX, sent).await;
        }
        decision
    }

    pub(crate) fn live_peers(&self) -> usize {
        let members = self.cluster.members();
        members.iter().filter(|member| member.is_staying_peer()).count()
    }

    pub(crate) fn lease_timeouts(&self) -> u64 {
        self.waits.0.overdue()
    }

    pub(crate) async fn leave(&self) -> Result<(), Error> {
        if self.is_stopped.swap(true, Ordering::AcqRel) {
            return Err(Error::Stopped);
        }
        match self.cluster.leave(LEAVE_TIMEOUT).await? {
            LeaveOutcome::Acknowledged => Ok(()),
            LeaveOutcome::TimedOut => Err(Error::ShutdownTimedOut),
        }
    }
}

/// Stops decisions if the gossip thread fails, because this node would otherwise admit a whole limit on its own.
async fn stop_on_failure(cluster: Arc<ClusterHandle>, is_stopped: Arc<AtomicBool>) {
    let error = cluster.failed().await;
    is_stopped.store(true, Ordering::Release);
    weir_io::log::error!(%error, "the rate limiter has stopped; restart the process");
}

/// Counts waits for leases. Waits for tokens are not counted: they cannot exceed a limit, and the caller sees their outcome.
#[derive(Default)]
struct Waits(ConfirmationWaits);

impl WaitLog for Waits {
    fn began(&self) {}

    fn turned_away(&self) {}

    fn ended(&self, _: WaitEnd, _: Duration) {}

    fn confirmations(&self) -> &ConfirmationWaits {
        &self.0
    }
}
