//! Checks a run against the fault table of docs/reliability.md and its notes.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use super::model::{LimitModel, LimitType, PICK_END, PICK_START, PickTime, RequestUsage};
use super::run::{Reply, ReplyKind, RunResult};
use super::scenario::{
    DENIALS_PER_BAN, Event, FaultClass, HONEST_CLIENT, HitSource, MS, Rule, SECOND, Scenario, Situation, TICK,
};

/// The longest time for which a client may be denied too early. It is also the longest time that a fault's effects may persist
/// after the fault ends.
pub(super) const GRACE_PERIOD: Duration = Duration::from_secs(3);
/// The longest round trip on a local network.
const LAN_ROUND_TRIP: Duration = Duration::from_millis(1);
/// Absorbs the rounding of floating-point sums.
const EPSILON: f64 = 1e-6;

/// The first violation of each kind.
pub(super) type Violations = BTreeMap<&'static str, String>;

/// Statistics of how much a set of cluster runs differs from a single node. Use them to measure whether a special case in the
/// limiter improves accuracy.
#[derive(Default)]
pub(super) struct AccuracyStats {
    /// The sum and the maximum of each run's largest over-admission, as a fraction of the limit.
    over_admission_sum_and_max: (f64, f64),
    early_denials: u64,
    /// The hits admitted for clients that exceed their limits: by the cluster, and by a single node.
    cluster_and_reference_hits: (u64, u64),
    /// The waits of requests on healthy nodes, under rules without a queue.
    request_waits: Vec<Duration>,
    datagrams: u64,
    run_count: u32,
}

struct Checker<'a> {
    scenario: &'a Scenario,
    run: &'a RunResult,
    fault_class: FaultClass,
    /// The interval that the fault affects; empty without a fault.
    fault_interval: Range<Duration>,
    violations: Violations,
    /// The first decision that violated a guarantee but was excused because of the injected fault.
    first_excused_violation: Option<String>,
    over_admission_ratio_max: f64,
    stats: &'a mut AccuracyStats,
}

pub(super) fn check(scenario: &Scenario, run: &RunResult, stats: &mut AccuracyStats) -> Violations {
    let (row, Range { start, end }) = (
        scenario.situation.fault_class(),
        scenario.situation_interval.clone(),
    );
    let mut checker = Checker {
        scenario,
        run,
        fault_class: row,
        fault_interval: match row {
            FaultClass::NoFault => Duration::MAX..Duration::MAX,
            // The table stays full.
            FaultClass::FullTable => start..Duration::MAX,
            FaultClass::FaultyNode | FaultClass::Partition => start..end + GRACE_PERIOD,
        },
        violations: Violations::new(),
        first_excused_violation: None,
        over_admission_ratio_max: 0.0,
        stats,
    };
    let mut clients: BTreeMap<u64, Vec<Reply>> = BTreeMap::new();
    for reply in &run.replies {
        clients.entry(reply.request.client).or_default().push(*reply);
    }
    for replies in clients.values() {
        for (index, _) in scenario.per_client_rules() {
            checker.check_admitted(index, replies);
        }
        let justified = checker.check_denials(replies, run);
        checker.check_ban(replies, justified);
        checker.check_throughput(replies);
    }
    if let Some(index) = scenario.rules.iter().position(|rule| rule.is_shared_by_clients) {
        checker.check_admitted(index, &run.replies);
    }
    checker.check_findings(run);
    checker.record_stats(run);
    checker.violations
}

impl FaultClass {
    /// Returns the codes in the fault table's "Finding" column for this class.
    fn expected_findings(self) -> &'static [&'static str] {
        match self {
            Self::NoFault => &[],
            Self::FaultyNode => &[
                "burst-protection-lagging",
                "burst-protection-stalled",
                "burst-protection-takeover",
                "burst-protection-timeouts",
                "node-silent",
            ],
            Self::Partition => &[
                "burst-protection-takeover",
                "burst-protection-unreachable",
                "node-silent",
            ],
            Self::FullTable => &["table-full", "buckets-dropped"],
        }
    }
}

impl Reply {
    fn is_admitted(&self) -> bool {
        self.kind == ReplyKind::Admitted
    }
}

impl Checker<'_> {
    fn record_violation(&mut self, kind: &'static str, detail: String) {
        self.violations.entry(kind).or_insert(detail);
    }

    /// Records a difference from a single node. It is a violation unless the fault allows it.
    fn record_excusable_violation(&mut self, kind: &'static str, is_allowed: bool, detail: String) {
        if is_allowed {
            self.first_excused_violation
                .get_or_insert(format!("{kind}: {detail}"));
        } else {
            self.record_violation(kind, detail);
        }
    }

    fn overlaps_fault(&self, reply: &Reply) -> bool {
        reply.at >= self.fault_interval.start && reply.request.at < self.fault_interval.end
    }

    fn is_in_local_mode(&self, reply: &Reply) -> bool {
        self.scenario.local_mode_interval().is_some_and(|local| {
            reply.at + reply.request.duration + self.scenario.replication_delay() >= local.start
                && reply.request.at < local.end
        })
    }

    fn is_affected_by_fault(&self, reply: &Reply) -> bool {
        self.scenario.affected_nodes.contains(&reply.request.node)
    }

    fn is_from_faulty_node(&self, reply: &Reply) -> bool {
        self.fault_class == FaultClass::FaultyNode && self.is_affected_by_fault(reply)
    }

    /// Returns the usage that a decided request causes under rule `index`.
    fn usage(&self, index: usize, reply: &Reply) -> RequestUsage {
        let (scenario, rule) = (self.scenario, &self.scenario.rules[index]);
        let mut usage = reply.request.usage(rule, reply.at);
        usage.sent_at = reply.request.at;
        usage.replicated_at += scenario.replication_delay();
        let is_cut_off = self.is_from_faulty_node(reply) || self.fault_class == FaultClass::Partition;
        // A request counts as in flight until the news of its response can arrive.
        if is_cut_off && self.fault_interval.contains(&usage.replicated_at) {
            usage.replicated_at = self.fault_interval.end;
        }
        if is_cut_off
            && scenario.situation == Situation::Crash
            && reply.at <= self.fault_interval.start
            && usage.replicated_at >= self.fault_interval.start
        {
            (usage.ended_at, usage.replicated_at) =
                (usage.ended_at.min(self.fault_interval.start), Duration::MAX);
        }
        usage
    }

    /// Returns whether the fault may have prevented the node that sent `reply` from learning of the `earlier` request.
    fn is_hidden_by_fault(&self, rule: &Rule, earlier: &Reply, reply: &Reply, has_met_fault: bool) -> bool {
        // The holds of a crashed node are refunded.
        let is_unsent =
            || self.fault_interval.start <= earlier.request.usage(rule, earlier.at).counted_at + 2 * TICK;
        let is_lost = |since| {
            self.is_affected_by_fault(earlier)
                && earlier.at <= self.fault_interval.start
                && since <= reply.at
                && is_unsent()
        };
        match self.scenario.situation {
            Situation::Partition => {
                has_met_fault && self.is_affected_by_fault(earlier) != self.is_affected_by_fault(reply)
            }
            Situation::Crash => is_lost(self.fault_interval.start),
            // A node that is silent for this long counts as crashed.
            Situation::Stall
                if self.fault_interval.start + GRACE_PERIOD < self.scenario.situation_interval.end =>
            {
                is_lost(self.fault_interval.start + GRACE_PERIOD)
            }
            _ => false,
        }
    }

    /// Checks the `replies` for one key against the fault table's "Admitted" column.
    fn check_admitted(&mut self, rule_index: usize, replies: &[Reply]) {
        // The table is for gossip mode.
        let admitted = replies
            .iter()
            .filter(|reply| reply.is_admitted() && !self.is_in_local_mode(reply));
        let admitted = Vec::from_iter(admitted.map(|reply| (reply, self.usage(rule_index, reply))));
        let (rule, model) = (
            &self.scenario.rules[rule_index],
            self.scenario.limit_model(rule_index, replies[0].request.client),
        );
        let is_bucket = matches!(rule.limit.kind, LimitType::Bucket(_));
        let request_max = match rule.limit.kind {
            LimitType::Concurrency => 1,
            _ => admitted
                .iter()
                .map(|(_, usage)| usage.provisional_hits.max(usage.cost))
                .max()
                .unwrap_or(0),
        };
        let is_older = replies[0].request.at < self.fault_interval.end;
        for (index, (reply, request)) in admitted.iter().enumerate() {
            // A bucket does not make up for over-admission later, so a fault can also affect requests that follow it.
            let has_met_fault =
                self.overlaps_fault(reply) || is_bucket && is_older && reply.at >= self.fault_interval.start;
            let (earlier, size) = (&admitted[..index], model.largest_limit_size(request));
            // A response that costs more than its hold revokes no leases.
            let overruns = earlier
                .iter()
                .map(|(_, usage)| usage.cost.saturating_sub(usage.provisional_hits));
            let overruns = (overruns.sum::<u64>() as f64).min(size / 2.0);
            let excess = |model: &LimitModel, counts: &dyn Fn(&Reply) -> bool| {
                let counted = earlier.iter().filter(|(reply, _)| counts(reply));
                let used = model.min_usage(counted.map(|(_, usage)| *usage), request, request_max);
                used - model.largest_limit_size(request) - overruns - EPSILON
            };
            if excess(&model, &|_| true) <= 0.0 {
                continue;
            }
            let visible = excess(&model, &|earlier| {
                !self.is_hidden_by_fault(rule, earlier, reply, has_met_fault)
            });
            let is_permitted = visible <= 0.0
                || has_met_fault
                    && match self.fault_class {
                        FaultClass::NoFault => false,
                        FaultClass::FaultyNode => {
                            let per_node = (self.scenario.initial_node_count as u64 * request_max) as f64;
                            visible <= per_node.max(size / 4.0 * self.scenario.affected_nodes.len() as f64)
                        }
                        // Once the network has healed, a node can use the rest of the other side's limit.
                        FaultClass::Partition => {
                            reply.at >= self.scenario.situation_interval.end
                                && excess(&model.for_both_partition_sides(), &|_| true) <= 0.0
                        }
                        // The holds of an evicted key are forgotten.
                        FaultClass::FullTable => rule.hit_source != HitSource::Requests && visible <= size,
                    };
            self.over_admission_ratio_max = self.over_admission_ratio_max.max(visible / size);
            let detail = format!("{visible:.1} over {size} of rule {rule_index}: {reply:?}");
            self.record_excusable_violation("excess", is_permitted, detail);
        }
    }

    /// Returns the latest time at which a token bucket may charge the request of `reply` a second time. A double charge is
    /// possible if the request is on a faulty node, or has not been replicated yet when an arbiter changes.
    fn latest_double_charge_time(&self, index: usize, reply: &Reply) -> Option<Duration> {
        let (usage, replication) = (self.usage(index, reply), self.scenario.replication_delay());
        let fault = self
            .is_from_faulty_node(reply)
            .then_some(&self.scenario.situation_interval);
        let events = self.run.arbiter_changes.iter().chain(fault);
        let met = events
            .filter(|event| usage.replicated_at >= event.start && usage.sent_at <= event.end + replication);
        let is_bucket = matches!(self.scenario.rules[index].limit.kind, LimitType::Bucket(_));
        met.map(|event| event.end + replication)
            .max()
            .filter(|_| is_bucket)
    }

    /// Returns whether rule `index` has room for the request of `reply` even if all `others` are admitted.
    fn has_capacity<'a>(&self, index: usize, reply: &Reply, others: impl Iterator<Item = &'a Reply>) -> bool {
        let model = self.scenario.limit_model(index, reply.request.client);
        let others = others.filter(|other| !std::ptr::eq(*other, reply)).map(|other| {
            let mut usage = self.usage(index, other);
            // Under a failed-login rule, a request waits until other requests release their holds, so only their final cost
            // counts. The exception is a release that the fault delays.
            let ends_in_time = usage.replicated_at < self.fault_interval.end;
            if self.scenario.rules[index].hit_source == HitSource::Failures && ends_in_time {
                usage.provisional_hits = usage.cost;
            }
            // The hits of an evicted row can count twice.
            if self.fault_class == FaultClass::FullTable && self.overlaps_fault(reply) {
                (usage.provisional_hits, usage.cost) = (2 * usage.provisional_hits, 2 * usage.cost);
            }
            if let Some(end) = self.latest_double_charge_time(index, other) {
                (usage.provisional_hits, usage.cost) = (2 * usage.provisional_hits, 2 * usage.cost);
                (usage.decided_at, usage.ended_at) = (usage.decided_at.max(end), usage.ended_at.max(end));
            }
            usage
        });
        let request = self.usage(index, reply);
        model.max_usage(others, &request) <= model.smallest_limit_size(&request) + EPSILON
    }

    /// Checks the `replies` to one client against the fault table's "Early denials" column. Returns the number of denials
    /// that were not early.
    fn check_denials(&mut self, replies: &[Reply], run: &RunResult) -> usize {
        let mut first = None;
        let mut justified = 0;
        for reply in replies {
            let ReplyKind::Denied(denier) = reply.kind else {
                continue;
            };
            let abandoned = run
                .abandoned
                .iter()
                .filter(|other| other.request.client == reply.request.client);
            let mut own_rules = self.scenario.per_client_rules();
            let admitted = run.replies.iter().filter(|other| other.is_admitted());
            if !own_rules
                .all(|(index, _)| self.has_capacity(index, reply, replies.iter().chain(abandoned.clone())))
                || self.scenario.rules[denier].is_shared_by_clients
                    && !self.has_capacity(denier, reply, admitted)
            {
                justified += 1;
                continue;
            }
            self.stats.early_denials += 1;
            let is_permitted = self.fault_class != FaultClass::FullTable
                && (self.is_from_faulty_node(reply)
                    || reply.request.at <= *first.get_or_insert(reply.at) + GRACE_PERIOD);
            self.record_excusable_violation(
                "early denial",
                self.overlaps_fault(reply) && is_permitted,
                format!("{reply:?}"),
            );
        }
        justified
    }

    /// Checks that a ban follows the client's own excess, applies on all nodes, and ends on time.
    fn check_ban(&mut self, replies: &[Reply], justified_denials: usize) {
        let Some(lasts) = self.scenario.rules[0].ban_duration else {
            return;
        };
        let denials = replies.iter().filter(|reply| reply.kind == ReplyKind::Denied(0));
        let (denials, replication) = (Vec::from_iter(denials), self.scenario.replication_delay());
        let is_innocent = justified_denials < DENIALS_PER_BAN || replies[0].request.client == HONEST_CLIENT;
        if let Some(ban) = replies
            .iter()
            .find(|reply| is_innocent && reply.kind == ReplyKind::Banned)
        {
            self.record_violation("ban without excess", format!("{ban:?}"));
        }
        // A denial during a fault may be early, and one for holds is no excess, so neither needs to count.
        let counted = Vec::from_iter(denials.iter().filter(|denial| {
            (self.fault_class == FaultClass::FullTable || !self.overlaps_fault(denial))
                && !self.is_in_local_mode(denial)
                && self.scenario.rules[0].hit_source == HitSource::Requests
        }));
        // Nodes that deny requests at the same time do not yet know of each other's denials, so the ban can start late.
        let earliest = denials.get(DENIALS_PER_BAN - 1);
        let latest = counted.get(DENIALS_PER_BAN - 1).and_then(|_| {
            let known_at = counted[DENIALS_PER_BAN - 2].at + replication;
            counted.iter().find(|denial| denial.at >= known_at)
        });
        for reply in replies {
            let is_in_ban =
                |denial: &&Reply| denial.at <= reply.at && reply.request.at <= denial.at + lasts + MS;
            if reply.kind == ReplyKind::Banned && !denials.iter().skip(DENIALS_PER_BAN - 1).any(is_in_ban) {
                self.record_violation("early ban", format!("{reply:?}"));
            }
            if let Some((earliest, latest)) = earliest.zip(latest)
                && reply.is_admitted()
                && !self.is_in_local_mode(reply)
                && reply.request.at >= latest.at + replication
                && reply.at + MS < earliest.at + lasts
            {
                let is_delayed =
                    reply.at >= self.fault_interval.start && earliest.at < self.fault_interval.end;
                let has_ended =
                    reply.request.at >= self.fault_interval.end && latest.at >= self.fault_interval.end;
                self.record_excusable_violation(
                    "missed ban",
                    is_delayed && !has_ended && self.fault_class != FaultClass::FullTable,
                    format!("{reply:?}"),
                );
            }
        }
    }

    /// Checks that on a local network without a fault, a client gets 90% of the hits that a single node would admit.
    fn check_throughput(&mut self, replies: &[Reply]) {
        let (scenario, client) = (self.scenario, replies[0].request.client);
        if replies.iter().all(Reply::is_admitted) {
            return;
        }
        let (event, queue) = (
            scenario.limit_model(0, client).reset_or_change_interval(),
            scenario.rules[0].queue_wait,
        );
        // A node may deny a request because a reset or a change has not reached it yet.
        let is_offered = |reply: &&Reply| match (reply.kind, &event) {
            (ReplyKind::Banned, _) => false,
            (ReplyKind::Denied(_), Some(event)) => reply.at < event.start || reply.request.at >= event.end,
            _ => true,
        };
        let is_slots = scenario
            .per_client_rules()
            .all(|(_, rule)| rule.limit.kind == LimitType::Concurrency);
        let hits = |reply: &Reply| {
            if is_slots {
                1
            } else {
                u64::from(reply.request.hits)
            }
        };
        let on_one_node = |time: fn(&Reply) -> Duration, wait: Duration, moment: PickTime| {
            let mut offered = Vec::from_iter(replies.iter().filter(is_offered));
            offered.sort_by_key(|reply| time(reply));
            let mut one_node =
                scenario.reference_limiter(client, wait.saturating_sub(scenario.replication_delay()), moment);
            let admitted = offered.into_iter().filter(|reply| {
                let under = |index: usize, at| {
                    let rule = &scenario.rules[index];
                    let mut usage = reply.request.usage(rule, at);
                    // Releasing a hold refunds nothing if the bucket has already refilled the held tokens.
                    if matches!(rule.limit.kind, LimitType::Bucket(_)) && rule.limit.period <= SECOND {
                        usage.cost = usage.cost.max(usage.provisional_hits);
                    }
                    usage
                };
                one_node.admit(time(reply), under).is_some()
            });
            admitted.map(hits).sum::<u64>()
        };
        // Without a queue, the single node decides each request when it arrives, or when the cluster does.
        let expected = |moment| {
            let on_arrival = on_one_node(|reply| reply.request.at, queue.unwrap_or_default(), moment);
            queue.map_or_else(
                || on_arrival.min(on_one_node(|reply| reply.at, Duration::ZERO, moment)),
                |_| on_arrival,
            )
        };
        let expected = event
            .as_ref()
            .map_or(u64::MAX, |_| expected(PICK_START))
            .min(expected(PICK_END));
        let got: u64 = replies.iter().filter(|reply| reply.is_admitted()).map(hits).sum();
        self.stats.cluster_and_reference_hits = (
            self.stats.cluster_and_reference_hits.0 + got.min(expected),
            self.stats.cluster_and_reference_hits.1 + expected,
        );
        // Only whole requests are admitted.
        let rounding = replies.iter().map(hits).max().unwrap_or(1) - 1;
        let is_charged_again = |reply: &&Reply| {
            reply.is_admitted()
                && scenario
                    .per_client_rules()
                    .any(|(index, _)| self.latest_double_charge_time(index, reply).is_some())
        };
        let lost: u64 = replies.iter().filter(is_charged_again).map(hits).sum();
        if self.fault_class == FaultClass::NoFault
            && scenario.round_trip <= LAN_ROUND_TRIP
            && got + rounding + lost < expected * 9 / 10
        {
            self.record_violation(
                "shortfall",
                format!("client {client} got {got} hits, and {expected} on one node"),
            );
        }
    }

    /// Checks the run against the fault table's "Finding" column.
    fn check_findings(&mut self, run: &RunResult) {
        let has_restarts = self
            .scenario
            .events
            .iter()
            .any(|(_, event)| matches!(event, Event::RollingRestart { .. }));
        let takeover = (!run.arbiter_changes.is_empty() && !has_restarts).then(|| "a takeover".to_owned());
        match (self.fault_class, self.first_excused_violation.take().or(takeover)) {
            (FaultClass::NoFault, _) if run.finding_codes.is_empty() => {}
            (FaultClass::NoFault, _) => {
                self.record_violation("false alarm", format!("{:?}", run.finding_codes));
            }
            (row, Some(cause))
                if !row
                    .expected_findings()
                    .iter()
                    .any(|code| run.finding_codes.contains(code)) =>
            {
                self.record_violation("unreported", format!("{cause}, with {:?}", run.finding_codes));
            }
            _ => {}
        }
    }

    fn record_stats(&mut self, run: &RunResult) {
        let rule = &self.scenario.rules[0];
        let can_queue = rule.queue_wait.is_some() || rule.hit_source == HitSource::Failures;
        let prompt = run
            .replies
            .iter()
            .filter(|reply| !can_queue && !self.is_from_faulty_node(reply));
        let waits = Vec::from_iter(prompt.map(|reply| reply.at - reply.request.at));
        let stats = &mut *self.stats;
        stats.request_waits.extend(waits);
        stats.over_admission_sum_and_max = (
            stats.over_admission_sum_and_max.0 + self.over_admission_ratio_max,
            stats
                .over_admission_sum_and_max
                .1
                .max(self.over_admission_ratio_max),
        );
        (stats.datagrams, stats.run_count) = (stats.datagrams + run.datagram_count, stats.run_count + 1);
    }
}

impl fmt::Display for AccuracyStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mut waits, runs) = (self.request_waits.clone(), f64::from(self.run_count));
        waits.sort_unstable();
        let mean = waits.iter().sum::<Duration>().div_f64(waits.len().max(1) as f64);
        write!(
            f,
            "excess {:.1}% (worst {:.0}%), throughput {:.1}%, {:.2} early denials, wait {:.1} ms (p99 {} ms), {:.0} datagrams",
            100.0 * self.over_admission_sum_and_max.0 / runs,
            100.0 * self.over_admission_sum_and_max.1,
            100.0 * self.cluster_and_reference_hits.0 as f64 / self.cluster_and_reference_hits.1 as f64,
            self.early_denials as f64 / runs,
            1_000.0 * mean.as_secs_f64(),
            waits.get(waits.len() * 99 / 100).map_or(0, Duration::as_millis),
            self.datagrams as f64 / runs,
        )
    }
}
