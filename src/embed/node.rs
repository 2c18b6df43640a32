//! Runs a `weir-node` without listeners.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::task::JoinSet;
use weir_cluster::{ClusterHandle, LeaveOutcome};
use weir_core::limit::{Charge, Decision, DenialReason, Limiter, Outcome};
use weir_io::clock::wall_clock;
use weir_node::{Announcement, Decider, DecisionCounts, Pending, RuleCounters, Sources, Startup, WaitBudget};
use weir_settings::config::Config;

use crate::error::Error;
use crate::problem::Problem;

/// A cluster member without listeners.
pub(crate) struct Node {
    pub(crate) config: Config,
    member: weir_node::Node,
    decider: Decider,
    counts: Arc<DecisionCounts>,
    counters: RuleCounters,
    /// By place. The application can have all rules of a gateway, and use only a few.
    is_used: Box<[AtomicBool]>,
    is_stopped: Arc<AtomicBool>,
    /// Watches for a failure of the gossip thread; aborted on drop.
    _watchdog: JoinSet<()>,
}

/// The result of deciding a request without waiting.
pub(crate) enum Attempt {
    /// The decision is final.
    Decided(Decision),
    /// [`Node::finish`] must continue.
    Pending(Wait),
}

/// The step for which a request has to wait.
pub(crate) enum Wait {
    Decision(Pending),
    Announcement(Decision, Announcement),
}

impl Node {
    pub(crate) async fn start(mut config: Config) -> Result<Self, Error> {
        // Peers must not be told about listeners that do not exist.
        config.listen.clear();
        config.admin.listen.set_port(0);
        if config.limits.snapshot.take().is_some() {
            weir_io::log::warn!("ignoring `limits.snapshot`: only gateway nodes write snapshots");
        }
        let startup = Startup::new(&config, config.limits.rules.clone());
        let counts = Arc::<DecisionCounts>::default();
        let mut sources = Sources::default();
        sources.decisions.push(Arc::clone(&counts));
        let member = startup.join(&mut config, None, sources).await?;
        let (limiter, cluster) = (member.limiter(), member.cluster());
        if config.counts_together() {
            cluster.wait_ready().await?;
        }
        cluster.set_missing(&[]).await?;

        let is_stopped = Arc::<AtomicBool>::default();
        let mut watchdog = JoinSet::new();
        watchdog.spawn(stop_on_failure(Arc::clone(cluster), Arc::clone(&is_stopped)));
        let decider = Decider::new(
            &config,
            Arc::clone(limiter),
            Arc::clone(member.on_due()),
            Arc::clone(&counts),
        );
        Ok(Self {
            is_used: limiter.rules().iter().map(|_| AtomicBool::new(false)).collect(),
            counters: decider.rule_counters(),
            config,
            member,
            decider,
            counts,
            is_stopped,
            _watchdog: watchdog,
        })
    }

    /// Decides `charges` if that needs no wait, which is the case far from the limit.
    pub(crate) fn attempt(&self, charges: &[Charge]) -> Result<Attempt, Error> {
        if self.is_stopped.load(Ordering::Acquire) {
            return Err(Error::Stopped);
        }
        Ok(match self.decider.attempt(charges, wall_clock()) {
            weir_node::Attempt::Pending(pending) => Attempt::Pending(Wait::Decision(pending)),
            // Announced here, because the caller may drop the request before it polls `finish`.
            weir_node::Attempt::Decided(decision) => match self.conclude(&decision) {
                None => Attempt::Decided(decision),
                Some(announcement) => Attempt::Pending(Wait::Announcement(decision, announcement)),
            },
        })
    }

    /// Continues an [`Attempt::Pending`].
    pub(crate) async fn finish(&self, charges: &[Charge], wait: Wait) -> Decision {
        let (decision, announcement) = match wait {
            Wait::Announcement(decision, announcement) => (decision, Some(announcement)),
            Wait::Decision(pending) => {
                // Concurrency slots are released at once, which `mark_used` reports.
                let (decision, _) = self.decider.finish(charges, pending, WaitBudget::FULL).await;
                let announcement = self.conclude(&decision);
                (decision, announcement)
            }
        };
        if let Some(announcement) = announcement {
            announcement.sent().await;
        }
        decision
    }

    /// Records and announces a final decision. There is no metrics endpoint, so only the denials that indicate a problem are counted.
    fn conclude(&self, decision: &Decision) -> Option<Announcement> {
        if decision.outcome != Outcome::Admitted && decision.reason == DenialReason::Overflow {
            self.counters.denied(decision, None, 0);
        }
        self.decider.announce(decision.due)
    }

    /// Records that the application uses the rule `name` at `place`.
    pub(crate) fn mark_used(&self, name: &str, place: usize) {
        // Written once, so that threads share the cache line.
        if let Some(is_used) = self
            .is_used
            .get(place)
            .filter(|is_used| !is_used.load(Ordering::Relaxed))
        {
            self.counts.holds_no_slots_for(name);
            is_used.store(true, Ordering::Relaxed);
        }
    }

    pub(crate) fn limiter(&self) -> &Limiter {
        self.member.limiter()
    }

    pub(crate) fn cluster(&self) -> &ClusterHandle {
        self.member.cluster()
    }

    pub(crate) fn live_peers(&self) -> usize {
        let members = self.cluster().members();
        members.iter().filter(|member| member.is_staying_peer()).count()
    }

    pub(crate) fn lease_timeouts(&self) -> u64 {
        self.counts.waits().leases().overdue()
    }

    pub(crate) fn problems(&self) -> Vec<Problem> {
        let unenforced = || {
            self.counts
                .unenforced_rules(&self.limiter().rules(), wall_clock())
        };
        Problem::from_detected(self.member.monitor().problems(), unenforced)
    }

    pub(crate) async fn leave(&self) -> Result<(), Error> {
        if self.is_stopped.swap(true, Ordering::AcqRel) {
            return Err(Error::Stopped);
        }
        match self.member.leave().await? {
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
