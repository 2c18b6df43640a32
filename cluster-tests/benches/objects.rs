//! What thousands of HTTPRoutes cost nodes that go by them: `cargo bench -p cluster-tests --bench objects`. `WEIR_BIN` names the
//! binary; arguments are other numbers of routes. The API server is a false one in this process.

#![expect(clippy::disallowed_methods, reason = "a benchmark measures with real clocks")]

use std::net::SocketAddr;
use std::time::Duration;

use cluster_tests::api_server::{Server, kubeconfig};
use cluster_tests::http_client::fetch;
use cluster_tests::{Client, Cluster, Network};
use http::Method;
use hyper::StatusCode;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

const NODES: usize = 3;
const ROUTES: [usize; 2] = [10, 5_000];
const CHANGES: usize = 20;
const REQUESTS: usize = 5_000;
/// After so long a process has given back what a change took.
const REST: Duration = Duration::from_secs(20);

#[tokio::main(flavor = "current_thread")]
async fn main() {
    println!("{NODES} nodes, a limit on the Gateway, {CHANGES} changes of a route one after the other");
    println!(
        "| HTTPRoutes | a change is in force everywhere after, median | most | statuses written for a change | a request, median | memory of a node, its peak | at rest |"
    );
    println!("|---|---|---|---|---|---|---|");
    let named: Vec<usize> = std::env::args()
        .filter_map(|argument| argument.parse().ok())
        .collect();
    for routes in if named.is_empty() { ROUTES.to_vec() } else { named } {
        measure(routes).await;
    }
}

async fn measure(routes: usize) {
    let folder = tempfile::tempdir().expect("the temporary directory is writable");
    let address = (Network::BRIDGE_IPV4, 6443).into();
    let path = folder.path().join("kubeconfig");
    std::fs::write(&path, kubeconfig(address).to_string()).expect("the folder is writable");
    let mut builder = Cluster::with_limit(1)
        .unlimited()
        .nodes(NODES)
        .on_hosts(NODES)
        .args(&["--kubernetes"]);
    for node in 0..NODES {
        let variable = ("KUBECONFIG".to_owned(), path.display().to_string());
        builder = builder.environment(node, vec![variable]);
    }
    let mut cluster = builder.launch().await;
    let server = Server::start_at(address, None).await;
    furnish(&server, routes, cluster.upstream.address());
    cluster.await_formed().await;
    let gateways: Vec<SocketAddr> = (0..NODES)
        .map(|node| (cluster.network().host(node).address(), 10_000).into())
        .collect();
    settled(&server).await;
    eprintln!("settled after {} writes", statuses(&server));

    let before = statuses(&server);
    let mut times = Vec::new();
    for change in 1..=CHANGES {
        let route = change * routes / (CHANGES + 1);
        server.put("HTTPRoute", "shop", &format!("r{route}"), spec(route, change));
        let since = Instant::now();
        for gateway in &gateways {
            while status(*gateway, route, change).await != StatusCode::OK {
                sleep(Duration::from_millis(1)).await;
            }
        }
        times.push(since.elapsed());
        settled(&server).await;
    }
    times.sort_unstable();
    let written = statuses(&server) - before;

    let mut client = Client::new("client");
    let mut requests = Vec::new();
    for _ in 0..REQUESTS {
        let since = Instant::now();
        client.try_get(gateways[0]).await.expect("it answers");
        requests.push(since.elapsed());
    }
    requests.sort_unstable();
    sleep(REST).await;
    let processes = || cluster.nodes.iter().map(|node| node.process());
    let peak = processes().map(|process| process.peak_kilobytes()).max();
    let at_rest = processes().map(|process| process.resident_kilobytes()).max();
    println!(
        "| {routes} | {:?} | {:?} | {:.1} | {:?} | {} MiB | {} MiB |",
        times[CHANGES / 2],
        times[CHANGES - 1],
        written as f64 / CHANGES as f64,
        requests[REQUESTS / 2],
        peak.unwrap_or_default() / 1024,
        at_rest.unwrap_or_default() / 1024,
    );
}

async fn status(gateway: SocketAddr, route: usize, change: usize) -> StatusCode {
    let answer = fetch(gateway, &format!("/r{route}/{change}")).await;
    answer.expect("it answers").status
}

/// Waits until no status has been written for a while.
async fn settled(server: &Server) {
    let mut known = usize::MAX;
    while known != statuses(server) {
        known = statuses(server);
        sleep(Duration::from_secs(2)).await;
    }
}

fn statuses(server: &Server) -> usize {
    let calls = server.calls();
    let written = calls
        .iter()
        .filter(|call| call.method == Method::PATCH && call.plural == "httproutes");
    written.count()
}

fn spec(route: usize, change: usize) -> Value {
    let matches = json!([{"path": {"value": format!("/r{route}/{change}")}}]);
    let rule = json!({"matches": matches, "backendRefs": [{"name": "app", "port": 80}]});
    json!({"spec": {"parentRefs": [{"name": "web"}], "rules": [rule]}})
}

fn furnish(server: &Server, routes: usize, upstream: SocketAddr) {
    server.put_gateway();
    let slice = json!({
        "metadata": {"labels": {"kubernetes.io/service-name": "app"}},
        "addressType": "IPv4",
        "ports": [{"port": upstream.port()}],
        "endpoints": [{"addresses": [upstream.ip().to_string()]}],
    });
    server.put("EndpointSlice", "shop", "app", slice);
    let target = json!({"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "web"});
    let limits = json!({"spec": {"targetRefs": [target], "rules": [{"windows": "1000000/minute"}]}});
    server.put("LimitPolicy", "shop", "most", limits);
    for route in 0..routes {
        server.put("HTTPRoute", "shop", &format!("r{route}"), spec(route, 0));
    }
    let start = json!({
        "matches": [{"path": {"type": "Exact", "value": "/"}}],
        "backendRefs": [{"name": "app", "port": 80}],
    });
    let start = json!({"spec": {"parentRefs": [{"name": "web"}], "rules": [start]}});
    server.put("HTTPRoute", "shop", "start", start);
}
