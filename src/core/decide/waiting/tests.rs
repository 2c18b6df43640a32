//! Tests of the wait queues.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::task::Wake;
use std::thread::{self, Thread};
use std::time::Duration;

use super::*;

const fn row_ref(n: u32) -> RowRef {
    RowRef { slot: n, epoch: 1 }
}

const fn shortfall(n: u32, hits: u64) -> TokenShortfall {
    TokenShortfall {
        row: row_ref(n),
        hits,
    }
}

#[derive(Default)]
struct WakeFlag(AtomicBool);

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, SeqCst);
    }
}

/// Polls `waiting`. Also returns a flag that is set when it is woken.
fn poll_with_wake_flag(waiting: &mut WaitHandle<'_>) -> (Poll<WakeReason>, Arc<WakeFlag>) {
    let flag = Arc::new(WakeFlag::default());
    let waker = Waker::from(Arc::clone(&flag));
    let polled = Pin::new(waiting).poll(&mut Context::from_waker(&waker));
    (polled, flag)
}

fn were_woken(flags: &[Arc<WakeFlag>]) -> Vec<bool> {
    flags.iter().map(|flag| flag.0.load(SeqCst)).collect()
}

/// Queues one pending request for row 1 for each cost in `hits`.
fn enqueue_waiters<'r>(queues: &'r WaitQueues, hits: &[u64]) -> (Vec<WaitHandle<'r>>, Vec<Arc<WakeFlag>>) {
    enqueue_each(hits, |shortfall| queues.enter(shortfall))
}

/// Like [`enqueue_waiters`], but the requests may be kept in reserve.
fn enqueue_patient_waiters<'r>(
    queues: &Arc<WaitQueues>,
    hits: &[u64],
) -> (Vec<WaitHandle<'r>>, Vec<Arc<WakeFlag>>) {
    enqueue_each(hits, |shortfall| {
        queues.enqueue_for_lease(shortfall, Reserve::Eligible)
    })
}

fn enqueue_each<'r>(
    hits: &[u64],
    enqueue: impl Fn(&[TokenShortfall]) -> Option<WaitHandle<'r>>,
) -> (Vec<WaitHandle<'r>>, Vec<Arc<WakeFlag>>) {
    let enter = |hits: &u64| {
        let mut waiting = enqueue(&[shortfall(1, *hits)]).unwrap();
        let (polled, flag) = poll_with_wake_flag(&mut waiting);
        assert_eq!(polled, Poll::Pending);
        (waiting, flag)
    };
    hits.iter().map(enter).unzip()
}

#[test]
fn a_gain_wakes_the_requests_it_can_serve_in_order() {
    let queues = WaitQueues::default();
    let (_waiting, flags) = enqueue_waiters(&queues, &[3, 2, 1, 1]);
    assert_eq!((queues.largest(row_ref(1)), queues.largest(row_ref(2))), (3, 0));
    queues.rights_came(row_ref(2), 9);
    assert_eq!(were_woken(&flags), [false; 4]);
    queues.rights_came(row_ref(1), 4);
    assert_eq!(were_woken(&flags), [true, true, false, false]);
    // Requests that are already awake are skipped, so the next one is woken.
    queues.rights_came(row_ref(1), 0);
    assert_eq!(were_woken(&flags), [true, true, true, false]);
}

#[test]
fn a_request_is_denied_if_earlier_ones_take_all_hits() {
    let queues = WaitQueues::default();
    let (mut waiting, flags) = enqueue_waiters(&queues, &[1, 3, 1, 1, 1]);
    assert!(queues.is_spoken_for(row_ref(1), 7) && !queues.is_spoken_for(row_ref(1), 8));
    queues.remain(row_ref(1), 7);
    assert_eq!(were_woken(&flags), [false; 5]);
    // Cheaper requests get the hits that an expensive one cannot use.
    queues.remain(row_ref(1), 3);
    assert_eq!(were_woken(&flags), [false, true, false, false, true]);
    assert_eq!(
        poll_with_wake_flag(&mut waiting[4]).0,
        Poll::Ready(WakeReason::Exhausted)
    );
    assert!(queues.is_spoken_for(row_ref(1), 3) && !queues.is_spoken_for(row_ref(1), 4));
    // The hits of a request that is being decided may be in the count already.
    waiting[0].set_being_decided(true);
    assert!(!queues.is_spoken_for(row_ref(1), 3));
    let demand = queues.demand(row_ref(1), 1);
    assert_eq!((demand.covered_hits, demand.uncovered_hits), (1, 1));
    queues.remain(row_ref(1), 2);
    assert_eq!(were_woken(&flags)[..4], [false, true, false, false]);
    drop(waiting);
    assert!(!queues.is_spoken_for(row_ref(1), 1));
    // A request that also waits for another row may be denied there, so its hits are not treated as reserved.
    let _of_two = queues.enter(&[shortfall(1, 1), shortfall(2, 1)]).unwrap();
    assert!(!queues.is_spoken_for(row_ref(1), 1));
}

#[test]
fn a_request_in_reserve_is_neither_reported_nor_woken_by_a_grant() {
    let queues = Arc::new(WaitQueues::default());
    let (_waiting, flags) = enqueue_patient_waiters(&queues, &[7, 7, 4, 3]);
    queues.assign_hits(row_ref(1), 10);
    assert_eq!(were_woken(&flags), [false, true, false, false]);
    let demand = queues.demand(row_ref(1), 4);
    assert_eq!((demand.covered_hits, demand.uncovered_hits), (3, 7));
    queues.rights_came(row_ref(1), 10);
    assert_eq!(were_woken(&flags), [true, true, false, true]);
}

#[test]
fn a_request_leaves_the_reserve_when_the_one_ahead_is_denied() {
    let queues = Arc::new(WaitQueues::default());
    let (mut waiting, _flags) = enqueue_patient_waiters(&queues, &[3, 1, 2]);
    queues.assign_hits(row_ref(1), 3);
    queues.assign_hits(row_ref(1), 2);
    let reasons: Vec<_> = waiting.iter_mut().map(|it| poll_with_wake_flag(it).0).collect();
    let expected = [WakeReason::Exhausted, WakeReason::Retry, WakeReason::Exhausted];
    assert_eq!(reasons, expected.map(Poll::Ready));
    assert_eq!(queues.demand(row_ref(1), 0).uncovered_hits, 1);
}

#[test]
fn a_full_reserve_denies_no_request_that_fits() {
    let queues = Arc::new(WaitQueues::default());
    let costs = [&[600][..], &[500; 300], &[1; 100]].concat();
    let (_waiting, flags) = enqueue_patient_waiters(&queues, &costs);
    queues.assign_hits(row_ref(1), 1_000);
    assert_eq!(
        were_woken(&flags),
        [&[false; 257][..], &[true; 44], &[false; 100]].concat()
    );
    assert_eq!(queues.demand(row_ref(1), 0).uncovered_hits, 700);
}

#[test]
fn rights_that_come_before_the_wait_begins_are_not_lost() {
    let queues = WaitQueues::default();
    let mut waiting = queues.enter(&[shortfall(1, 1)]).unwrap();
    queues.rights_came(row_ref(1), 1);
    assert_eq!(
        poll_with_wake_flag(&mut waiting).0,
        Poll::Ready(WakeReason::Retry)
    );
    // The woken request found no tokens, so it keeps waiting at the same position.
    assert_eq!(poll_with_wake_flag(&mut waiting).0, Poll::Pending);
}

#[test]
fn a_woken_request_that_leaves_wakes_the_next() {
    let queues = WaitQueues::default();
    let (mut waiting, flags) = enqueue_waiters(&queues, &[2, 2, 2, 2]);
    queues.rights_came(row_ref(1), 2);
    // The first request's client disconnects.
    drop(waiting.remove(0));
    assert_eq!(were_woken(&flags), [true, true, false, false]);
    // The second request is woken but leaves at its deadline, which wakes the third.
    assert_eq!(
        poll_with_wake_flag(&mut waiting[0]).0,
        Poll::Ready(WakeReason::Retry)
    );
    drop(waiting.remove(0));
    assert_eq!(were_woken(&flags), [true, true, true, false]);
    assert_eq!(
        poll_with_wake_flag(&mut waiting[0]).0,
        Poll::Ready(WakeReason::Retry)
    );
    drop(waiting.remove(0));
    // The served request may have left some tokens, so the last request is woken too.
    assert_eq!(were_woken(&flags), [true; 4]);
    assert_eq!(queues.stats().waiting, 1);
}

#[test]
fn a_woken_request_is_not_overtaken() {
    let queues = WaitQueues::default();
    let (mut waiting, flags) = enqueue_waiters(&queues, &[1, 1, 1]);
    queues.rights_came(row_ref(1), 2);
    assert_eq!(
        poll_with_wake_flag(&mut waiting[0]).0,
        Poll::Ready(WakeReason::Retry)
    );
    drop(waiting.remove(0));
    assert_eq!(were_woken(&flags), [true, true, false]);
    // The third request is woken only after the second has been decided.
    assert_eq!(
        poll_with_wake_flag(&mut waiting[0]).0,
        Poll::Ready(WakeReason::Retry)
    );
    drop(waiting.remove(0));
    assert_eq!(were_woken(&flags), [true; 3]);
}

#[test]
fn insufficient_tokens_are_offered_to_later_requests() {
    let queues = WaitQueues::default();
    let (mut waiting, flags) = enqueue_waiters(&queues, &[5, 5, 2]);
    queues.rights_came(row_ref(1), 2);
    assert_eq!(
        poll_with_wake_flag(&mut waiting[0]).0,
        Poll::Ready(WakeReason::Retry)
    );
    assert_eq!(poll_with_wake_flag(&mut waiting[0]).0, Poll::Pending);
    assert_eq!(were_woken(&flags), [true, false, true]);

    let queues = WaitQueues::default();
    let mut both = queues.enter(&[shortfall(1, 1), shortfall(2, 1)]).unwrap();
    let (_waiting, flags) = enqueue_waiters(&queues, &[1]);
    queues.rights_came(row_ref(1), 1);
    assert_eq!(poll_with_wake_flag(&mut both).0, Poll::Ready(WakeReason::Retry));
    assert_eq!(were_woken(&flags), [false]);
    assert_eq!(poll_with_wake_flag(&mut both).0, Poll::Pending);
    assert_eq!(were_woken(&flags), [true]);
}

#[test]
fn exhaustion_denies_all_requests_for_the_row() {
    let queues = WaitQueues::default();
    let (mut waiting, flags) = enqueue_waiters(&queues, &[1, 9]);
    let mut both = queues.enter(&[shortfall(1, 1), shortfall(2, 4)]).unwrap();
    let mut other = queues.enter(&[shortfall(2, 1)]).unwrap();
    assert!(both.is_for(&[shortfall(1, 1), shortfall(2, 4)]) && !both.is_for(&[shortfall(2, 4)]));
    queues.rights_came(row_ref(1), 1);
    queues.exhausted(row_ref(1));
    assert_eq!(were_woken(&flags), [true, true]);
    for waiting in waiting.iter_mut().chain([&mut both]) {
        for _ in 0..2 {
            assert_eq!(poll_with_wake_flag(waiting).0, Poll::Ready(WakeReason::Exhausted));
        }
    }
    assert_eq!(poll_with_wake_flag(&mut other).0, Poll::Pending);
    assert_eq!((queues.largest(row_ref(1)), queues.largest(row_ref(2))), (0, 4));
    drop((waiting, both, other));
    assert_eq!((queues.largest(row_ref(2)), queues.stats().waiting), (0, 0));
}

#[test]
fn the_room_is_bounded_for_each_row_and_in_all() {
    let queues = WaitQueues::default();
    let mut inside = Vec::new();
    for n in 0..20 {
        inside.extend(std::iter::from_fn(|| queues.enter(&[shortfall(n, 1)])));
    }
    let of_row = |n| {
        inside
            .iter()
            .filter(|waiting| waiting.rows[0] == row_ref(n))
            .count()
    };
    assert_eq!(
        (of_row(0), of_row(15), of_row(16)),
        (ROW_WAITERS_MAX, ROW_WAITERS_MAX, 0)
    );
    assert_eq!(
        (inside.len(), queues.stats().waiting),
        (TOKEN_WAITERS_MAX, TOKEN_WAITERS_MAX)
    );
    assert_eq!(queues.stats().turned_away, 20);
    // A request that one row's queue rejects is removed from the queues of its other rows.
    inside.pop();
    assert!(queues.enter(&[shortfall(30, 7), shortfall(0, 1)]).is_none());
    assert_eq!(
        (queues.largest(row_ref(30)), queues.stats().waiting),
        (0, TOKEN_WAITERS_MAX - 1)
    );
    assert!(queues.enter(&[shortfall(30, 1)]).is_some());
    drop(inside);
    assert!(queues.shards.iter().all(|shard| shard.lock().unwrap().is_empty()));
}

#[test]
fn a_request_that_changes_rows_goes_last_even_in_full_queues() {
    let queues = WaitQueues::default();
    let (mut waiting, flags) = enqueue_waiters(&queues, &[2, 1]);
    let _others: Vec<_> = (2..).map_while(|n| queues.enter(&[shortfall(n, 1)])).collect();
    queues.rights_came(row_ref(1), 1);
    assert_eq!(were_woken(&flags), [true, false]);
    let mut turned = waiting.remove(0);
    turned.turn_to(&[shortfall(2, 5)]);
    // Moving to another row passes the wake-up to the next request.
    assert_eq!(were_woken(&flags), [true, true]);
    assert_eq!((queues.largest(row_ref(1)), queues.largest(row_ref(2))), (1, 5));
    assert_eq!(queues.stats().waiting, TOKEN_WAITERS_MAX);
    let (polled, flag) = poll_with_wake_flag(&mut turned);
    assert_eq!(polled, Poll::Pending);
    queues.rights_came(row_ref(2), 1);
    assert_eq!(were_woken(&[Arc::clone(&flag)]), [false], "another was first");
    queues.rights_came(row_ref(2), 1);
    assert_eq!(were_woken(&[flag]), [true]);
}

struct ThreadWaker(Thread);

impl Wake for ThreadWaker {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Takes `hits` from `pool`, waiting for them in `queues`.
fn take_hits_blocking(queues: &WaitQueues, pool: &AtomicU64, hits: u64) {
    let waker = Waker::from(Arc::new(ThreadWaker(thread::current())));
    let mut context = Context::from_waker(&waker);
    let mut waiting = queues.enter(&[shortfall(1, hits)]).unwrap();
    loop {
        let spent = pool.try_update(SeqCst, SeqCst, |left| left.checked_sub(hits));
        if spent.is_ok() {
            return;
        }
        let mut patience = 100;
        while Pin::new(&mut waiting).poll(&mut context) == Poll::Pending {
            thread::park_timeout(Duration::from_secs(1));
            patience -= 1;
            assert!(patience > 0, "forgotten with {} rights left", pool.load(SeqCst));
        }
    }
}

#[test]
fn no_token_stays_unused_while_a_thread_waits_for_it() {
    const TAKERS: u64 = 6;
    const ROUNDS: u64 = 2_000;
    let (queues, pool) = (WaitQueues::default(), AtomicU64::new(0));
    thread::scope(|scope| {
        let takers: Vec<_> = (0..TAKERS)
            .map(|n| {
                let (queues, pool) = (&queues, &pool);
                scope.spawn(move || (0..ROUNDS).for_each(|_| take_hits_blocking(queues, pool, 1 + n % 3)))
            })
            .collect();
        // Supply exactly the total demand, in small amounts, so that a lost wake-up blocks a thread forever.
        let mut rest = ROUNDS * (0..TAKERS).map(|n| 1 + n % 3).sum::<u64>();
        while rest > 0 {
            let piece = rest.min(1 + rest % 4);
            pool.fetch_add(piece, SeqCst);
            queues.rights_came(row_ref(1), piece);
            rest -= piece;
        }
        takers.into_iter().for_each(|taker| taker.join().unwrap());
    });
    assert_eq!((pool.load(SeqCst), queues.stats().waiting), (0, 0));
}
