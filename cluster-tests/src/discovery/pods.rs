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

/// The headless Service of the pods.
pub const SERVICE: &str = "weir-peers";

/// The pods that there can be, each on a host of its own, of which some run.
#[derive(Debug)]
pub struct Pods {
    /// By host. A pod is not started before the scenario says so.
    pub all: Vec<Node>,
    /// What they forward to.
    pub upstream: Arc<Upstream>,
    /// What lists them.
    pub dns: NameServer,
    /// Configuration and logs.
    directory: TempDir,
    /// The last to be dropped: the others live in it.
    pub network: Network,
}

/// Which addresses the pods have, and no others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IpFamily {
    /// Such as 10.77.0.11.
    Ipv4,
    /// Such as fd00:77::b.
    Ipv6,
}

/// What the pods are configured with beside what every pod has.
#[derive(Clone, Copy, Debug)]
pub struct PodSettings {
    /// Hits in each window, of every client but [`Traffic`], which has no limit.
    pub limit: u64,
    /// How long windows last.
    pub period: &'static str,
    /// The sync mode.
    pub mode: &'static str,
    /// Where gossip listens.
    pub gossip: &'static str,
    /// The port that goes with the name of the Service.
    pub port: u16,
    /// The name of the upstream, where the pods are not told its address.
    pub upstream_host: Option<&'static str>,
    /// Which addresses the pods have.
    pub family: IpFamily,
}

impl Default for PodSettings {
    fn default() -> Self {
        Self {
            limit: 1_000,
            period: "year",
            mode: "gossip",
            gossip: "0.0.0.0:7946",
            port: 7946,
            upstream_host: None,
            family: IpFamily::Ipv4,
        }
    }
}

impl Pods {
    /// As many pods as there are hosts; none runs, and DNS lists none. The runtime of the caller may have no thread but
    /// its own.
    ///
    /// # Panics
    /// The network, the name server or the configuration cannot be made.
    pub async fn prepare(hosts: usize, settings: PodSettings) -> Self {
        let directory = tempfile::tempdir().expect("the temporary directory is writable");
        let mut network = Network::with_hosts(hosts);
        if settings.family == IpFamily::Ipv6 {
            network.change_to_ipv6();
        }
        let dns = NameServer::start(&network).await;
        network.set_etc_dir(&dns.etc_dir());
        let upstream = Upstream::start_at(network.test_address()).await;
        let config = directory.path().join("weir.yaml");
        fs::write(&config, configuration(settings, &upstream)).expect("the temporary directory is writable");
        let key = gossip_key();
        let pod = |index| {
            let host = network.host(index);
            let mut node = Node::new(&format!("weir-{index}"), directory.path()).in_pod(host);
            node.set_environment(environment(index, host.address(), &key));
            node.with_args(["--config".to_owned(), config.display().to_string()])
        };
        Self {
            all: (0..hosts).map(pod).collect(),
            upstream: Arc::new(upstream),
            dns,
            directory,
            network,
        }
    }

    /// The addresses of some pods.
    #[must_use]
    pub fn addresses(&self, pods: &[usize]) -> Vec<IpAddr> {
        let address = |pod: &usize| self.network.host(*pod).address();
        pods.iter().map(address).collect()
    }

    /// Has DNS list exactly these pods.
    pub fn publish(&self, pods: impl IntoIterator<Item = usize>) {
        let pods: Vec<usize> = pods.into_iter().collect();
        self.dns.publish(SERVICE, &self.addresses(&pods));
    }

    /// Starts some pods at once.
    pub fn start(&mut self, pods: Range<usize>) {
        self.all[pods].iter_mut().for_each(Node::start);
    }

    /// Stops some pods at once, as Kubernetes does, and waits until all have ended in order.
    ///
    /// # Panics
    /// One does not.
    pub async fn stop(&mut self, pods: Range<usize>) {
        let pods = &mut self.all[pods];
        pods.iter().for_each(Node::terminate);
        for pod in pods {
            assert!(pod.await_exit().await.success(), "{} ended in disorder", pod.id());
        }
    }

    /// Has all pods be configured by a file of `docs/examples` as it stands, but for these texts in it, at their next start.
    /// Their keys are in the file that it names.
    ///
    /// # Panics
    /// There is no such file, or it has no such text.
    pub fn use_example(&mut self, example: &str, replacements: &[(&str, &str)]) {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/examples");
        let mut yaml = fs::read_to_string(folder.join(example)).expect("the example exists");
        let keys = self.directory.path().join("gossip.key");
        fs::write(&keys, gossip_key()).expect("the temporary directory is writable");
        let keys = keys.display().to_string();
        for (text, by) in replacements.iter().chain([&("/etc/weir/gossip.key", keys.as_str())]) {
            assert!(yaml.contains(text), "{example} has no `{text}`");
            yaml = yaml.replace(text, by);
        }
        fs::write(self.directory.path().join("weir.yaml"), yaml)
            .expect("the temporary directory is writable");
        for pod in &mut self.all {
            pod.change_environment("WEIR_GOSSIP_KEY", None);
            pod.change_environment("WEIR_ADMIN", Some("0.0.0.0:8001".to_owned()));
        }
    }

    /// Has the pod number `index` be told at its next start that it has the address `ip`, or none.
    pub fn set_pod_ip(&mut self, index: usize, ip: Option<IpAddr>) {
        self.all[index].change_environment("POD_IP", ip.map(|ip| ip.to_string()));
    }

    /// Has the pod number `index` belong to another cluster, with a key of its own, at its next start.
    ///
    /// # Panics
    /// There is no binary that makes a key.
    pub fn move_to_other_cluster(&mut self, index: usize) {
        let pod = &mut self.all[index];
        pod.change_environment("WEIR_GOSSIP_KEY", Some(gossip_key()));
        pod.change_environment("WEIR_CLUSTER_ID", Some("other".to_owned()));
    }

    /// How long after the last of the running pods listened the last of them had heard of another, by their logs.
    ///
    /// # Panics
    /// None has.
    #[must_use]
    pub fn discovery_time(&self) -> Duration {
        let logs: Vec<String> = self.all.iter().map(Node::log).collect();
        let last = |event: &str| {
            let lines = logs.iter().flat_map(|log| log.lines());
            let lines = lines.filter(|line| line.contains(event));
            let times = lines.filter_map(|line| line.split(' ').next()?.parse::<Timestamp>().ok());
            times.max().expect("the pods have logged it")
        };
        let took = last("peer joined").duration_since(last("gossip started"));
        took.try_into().unwrap_or_default()
    }

    /// Waits until each of `pods` sees exactly the others, and says how long that took since `since`.
    ///
    /// # Panics
    /// That takes longer than [`DEADLINE`].
    pub async fn await_peers(&self, pods: &[usize], since: Instant) -> Duration {
        for pod in pods {
            let node = &self.all[*pod];
            let others = pods.iter().filter(|other| *other != pod);
            let mut others: Vec<&str> = others.map(|other| self.all[*other].id()).collect();
            others.sort_unstable();
            let what = format!("{} sees {others:?}", node.id());
            wait_until(&what, DEADLINE, async || match node.peers("live").await? {
                live if live == others => Ok(()),
                live => Err(format!("it sees {live:?}")),
            })
            .await;
        }
        since.elapsed()
    }
}

fn gossip_key() -> String {
    let gossip_key = String::from_utf8(binary::run(&["keygen"]).stdout);
    gossip_key.expect("a key is text").trim_end().to_owned()
}

/// What Kubernetes' downward API and the Secret of the Deployment say.
fn environment(index: usize, address: IpAddr, key: &str) -> Vec<(String, String)> {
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

fn configuration(settings: PodSettings, upstream: &Upstream) -> String {
    let PodSettings {
        limit,
        period,
        mode,
        gossip,
        port,
        upstream_host,
        family: _,
    } = settings;
    let (address, traffic) = (upstream.address(), Traffic::IDENTITY);
    let upstream = upstream_host.map_or_else(
        || address.to_string(),
        |name| format!("{name}:{}", address.port()),
    );
    format!(
        "listen: '[::]:8000'\nadmin: {{listen: '[::]:8001'}}\n\
         cluster: {{gossip: '{gossip}', dns: ['{SERVICE}:{port}']}}\n\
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
