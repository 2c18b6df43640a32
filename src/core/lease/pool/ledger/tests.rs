use std::time::Duration;

use weir_rules::{Now, UnixMillis};

use super::{PoolCluster, PoolLedger};
use crate::gossip::codec::LeaseMessage;
use crate::gossip::log::version_log::OriginIndex;
use crate::lease::bucket::balance::PoolShape;
use crate::lease::peers::cluster::Cluster;
use crate::lease::pool::message::PoolGrant;
use crate::lease::pool::state::{Pool, PoolSharing};

const HOLDER: OriginIndex = OriginIndex(1);
/// The sharing state of a lagging holder. With more nodes than tokens, it has no implicit lease.
const SHARING: PoolSharing = PoolSharing {
    nodes: 100,
    has_implicit_leases: false,
    round_trip: Duration::ZERO,
};
const SHAPE: PoolShape = PoolShape {
    capacity: 20,
    rate: 4,
    period_millis: 1_000,
};

/// A lagging holder and its arbiter.
struct Fixture {
    pool: Pool,
    ledger: PoolLedger,
    serial: u64,
    now: Now,
}

impl Fixture {
    fn new() -> Self {
        Self {
            pool: Pool::new(SHAPE),
            ledger: PoolLedger::new(SHAPE, false),
            serial: 0,
            now: Now::default(),
        }
    }

    /// Adds a waiting request, and returns its ticket.
    fn request(&mut self, cost: u64) -> u64 {
        self.serial += 1;
        assert!(
            self.pool
                .enqueue((self.serial, cost), None, SHARING, self.now.wall)
        );
        self.serial
    }

    /// Delivers a report `millis` later, and returns the answers.
    fn report_after(&mut self, millis: u64) -> Vec<PoolGrant> {
        self.serial += 1;
        self.now.wall = UnixMillis(self.now.wall.0 + millis);
        self.now.monotonic += Duration::from_millis(millis);
        let report = self.pool.report(self.serial, false, SHARING, self.now.wall);
        let cluster = Cluster {
            reachable: &[HOLDER],
            lagging: &[HOLDER],
            nodes: SHARING.nodes,
            timeout: Duration::from_secs(1),
            retry_interval: Duration::from_millis(10),
        };
        let view = PoolCluster {
            cluster,
            suspects: &[],
            standby_slots: &|_| 0,
        };
        let mut messages = Vec::new();
        self.ledger.handle_report(HOLDER, &report, self.now);
        self.ledger.allocate(view, self.now, &mut messages);
        let grants = messages.into_iter().filter_map(|(_, message)| match message {
            LeaseMessage::PoolGrant(grant) => Some(grant),
            _ => None,
        });
        grants.collect()
    }

    fn exchange_after(&mut self, millis: u64) {
        for grant in self.report_after(millis) {
            self.pool.handle_grant(&grant, SHARING, self.now.wall);
        }
    }

    /// Ends a request, and returns whether it was served.
    fn end(&mut self, ticket: u64) -> bool {
        self.pool.cancel(ticket, SHARING)
    }
}

#[test]
fn a_dropped_grant_still_serves_its_request() {
    let mut pair = Fixture::new();
    let ticket = pair.request(1);
    pair.report_after(0);
    pair.exchange_after(100);
    assert!(pair.end(ticket));
    assert_eq!(pair.pool.used(), 1);
}

#[test]
fn a_holder_stops_denying_by_its_last_level_when_it_returns_to_its_implicit_lease() {
    for may_keep in [false, true] {
        let mut pair = Fixture::new();
        let ticket = pair.request(5);
        pair.exchange_after(0);
        assert!(pair.end(ticket));
        pair.pool.settle(5, 5, SHARING);
        for grant in pair.report_after(0) {
            let closing = PoolGrant {
                may_keep,
                is_closed: true,
                ..grant
            };
            pair.pool.handle_grant(&closing, SHARING, pair.now.wall);
        }
        // Refunds on other nodes may have filled the bucket, and the arbiter no longer sends its level to this one.
        let asks = pair
            .pool
            .enqueue((u64::MAX, SHAPE.capacity), None, SHARING, pair.now.wall);
        assert_eq!(asks, may_keep);
    }
}
