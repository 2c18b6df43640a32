//! A running cluster: adds nodes, changes their configuration, and waits for membership and counts to converge.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;
use tokio::time::sleep;

use crate::cluster::builder::{self, ClusterBuilder, seed_flags};
use crate::gossip::proxy::GossipProxy;
use crate::host::clock::Window;
use crate::host::network::Network;
use crate::wait::POLL_INTERVAL;
use crate::{DEADLINE, Node, Upstream, wait_until};

/// A running cluster. Dropping it kills every process; after a failure it prints their logs.
#[derive(Debug)]
pub struct Cluster {
    /// The nodes `a`, `b`, `c`, … in order of their start.
    pub nodes: Vec<Node>,
    /// The upstream that the nodes forward to.
    pub upstream: Upstream,
    pub(crate) proxy: Option<GossipProxy>,
    pub(crate) builder: ClusterBuilder,
    pub(crate) directory: TempDir,
    pub(crate) network: Option<Network>,
    /// The key hash of each client, by identity.
    pub(crate) key_hashes_by_identity: Mutex<HashMap<String, Value>>,
}

impl Cluster {
    /// Returns a builder that defaults to three nodes in `gossip` mode, which admit `limit` requests per year to each client.
    ///
    /// The period is a year so that no scenario reaches the end of a window, and counts are exact.
    #[must_use]
    pub fn with_limit(limit: u64) -> ClusterBuilder {
        ClusterBuilder::with_limit(limit)
    }

    /// Returns a builder for three nodes that run `yaml`, a declarative Kong configuration. The cluster's upstream replaces its
    /// server `127.0.0.1:9000`.
    #[must_use]
    pub fn with_kong_config(yaml: &str) -> ClusterBuilder {
        ClusterBuilder::with_kong_config(yaml)
    }

    /// Overwrites the Kong configuration file with `yaml`.
    pub fn write_kong_config(&self, yaml: &str) {
        ClusterBuilder::write_kong_config(yaml, self.directory.path(), &self.upstream);
    }

    /// Returns the network of the hosts that the nodes run on.
    ///
    /// # Panics
    /// The cluster was built without [`ClusterBuilder::on_hosts`].
    #[must_use]
    pub fn network(&self) -> &Network {
        self.network.as_ref().expect("a cluster on hosts")
    }

    /// Keeps the log directory after the cluster is dropped, and returns its path. It has one file per node and incarnation.
    #[must_use]
    pub fn keep_logs(&mut self) -> PathBuf {
        self.directory.disable_cleanup(true);
        self.directory.path().to_owned()
    }

    /// Returns the gossip proxy between the nodes.
    ///
    /// # Panics
    /// The cluster was built without [`ClusterBuilder::with_gossip_proxy`].
    #[must_use]
    pub fn proxy(&self) -> &GossipProxy {
        self.proxy.as_ref().expect("a wired cluster")
    }

    /// Overwrites the configuration file of every node with `yaml`.
    ///
    /// # Panics
    /// The cluster was started without a configuration file, or its directory is not writable.
    pub fn write_config(&self, yaml: &str) {
        let file = self.directory.path().join(builder::CONFIG_FILE);
        let previous = std::fs::read(&file).expect("the file can be read");
        assert!(!previous.is_empty(), "the nodes have no configuration file");
        std::fs::write(file, yaml).expect("the directory is writable");
    }

    /// Returns the listen address of each node.
    #[must_use]
    pub fn proxy_addresses(&self) -> Vec<SocketAddr> {
        self.nodes.iter().map(Node::proxy_address).collect()
    }

    /// Starts one more node, with the flags of the others, and does not wait for it.
    ///
    /// # Panics
    /// It cannot be started.
    pub fn add_node(&mut self) -> &mut Node {
        let args = self.builder.extra_args();
        self.start_node(args)
    }

    /// Starts one more node, with `args` instead of the flags from [`ClusterBuilder::args`], and does not wait for it.
    ///
    /// # Panics
    /// The node cannot be started.
    pub fn add_node_with_args(&mut self, args: &[&str]) -> &mut Node {
        self.start_node(args.iter().map(|&arg| arg.to_owned()).collect())
    }

    /// Waits until every started node has counted all admitted requests of `identity`.
    ///
    /// # Panics
    /// The wait exceeds [`DEADLINE`].
    pub async fn await_hits_replicated(&self, identity: &str) {
        let admitted = self.upstream.request_count(identity);
        let what = format!("every node knows the {admitted} hits of {identity}");
        wait_until(&what, DEADLINE, async || {
            let mut views = Vec::new();
            for node in self.nodes.iter().filter(|node| node.is_started()) {
                views.push(node.fetch_admin_json("/v1/limits?limit=1000").await?);
            }
            let limits = || {
                views
                    .iter()
                    .flat_map(|view| view["limits"].as_array().into_iter().flatten())
            };
            // A node that first learned of a client through gossip knows only its hash.
            let mut keys = self
                .key_hashes_by_identity
                .lock()
                .expect("no holder of this lock panics");
            if let Some(named) = limits().find(|limit| limit["name"] == identity) {
                keys.insert(identity.to_owned(), named["key"].clone());
            }
            let key = keys.get(identity).ok_or("no node has ever named it")?;
            // A rule may have several windows, and the client counts the same in each.
            let totals: Vec<u64> = limits()
                .filter(|limit| limit["key"] == *key)
                .filter_map(|limit| limit["total"].as_u64())
                .collect();
            if totals.len() >= views.len() && totals.iter().all(|&total| total == admitted) {
                Ok(())
            } else {
                Err(format!("the nodes know {totals:?}"))
            }
        })
        .await;
    }

    /// Waits for a window of `length` in which every started node has a share, and returns it. Skips at most `windows` windows.
    ///
    /// # Panics
    /// A node still has no share after that; the message gives the reason.
    pub async fn await_window_shares(&self, length: Duration, windows: usize) -> Window {
        let mut window = Window::current(length);
        let mut missing = Vec::new();
        for _ in 0..=windows {
            window = window.next();
            window.await_start().await;
            missing = self.nodes_without_share(window).await;
            if missing.is_empty() {
                return window;
            }
        }
        panic!("after {windows} windows of {length:?}, nodes without a share: {missing:?}");
    }

    /// Returns the started nodes that have no share of the current `window`, with the reasons. Shares are decided at the start
    /// of a window, but slow nodes get until its midpoint.
    async fn nodes_without_share(&self, window: Window) -> Vec<String> {
        loop {
            let mut missing = Vec::new();
            for node in self.nodes.iter().filter(|node| node.is_started()) {
                if let Err(why) = node.check_has_token_share(window).await {
                    missing.push(format!("{}: {why}", node.id()));
                }
            }
            if missing.is_empty() || window.remaining_ms() < window.length_ms / 2 {
                return missing;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn start_node(&mut self, args: Vec<String>) -> &mut Node {
        let builder = self.builder.clone().replace_args(args);
        let index = self.nodes.len();
        let (directory, network) = (self.directory.path(), self.network.as_ref());
        let node = builder.build_node(index, directory, &self.upstream, self.proxy.as_mut(), network);
        self.nodes.push(node.with_args(seed_flags(&self.nodes)));
        let node = self.nodes.last_mut().expect("a node was just added");
        node.start();
        node
    }

    /// Returns the sum of a metric over all nodes. See [`admin::fetch_metric`](crate::admin::fetch_metric) for the arguments.
    ///
    /// # Panics
    /// A node does not answer.
    pub async fn metric_sum(&self, name: &str, label: &str) -> f64 {
        let mut sum = 0.0;
        for node in &self.nodes {
            sum += node.fetch_metric(name, label).await.expect("/metrics answers");
        }
        sum
    }

    /// Returns the CPU time that all nodes have used.
    #[must_use]
    pub fn cpu_time(&self) -> Duration {
        self.nodes.iter().map(|node| node.process().cpu_time()).sum()
    }

    /// Waits until every node is ready and sees all others as live.
    ///
    /// # Panics
    /// The wait exceeds [`DEADLINE`], or a node exits.
    pub async fn await_formed(&mut self) {
        let all: Vec<String> = self.nodes.iter().map(|node| node.id().to_owned()).collect();
        for node in &mut self.nodes {
            node.await_ready().await;
            let others: Vec<String> = all.iter().filter(|id| *id != node.id()).cloned().collect();
            await_peers(node, &others).await;
        }
    }
}

/// Waits until the live peers of `node` are exactly `others`.
///
/// # Panics
/// The wait exceeds [`DEADLINE`].
pub async fn await_peers(node: &Node, others: &[impl AsRef<str>]) {
    let expected: Vec<&str> = others.iter().map(AsRef::as_ref).collect();
    let what = format!("node {} sees {expected:?}", node.id());
    wait_until(&what, DEADLINE, async || {
        let live = node.peer_ids_in_state("live").await?;
        if live == expected {
            Ok(())
        } else {
            Err(format!("it sees {live:?}"))
        }
    })
    .await;
}
