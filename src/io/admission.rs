//! What surrounds a decision wherever one is asked for: peers are told of it, or asked for rights while it waits.
//!
//! Shared by those that put questions to the limiter, the proxy and the rate limit service. Owns no limit and counts
//! nothing. A wait is cancelled by drop: when its client goes away, it leaves the room and holds up nobody.

#![expect(
    clippy::disallowed_methods,
    reason = "a shell: requests are decided by the real clock"
)]

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Poll, ready};
use std::time::{Duration, Instant};

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use weir_core::limit::{
    Admission, AdmissionEnd, Charge, Decision, Limiter, Now, Outcome, Permit, WaitLimits,
};

pub use crate::clock::wall_clock;

/// Ends once the peers have been told, as far as this node can: what they hear is on its way.
pub type Announced = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Called right after a decision that peers should hear of at once, or whose rights they are to be asked for, on
/// the request's thread: must return at once. Where peers count on it, the response is held until what it
/// returns has ended, or for [`ANNOUNCE_MAX`]: a client that then asks another node comes after its own count.
pub type OnDue = Arc<dyn Fn() -> Announced + Send + Sync>;

/// The longest that a response waits for its count to leave this node. Long against a turn of the gossip
/// thread, and short against what a client would notice.
pub const ANNOUNCE_MAX: Duration = Duration::from_millis(5);

/// The longest that a request waits for a node that stood still to hear of its peers again. The node itself gives up
/// sooner.
const IN_TOUCH_MAX: Duration = Duration::from_secs(4);

/// Upper bounds of the buckets of latency histograms; one more bucket takes what is slower.
pub const LATENCY_BUCKETS: [Duration; 14] = [
    Duration::from_micros(250),
    Duration::from_micros(500),
    Duration::from_millis(1),
    Duration::from_micros(2500),
    Duration::from_millis(5),
    Duration::from_millis(10),
    Duration::from_millis(25),
    Duration::from_millis(50),
    Duration::from_millis(100),
    Duration::from_millis(250),
    Duration::from_millis(500),
    Duration::from_secs(1),
    Duration::from_millis(2500),
    Duration::from_secs(10),
];

/// Waits until what peers counted while this node stood still is known, where that has a part in the decision of
/// `charges`. To be called where [`Limiter::is_in_touch`] says no, before they are decided.
#[cold]
pub async fn get_in_touch<'c>(
    limiter: &Limiter,
    on_due: &OnDue,
    charges: impl IntoIterator<Item = &'c Charge>,
) {
    if !limiter.relies_on_peers(charges, wall_clock()) {
        return;
    }
    let in_touch = async {
        while !limiter.is_in_touch(wall_clock()) {
            on_due().await;
            tokio::task::yield_now().await;
        }
    };
    let _ = tokio::time::timeout(IN_TOUCH_MAX, in_touch).await;
}

/// How a wait for rights ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitEnd {
    /// Rights came, and the request was admitted.
    Served,
    /// It was denied before its time was over: no rights are left anywhere.
    Exhausted,
    /// It was denied when its time was over.
    TimedOut,
    /// Its client went away.
    ClientGone,
}

impl WaitEnd {
    /// Every way to end, in the order of their counts.
    pub const ALL: [Self; 4] = [Self::Served, Self::Exhausted, Self::TimedOut, Self::ClientGone];

    /// The name in metrics.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Served => "served",
            Self::Exhausted => "exhausted",
            Self::TimedOut => "timed_out",
            Self::ClientGone => "client_gone",
        }
    }
}

/// Counts waits for rights.
pub trait WaitLog {
    /// A request begins to wait.
    fn began(&self);
    /// A request found too many waiting.
    fn turned_away(&self);
    /// A wait ended after `time`, be it with its client.
    fn ended(&self, end: WaitEnd, time: Duration);
    /// A request left the queue of a rule after `time`: served, timed out, or with its client.
    fn left_queue(&self, _end: WaitEnd, _time: Duration) {}
    /// Where waits for leases are counted.
    fn confirmations(&self) -> &ConfirmationWaits;
}

/// How long requests waited for a lease, in gossip mode.
#[derive(Debug, Default)]
pub struct ConfirmationWaits {
    times: [AtomicU64; LATENCY_BUCKETS.len() + 1],
    micros: AtomicU64,
    overdue: AtomicU64,
}

impl ConfirmationWaits {
    /// Waits that ended, by [`LATENCY_BUCKETS`], and at last what took longer; and the sum in microseconds.
    pub fn times(&self) -> ([u64; LATENCY_BUCKETS.len() + 1], u64) {
        let times = self.times.each_ref().map(|count| count.load(Relaxed));
        (times, self.micros.load(Relaxed))
    }

    /// Waits that ended since they had taken too long: the request was decided by what was known.
    pub fn overdue(&self) -> u64 {
        self.overdue.load(Relaxed)
    }

    fn ended(&self, time: Duration) {
        self.times[bucket_of(time)].fetch_add(1, Relaxed);
        self.micros.fetch_add(micros(time), Relaxed);
    }
}

/// Where tokens and leases come from: this node's limiter, and the peers that are asked by waking replication.
#[derive(Clone, Copy)]
pub struct Rights<'a> {
    /// This node's.
    pub limiter: &'a Limiter,
    /// Wakes replication.
    pub on_due: &'a OnDue,
    /// The longest wait for rights; zero: none.
    pub patience: Duration,
    /// The longest wait for a lease.
    pub confirmation_patience: Duration,
}

impl Rights<'_> {
    /// Drives the [`Admission`] of a request that `denied` lists as short of a lease or of tokens, and returns the final
    /// decision. The request uses no queue and keeps no concurrency slot.
    pub async fn wait<L: WaitLog + ?Sized>(self, log: &L, charges: &[Charge], denied: Decision) -> Decision {
        let limits = WaitLimits::new(self.patience, self.confirmation_patience);
        self.drive(log, charges, Admission::new(denied, limits)).await.0
    }

    /// Like [`Rights::wait`], but the request also waits in the queues of its rules, and holds its concurrency slots.
    pub async fn admit<L: WaitLog + ?Sized>(
        self,
        log: &L,
        charges: &[Charge],
        denied: Decision,
    ) -> (Decision, Slots) {
        let limits = WaitLimits::new(self.patience, self.confirmation_patience).with_queues();
        self.drive(log, charges, Admission::new(denied, limits)).await
    }

    async fn drive<L: WaitLog + ?Sized>(
        self,
        log: &L,
        charges: &[Charge],
        mut admission: Admission,
    ) -> (Decision, Slots) {
        let started = tokio::time::Instant::now();
        let mut record = WaitRecord {
            log,
            started: Instant::now(),
            for_lease: false,
            for_tokens: None,
            in_queue: None,
        };
        let mut timer = pin!(tokio::time::sleep_until(started));
        let end = poll_fn(|context| {
            loop {
                let now = Now {
                    monotonic: started.elapsed(),
                    wall: wall_clock(),
                };
                let progress = admission.poll(self.limiter, charges, now, context);
                if admission.take_wake() {
                    // The result arrives through the waiting room.
                    drop((self.on_due)());
                }
                record.observe(&admission);
                let (Poll::Pending, Some(deadline)) = (progress, admission.deadline()) else {
                    return progress;
                };
                if timer.deadline() != started + deadline {
                    timer.as_mut().reset(started + deadline);
                }
                ready!(timer.as_mut().poll(context));
            }
        })
        .await;
        if admission.is_unleased() {
            log.confirmations().overdue.fetch_add(1, Relaxed);
        }
        let mut slots = Slots::default();
        slots.add(admission.take_permit(), self.on_due);
        let decision = admission.into_decision();
        record.end(end, decision.outcome);
        (decision, slots)
    }
}

/// The concurrency slots of a request. Dropping them releases them, and tells the nodes that wait for one.
#[derive(Default)]
pub struct Slots(Option<Box<(Permit, OnDue)>>);

impl Slots {
    /// Adds the slots of `permit`.
    pub fn add(&mut self, permit: Permit, on_due: &OnDue) {
        match &mut self.0 {
            Some(held) => held.0.merge(permit),
            None if permit.is_empty() => {}
            None => self.0 = Some(Box::new((permit, Arc::clone(on_due)))),
        }
    }
}

impl Drop for Slots {
    #[inline]
    fn drop(&mut self) {
        if let Some(held) = &mut self.0
            && held.0.release()
        {
            drop((held.1)());
        }
    }
}

/// Records a wait when it ends, also if the client disconnects.
struct WaitRecord<'l, L: WaitLog + ?Sized> {
    log: &'l L,
    started: Instant,
    for_lease: bool,
    /// The outcome so far, once the request has waited for tokens.
    for_tokens: Option<WaitEnd>,
    /// The same for the queue of a rule.
    in_queue: Option<WaitEnd>,
}

impl<L: WaitLog + ?Sized> WaitRecord<'_, L> {
    fn observe(&mut self, admission: &Admission) {
        // The time in a queue is no delay of the network.
        self.for_lease = admission.has_waited_for_lease() && !admission.has_queued();
        if admission.has_queued() {
            self.in_queue.get_or_insert(WaitEnd::ClientGone);
        }
        if admission.has_waited_for_tokens() && self.for_tokens.is_none() {
            self.log.began();
            self.for_tokens = Some(WaitEnd::ClientGone);
        }
    }

    fn end(mut self, end: AdmissionEnd, outcome: Outcome) {
        if end == AdmissionEnd::QueueFull {
            self.log.turned_away();
        }
        self.in_queue = self.in_queue.map(|_| match outcome {
            Outcome::Admitted => WaitEnd::Served,
            Outcome::Denied { .. } => WaitEnd::TimedOut,
        });
        self.for_tokens = self.for_tokens.map(|_| match (outcome, end) {
            (Outcome::Admitted, _) => WaitEnd::Served,
            (_, AdmissionEnd::TimedOut) => WaitEnd::TimedOut,
            _ => WaitEnd::Exhausted,
        });
    }
}

impl<L: WaitLog + ?Sized> Drop for WaitRecord<'_, L> {
    fn drop(&mut self) {
        let time = self.started.elapsed();
        if self.for_lease {
            self.log.confirmations().ended(time);
        }
        if let Some(end) = self.for_tokens {
            self.log.ended(end, time);
        }
        if let Some(end) = self.in_queue {
            self.log.left_queue(end, time);
        }
    }
}

/// The place in a histogram by [`LATENCY_BUCKETS`].
pub fn bucket_of(time: Duration) -> usize {
    let bucket = LATENCY_BUCKETS.iter().position(|bound| time <= *bound);
    bucket.unwrap_or(LATENCY_BUCKETS.len())
}

/// Whole microseconds.
pub fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use weir_core::limit::significance::Significance;
    use weir_core::limit::{Hits, KeyHash, RowRef, Rule, Short, SyncMode};

    use super::*;

    /// How waits ended, and how many found the room full.
    #[derive(Default)]
    struct Log(Mutex<(Vec<WaitEnd>, usize)>, ConfirmationWaits);

    impl WaitLog for Log {
        fn began(&self) {}

        fn turned_away(&self) {
            self.0.lock().unwrap().1 += 1;
        }

        fn ended(&self, end: WaitEnd, _time: Duration) {
            self.0.lock().unwrap().0.push(end);
        }

        fn confirmations(&self) -> &ConfirmationWaits {
            &self.1
        }
    }

    #[tokio::test]
    async fn only_requests_that_rely_on_peers_wait_for_a_node_that_stood_still() {
        use weir_core::replica::{Generation, ReplicaId};
        use weir_core::replication::{Replication, ReplicationConfig};

        let replica = |node: &str| ReplicaId {
            node: node.parse().unwrap(),
            generation: Generation(1),
        };
        let rules = [SyncMode::Local, SyncMode::Gossip, SyncMode::Bounded].map(|mode| Rule {
            mode: Some(mode),
            ..Rule::new(mode.to_string(), ["5/year".parse().unwrap()])
        });
        let limiter = Limiter::new(rules.into(), SyncMode::Gossip, Significance::default(), 64);
        let counters = Arc::clone(limiter.counters());
        let mut core = Replication::new(replica("a"), counters, ReplicationConfig::default(), 1);
        let past = weir_core::limit::Now {
            monotonic: Duration::ZERO,
            wall: wall_clock().minus(Duration::from_secs(60)),
        };
        let peer = (replica("b"), "127.0.0.1:1".parse().unwrap());
        core.handle_membership(&[peer], past);
        core.handle_turn(true, past);
        assert!(!limiter.is_in_touch(wall_clock()));
        // It is asked, and hears that there is nobody any more.
        let core = Arc::new(Mutex::new(core));
        let asked = Arc::new(Mutex::new(0));
        let on_due: OnDue = {
            let (core, asked) = (Arc::clone(&core), Arc::clone(&asked));
            Arc::new(move || {
                *asked.lock().unwrap() += 1;
                let mut core = core.lock().unwrap();
                core.handle_membership(&[], past);
                core.handle_turn(true, past);
                Box::pin(std::future::ready(()))
            })
        };
        let charge = |rule| Charge {
            rule,
            key: KeyHash(7),
            hits: Hits::ONE,
        };
        get_in_touch(&limiter, &on_due, &[charge(0), charge(2)]).await;
        assert_eq!(*asked.lock().unwrap(), 0);
        get_in_touch(&limiter, &on_due, &[charge(0), charge(1)]).await;
        assert_eq!(*asked.lock().unwrap(), 1);
        assert!(limiter.is_in_touch(wall_clock()));
    }

    #[tokio::test]
    async fn who_lacks_other_rights_than_before_waits_on_however_full_the_room_is() {
        // Windows that no test outlasts.
        let rules = ["a", "b"].map(|name| Rule::new(name, ["5/year".parse().unwrap()]));
        let limiter = Limiter::new(rules.into(), SyncMode::Bounded, Significance::default(), 64);
        let on_due: OnDue = Arc::new(|| Box::pin(std::future::ready(())));
        let rights = Rights {
            limiter: &limiter,
            on_due: &on_due,
            patience: Duration::from_secs(600),
            confirmation_patience: Duration::ZERO,
        };
        let charges = [0, 1].map(|rule| Charge {
            rule,
            key: KeyHash(7),
            hits: Hits::ONE,
        });
        let row = |charge: &Charge| limiter.check(&[*charge], wall_clock()).short[0].row;
        let [first, second] = charges.each_ref().map(row);
        let denied = limiter.check(&charges, wall_clock());
        let log = Log::default();
        let wait = rights.wait(&log, &charges, denied);
        let grant = async {
            // The request has its place, and others take all that are left.
            let room = limiter.waiting();
            let others = (1_000..).map(|slot| Short {
                row: RowRef { slot, epoch: 1 },
                hits: 1,
            });
            let _others: Vec<_> = others.map_while(|short| room.enter(&[short])).collect();
            limiter.counters().raise_and_wake(first, 0, 1);
            while room.largest(first) > 0 {
                tokio::task::yield_now().await;
            }
            limiter.counters().raise_and_wake(second, 0, 1);
        };
        let (decision, ()) = tokio::join!(wait, grant);
        assert_eq!(decision.outcome, Outcome::Admitted);
        assert_eq!(*log.0.lock().unwrap(), (vec![WaitEnd::Served], 0));
    }
}
