//! The pods of one Deployment: real nodes with their own names and addresses. They find each other only through the records that
//! a real DNS server has for a headless Service.

use std::fs;
use std::net::IpAddr;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use tempfile::TempDir;

use super::dns_server::NameServer;
use crate::clients::traffic::Traffic;
use crate::host::network::Network;
use crate::http_client::ADMIN_TOKEN;
use crate::{DEADLINE, Node, Upstream, binary, wait_until};

/// The name of the pods' headless Service.
pub const HEADLESS_SERVICE_NAME: &str = "weir-peers";

/// A set of pods, each on its own host, that can be started and stopped individually.
#[derive(Debug)]
pub struct Pods {
    /// The pods by host index. Each runs only after the scenario starts it.
    pub nodes: Vec<Node>,
    /// The upstream that the pods forward to.
    pub upstream: Arc<Upstream>,
    /// The DNS server that lists the pods.
    pub dns: NameServer,
    /// The directory for the configuration and the logs.
    directory: TempDir,
    /// The network of the hosts. It is dropped last, because the other fields use it.
    pub network: Network,
}

/// The only IP version for which the pods have addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IpFamily {
    /// IPv4 addresses, such as 10.77.0.11.
    Ipv4,
    /// IPv6 addresses, such as fd00:77::b.
    Ipv6,
}

/// The pod settings that a scenario can vary.
#[derive(Clone, Copy, Debug)]
pub struct PodSettings {
    /// The hits per window for every client except [`Traffic`], which has no limit.
    pub hit_limit: u64,
    /// The length of a window, such as `year`.
    pub limit_period: &'static str,
    /// The sync mode.
    pub sync_mode: &'static str,
    /// The listen address for gossip.
    pub gossip_listen: &'static str,
    /// The gossip port that is configured with the DNS name of the Service.
    pub gossip_port: u16,
    /// The DNS name of the upstream, if the pods use it instead of the address.
    pub upstream_host: Option<&'static str>,
    /// The IP version of the pods' addresses.
    pub ip_family: IpFamily,
}

impl Default for PodSettings {
    fn default() -> Self {
        Self {
            hit_limit: 1_000,
            limit_period: "year",
            sync_mode: "gossip",
            gossip_listen: "0.0.0.0:7946",
            gossip_port: 7946,
            upstream_host: None,
            ip_family: IpFamily::Ipv4,
        }
    }
}

impl Pods {
    /// Creates one pod per host, without starting it or listing it in DNS. The caller's runtime must be single-threaded.
    ///
    /// # Panics
    /// The network, the name server or the configuration cannot be created.
    pub async fn create_unstarted(hosts: usize, settings: PodSettings) -> Self {
        let directory = tempfile::tempdir().expect("the temporary directory is writable");
        let mut network = Network::with_hosts(hosts);
        if settings.ip_family == IpFamily::Ipv6 {
            network.change_to_ipv6();
        }
        let dns = NameServer::start(&network).await;
        network.set_etc_dir(&dns.etc_dir());
        let upstream = Upstream::start_at(network.test_process_address()).await;
        let config = directory.path().join("weir.yaml");
        fs::write(&config, pod_config_yaml(settings, &upstream))
            .expect("the temporary directory is writable");
        let key = generate_gossip_key();
        let pod = |index| {
            let host = network.host(index);
            let mut node = Node::new(&format!("weir-{index}"), directory.path()).in_pod(host);
            node.set_environment(pod_env_vars(index, host.address(), &key));
            node.with_args(["--config".to_owned(), config.display().to_string()])
        };
        Self {
            nodes: (0..hosts).map(pod).collect(),
            upstream: Arc::new(upstream),
            dns,
            directory,
            network,
        }
    }

    /// Returns the IP addresses of the pods at the given indices.
    #[must_use]
    pub fn addresses(&self, pods: &[usize]) -> Vec<IpAddr> {
        let address = |pod: &usize| self.network.host(*pod).address();
        pods.iter().map(address).collect()
    }

    /// Sets the DNS records of the Service to exactly these pods.
    pub fn publish_in_dns(&self, pods: impl IntoIterator<Item = usize>) {
        let pods: Vec<usize> = pods.into_iter().collect();
        self.dns.publish(HEADLESS_SERVICE_NAME, &self.addresses(&pods));
    }

    /// Starts the given pods together.
    pub fn start(&mut self, pods: Range<usize>) {
        self.nodes[pods].iter_mut().for_each(Node::start);
    }

    /// Sends SIGTERM to the given pods together, as Kubernetes does, and waits until all have exited.
    ///
    /// # Panics
    /// A pod does not exit successfully.
    pub async fn stop(&mut self, pods: Range<usize>) {
        let pods = &mut self.nodes[pods];
        pods.iter().for_each(Node::terminate);
        for pod in pods {
            assert!(pod.await_exit().await.success(), "{} ended in disorder", pod.id());
        }
    }

    /// Configures all pods, from their next start, with a file from `docs/examples` after applying the text `replacements`. The
    /// gossip key comes from the key file that the example refers to.
    ///
    /// # Panics
    /// The file does not exist, or lacks a text to replace.
    pub fn use_example_config(&mut self, example: &str, replacements: &[(&str, &str)]) {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/examples");
        let mut yaml = fs::read_to_string(folder.join(example)).expect("the example exists");
        let keys = self.directory.path().join("gossip.key");
        fs::write(&keys, generate_gossip_key()).expect("the temporary directory is writable");
        let keys = keys.display().to_string();
        for (text, by) in replacements
            .iter()
            .chain([&("/etc/weir/gossip.key", keys.as_str())])
        {
            assert!(yaml.contains(text), "{example} has no `{text}`");
            yaml = yaml.replace(text, by);
        }
        fs::write(self.directory.path().join("weir.yaml"), yaml)
            .expect("the temporary directory is writable");
        for pod in &mut self.nodes {
            pod.set_env_var("WEIR_GOSSIP_KEY", None);
            pod.set_env_var("WEIR_ADMIN", Some("0.0.0.0:8001".to_owned()));
        }
    }

    /// Sets or removes `POD_IP` for the next start of the pod at `index`.
    pub fn set_pod_ip(&mut self, index: usize, ip: Option<IpAddr>) {
        self.nodes[index].set_env_var("POD_IP", ip.map(|ip| ip.to_string()));
    }

    /// Gives the pod at `index` a different cluster ID and gossip key for its next start.
    ///
    /// # Panics
    /// The `weir` binary cannot generate a key.
    pub fn move_to_other_cluster(&mut self, index: usize) {
        let pod = &mut self.nodes[index];
        pod.set_env_var("WEIR_GOSSIP_KEY", Some(generate_gossip_key()));
        pod.set_env_var("WEIR_CLUSTER_ID", Some("other".to_owned()));
    }

    /// Returns the time from the last start of gossip to the last peer join, according to the pods' logs.
    ///
    /// # Panics
    /// No pod has logged a peer join.
    #[must_use]
    pub fn discovery_time(&self) -> Duration {
        let logs: Vec<String> = self.nodes.iter().map(Node::read_log).collect();
        let last = |event: &str| {
            let lines = logs.iter().flat_map(|log| log.lines());
            let lines = lines.filter(|line| line.contains(event));
            let times = lines.filter_map(|line| line.split(' ').next()?.parse::<Timestamp>().ok());
            times.max().expect("the pods have logged it")
        };
        let took = last("peer joined").duration_since(last("gossip started"));
        took.try_into().unwrap_or_default()
    }

    /// Waits until the live peers of each of `pods` are exactly the others, and returns the time elapsed since `since`.
    ///
    /// # Panics
    /// The wait exceeds [`DEADLINE`].
    pub async fn await_peers(&self, pods: &[usize], since: Instant) -> Duration {
        for pod in pods {
            let node = &self.nodes[*pod];
            let others = pods.iter().filter(|other| *other != pod);
            let mut others: Vec<&str> = others.map(|other| self.nodes[*other].id()).collect();
            others.sort_unstable();
            let what = format!("{} sees {others:?}", node.id());
            wait_until(&what, DEADLINE, async || {
                match node.peer_ids_in_state("live").await? {
                    live if live == others => Ok(()),
                    live => Err(format!("it sees {live:?}")),
                }
            })
            .await;
        }
        since.elapsed()
    }
}

pub(crate) fn generate_gossip_key() -> String {
    let gossip_key = String::from_utf8(binary::run_weir(&["keygen"]).stdout);
    gossip_key.expect("a key is text").trim_end().to_owned()
}

/// Returns the environment variables that the Kubernetes downward API and the Deployment's Secret would set.
fn pod_env_vars(index: usize, address: IpAddr, key: &str) -> Vec<(String, String)> {
    let variables = [
        ("POD_NAME", format!("weir-{index}")),
        ("POD_IP", address.to_string()),
        ("WEIR_GOSSIP_KEY", key.to_owned()),
        ("WEIR_ADMIN_TOKEN", ADMIN_TOKEN.to_owned()),
        (
            "WEIR_IDENTITY_SECRET",
            "a-text-of-some-length-as-a-secret-is".to_owned(),
        ),
    ];
    variables.map(|(name, value)| (name.to_owned(), value)).into()
}

fn pod_config_yaml(settings: PodSettings, upstream: &Upstream) -> String {
    let PodSettings {
        hit_limit: limit,
        limit_period: period,
        sync_mode: mode,
        gossip_listen: gossip,
        gossip_port: port,
        upstream_host,
        ip_family: _,
    } = settings;
    let (address, traffic) = (upstream.address(), Traffic::CLIENT_IDENTITY);
    let upstream = upstream_host.map_or_else(
        || address.to_string(),
        |name| format!("{name}:{}", address.port()),
    );
    format!(
        "listen: '[::]:8000'\nadmin: {{listen: '[::]:8001'}}\n\
         cluster: {{gossip: '{gossip}', dns: ['{HEADLESS_SERVICE_NAME}:{port}']}}\n\
         sync: {{mode: {mode}, epsilon: 0}}\n\
         bounded: {{skew: 500ms}}\n\
         proxy: {{workers: 1, drain_delay: 2500ms, debug_headers: true}}\n\
         upstreams: [{{name: app, targets: ['http://{upstream}']}}]\n\
         routes:\n\
         - {{name: traffic, headers: {{x-client: {traffic}}}, upstream: app}}\n\
         - {{name: limited, upstream: app}}\n\
         rules: [{{name: client, by: 'header:x-client', windows: [{limit}/{period}], route: limited}}]\n"
    )
}
