//! Open-loop traffic patterns, and the exact central limiter that they are compared with.

use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use cluster_tests::Cluster;
use cluster_tests::clients::raw_connection::RawConnection;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use tokio::time::{Instant, sleep_until};

/// The limit, in requests per second.
pub(crate) const LIMIT_REQUESTS_PER_SECOND: f64 = 50.0;
pub(crate) const BUCKET_BURST_SIZE: f64 = 50.0;

const OVERLOAD_FACTOR: f64 = 3.0;
const BURST_REQUESTS: usize = 200;
/// The time between bursts, long enough to drain the queue and refill the bucket.
const BURST_INTERVAL_SECONDS: f64 = 1.5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LoadPattern {
    Bursts,
    /// Poisson arrivals at random nodes.
    Overload,
    /// Poisson arrivals, of which 90% go to the node that started last.
    SkewedAcrossNodes,
}

impl LoadPattern {
    pub(crate) const ALL: [Self; 3] = [Self::Bursts, Self::Overload, Self::SkewedAcrossNodes];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Bursts => "bursts",
            Self::Overload => "threefold overload",
            Self::SkewedAcrossNodes => "90% on one node",
        }
    }

    /// Returns the time and the node of each request.
    fn request_schedule(self, nodes: usize, seconds: f64) -> Vec<(f64, usize)> {
        let (mut rng, mut time, mut requests) = (StdRng::seed_from_u64(self as u64), 0.0, Vec::new());
        if self == Self::Bursts {
            // A burst must not delay the first requests of the other patterns, whose buckets are full.
            time = BURST_INTERVAL_SECONDS / 2.0;
        }
        while time < seconds {
            if self == Self::Bursts {
                requests.extend((0..BURST_REQUESTS).map(|number| (time, number % nodes)));
                time += BURST_INTERVAL_SECONDS;
                continue;
            }
            let node = match self {
                Self::SkewedAcrossNodes if rng.random_bool(0.9) => nodes - 1,
                Self::SkewedAcrossNodes => rng.random_range(0..nodes - 1),
                _ => rng.random_range(0..nodes),
            };
            requests.push((time, node));
            time -= (1.0 - rng.random::<f64>()).ln() / (OVERLOAD_FACTOR * LIMIT_REQUESTS_PER_SECOND);
        }
        requests
    }

    /// Sends the pattern for `seconds`, and returns the actual send time and the latency of each request, in order.
    pub(crate) async fn send_requests(
        self,
        cluster: &Cluster,
        request: (&str, &str, &str),
        seconds: f64,
    ) -> Vec<(Instant, Duration)> {
        let mut pools = Vec::new();
        for address in cluster.proxy_addresses() {
            pools.push(ConnectionPool::open(address, BURST_REQUESTS.div_ceil(cluster.nodes.len())).await);
        }
        let start = Instant::now() + Duration::from_millis(300);
        let requests = self
            .request_schedule(pools.len(), seconds)
            .into_iter()
            .map(async |(time, node)| {
                sleep_until(start + Duration::from_secs_f64(time)).await;
                pools[node].send_timed_request(request).await
            });
        let mut sent: Vec<_> = requests.collect::<FuturesUnordered<_>>().collect().await;
        sent.sort_unstable();
        sent
    }
}

/// The idle connections to one node.
struct ConnectionPool {
    address: SocketAddr,
    idle_connections: Mutex<Vec<RawConnection>>,
}

impl ConnectionPool {
    async fn open(address: SocketAddr, connections: usize) -> Self {
        let mut idle = Vec::new();
        for _ in 0..connections {
            idle.push(RawConnection::open(address).await.expect("the node listens"));
        }
        let idle = Mutex::new(idle);
        Self {
            address,
            idle_connections: idle,
        }
    }

    /// Returns the time at which the request was sent, and its latency.
    async fn send_timed_request(
        &self,
        (route, identity, headers): (&str, &str, &str),
    ) -> (Instant, Duration) {
        let idle = self
            .idle_connections
            .lock()
            .expect("no holder of this lock panics")
            .pop();
        let mut connection = match idle {
            Some(connection) => connection,
            None => RawConnection::open(self.address).await.expect("the node listens"),
        };
        let sent = Instant::now();
        let status = connection.get(route, identity, headers).await;
        assert!(matches!(status, Ok(200 | 429)), "{status:?}");
        self.idle_connections
            .lock()
            .expect("no holder of this lock panics")
            .push(connection);
        (sent, sent.elapsed())
    }
}

/// Returns how many requests one token bucket admits if each can wait `wait` seconds in its queue.
pub(crate) fn ideal_bucket_admissions(sent: &[(Instant, Duration)], burst: f64, wait: f64) -> u32 {
    let (mut tokens, mut last, mut admitted) = (burst, sent[0].0, 0);
    for &(time, _) in sent {
        tokens = burst.min(tokens + LIMIT_REQUESTS_PER_SECOND * (time - last).as_secs_f64());
        last = time;
        // Queued requests are a debt of tokens.
        if tokens + LIMIT_REQUESTS_PER_SECOND * wait >= 1.0 {
            tokens -= 1.0;
            admitted += 1;
        }
    }
    admitted
}
