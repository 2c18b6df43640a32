//! Starts the processes for one mode: an upstream, the nodes, and a relay if there are network faults.

use std::fmt::Write as _;

use anyhow::Context as _;
use weir_core::SyncMode;

use super::args::CompareArgs;
use super::fault;
use super::plan::Contestant;
use super::probes::{NEAR, NEAR_LIMIT};
use super::relay::Relay;
use crate::echo::CLIENT_HEADER;
use crate::local_cluster::{Cluster, Gossip, Node, Processes, Setup, Upstream};

/// Everything that was started for one contestant. Dropping it ends all of it.
#[derive(Default)]
pub(crate) struct Stage {
    pub(crate) processes: Processes,
    /// Where clients ask.
    pub(crate) listens: Vec<String>,
    /// `None` where others run the nodes.
    pub(crate) upstream: Option<Upstream>,
    /// `None` unless the nodes are Weir's, and were started here.
    pub(crate) cluster: Option<Cluster>,
    pub(crate) relay: Option<Relay>,
}

impl Stage {
    /// Starts nodes that decide as `contestant` does.
    pub(crate) async fn start(contestant: Contestant, args: &CompareArgs) -> anyhow::Result<Self> {
        let mut stage = Self::default();
        let upstream = Upstream::start(&mut stage.processes).await?;
        // The latency probes keep the fast upstream.
        let slow = match args.slot_time() {
            Some(delay) => Some(Upstream::start_as(&mut stage.processes, "the slow upstream", delay).await?),
            None => None,
        };
        let config = config(args, slow.as_ref().unwrap_or(&upstream), &upstream);
        match contestant {
            Contestant::Mode(mode) => stage.start_cluster(mode, &[], &config, args).await?,
            Contestant::Eventual => {
                let flags = ["--confirmation-wait", "0s"];
                stage
                    .start_cluster(SyncMode::Gossip, &flags, &config, args)
                    .await?;
            }
            Contestant::Redis | Contestant::AsItIs => stage.start_references(&upstream, args).await?,
        }
        stage.upstream = Some(slow.unwrap_or(upstream));
        Ok(stage)
    }

    /// Nodes that run already.
    pub(crate) fn of(targets: &[String]) -> Self {
        Self {
            listens: targets.to_vec(),
            ..Self::default()
        }
    }

    /// What the process of each node is called, in the order of `listens`.
    pub(crate) fn process_names(&self) -> Vec<String> {
        match &self.cluster {
            Some(cluster) => cluster.nodes.iter().map(Node::process).collect(),
            None => (1..=self.listens.len()).map(gateway_name).collect(),
        }
    }

    async fn start_cluster(
        &mut self,
        mode: SyncMode,
        more_flags: &[&str],
        config: &str,
        args: &CompareArgs,
    ) -> anyhow::Result<()> {
        let mut gossip = Gossip::on_free_ports(args.nodes)?;
        let loss = fault::loss(&args.faults);
        if loss > 0.0 || !fault::partitions(&args.faults).is_empty() {
            let (relay, advertised) = Relay::start(gossip.advertised, loss, args.seed).await?;
            self.relay = Some(relay);
            gossip.advertised = advertised;
        }
        let mode = mode.to_string();
        let flags = ["--sync-mode", &mode, "--ratelimit-listen", "127.0.0.1:0"];

        let setup = Setup {
            config,
            flags: &[&flags[..], more_flags].concat(),
            gossip,
        };
        let cluster = Cluster::start(&mut self.processes, setup).await?;
        self.listens = cluster.nodes.iter().map(|node| node.listen.clone()).collect();
        self.cluster = Some(cluster);
        Ok(())
    }

    async fn start_references(&mut self, upstream: &Upstream, args: &CompareArgs) -> anyhow::Result<()> {
        let redis = args
            .redis
            .as_deref()
            .context("the mode `redis` requires --redis HOST:PORT")?;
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
            self.listens.push(address);
        }
        Ok(())
    }
}

fn gateway_name(number: usize) -> String {
    format!("gateway {number}")
}

/// The file of every node: the rule that is judged on every path but those of the probes, which have their own.
fn config(args: &CompareArgs, judged: &Upstream, probed: &Upstream) -> String {
    let (nodes, limit, by, period) = (args.nodes, args.limit, &args.limit_by, args.traffic_period());
    let (judged, probed) = (&judged.address, &probed.address);
    // Otherwise the probes warm up the connections for the traffic that is judged.
    let (upstream, more) = if judged == probed {
        ("upstream", String::new())
    } else {
        (
            "slow",
            format!(", {{name: slow, targets: [\"http://{judged}\"]}}"),
        )
    };
    let mut yaml = format!(
        "bounded: {{skew: 500ms, min_roster: {nodes}}}\n\
         proxy: {{trusted_proxies: [127.0.0.1]}}\n\
         upstreams: [{{name: upstream, targets: [\"http://{probed}\"]}}{more}]\n\
         routes:\n  - {{name: judged, path_prefix: /, upstream: {upstream}}}\n"
    );
    for name in ["free", "latency", NEAR] {
        let _ = writeln!(
            yaml,
            "  - {{name: {name}, path_prefix: /{name}, upstream: upstream}}"
        );
    }
    let _ = writeln!(
        yaml,
        "rules:\n  - {{name: judged, route: judged, by: \"{by}\", windows: [{limit}]}}\n  \
         - {{name: latency, route: latency, by: \"header:{CLIENT_HEADER}\", windows: [{limit}]}}\n  \
         - {{name: {NEAR}, route: {NEAR}, by: \"header:{CLIENT_HEADER}\", windows: [{NEAR_LIMIT}/{period}]}}"
    );
    yaml
}
