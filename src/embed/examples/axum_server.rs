//! Admits five requests per hour from each client, across all copies. Usage: `axum_server NODE_ID LISTEN GOSSIP SEED,...`

use std::net::SocketAddr;

use axum::{Router, extract::ConnectInfo, routing::get};
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args: Vec<String> = std::env::args().collect();
    let [_, node_id, listen, gossip, seeds] = &args[..] else {
        return Err("usage: axum_server NODE_ID LISTEN GOSSIP SEED,...".into());
    };
    let limiter = weir_embed::RateLimiter::builder(node_id)
        .rule("default", "ip", ["5/hour"])
        .gossip(gossip.parse()?)
        .seeds(seeds.split(','))
        .start()
        .await?;
    let layer = limiter.layer(["default"], |request| {
        Some(request.extensions.get::<ConnectInfo<SocketAddr>>()?.ip())
    })?;
    let node = limiter.clone();
    let app = Router::new()
        .route("/", get(async || "hello\n").layer(layer))
        .route(
            "/peers",
            get(move || std::future::ready(node.live_peers().to_string())),
        );
    let listener = tokio::net::TcpListener::bind(listen).await?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let stop = async move {
        tokio::select! { _ = terminate.recv() => {}, _ = interrupt.recv() => {} }
    };
    axum::serve(listener, app.into_make_service_with_connect_info::<SocketAddr>())
        .with_graceful_shutdown(stop)
        .await?;
    Ok(limiter.shutdown().await?)
}
