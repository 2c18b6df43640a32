//! Runs a cluster member without listeners, and decides charges with its limiter.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use smallvec::SmallVec;
use tokio::task::JoinSet;
use weir_cluster::{ClusterError, ClusterHandle, LeaveOutcome};
use weir_config::Config;
use weir_core::decide::{Charge, Decision, Limiter, Outcome, Reservation, Rules, WindowState};
use weir_core::{Hits, Rule, SyncMode, UnixMillis};
use weir_node::admission::Slots;
use weir_node::{
    DecidedRequest, Decider, DecisionCounts, MonitorSources, PendingDecision, PendingGossipFlush,
    RuleCounters, Startup, WaitBudget,
};
use weir_telemetry::clock::wall_clock;

use crate::Error;
use crate::rule::RuleSet;

/// The number of shards of the decision counters. If there are more threads than shards, some threads share a cache line.
const DECISION_COUNT_SHARDS: usize = 16;

/// A cluster member without listeners.
pub(crate) struct Node {
    pub(crate) config: Config,
    pub(crate) rules: RuleSet,
    /// The configured rules and tiers by index. Runtime changes keep their indices.
    indexed_rules: Rules,
    /// Whether the cost of some rule is known only after the request.
    has_deferred_costs: bool,
    pub(crate) cluster_node: weir_node::Node,
    decider: Decider,
    pub(crate) decision_counts: Arc<DecisionCounts>,
    rule_counters: RuleCounters,
    /// For each rule index, whether the application has decided a request without holding a concurrency slot.
    rules_used_without_slots: Box<[AtomicBool]>,
    is_stopped: Arc<AtomicBool>,
    /// Watches for a failure of the gossip thread; aborted on drop.
    _gossip_watchdog: JoinSet<()>,
}

/// Whether a node can have peers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Topology {
    Cluster,
    Local,
}

/// The result of deciding a request without waiting.
#[expect(clippy::large_enum_variant, reason = "the large variant is the common one")]
pub(crate) enum DecisionAttempt {
    /// The decision is final.
    Decided(FinalDecision),
    /// The request must wait; [`Node::finish_decision`] completes it.
    Pending(Box<PendingStep>),
}

/// The step for which a request has to wait.
pub(crate) enum PendingStep {
    Decision(PendingDecision),
    Announcement(FinalDecision, PendingGossipFlush),
}

/// A final decision, with the resources of an admitted request.
pub(crate) struct FinalDecision {
    pub(crate) decision: Decision,
    pub(crate) concurrency_slots: Slots,
    pub(crate) cost_hold: Option<Box<CostHold>>,
}

/// The provisional cost of an admitted request. Dropping it makes that cost final.
pub(crate) struct CostHold {
    reservation: Option<Reservation>,
    decider: Decider,
    /// Whether a response settles the cost, so that dropping the hold means that there was none.
    awaits_response: bool,
}

impl Node {
    /// Starts the node. `used` lists the rules that the application has declared.
    pub(crate) async fn start(
        mut config: Config,
        topology: Topology,
        used: &[String],
    ) -> Result<Self, Error> {
        remove_unused_settings(&mut config, topology);
        let configured_rules = config.limits.rules.iter().map(|it| it.rule.clone()).collect();
        let startup = Startup::new(&config, configured_rules);
        let indexed_rules = startup.limiter().rules();
        let rules = RuleSet::new(&indexed_rules, &config);
        rules.require_enforceable(used, topology == Topology::Cluster)?;

        let counts = Arc::new(DecisionCounts::new(DECISION_COUNT_SHARDS));
        let mut sources = MonitorSources::default();
        sources.decision_counts.push(Arc::clone(&counts));
        let member = match topology {
            Topology::Cluster => startup
                .join(&mut config, None, sources)
                .await
                .map_err(add_bind_hint)?,
            Topology::Local => startup.start_isolated(&config, sources)?,
        };
        let (limiter, cluster) = (member.limiter(), member.cluster());
        if config.has_replicated_rules() {
            cluster.wait_ready().await?;
        }
        cluster.set_missing(&[]).await?;

        let is_stopped = Arc::<AtomicBool>::default();
        let mut watchdog = JoinSet::new();
        watchdog.spawn(stop_on_failure(Arc::clone(cluster), Arc::clone(&is_stopped)));
        let waker = Arc::clone(member.gossip_waker());
        let decider = Decider::new(&config, Arc::clone(limiter), waker, Arc::clone(&counts));
        let is_deferred = |rule: &Rule| rule.options.hits.is_known_later();
        let has_deferred_costs = indexed_rules.iter().any(|(_, rule)| is_deferred(rule));
        Ok(Self {
            rules_used_without_slots: indexed_rules.iter().map(|_| AtomicBool::new(false)).collect(),
            rule_counters: decider.rule_counters(),
            config,
            rules,
            indexed_rules,
            has_deferred_costs,
            cluster_node: member,
            decider,
            decision_counts: counts,
            is_stopped,
            _gossip_watchdog: watchdog,
        })
    }

    /// Decides `charges`, and waits if necessary.
    pub(crate) async fn decide(&self, charges: &[Charge]) -> Result<FinalDecision, Error> {
        let wait = match self.try_decide(charges)? {
            DecisionAttempt::Decided(verdict) => return Ok(verdict),
            DecisionAttempt::Pending(wait) => wait,
        };
        // Boxed to keep the caller's future small.
        Ok(Box::pin(self.finish_decision(charges, *wait)).await)
    }

    /// Decides `charges` if that needs no wait, which is the case far from the limit.
    #[inline]
    pub(crate) fn try_decide(&self, charges: &[Charge]) -> Result<DecisionAttempt, Error> {
        self.require_running()?;
        let now = wall_clock();
        let taken = match charges {
            [charge] if !self.rule_at(charge.rule).has_only_windows() => {
                self.decider.try_admit_from_bucket(charge, now)
            }
            _ => None,
        };
        let (decision, slots) = match taken {
            Some(decision) => (decision, Slots::default()),
            None => match self.decider.try_decide(charges, now) {
                weir_node::AttemptResult::Decided(decision) => (decision, Slots::default()),
                weir_node::AttemptResult::Pending(pending) => {
                    match self.decider.try_decide_pending(charges, pending, now) {
                        Ok(decided) => decided,
                        Err(pending) => {
                            return Ok(DecisionAttempt::Pending(Box::new(PendingStep::Decision(pending))));
                        }
                    }
                }
            },
        };
        // Announce the decision now, because the caller may drop the request before it polls `finish_decision`.
        let (hold, announcement) = self.record_and_announce(&decision, charges, now);
        let verdict = FinalDecision {
            decision,
            concurrency_slots: slots,
            cost_hold: hold,
        };
        Ok(match announcement {
            None => DecisionAttempt::Decided(verdict),
            Some(announcement) => {
                DecisionAttempt::Pending(Box::new(PendingStep::Announcement(verdict, announcement)))
            }
        })
    }

    /// Waits for the step of a [`DecisionAttempt::Pending`], and returns the final decision.
    pub(crate) async fn finish_decision(&self, charges: &[Charge], wait: PendingStep) -> FinalDecision {
        let (mut verdict, announcement) = match wait {
            PendingStep::Announcement(verdict, announcement) => (verdict, Some(announcement)),
            PendingStep::Decision(pending) => {
                let (decision, slots) = self.decider.finish(charges, pending, WaitBudget::UNLIMITED).await;
                let (hold, announcement) = self.record_and_announce(&decision, charges, wall_clock());
                let verdict = FinalDecision {
                    decision,
                    concurrency_slots: slots,
                    cost_hold: hold,
                };
                (verdict, announcement)
            }
        };
        if let Some(announcement) = announcement {
            announcement.wait_until_sent().await;
            let limiter = self.decider.limiter();
            limiter.refresh_remaining(charges, &mut verdict.decision, wall_clock());
        }
        verdict
    }

    /// Records and announces a final decision. Costs that depend on the response are counted provisionally, in a [`CostHold`].
    fn record_and_announce(
        &self,
        decision: &Decision,
        charges: &[Charge],
        now: UnixMillis,
    ) -> (Option<Box<CostHold>>, Option<PendingGossipFlush>) {
        let request = DecidedRequest {
            decision,
            charges,
            details: Default::default(),
            worker: thread_index(),
            tracks_clients: false,
        };
        // An embedded node keeps no client names.
        self.decider.record(&self.rule_counters, request, |_| {});
        let mut hold = None;
        if decision.outcome == Outcome::Admitted
            && (self.has_deferred_costs || self.limiter().clients().has_client_tracking_rules())
        {
            let (held, fixed): (SmallVec<[_; 2]>, SmallVec<[_; 2]>) = charges
                .iter()
                .copied()
                .partition(|charge| self.needs_hold(charge, decision));
            hold = (!held.is_empty()).then(|| CostHold::new(self, &held, decision, now));
            self.decider.bill(&fixed, &fixed, decision, now);
        }
        (hold, self.decider.start_gossip_flush(decision.due))
    }

    /// Returns whether the cost of `charge` must stay provisional. A permit can also correct the cost under a rule without
    /// windows, so the usage report of such a rule waits for it.
    fn needs_hold(&self, charge: &Charge, decision: &Decision) -> bool {
        self.rule_at(charge.rule).options.hits.is_known_later()
            || !decision.windows.iter().any(WindowState::is_window)
                && self.limiter().clients().is_rule_metered(charge.rule)
    }

    /// Records that the application uses the rule at `index` without holding concurrency slots. If the rule later gets a
    /// concurrency limit, that limit can then be reported as not enforced.
    pub(crate) fn mark_rule_used_without_slots(&self, index: usize) {
        let is_used = &self.rules_used_without_slots[index];
        // Write the flag only once, so that later calls do not invalidate its cache line for other threads.
        if !is_used.load(Ordering::Relaxed) {
            self.decision_counts
                .mark_rule_unenforced(&self.rule_at(index).name);
            is_used.store(true, Ordering::Relaxed);
        }
    }

    #[inline]
    pub(crate) fn require_running(&self) -> Result<(), Error> {
        match self.is_stopped.load(Ordering::Acquire) {
            true => Err(Error::Stopped),
            false => Ok(()),
        }
    }

    /// Returns the configured rule or tier with the `index` that a charge names.
    #[inline]
    pub(crate) fn rule_at(&self, index: usize) -> &Rule {
        self.indexed_rules
            .get(index)
            .expect("charges are made from these rules")
    }

    pub(crate) fn limiter(&self) -> &Limiter {
        self.cluster_node.limiter()
    }

    pub(crate) async fn leave_cluster(&self) -> Result<(), Error> {
        if self.is_stopped.swap(true, Ordering::AcqRel) {
            return Err(Error::Stopped);
        }
        match self.cluster_node.leave().await? {
            LeaveOutcome::Acknowledged => Ok(()),
            LeaveOutcome::TimedOut => Err(Error::ShutdownTimedOut),
        }
    }
}

impl FinalDecision {
    /// Declares that a response will settle the cost.
    pub(crate) fn expect_response(&mut self) {
        if let Some(hold) = &mut self.cost_hold {
            hold.awaits_response = true;
        }
    }
}

impl CostHold {
    /// Holds the hits that `decision` has counted for `charges`.
    pub(crate) fn new(node: &Node, charges: &[Charge], decision: &Decision, now: UnixMillis) -> Box<Self> {
        Box::new(Self {
            reservation: Some(node.decider.hold(charges, charges, decision, now)),
            decider: node.decider.clone(),
            awaits_response: false,
        })
    }

    /// Replaces each rule's held hits with `cost(rule_index, held_hits)`, and updates the `states` of the decision.
    pub(crate) fn settle(&mut self, states: &mut [WindowState], cost: impl Fn(usize, Hits) -> u64) {
        if let Some(reservation) = self.reservation.take() {
            let due = self.decider.limiter().settle(reservation, states, cost);
            // Send the settled count without waiting for it to arrive. Until it does, peers count the provisional cost.
            drop(self.decider.start_gossip_flush(due));
        }
    }
}

impl Drop for CostHold {
    fn drop(&mut self) {
        if let Some(reservation) = self.reservation.as_mut().filter(|_| self.awaits_response) {
            reservation.mark_unanswered(&self.decider.limiter().rules());
        }
        self.settle(&mut [], |_, hits| hits.get().into());
    }
}

fn remove_unused_settings(config: &mut Config, topology: Topology) {
    // Peers must not be told about listeners that do not exist.
    config.listen.clear();
    config.admin.listen.set_port(0);
    if config.limits.snapshot.take().is_some() {
        weir_telemetry::log::warn!("ignoring `limits.snapshot`: only gateway nodes write snapshots");
    }
    if topology == Topology::Local {
        // Local mode is exact on one node, and waits for neither peers nor the next window.
        config.sync.mode = SyncMode::Local;
        config.limits.rules.iter_mut().for_each(|rule| rule.mode = None);
    }
}

/// Adds a remedy to an "address in use" error, which tests get if they start several limiters with the default address.
fn add_bind_hint(error: ClusterError) -> ClusterError {
    match error {
        ClusterError::Bind { address, source } if source.kind() == std::io::ErrorKind::AddrInUse => {
            let text =
                format!("{source}; set `Builder::gossip`, or use `RateLimiter::local`, which opens no port");
            let source = std::io::Error::new(source.kind(), text);
            ClusterError::Bind { address, source }
        }
        other => other,
    }
}

/// Returns a number that differs between threads.
fn thread_index() -> usize {
    static NEXT_THREAD_INDEX: AtomicUsize = AtomicUsize::new(0);
    thread_local!(static INDEX: usize = NEXT_THREAD_INDEX.fetch_add(1, Ordering::Relaxed));
    INDEX.with(|index| *index)
}

/// Stops decisions if the gossip thread fails, because this node would otherwise admit a whole limit on its own.
async fn stop_on_failure(cluster: Arc<ClusterHandle>, is_stopped: Arc<AtomicBool>) {
    let error = cluster.failed().await;
    is_stopped.store(true, Ordering::Release);
    weir_telemetry::log::error!(%error, "the rate limiter has stopped; restart the process");
}
