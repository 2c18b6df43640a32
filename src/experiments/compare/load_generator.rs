//! An open-loop load generator: sends requests on schedule without waiting for earlier responses, and records each outcome.

#![expect(
    clippy::disallowed_methods,
    reason = "requests are sent and timed by a real clock"
)]

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http::header::{COOKIE, HeaderMap, HeaderValue};
use http::{Method, StatusCode};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use weir_client::http::{Client, Response, is_connection_refused};
use weir_core::{CountBy, KeyPart, Period, UnixMillis};
use weir_telemetry::clock::wall_clock;

use super::plan::ScheduledRequest;

/// The header that identifies a client, unless the limit counts by something else. The Redis gateway always counts by it.
pub(crate) use crate::echo::CLIENT_HEADER;

/// The most connections to one node, besides those that wait for a slow upstream.
const CONNECTIONS_PER_NODE_MAX: usize = 128;

/// The number of overdue requests to send before yielding to other tasks.
const REQUESTS_PER_YIELD: usize = 32;

/// The timing and outcome of one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RequestRecord {
    /// The send time, relative to the start of the first window.
    pub(crate) sent_at: Duration,
    /// The time of the response or the failure, on the same scale.
    pub(crate) ended_at: Duration,
    pub(crate) node_index: usize,
    pub(crate) client_index: u32,
    /// The start of the window in which the request was decided.
    pub(crate) window_start: UnixMillis,
    pub(crate) outcome: RequestOutcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestOutcome {
    Admitted,
    Denied,
    /// The request got no response. The upstream may have received it.
    Unanswered,
    /// The response status was neither 200 nor 429.
    Failed(StatusCode),
}

/// Sends scheduled requests to the nodes, with the client identity that the limit counts by.
#[derive(Clone)]
pub(crate) struct LoadGenerator {
    pools: Arc<[ConnectionPool]>,
    count_by: CountBy,
    window_period: Period,
}

struct ConnectionPool {
    address: String,
    idle_clients: Mutex<Vec<Client>>,
    connection_permits: Semaphore,
}

impl LoadGenerator {
    /// Returns a generator for the nodes at `addresses`, whose limit counts by `count_by` in windows of `period`. `in_flight`
    /// is the number of extra connections per node for requests that wait for a slow upstream.
    pub(crate) fn new(addresses: Vec<String>, count_by: CountBy, period: Period, in_flight: usize) -> Self {
        let pool = |address| ConnectionPool {
            address,
            idle_clients: Mutex::default(),
            connection_permits: Semaphore::new(CONNECTIONS_PER_NODE_MAX + in_flight),
        };
        Self {
            pools: addresses.into_iter().map(pool).collect(),
            count_by,
            window_period: period,
        }
    }

    /// Opens enough connections in advance for `requests` simultaneous requests.
    pub(crate) async fn open_connections(&self, requests: usize) -> anyhow::Result<()> {
        for pool in &*self.pools {
            for _ in 0..requests.div_ceil(self.pools.len()).min(CONNECTIONS_PER_NODE_MAX) {
                let mut client = Client::new(&pool.address)?;
                client.connect().await?;
                pool.idle_clients().push(client);
            }
        }
        Ok(())
    }

    /// Sends `arrivals` at their times relative to `begin`, and waits for the responses.
    pub(crate) async fn send(&self, arrivals: &[ScheduledRequest], begin: Instant) -> Vec<RequestRecord> {
        let mut tasks = JoinSet::new();
        for (number, arrival) in arrivals.iter().enumerate() {
            let send_at = begin + arrival.send_at;
            if send_at > Instant::now() {
                sleep_until(send_at).await;
            } else if number % REQUESTS_PER_YIELD == 0 {
                tokio::task::yield_now().await;
            }
            let (nodes, arrival) = (self.clone(), *arrival);
            tasks.spawn(async move {
                let mut record = nodes.send_one(arrival, begin).await;
                record.ended_at = begin.elapsed();
                record
            });
        }
        tasks.join_all().await
    }

    async fn send_one(&self, arrival: ScheduledRequest, begin: Instant) -> RequestRecord {
        let (path, headers) = client_path_and_headers(arrival.client_index, &self.count_by);
        let mut exchange = RequestRecord {
            sent_at: begin.elapsed(),
            ended_at: Duration::ZERO,
            node_index: arrival.node_index,
            client_index: arrival.client_index,
            window_start: UnixMillis(0),
            outcome: RequestOutcome::Unanswered,
        };
        // Like a load balancer, try the next node if one refuses the connection.
        for attempt in 0..self.pools.len() {
            exchange.node_index = (arrival.node_index + attempt) % self.pools.len();
            match self.pools[exchange.node_index].get(&path, headers.clone()).await {
                Ok(response) => {
                    exchange.outcome = RequestOutcome::from_status(response.status);
                    exchange.window_start = self.window_start_of(&response);
                    return exchange;
                }
                Err(error) if is_connection_refused(&error) => {}
                Err(_) => break,
            }
        }
        exchange.window_start = self.window_period.window_at(wall_clock()).start;
        exchange
    }

    /// Returns the window start from the `x-weir-window` header, or else by the local clock.
    fn window_start_of(&self, response: &Response) -> UnixMillis {
        let header = response.header("x-weir-window");
        let reported = header.and_then(|start| start.parse().ok());
        reported.map_or_else(|| self.window_period.window_at(wall_clock()).start, UnixMillis)
    }
}

/// Returns whether the clients of [`client_path_and_headers`] get separate limits under the key `count_by`.
pub(crate) fn has_per_client_limits(count_by: &CountBy) -> bool {
    use weir_core::CountBy::{Cookie, Header, Ip, Path, Query};
    count_by.key_parts().iter().any(|part| {
        matches!(
            part,
            KeyPart::CountBy(Ip | Header(_) | Cookie(_) | Query(_) | Path)
        )
    })
}

/// Returns the path and headers that identify `client` to a limit with the key `count_by`.
fn client_path_and_headers(client: u32, count_by: &CountBy) -> (String, HeaderMap) {
    let name = format!("client-{client}");
    let value = HeaderValue::try_from(&name).expect("letters and digits");
    let mut headers = HeaderMap::from_iter([(CLIENT_HEADER, value.clone())]);
    let (mut path, mut cookies) = ("/".to_owned(), Vec::new());
    let mut query = form_urlencoded::Serializer::new(String::new());
    for part in &count_by.key_parts() {
        let KeyPart::CountBy(part) = part else { continue };
        match part {
            CountBy::Header(header) => {
                headers.insert(header, value.clone());
            }
            CountBy::Cookie(cookie) => cookies.push(format!("{cookie}={name}")),
            CountBy::Query(parameter) => {
                query.append_pair(parameter, &name);
            }
            CountBy::Ip => {
                // RFC 2544 reserves these addresses for benchmarks.
                let [_, _, high, low] = client.to_be_bytes();
                let address = HeaderValue::try_from(format!("198.18.{high}.{low}"));
                headers.insert("x-forwarded-for", address.expect("digits and dots"));
            }
            CountBy::Path => path.push_str(&name),
            // With any other `count_by`, all clients have the same key.
            _ => {}
        }
    }
    if !cookies.is_empty() {
        let cookies = HeaderValue::try_from(cookies.join("; "));
        headers.insert(COOKIE, cookies.expect("names of cookies are tokens"));
    }
    let query = query.finish();
    if !query.is_empty() {
        path = format!("{path}?{query}");
    }
    (path, headers)
}

impl ConnectionPool {
    async fn get(&self, path: &str, headers: HeaderMap) -> anyhow::Result<Response> {
        let _slot = self.connection_permits.acquire().await?;
        let idle = self.idle_clients().pop();
        let mut client = idle.map_or_else(|| Client::new(&self.address), Ok)?;
        let response = client.request(Method::GET, path, headers, Bytes::new()).await?;
        self.idle_clients().push(client);
        Ok(response)
    }

    fn idle_clients(&self) -> MutexGuard<'_, Vec<Client>> {
        self.idle_clients.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RequestOutcome {
    fn from_status(status: StatusCode) -> Self {
        match status {
            StatusCode::OK => Self::Admitted,
            StatusCode::TOO_MANY_REQUESTS => Self::Denied,
            status => Self::Failed(status),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_show_themselves_in_what_is_counted_by() {
        let shown = |count_by: &str, shown_in: &str| {
            let count_by = count_by.parse().unwrap();
            let (path, headers) = client_path_and_headers(7, &count_by);
            let header = headers
                .get(shown_in)
                .map(|value| value.to_str().unwrap().to_owned());
            (has_per_client_limits(&count_by), path, header)
        };
        let header = |value: &str| Some(value.to_owned());
        let root = || "/".to_owned();
        assert_eq!(shown("header:x-key", "x-key"), (true, root(), header("client-7")));
        assert_eq!(
            shown("ip", "x-forwarded-for"),
            (true, root(), header("198.18.0.7"))
        );
        assert_eq!(shown("path", ""), (true, "/client-7".to_owned(), None));
        assert_eq!(
            shown("cookie:b+cookie:a+query:the key+consumer", "cookie"),
            (
                true,
                "/?the+key=client-7".to_owned(),
                header("a=client-7; b=client-7")
            )
        );
        for count_by in [
            "all",
            "route",
            "upstream",
            "method",
            "consumer",
            "credential",
            "method+route",
        ] {
            assert!(!has_per_client_limits(&count_by.parse().unwrap()), "{count_by}");
        }
    }
}
