//! Compares the CPU time per request of an axum server with Weir's layer, with `tower_governor` and with neither, far from the
//! limit. Run with `scripts/benches/embed`.
//!
//! The time is that of this whole process, so it includes the gossip threads of the server's node and of its two idle peers.
//! Both limiters count by client address and add their rate limit headers. Weir runs once with a token bucket, like
//! `tower_governor`, and once with a window.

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
const ROUNDS: usize = 21;
const NODES: usize = 3;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let nodes = start_cluster().await?;
    let weir = |rule| {
        nodes[0].layer([rule], |request| {
            Some(request.extensions.get::<ConnectInfo<SocketAddr>>()?.ip())
        })
    };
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
        serve(app.clone().layer(weir("bucket")?)).await?,
        serve(app.layer(weir("window")?)).await?,
    ];

    println!("CPU µs per request: no limiter, tower_governor, Weir's bucket, Weir's window");
    let mut rounds = Vec::new();
    for _ in 0..ROUNDS {
        let mut micros = [0.0; 4];
        for (micros, server) in micros.iter_mut().zip(servers) {
            *micros = cpu_micros_per_request(server).await?;
        }
        println!("{micros:8.2?}");
        rounds.push(micros);
    }
    for (name, server) in [("bucket", 2), ("window", 3)] {
        let mut ratios: Vec<_> = rounds.iter().map(|micros| micros[server] / micros[1]).collect();
        ratios.sort_by(f64::total_cmp);
        let [low, median, high] = [1, 2, 3].map(|quarter| ratios[ROUNDS * quarter / 4]);
        println!("{name} / tower_governor: median {median:.3}, quartiles {low:.3} and {high:.3}");
    }
    Ok(())
}

async fn start_cluster() -> Result<Vec<RateLimiter>> {
    let mut nodes = Vec::new();
    for index in 0..NODES {
        let builder = RateLimiter::builder(&format!("node-{index}"))
            .rule("bucket", "ip", ["1000000000/second burst 1000000000"])
            .rule("window", "ip", ["1000000000/minute"])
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
        .args(["-t1", "-c64", "-d1s", &format!("http://{server}/")])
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
