//! Starts the processes for one mode: an upstream, the nodes, and a relay if there are network faults.

use std::fmt::Write as _;

use anyhow::Context as _;
use weir_core::SyncMode;

use super::args::CompareArgs;
use super::fault;
use super::plan::ComparedMode;
use super::probes::{CONVERGENCE_PROBE_LIMIT, CONVERGENCE_PROBE_RULE};
use crate::echo::CLIENT_HEADER;
use crate::local_cluster::{Cluster, ClusterSetup, GossipPorts, Node, Processes, Relay, Upstream};

/// The processes and servers started for one mode. Dropping it stops all of them.
#[derive(Default)]
pub(crate) struct Testbed {
    pub(crate) processes: Processes,
    /// The client-facing address of each node.
    pub(crate) node_addresses: Vec<String>,
    /// The upstream of the measured traffic, or `None` for an external cluster.
    pub(crate) upstream: Option<Upstream>,
    /// The Weir nodes that this command started, if any.
    pub(crate) cluster: Option<Cluster>,
    pub(crate) relay: Option<Relay>,
}

impl Testbed {
    /// Starts an upstream and the nodes for `contestant`.
    pub(crate) async fn start(contestant: ComparedMode, args: &CompareArgs) -> anyhow::Result<Self> {
        let mut testbed = Self::default();
        let upstream = Upstream::start(&mut testbed.processes).await?;
        // Only the measured traffic uses the slow upstream. The latency probes use the fast one.
        let slow = match args.upstream_response_time() {
            Some(delay) => {
                Some(Upstream::start_named(&mut testbed.processes, "the slow upstream", delay).await?)
            }
            None => None,
        };
        let config = node_config_yaml(args, slow.as_ref().unwrap_or(&upstream), &upstream);
        match contestant {
            ComparedMode::Mode(mode) => testbed.start_cluster(mode, &[], &config, args).await?,
            ComparedMode::Eventual => {
                let flags = ["--confirmation-wait", "0s"];
                testbed
                    .start_cluster(SyncMode::Gossip, &flags, &config, args)
                    .await?;
            }
            ComparedMode::Redis | ComparedMode::AsItIs => {
                testbed.start_redis_gateways(&upstream, args).await?;
            }
        }
        testbed.upstream = Some(slow.unwrap_or(upstream));
        Ok(testbed)
    }

    /// Returns a testbed for nodes that are already running at `targets`.
    pub(crate) fn for_running_cluster(targets: &[String]) -> Self {
        Self {
            node_addresses: targets.to_vec(),
            ..Self::default()
        }
    }

    /// Returns the process name of each node, in the order of `addresses`.
    pub(crate) fn process_names(&self) -> Vec<String> {
        match &self.cluster {
            Some(cluster) => cluster.nodes.iter().map(Node::process_name).collect(),
            None => (1..=self.node_addresses.len()).map(gateway_name).collect(),
        }
    }

    async fn start_cluster(
        &mut self,
        mode: SyncMode,
        more_flags: &[&str],
        config: &str,
        args: &CompareArgs,
    ) -> anyhow::Result<()> {
        let mut gossip = GossipPorts::reserve(args.nodes)?;
        let loss = fault::loss_rate(&args.faults);
        if loss > 0.0 || !fault::partition_intervals(&args.faults).is_empty() {
            self.relay = Some(gossip.start_relay(loss, args.seed).await?);
        }
        let mode = mode.to_string();
        let flags = ["--sync-mode", &mode, "--ratelimit-listen", "127.0.0.1:0"];

        let setup = ClusterSetup {
            config_yaml: config,
            extra_node_flags: &[&flags[..], more_flags].concat(),
            gossip_ports: gossip,
        };
        let cluster = Cluster::start(&mut self.processes, setup).await?;
        self.node_addresses = cluster
            .nodes
            .iter()
            .map(|node| node.proxy_address.clone())
            .collect();
        self.cluster = Some(cluster);
        Ok(())
    }

    async fn start_redis_gateways(&mut self, upstream: &Upstream, args: &CompareArgs) -> anyhow::Result<()> {
        let redis = args.redis.as_deref();
        let redis = redis.context("the mode `redis` requires --redis HOST:PORT")?;
        let (upstream, limit) = (&*upstream.address, &*args.limit.to_string());
        let flags = [
            "reference",
            "--upstream",
            upstream,
            "--redis",
            redis,
            "--limit",
            limit,
        ];
        for number in 1..=args.nodes {
            let name = gateway_name(number.into());
            let address = self.processes.start(&name, &flags, "listening on ").await?;
            self.node_addresses.push(address);
        }
        Ok(())
    }
}

fn gateway_name(number: usize) -> String {
    format!("gateway {number}")
}

/// Returns the configuration file of every node. The measured rule applies to all paths except those of the probes, which have
/// their own routes.
fn node_config_yaml(args: &CompareArgs, measured: &Upstream, probed: &Upstream) -> String {
    let (nodes, limit, period) = (args.nodes, args.limit, args.traffic_period());
    // A JSON string is also a YAML string.
    let by = serde_json::Value::from(args.limit_by.to_string());
    let (measured, probed) = (&measured.address, &probed.address);
    // With a single upstream, the probes warm up the connections for the measured traffic.
    let (upstream, more) = if measured == probed {
        ("upstream", String::new())
    } else {
        (
            "slow",
            format!(", {{name: slow, targets: [\"http://{measured}\"]}}"),
        )
    };
    let mut yaml = format!(
        "bounded: {{skew: 500ms, min_roster: {nodes}}}\n\
         proxy: {{trusted_proxies: [127.0.0.1]}}\n\
         upstreams: [{{name: upstream, targets: [\"http://{probed}\"]}}{more}]\n\
         routes:\n  - {{name: judged, path_prefix: /, upstream: {upstream}}}\n"
    );
    for name in ["free", "latency", CONVERGENCE_PROBE_RULE] {
        let _ = writeln!(
            yaml,
            "  - {{name: {name}, path_prefix: /{name}, upstream: upstream}}"
        );
    }
    let _ = writeln!(
        yaml,
        "rules:\n  - {{name: judged, route: judged, by: {by}, windows: [{limit}]}}\n  \
         - {{name: latency, route: latency, by: \"header:{CLIENT_HEADER}\", windows: [{limit}]}}\n  \
         - {{name: {CONVERGENCE_PROBE_RULE}, route: {CONVERGENCE_PROBE_RULE}, by: \"header:{CLIENT_HEADER}\", windows: [{CONVERGENCE_PROBE_LIMIT}/{period}]}}"
    );
    yaml
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_backslashes_in_the_key_reach_the_nodes_unchanged() {
        let args = CompareArgs::from_flags(&["--limit-by", r#"query:a"b\n"#]);
        let upstream = Upstream {
            address: "127.0.0.1:1".to_owned(),
        };
        let yaml = format!("node_id: a\n{}", node_config_yaml(&args, &upstream, &upstream));
        let config = weir_config::Config::from_yaml("test", &yaml).unwrap();
        assert_eq!(config.limits.rules[0].rule.count_by, args.limit_by);
    }
}
