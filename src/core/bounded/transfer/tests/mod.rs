mod cluster;
mod evictions;

use proptest::prelude::*;
use rand::Rng as _;
use weir_rules::{Hits, KeyHash, Period, Window};

use super::*;
use crate::bounded::{TokenReply, TokenRequest};
use crate::decide::Charge;
use crate::gossip::Replication;
use crate::gossip::codec::{self, Body, FRAME_VERSION_TOKENS, Frame, Version};
use crate::replica::Generation;
use cluster::{Faults, NO_FAULTS, TestCluster, WINDOW, WINDOW_START, build_limiters, key_hash};

/// Sends `requests` requests that cost `hits` each, at a rate of `per_step` per millisecond. Each goes to a random node in
/// `at`.
fn send_load(cluster: &mut TestCluster<'_>, at: &[usize], (requests, per_step): (u64, u64), hits: u32) {
    let mut left = requests;
    while left > 0 {
        for _ in 0..per_step.min(left) {
            let node = at[cluster.rng.random_range(0..at.len())];
            cluster.submit_request(node, 1, hits);
            left -= 1;
        }
        cluster.step();
    }
    cluster.run_for_millis(40);
    assert_eq!(cluster.waiter_count(), 0);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    /// Tests that the cluster never admits more than the limit, under any network faults. Also tests that token requests stop
    /// once there is no demand.
    #[test]
    fn never_more_than_the_limit_is_admitted_over_any_network(
        nodes in 2..5_usize,
        limit in 1..80_u64,
        hits_max in 1..4_u32,
        faults in (0..40_u32, 0..30_u32, 1..30_u64),
        seed: u64,
    ) {
        let limiters = build_limiters(nodes, limit);
        let mut cluster = TestCluster::new(&limiters, limit, seed >> 1);
        let (lost, repeated, delay_max) = faults;
        cluster.faults = Faults { loss_percent: lost, duplicate_percent: repeated, delay_max_millis: delay_max };
        for node in 0..nodes {
            cluster.nodes[node].skew_millis = cluster.rng.random_range(0..40);
        }
        let decided_late = cluster.rng.random_range(0..nodes);
        for node in (0..nodes).filter(|node| *node != decided_late) {
            cluster.assign_share(node);
        }
        for step in 0..400 {
            if step == 30 {
                cluster.assign_share(decided_late);
            }
            for _ in 0..cluster.rng.random_range(0..3) {
                let (node, hits) = (cluster.rng.random_range(0..nodes), cluster.rng.random_range(1..=hits_max));
                let key = cluster.rng.random_range(0..2);
                cluster.submit_request(node, key, hits);
            }
            cluster.step();
        }
        cluster.run_for_millis(300);
        let asks = cluster.token_request_count();
        cluster.run_for_millis(300);
        prop_assert_eq!(cluster.token_request_count(), asks, "somebody asks for ever");
        // Tokens remain only because the requests were too large for them. Requests of one hit can use all of them.
        cluster.faults = NO_FAULTS;
        for _ in 0..5 * limit.max(10) {
            let node = cluster.rng.random_range(0..nodes);
            cluster.submit_request(node, 0, 1);
            cluster.run_for_millis(2);
        }
        prop_assert_eq!(cluster.admitted_hits(0), limit);
    }
}

#[test]
fn a_healthy_cluster_admits_the_whole_limit_and_not_a_hit_more_whatever_the_traffic() {
    for (nodes, limit) in [(2, 100), (3, 300), (3, 5), (5, 7), (10, 1_000), (1, 10)] {
        for at in [0..nodes, 0..1, nodes - 1..nodes] {
            for (hits, per_step) in [(1, 1), (1, 20), (1, 10 * limit), (3, 5)] {
                let limiters = build_limiters(nodes, limit);
                let mut cluster = TestCluster::new(&limiters, limit, limit);
                cluster.assign_all_shares();
                let at: Vec<usize> = at.clone().collect();
                send_load(&mut cluster, &at, (10 * limit, per_step), hits);
                // The wait queue rejected part of the burst, so send more requests at a lower rate.
                send_load(&mut cluster, &at, (limit, 1), hits);
                let rest = limit - cluster.admitted_hits(1);
                let what = format!("{nodes} nodes, {limit}, at {at:?}, {hits} hits, {per_step} at once");
                assert!(
                    rest < u64::from(hits),
                    "{what}: {rest} left of {:?}",
                    cluster.request_counts
                );
            }
        }
    }
}

#[test]
fn few_requests_wait_where_the_limit_is_large_against_the_cluster() {
    for nodes in [3, 10] {
        let limit = 100 * nodes as u64;
        for at in [(0..nodes).collect::<Vec<_>>(), vec![0]] {
            let limiters = build_limiters(nodes, limit);
            let mut cluster = TestCluster::new(&limiters, limit, 7);
            cluster.assign_all_shares();
            send_load(&mut cluster, &at, (3 * limit, 1), 1);
            assert_eq!(cluster.admitted_hits(1), limit, "{:?}", cluster.request_counts);
            let waited = cluster.request_counts.waited
                - cluster.request_counts.denied_exhausted
                - cluster.request_counts.timed_out;
            assert!(
                waited * 20 <= limit,
                "{waited} of {limit} waited: {:?}",
                cluster.request_counts
            );
        }
    }
}

#[test]
fn of_five_hits_over_three_nodes_exactly_five_pass_whichever_nodes_are_asked() {
    for seed in 0..200 {
        let limiters = build_limiters(3, 5);
        let mut cluster = TestCluster::new(&limiters, 5, seed);
        cluster.assign_all_shares();
        for _ in 0..10 {
            let node = cluster.rng.random_range(0..3);
            cluster.submit_request(node, 1, 1);
            cluster.run_for_millis(25);
            // Requests arrive one at a time, so none is denied while a token is left.
            let asked = cluster.request_counts.admitted
                + cluster.request_counts.denied
                + cluster.request_counts.denied_exhausted
                + cluster.request_counts.timed_out;
            assert_eq!(
                cluster.admitted_hits(1),
                asked.min(5),
                "seed {seed}: {:?}",
                cluster.request_counts
            );
        }
    }
}

#[test]
fn denials_are_immediate_while_all_peers_are_empty() {
    let limiters = build_limiters(3, 9);
    let mut cluster = TestCluster::new(&limiters, 9, 1);
    // The last node has not taken its share yet.
    (0..2).for_each(|node| cluster.assign_share(node));
    cluster.run_for_millis(2_000);
    send_load(&mut cluster, &[0, 1], (30, 1), 1);
    assert_eq!(cluster.admitted_hits(1), 6, "{:?}", cluster.request_counts);
    let (before, asks) = (cluster.request_counts, cluster.token_request_count());
    send_load(&mut cluster, &[0, 1], (30, 1), 1);
    assert_eq!(
        (cluster.request_counts.waited, cluster.token_request_count()),
        (before.waited, asks)
    );
    assert_eq!(cluster.request_counts.denied, before.denied + 30);
    assert_eq!(cluster.nodes[0].replication.transfer_stats().exhausted, 1);
    // The last node takes its share late, and notifies the nodes that requested tokens from it.
    cluster.assign_share(2);
    cluster.run_for_millis(5);
    assert_eq!(cluster.nodes[0].replication.transfer_stats().exhausted, 0);
    send_load(&mut cluster, &[0, 1], (30, 1), 1);
    assert_eq!(cluster.admitted_hits(1), 9, "{:?}", cluster.request_counts);
}

#[test]
fn an_empty_peer_is_asked_again_when_it_reappears_and_after_a_second() {
    for reappears in [true, false] {
        let limiters = build_limiters(3, 9);
        let mut cluster = TestCluster::new(&limiters, 9, 1);
        (0..2).for_each(|node| cluster.assign_share(node));
        cluster.run_for_millis(2_000);
        send_load(&mut cluster, &[0, 1], (30, 1), 1);
        // The last node takes its share late, and its notifications are lost.
        cluster.cut_links = vec![(2, 0), (2, 1)];
        cluster.assign_share(2);
        cluster.run_for_millis(100);
        cluster.cut_links.clear();
        if reappears {
            for alive in [false, true] {
                cluster.nodes[2].is_alive = alive;
                cluster.announce_members();
            }
        } else {
            send_load(&mut cluster, &[0, 1], (30, 1), 1);
            assert_eq!(cluster.admitted_hits(1), 6, "{:?}", cluster.request_counts);
            cluster.run_for_millis(1_000);
        }
        send_load(&mut cluster, &[0, 1], (30, 1), 1);
        assert_eq!(cluster.admitted_hits(1), 9, "{:?}", cluster.request_counts);
    }
}

#[test]
fn an_exhausted_node_asks_for_a_grant_that_its_requester_did_not_spend() {
    let limiters = build_limiters(2, 100);
    let mut cluster = TestCluster::new(&limiters, 100, 1);
    cluster.assign_all_shares();
    // Node 0 keeps 10 tokens, and learns that node 1 has none.
    for (node, hits) in [(1, 50), (0, 40), (0, 20)] {
        cluster.submit_request(node, 1, hits);
    }
    cluster.run_for_millis(200);
    assert_eq!(cluster.nodes[0].replication.transfer_stats().exhausted, 1);
    // A request waits for these tokens at node 1, but does not spend them.
    let charge = Charge {
        rule: 0,
        key: key_hash(1),
        hits: Hits::try_new(10).unwrap(),
    };
    let decision = limiters[1].check(&[charge], cluster.now(1).wall);
    let waiting = limiters[1].waiting().enter(&decision.short).unwrap();
    assert!(limiters[1].want(&decision.short));
    cluster.run_for_millis(5);
    drop(waiting);
    assert_eq!(cluster.nodes[1].replication.transfer_stats().received, 10);

    cluster.run_for_millis(120);
    // The first request causes the ask, but does not wait for a peer that was empty.
    send_load(&mut cluster, &[0], (1, 1), 10);
    send_load(&mut cluster, &[0], (1, 1), 10);
    assert_eq!(cluster.admitted_hits(1), 100, "{:?}", cluster.request_counts);
}

#[test]
fn a_partition_keeps_the_rights_of_each_side_there_and_gives_them_back_when_it_heals() {
    let limiters = build_limiters(3, 30);
    let mut cluster = TestCluster::new(&limiters, 30, 1);
    cluster.assign_all_shares();
    cluster.cut_links = vec![(0, 2), (2, 0), (1, 2), (2, 1)];
    send_load(&mut cluster, &[0], (100, 1), 1);
    assert_eq!(cluster.admitted_hits(1), 20, "{:?}", cluster.request_counts);
    assert!(
        cluster.request_counts.timed_out > 0,
        "what the third has is not known"
    );
    cluster.cut_links.clear();
    cluster.run_for_millis(100);
    send_load(&mut cluster, &[0], (100, 1), 1);
    assert_eq!(cluster.admitted_hits(1), 30, "{:?}", cluster.request_counts);
}

#[test]
fn the_last_live_node_detects_exhaustion() {
    let limiters = build_limiters(2, 10);
    let mut cluster = TestCluster::new(&limiters, 10, 1);
    cluster.assign_all_shares();
    cluster.nodes[1].is_alive = false;
    send_load(&mut cluster, &[0], (10, 1), 1);
    // The dead node is still considered alive, so requests wait for its reply and time out.
    let timed_out = cluster.request_counts.timed_out;
    assert_eq!((cluster.admitted_hits(1), timed_out), (5, 5));
    cluster.announce_members();
    send_load(&mut cluster, &[0], (10, 1), 1);
    assert_eq!(
        (cluster.admitted_hits(1), cluster.request_counts.timed_out),
        (5, timed_out)
    );
    assert!(cluster.request_counts.denied >= 9, "{:?}", cluster.request_counts);
}

/// Makes the node `leaver` leave, and returns the final version of its log.
///
/// `successor` inherits from `leaver` and from the replicas in `before`, which are given with their final log versions.
/// `shares_first` selects whether the successor receives the shares before or after it takes over the rows.
fn hand_off(
    cluster: &mut TestCluster<'_>,
    leaver: usize,
    successor: usize,
    before: &[(usize, Version)],
    shares_first: bool,
) -> Version {
    // Let the requests in flight finish first, because a leaving node admits nothing.
    cluster.run_for_millis(25);
    let now = cluster.now(leaver);
    cluster.nodes[leaver].replication.handle_leave(now);
    let mut left = 3_000;
    let last = loop {
        if let Some(released) = cluster.nodes[leaver].replication.released_version() {
            let mut needed = before.iter().copied().chain([(leaver, released)]);
            let successor = &cluster.nodes[successor].replication;
            if needed.all(|(index, last)| successor.held(&cluster.nodes[index].id) >= last) {
                break released;
            }
        }
        cluster.step();
        left -= 1;
        assert!(left > 0, "the heir never holds all logs");
    };
    let before = before.iter().map(|(index, _)| *index);
    let all: Vec<usize> = before.chain([leaver]).collect();
    let memberships = all
        .iter()
        .chain([&successor])
        .map(|index| cluster.membership(*index));
    let memberships: Vec<_> = memberships.collect();
    let ids: Vec<_> = all.iter().map(|index| cluster.nodes[*index].id.clone()).collect();
    let node = &mut cluster.nodes[successor];
    if shares_first {
        node.shares.replace(memberships);
        node.replication.inherit(&ids);
    } else {
        node.replication.inherit(&ids);
        node.shares.replace(memberships);
        node.replication.inherit(&ids);
    }
    let heirs = [cluster.nodes[successor].id.clone()];
    cluster.nodes[leaver].is_alive = false;
    cluster.announce_members();
    for index in 0..cluster.nodes.len() {
        cluster.nodes[index].replication.note_heirs(&heirs);
    }
    last
}

#[test]
fn heirs_spend_what_leavers_left_of_every_key_and_not_a_hit_more() {
    for shares_first in [false, true] {
        for seed in 0..20 {
            let limiters = build_limiters(4, 40);
            let mut cluster = TestCluster::new(&limiters, 40, seed);
            cluster.assign_all_shares();
            cluster.faults = Faults {
                loss_percent: 10,
                duplicate_percent: 10,
                delay_max_millis: 10,
            };
            // Some of these requests need transfers and some do not. One key stays unused until all departures are complete.
            for _ in 0..cluster.rng.random_range(5..60) {
                let (node, key) = (cluster.rng.random_range(0..4), cluster.rng.random_range(0..3));
                cluster.submit_request(node, key, 1);
                cluster.step();
            }
            // A grant to the departing node is still in transit when the node leaves.
            cluster.cut_links = vec![(1, 0)];
            for _ in 0..12 {
                cluster.submit_request(0, 4, 1);
                cluster.step();
            }
            cluster.cut_links.clear();
            let last = hand_off(&mut cluster, 0, 2, &[], shares_first);
            for _ in 0..20 {
                let key = cluster.rng.random_range(0..5);
                cluster.submit_request(2, key, 1);
                cluster.step();
            }
            hand_off(&mut cluster, 2, 1, &[(0, last)], shares_first);
            cluster.faults = NO_FAULTS;
            for key in 0..6 {
                for _ in 0..60 {
                    let node = [1, 3][cluster.rng.random_range(0..2)];
                    cluster.submit_request(node, key, 1);
                    cluster.run_for_millis(2);
                }
                assert_eq!(
                    cluster.admitted_hits(key),
                    40,
                    "key {key}, seed {seed}: {:?}",
                    cluster.request_counts
                );
            }
        }
    }
}

#[test]
fn a_leaver_grants_nothing_and_asks_nobody() {
    let limiters = build_limiters(2, 20);
    let mut cluster = TestCluster::new(&limiters, 20, 1);
    cluster.assign_all_shares();
    let now = cluster.now(1);
    cluster.nodes[1].replication.handle_leave(now);
    send_load(&mut cluster, &[0, 1], (60, 1), 1);
    assert_eq!(cluster.admitted_hits(1), 20);
    let stats = cluster.nodes[1].replication.transfer_stats();
    assert_eq!((stats.granted, stats.asks), (0, 0));
    assert_eq!(
        cluster.request_counts.timed_out, 0,
        "nobody waits for what cannot come"
    );
}

#[test]
fn where_a_peer_speaks_no_version_that_moves_rights_each_spends_its_share() {
    let limiters = build_limiters(3, 30);
    let mut cluster = TestCluster::new(&limiters, 30, 1);
    cluster.assign_all_shares();
    for node in &mut cluster.nodes {
        node.replication.set_frame_version(FRAME_VERSION_TOKENS - 1);
    }
    send_load(&mut cluster, &[0], (30, 1), 1);
    assert_eq!(
        (
            cluster.admitted_hits(1),
            cluster.token_request_count(),
            cluster.request_counts.timed_out
        ),
        (10, 0, 0)
    );
    for node in &mut cluster.nodes {
        node.replication.set_frame_version(FRAME_VERSION_TOKENS);
    }
    send_load(&mut cluster, &[0], (30, 1), 1);
    assert_eq!(cluster.admitted_hits(1), 30, "{:?}", cluster.request_counts);
}

/// Returns a frame in which `requester` requests tokens for a key from the first node.
fn request_frame(cluster: &TestCluster<'_>, requester: &ReplicaId, key: u128, window: Window) -> Vec<u8> {
    let rule = cluster.limiter(0).rules()[0].id(Period::Minute);
    let ask = TokenRequest {
        held: 0,
        target: 1,
        need: 1,
    };
    codec::encode(&Frame {
        sender: requester.clone(),
        sent_at: cluster.now(0).wall,
        body: Body::Transfers(vec![Transfer {
            key: RowKey {
                rule,
                window,
                key: KeyHash(key),
            },
            kind: TransferKind::Ask(ask),
        }]),
    })
}

fn drain_token_replies(core: &mut Replication) -> Vec<TokenReply> {
    let sent = std::iter::from_fn(|| core.poll_transmit());
    let bodies = sent.map(|transmit| codec::decode(&transmit.payload).unwrap().body);
    let transfers = bodies.flat_map(|body| match body {
        Body::Transfers(transfers) => transfers,
        _ => Vec::new(),
    });
    transfers
        .filter(|transfer| recipient::is_recipient(&[*transfer], 0).is_none())
        .filter_map(|transfer| match transfer.kind {
            TransferKind::Answer(answer) => Some(answer),
            TransferKind::Ask(_) => None,
        })
        .collect()
}

#[test]
fn a_reply_counts_if_it_names_this_replica_or_names_none_and_was_sent_after_its_start() {
    let (before, after) = (UnixMillis(WINDOW_START.0 - 2), WINDOW_START);
    for (names_this_replica, sent_at, received) in [
        (Some(true), before, 5),
        (Some(false), after, 0),
        (None, after, 5),
        (None, before, 0),
    ] {
        let limiters = build_limiters(2, 10);
        let mut cluster = TestCluster::started_at(&limiters, 10, 1, UnixMillis(WINDOW_START.0 - 1));
        let me = cluster.nodes[0].id.clone();
        cluster.cut_links.push((0, 1));
        cluster.submit_request(0, 1, 1);
        cluster.run_for_millis(15);
        let rule = cluster.limiter(0).rules()[0].id(Period::Minute);
        let reply = Transfer {
            key: RowKey {
                rule,
                window: WINDOW,
                key: key_hash(1),
            },
            kind: TransferKind::Answer(TokenReply {
                granted: 5,
                empty: false,
            }),
        };
        let recipient = names_this_replica.map(|is_me| replica_hash(&me) ^ u64::from(!is_me));
        let header = recipient.and_then(|hash| recipient::recipient_header(&[reply], hash));
        let frame = codec::encode(&Frame {
            sender: cluster.nodes[1].id.clone(),
            sent_at,
            body: Body::Transfers(header.into_iter().chain([reply]).collect()),
        });
        let now = cluster.now(0);
        let core = &mut cluster.nodes[0].replication;
        core.handle_datagram(&frame, now).unwrap();
        assert_eq!(
            core.transfer_stats().received,
            received,
            "{names_this_replica:?}, sent at {sent_at}"
        );
    }
}

#[test]
fn a_row_names_sixteen_takers_and_later_askers_hear_that_there_is_nothing() {
    let limiters = build_limiters(1, 1_000);
    let mut cluster = TestCluster::new(&limiters, 1_000, 1);
    cluster.assign_all_shares();
    let askers: Vec<ReplicaId> = (0..20)
        .map(|n| ReplicaId {
            node: format!("asker{n}").parse().unwrap(),
            generation: Generation(1),
        })
        .collect();
    let live: Vec<_> = askers
        .iter()
        .map(|id| (id.clone(), ([127, 0, 0, 1], 9).into()))
        .collect();
    let now = cluster.now(0);
    cluster.nodes[0].replication.handle_membership(&live, now);
    let frames: Vec<_> = askers
        .iter()
        .map(|id| request_frame(&cluster, id, 1, WINDOW))
        .collect();
    let core = &mut cluster.nodes[0].replication;
    // Deliver each frame twice. A repeated request transfers no more tokens.
    for frame in frames.iter().chain(&frames) {
        core.handle_datagram(frame, now).unwrap();
    }
    let replies = drain_token_replies(core);
    assert_eq!(replies.iter().filter(|answer| answer.granted == 1).count(), 32);
    assert_eq!(
        replies
            .iter()
            .filter(|answer| answer.granted == 0 && answer.empty)
            .count(),
        8
    );
    assert_eq!(core.transfer_stats().granted, 16);
    // All grants are replicated with the row.
    cluster.elapsed += Duration::from_millis(200);
    let now = cluster.now(0);
    let core = &mut cluster.nodes[0].replication;
    core.handle_timeout(now);
    let sent = std::iter::from_fn(|| core.poll_transmit());
    let bodies = sent.map(|transmit| codec::decode(&transmit.payload).unwrap().body);
    let rows = bodies.flat_map(|body| match body {
        Body::Deltas(deltas) => deltas.into_iter().flat_map(|delta| delta.rows).collect(),
        _ => Vec::new(),
    });
    let grants: Vec<_> = rows.map(|row| (row.count, row.grants.len())).collect();
    assert_eq!(grants, [(16, codec::GRANTS_PER_ROW_MAX)]);
}

#[test]
fn asks_for_windows_that_are_not_open_make_no_rows_and_those_of_others_only_so_many() {
    let limiters = build_limiters(1, 1_000);
    let mut cluster = TestCluster::new(&limiters, 1_000, 1);
    cluster.assign_all_shares();
    let requester = ReplicaId {
        node: "asker".parse().unwrap(),
        generation: Generation(1),
    };
    let now = cluster.now(0);
    let live = [(requester.clone(), ([127, 0, 0, 1], 9).into())];
    cluster.nodes[0].replication.handle_membership(&live, now);
    let minute = Duration::from_secs(60);
    for (window, empty) in [
        (
            Window {
                start: WINDOW.end,
                end: WINDOW.end.plus(minute),
            },
            false,
        ),
        (
            Window {
                start: WINDOW_START.minus(minute),
                end: WINDOW_START,
            },
            true,
        ),
    ] {
        let frame = request_frame(&cluster, &requester, 1, window);
        let core = &mut cluster.nodes[0].replication;
        core.handle_datagram(&frame, now).unwrap();
        assert_eq!(drain_token_replies(core), [TokenReply { granted: 0, empty }]);
        assert_eq!(core.transfer_stats().rows, 0);
    }
    let capacity = cluster.limiter(0).counters().capacity();
    for key in 0..2 * u128::from(capacity) {
        let spread = key.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835);
        let frame = request_frame(&cluster, &requester, spread, WINDOW);
        cluster.nodes[0].replication.handle_datagram(&frame, now).unwrap();
    }
    assert_eq!(cluster.limiter(0).counters().live_rows(), capacity);
}

#[test]
fn a_row_and_all_that_is_known_of_its_transfers_go_together() {
    let limiters = build_limiters(3, 9);
    let mut cluster = TestCluster::new(&limiters, 9, 1);
    cluster.assign_all_shares();
    send_load(&mut cluster, &[0, 1], (30, 1), 1);
    let total: u64 = cluster
        .nodes
        .iter()
        .map(|node| node.replication.transfer_stats().rows)
        .sum();
    assert_eq!(total, 3);
    cluster.elapsed += Duration::from_secs(71);
    cluster.run_for_millis(200);
    for node in &cluster.nodes {
        let stats = node.replication.transfer_stats();
        assert_eq!((stats.rows, stats.exhausted), (0, 0));
        assert!(!node.replication.has_pending_token_transfers());
    }
}

#[test]
fn what_decisions_see_of_peers_adds_up_to_what_the_cluster_admitted() {
    let limiters = build_limiters(3, 300);
    let mut cluster = TestCluster::new(&limiters, 300, 1);
    cluster.assign_all_shares();
    send_load(&mut cluster, &[0], (180, 1), 1);
    send_load(&mut cluster, &[1, 2], (60, 1), 1);
    cluster.run_for_millis(400);
    assert!(
        cluster
            .nodes
            .iter()
            .any(|node| node.replication.transfer_stats().granted > 0)
    );
    for limiter in &limiters {
        limiter.counters().for_each_live(|_, view| {
            assert_eq!(view.own + view.peers, 240, "{view:?}");
        });
    }
}
