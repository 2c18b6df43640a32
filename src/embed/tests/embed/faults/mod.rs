//! One table of faults, run against every entry point. Each must report the fault in the same way.
//!
//! These tests are in this crate because it is the only one whose tests can run both embedded nodes and `weir` processes.

mod entry_points;

use std::time::Duration;

use cluster_tests::gossip::proxy::Weather;
use cluster_tests::host::ports;
use cluster_tests::{DEADLINE, Wire, wait_until};
use futures_util::future::join_all;

use crate::generate_key;
use entry_points::{Entry, Member, Spec};

/// Each row names a fault, which is a function below, and the problem code or its prefix that the returned node must report.
macro_rules! faults {
    ($($fault:ident => $code:literal,)*) => {
        mod is_reported {
            use super::*;
            $(
                #[tokio::test]
                async fn $fault() {
                    let reports = async |entry| super::$fault(entry).await.members[0].reports($code).await;
                    join_all(Entry::ALL.map(reports)).await;
                }
            )*
        }
    };
}

faults! {
    partition => "node-silent",
    wrong_key => "alone",
    unreachable_seed => "alone",
    different_rules => "configuration-differs",
    duplicate_node_id => "duplicate-node-id",
    full_table => "table-full",
    stalled_arbiter => "burst-protection-",
    peer_without_leases => "burst-protection-old-frame-version",
    small_mtu => "burst-protection-large-datagrams-dropped",
}

/// The nodes of a fault. The first is the one under test.
struct Scene {
    members: Vec<Member>,
    wire: Wire,
}

impl Scene {
    /// Starts `specs` from the last to the first, each with the previous one as its seed. The last is therefore the arbiter.
    async fn start(specs: impl IntoIterator<Item = Spec, IntoIter: DoubleEndedIterator>) -> Self {
        let mut scene = Self {
            members: Vec::new(),
            wire: Wire::new(1),
        };
        for spec in specs.into_iter().rev() {
            let seed = spec
                .seed
                .or(scene.members.first().map(|member| member.advertised));
            let member = Member::start(Spec { seed, ..spec }, &mut scene.wire).await;
            scene.members.insert(0, member);
        }
        scene
    }

    /// Also waits until all nodes see each other.
    async fn formed(specs: impl IntoIterator<Item = Spec, IntoIter: DoubleEndedIterator>) -> Self {
        let scene = Self::start(specs).await;
        for member in &scene.members {
            member.sees(scene.members.len() - 1).await;
        }
        scene
    }
}

/// Two nodes on each side, so that none of them is alone.
async fn partition(entry: Entry) -> Scene {
    let scene = Scene::formed(["a", "b", "c", "d"].map(|id| entry.node(id))).await;
    scene
        .wire
        .cut_off(&[0, 1].map(|index| scene.members[index].gossip));
    scene
}

async fn wrong_key(entry: Entry) -> Scene {
    Scene::start(["a", "b"].map(|id| Spec {
        key: Some(generate_key()),
        ..entry.node(id)
    }))
    .await
}

async fn unreachable_seed(entry: Entry) -> Scene {
    Scene::start([Spec {
        seed: Some(ports::reserve()),
        ..entry.node("a")
    }])
    .await
}

async fn different_rules(entry: Entry) -> Scene {
    Scene::formed([
        entry.node("a"),
        Spec {
            limit: 6,
            ..entry.node("b")
        },
    ])
    .await
}

async fn duplicate_node_id(entry: Entry) -> Scene {
    let mut scene = Scene::start([entry.node("a"), entry.node("a")]).await;
    // Peers ignore the older process.
    scene.members.reverse();
    scene
}

async fn full_table(entry: Entry) -> Scene {
    let scene = Scene::start([Spec {
        limit: 1_000_000,
        ..entry.node("a")
    }])
    .await;
    let clients: Vec<_> = (0..Spec::MAX_KEYS + 50)
        .map(|client| client.to_string())
        .collect();
    scene.members[0].admitted(&clients).await;
    scene
}

/// With a limit below the number of nodes, every request needs a lease. Its wait ends before another node becomes the arbiter.
async fn stalled_arbiter(entry: Entry) -> Scene {
    let impatient = |spec| Spec {
        limit: 1,
        lease_wait: Duration::from_millis(100),
        ..spec
    };
    let scene = Scene::formed([entry.node("a"), entry.as_process().node("b")].map(impatient)).await;
    let (node, arbiter) = (&scene.members[0], &scene.members[1]);
    let mut clients = 0..;
    // A request asks for a lease only once the nodes have agreed on a frame version.
    wait_until("a wait for a lease times out", DEADLINE, async || {
        let before = node.lease_timeouts().await?;
        arbiter
            .while_stopped(node.admitted(&[clients.next().unwrap().to_string()]))
            .await;
        (node.lease_timeouts().await? > before)
            .then_some(())
            .ok_or(format!("{entry:?} has no timeout"))
    })
    .await;
    scene
}

async fn peer_without_leases(entry: Entry) -> Scene {
    Scene::formed([
        entry.node("a"),
        Spec {
            frame_version: Some(4),
            ..entry.node("b")
        },
    ])
    .await
}

async fn small_mtu(entry: Entry) -> Scene {
    let scene = Scene::formed([entry.node("a"), entry.node("b")]).await;
    scene.wire.limit_size(1_000);
    scene
}

#[tokio::test]
async fn a_healthy_cluster_reports_nothing_and_an_orderly_shutdown_is_no_fault() {
    let run = async |entry: Entry| {
        let mut scene = Scene::formed(["a", "b", "c"].map(|id| entry.node(id))).await;
        scene.members.pop().unwrap().shut_down().await;
        let node = &scene.members[0];
        node.sees(1).await;
        wait_until("the shutdown is complete", DEADLINE, async || {
            let mut codes = node.problems().await?;
            // A busy machine can degrade burst protection at any time.
            codes.retain(|code| !code.starts_with("burst-protection-"));
            codes
                .is_empty()
                .then_some(())
                .ok_or(format!("{entry:?}: {codes:?}"))
        })
        .await;
    };
    join_all(Entry::ALL.map(run)).await;
}

/// A slow answer has the same effect as a busy machine. The peer rarely starts a handshake itself, which would hide a missed one.
#[tokio::test]
async fn a_peer_that_answers_slowly_learns_of_an_orderly_shutdown() {
    let run = async |entry: Entry| {
        let peer = Spec {
            gossip_interval: "1s",
            ..Entry::Proxy.node("b")
        };
        let mut scene = Scene::formed([entry.node("a"), peer]).await;
        scene.wire.set_weather(Weather {
            distance: Duration::from_millis(100),
            ..Weather::default()
        });
        scene.members.remove(0).shut_down().await;
        let peer = &scene.members[0];
        peer.sees_peer_stopped().await;
        let codes = peer.problems().await.unwrap();
        assert!(!codes.contains(&"node-silent".to_owned()), "{entry:?}: {codes:?}");
    };
    join_all([Entry::Proxy, Entry::Embedded].map(run)).await;
}

#[tokio::test]
async fn the_decisions_of_every_entry_point_with_metrics_are_counted_by_rule() {
    for entry in Entry::ALL.into_iter().filter(|entry| *entry != Entry::Embedded) {
        let scene = Scene::start([entry.node("a")]).await;
        let node = &scene.members[0];
        assert_eq!(node.admitted(&vec!["alice".to_owned(); 20]).await, 5, "{entry:?}");
        let counts = [
            node.metric("weir_decisions_total", r#"outcome="admitted""#).await,
            node.metric("weir_decisions_total", r#"outcome="denied""#).await,
            node.metric("weir_rule_denied_total", r#"reason="limit""#).await,
        ];
        assert_eq!(counts, [5.0, 15.0, 15.0], "{entry:?}");
    }
}
