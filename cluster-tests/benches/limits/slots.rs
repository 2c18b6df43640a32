//! Concurrency slots after crashes and disconnects.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use cluster_tests::clients::probes::{take_exact_slots, take_slots};
use cluster_tests::clients::raw_connection::{RawConnection, WEBSOCKET_HEADERS};
use cluster_tests::upstream::DELAY_HEADER;
use cluster_tests::{Cluster, DEADLINE, wait_until, while_progressing};
use futures_util::future::join_all;
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::Column;

pub(crate) const SLOTS: usize = 20;

const REQUESTS: usize = 100_000;
const KILLS: usize = 6;
const CLIENTS: u64 = 400;
/// The keys of the leak test, without and with a queue.
const KEYS: [(&str, &str); 4] = [
    ("slots", "leak-0"),
    ("slots", "leak-1"),
    ("waiting", "leak-2"),
    ("waiting", "leak-3"),
];
const DISCONNECTING: f64 = 0.1;
const UPGRADING: f64 = 0.02;
/// A slot that has not returned this long after the last request has leaked.
const LEAKED_AFTER: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_millis(10);

/// The requests of all clients.
#[derive(Default)]
struct Progress {
    sent: AtomicUsize,
    answered: AtomicUsize,
}

/// Kills a node that holds all slots of a key, and measures until the others have taken them. The oldest node is the arbiter.
pub(crate) async fn crashes(cluster: &mut Cluster) -> Column {
    let mut column = Vec::new();
    for (name, victim) in [("newest", cluster.nodes.len() - 1), ("oldest", 0)] {
        let (identity, mut others) = (format!("crash-{name}"), cluster.addresses());
        let holder = [others.remove(victim)];
        let take_all = async || take_exact_slots(&holder, "slots", &identity, SLOTS).await;
        let _held = wait_until("one node holds all slots", DEADLINE, take_all).await;
        let (killed, mut taken) = (Instant::now(), Vec::new());
        cluster.nodes[victim].kill();
        wait_until("the slots return", DEADLINE, async || {
            let missing = others.iter().cycle().take(SLOTS - taken.len());
            let attempts = missing.map(|node| take_slots(std::slice::from_ref(node), "slots", &identity, 1));
            for sockets in join_all(attempts).await {
                taken.extend(sockets?);
            }
            let count = taken.len();
            (count == SLOTS).then_some(()).ok_or(format!("{count} have"))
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
pub(crate) async fn leaks(cluster: &mut Cluster) -> Column {
    let (nodes, progress) = (cluster.addresses(), Arc::new(Progress::default()));
    let mut clients = JoinSet::new();
    for seed in 0..CLIENTS {
        let rng = StdRng::seed_from_u64(seed);
        clients.spawn(call(nodes.clone(), Arc::clone(&progress), rng));
    }
    let load = async {
        // A restart would erase a leak, so one node is never killed.
        let mut rng = StdRng::seed_from_u64(CLIENTS);
        for kill in 1..=KILLS {
            while progress.sent.load(Relaxed) < REQUESTS * kill / (KILLS + 1) {
                sleep(RETRY).await;
            }
            let node = &mut cluster.nodes[rng.random_range(1..nodes.len())];
            node.kill();
            node.start();
            node.await_ready().await;
        }
        clients.join_all().await;
    };
    while_progressing("answered requests", DEADLINE, &progress.answered, load).await;
    cluster.await_formed().await;
    let ended = Instant::now();
    let missing = KEYS.map(async |(route, identity)| {
        loop {
            let is_last = ended.elapsed() > LEAKED_AFTER;
            let free = take_slots(&nodes, route, identity, SLOTS).await;
            let missing = SLOTS - free.expect("the nodes respond").len();
            if missing == 0 || is_last {
                return missing;
            }
            sleep(Duration::from_millis(200)).await;
        }
    });
    let admitted: u64 = KEYS
        .iter()
        .map(|(_, identity)| cluster.upstream.count(identity))
        .sum();
    let leaked: usize = join_all(missing).await.into_iter().sum();
    vec![(
        format!("Slots leaked after {REQUESTS} requests with disconnects and {KILLS} kills"),
        format!("{leaked} ({admitted} requests admitted)"),
    )]
}

async fn call(nodes: Vec<SocketAddr>, progress: Arc<Progress>, mut rng: StdRng) {
    let Progress { sent, answered } = &*progress;
    while sent.load(Relaxed) < REQUESTS {
        let Ok(mut connection) = RawConnection::open(nodes[rng.random_range(0..nodes.len())]).await else {
            sleep(RETRY).await;
            continue;
        };
        while sent.fetch_add(1, Relaxed) < REQUESTS {
            let (route, identity) = KEYS[rng.random_range(0..KEYS.len())];
            let headers = if rng.random_bool(UPGRADING) {
                WEBSOCKET_HEADERS.to_owned()
            } else {
                format!("{DELAY_HEADER}: {}\r\n", rng.random_range(0..20))
            };
            // The disconnect falls before, during or after the wait for a slot.
            let patience = if rng.random_bool(DISCONNECTING) {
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
