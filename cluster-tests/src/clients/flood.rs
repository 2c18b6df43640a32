//! Concurrent clients that share one identity.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::keep_alive::Client;
use super::tally::Tally;
use crate::host::clock::Window;

/// A client stops this many milliseconds before the window ends, so that its last request still counts in that window.
const WINDOW_END_MARGIN_MS: u64 = 250;

/// Requests of one identity over many connections, all within one window.
#[derive(Clone, Debug)]
pub struct Flood {
    client_identity: String,
    addresses: Vec<SocketAddr>,
    window: Window,
    client_count: usize,
    requests_max: usize,
    request_pause: Duration,
}

impl Flood {
    /// Creates a flood of requests from `identity` during `window`. Clients are assigned to `addresses` round robin.
    #[must_use]
    pub fn new(identity: impl Into<String>, addresses: Vec<SocketAddr>, window: Window) -> Self {
        Self {
            client_identity: identity.into(),
            client_count: 2 * addresses.len(),
            addresses,
            window,
            requests_max: usize::MAX,
            request_pause: Duration::ZERO,
        }
    }

    /// Sets the number of clients, each with one connection. The default is two per address.
    #[must_use]
    pub fn client_count(self, clients: usize) -> Self {
        Self {
            client_count: clients,
            ..self
        }
    }

    /// Sets the maximum total number of requests.
    #[must_use]
    pub fn requests_max(self, requests: usize) -> Self {
        Self {
            requests_max: requests,
            ..self
        }
    }

    /// Sets the pause between two requests of a client.
    #[must_use]
    pub fn request_pause(self, pause: Duration) -> Self {
        Self {
            request_pause: pause,
            ..self
        }
    }

    /// Connects all clients, starts them together when the window starts, and counts their responses. Each client sends
    /// requests sequentially, reconnecting if necessary, until it has sent its share or the window is about to end.
    pub async fn run(self) -> Tally {
        let mut running = JoinSet::new();
        for number in 0..self.client_count {
            let requests = (self.requests_max / self.client_count)
                + usize::from(number < self.requests_max % self.client_count);
            let address = self.addresses[number % self.addresses.len()];
            let client = Client::new(self.client_identity.clone());
            running.spawn(send_until_window_end(
                client,
                address,
                self.window,
                requests,
                self.request_pause,
            ));
        }
        let mut tally = Tally::default();
        while let Some(seen) = running.join_next().await {
            tally.add(seen.expect("no client panics"));
        }
        tally
    }
}

async fn send_until_window_end(
    mut client: Client,
    address: SocketAddr,
    window: Window,
    requests: usize,
    pause: Duration,
) -> Tally {
    let mut tally = Tally::default();
    // A client that cannot connect yet connects with its first request.
    let _ = client.connect(address).await;
    window.await_start().await;
    let mut send_at = Instant::now();
    for _ in 0..requests {
        if window.remaining_ms() <= WINDOW_END_MARGIN_MS {
            break;
        }
        match client.try_get(address).await {
            Ok(response) => tally.record(&response),
            // The node is not listening, so back off.
            Err(_) => {
                tally.record_unanswered();
                send_at += Duration::from_millis(20);
            }
        }
        send_at = (send_at + pause).max(Instant::now());
        sleep_until(send_at).await;
    }
    tally
}
