use std::time::Duration;

use weir_rules::{KeyHash, Now, RuleId, UnixMillis};

use super::{ArbiterClusterView, PoolLedger};
use crate::counters::Counters;
use crate::gossip::codec::LeaseMessage;
use crate::gossip::log::version_log::OriginIndex;
use crate::lease::bucket::balance::PoolShape;
use crate::lease::peers::cluster::Cluster;
use crate::lease::pool::PoolKey;
use crate::lease::pool::arbiter::registers;
use crate::lease::pool::message::PoolGrant;
use crate::lease::pool::state::{Pool, PoolSharing};

const HOLDER: OriginIndex = OriginIndex(1);
/// The sharing state of a lagging holder. With more nodes than tokens, it has no implicit lease.
const LAGGING_HOLDER_SHARING: PoolSharing = PoolSharing {
    node_count: 100,
    has_implicit_leases: false,
    round_trip: Duration::ZERO,
};
const SHAPE: PoolShape = PoolShape {
    capacity: 20,
    tokens_per_period: 4,
    period_millis: 1_000,
};

/// A lagging holder and its arbiter.
struct HolderAndArbiter {
    pool: Pool,
    ledger: PoolLedger,
    last_serial: u64,
    now: Now,
}

impl HolderAndArbiter {
    fn new() -> Self {
        Self {
            pool: Pool::new(SHAPE),
            ledger: PoolLedger::new(SHAPE, false),
            last_serial: 0,
            now: Now::default(),
        }
    }

    /// Adds a waiting request, and returns its ticket.
    fn enqueue_request(&mut self, cost: u64) -> u64 {
        self.last_serial += 1;
        assert!(self.pool.enqueue(
            (self.last_serial, cost),
            None,
            LAGGING_HOLDER_SHARING,
            self.now.wall
        ));
        self.last_serial
    }

    /// Delivers a report `millis` later, and returns the answers.
    fn deliver_report_after(&mut self, millis: u64) -> Vec<PoolGrant> {
        self.last_serial += 1;
        self.now.wall = UnixMillis(self.now.wall.0 + millis);
        self.now.monotonic += Duration::from_millis(millis);
        let report = self
            .pool
            .next_report(self.last_serial, false, LAGGING_HOLDER_SHARING, self.now.wall);
        let cluster = Cluster {
            reachable_nodes: &[HOLDER],
            lagging_nodes: &[HOLDER],
            node_count: LAGGING_HOLDER_SHARING.node_count,
            reply_timeout: Duration::from_secs(1),
            retry_interval: Duration::from_millis(10),
            all_know_remainders: true,
        };
        let view = ArbiterClusterView {
            cluster,
            suspects: &[],
            leaving_nodes: &[],
            standby_slots: &|_| 0,
        };
        let mut messages = Vec::new();
        self.ledger.handle_report(HOLDER, &report, self.now);
        self.ledger.allocate_leases(view, self.now, &mut messages);
        let grants = messages.into_iter().filter_map(|(_, message)| match message {
            LeaseMessage::PoolGrant(grant) => Some(grant),
            _ => None,
        });
        grants.collect()
    }

    fn exchange_messages_after(&mut self, millis: u64) {
        for grant in self.deliver_report_after(millis) {
            self.pool
                .handle_grant(&grant, LAGGING_HOLDER_SHARING, self.now.wall);
        }
    }

    /// Ends a request, and returns whether it was served.
    fn end_request(&mut self, ticket: u64) -> bool {
        self.pool.cancel_waiter(ticket, LAGGING_HOLDER_SHARING)
    }
}

#[test]
fn a_dropped_grant_still_serves_its_request() {
    let mut pair = HolderAndArbiter::new();
    let ticket = pair.enqueue_request(1);
    pair.deliver_report_after(0);
    pair.exchange_messages_after(100);
    assert!(pair.end_request(ticket));
    assert_eq!(pair.pool.used_capacity(), 1);
}

#[test]
fn partial_grants_add_up_until_the_latest_report_is_answered() {
    for (cost, is_served) in [(2, true), (3, false)] {
        let mut pair = HolderAndArbiter::new();
        let ticket = pair.enqueue_request(cost);
        let first = pair.deliver_report_after(0)[0];
        pair.enqueue_request(4);
        let second = pair.deliver_report_after(0)[0];
        for (granted_total, grant) in [(1, first), (2, second)] {
            assert!(!pair.pool.needs_report(false));
            let grant = PoolGrant {
                granted_total,
                may_keep_unused: false,
                ..grant
            };
            pair.pool
                .handle_grant(&grant, LAGGING_HOLDER_SHARING, pair.now.wall);
        }
        assert!(pair.pool.needs_report(false));
        assert_eq!(pair.end_request(ticket), is_served);
    }
}

#[test]
fn without_leases_a_new_level_does_not_hide_the_tokens_granted_to_other_nodes() {
    let mut pair = HolderAndArbiter::new();
    pair.enqueue_request(1);
    for mut grant in pair.deliver_report_after(0) {
        grant.used_by_others += SHAPE.refill_nanos(3);
        pair.pool
            .handle_grant(&grant, LAGGING_HOLDER_SHARING, pair.now.wall);
    }
    assert!(pair.pool.needs_report(true));
    let (counters, rule, key) = (Counters::new(64), RuleId(1), KeyHash(2));
    let level = registers(&counters, PoolKey { rule, key });
    pair.pool
        .handle_new_level(level, LAGGING_HOLDER_SHARING, pair.now.wall);
    assert_eq!(
        pair.pool.available_capacity(LAGGING_HOLDER_SHARING),
        SHAPE.capacity - 4
    );
}

#[test]
fn a_holder_stops_denying_by_its_last_level_when_it_returns_to_its_implicit_lease() {
    for may_keep in [false, true] {
        let mut pair = HolderAndArbiter::new();
        let ticket = pair.enqueue_request(5);
        pair.exchange_messages_after(0);
        assert!(pair.end_request(ticket));
        pair.pool.settle_hold(5, 5, LAGGING_HOLDER_SHARING);
        for grant in pair.deliver_report_after(0) {
            let closing = PoolGrant {
                may_keep_unused: may_keep,
                is_lease_closed: true,
                ..grant
            };
            pair.pool
                .handle_grant(&closing, LAGGING_HOLDER_SHARING, pair.now.wall);
        }
        // Refunds on other nodes may have filled the bucket, and the arbiter no longer sends the bucket level to this node.
        let asks = pair.pool.enqueue(
            (u64::MAX, SHAPE.capacity),
            None,
            LAGGING_HOLDER_SHARING,
            pair.now.wall,
        );
        assert_eq!(asks, may_keep);
    }
}
