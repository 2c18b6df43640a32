//! The reference of the oracle: the limits as docs/algorithms.md defines them. It uses no code of Weir.
//!
//! A cluster decides a request at some time between its arrival and its answer, and news takes time to reach other nodes. The
//! model therefore has two readings of a history: the least usage that it can imply, and the most.

use std::ops::Range;
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Fixed,
    Sliding,
    /// Gains this many tokens per period.
    Bucket(u64),
    Slots,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Limit {
    pub(super) kind: Kind,
    pub(super) size: u64,
    pub(super) period: Duration,
}

/// One request under one limit.
#[derive(Clone, Copy, Debug)]
pub(super) struct Use {
    pub(super) sent: Duration,
    pub(super) decided: Duration,
    /// When it enters the count of its window: on admission, or with the response.
    pub(super) counted: Duration,
    pub(super) ended: Duration,
    /// All nodes know of its response by then.
    pub(super) settled: Duration,
    /// Its hits until the response, and afterward.
    pub(super) hold: u64,
    pub(super) cost: u64,
}

/// Chooses a time within an event.
pub(super) type Moment = fn(&Range<Duration>) -> Duration;
pub(super) const FIRST: Moment = |during| during.start;
pub(super) const LAST: Moment = |during| during.end;

/// One limit of one key.
#[derive(Clone, Debug)]
pub(super) struct Model {
    pub(super) limit: Limit,
    /// The limit after a change, and the time in which the nodes apply it.
    pub(super) change: Option<(Range<Duration>, Limit)>,
    /// The time in which the nodes learn of a reset.
    pub(super) reset: Option<Range<Duration>>,
    /// The time in which a count reaches all nodes. A bucket can charge a request that late.
    pub(super) replication: Duration,
    /// The refill of this time can be in transit, in addition to the burst.
    pub(super) precision: Duration,
}

impl Limit {
    fn window(self, at: Duration) -> u128 {
        at.as_nanos() / self.period.as_nanos()
    }

    /// Returns the weight of the previous window.
    fn weight(self, at: Duration) -> f64 {
        let period = self.period.as_millis();
        let left = (period - at.as_millis() % period) as f64 / period as f64;
        if self.kind == Kind::Sliding { left } else { 0.0 }
    }

    fn refill(self, time: Duration) -> f64 {
        let Kind::Bucket(rate) = self.kind else { return 0.0 };
        rate as f64 * time.div_duration_f64(self.period)
    }
}

impl Model {
    /// Returns the limits that a node can have applied to `request`.
    fn limits(&self, request: &Use) -> [Limit; 2] {
        match &self.change {
            Some((during, after)) if request.sent >= during.end => [*after; 2],
            Some((during, after)) if request.decided >= during.start => [self.limit, *after],
            _ => [self.limit; 2],
        }
    }

    pub(super) fn largest_size(&self, request: &Use) -> f64 {
        let [one, other] = self.limits(request);
        one.size.max(other.size) as f64
    }

    pub(super) fn smallest_size(&self, request: &Use) -> f64 {
        let [one, other] = self.limits(request);
        one.size.min(other.size) as f64
    }

    /// Returns the refills of `span` if the first node changes the rate, and if the last one does.
    fn refills(&self, span: Range<Duration>) -> [f64; 2] {
        let (during, after) = self.change.clone().unwrap_or((span.clone(), self.limit));
        [during.start, during.end].map(|at| {
            let before = self.limit.refill(at.min(span.end).saturating_sub(span.start));
            before + after.refill(span.end.saturating_sub(at.max(span.start)))
        })
    }

    /// Returns the least that is used once `request` is admitted after the `earlier` ones. The previous part of a sliding window can
    /// weigh `discount` hits less.
    pub(super) fn least_usage(
        &self,
        earlier: impl Iterator<Item = Use>,
        request: &Use,
        discount: u64,
    ) -> f64 {
        let (limit, now) = (self.limit, request.decided);
        if limit.kind == Kind::Slots {
            // Unlike a single node, a cluster may count only the requests that start after a change.
            let since = self
                .change
                .as_ref()
                .filter(|(during, _)| !during.is_empty() && during.start <= now)
                .map(|(during, _)| during.end);
            let is_running =
                |other: &Use| other.ended > now && since.is_none_or(|since| other.decided >= since);
            return 1.0 + earlier.filter(is_running).count() as f64;
        }
        let reset = self.reset.as_ref().filter(|reset| now >= reset.start);
        // On a single node, the holds on a bucket outlast a reset.
        let is_bucket = matches!(limit.kind, Kind::Bucket(_));
        let stays =
            |other: &Use, reset: &Range<Duration>| is_bucket && reset.is_empty() && other.counted > reset.end;
        let earlier =
            earlier.filter(|other| reset.is_none_or(|reset| other.sent >= reset.end || stays(other, reset)));
        let hits = |other: &Use| match () {
            () if other.settled <= request.sent => other.cost as f64,
            () if other.ended > now => other.hold as f64,
            () => other.cost.min(other.hold) as f64,
        };
        if is_bucket {
            // A cost beyond the hold is taken with the response.
            let taken = earlier.flat_map(|other| {
                let on_admission = hits(&other).min(other.hold as f64);
                [
                    (other.sent, on_admission),
                    (other.ended.min(now), hits(&other) - on_admission),
                ]
            });
            let taken = Vec::from_iter(taken.chain([(request.sent, request.hold as f64)]));
            let refill = |from| {
                let [one, other] = self.refills(from..now + self.precision);
                one.max(other)
            };
            let missing = deepest(taken.iter().copied(), refill);
            let Some((during, after)) = self.change.as_ref().filter(|(during, _)| now >= during.start) else {
                return missing;
            };
            // A smaller burst empties the bucket, but adds no debt.
            let before = taken.iter().copied().filter(|(at, _)| *at < during.start);
            let debt = deepest(before, |from| limit.refill(during.start - from)) - limit.size as f64;
            let at_change = (during.start, after.size as f64 + debt.max(0.0));
            let later = taken.into_iter().filter(|(at, _)| *at >= during.end);
            return missing.min(deepest(later.chain([at_change]), refill));
        }
        let (mut current, mut previous) = (request.hold as f64, 0.0);
        for other in earlier {
            match limit.window(now) - limit.window(other.decided) {
                0 => current += hits(&other),
                // The holds of the previous window do not count.
                1 if other.counted + self.replication <= request.sent => previous += hits(&other),
                _ => {}
            }
        }
        current + (previous * limit.weight(now) - discount as f64).max(0.0)
    }

    /// Returns the most that would be used if `request` and all `others` were admitted.
    pub(super) fn most_usage(&self, others: impl Iterator<Item = Use>, request: &Use) -> f64 {
        let limit = self.limit;
        let others = others.filter(|other| other.sent <= request.decided);
        if limit.kind == Kind::Slots {
            return 1.0 + others.filter(|other| other.ended >= request.sent).count() as f64;
        }
        let reset = self.reset.as_ref().filter(|reset| request.sent >= reset.end);
        let others = others.filter(|other| reset.is_none_or(|reset| other.settled >= reset.start));
        let hits = |other: &Use| match () {
            () if other.settled <= request.sent => other.cost as f64,
            () => other.cost.max(other.hold) as f64,
        };
        if let Kind::Bucket(_) = limit.kind {
            let taken_at = |other: &Use| match () {
                () if other.cost == other.hold => other.decided,
                () => other.ended,
            };
            let taken = others.map(|other| (taken_at(&other), hits(&other)));
            return deepest(taken.chain([(request.sent, request.hold as f64)]), |from| {
                let [one, other] = self.refills(from + self.replication..request.sent);
                one.min(other)
            });
        }
        let weight = |other: &Use| match () {
            () if limit.window(other.decided) < limit.window(request.sent).saturating_sub(1) => 0.0,
            () if limit.window(other.decided) < limit.window(request.sent) => limit.weight(request.sent),
            () => 1.0,
        };
        request.hold as f64 + others.map(|other| weight(&other) * hits(&other)).sum::<f64>()
    }

    /// Returns this limit for the two sides of a partition together.
    pub(super) fn doubled(&self) -> Self {
        let kind = match self.limit.kind {
            Kind::Bucket(rate) => Kind::Bucket(2 * rate),
            kind => kind,
        };
        let size = 2 * self.limit.size;
        Self {
            limit: Limit {
                kind,
                size,
                ..self.limit
            },
            ..self.clone()
        }
    }

    /// Returns the time in which the nodes apply a reset or a change.
    pub(super) fn event(&self) -> Option<Range<Duration>> {
        let change = self.change.as_ref().map(|(during, _)| during);
        self.reset.as_ref().or(change).cloned()
    }

    /// Returns this limit on a single node, which applies each event at one `moment` of it.
    pub(super) fn on_one_node(&self, moment: Moment) -> Self {
        let instant = |during: &Range<Duration>| moment(during)..moment(during);
        Self {
            limit: self.limit,
            change: self
                .change
                .as_ref()
                .map(|(during, after)| (instant(during), *after)),
            // A reset can miss the hits that are in transit.
            reset: self
                .reset
                .as_ref()
                .map(|during| instant(&(during.start - self.replication..during.end))),
            replication: Duration::ZERO,
            precision: Duration::ZERO,
        }
    }
}

/// Returns the tokens that a bucket lacks: the most that was `taken` since any time, less the `refill` since then.
fn deepest(taken: impl Iterator<Item = (Duration, f64)>, refill: impl Fn(Duration) -> f64) -> f64 {
    let mut taken = Vec::from_iter(taken);
    taken.sort_by_key(|(at, _)| *at);
    let (mut sum, mut deepest) = (0.0, 0.0_f64);
    for (at, hits) in taken.into_iter().rev() {
        sum += hits;
        deepest = deepest.max(sum - refill(at));
    }
    deepest
}

/// A single node with the limits of one client.
pub(super) struct OneNode {
    /// Each with the admitted requests.
    limits: Vec<(Model, Vec<Use>)>,
    /// The longest wait in the queue.
    patience: Duration,
    /// The previous request left the queue then.
    served_until: Duration,
}

impl OneNode {
    pub(super) fn new(limits: impl Iterator<Item = Model>, patience: Duration) -> Self {
        Self {
            limits: limits.map(|model| (model, Vec::new())).collect(),
            patience,
            served_until: Duration::ZERO,
        }
    }

    /// Decides the next request, which arrives `at` that time. `under` returns its use of a limit if it is admitted at a time.
    pub(super) fn admit(&mut self, at: Duration, under: impl Fn(usize, Duration) -> Use) -> Option<Duration> {
        let mut now = at.max(self.served_until);
        loop {
            self.served_until = now;
            let fits = self.limits.iter().enumerate().all(|(place, (model, admitted))| {
                let request = under(place, now);
                model.least_usage(admitted.iter().copied(), &request, 0) <= model.largest_size(&request)
            });
            if fits {
                for (place, (_, admitted)) in self.limits.iter_mut().enumerate() {
                    admitted.push(under(place, now));
                }
                return Some(now);
            }
            now += Duration::from_millis(2);
            // A queue denies the requests that only a future event would admit.
            let mut events = self.limits.iter().filter_map(|(model, _)| model.event());
            if now > at + self.patience || events.any(|event| at < event.start && event.start <= now) {
                return None;
            }
        }
    }
}
