//! Concurrency slots after crashes and disconnects.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use cluster_tests::clients::probes::{take_concurrency_slots, take_exact_slots};
use cluster_tests::clients::raw_connection::{RawConnection, WEBSOCKET_HEADERS};
use cluster_tests::upstream::RESPONSE_DELAY_HEADER;
use cluster_tests::{Cluster, DEADLINE, await_with_stall_timeout, wait_until};
use futures_util::future::join_all;
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::ResultColumn;

pub(crate) const CONCURRENCY_LIMIT: usize = 20;

const LEAK_TEST_REQUEST_COUNT: usize = 100_000;
const NODE_KILL_COUNT: usize = 6;
const CLIENT_COUNT: u64 = 400;
/// The route and client identity pairs of the leak test. The route `slots` has no queue, and `waiting` has one.
const ROUTES_AND_IDENTITIES: [(&str, &str); 4] = [
    ("slots", "leak-0"),
    ("slots", "leak-1"),
    ("waiting", "leak-2"),
    ("waiting", "leak-3"),
];
const DISCONNECT_PROBABILITY: f64 = 0.1;
const WEBSOCKET_UPGRADE_PROBABILITY: f64 = 0.02;
/// A slot that has not returned this long after the last request has leaked.
const SLOT_LEAK_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_millis(10);

/// The numbers of sent and answered requests, over all clients.
#[derive(Default)]
struct RequestProgress {
    sent_count: AtomicUsize,
    answered_count: AtomicUsize,
}

/// Kills a node that holds all concurrency slots of a key, and measures the time until the other nodes have acquired them. Runs
/// once for the newest node and once for the oldest, which is the arbiter.
pub(crate) async fn measure_crash_recovery(cluster: &mut Cluster) -> ResultColumn {
    let mut column = Vec::new();
    for (name, victim) in [("newest", cluster.nodes.len() - 1), ("oldest", 0)] {
        let (identity, mut others) = (format!("crash-{name}"), cluster.proxy_addresses());
        let holder = [others.remove(victim)];
        let take_all = async || take_exact_slots(&holder, "slots", &identity, CONCURRENCY_LIMIT).await;
        let _held = wait_until("one node holds all slots", DEADLINE, take_all).await;
        let (killed, mut taken) = (Instant::now(), Vec::new());
        cluster.nodes[victim].kill();
        wait_until("the slots return", DEADLINE, async || {
            let missing = others.iter().cycle().take(CONCURRENCY_LIMIT - taken.len());
            let attempts =
                missing.map(|node| take_concurrency_slots(std::slice::from_ref(node), "slots", &identity, 1));
            for sockets in join_all(attempts).await {
                taken.extend(sockets?);
            }
            let count = taken.len();
            (count == CONCURRENCY_LIMIT)
                .then_some(())
                .ok_or(format!("{count} have"))
        })
        .await;
        column.push((
            format!("Slots return after killing the {name} node"),
            format!("{:.1} s", killed.elapsed().as_secs_f64()),
        ));
        cluster.nodes[victim].start();
        cluster.await_formed().await;
    }
    column
}

/// Sends requests with random disconnects while nodes are killed, and then counts the free slots.
pub(crate) async fn measure_slot_leaks(cluster: &mut Cluster) -> ResultColumn {
    let (nodes, progress) = (cluster.proxy_addresses(), Arc::new(RequestProgress::default()));
    let mut clients = JoinSet::new();
    for seed in 0..CLIENT_COUNT {
        let rng = StdRng::seed_from_u64(seed);
        clients.spawn(send_random_requests(nodes.clone(), Arc::clone(&progress), rng));
    }
    let load = async {
        // A restart would erase a leak, so one node is never killed.
        let mut rng = StdRng::seed_from_u64(CLIENT_COUNT);
        for kill in 1..=NODE_KILL_COUNT {
            while progress.sent_count.load(Relaxed) < LEAK_TEST_REQUEST_COUNT * kill / (NODE_KILL_COUNT + 1) {
                sleep(RETRY_DELAY).await;
            }
            let node = &mut cluster.nodes[rng.random_range(1..nodes.len())];
            node.kill();
            node.start();
            node.await_ready().await;
        }
        clients.join_all().await;
    };
    await_with_stall_timeout("answered requests", DEADLINE, &progress.answered_count, load).await;
    cluster.await_formed().await;
    let ended = Instant::now();
    let missing = ROUTES_AND_IDENTITIES.map(async |(route, identity)| {
        loop {
            let is_last = ended.elapsed() > SLOT_LEAK_TIMEOUT;
            let free = take_concurrency_slots(&nodes, route, identity, CONCURRENCY_LIMIT).await;
            let missing = CONCURRENCY_LIMIT - free.expect("the nodes respond").len();
            if missing == 0 || is_last {
                return missing;
            }
            sleep(Duration::from_millis(200)).await;
        }
    });
    let admitted: u64 = ROUTES_AND_IDENTITIES
        .iter()
        .map(|(_, identity)| cluster.upstream.request_count(identity))
        .sum();
    let leaked: usize = join_all(missing).await.into_iter().sum();
    vec![(
        format!(
            "Slots leaked after {LEAK_TEST_REQUEST_COUNT} requests with disconnects and {NODE_KILL_COUNT} kills"
        ),
        format!("{leaked} ({admitted} requests admitted)"),
    )]
}

async fn send_random_requests(nodes: Vec<SocketAddr>, progress: Arc<RequestProgress>, mut rng: StdRng) {
    let RequestProgress {
        sent_count: sent,
        answered_count: answered,
    } = &*progress;
    while sent.load(Relaxed) < LEAK_TEST_REQUEST_COUNT {
        let Ok(mut connection) = RawConnection::open(nodes[rng.random_range(0..nodes.len())]).await else {
            sleep(RETRY_DELAY).await;
            continue;
        };
        while sent.fetch_add(1, Relaxed) < LEAK_TEST_REQUEST_COUNT {
            let (route, identity) = ROUTES_AND_IDENTITIES[rng.random_range(0..ROUTES_AND_IDENTITIES.len())];
            let headers = if rng.random_bool(WEBSOCKET_UPGRADE_PROBABILITY) {
                WEBSOCKET_HEADERS.to_owned()
            } else {
                format!("{RESPONSE_DELAY_HEADER}: {}\r\n", rng.random_range(0..20))
            };
            // The disconnect falls before, during or after the wait for a slot.
            let patience = if rng.random_bool(DISCONNECT_PROBABILITY) {
                Duration::from_millis(rng.random_range(0..60))
            } else {
                DEADLINE
            };
            let status = timeout(patience, connection.get(route, identity, &headers)).await;
            if !matches!(status, Ok(Ok(200 | 429))) {
                break;
            }
            answered.fetch_add(1, Relaxed);
        }
    }
}
