//! The rate limiters under comparison. Each has a set of nodes that enforce a limit, and an equal number of nodes without a
//! limit as a baseline.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::bail;
use cluster_tests::{Cluster, Upstream};

use crate::peer::ReferenceProxies;
use crate::redis_server::RedisServer;

/// The names of all benchmarked modes.
pub(crate) const MODES: [&str; 4] = ["local", "gossip", "bounded", "redis"];

pub(crate) enum BenchmarkedLimiter {
    /// Weir in one of its modes.
    Weir(Box<WeirClusters>),
    /// A small proxy that asks Redis about each request.
    Redis(Box<RedisDeployment>),
}

pub(crate) struct WeirClusters {
    rate_limited_cluster: Cluster,
    unlimited_cluster: Cluster,
}

pub(crate) struct RedisDeployment {
    rate_limited_proxies: ReferenceProxies,
    unlimited_proxies: ReferenceProxies,
    upstream: Upstream,
    server: RedisServer,
}

impl BenchmarkedLimiter {
    /// Starts all processes of the limiter, and waits until they can enforce the limit.
    pub(crate) async fn start(
        mode: &str,
        nodes: usize,
        limit: u64,
        window: Duration,
    ) -> anyhow::Result<Self> {
        let mode = match mode {
            "local" => "local",
            "gossip" => "gossip",
            "bounded" => "bounded",
            "redis" => return Self::start_redis(nodes, limit, window).await,
            other => bail!("there is no mode {other}: there are {MODES:?}"),
        };
        let builder = Cluster::with_limit(limit)
            .node_count(nodes)
            .sync_mode(mode)
            .worker_threads(1);
        let unlimited = builder
            .clone()
            .sync_mode("local")
            .without_rate_limit()
            .start()
            .await;
        let mut limited = builder.rate_limit(limit, &format!("{}s", window.as_secs()));
        if mode == "bounded" {
            limited = limited.config_yaml(&format!("bounded: {{min_roster: {nodes}}}\n"));
        }
        let limited = limited.start().await;
        if mode == "bounded" {
            limited.await_window_shares(window, 3).await;
        }
        Ok(Self::Weir(Box::new(WeirClusters {
            rate_limited_cluster: limited,
            unlimited_cluster: unlimited,
        })))
    }

    async fn start_redis(nodes: usize, limit: u64, window: Duration) -> anyhow::Result<Self> {
        let upstream = Upstream::start().await;
        let server = RedisServer::start().await?;
        let counter = Some((server.port(), limit, window));
        Ok(Self::Redis(Box::new(RedisDeployment {
            rate_limited_proxies: ReferenceProxies::start(nodes, upstream.address(), counter).await?,
            unlimited_proxies: ReferenceProxies::start(nodes, upstream.address(), None).await?,
            upstream,
            server,
        })))
    }

    /// Returns the addresses of the nodes that enforce the limit.
    pub(crate) fn rate_limited_addresses(&self) -> Vec<SocketAddr> {
        match self {
            Self::Weir(weir) => weir.rate_limited_cluster.proxy_addresses(),
            Self::Redis(redis) => redis.rate_limited_proxies.addresses(),
        }
    }

    /// Returns the addresses of the baseline nodes, which have no limit.
    pub(crate) fn unlimited_addresses(&self) -> Vec<SocketAddr> {
        match self {
            Self::Weir(weir) => weir.unlimited_cluster.proxy_addresses(),
            Self::Redis(redis) => redis.unlimited_proxies.addresses(),
        }
    }

    /// How many requests of `identity` were admitted, counted by the upstream.
    pub(crate) fn admitted_count(&self, identity: &str) -> u64 {
        match self {
            Self::Weir(weir) => weir.rate_limited_cluster.upstream.request_count(identity),
            Self::Redis(redis) => redis.upstream.request_count(identity),
        }
    }

    /// Returns two CPU times: that of the nodes without a limit, and that of the rate-limited nodes including any Redis server.
    pub(crate) fn unlimited_and_limited_cpu_time(&self) -> (Duration, Duration) {
        match self {
            Self::Weir(weir) => (
                weir.unlimited_cluster.cpu_time(),
                weir.rate_limited_cluster.cpu_time(),
            ),
            Self::Redis(redis) => (
                redis.unlimited_proxies.cpu_time(),
                redis.rate_limited_proxies.cpu_time() + redis.server.cpu_time(),
            ),
        }
    }

    /// Returns the number of messages exchanged to enforce the limit. For Weir, this is every gossip datagram sent, including
    /// membership traffic. For Redis, each call counts as two messages: the request and the response.
    pub(crate) async fn coordination_message_count(&self) -> anyhow::Result<f64> {
        match self {
            Self::Weir(weir) => Ok(weir
                .rate_limited_cluster
                .metric_sum("weir_gossip_datagrams_total", "direction=\"sent\"")
                .await),
            Self::Redis(redis) => Ok(2.0 * redis.server.script_call_count().await?),
        }
    }
}
