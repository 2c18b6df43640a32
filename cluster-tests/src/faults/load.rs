//! Clients that send requests through all faults, and record each response in the history.

use std::net::SocketAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::Empty;
use hyper::client::conn::http1::SendRequest;
use hyper::header::HOST;
use hyper::{Request, StatusCode};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

use super::history::{Admission, History, WindowKey};
use super::oracle::MachineStall;
use super::rules::TestRule;
use crate::host::clock::now_unix_ms;
use crate::http_client::{CLIENT_IDENTITY_HEADER, HttpResponse, connect, fetch, read_response};
use crate::upstream::{REQUEST_ID_HEADER, RequestArrivalTimes};
use crate::{Node, Upstream};

/// The pause between two requests for the same rule at the same node. Five nodes then receive five times the limit.
const REQUEST_PAUSE: Duration = Duration::from_millis(200);
/// The maximum number of requests in flight per rule and node: as many as arrive while the node is paused for a few seconds.
const IN_FLIGHT_MAX: usize = 24;
/// The request timeout. It exceeds every pause fault, so that requests queued at a paused node get their response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// The interval between readiness probes of each node.
const PROBE_INTERVAL: Duration = Duration::from_millis(250);
/// The sleep interval of the thread that detects stalls of the test machine.
const STALL_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// Clients that send requests for every rule to every node. Dropping this stops them.
#[derive(Debug)]
pub struct LoadGenerator {
    shared: Arc<LoadState>,
    _tasks: JoinSet<()>,
}

#[derive(Debug)]
struct LoadState {
    arrivals: RequestArrivalTimes,
    targets: Vec<TargetNode>,
    history: Mutex<History>,
    /// The current round, which is part of the client name for [`TestRule::HourlyQuota`].
    round_number: AtomicUsize,
    next_request_id: AtomicU64,
    is_paused: AtomicBool,
    /// The number of requests that await a response.
    in_flight_count: AtomicUsize,
    /// The stalls detected since the last call of [`LoadGenerator::take_stalls`].
    stalls: Mutex<Vec<MachineStall>>,
}

#[derive(Debug)]
struct TargetNode {
    proxy_address: SocketAddr,
    admin_address: SocketAddr,
    is_ready: AtomicBool,
    /// Counts the node's restarts, so that a late probe response from the previous process is ignored.
    incarnation: AtomicUsize,
    idle_connections: Mutex<Vec<SendRequest<Empty<Bytes>>>>,
}

impl LoadGenerator {
    /// Starts sending requests to `nodes`, which forward to `upstream`.
    #[must_use]
    pub fn start(nodes: &[Node], upstream: &Upstream) -> Self {
        let target = |node: &Node| TargetNode {
            proxy_address: node.proxy_address(),
            admin_address: node.admin_address(),
            is_ready: AtomicBool::new(false),
            incarnation: AtomicUsize::new(0),
            idle_connections: Mutex::default(),
        };
        let shared = Arc::new(LoadState {
            arrivals: upstream.arrivals(),
            targets: nodes.iter().map(target).collect(),
            history: Mutex::default(),
            round_number: AtomicUsize::new(0),
            next_request_id: AtomicU64::new(0),
            is_paused: AtomicBool::new(false),
            in_flight_count: AtomicUsize::new(0),
            stalls: Mutex::default(),
        });
        // A dedicated thread, so that only the machine can delay it.
        let weak = Arc::downgrade(&shared);
        std::thread::spawn(move || detect_stalls(&weak));
        let mut tasks = JoinSet::new();
        for node in 0..nodes.len() {
            tasks.spawn(poll_readiness(Arc::clone(&shared), node));
            for rule in TestRule::ALL {
                tasks.spawn(send_loop(Arc::clone(&shared), node, rule));
            }
        }
        Self {
            shared,
            _tasks: tasks,
        }
    }

    /// Locks and returns the recorded request outcomes.
    ///
    /// # Panics
    /// Never: no holder of the lock panics.
    pub fn history(&self) -> MutexGuard<'_, History> {
        self.shared.history()
    }

    /// Starts the round with the given number, and resumes sending.
    pub fn begin_round(&self, round: usize) {
        self.shared.round_number.store(round, Relaxed);
        self.shared.is_paused.store(false, Relaxed);
    }

    /// Returns the client identity that is used for `rule` in the current round.
    #[must_use]
    pub fn client_identity(&self, rule: TestRule) -> String {
        self.shared.client_identity(rule)
    }

    /// Stops sending until the next round. Returns whether all requests in flight completed within the request timeout.
    pub async fn drain(&self) -> bool {
        self.shared.is_paused.store(true, Relaxed);
        let answered = async {
            while self.shared.in_flight_count.load(Relaxed) > 0 {
                sleep(STALL_CHECK_INTERVAL).await;
            }
        };
        let all = timeout(REQUEST_TIMEOUT + PROBE_INTERVAL, answered).await.is_ok();
        for target in &self.shared.targets {
            target.idle_connections().clear();
        }
        all
    }

    /// Stops sending to `node` until it reports ready again.
    pub fn mark_unready(&self, node: usize) {
        let target = &self.shared.targets[node];
        target.incarnation.fetch_add(1, Relaxed);
        target.is_ready.store(false, Relaxed);
    }

    /// Returns the stalls of the test machine since the last call.
    ///
    /// # Panics
    /// Never: no holder of the lock panics.
    #[must_use]
    pub fn take_stalls(&self) -> Vec<MachineStall> {
        let stalls = self.shared.stalls.lock();
        std::mem::take(&mut *stalls.expect("no holder of this lock panics"))
    }
}

impl TargetNode {
    fn idle_connections(&self) -> MutexGuard<'_, Vec<SendRequest<Empty<Bytes>>>> {
        self.idle_connections
            .lock()
            .expect("no holder of this lock panics")
    }
}

impl LoadState {
    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().expect("no holder of this lock panics")
    }

    fn client_identity(&self, rule: TestRule) -> String {
        match rule {
            TestRule::HourlyQuota => format!("quota-{}", self.round_number.load(Relaxed)),
            _ => "client".to_owned(),
        }
    }

    /// Sends one request and records its outcome in the history.
    async fn send_and_record(&self, node: usize, rule: TestRule) {
        let (client, sent) = (self.client_identity(rule), now_unix_ms());
        let number = self.next_request_id.fetch_add(1, Relaxed);
        let response = timeout(REQUEST_TIMEOUT, self.send_request(node, rule, &client, number)).await;
        let response = response.ok().and_then(Result::ok);
        if response.is_none() {
            // A request that a node forwarded before it died may still be in transit to the upstream.
            sleep(PROBE_INTERVAL).await;
        }
        let admission = self.arrivals.take_arrival_ms(number).map(|arrived| Admission {
            upstream_arrival_ms: arrived,
            sent_at_ms: sent,
            node_index: node,
        });
        let mut history = self.history();
        let window = response.as_ref().and_then(HttpResponse::window_start_ms);
        let status = response.as_ref().map(|response| response.status);
        match (status, admission, window) {
            (Some(StatusCode::TOO_MANY_REQUESTS), None, _) => history.denied_count += 1,
            (Some(StatusCode::OK), None, _) | (Some(StatusCode::TOO_MANY_REQUESTS), Some(_), _) => {
                let what = format!("{} of {client} was answered with {status:?}", rule.name());
                history
                    .impossible_outcomes
                    .push(format!("{what}; the upstream: {admission:?}"));
            }
            (_, Some(admission), Some(window)) => {
                history.record(
                    WindowKey {
                        rule,
                        client,
                        start_ms: window,
                    },
                    admission,
                );
            }
            (_, Some(admission), None) => history.record_unanswered(rule, &client, admission),
            (_, None, _) => history.failed_request_count += 1,
        }
    }

    async fn send_request(
        &self,
        node: usize,
        rule: TestRule,
        client: &str,
        number: u64,
    ) -> anyhow::Result<HttpResponse> {
        let target = &self.targets[node];
        let request = Request::get(format!("/{}", rule.name()))
            .header(HOST, "app.example")
            .header(CLIENT_IDENTITY_HEADER, client)
            .header(REQUEST_ID_HEADER, number)
            .body(Empty::new())?;
        let idle = target.idle_connections().pop().filter(SendRequest::is_ready);
        let mut connection = match idle {
            Some(idle) => idle,
            None => connect(target.proxy_address).await?,
        };
        let response = read_response(connection.send_request(request).await?).await?;
        target.idle_connections().push(connection);
        Ok(response)
    }
}

async fn send_loop(shared: Arc<LoadState>, node: usize, rule: TestRule) {
    let in_flight = Arc::new(AtomicUsize::new(0));
    let mut ticks = interval(REQUEST_PAUSE);
    // Do not send extra requests to catch up after a stall.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut requests = JoinSet::new();
    loop {
        ticks.tick().await;
        while requests.try_join_next().is_some() {}
        let target = &shared.targets[node];
        let is_open = target.is_ready.load(Relaxed) && !shared.is_paused.load(Relaxed);
        if !is_open || in_flight.load(Relaxed) >= IN_FLIGHT_MAX {
            continue;
        }
        let (shared, in_flight) = (Arc::clone(&shared), Arc::clone(&in_flight));
        in_flight.fetch_add(1, Relaxed);
        shared.in_flight_count.fetch_add(1, Relaxed);
        requests.spawn(async move {
            shared.send_and_record(node, rule).await;
            in_flight.fetch_sub(1, Relaxed);
            shared.in_flight_count.fetch_sub(1, Relaxed);
        });
    }
}

/// Probes the readiness of a node forever. A failed probe leaves the state unchanged, as in Kubernetes, which removes an
/// endpoint only after several failures.
async fn poll_readiness(shared: Arc<LoadState>, node: usize) {
    let target = &shared.targets[node];
    loop {
        let incarnation = target.incarnation.load(Relaxed);
        let response = fetch(target.admin_address, "/readyz").await;
        if let Ok(response) = response
            && target.incarnation.load(Relaxed) == incarnation
        {
            target.is_ready.store(response.status == StatusCode::OK, Relaxed);
        }
        sleep(PROBE_INTERVAL).await;
    }
}

/// Records a stall whenever this thread wakes up late, until `shared` is dropped.
fn detect_stalls(shared: &Weak<LoadState>) {
    loop {
        let before = Instant::now();
        std::thread::sleep(STALL_CHECK_INTERVAL);
        let Some(shared) = shared.upgrade() else {
            return;
        };
        let late = before.elapsed().saturating_sub(STALL_CHECK_INTERVAL);
        if late >= STALL_CHECK_INTERVAL {
            let stall = MachineStall {
                end_ms: now_unix_ms(),
                duration_ms: u64::try_from(late.as_millis()).expect("a short time"),
            };
            let stalls = shared.stalls.lock();
            stalls.expect("no holder of this lock panics").push(stall);
        }
    }
}
