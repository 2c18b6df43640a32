//! The Redis-based limiter for comparison, which is the gateway of `weir compare`. Like other gateways with a central store, it
//! increments a Redis counter before it forwards each request. Without the counter, it is the unlimited baseline.

use std::net::SocketAddr;
use std::process::Stdio;
use std::time::Duration;

use anyhow::Context as _;
use cluster_tests::{Process, binary};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

const LISTENING_LINE_PREFIX: &str = "listening on ";

/// The running proxy processes of the Redis-based limiter. Dropping this value kills them.
pub(crate) struct ReferenceProxies {
    addresses: Vec<SocketAddr>,
    processes: Vec<Child>,
}

/// The port of Redis, the limit, and the window.
type RedisPortLimitAndWindow = (u16, u64, Duration);

impl ReferenceProxies {
    /// Starts `count` processes in front of `upstream`.
    pub(crate) async fn start(
        count: usize,
        upstream: SocketAddr,
        counter: Option<RedisPortLimitAndWindow>,
    ) -> anyhow::Result<Self> {
        let mut peers = Self {
            addresses: Vec::new(),
            processes: Vec::new(),
        };
        for _ in 0..count {
            let mut command = Command::new(binary::weir_path());
            command.args(["reference", "--upstream", &upstream.to_string()]);
            if let Some((port, limit, window)) = counter {
                command.args(["--redis", &format!("127.0.0.1:{port}")]);
                command.args(["--limit", &format!("{limit}/{}s", window.as_secs())]);
            }
            let mut process = command.stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
            let stdout = process.stdout.take().context("a pipe was asked for")?;
            let line = BufReader::new(stdout).lines().next_line().await?;
            let address = line
                .as_deref()
                .and_then(|line| line.strip_prefix(LISTENING_LINE_PREFIX));
            peers
                .addresses
                .push(address.context("a peer did not start")?.parse()?);
            peers.processes.push(process);
        }
        Ok(peers)
    }

    pub(crate) fn cpu_time(&self) -> Duration {
        let running = self
            .processes
            .iter()
            .filter_map(|child| Process::with_id(child.id()?));
        running.map(Process::cpu_time).sum()
    }

    pub(crate) fn addresses(&self) -> Vec<SocketAddr> {
        self.addresses.clone()
    }
}
