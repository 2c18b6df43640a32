//! What Weir knows about an upstream outlives every reload that does not concern it. The servers count what they receive.

use std::sync::atomic::AtomicBool;

use proptest::prelude::*;
use tokio::sync::Semaphore;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::load_balancing::{NamedUpstream, start_gateway_from_yaml};
use crate::telemetry::metrics::labels::ReloadOutcome;
use crate::tests::downstream::tls::{TestCa, replace_file_atomically};
use crate::tests::*;

const GET: &str = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";
/// Checks that follow each other at once, and wait for as long as the server holds them.
const HEALTH: &str = "health: {path: /health, interval: 10ms, timeout: 5m, unhealthy_after: 2}";

/// A TLS server that holds each health check until the test gives its result.
struct Server {
    address: SocketAddr,
    state: Arc<ServerState>,
}

struct ServerState {
    fails_requests: AtomicBool,
    fails_checks: AtomicBool,
    check_results: Semaphore,
    checks_started: AtomicUsize,
    checks_held: AtomicUsize,
    requests: AtomicUsize,
    /// The connections that have carried a request other than a health check, and those of them that have closed.
    connections: AtomicUsize,
    closed_connections: AtomicUsize,
}

impl Server {
    async fn start(authority: &TestCa) -> Self {
        let issued = authority.issue(&["a.test"]);
        let chain = vec![CertificateDer::from_pem_slice(issued.cert_pem.as_bytes()).unwrap()];
        let config = ServerConfig::builder_with_provider(weir_tls::provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(
                chain,
                PrivateKeyDer::from_pem_slice(issued.key_pem.as_bytes()).unwrap(),
            )
            .unwrap();
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let state = Arc::new(ServerState {
            fails_requests: false.into(),
            fails_checks: false.into(),
            check_results: Semaphore::new(0),
            checks_started: 0.into(),
            checks_held: 0.into(),
            requests: 0.into(),
            connections: 0.into(),
            closed_connections: 0.into(),
        });
        let shared = Arc::clone(&state);
        let mock = MockUpstream::spawn(move |peer, _| {
            peer.stream.set_nodelay(true).unwrap();
            let (accepting, state) = (acceptor.accept(peer.stream), Arc::clone(&shared));
            async move {
                if let Ok(stream) = accepting.await {
                    state.serve(RawConnection::new(stream)).await;
                }
            }
        });
        let address = mock.await.address;
        Self { address, state }
    }

    /// Waits until the server holds exactly one check, which is number `count` or later.
    async fn wait_for_check(&self, count: usize) {
        let state = &self.state;
        eventually("a check arrives", async || {
            state.checks_started.load(SeqCst) >= count && state.checks_held.load(SeqCst) == 1
        })
        .await;
    }

    /// Answers one check, and waits for the next, by which time the result has been recorded.
    async fn answer_check(&self, passes: bool) {
        self.wait_for_check(1).await;
        let count = self.state.checks_started.load(SeqCst);
        self.state.fails_checks.store(!passes, SeqCst);
        self.state.check_results.add_permits(1);
        self.wait_for_check(count + 1).await;
    }

    /// Returns the numbers of requests and of their connections.
    fn traffic(&self) -> (usize, usize) {
        (
            self.state.requests.load(SeqCst),
            self.state.connections.load(SeqCst),
        )
    }
}

impl ServerState {
    async fn serve(&self, mut peer: RawConnection<impl AsyncRead + AsyncWrite + Unpin>) {
        let response = |fails: &AtomicBool| match fails.load(SeqCst) {
            true => "HTTP/1.1 503 Down\r\nContent-Length: 0\r\n\r\n",
            false => "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n",
        };
        let Some(first) = peer.read_head().await else {
            return;
        };
        if first.head.starts_with("GET /health ") {
            self.checks_started.fetch_add(1, SeqCst);
            self.checks_held.fetch_add(1, SeqCst);
            let result = tokio::select! {
                result = self.check_results.acquire() => result.ok(),
                _ = peer.is_at_eof() => None,
            };
            self.checks_held.fetch_sub(1, SeqCst);
            if let Some(result) = result {
                result.forget();
                peer.send(response(&self.fails_checks)).await;
            }
            return;
        }
        self.connections.fetch_add(1, SeqCst);
        loop {
            self.requests.fetch_add(1, SeqCst);
            peer.send(response(&self.fails_requests)).await;
            if peer.read_head().await.is_none() {
                break;
            }
        }
        self.closed_connections.fetch_add(1, SeqCst);
    }
}

/// Returns the upstream `app` with these `targets`, TLS files and `more` settings.
fn tls_upstream(authority: &TestCa, targets: &[&Server], more: &str) -> String {
    let targets = Vec::from_iter(targets.iter().map(|it| format!("https://{}", it.address)));
    let ca_file = authority.file_path("ca.pem");
    format!("{{name: app, targets: {targets:?}, tls: {{ca_file: {ca_file:?}, server_name: a.test}}, {more}}}")
}

fn only(upstream: &str) -> String {
    format!("upstreams: [{upstream}]\n")
}

async fn send_requests(gateway: &Gateway, count: usize) {
    for _ in 0..count {
        assert_eq!(with_timeout(gateway.send_request(GET)).await.status(), 200);
    }
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Request,
    SetFailing { server: usize, fails: bool },
    Check { server: usize, passes: bool },
    Reload(Edit),
}

/// A change that has no bearing on which server gets a request.
#[derive(Clone, Copy, Debug)]
enum Edit {
    Nothing,
    Routes,
    OtherUpstreams,
    OwnTimeout,
}

fn step() -> impl Strategy<Value = Step> {
    let edits = [
        Edit::Nothing,
        Edit::Routes,
        Edit::OtherUpstreams,
        Edit::OwnTimeout,
    ];
    prop_oneof![
        8 => Just(Step::Request),
        1 => (0..3_usize, any::<bool>()).prop_map(|(server, fails)| Step::SetFailing { server, fails }),
        3 => (0..3_usize, prop::bool::weighted(0.7)).prop_map(|(server, passes)| Step::Check { server, passes }),
        3 => prop::sample::select(edits.to_vec()).prop_map(Step::Reload),
    ]
}

/// What Weir reports, and what the servers have received.
#[derive(Debug, PartialEq, Eq)]
struct Observation {
    healthy: Vec<bool>,
    ejected: Vec<bool>,
    ejections: u64,
    traffic: [(usize, usize); 3],
    checks: [usize; 3],
}

/// Runs `steps`, and returns an observation after each one that is not a reload.
async fn observe(steps: impl Iterator<Item = Step>) -> Vec<Observation> {
    let authority = TestCa::new();
    let servers = [
        Server::start(&authority).await,
        Server::start(&authority).await,
        Server::start(&authority).await,
    ];
    let config = |[_, routes, others, timeout]: [usize; 4]| {
        let ejection = "ejection: {failures: 2, base_time: 1h, max_time: 1h}";
        let more = format!(
            "{HEALTH}, {ejection}, slow_start: 1h, response_timeout: {}s",
            60 + timeout
        );
        let app = tls_upstream(&authority, &servers.each_ref(), &more);
        let other = |at| format!("{{name: other{at}, targets: ['http://127.0.0.1:9']}}, ");
        let others = String::from_iter((0..others % 3).map(other));
        format!(
            "upstreams: [{others}{app}]\n\
             routes: [{{name: r{routes}, path: /{routes}, respond: {{status: 204}}}}, {{name: app, upstream: app}}]\n"
        )
    };
    let mut edit_counts = [0; 4];
    let mut gateway = start_gateway_from_yaml(&config(edit_counts));
    let mut observations = Vec::new();
    for step in steps {
        for server in &servers {
            server.wait_for_check(1).await;
        }
        let checks = || {
            servers
                .each_ref()
                .map(|server| server.state.checks_started.load(SeqCst))
        };
        match step {
            Step::Request => drop(with_timeout(gateway.send_request(GET)).await),
            Step::SetFailing { server, fails } => servers[server].state.fails_requests.store(fails, SeqCst),
            Step::Check { server, passes } => servers[server].answer_check(passes).await,
            Step::Reload(edit) => {
                let before = checks();
                edit_counts[edit as usize] += 1;
                gateway.reload(&config(edit_counts)).await.unwrap();
                // An edit of the upstream itself repeats the checks that are in progress.
                for (server, before) in servers.iter().zip(before) {
                    server
                        .wait_for_check(before + usize::from(matches!(edit, Edit::OwnTimeout)))
                        .await;
                }
                continue;
            }
        }
        let stats = gateway.metrics().upstreams.pop().unwrap();
        observations.push(Observation {
            healthy: stats.endpoints.iter().map(|it| it.is_healthy).collect(),
            ejected: stats.endpoints.iter().map(|it| it.is_ejected).collect(),
            ejections: stats.ejections,
            traffic: servers.each_ref().map(Server::traffic),
            checks: checks().map(|count| count - edit_counts[Edit::OwnTimeout as usize]),
        });
    }
    observations
}

/// Returns the number of generated runs: `WEIR_RELOAD_RUNS`, or a few.
fn run_count() -> u32 {
    std::env::var("WEIR_RELOAD_RUNS").map_or(4, |count| count.parse().unwrap())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: run_count(), max_shrink_iters: 0, ..ProptestConfig::default() })]

    #[test]
    fn traffic_and_faults_have_the_same_effects_with_and_without_reloads(random in prop::collection::vec(step(), 100)) {
        // Every run begins with an ejected and an unhealthy server.
        let mut steps = vec![Step::SetFailing { server: 0, fails: true }, Step::Check { server: 1, passes: false }];
        steps.extend([Step::Request; 4]);
        steps.extend(random);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let without_reloads = steps.iter().copied().filter(|step| !matches!(step, Step::Reload(_)));
        let expected = runtime.block_on(observe(without_reloads));
        prop_assert!(expected[5].ejected[0] && !expected[5].healthy[1]);
        for (index, found) in runtime.block_on(observe(steps.into_iter())).iter().enumerate() {
            prop_assert_eq!(found, &expected[index], "observation {}", index);
        }
    }
}

#[tokio::test]
async fn servers_keep_their_health_and_connections_when_others_come_and_go() {
    let authority = TestCa::new();
    let (good, bad) = (Server::start(&authority).await, Server::start(&authority).await);
    let added = Server::start(&authority).await;
    let config = |targets: &[&Server]| {
        only(&tls_upstream(
            &authority,
            targets,
            &format!("{HEALTH}, slow_start: 1h"),
        ))
    };
    let mut gateway = start_gateway_from_yaml(&config(&[&good, &bad]));
    bad.answer_check(false).await;
    send_requests(&gateway, 1).await;
    gateway.reload(&config(&[&added, &bad, &good])).await.unwrap();
    // A slow start begins at a twentieth of the weight.
    send_requests(&gateway, 21).await;
    assert_eq!(
        [&good, &bad, &added].map(Server::traffic),
        [(21, 1), (0, 0), (1, 1)]
    );
    gateway.reload(&config(&[&bad, &good])).await.unwrap();
    send_requests(&gateway, 4).await;
    assert_eq!(
        [&good, &bad, &added].map(Server::traffic),
        [(25, 1), (0, 0), (1, 1)]
    );
    eventually("the removed server is left alone", async || {
        added.state.closed_connections.load(SeqCst) == 1 && added.state.checks_held.load(SeqCst) == 0
    })
    .await;
}

#[tokio::test]
async fn an_unhealthy_server_returns_with_one_changed_check_or_without_checks() {
    for health in [HEALTH.replace("10ms", "20ms"), String::new()] {
        let authority = TestCa::new();
        let (good, bad) = (Server::start(&authority).await, Server::start(&authority).await);
        let config = |health| only(&tls_upstream(&authority, &[&good, &bad], health));
        let mut gateway = start_gateway_from_yaml(&config(HEALTH));
        bad.answer_check(false).await;
        gateway.reload(&config(&health)).await.unwrap();
        if !health.is_empty() {
            send_requests(&gateway, 2).await;
            assert_eq!(bad.traffic().0, 0);
            bad.wait_for_check(3).await;
            bad.answer_check(true).await;
        }
        send_requests(&gateway, 2).await;
        assert_eq!(bad.traffic().0, 1);
    }
}

#[tokio::test]
async fn a_changed_ca_closes_the_connections_even_if_it_was_loaded_before_the_reload() {
    for is_loaded_first in [false, true] {
        let (authority, stranger) = (TestCa::new(), TestCa::new());
        let server = Server::start(&authority).await;
        // At this limit, the idle connection is a spare, which all versions of the upstream can see.
        let config = only(&tls_upstream(&authority, &[&server], "connections_max: 1"));
        let mut gateway = start_gateway_from_yaml(&config);
        send_requests(&gateway, 1).await;
        let other_ca = std::fs::read_to_string(stranger.file_path("ca.pem")).unwrap();
        replace_file_atomically(&authority.file_path("ca.pem"), &other_ca);
        eventually("the file is loaded", async || {
            !is_loaded_first || gateway.metrics().certificate_reloads[ReloadOutcome::Changed as usize] == 1
        })
        .await;
        gateway.reload(&config).await.unwrap();
        assert_eq!(with_timeout(gateway.send_request(GET)).await.status(), 502);
        eventually("the connection closes", async || {
            server.state.closed_connections.load(SeqCst) == 1
        })
        .await;
    }
}

#[tokio::test]
async fn an_ejection_ends_when_the_server_restarts_or_ejections_are_turned_off() {
    for restarts in [true, false] {
        let good = NamedUpstream::start("good").await;
        let stopped = TcpSocket::new_v4().unwrap();
        stopped.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let targets = [stopped.local_addr().unwrap(), good.upstream.address].map(|it| format!("http://{it}"));
        let config = |failures: u32, timeout: u32| {
            let ejection = format!("ejection: {{failures: {failures}, base_time: 1h, max_time: 1h}}");
            only(&format!(
                "{{name: app, targets: {targets:?}, {ejection}, response_timeout: {timeout}s}}"
            ))
        };
        let is_ejected = |gateway: &Gateway| gateway.metrics().upstreams[0].endpoints[0].is_ejected;
        let mut gateway = start_gateway_from_yaml(&config(1, 60));
        send_requests(&gateway, 1).await;
        gateway.reload(&config(1, 61)).await.unwrap();
        assert!(is_ejected(&gateway));
        if restarts {
            let _listener = stopped.listen(8).unwrap();
            eventually("a probe finds the server", async || !is_ejected(&gateway)).await;
        } else {
            gateway.reload(&config(0, 61)).await.unwrap();
            assert!(!is_ejected(&gateway));
        }
    }
}
