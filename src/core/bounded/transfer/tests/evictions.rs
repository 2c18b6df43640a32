//! Grants in rows that inherited the count of an evicted row. After `weir mode gossip --now`, peers report grants until the
//! window ends, and a node that started after the switch can evict those rows.

use weir_rules::{GossipSendThresholds, Hits, Period, RowKey, Rule, SyncMode};

use super::cluster::{TestCluster, WINDOW, key_hash};
use crate::bounded::replica_hash;
use crate::decide::{Charge, Limiter, Outcome};
use crate::gossip::codec::{self, Body, Delta, DeltaRow, Frame, Grant, Interval};

const LIMIT: u64 = 20;
const KEYS_MAX: u32 = 64;
/// The hits of each key on the first node, before any peer reports.
const LOCAL_HITS: u64 = 3;

fn gossip_limiter() -> Limiter {
    let rule = Rule::new("a", [format!("{LIMIT}/minute").parse().unwrap()]);
    Limiter::new(
        vec![rule],
        SyncMode::Gossip,
        GossipSendThresholds::default(),
        KEYS_MAX,
    )
}

fn row_key(cluster: &TestCluster<'_>, key: u128) -> RowKey {
    RowKey {
        rule: cluster.limiter(0).rules()[0].id(Period::Minute),
        window: WINDOW,
        key: key_hash(key),
    }
}

/// Returns how many of `requests` the first node admits.
fn admit(cluster: &TestCluster<'_>, key: u128, requests: u64) -> u64 {
    let charge = Charge {
        rule: 0,
        key: key_hash(key),
        hits: Hits::ONE,
    };
    let decide = |_| cluster.limiter(0).check(&[charge], cluster.now(0).wall).outcome;
    let outcomes = (0..requests).map(decide);
    outcomes.filter(|outcome| *outcome == Outcome::Admitted).count() as u64
}

/// Tells the first node that the second has admitted `admitted` hits, and granted `granted` tokens to the third.
fn report(cluster: &mut TestCluster<'_>, key: u128, version: u64, (admitted, granted): (u64, u64)) {
    let grant = Grant {
        taker: replica_hash(&cluster.nodes[2].id),
        hits: granted,
    };
    let (sender, now) = (cluster.nodes[1].id.clone(), cluster.now(0));
    let frame = Frame {
        sender: sender.clone(),
        sent_at: now.wall,
        body: Body::Deltas(vec![Delta {
            log: sender,
            interval: Interval {
                after: version - 1,
                to: version,
            },
            complete_at: version,
            paused: false,
            rows: vec![DeltaRow {
                version,
                subject: None,
                key: row_key(cluster, key),
                count: admitted + granted,
                grants: (granted > 0).then_some(grant).into_iter().collect(),
            }],
        }]),
    };
    let node = &mut cluster.nodes[0].replication;
    node.handle_datagram(&codec::encode(&frame), now).unwrap();
}

#[test]
fn decisions_and_the_arbiter_keep_the_evicted_hits_of_a_client_after_a_peer_reports_grants() {
    let histories: [&[(u64, u64)]; 4] = [
        &[(2, 4)],
        &[(1, 0), (2, 4)],
        &[(2, 4), (5, 4)],
        &[(2, 4), (2, 4), (3, 9)],
    ];
    for (history, is_evicted) in histories.into_iter().flat_map(|h| [(h, true), (h, false)]) {
        let limiters = [(); 3].map(|()| gossip_limiter());
        let mut cluster = TestCluster::new(&limiters, LIMIT, 1);
        let mut keys = 1..=u128::from(KEYS_MAX) + 1;
        for key in keys.clone() {
            assert_eq!(admit(&cluster, key, LOCAL_HITS), LOCAL_HITS);
        }
        let has_row = |key| limiters[0].counters().find(&row_key(&cluster, key)).is_some();
        let key = keys.find(|key| has_row(*key) != is_evicted).unwrap();

        for (version, counts) in (1..).zip(history) {
            report(&mut cluster, key, version, *counts);
        }
        let counter = row_key(&cluster, key);
        let (_, known) = cluster.nodes[0].replication.borrow_transfers();
        let evicted_hits = if is_evicted { LOCAL_HITS } else { 0 };
        assert_eq!(known.hits_from_evicted_row(&counter), evicted_hits, "{history:?}");

        let (peer_hits, _) = history.last().unwrap();
        let left = admit(&cluster, key, LIMIT);
        assert_eq!(
            left,
            LIMIT - LOCAL_HITS - peer_hits,
            "{history:?}, evicted: {is_evicted}"
        );
    }
}
