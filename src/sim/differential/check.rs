//! Compares the answers of a cluster with those of one node, within the bounds that each fault permits.
//!
//! The excess is computed from the admitted requests and the text of the rules alone.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use weir_core::limit::{CountBy, LimitKind, Rule, WindowLimit, WindowState};

use super::run::{Answer, Run};
use super::scenario::{Fault, MS, Role, SECOND, Scenario};
use crate::cpu::{DEAD_AFTER, QUOTA_PERIOD};

/// Limits are exact again this long after a fault.
const RECOVERY: Duration = Duration::from_secs(2);
/// A node sends its counts within a tick.
const UNSENT_FOR: Duration = Duration::from_millis(110);
/// The shortest wait for an arbiter.
pub(super) const LEASE_WAIT: Duration = Duration::from_millis(600);
/// A node that has recovered takes its keys back, which delays the requests that wait.
const HANDOVER: Duration = Duration::from_millis(200);
/// A queue catches up on this much of its rate after a delay.
const CATCH_UP: Duration = Duration::from_millis(50);

/// The first difference of each kind.
pub(super) type Findings = BTreeMap<&'static str, String>;

struct Checker<'s> {
    scenario: &'s Scenario,
    /// When a node of the cluster changed its arbiters or its rules.
    changes: &'s [Duration],
    /// One node bans the heavy client, and the shared limit is sized accordingly. In a cluster, round trips can spread its
    /// requests so that they stay within its limits, and fill a shared window.
    is_heavy_banned: bool,
    findings: Findings,
}

pub(super) fn compare(scenario: &Scenario, single: &Run, cluster: &Run) -> Findings {
    let mut checker = Checker {
        scenario,
        changes: &cluster.changes,
        is_heavy_banned: single.answers.iter().any(|answer| {
            answer.request.role == Role::Heavy && answer.denier.is_some_and(|state| state.is_ban())
        }),
        findings: Findings::new(),
    };
    for (run, is_cluster) in [(single, false), (cluster, true)] {
        checker.check_excess(run, is_cluster);
        checker.check_innocents(run, is_cluster);
    }
    checker.check_throughput(single, cluster);
    checker.check_waits(cluster);
    checker.findings
}

impl Checker<'_> {
    fn report(&mut self, kind: &'static str, detail: String) {
        self.findings.entry(kind).or_insert(detail);
    }

    /// Returns the fault that can have affected `answer`.
    fn fault_of(&self, answer: &Answer) -> Fault {
        let Scenario { fault, during, .. } = self.scenario;
        let has_ended = answer.request.at >= during.end + RECOVERY && *fault != Fault::FullTable;
        if answer.at < during.start || has_ended {
            Fault::None
        } else {
            *fault
        }
    }

    /// Returns whether the arbiters or the rules changed during `span`, or while a message about it was in transit. A stalled
    /// arbiter has no messages in transit when it is replaced. Once it is declared dead, keys can move between running arbiters.
    fn meets_change(&self, span: RangeInclusive<Duration>) -> bool {
        let Scenario {
            fault,
            during,
            round_trip,
            ..
        } = self.scenario;
        self.changes.iter().any(|at| {
            let is_throttled =
                matches!(fault, Fault::SlowNode | Fault::SlowCluster) && *at < during.end + RECOVERY;
            let transit = *round_trip
                + 2 * MS
                + if is_throttled {
                    QUOTA_PERIOD
                } else {
                    Duration::ZERO
                };
            let is_stalled = *fault == Fault::Stall && during.contains(at) && *at < during.start + DEAD_AFTER;
            !is_stalled && (*span.start() - transit..=*span.end() + transit).contains(at)
        })
    }

    fn is_late_on_slow_node(&self, answer: &Answer) -> bool {
        answer.request.node == self.scenario.faulty_node && answer.at >= answer.request.at + LEASE_WAIT
    }

    /// Returns whether a stalled node has denied a request that it could not read before it resumed.
    fn is_denied_after_stall(&self, answer: &Answer) -> bool {
        let (scenario, request) = (self.scenario, answer.request);
        let is_unread = request.node == scenario.faulty_node && scenario.during.contains(&request.at);
        scenario.fault == Fault::Stall && is_unread && !answer.is_admitted()
    }

    /// Returns whether a bucket can have counted tokens of `client` twice, or missed their refund.
    fn may_have_lost_tokens(&self, run: &Run, client: u64) -> bool {
        let has_holds = self
            .scenario
            .rules
            .iter()
            .any(|rule| rule.options.hits.is_known_later());
        let is_in_transit = |answer: &Answer| {
            let held = if has_holds {
                answer.request.lasts
            } else {
                Duration::ZERO
            };
            answer.request.client == client
                && !self.is_denied_after_stall(answer)
                && self.meets_change(answer.request.at..=answer.at + held)
        };
        self.scenario.has(is_bucket) && run.answers.iter().any(is_in_transit)
    }

    fn check_excess(&mut self, run: &Run, is_cluster: bool) {
        for (place, rule) in self.scenario.rules.iter().enumerate() {
            let counts = |answer: &&Answer| {
                let is_free = rule.options.hits.is_known_later() && !answer.request.fails;
                answer.is_admitted() && answer.request.role.is_under(rule) && !is_free
            };
            let key = |answer: &Answer| (rule.count_by != CountBy::All).then_some(answer.request.client);
            for (client, admitted) in grouped(run.answers.iter().filter(counts), key) {
                let Some((excess, size)) = self.excess(place, rule, &admitted) else {
                    continue;
                };
                let permitted = if is_cluster {
                    let is_in_transit = |answer: &&&Answer| {
                        is_bucket(rule.windows[0].kind()) && self.meets_change(answer.at..=answer.at)
                    };
                    let in_transit = hits(admitted.iter().filter(is_in_transit).copied());
                    self.permitted_excess(rule, size, &admitted)
                        .saturating_add(in_transit.min(size))
                } else {
                    0
                };
                let times = admitted
                    .iter()
                    .map(|answer| (answer.request.node, answer.request.at, answer.at));
                let (role, times) = (admitted[0].request.role, Vec::from_iter(times.take(24)));
                let detail = format!(
                    "{excess} over {size}, {permitted} permitted, for {role:?} {client:?}: {times:.3?}"
                );
                if excess > permitted {
                    self.report(
                        if is_cluster {
                            "excess"
                        } else {
                            "excess on one node"
                        },
                        detail,
                    );
                } else if !run.is_reported {
                    self.report("unreported excess", detail);
                }
            }
        }
    }

    /// Returns by how much the `admitted` requests of one key exceed `rule`, and the size of its limit.
    fn excess(&self, place: usize, rule: &Rule, admitted: &[&Answer]) -> Option<(u64, u64)> {
        let limit = rule.windows[0];
        let (peak, size) = match limit.kind() {
            LimitKind::Bucket { burst } => {
                let is_queued = rule.windows.iter().any(|limit| limit.kind() == LimitKind::Queue);
                let slack = self.scenario.round_trip + if is_queued { CATCH_UP } else { MS };
                (deepest_level(limit, admitted, slack), burst)
            }
            LimitKind::Concurrency => (most_in_flight(admitted), limit.limit.hits()),
            _ => (fullest_window(place, admitted), limit.limit.hits()),
        };
        (peak > size).then(|| (peak - size, size))
    }

    /// The fault table of docs/reliability.md.
    fn permitted_excess(&self, rule: &Rule, size: u64, admitted: &[&Answer]) -> u64 {
        let Scenario {
            nodes,
            during,
            faulty_node,
            ..
        } = self.scenario;
        let fault = admitted.iter().map(|answer| self.fault_of(answer)).max();
        let cost = admitted.iter().map(|answer| u64::from(answer.request.cost)).max();
        match fault.unwrap_or(Fault::None) {
            // Bucket levels and holds are companion rows, which are evicted without a trace.
            Fault::FullTable
                if rule.options.hits.is_known_later()
                    || rule.windows[0].kind() != LimitKind::Concurrency && !rule.windows[0].is_window() =>
            {
                u64::MAX
            }
            // A node can evict its count of a new key before the tick that sends it.
            Fault::FullTable if rule.windows[0].is_window() => {
                let in_crowd = admitted
                    .iter()
                    .copied()
                    .filter(|answer| during.contains(&answer.at));
                let by_node = grouped(in_crowd, |answer| answer.request.node);
                hits(by_node.into_values().map(|answers| answers[0])).min(size / 2)
            }
            Fault::None
            | Fault::Rewrite
            | Fault::LowerRate
            | Fault::FullTable
            | Fault::Join
            | Fault::Leave => 0,
            Fault::Stall if during.start + DEAD_AFTER < during.end => size,
            Fault::Stall => {
                let unsent = during.start - UNSENT_FOR..during.start;
                let is_unsent =
                    |answer: &&&Answer| answer.request.node == *faulty_node && unsent.contains(&answer.at);
                hits(admitted.iter().filter(is_unsent).copied())
            }
            Fault::SlowNode => {
                // Without an implicit lease, the slow node admits a key's first request after a timeout.
                let is_late = |answer: &&&Answer| self.is_late_on_slow_node(answer);
                let on_slow_node = admitted
                    .iter()
                    .filter(|answer| answer.request.node == *faulty_node);
                // Each window has a first request, and so has each period without requests in flight.
                let candidates = if is_bucket(rule.windows[0].kind()) {
                    1
                } else {
                    usize::MAX
                };
                let late = on_slow_node.take(candidates).filter(is_late);
                let first = late
                    .map(|answer| u64::from(answer.request.cost))
                    .max()
                    .unwrap_or(0);
                // Until it reports its condition, it is like a node that stalls.
                let replaced_at = self.changes.iter().find(|at| **at >= during.start);
                let onset = during.start - UNSENT_FOR..*replaced_at.unwrap_or(&during.start);
                // A request keeps its tokens while it waits for the next limit.
                let has_taken = |answer: &&&Answer| {
                    let may_hold = is_bucket(rule.windows[0].kind()) && onset.contains(&answer.request.at);
                    answer.request.node == *faulty_node && (may_hold || onset.contains(&answer.at))
                };
                first + hits(admitted.iter().filter(has_taken).copied())
            }
            Fault::SlowCluster => (size / 4).max(*nodes as u64 * cost.unwrap_or(1)),
        }
    }

    /// Clients within their own limits, and those that wait for `Retry-After`, are not denied.
    fn check_innocents(&mut self, run: &Run, is_cluster: bool) {
        for answer in &run.answers {
            let Some(denier) = answer.denier else { continue };
            let is_shared = self.scenario.rules[denier.rule].count_by == CountBy::All;
            let has_holds = self.scenario.rules[denier.rule].options.hits.is_known_later();
            let is_excused = match self.fault_of(answer) {
                // A new ledger can miss the refunds that a slow arbiter has received.
                Fault::Stall | Fault::SlowNode if is_cluster && has_holds && denier.is_bucket() => true,
                Fault::FullTable | Fault::SlowCluster => is_cluster,
                // A slow node drops grants, whose tokens are then lost.
                Fault::SlowNode if is_cluster && denier.is_bucket() && self.is_late_on_slow_node(answer) => {
                    true
                }
                // Delayed requests arrive together, and a slow node's lease stays unused.
                Fault::Stall | Fault::SlowNode => is_cluster && (is_shared || answer.is_retry),
                // A lower rate outdates `Retry-After`.
                _ => answer.is_retry && self.scenario.fault == Fault::LowerRate,
            };
            let kind = match answer.request.role {
                _ if is_excused => continue,
                Role::Innocent | Role::Crowd => "false denial",
                Role::Polite if answer.is_retry && !(is_cluster && self.has_overtaken_count(run, answer)) => {
                    "denial after Retry-After"
                }
                _ => continue,
            };
            if is_cluster && denier.is_bucket() && self.may_have_lost_tokens(run, answer.request.client) {
                continue;
            }
            if is_cluster && is_shared && self.is_heavy_banned && is_window_full(run, answer, denier) {
                continue;
            }
            let (request, at, rule) = (answer.request, answer.at, denier.rule);
            self.report(
                kind,
                format!("{request:?} at {at:?} by rule {rule}, cluster: {is_cluster}"),
            );
        }
    }

    /// Returns whether the request before `retry` was denied while the count of the one before that was still in transit, or
    /// unread in the socket of an overloaded node, or dropped by that socket.
    fn has_overtaken_count(&self, run: &Run, retry: &Answer) -> bool {
        let own = run
            .answers
            .iter()
            .filter(|answer| answer.request.client == retry.request.client);
        let mut earlier = own.rev().filter(|answer| answer.at < retry.request.at);
        let Some((denied, last)) = earlier.next().zip(earlier.next()) else {
            return false;
        };
        let has_backlog = match self.fault_of(denied) {
            Fault::SlowNode => denied.request.node == self.scenario.faulty_node,
            fault => fault == Fault::SlowCluster,
        };
        let arrives_at = last.at + self.scenario.round_trip / 2;
        let is_unread = denied.at < arrives_at + if has_backlog { LEASE_WAIT } else { MS };
        let in_transit = last.request.at..=arrives_at + MS;
        let is_dropped = has_backlog && run.drops.iter().any(|at| in_transit.contains(at));
        last.is_admitted() && (is_unread || is_dropped)
    }

    /// Clients over their limits still get them.
    fn check_throughput(&mut self, single: &Run, cluster: &Run) {
        let client = |answer: &Answer| answer.request.client;
        let expected = grouped(
            single.answers.iter().filter(|answer| answer.is_admitted()),
            client,
        );
        let has_ban = self.scenario.has(|kind| matches!(kind, LimitKind::Ban { .. }));
        for (client, answers) in grouped(cluster.answers.iter(), client) {
            let request = answers[0].request;
            let on_one_node = expected.get(&client).map_or(0, Vec::len) as u64;
            let whole = on_one_node.min(self.scenario.allowance(request.cost));
            let fault = answers.iter().map(|answer| self.fault_of(answer)).max();
            let least = match (request.role, fault.unwrap_or(Fault::None)) {
                // A ban can overtake requests that wait.
                (_, Fault::FullTable) => 0,
                _ if has_ban => 0,
                (Role::Burst, Fault::SlowCluster) => whole.min(1),
                (Role::Burst, Fault::SlowNode) => {
                    // The slow node may never read the lease for its requests.
                    let is_on_slow_node =
                        |answer: &&&Answer| answer.request.node == self.scenario.faulty_node;
                    let unread = answers.iter().filter(is_on_slow_node).count() as u64;
                    (whole / 2).min(whole.saturating_sub(unread)).max(whole.min(1))
                }
                (Role::Burst, Fault::Stall | Fault::Leave) => whole.saturating_sub(self.implicit_slots()),
                (Role::Burst, _) => whole,
                (Role::Heavy, Fault::None | Fault::Rewrite | Fault::LowerRate) => {
                    self.least_under_overload(on_one_node, request.lasts)
                }
                _ => 0,
            };
            let admitted = answers.iter().filter(|answer| answer.is_admitted()).count() as u64;
            if admitted < least && !self.may_have_lost_tokens(cluster, client) {
                self.report(
                    "shortfall",
                    format!("{admitted} admitted, {on_one_node} on one node: {request:?}"),
                );
            }
        }
    }

    /// Returns the fewest admitted requests of a heavy client: half of those on one node, or fewer if its slots are idle for longer
    /// than an exchange `lasts`. A slot is idle for one round trip per rule, and half of one more covers the start of the run.
    fn least_under_overload(&self, on_one_node: u64, lasts: Duration) -> u64 {
        let stages = u32::try_from(self.scenario.rules.len()).unwrap();
        let idle = self.scenario.round_trip * (2 * stages + 1) / 2;
        let has_slots = self.scenario.has(|kind| kind == LimitKind::Concurrency);
        let cycle = lasts + if has_slots { idle.max(lasts) } else { lasts };
        u64::try_from(u128::from(on_one_node) * lasts.as_micros() / cycle.as_micros()).unwrap()
    }

    /// Returns the slots of a client that each node holds without asking. They stay taken while it stalls.
    fn implicit_slots(&self) -> u64 {
        let own = self
            .scenario
            .rules
            .iter()
            .filter(|rule| rule.count_by != CountBy::All);
        let slots = own
            .flat_map(|rule| &rule.windows)
            .filter(|limit| limit.kind() == LimitKind::Concurrency);
        let sizes = slots.map(|limit| limit.limit.hits());
        sizes
            .min()
            .map_or(0, |size| (size / (2 * self.scenario.nodes as u64)).max(1))
    }

    fn check_waits(&mut self, cluster: &Run) {
        let Scenario {
            rules,
            round_trip,
            during,
            faulty_node,
            arbiter_stall,
            ..
        } = self.scenario;
        if rules.iter().any(|rule| rule.options.hits.is_known_later()) {
            // Requests wait for the responses to others.
            return;
        }
        let limits = rules.iter().flat_map(|rule| &rule.windows);
        let queues = limits.filter(|limit| limit.kind() == LimitKind::Queue);
        let queued: Duration = queues.map(|queue| queue.period.nominal() + 4 * *round_trip).sum();
        let stages = u32::try_from(rules.len()).unwrap();
        let healthy = queued + stages * (6 * *round_trip + 30 * MS);
        let timeouts = stages * 3 * (200 * MS + 3 * *round_trip);
        for answer in &cluster.answers {
            let (request, waited) = (answer.request, answer.at - answer.request.at);
            let longest = match self.fault_of(answer) {
                _ if request.node == 0
                    && arbiter_stall.start <= answer.at
                    && request.at < arbiter_stall.end =>
                {
                    continue;
                }
                Fault::None if self.scenario.fault == Fault::None => healthy,
                // The nodes of a cluster recover one after the other.
                Fault::None if self.meets_change(request.at..=answer.at) => healthy + timeouts,
                // A lease can be held for a request that waits for another limit on a recovering node.
                Fault::None if self.scenario.fault == Fault::SlowCluster && stages > 1 => {
                    healthy + LEASE_WAIT
                }
                Fault::None | Fault::Rewrite | Fault::LowerRate => healthy + HANDOVER,
                Fault::Stall | Fault::SlowNode if request.node == *faulty_node => continue,
                // A second slow node that stalls costs the wait of a stall.
                Fault::SlowNode if request.at >= during.start + SECOND && !self.scenario.is_arbiter_slow => {
                    healthy.max(300 * MS + *round_trip) + queued
                }
                // This node and the next arbiter can each find two silent nodes in turn.
                Fault::Stall if during.start < arbiter_stall.end => healthy + timeouts * 4 / 3,
                Fault::Stall | Fault::SlowNode | Fault::FullTable | Fault::Join | Fault::Leave => {
                    healthy + timeouts
                }
                Fault::SlowCluster => healthy + stages * 4 * SECOND,
            };
            if waited > longest {
                self.report(
                    "long wait",
                    format!("{waited:?}, {longest:?} permitted: {request:?}"),
                );
            }
        }
    }
}

fn is_bucket(kind: LimitKind) -> bool {
    matches!(kind, LimitKind::Bucket { .. })
}

fn grouped<'a, K: Ord>(
    answers: impl Iterator<Item = &'a Answer>,
    key: impl Fn(&Answer) -> K,
) -> BTreeMap<K, Vec<&'a Answer>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    answers.for_each(|answer| groups.entry(key(answer)).or_default().push(answer));
    groups
}

fn hits<'a>(answers: impl Iterator<Item = &'a Answer>) -> u64 {
    answers.map(|answer| u64::from(answer.request.cost)).sum()
}

fn fullest_window(place: usize, admitted: &[&Answer]) -> u64 {
    let window = |answer: &Answer| {
        let state = answer.states.iter().find(|state| state.rule == place);
        state.map(|state| state.window)
    };
    let windows = grouped(admitted.iter().copied(), window).into_values();
    windows
        .map(|answers| hits(answers.into_iter()))
        .max()
        .unwrap_or(0)
}

/// Returns whether the admitted requests leave no room for the `denied` one in the window of a shared limit.
fn is_window_full(run: &Run, denied: &Answer, denier: WindowState) -> bool {
    let is_same = |state: &WindowState| (state.rule, state.window) == (denier.rule, denier.window);
    let is_counted = |answer: &&Answer| answer.is_admitted() && answer.states.iter().any(is_same);
    denier.is_window() && hits(run.answers.iter().filter(is_counted).chain([denied])) > denier.limit
}

fn most_in_flight(admitted: &[&Answer]) -> u64 {
    let at_start_of = |one: &&Answer| {
        let is_running = |other: &&&Answer| (other.at..other.at + other.request.lasts).contains(&one.at);
        admitted.iter().filter(is_running).count() as u64
    };
    admitted.iter().map(at_start_of).max().unwrap_or(0)
}

/// Returns the most tokens that the requests of any interval took beyond its refill. A request takes its tokens at some time
/// between its arrival and its answer.
fn deepest_level(bucket: WindowLimit, admitted: &[&Answer], slack: Duration) -> u64 {
    let (rate, period) = (
        u128::from(bucket.limit.hits()),
        bucket.period.nominal().as_micros(),
    );
    let mut deepest = 0;
    for from in admitted.iter().map(|answer| answer.request.at) {
        let mut taken = 0_u64;
        for answer in admitted.iter().filter(|answer| answer.request.at >= from) {
            taken += u64::from(answer.request.cost);
            let refill = (answer.at - from + slack).as_micros() * rate / period;
            deepest = deepest.max(taken.saturating_sub(u64::try_from(refill).unwrap()));
        }
    }
    deepest
}
