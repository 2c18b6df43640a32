//! Configures and starts a cluster.

use std::collections::HashMap;
use std::fs;
use std::path::Path;
use std::sync::Mutex;

use crate::gossip::proxy::GossipProxy;
use crate::host::network::Network;
use crate::http_client::CLIENT_HEADER;
use crate::{Cluster, Node, Upstream};

/// The configuration file, in the cluster's directory.
pub(crate) const CONFIG_FILE: &str = "weir.yaml";

/// The mount point of each host's disk, in the cluster's directory.
const DISK_DIR: &str = "disk";
/// The placeholder in a configuration that is replaced with the mount point of the host's disk.
pub const DISK_PLACEHOLDER: &str = "DISK";

/// The Kong configuration file, in the cluster's directory.
const KONG_FILE: &str = "kong.yml";
/// The server address in Kong configurations that is replaced with the address of the cluster's upstream.
const KONG_UPSTREAM: &str = "127.0.0.1:9000";

/// The settings with which a cluster is started.
#[derive(Clone, Debug)]
pub struct ClusterBuilder {
    nodes: usize,
    mode: &'static str,
    workers: usize,
    drain_delay: &'static str,
    limit: Option<String>,
    args: Vec<String>,
    /// The contents of every node's configuration file.
    config: String,
    /// Whether the configuration file sets the listen address, instead of a flag.
    has_config_listener: bool,
    /// The Kong configuration that every node runs instead of the upstream and limit flags.
    kong_yaml: Option<String>,
    proxy_seed: Option<u64>,
    hosts: usize,
    /// The size of each host's disk in bytes, if hosts have disks.
    disk_bytes: Option<usize>,
    /// Environment variables by node index.
    environments: HashMap<usize, Vec<(String, String)>>,
}

impl ClusterBuilder {
    /// Creates a builder for three nodes in gossip mode that admit `limit` requests per year to each client.
    pub(crate) fn with_limit(limit: u64) -> Self {
        Self {
            nodes: 3,
            mode: "gossip",
            workers: 2,
            drain_delay: "0s",
            limit: Some(format!("{limit}/year")),
            args: Vec::new(),
            config: String::new(),
            has_config_listener: false,
            kong_yaml: None,
            proxy_seed: None,
            hosts: 0,
            disk_bytes: None,
            environments: HashMap::new(),
        }
    }

    /// Creates a builder for three nodes that run the Kong configuration `yaml`.
    pub(crate) fn with_kong(yaml: &str) -> Self {
        Self {
            kong_yaml: Some(yaml.to_owned()),
            ..Self::with_limit(1)
        }
    }

    /// Writes the Kong configuration to `directory`, with `upstream` as its server.
    pub(crate) fn write_kong(yaml: &str, directory: &Path, upstream: &Upstream) {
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
    pub fn nodes(self, nodes: usize) -> Self {
        Self { nodes, ..self }
    }

    /// Sets the initial sync mode.
    #[must_use]
    pub fn mode(self, mode: &'static str) -> Self {
        Self { mode, ..self }
    }

    /// Sets the number of worker threads per node. The default is 2.
    #[must_use]
    pub fn workers(self, workers: usize) -> Self {
        Self { workers, ..self }
    }

    /// Sets how long a node keeps serving after SIGTERM. The default is zero.
    #[must_use]
    pub fn drain_delay(self, drain_delay: &'static str) -> Self {
        Self { drain_delay, ..self }
    }

    /// Admits `hits` in each window of `period`, such as `10s`.
    #[must_use]
    pub fn limit(self, hits: u64, period: &str) -> Self {
        let limit = Some(format!("{hits}/{period}"));
        Self { limit, ..self }
    }

    /// Removes the default rate limit.
    #[must_use]
    pub fn unlimited(self) -> Self {
        Self { limit: None, ..self }
    }

    /// Sets the contents of every node's configuration file.
    #[must_use]
    pub fn config(self, yaml: &str) -> Self {
        let config = yaml.to_owned();
        Self { config, ..self }
    }

    /// Takes the listen address from the configuration file instead of a flag. Works only with a single node.
    #[must_use]
    pub fn listen_from_config(self) -> Self {
        Self {
            has_config_listener: true,
            ..self
        }
    }

    /// Runs each node on its own host in a [`Network`] of `hosts` hosts. The caller's runtime must be single-threaded.
    #[must_use]
    pub fn on_hosts(self, hosts: usize) -> Self {
        Self { hosts, ..self }
    }

    /// Gives every host a [disk](crate::host::network::Host::disk) of the given size. A configuration refers to its mount point
    /// as [`DISK_PLACEHOLDER`].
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
        self.environments.insert(index, variables);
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
    pub fn with_proxy(self, seed: u64) -> Self {
        Self {
            proxy_seed: Some(seed),
            ..self
        }
    }

    /// Starts the nodes, each with all others as seeds, and waits until they form a cluster.
    ///
    /// # Panics
    /// They do not within [`DEADLINE`](crate::DEADLINE).
    pub async fn start(self) -> Cluster {
        let mut cluster = self.launch().await;
        cluster.await_formed().await;
        cluster
    }

    /// Starts the nodes, each with all others as seeds, and does not wait for them.
    ///
    /// # Panics
    /// They cannot be started.
    pub async fn launch(self) -> Cluster {
        let directory = tempfile::tempdir().expect("the temporary directory is writable");
        let disk = directory.path().join(DISK_DIR);
        let config = self.config.replace(DISK_PLACEHOLDER, &disk.display().to_string());
        fs::write(directory.path().join(CONFIG_FILE), config).expect("the temporary directory is writable");
        let mut network = (self.hosts > 0).then(|| Network::with_hosts(self.hosts));
        if let (Some(network), Some(bytes)) = (&mut network, self.disk_bytes) {
            fs::create_dir(&disk).expect("the temporary directory is writable");
            network.add_disks(&disk, bytes);
        }
        let upstream = match network {
            Some(_) => Upstream::start_at(Network::BRIDGE_IPV4.into()).await,
            None => Upstream::start().await,
        };
        if let Some(yaml) = &self.kong_yaml {
            Self::write_kong(yaml, directory.path(), &upstream);
        }
        let proxy_ip = upstream.address().ip();
        let mut proxy = self.proxy_seed.map(|seed| GossipProxy::bind(proxy_ip, seed));
        let nodes: Vec<Node> = (0..self.nodes)
            .map(|index| {
                self.node(
                    index,
                    directory.path(),
                    &upstream,
                    proxy.as_mut(),
                    network.as_ref(),
                )
            })
            .collect();
        let seed_flags = seed_flags(&nodes);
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
            key_hashes: Mutex::default(),
        };
        cluster.nodes.iter_mut().for_each(Node::start);
        cluster
    }

    /// Creates the node at `index` without starting it.
    pub(crate) fn node(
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
        if self.has_config_listener {
            node = node.listen_from_config();
        }
        if let Some(proxy) = proxy {
            let advertised = proxy.register_node(node.gossip());
            node = node.with_advertised(advertised);
        }
        if let Some(variables) = self.environments.get(&index) {
            node.set_environment(variables.clone());
        }
        node.with_args(self.flags(directory, upstream))
            .with_args(self.args.clone())
    }

    /// Returns the flags that all nodes share.
    fn flags(&self, directory: &Path, upstream: &Upstream) -> Vec<String> {
        let mut flags = vec!["--debug-headers".to_owned()];
        let mut flag = |name: &str, value: String| flags.extend([name.to_owned(), value]);
        flag("--workers", self.workers.to_string());
        flag("--drain-delay", self.drain_delay.to_owned());
        if self.kong_yaml.is_some() {
            flag("--kong", directory.join(KONG_FILE).display().to_string());
        } else {
            flag("--upstream", format!("http://{}", upstream.address()));
            flag("--sync-mode", self.mode.to_owned());
        }
        if let Some(limit) = self.limit.as_ref().filter(|_| self.kong_yaml.is_none()) {
            flag("--limit", limit.clone());
            flag("--limit-by", format!("header:{CLIENT_HEADER}"));
        }
        if !self.config.is_empty() {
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
