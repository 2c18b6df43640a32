//! Compares the CPU time per request of an axum server with Weir's layer, with `tower_governor` and with neither, far from the
//! limit. Run with `scripts/bench-embed`.
//!
//! The time is that of this whole process, so it includes the gossip threads of the server's node and of its two idle peers.
//! Both limiters count by client address and add their rate limit headers.

use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::{Router, extract::ConnectInfo, routing::get};
use rustix::time::{ClockId, clock_gettime};
use tokio::net::TcpListener;
use tokio::process::Command;
use tower_governor::GovernorLayer;
use tower_governor::governor::GovernorConfigBuilder;
use weir_embed::RateLimiter;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Rounds alternate between the servers, so that a change in machine load affects all of them.
const ROUNDS: usize = 9;
const NODES: usize = 3;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let nodes = start_cluster().await?;
    let weir = nodes[0].layer(["default"], |request| {
        Some(request.extensions.get::<ConnectInfo<SocketAddr>>()?.ip())
    })?;
    let governor = GovernorConfigBuilder::default()
        .per_nanosecond(1)
        .burst_size(1_000_000_000)
        .use_headers()
        .finish();
    let governor = GovernorLayer::<_, _, axum::body::Body>::new(Arc::new(governor.ok_or("invalid quota")?));
    let app = Router::new().route("/", get(async || "hello\n"));
    let servers = [
        serve(app.clone()).await?,
        serve(app.clone().layer(governor)).await?,
        serve(app.layer(weir)).await?,
    ];

    println!("CPU µs per request: no limiter, tower_governor, Weir; Weir / tower_governor");
    let mut ratios = Vec::new();
    for _ in 0..ROUNDS {
        let mut micros = [0.0; 3];
        for (micros, server) in micros.iter_mut().zip(servers) {
            *micros = cpu_micros_per_request(server).await?;
        }
        let [plain, governor, weir] = micros;
        println!("{plain:8.2} {governor:8.2} {weir:8.2} {:8.3}", weir / governor);
        ratios.push(weir / governor);
    }
    ratios.sort_by(f64::total_cmp);
    println!("median ratio: {:.3}", ratios[ROUNDS / 2]);
    Ok(())
}

async fn start_cluster() -> Result<Vec<RateLimiter>> {
    let mut nodes = Vec::new();
    for index in 0..NODES {
        let builder = RateLimiter::builder(&format!("node-{index}"))
            .rule("default", "ip", ["1000000000/minute"])
            .gossip(([127, 0, 0, 1], 0).into())
            .seeds(nodes.iter().map(RateLimiter::gossip_address));
        nodes.push(builder.start().await?);
    }
    let formed = async {
        while nodes.iter().any(|node| node.live_peers() < NODES - 1) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let formed = tokio::time::timeout(Duration::from_secs(30), formed).await;
    formed.map_err(|_| "the cluster did not form")?;
    Ok(nodes)
}

async fn serve(app: Router) -> Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    let app = app.into_make_service_with_connect_info::<SocketAddr>();
    tokio::spawn(axum::serve(listener, app).into_future());
    Ok(address)
}

async fn cpu_micros_per_request(server: SocketAddr) -> Result<f64> {
    let cpu_time = || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime));
    let before = cpu_time()?;
    let mut wrk = Command::new("wrk");
    let output = wrk
        .args(["-t1", "-c64", "-d2s", &format!("http://{server}/")])
        .output()
        .await;
    let report = String::from_utf8(output.map_err(|error| format!("cannot run wrk: {error}"))?.stdout)?;
    let used = cpu_time()? - before;
    let requests = report.lines().find_map(|line| line.split_once(" requests in "));
    match requests {
        Some((count, _)) if !report.contains("Non-2xx") => {
            Ok(used.as_secs_f64() * 1e6 / count.trim().parse::<f64>()?)
        }
        _ => Err(format!("not all requests were served:\n{report}").into()),
    }
}
