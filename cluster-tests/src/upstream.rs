//! The upstream server of the scenarios. It counts the requests that it receives, independently of Weir's own counts.

use std::collections::HashMap;
use std::convert::Infallible;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::{CONNECTION, UPGRADE};
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};

use crate::host::clock::now_unix_ms;
use crate::http_client::CLIENT_IDENTITY_HEADER;

/// The request header that numbers requests, for [`Upstream::arrivals`].
pub const REQUEST_ID_HEADER: &str = "x-number";

/// The request header that delays the response by a number of milliseconds.
pub const RESPONSE_DELAY_HEADER: &str = "x-delay";

/// An HTTP/1.1 server that counts requests by client, can hold back its responses, and accepts upgrades.
#[derive(Debug)]
pub struct Upstream {
    address: SocketAddr,
    state: Arc<State>,
    server: JoinHandle<()>,
}

/// The arrival times of the requests that have a [`REQUEST_ID_HEADER`].
#[derive(Clone, Debug)]
pub struct RequestArrivalTimes(Arc<State>);

impl RequestArrivalTimes {
    /// Removes and returns the arrival time of request `number` in Unix milliseconds, if it has arrived.
    #[must_use]
    pub fn take_arrival_ms(&self, number: u64) -> Option<u64> {
        self.0.counts().arrival_ms_by_request.remove(&number)
    }
}

#[derive(Debug)]
struct State {
    counts: Mutex<RequestStats>,
    is_holding_responses: watch::Sender<bool>,
}

#[derive(Debug, Default)]
struct RequestStats {
    requests_by_client: HashMap<String, u64>,
    held_response_count: usize,
    /// The current and the peak number of requests in progress, by client.
    current_and_peak_concurrency: HashMap<String, (usize, usize)>,
    /// The arrival time of each request in Unix milliseconds, by request number.
    arrival_ms_by_request: HashMap<u64, u64>,
}

impl Upstream {
    /// Starts a server on a free loopback port, in the caller's runtime.
    ///
    /// # Panics
    /// No loopback port can be bound.
    pub async fn start() -> Self {
        Self::start_at(Ipv4Addr::LOCALHOST.into()).await
    }

    /// Starts a server on a free port of `address`, in the caller's runtime.
    ///
    /// # Panics
    /// No port can be bound.
    pub async fn start_at(address: IpAddr) -> Self {
        let listener = TcpListener::bind((address, 0)).await.expect("a port is free");
        let address = listener.local_addr().expect("a bound socket has an address");
        let state = Arc::new(State {
            counts: Mutex::default(),
            is_holding_responses: watch::Sender::new(false),
        });
        let server = tokio::spawn(serve(listener, Arc::clone(&state)));
        Self {
            address,
            state,
            server,
        }
    }

    /// Returns the listen address.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the number of requests received from the client `identity`.
    #[must_use]
    pub fn request_count(&self, identity: &str) -> u64 {
        self.state
            .counts()
            .requests_by_client
            .get(identity)
            .copied()
            .unwrap_or(0)
    }

    /// Returns the peak number of concurrent requests from the client `identity`.
    #[must_use]
    pub fn peak_concurrency(&self, identity: &str) -> usize {
        self.state
            .counts()
            .current_and_peak_concurrency
            .get(identity)
            .map_or(0, |(_, peak)| *peak)
    }

    /// Returns a handle to the arrival times of numbered requests.
    #[must_use]
    pub fn arrivals(&self) -> RequestArrivalTimes {
        RequestArrivalTimes(Arc::clone(&self.state))
    }

    /// Returns the number of requests whose responses are being held back.
    #[must_use]
    pub fn held_response_count(&self) -> usize {
        self.state.counts().held_response_count
    }

    /// Holds back all responses until [`Upstream::release_responses`].
    pub fn hold_responses(&self) {
        self.state.is_holding_responses.send_replace(true);
    }

    /// Releases the responses that are being held back.
    pub fn release_responses(&self) {
        self.state.is_holding_responses.send_replace(false);
    }
}

impl Drop for Upstream {
    fn drop(&mut self) {
        self.server.abort();
    }
}

impl State {
    fn counts(&self) -> MutexGuard<'_, RequestStats> {
        self.counts.lock().expect("no holder of this lock panics")
    }
}

/// Counts a request as concurrent until it is answered or its connection closes.
struct InFlightGuard<'a> {
    state: &'a State,
    client: String,
}

impl<'a> InFlightGuard<'a> {
    fn begin(state: &'a State, client: String) -> Self {
        let mut counts = state.counts();
        let (current, peak) = counts
            .current_and_peak_concurrency
            .entry(client.clone())
            .or_default();
        *current += 1;
        *peak = (*peak).max(*current);
        Self { state, client }
    }
}

impl Drop for InFlightGuard<'_> {
    fn drop(&mut self) {
        if let Some((current, _)) = self
            .state
            .counts()
            .current_and_peak_concurrency
            .get_mut(&self.client)
        {
            *current -= 1;
        }
    }
}

async fn serve(listener: TcpListener, state: Arc<State>) {
    // The connections close when the server stops, as they would if its process exited.
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        connections.spawn(serve_connection(stream, Arc::clone(&state)));
        while connections.try_join_next().is_some() {}
    }
}

async fn serve_connection(stream: TcpStream, state: Arc<State>) {
    let service = service_fn(|request| respond(request, &state));
    // Ignore errors: some scenarios kill a gateway, which breaks its connections.
    let _ = hyper::server::conn::http1::Builder::new()
        .serve_connection(TokioIo::new(stream), service)
        .with_upgrades()
        .await;
}

async fn respond(request: Request<Incoming>, state: &State) -> Result<Response<Full<Bytes>>, Infallible> {
    let client = request
        .headers()
        .get(CLIENT_IDENTITY_HEADER)
        .map_or(&b""[..], |value| value.as_bytes());
    let client = String::from_utf8_lossy(client).into_owned();
    let _in_progress = InFlightGuard::begin(state, client.clone());
    let number = request.headers().get(REQUEST_ID_HEADER);
    let number = number.and_then(|value| value.to_str().ok()?.parse().ok());
    {
        let mut counts = state.counts();
        counts
            .arrival_ms_by_request
            .extend(number.map(|number: u64| (number, now_unix_ms())));
        *counts.requests_by_client.entry(client).or_default() += 1;
        counts.held_response_count += 1;
    }
    // The sender lives in `state`, so the wait cannot fail.
    let _ = state
        .is_holding_responses
        .subscribe()
        .wait_for(|held| !held)
        .await;
    state.counts().held_response_count -= 1;
    let delay = request.headers().get(RESPONSE_DELAY_HEADER);
    if let Some(millis @ 1..) = delay.and_then(|value| value.to_str().ok()?.parse::<u64>().ok()) {
        tokio::time::sleep(Duration::from_millis(millis)).await;
    }
    if request.headers().contains_key(UPGRADE) {
        return Ok(accept_websocket_upgrade(request));
    }
    Ok(Response::new(Full::from("hello\n")))
}

/// Accepts an upgrade, and keeps the connection open until the peer closes it.
fn accept_websocket_upgrade(request: Request<Incoming>) -> Response<Full<Bytes>> {
    let response = Response::builder()
        .status(StatusCode::SWITCHING_PROTOCOLS)
        .header(CONNECTION, "upgrade")
        .header(UPGRADE, request.headers()[UPGRADE].clone());
    tokio::spawn(async move {
        if let Ok(socket) = hyper::upgrade::on(request).await {
            let _ = tokio::io::copy(&mut TokioIo::new(socket), &mut tokio::io::sink()).await;
        }
    });
    response.body(Full::default()).expect("the headers are valid")
}
