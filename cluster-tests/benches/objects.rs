//! Measures the cost of thousands of HTTPRoutes for the nodes that serve them. Run it with `cargo bench -p cluster-tests
//! --bench objects`. `WEIR_BIN` names the binary, and arguments override the numbers of routes. A fake API server runs in this
//! process.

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

const NODE_COUNT: usize = 3;
const ROUTE_COUNTS: [usize; 2] = [10, 5_000];
const ROUTE_CHANGE_COUNT: usize = 20;
const REQUEST_COUNT: usize = 5_000;
/// The wait for a process to release the memory that it used to apply a change.
const MEMORY_RELEASE_WAIT: Duration = Duration::from_secs(20);

#[tokio::main(flavor = "current_thread")]
async fn main() {
    println!(
        "{NODE_COUNT} nodes, a limit on the Gateway, {ROUTE_CHANGE_COUNT} changes of a route one after the other"
    );
    println!(
        "| HTTPRoutes | a change is in force everywhere after, median | most | statuses written for a change | a request, median | memory of a node, its peak | at rest |"
    );
    println!("|---|---|---|---|---|---|---|");
    let named: Vec<usize> = std::env::args()
        .filter_map(|argument| argument.parse().ok())
        .collect();
    for routes in if named.is_empty() {
        ROUTE_COUNTS.to_vec()
    } else {
        named
    } {
        benchmark_with_routes(routes).await;
    }
}

async fn benchmark_with_routes(routes: usize) {
    let folder = tempfile::tempdir().expect("the temporary directory is writable");
    let address = (Network::BRIDGE_IPV4, 6443).into();
    let path = folder.path().join("kubeconfig");
    std::fs::write(&path, kubeconfig(address).to_string()).expect("the folder is writable");
    let mut builder = Cluster::with_limit(1)
        .without_rate_limit()
        .node_count(NODE_COUNT)
        .on_hosts(NODE_COUNT)
        .args(&["--kubernetes"]);
    for node in 0..NODE_COUNT {
        let variable = ("KUBECONFIG".to_owned(), path.display().to_string());
        builder = builder.environment(node, vec![variable]);
    }
    let mut cluster = builder.start_without_waiting().await;
    let server = Server::start_at(address, None).await;
    put_gateway_and_routes(&server, routes, cluster.upstream.address());
    cluster.await_formed().await;
    let gateways: Vec<SocketAddr> = (0..NODE_COUNT)
        .map(|node| (cluster.network().host(node).address(), 10_000).into())
        .collect();
    await_status_writes_done(&server).await;
    eprintln!("settled after {} writes", route_status_write_count(&server));

    let before = route_status_write_count(&server);
    let mut times = Vec::new();
    for change in 1..=ROUTE_CHANGE_COUNT {
        let route = change * routes / (ROUTE_CHANGE_COUNT + 1);
        server.put_object(
            "HTTPRoute",
            "shop",
            &format!("r{route}"),
            http_route_spec(route, change),
        );
        let since = Instant::now();
        for gateway in &gateways {
            while fetch_route_status_code(*gateway, route, change).await != StatusCode::OK {
                sleep(Duration::from_millis(1)).await;
            }
        }
        times.push(since.elapsed());
        await_status_writes_done(&server).await;
    }
    times.sort_unstable();
    let written = route_status_write_count(&server) - before;

    let mut client = Client::new("client");
    let mut requests = Vec::new();
    for _ in 0..REQUEST_COUNT {
        let since = Instant::now();
        client.try_get(gateways[0]).await.expect("it answers");
        requests.push(since.elapsed());
    }
    requests.sort_unstable();
    sleep(MEMORY_RELEASE_WAIT).await;
    let processes = || cluster.nodes.iter().map(|node| node.process());
    let peak = processes().map(|process| process.peak_resident_kilobytes()).max();
    let at_rest = processes().map(|process| process.resident_kilobytes()).max();
    println!(
        "| {routes} | {:?} | {:?} | {:.1} | {:?} | {} MiB | {} MiB |",
        times[ROUTE_CHANGE_COUNT / 2],
        times[ROUTE_CHANGE_COUNT - 1],
        written as f64 / ROUTE_CHANGE_COUNT as f64,
        requests[REQUEST_COUNT / 2],
        peak.unwrap_or_default() / 1024,
        at_rest.unwrap_or_default() / 1024,
    );
}

async fn fetch_route_status_code(gateway: SocketAddr, route: usize, change: usize) -> StatusCode {
    let answer = fetch(gateway, &format!("/r{route}/{change}")).await;
    answer.expect("it answers").status
}

/// Waits until no status has been written for a while.
async fn await_status_writes_done(server: &Server) {
    let mut known = usize::MAX;
    while known != route_status_write_count(server) {
        known = route_status_write_count(server);
        sleep(Duration::from_secs(2)).await;
    }
}

fn route_status_write_count(server: &Server) -> usize {
    let calls = server.recorded_calls();
    let written = calls
        .iter()
        .filter(|call| call.method == Method::PATCH && call.resource_plural == "httproutes");
    written.count()
}

fn http_route_spec(route: usize, change: usize) -> Value {
    let matches = json!([{"path": {"value": format!("/r{route}/{change}")}}]);
    let rule = json!({"matches": matches, "backendRefs": [{"name": "app", "port": 80}]});
    json!({"spec": {"parentRefs": [{"name": "web"}], "rules": [rule]}})
}

fn put_gateway_and_routes(server: &Server, routes: usize, upstream: SocketAddr) {
    server.put_gateway();
    let slice = json!({
        "metadata": {"labels": {"kubernetes.io/service-name": "app"}},
        "addressType": "IPv4",
        "ports": [{"port": upstream.port()}],
        "endpoints": [{"addresses": [upstream.ip().to_string()]}],
    });
    server.put_object("EndpointSlice", "shop", "app", slice);
    let target = json!({"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "web"});
    let limits = json!({"spec": {"targetRefs": [target], "rules": [{"windows": "1000000/minute"}]}});
    server.put_object("LimitPolicy", "shop", "most", limits);
    for route in 0..routes {
        server.put_object(
            "HTTPRoute",
            "shop",
            &format!("r{route}"),
            http_route_spec(route, 0),
        );
    }
    let start = json!({
        "matches": [{"path": {"type": "Exact", "value": "/"}}],
        "backendRefs": [{"name": "app", "port": 80}],
    });
    let start = json!({"spec": {"parentRefs": [{"name": "web"}], "rules": [start]}});
    server.put_object("HTTPRoute", "shop", "start", start);
}
