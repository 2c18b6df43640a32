//! Runs one table of faults against the proxy, the rate limit services and the embedded limiter. Each must report a fault in
//! the same way.
//!
//! These tests are in this crate because it is the only one whose tests can run both embedded nodes and `weir` processes.

mod entry_points;

use std::time::Duration;

use cluster_tests::gossip::proxy::Impairment;
use cluster_tests::host::ports;
use cluster_tests::{DEADLINE, GossipProxy, wait_until};
use futures_util::future::join_all;

use crate::generate_gossip_key;
use entry_points::{EntryPoint, NodeSpec, RunningNode};

/// Generates a test for each row: a function that sets up a fault, and the problem code (or its prefix) that the first node
/// must report.
macro_rules! faults {
    ($($fault:ident => $code:literal,)*) => {
        mod is_reported {
            use super::*;
            $(
                #[tokio::test]
                async fn $fault() {
                    let reports = async |entry| super::$fault(entry).await.nodes[0].wait_for_problem($code).await;
                    join_all(EntryPoint::ALL.map(reports)).await;
                }
            )*
        }
    };
}

faults! {
    start_partitioned_cluster => "node-silent",
    start_with_wrong_gossip_key => "alone",
    start_with_unreachable_seed => "alone",
    start_with_different_rules => "configuration-differs",
    start_with_duplicate_node_id => "duplicate-node-id",
    start_with_full_table => "table-full",
    start_with_stalled_arbiter => "burst-protection-",
    start_with_leaseless_peer => "burst-protection-old-frame-version",
    start_with_small_mtu => "burst-protection-large-datagrams-dropped",
}

/// The nodes of a fault. The first is the one under test.
struct Scenario {
    nodes: Vec<RunningNode>,
    gossip_proxy: GossipProxy,
}

impl Scenario {
    /// Starts `specs` from the last to the first, each with the previous one as its seed. The last is therefore the arbiter.
    async fn start(specs: impl IntoIterator<Item = NodeSpec, IntoIter: DoubleEndedIterator>) -> Self {
        let mut scenario = Self {
            nodes: Vec::new(),
            gossip_proxy: GossipProxy::new(1),
        };
        for spec in specs.into_iter().rev() {
            let seed = spec
                .seed
                .or(scenario.nodes.first().map(|member| member.advertised_address));
            let member = RunningNode::start(NodeSpec { seed, ..spec }, &mut scenario.gossip_proxy).await;
            scenario.nodes.insert(0, member);
        }
        scenario
    }

    /// Starts the nodes like `start`, and waits until all of them see each other.
    async fn start_connected(
        specs: impl IntoIterator<Item = NodeSpec, IntoIter: DoubleEndedIterator>,
    ) -> Self {
        let scenario = Self::start(specs).await;
        for member in &scenario.nodes {
            member.wait_for_peers(scenario.nodes.len() - 1).await;
        }
        scenario
    }
}

/// Partitions the cluster with two nodes on each side, so that no node is alone.
async fn start_partitioned_cluster(entry: EntryPoint) -> Scenario {
    let scenario = Scenario::start_connected(["a", "b", "c", "d"].map(|id| entry.node_spec(id))).await;
    scenario
        .gossip_proxy
        .partition(&[0, 1].map(|index| scenario.nodes[index].gossip_address));
    scenario
}

async fn start_with_wrong_gossip_key(entry: EntryPoint) -> Scenario {
    Scenario::start(["a", "b"].map(|id| NodeSpec {
        gossip_key: Some(generate_gossip_key()),
        ..entry.node_spec(id)
    }))
    .await
}

async fn start_with_unreachable_seed(entry: EntryPoint) -> Scenario {
    Scenario::start([NodeSpec {
        seed: Some(ports::reserve_port()),
        ..entry.node_spec("a")
    }])
    .await
}

async fn start_with_different_rules(entry: EntryPoint) -> Scenario {
    Scenario::start_connected([
        entry.node_spec("a"),
        NodeSpec {
            limit: 6,
            ..entry.node_spec("b")
        },
    ])
    .await
}

async fn start_with_duplicate_node_id(entry: EntryPoint) -> Scenario {
    let mut scenario = Scenario::start([entry.node_spec("a"), entry.node_spec("a")]).await;
    // Peers ignore the older process.
    scenario.nodes.reverse();
    scenario
}

async fn start_with_full_table(entry: EntryPoint) -> Scenario {
    let scenario = Scenario::start([NodeSpec {
        limit: 1_000_000,
        ..entry.node_spec("a")
    }])
    .await;
    let clients: Vec<_> = (0..NodeSpec::MAX_KEYS + 50)
        .map(|client| client.to_string())
        .collect();
    scenario.nodes[0].count_admitted(&clients).await;
    scenario
}

/// Starts two nodes, and suspends the arbiter until a lease request times out. The limit is below the number of nodes, so every
/// request needs a lease. The lease wait is short enough to expire before another node becomes the arbiter.
async fn start_with_stalled_arbiter(entry: EntryPoint) -> Scenario {
    let impatient = |spec| NodeSpec {
        limit: 1,
        lease_wait: Duration::from_millis(100),
        ..spec
    };
    let scenario = Scenario::start_connected(
        [
            entry.node_spec("a"),
            entry.out_of_process_equivalent().node_spec("b"),
        ]
        .map(impatient),
    )
    .await;
    let (node, arbiter) = (&scenario.nodes[0], &scenario.nodes[1]);
    let mut clients = 0..;
    // A request asks for a lease only once the nodes have agreed on a frame version.
    wait_until("a wait for a lease times out", DEADLINE, async || {
        let before = node.lease_timeout_count().await?;
        arbiter
            .run_while_suspended(node.count_admitted(&[clients.next().unwrap().to_string()]))
            .await;
        (node.lease_timeout_count().await? > before)
            .then_some(())
            .ok_or(format!("{entry:?} has no timeout"))
    })
    .await;
    scenario
}

async fn start_with_leaseless_peer(entry: EntryPoint) -> Scenario {
    Scenario::start_connected([
        entry.node_spec("a"),
        NodeSpec {
            frame_version: Some(4),
            ..entry.node_spec("b")
        },
    ])
    .await
}

async fn start_with_small_mtu(entry: EntryPoint) -> Scenario {
    let scenario = Scenario::start_connected([entry.node_spec("a"), entry.node_spec("b")]).await;
    scenario.gossip_proxy.limit_datagram_size(1_000);
    scenario
}

#[tokio::test]
async fn a_healthy_cluster_reports_nothing_and_an_orderly_shutdown_is_no_fault() {
    let run = async |entry: EntryPoint| {
        let mut scenario = Scenario::start_connected(["a", "b", "c"].map(|id| entry.node_spec(id))).await;
        scenario.nodes.pop().unwrap().shut_down().await;
        let node = &scenario.nodes[0];
        node.wait_for_peers(1).await;
        wait_until("the shutdown is complete", DEADLINE, async || {
            let mut codes = node.problem_codes().await?;
            // A busy machine can degrade burst protection at any time.
            codes.retain(|code| !code.starts_with("burst-protection-"));
            codes
                .is_empty()
                .then_some(())
                .ok_or(format!("{entry:?}: {codes:?}"))
        })
        .await;
    };
    join_all(EntryPoint::ALL.map(run)).await;
}

/// A peer learns of a graceful shutdown even if its replies are delayed, as on a busy machine. The peer has a long gossip
/// interval, because a handshake that it started itself would hide a missed shutdown handshake.
#[tokio::test]
async fn a_peer_that_answers_slowly_learns_of_an_orderly_shutdown() {
    let run = async |entry: EntryPoint| {
        let peer = NodeSpec {
            gossip_interval: "1s",
            ..EntryPoint::Proxy.node_spec("b")
        };
        let mut scenario = Scenario::start_connected([entry.node_spec("a"), peer]).await;
        scenario.gossip_proxy.set_impairment(Impairment {
            latency: Duration::from_millis(100),
            ..Impairment::default()
        });
        scenario.nodes.remove(0).shut_down().await;
        let peer = &scenario.nodes[0];
        peer.wait_for_dead_peer().await;
        let codes = peer.problem_codes().await.unwrap();
        assert!(!codes.contains(&"node-silent".to_owned()), "{entry:?}: {codes:?}");
    };
    join_all([EntryPoint::Proxy, EntryPoint::Embedded].map(run)).await;
}

#[tokio::test]
async fn the_decisions_of_every_entry_point_with_metrics_are_counted_by_rule() {
    for entry in EntryPoint::ALL
        .into_iter()
        .filter(|entry| *entry != EntryPoint::Embedded)
    {
        let scenario = Scenario::start([entry.node_spec("a")]).await;
        let node = &scenario.nodes[0];
        assert_eq!(
            node.count_admitted(&vec!["alice".to_owned(); 20]).await,
            5,
            "{entry:?}"
        );
        let counts = [
            node.metric("weir_decisions_total", r#"outcome="admitted""#).await,
            node.metric("weir_decisions_total", r#"outcome="denied""#).await,
            node.metric("weir_rule_denied_total", r#"reason="limit""#).await,
        ];
        assert_eq!(counts, [5.0, 15.0, 15.0], "{entry:?}");
    }
}
