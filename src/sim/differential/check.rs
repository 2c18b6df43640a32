//! Checks a run against the fault table of docs/reliability.md and its notes.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use super::model::{FIRST, Kind, LAST, Model, Moment, Use};
use super::run::{Answer, Run, Verdict};
use super::scenario::{Counting, DENIALS_PER_BAN, MS, Row, Rule, SECOND, Scenario, Situation, TICK};

/// The longest that a client is denied early, and that the effects of a fault outlast it.
const GRACE: Duration = Duration::from_secs(3);
/// The longest round trip on a local network.
const LOCAL: Duration = Duration::from_millis(1);
/// Absorbs the rounding of floating-point sums.
const EPSILON: f64 = 1e-6;

/// The first violation of each kind.
pub(super) type Violations = BTreeMap<&'static str, String>;

/// The distance of some runs from a single node. The gain of a special case is a difference in these figures.
#[derive(Default)]
pub(super) struct Figures {
    /// The largest excess of each run as a part of the limit: their sum, and their maximum.
    excess: (f64, f64),
    early_denials: u64,
    /// The hits of clients over their limits: in the cluster, and on one node.
    hits: (u64, u64),
    /// On nodes without a fault, under rules without a queue.
    waits: Vec<Duration>,
    datagrams: u64,
    runs: u32,
}

struct Checker<'a> {
    scenario: &'a Scenario,
    run: &'a Run,
    row: Row,
    /// Empty without a fault.
    fault: Range<Duration>,
    violations: Violations,
    /// The first decision that the first row would not permit.
    deviation: Option<String>,
    excess: f64,
    figures: &'a mut Figures,
}

pub(super) fn check(scenario: &Scenario, run: &Run, figures: &mut Figures) -> Violations {
    let (row, Range { start, end }) = (scenario.situation.row(), scenario.during.clone());
    let mut checker = Checker {
        scenario,
        run,
        row,
        fault: match row {
            Row::NoFault => Duration::MAX..Duration::MAX,
            // The table stays full.
            Row::FullTable => start..Duration::MAX,
            Row::FaultyNode | Row::Partition => start..end + GRACE,
        },
        violations: Violations::new(),
        deviation: None,
        excess: 0.0,
        figures,
    };
    let mut clients: BTreeMap<u64, Vec<Answer>> = BTreeMap::new();
    for answer in &run.answers {
        clients.entry(answer.request.client).or_default().push(*answer);
    }
    for answers in clients.values() {
        for (place, _) in scenario.own_rules() {
            checker.check_admitted(place, answers);
        }
        checker.check_denials(answers, run);
        checker.check_ban(answers);
        checker.check_throughput(answers);
    }
    if let Some(place) = scenario.rules.iter().position(|rule| rule.is_shared) {
        checker.check_admitted(place, &run.answers);
    }
    checker.check_findings(run);
    checker.record(run);
    checker.violations
}

impl Row {
    /// The column "Finding".
    fn findings(self) -> &'static [&'static str] {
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

impl Answer {
    fn is_admitted(&self) -> bool {
        self.verdict == Verdict::Admitted
    }
}

impl Checker<'_> {
    fn violate(&mut self, kind: &'static str, detail: String) {
        self.violations.entry(kind).or_insert(detail);
    }

    /// Records a difference from one node, which is a violation unless a fault `permits` it.
    fn deviate(&mut self, kind: &'static str, permits: bool, detail: String) {
        if permits {
            self.deviation.get_or_insert(format!("{kind}: {detail}"));
        } else {
            self.violate(kind, detail);
        }
    }

    fn meets_fault(&self, answer: &Answer) -> bool {
        answer.at >= self.fault.start && answer.request.at < self.fault.end
    }

    fn is_affected(&self, answer: &Answer) -> bool {
        self.scenario.affected.contains(&answer.request.node)
    }

    fn is_faulty(&self, answer: &Answer) -> bool {
        self.row == Row::FaultyNode && self.is_affected(answer)
    }

    /// Returns the use of the rule at `place` by an answered request.
    fn usage(&self, place: usize, answer: &Answer) -> Use {
        let (scenario, rule) = (self.scenario, &self.scenario.rules[place]);
        let mut usage = answer.request.under(rule, answer.at);
        usage.sent = answer.request.at;
        usage.settled += scenario.replication();
        let is_cut_off = self.is_faulty(answer) || self.row == Row::Partition;
        // A request counts as in flight until the news of its response can arrive.
        if is_cut_off && self.fault.contains(&usage.settled) {
            usage.settled = self.fault.end;
        }
        if is_cut_off && scenario.situation == Situation::Crash && usage.settled >= self.fault.start {
            (usage.ended, usage.settled) = (usage.ended.min(self.fault.start), Duration::MAX);
        }
        usage
    }

    /// Returns whether the fault can have hidden the `earlier` request from the node of `answer`.
    fn is_hidden(&self, rule: &Rule, earlier: &Answer, answer: &Answer, has_met_fault: bool) -> bool {
        // The holds of a crashed node are refunded.
        let is_unsent = || self.fault.start <= earlier.request.under(rule, earlier.at).counted + 2 * TICK;
        let is_lost = |since| {
            self.is_affected(earlier) && earlier.at <= self.fault.start && since <= answer.at && is_unsent()
        };
        match self.scenario.situation {
            Situation::Partition => has_met_fault && self.is_affected(earlier) != self.is_affected(answer),
            Situation::Crash => is_lost(self.fault.start),
            // A node that is silent for this long counts as crashed.
            Situation::Stall if self.fault.start + GRACE < self.scenario.during.end => {
                is_lost(self.fault.start + GRACE)
            }
            _ => false,
        }
    }

    /// The column "Admitted", for the `answers` of one key.
    fn check_admitted(&mut self, place: usize, answers: &[Answer]) {
        let admitted = answers.iter().filter(|answer| answer.is_admitted());
        let admitted = Vec::from_iter(admitted.map(|answer| (answer, self.usage(place, answer))));
        let (rule, model) = (
            &self.scenario.rules[place],
            self.scenario.model(place, answers[0].request.client),
        );
        let is_bucket = matches!(rule.limit.kind, Kind::Bucket(_));
        let request_max = match rule.limit.kind {
            Kind::Slots => 1,
            _ => admitted
                .iter()
                .map(|(_, usage)| usage.hold.max(usage.cost))
                .max()
                .unwrap_or(0),
        };
        let is_older = answers[0].request.at < self.fault.end;
        for (index, (answer, request)) in admitted.iter().enumerate() {
            // A bucket does not repay an excess.
            let has_met_fault =
                self.meets_fault(answer) || is_bucket && is_older && answer.at >= self.fault.start;
            let (earlier, size) = (&admitted[..index], model.largest_size(request));
            // A response that costs more than its hold revokes no leases.
            let overruns = earlier
                .iter()
                .map(|(_, usage)| usage.cost.saturating_sub(usage.hold));
            let overruns = (overruns.sum::<u64>() as f64).min(size / 2.0);
            let excess = |model: &Model, counts: &dyn Fn(&Answer) -> bool| {
                let counted = earlier.iter().filter(|(answer, _)| counts(answer));
                let used = model.least_usage(counted.map(|(_, usage)| *usage), request, request_max);
                used - model.largest_size(request) - overruns - EPSILON
            };
            if excess(&model, &|_| true) <= 0.0 {
                continue;
            }
            let visible = excess(&model, &|earlier| {
                !self.is_hidden(rule, earlier, answer, has_met_fault)
            });
            let is_permitted = visible <= 0.0
                || has_met_fault
                    && match self.row {
                        Row::NoFault => false,
                        Row::FaultyNode => {
                            let per_node = (self.scenario.nodes as u64 * request_max) as f64;
                            visible <= per_node.max(size / 4.0 * self.scenario.affected.len() as f64)
                        }
                        // Once the network has healed, a node can use the rest of the other side's limit.
                        Row::Partition => {
                            answer.at >= self.scenario.during.end
                                && excess(&model.doubled(), &|_| true) <= 0.0
                        }
                        // The holds of an evicted key are forgotten.
                        Row::FullTable => rule.counting != Counting::Requests && visible <= size,
                    };
            self.excess = self.excess.max(visible / size);
            let detail = format!("{visible:.1} over {size} of rule {place}: {answer:?}");
            self.deviate("excess", is_permitted, detail);
        }
    }

    /// A bucket can charge a request late and twice if it is in transit when an arbiter changes, or on a faulty node. Returns how late.
    fn charged_again_by(&self, place: usize, answer: &Answer) -> Option<Duration> {
        let (usage, replication) = (self.usage(place, answer), self.scenario.replication());
        let fault = self.is_faulty(answer).then_some(&self.scenario.during);
        let events = self.run.handovers.iter().chain(fault);
        let met =
            events.filter(|event| usage.settled >= event.start && usage.sent <= event.end + replication);
        let is_bucket = matches!(self.scenario.rules[place].limit.kind, Kind::Bucket(_));
        met.map(|event| event.end + replication)
            .max()
            .filter(|_| is_bucket)
    }

    /// Returns whether the rule at `place` has room for `answer` even if all `others` are admitted.
    fn has_room<'a>(&self, place: usize, answer: &Answer, others: impl Iterator<Item = &'a Answer>) -> bool {
        let model = self.scenario.model(place, answer.request.client);
        let others = others.filter(|other| !std::ptr::eq(*other, answer)).map(|other| {
            let mut usage = self.usage(place, other);
            // A request waits for the holds of failed logins, unless a fault delays their end.
            let ends_in_time = usage.settled < self.fault.end;
            if self.scenario.rules[place].counting == Counting::Failures && ends_in_time {
                usage.hold = usage.cost;
            }
            // The hits of an evicted row can count twice.
            if self.row == Row::FullTable && self.meets_fault(answer) {
                (usage.hold, usage.cost) = (2 * usage.hold, 2 * usage.cost);
            }
            if let Some(end) = self.charged_again_by(place, other) {
                (usage.hold, usage.cost) = (2 * usage.hold, 2 * usage.cost);
                (usage.decided, usage.ended) = (usage.decided.max(end), usage.ended.max(end));
            }
            usage
        });
        let request = self.usage(place, answer);
        model.most_usage(others, &request) <= model.smallest_size(&request) + EPSILON
    }

    /// The column "Early denials", for the `answers` of one client.
    fn check_denials(&mut self, answers: &[Answer], run: &Run) {
        let mut first = None;
        for answer in answers {
            let Verdict::Denied(denier) = answer.verdict else {
                continue;
            };
            let mut own_rules = self.scenario.own_rules();
            let admitted = run.answers.iter().filter(|other| other.is_admitted());
            if !own_rules.all(|(place, _)| self.has_room(place, answer, answers.iter()))
                || self.scenario.rules[denier].is_shared && !self.has_room(denier, answer, admitted)
            {
                continue;
            }
            self.figures.early_denials += 1;
            let is_permitted = self.row != Row::FullTable
                && (self.is_faulty(answer) || answer.request.at <= *first.get_or_insert(answer.at) + GRACE);
            self.deviate(
                "early denial",
                self.meets_fault(answer) && is_permitted,
                format!("{answer:?}"),
            );
        }
    }

    /// A ban follows the denials of the rule, applies on all nodes, and ends in time.
    fn check_ban(&mut self, answers: &[Answer]) {
        let Some(lasts) = self.scenario.rules[0].ban else {
            return;
        };
        let denials = answers
            .iter()
            .filter(|answer| answer.verdict == Verdict::Denied(0));
        let (denials, replication) = (Vec::from_iter(denials), self.scenario.replication());
        // Simultaneous denials on several nodes do not know of each other.
        let earliest = denials.get(DENIALS_PER_BAN - 1);
        let latest = earliest.and_then(|_| {
            let known_at = denials[DENIALS_PER_BAN - 2].at + replication;
            denials.iter().find(|denial| denial.at >= known_at)
        });
        for answer in answers {
            let is_in_ban =
                |denial: &&Answer| denial.at <= answer.at && answer.request.at <= denial.at + lasts + MS;
            if answer.verdict == Verdict::Banned && !denials.iter().skip(DENIALS_PER_BAN - 1).any(is_in_ban) {
                self.violate("early ban", format!("{answer:?}"));
            }
            if let Some((earliest, latest)) = earliest.zip(latest)
                && answer.is_admitted()
                && answer.request.at >= latest.at + replication
                && answer.at + MS < earliest.at + lasts
            {
                let is_delayed = answer.at >= self.fault.start && earliest.at < self.fault.end;
                let has_ended = answer.request.at >= self.fault.end && latest.at >= self.fault.end;
                self.deviate(
                    "missed ban",
                    is_delayed && !has_ended && self.row != Row::FullTable,
                    format!("{answer:?}"),
                );
            }
        }
    }

    /// On a local network without a fault, a client gets 90% of the hits that one node gives it.
    fn check_throughput(&mut self, answers: &[Answer]) {
        let (scenario, client) = (self.scenario, answers[0].request.client);
        if answers.iter().all(Answer::is_admitted) {
            return;
        }
        let (event, queue) = (scenario.model(0, client).event(), scenario.rules[0].queue);
        // A node may deny a request because a reset or a change has not reached it yet.
        let is_offered = |answer: &&Answer| match (answer.verdict, &event) {
            (Verdict::Banned, _) => false,
            (Verdict::Denied(_), Some(event)) => answer.at < event.start || answer.request.at >= event.end,
            _ => true,
        };
        let is_slots = scenario
            .own_rules()
            .all(|(_, rule)| rule.limit.kind == Kind::Slots);
        let hits = |answer: &Answer| {
            if is_slots {
                1
            } else {
                u64::from(answer.request.hits)
            }
        };
        let on_one_node = |time: fn(&Answer) -> Duration, patience: Duration, moment: Moment| {
            let mut offered = Vec::from_iter(answers.iter().filter(is_offered));
            offered.sort_by_key(|answer| time(answer));
            let mut one_node =
                scenario.one_node(client, patience.saturating_sub(scenario.replication()), moment);
            let admitted = offered.into_iter().filter(|answer| {
                let under = |place: usize, at| {
                    let rule = &scenario.rules[place];
                    let mut usage = answer.request.under(rule, at);
                    // A hold that the refill has paid for returns nothing.
                    if matches!(rule.limit.kind, Kind::Bucket(_)) && rule.limit.period <= SECOND {
                        usage.cost = usage.cost.max(usage.hold);
                    }
                    usage
                };
                one_node.admit(time(answer), under).is_some()
            });
            admitted.map(hits).sum::<u64>()
        };
        // Without a queue, the single node decides each request when it arrives, or when the cluster does.
        let expected = |moment| {
            let on_arrival = on_one_node(|answer| answer.request.at, queue.unwrap_or_default(), moment);
            queue.map_or_else(
                || on_arrival.min(on_one_node(|answer| answer.at, Duration::ZERO, moment)),
                |_| on_arrival,
            )
        };
        let expected = event
            .as_ref()
            .map_or(u64::MAX, |_| expected(FIRST))
            .min(expected(LAST));
        let got: u64 = answers
            .iter()
            .filter(|answer| answer.is_admitted())
            .map(hits)
            .sum();
        self.figures.hits = (
            self.figures.hits.0 + got.min(expected),
            self.figures.hits.1 + expected,
        );
        // Only whole requests are admitted.
        let rounding = answers.iter().map(hits).max().unwrap_or(1) - 1;
        let is_charged_again = |answer: &&Answer| {
            answer.is_admitted()
                && scenario
                    .own_rules()
                    .any(|(place, _)| self.charged_again_by(place, answer).is_some())
        };
        let lost: u64 = answers.iter().filter(is_charged_again).map(hits).sum();
        if self.row == Row::NoFault
            && scenario.round_trip <= LOCAL
            && got + rounding + lost < expected * 9 / 10
        {
            self.violate(
                "shortfall",
                format!("client {client} got {got} hits, and {expected} on one node"),
            );
        }
    }

    /// The column "Finding".
    fn check_findings(&mut self, run: &Run) {
        let takeover = (!run.handovers.is_empty()).then(|| "a takeover".to_owned());
        match (self.row, self.deviation.take().or(takeover)) {
            (Row::NoFault, _) if run.findings.is_empty() => {}
            (Row::NoFault, _) => self.violate("false alarm", format!("{:?}", run.findings)),
            (row, Some(cause)) if !row.findings().iter().any(|code| run.findings.contains(code)) => {
                self.violate("unreported", format!("{cause}, with {:?}", run.findings));
            }
            _ => {}
        }
    }

    fn record(&mut self, run: &Run) {
        let rule = &self.scenario.rules[0];
        let can_queue = rule.queue.is_some() || rule.counting == Counting::Failures;
        let prompt = run
            .answers
            .iter()
            .filter(|answer| !can_queue && !self.is_faulty(answer));
        let waits = Vec::from_iter(prompt.map(|answer| answer.at - answer.request.at));
        let figures = &mut *self.figures;
        figures.waits.extend(waits);
        figures.excess = (figures.excess.0 + self.excess, figures.excess.1.max(self.excess));
        (figures.datagrams, figures.runs) = (figures.datagrams + run.datagrams, figures.runs + 1);
    }
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mut waits, runs) = (self.waits.clone(), f64::from(self.runs));
        waits.sort_unstable();
        let mean = waits.iter().sum::<Duration>().div_f64(waits.len().max(1) as f64);
        write!(
            f,
            "excess {:.1}% (worst {:.0}%), throughput {:.1}%, {:.2} early denials, wait {:.1} ms (p99 {} ms), {:.0} datagrams",
            100.0 * self.excess.0 / runs,
            100.0 * self.excess.1,
            100.0 * self.hits.0 as f64 / self.hits.1 as f64,
            self.early_denials as f64 / runs,
            1_000.0 * mean.as_secs_f64(),
            waits.get(waits.len() * 99 / 100).map_or(0, Duration::as_millis),
            self.datagrams as f64 / runs,
        )
    }
}
