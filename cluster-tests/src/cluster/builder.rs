//! Configures and starts a cluster.

use std::collections::HashMap;
use std::fs;
use std::path::Path;
use std::sync::Mutex;

use crate::gossip::proxy::GossipProxy;
use crate::host::network::Network;
use crate::http_client::CLIENT_IDENTITY_HEADER;
use crate::{Cluster, Node, Upstream};

/// The configuration file, in the cluster's directory.
pub(crate) const CONFIG_FILE: &str = "weir.yaml";

/// The mount point of each host's disk, in the cluster's directory.
const DISK_DIR: &str = "disk";
/// The placeholder in a configuration that is replaced with the mount point of the host's disk.
pub const DISK_PATH_PLACEHOLDER: &str = "DISK";

/// The Kong configuration file, in the cluster's directory.
const KONG_FILE: &str = "kong.yml";
/// The server address in Kong configurations that is replaced with the address of the cluster's upstream.
const KONG_UPSTREAM: &str = "127.0.0.1:9000";

/// The settings with which a cluster is started.
#[derive(Clone, Debug)]
pub struct ClusterBuilder {
    node_count: usize,
    sync_mode: &'static str,
    worker_threads: usize,
    drain_delay: &'static str,
    rate_limit: Option<String>,
    args: Vec<String>,
    /// The contents of every node's configuration file.
    config_yaml: String,
    /// Whether the configuration file sets the listen address, instead of a flag.
    is_listen_address_in_config: bool,
    /// Whether the configuration file sets the seeds, instead of flags.
    are_seeds_in_config: bool,
    /// The Kong configuration that every node runs instead of the upstream and limit flags.
    kong_yaml: Option<String>,
    gossip_proxy_rng_seed: Option<u64>,
    host_count: usize,
    /// The size of each host's disk in bytes, if hosts have disks.
    disk_bytes: Option<usize>,
    /// Environment variables by node index.
    env_vars_by_node: HashMap<usize, Vec<(String, String)>>,
}

impl ClusterBuilder {
    /// Creates a builder for three nodes in gossip mode that admit `limit` requests per year to each client.
    pub(crate) fn with_limit(limit: u64) -> Self {
        Self {
            node_count: 3,
            sync_mode: "gossip",
            worker_threads: 2,
            drain_delay: "0s",
            rate_limit: Some(format!("{limit}/year")),
            args: Vec::new(),
            config_yaml: String::new(),
            is_listen_address_in_config: false,
            are_seeds_in_config: false,
            kong_yaml: None,
            gossip_proxy_rng_seed: None,
            host_count: 0,
            disk_bytes: None,
            env_vars_by_node: HashMap::new(),
        }
    }

    /// Creates a builder for three nodes that run the Kong configuration `yaml`.
    pub(crate) fn with_kong_config(yaml: &str) -> Self {
        Self {
            kong_yaml: Some(yaml.to_owned()),
            ..Self::with_limit(1)
        }
    }

    /// Writes the Kong configuration to `directory`, with `upstream` as its server.
    pub(crate) fn write_kong_config(yaml: &str, directory: &Path, upstream: &Upstream) {
        let yaml = yaml.replace(KONG_UPSTREAM, &upstream.address().to_string());
        fs::write(directory.join(KONG_FILE), yaml).expect("the temporary directory is writable");
    }

    /// Returns the extra flags of every node.
    pub(crate) fn extra_args(&self) -> Vec<String> {
        self.args.clone()
    }

    /// Replaces the extra flags of every node.
    pub(crate) fn replace_args(self, args: Vec<String>) -> Self {
        Self { args, ..self }
    }

    /// Sets the number of nodes.
    #[must_use]
    pub fn node_count(self, nodes: usize) -> Self {
        Self {
            node_count: nodes,
            ..self
        }
    }

    /// Sets the initial sync mode.
    #[must_use]
    pub fn sync_mode(self, mode: &'static str) -> Self {
        Self {
            sync_mode: mode,
            ..self
        }
    }

    /// Sets the number of worker threads per node. The default is 2.
    #[must_use]
    pub fn worker_threads(self, workers: usize) -> Self {
        Self {
            worker_threads: workers,
            ..self
        }
    }

    /// Sets how long a node keeps serving after SIGTERM. The default is zero.
    #[must_use]
    pub fn drain_delay(self, drain_delay: &'static str) -> Self {
        Self { drain_delay, ..self }
    }

    /// Admits `hits` in each window of `period`, such as `10s`.
    #[must_use]
    pub fn rate_limit(self, hits: u64, period: &str) -> Self {
        let limit = Some(format!("{hits}/{period}"));
        Self {
            rate_limit: limit,
            ..self
        }
    }

    /// Removes the default rate limit.
    #[must_use]
    pub fn without_rate_limit(self) -> Self {
        Self {
            rate_limit: None,
            ..self
        }
    }

    /// Sets the contents of every node's configuration file.
    #[must_use]
    pub fn config_yaml(self, yaml: &str) -> Self {
        let config = yaml.to_owned();
        Self {
            config_yaml: config,
            ..self
        }
    }

    /// Takes the listen address from the configuration file instead of a flag. Works only with a single node.
    #[must_use]
    pub fn listen_from_config(self) -> Self {
        Self {
            is_listen_address_in_config: true,
            ..self
        }
    }

    /// Takes the seeds of the first nodes from the configuration file instead of flags.
    #[must_use]
    pub fn seeds_from_config(self) -> Self {
        Self {
            are_seeds_in_config: true,
            ..self
        }
    }

    /// Runs each node on its own host in a [`Network`] of `hosts` hosts. The caller's runtime must be single-threaded.
    #[must_use]
    pub fn on_hosts(self, hosts: usize) -> Self {
        Self {
            host_count: hosts,
            ..self
        }
    }

    /// Gives every host a [disk](crate::host::network::Host::disk) of the given size. A configuration refers to its mount point
    /// as [`DISK_PATH_PLACEHOLDER`].
    #[must_use]
    pub fn disk_bytes(self, bytes: usize) -> Self {
        let disks = Some(bytes);
        Self {
            disk_bytes: disks,
            ..self
        }
    }

    /// Sets the environment variables of the node at `index`.
    #[must_use]
    pub fn environment(mut self, index: usize, variables: Vec<(String, String)>) -> Self {
        self.env_vars_by_node.insert(index, variables);
        self
    }

    /// Adds flags for every node.
    #[must_use]
    pub fn args(mut self, args: &[&str]) -> Self {
        self.args.extend(args.iter().map(|&arg| arg.to_owned()));
        self
    }

    /// Routes gossip through a [`GossipProxy`], whose random choices are derived from `seed`.
    #[must_use]
    pub fn with_gossip_proxy(self, seed: u64) -> Self {
        Self {
            gossip_proxy_rng_seed: Some(seed),
            ..self
        }
    }

    /// Starts the nodes, each with all others as seeds, and waits until they form a cluster.
    ///
    /// # Panics
    /// They do not within [`DEADLINE`](crate::DEADLINE).
    pub async fn start(self) -> Cluster {
        let mut cluster = self.start_without_waiting().await;
        cluster.await_formed().await;
        cluster
    }

    /// Starts the nodes, each with all others as seeds, and does not wait for them.
    ///
    /// # Panics
    /// They cannot be started.
    pub async fn start_without_waiting(self) -> Cluster {
        let directory = tempfile::tempdir().expect("the temporary directory is writable");
        let disk = directory.path().join(DISK_DIR);
        let config = self
            .config_yaml
            .replace(DISK_PATH_PLACEHOLDER, &disk.display().to_string());
        fs::write(directory.path().join(CONFIG_FILE), config).expect("the temporary directory is writable");
        let mut network = (self.host_count > 0).then(|| Network::with_hosts(self.host_count));
        if let (Some(network), Some(bytes)) = (&mut network, self.disk_bytes) {
            fs::create_dir(&disk).expect("the temporary directory is writable");
            network.add_disks(&disk, bytes);
        }
        let upstream = match network {
            Some(_) => Upstream::start_at(Network::BRIDGE_IPV4.into()).await,
            None => Upstream::start().await,
        };
        if let Some(yaml) = &self.kong_yaml {
            Self::write_kong_config(yaml, directory.path(), &upstream);
        }
        let proxy_ip = upstream.address().ip();
        let mut proxy = self
            .gossip_proxy_rng_seed
            .map(|seed| GossipProxy::bind(proxy_ip, seed));
        let nodes: Vec<Node> = (0..self.node_count)
            .map(|index| {
                self.build_node(
                    index,
                    directory.path(),
                    &upstream,
                    proxy.as_mut(),
                    network.as_ref(),
                )
            })
            .collect();
        let seed_flags = seed_flags(if self.are_seeds_in_config { &[] } else { &nodes });
        let mut cluster = Cluster {
            nodes: nodes
                .into_iter()
                .map(|node| node.with_args(seed_flags.clone()))
                .collect(),
            upstream,
            proxy,
            builder: self,
            directory,
            network,
            key_hashes_by_identity: Mutex::default(),
        };
        cluster.nodes.iter_mut().for_each(Node::start);
        cluster
    }

    /// Creates the node at `index` without starting it.
    pub(crate) fn build_node(
        &self,
        index: usize,
        directory: &Path,
        upstream: &Upstream,
        proxy: Option<&mut GossipProxy>,
        network: Option<&Network>,
    ) -> Node {
        // "a" to "z", then "za" to "zz" and so on, which sort in the same order.
        let letter = char::from(b'a' + u8::try_from(index % 26).expect("a small number"));
        let id = format!("{}{letter}", "z".repeat(index / 26));
        let mut node = Node::new(&id, directory);
        if let Some(network) = network {
            node = node.on_host(network.host(index));
        }
        if self.is_listen_address_in_config {
            node = node.listen_from_config();
        }
        if let Some(proxy) = proxy {
            let advertised = proxy.register_node(node.gossip_address());
            node = node.with_advertised_addr(advertised);
        }
        if let Some(variables) = self.env_vars_by_node.get(&index) {
            node.set_environment(variables.clone());
        }
        node.with_args(self.node_cli_flags(directory, upstream))
            .with_args(self.args.clone())
    }

    /// Returns the flags that all nodes share.
    fn node_cli_flags(&self, directory: &Path, upstream: &Upstream) -> Vec<String> {
        let mut flags = vec!["--debug-headers".to_owned()];
        let mut flag = |name: &str, value: String| flags.extend([name.to_owned(), value]);
        flag("--workers", self.worker_threads.to_string());
        flag("--drain-delay", self.drain_delay.to_owned());
        if self.kong_yaml.is_some() {
            flag("--kong", directory.join(KONG_FILE).display().to_string());
        } else {
            if !self
                .config_yaml
                .lines()
                .any(|line| line.starts_with("upstreams:"))
            {
                flag("--upstream", format!("http://{}", upstream.address()));
            }
            flag("--sync-mode", self.sync_mode.to_owned());
        }
        if let Some(limit) = self.rate_limit.as_ref().filter(|_| self.kong_yaml.is_none()) {
            flag("--limit", limit.clone());
            flag("--limit-by", format!("header:{CLIENT_IDENTITY_HEADER}"));
        }
        if !self.config_yaml.is_empty() {
            flag("--config", directory.join(CONFIG_FILE).display().to_string());
        }
        flags
    }
}

/// Returns a `--seed` flag for each of `nodes`.
pub(crate) fn seed_flags(nodes: &[Node]) -> Vec<String> {
    nodes
        .iter()
        .flat_map(|node| ["--seed".to_owned(), node.advertised_addr().to_string()])
        .collect()
}
