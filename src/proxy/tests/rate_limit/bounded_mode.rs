//! Requests that wait for tokens in bounded mode. The tests simulate replication and the peers.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;

use tokio::sync::mpsc;
use weir_core::table::{RowRef, TokenShortfall};
use weir_node::admission::WaitOutcome;

use crate::FlushFuture;
use crate::tests::*;

const GET: &str = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";

/// A node without a share of tokens, whose windows are longer than any test.
struct BoundedNode {
    gateway: Gateway,
    gossip_wakeups: mpsc::UnboundedReceiver<()>,
    /// The number of times that a response has waited for replication to send a count.
    awaited_flushes: Arc<AtomicUsize>,
}

impl BoundedNode {
    async fn start(wait: &str, windows: &str) -> Self {
        let upstream = MockUpstream::spawn_echo().await;
        let (wake, woken) = mpsc::unbounded_channel();
        let awaited_flushes = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&awaited_flushes);
        let on_due: GossipWaker = Arc::new(move || {
            wake.send(()).unwrap();
            let counter = Arc::clone(&counter);
            Box::pin(async move {
                counter.fetch_add(1, SeqCst);
            }) as FlushFuture
        });
        let yaml = format!(
            "sync: {{mode: bounded}}\nbounded: {{wait: {wait}, allow_long_windows: true}}\n\
             upstreams:\n  - name: up\n    targets: [http://{}]\n\
             rules:\n  - {{name: r, windows: [{windows}]}}\n",
            upstream.address
        );
        let gateway = Gateway::start_with_defaults(&yaml, on_due);
        Self {
            gateway,
            gossip_wakeups: woken,
            awaited_flushes,
        }
    }

    /// Waits until replication is woken, and returns the next row that needs tokens.
    async fn next_token_shortfall(&mut self) -> TokenShortfall {
        loop {
            if let Some(short) = self.gateway.shared.limiter().counters().take_wanted() {
                return short;
            }
            self.gossip_wakeups.recv().await.unwrap();
        }
    }

    /// Waits until the requests that lack tokens are queued, by sending a malformed request through the same worker. By the
    /// time of its response, the worker has evaluated the earlier requests again and queued them.
    async fn wait_until_requests_queued(&self) {
        let malformed = self.gateway.send_request("GET / HTTP/1.1\r\n\r\n").await;
        assert_eq!(malformed.status(), 400);
    }

    fn grant_tokens(&self, row: RowRef, allowance: u64, gained: u64) {
        let limiter = self.gateway.shared.limiter();
        limiter.counters().raise_allowance(row, allowance);
        limiter.waiting().rights_came(row, gained);
    }

    fn waiting_request_count(&self) -> usize {
        self.gateway.shared.limiter().waiting().stats().waiting
    }

    /// Returns the number of waits that ended with `end`.
    fn ended_wait_count(&self, end: WaitOutcome) -> u64 {
        self.gateway.metrics().waits[end as usize]
    }
}

#[tokio::test]
async fn a_response_waits_until_its_count_is_sent_only_near_the_limit() {
    with_timeout(async {
        for (limit, awaited_flushes) in [(100_000, 0), (2, 1)] {
            let mut node = BoundedNode::start("10s", &format!("{limit}/year")).await;
            let mut client = node.gateway.connect().await;
            client.send(GET).await;
            let row = node.next_token_shortfall().await.row;
            node.grant_tokens(row, limit, limit);
            assert_eq!(client.read_message().await.status(), 200);
            assert_eq!(node.awaited_flushes.load(SeqCst), awaited_flushes, "{limit}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_request_without_tokens_waits_and_passes_when_they_arrive() {
    with_timeout(async {
        let mut node = BoundedNode::start("10s", "5/year").await;
        let mut clients = Vec::new();
        let mut row = None;
        for _ in 0..3 {
            let mut client = node.gateway.connect().await;
            client.send(GET).await;
            clients.push(client);
            let short = node.next_token_shortfall().await;
            // The request is already in the wait queue when its token shortfall is reported.
            let largest = node.gateway.shared.limiter().waiting().largest(short.row);
            assert_eq!((short.hits, largest), (1, 1));
            row = Some(short.row);
        }
        let row = row.unwrap();
        node.wait_until_requests_queued().await;
        // Grants two tokens, which go to the two earliest requests.
        node.grant_tokens(row, 2, 2);
        for client in &mut clients[..2] {
            assert_eq!(client.read_message().await.status(), 200);
        }
        node.grant_tokens(row, 3, 1);
        let last = clients[2].read_message().await;
        assert_eq!(last.header("ratelimit-remaining").as_deref(), Some("2"));
        // The next request finds a token without waiting.
        node.grant_tokens(row, 4, 1);
        assert_eq!(node.gateway.send_request(GET).await.status(), 200);
        let metrics = node.gateway.metrics();
        assert_eq!(
            (node.ended_wait_count(WaitOutcome::Served), metrics.waits_started),
            (3, 3)
        );
        assert_eq!(metrics.wait_time.iter().sum::<u64>(), 3);
        assert_eq!(
            (metrics.admitted, metrics.denied, node.waiting_request_count()),
            (4, 0, 0)
        );
    })
    .await;
}

#[tokio::test]
async fn a_wait_ends_with_the_last_tokens_or_at_its_timeout() {
    with_timeout(async {
        let mut node = BoundedNode::start("10s", "5/year").await;
        let mut client = node.gateway.connect().await;
        client.send(GET).await;
        let row = node.next_token_shortfall().await.row;
        node.gateway.shared.limiter().waiting().exhausted(row);
        assert_eq!(client.read_message().await.status(), 429);
        assert_eq!(node.ended_wait_count(WaitOutcome::Exhausted), 1);

        // Peers have used the rest of the limit, so requests do not wait for tokens.
        node.gateway.shared.limiter().counters().replace_peers(row, 5);
        assert_eq!(node.gateway.send_request(GET).await.status(), 429);
        let metrics = node.gateway.metrics();
        assert_eq!(
            (metrics.waits_started, metrics.denied, metrics.denied_short),
            (1, 2, 1)
        );

        for (wait, started) in [("5ms", 1), ("0s", 0)] {
            let mut node = BoundedNode::start(wait, "5/year").await;
            let denied = node.gateway.send_request(GET).await;
            assert_eq!(
                (denied.status(), node.next_token_shortfall().await.hits),
                (429, 1)
            );
            assert_eq!(denied.header("ratelimit-remaining").as_deref(), Some("0"));
            let metrics = node.gateway.metrics();
            assert_eq!(
                (
                    metrics.waits_started,
                    node.ended_wait_count(WaitOutcome::TimedOut)
                ),
                (started, started)
            );
            assert_eq!((metrics.denied_short, metrics.denied_without_share), (1, 1));
        }
    })
    .await;
}

#[tokio::test]
async fn a_client_that_disconnects_leaves_the_queue_and_spends_no_token() {
    with_timeout(async {
        let mut node = BoundedNode::start("10s", "5/month, 5/year").await;
        let mut clients = Vec::new();
        for _ in 0..2 {
            let mut client = node.gateway.connect().await;
            client.send(GET).await;
            clients.push(client);
        }
        let month = node.next_token_shortfall().await.row;
        assert_eq!(node.next_token_shortfall().await.row, month);
        drop(clients.remove(0));
        while node.waiting_request_count() > 1 {
            tokio::task::yield_now().await;
        }
        node.grant_tokens(month, 1, 1);
        // The request needs a token in both windows, so it now waits for a token of the yearly window.
        let year = node.next_token_shortfall().await.row;
        assert_ne!(year, month);
        let shared = Arc::clone(&node.gateway.shared);
        let own = |row| shared.limiter().counters().view(row).unwrap().own;
        assert_eq!([month, year].map(own), [0, 0]);
        node.grant_tokens(year, 1, 1);
        assert_eq!(clients[0].read_message().await.status(), 200);
        assert_eq!([month, year].map(own), [1, 1]);
        assert_eq!(
            (
                node.ended_wait_count(WaitOutcome::Served),
                node.ended_wait_count(WaitOutcome::ClientGone)
            ),
            (1, 1)
        );
        assert_eq!(node.waiting_request_count(), 0);
    })
    .await;
}

#[tokio::test]
async fn a_request_is_denied_at_once_if_the_queue_is_full() {
    with_timeout(async {
        let mut node = BoundedNode::start("10s", "5/year").await;
        let mut client = node.gateway.connect().await;
        client.send(GET).await;
        let short = node.next_token_shortfall().await;
        let shared = Arc::clone(&node.gateway.shared);
        let room = shared.limiter().waiting();
        let others: Vec<_> = std::iter::from_fn(|| room.enter(&[short])).collect();
        assert_eq!(node.gateway.send_request(GET).await.status(), 429);
        drop(others);
        let metrics = node.gateway.metrics();
        assert_eq!((metrics.turned_away, metrics.waits_started), (1, 1));
        node.grant_tokens(short.row, 1, 1);
        assert_eq!(client.read_message().await.status(), 200);
    })
    .await;
}
