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
use super::oracle::Stall;
use super::rules::TestRule;
use crate::host::clock::now;
use crate::http_client::{HttpResponse, CLIENT_HEADER, connect, fetch, read};
use crate::upstream::{Arrivals, NUMBER_HEADER};
use crate::{Node, Upstream};

/// Between two requests for the same rule at the same node. Five nodes then get five times the limit.
const PAUSE: Duration = Duration::from_millis(200);
/// Most requests for one rule that wait at a node: as many as come while it stands still for some seconds.
const IN_FLIGHT_MAX: usize = 24;
/// Above every pause, so that what waited at a node that stood still is answered.
const TIMEOUT: Duration = Duration::from_secs(15);
/// How often nodes are asked whether they are ready, as a balancer does.
const PROBE_INTERVAL: Duration = Duration::from_millis(250);
/// A beat of the heart, which tells how long this machine makes everybody wait.
const STALL_TICK: Duration = Duration::from_millis(20);

/// Clients of all rules at all nodes. They end with this.
#[derive(Debug)]
pub struct Load {
    shared: Arc<Shared>,
    _tasks: JoinSet<()>,
}

#[derive(Debug)]
struct Shared {
    arrivals: Arrivals,
    targets: Vec<Target>,
    history: Mutex<History>,
    /// The round, of which the clients of [`TestRule::Quota`] have their name.
    round: AtomicUsize,
    next_number: AtomicU64,
    is_paused: AtomicBool,
    /// Requests that wait for an answer.
    in_flight: AtomicUsize,
    /// Since the last look.
    stalls: Mutex<Vec<Stall>>,
}

#[derive(Debug)]
struct Target {
    listen: SocketAddr,
    admin: SocketAddr,
    is_ready: AtomicBool,
    /// Counts its lives, so that the last word of the former one is not believed.
    incarnation: AtomicUsize,
    idle: Mutex<Vec<SendRequest<Empty<Bytes>>>>,
}

impl Load {
    /// Starts to ask `nodes`, which forward to `upstream`.
    #[must_use]
    pub fn start(nodes: &[Node], upstream: &Upstream) -> Self {
        let target = |node: &Node| Target {
            listen: node.listen(),
            admin: node.admin(),
            is_ready: AtomicBool::new(false),
            incarnation: AtomicUsize::new(0),
            idle: Mutex::default(),
        };
        let shared = Arc::new(Shared {
            arrivals: upstream.arrivals(),
            targets: nodes.iter().map(target).collect(),
            history: Mutex::default(),
            round: AtomicUsize::new(0),
            next_number: AtomicU64::new(0),
            is_paused: AtomicBool::new(false),
            in_flight: AtomicUsize::new(0),
            stalls: Mutex::default(),
        });
        // A thread of its own, so that only the machine holds it up.
        let weak = Arc::downgrade(&shared);
        std::thread::spawn(move || detect_stalls(&weak));
        let mut tasks = JoinSet::new();
        for node in 0..nodes.len() {
            tasks.spawn(probe(Arc::clone(&shared), node));
            for rule in TestRule::ALL {
                tasks.spawn(send_loop(Arc::clone(&shared), node, rule));
            }
        }
        Self {
            shared,
            _tasks: tasks,
        }
    }

    /// What was seen.
    ///
    /// # Panics
    /// Never: no holder of the lock panics.
    pub fn history(&self) -> MutexGuard<'_, History> {
        self.shared.history()
    }

    /// Begins round number `round`.
    pub fn begin_round(&self, round: usize) {
        self.shared.round.store(round, Relaxed);
        self.shared.is_paused.store(false, Relaxed);
    }

    /// The client that has the quota of this round.
    #[must_use]
    pub fn client(&self, rule: TestRule) -> String {
        self.shared.client(rule)
    }

    /// Sends nothing new until the next round, and says whether all was answered within the time that a request may take.
    pub async fn drain(&self) -> bool {
        self.shared.is_paused.store(true, Relaxed);
        let answered = async {
            while self.shared.in_flight.load(Relaxed) > 0 {
                sleep(STALL_TICK).await;
            }
        };
        let all = timeout(TIMEOUT + PROBE_INTERVAL, answered).await.is_ok();
        for target in &self.shared.targets {
            target.idle().clear();
        }
        all
    }

    /// Sends nothing to this node until it says again that it is ready.
    pub fn mark_unready(&self, node: usize) {
        let target = &self.shared.targets[node];
        target.incarnation.fetch_add(1, Relaxed);
        target.is_ready.store(false, Relaxed);
    }

    /// When this machine let nobody work, since the last call.
    ///
    /// # Panics
    /// Never: no holder of the lock panics.
    #[must_use]
    pub fn take_stalls(&self) -> Vec<Stall> {
        let stalls = self.shared.stalls.lock();
        std::mem::take(&mut *stalls.expect("no holder of this lock panics"))
    }
}

impl Target {
    fn idle(&self) -> MutexGuard<'_, Vec<SendRequest<Empty<Bytes>>>> {
        self.idle.lock().expect("no holder of this lock panics")
    }
}

impl Shared {
    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().expect("no holder of this lock panics")
    }

    fn client(&self, rule: TestRule) -> String {
        match rule {
            TestRule::Quota => format!("quota-{}", self.round.load(Relaxed)),
            _ => "client".to_owned(),
        }
    }

    /// One request, from its first byte into the ledger.
    async fn send(&self, node: usize, rule: TestRule) {
        let (client, sent) = (self.client(rule), now());
        let number = self.next_number.fetch_add(1, Relaxed);
        let response = timeout(TIMEOUT, self.exchange(node, rule, &client, number)).await;
        let response = response.ok().and_then(Result::ok);
        if response.is_none() {
            // What a process sent before it died may still be on its way to the upstream.
            sleep(PROBE_INTERVAL).await;
        }
        let admission = self
            .arrivals
            .take(number)
            .map(|arrived| Admission { arrived, sent, node });
        let mut history = self.history();
        let window = response.as_ref().and_then(HttpResponse::window);
        let status = response.as_ref().map(|response| response.status);
        match (status, admission, window) {
            (Some(StatusCode::TOO_MANY_REQUESTS), None, _) => history.denied += 1,
            (Some(StatusCode::OK), None, _) | (Some(StatusCode::TOO_MANY_REQUESTS), Some(_), _) => {
                let what = format!("{} of {client} was answered with {status:?}", rule.name());
                history.contradictions.push(format!("{what}; the upstream: {admission:?}"));
            }
            (_, Some(admission), Some(window)) => history.record(
                WindowKey {
                    rule,
                    client,
                    window,
                },
                admission,
            ),
            (_, Some(admission), None) => history.record_unanswered(rule, &client, admission),
            (_, None, _) => history.failed += 1,
        }
    }

    async fn exchange(
        &self,
        node: usize,
        rule: TestRule,
        client: &str,
        number: u64,
    ) -> anyhow::Result<HttpResponse> {
        let target = &self.targets[node];
        let request = Request::get(format!("/{}", rule.name()))
            .header(HOST, "app.example")
            .header(CLIENT_HEADER, client)
            .header(NUMBER_HEADER, number)
            .body(Empty::new())?;
        let idle = target.idle().pop().filter(SendRequest::is_ready);
        let mut connection = match idle {
            Some(idle) => idle,
            None => connect(target.listen).await?,
        };
        let response = read(connection.send_request(request).await?).await?;
        target.idle().push(connection);
        Ok(response)
    }
}

async fn send_loop(shared: Arc<Shared>, node: usize, rule: TestRule) {
    let in_flight = Arc::new(AtomicUsize::new(0));
    let mut ticks = interval(PAUSE);
    // A machine that was slow owes nobody requests.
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
        shared.in_flight.fetch_add(1, Relaxed);
        requests.spawn(async move {
            shared.send(node, rule).await;
            in_flight.fetch_sub(1, Relaxed);
            shared.in_flight.fetch_sub(1, Relaxed);
        });
    }
}

/// Asks a node whether it is ready, for ever. One that does not answer stays what it was, as in Kubernetes, where it takes
/// some failures to be left out.
async fn probe(shared: Arc<Shared>, node: usize) {
    let target = &shared.targets[node];
    loop {
        let incarnation = target.incarnation.load(Relaxed);
        let response = fetch(target.admin, "/readyz").await;
        if let Ok(response) = response
            && target.incarnation.load(Relaxed) == incarnation
        {
            target.is_ready.store(response.status == StatusCode::OK, Relaxed);
        }
        sleep(PROBE_INTERVAL).await;
    }
}

/// Notes when a thread that wants to run cannot, for as long as somebody wants to know.
fn detect_stalls(shared: &Weak<Shared>) {
    loop {
        let before = Instant::now();
        std::thread::sleep(STALL_TICK);
        let Some(shared) = shared.upgrade() else {
            return;
        };
        let late = before.elapsed().saturating_sub(STALL_TICK);
        if late >= STALL_TICK {
            let stall = Stall {
                until: now(),
                duration_ms: u64::try_from(late.as_millis()).expect("a short time"),
            };
            let stalls = shared.stalls.lock();
            stalls.expect("no holder of this lock panics").push(stall);
        }
    }
}
