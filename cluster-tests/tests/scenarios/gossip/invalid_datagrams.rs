//! Invalid datagrams change no count and crash no node.

use std::fs;

use cluster_tests::gossip::sender::{
    ExternalSender, random_bytes, truncate_randomly, with_flipped_bit, with_huge_length_field,
};
use cluster_tests::http_client::fetch;
use cluster_tests::{Client, Cluster, DEADLINE, binary, wait_until};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngCore as _, SeedableRng as _};

/// The number of datagrams of each kind that are sent to each node.
const DATAGRAMS_PER_KIND: usize = 400;

/// The number of datagrams to send before waiting for the node to answer a health check. Without the wait, its receive buffer
/// could overflow and the datagrams would go untested.
const DATAGRAMS_PER_BURST: usize = 20;

#[tokio::test]
async fn a_sealed_cluster_drops_whatever_a_stranger_makes_of_its_datagrams() {
    let key = tempfile::NamedTempFile::new().expect("the temporary directory is writable");
    fs::write(key.path(), binary::run_weir(&["keygen"]).stdout).expect("the file is writable");
    let stranger = ExternalSender::new().await;
    let seed = stranger.address().to_string();
    let flags = [
        "--gossip-key-file",
        key.path().to_str().expect("a plain path"),
        "--seed",
        &seed,
    ];
    let mut cluster = Cluster::with_limit(30).args(&flags).start().await;

    let genuine = stranger.receive().await;
    let forge = |rng: &mut StdRng| match rng.next_u32() % 5 {
        0 => random_bytes(rng),
        1 => truncate_randomly(rng, &genuine),
        2 => with_flipped_bit(rng, &genuine),
        3 => [&genuine[..], &[0]].concat(),
        _ => with_huge_length_field(rng, &genuine, 29.min(genuine.len())),
    };
    assert_forged_datagrams_dropped(&mut cluster, &stranger, forge, DATAGRAMS_PER_KIND as f64 * 0.9).await;
}

/// Without a gossip key, any sender can produce a valid envelope. An invalid payload inside it must have no effect.
#[tokio::test]
async fn garbage_in_a_valid_open_envelope_changes_nothing() {
    let stranger = ExternalSender::new().await;
    let seed = stranger.address().to_string();
    let mut cluster = Cluster::with_limit(30).args(&["--seed", &seed]).start().await;

    let genuine = stranger.receive().await;
    // Version byte and the hash of the cluster id; the next byte says what the payload is.
    let envelope = genuine[..9].to_vec();
    let forge = |rng: &mut StdRng| {
        let channel = [*[0, 1, 2, 3, 255].choose(rng).expect("not empty")];
        let head = [&envelope[..], &channel].concat();
        match rng.next_u32() % 4 {
            0 => [&head[..], &random_bytes(rng)]
                .concat()
                .into_iter()
                .take(65_507)
                .collect(),
            1 => with_huge_length_field(rng, &head, head.len()),
            2 => {
                let version = [rng.next_u32().to_le_bytes()[0] % 4];
                with_huge_length_field(rng, &[&head[..], &version].concat(), head.len() + 1)
            }
            _ => truncate_randomly(rng, &genuine),
        }
    };
    assert_forged_datagrams_dropped(&mut cluster, &stranger, forge, 0.0).await;
}

/// Uses 12 hits of a limit of 30, sends forged datagrams to every node, and asserts that exactly 18 more hits are admitted.
/// Every node must also report at least `drops_min` dropped datagrams.
async fn assert_forged_datagrams_dropped(
    cluster: &mut Cluster,
    stranger: &ExternalSender,
    mut forge: impl FnMut(&mut StdRng) -> Vec<u8>,
    drops_min: f64,
) {
    let seed: u64 = 0x5EED_0007;
    println!("seed {seed:#x}");
    let mut rng = StdRng::seed_from_u64(seed);
    let mut client = Client::new("client");
    assert_eq!(
        client
            .send_round_robin_awaiting_replication(cluster, &cluster.nodes, 12)
            .await
            .admitted(),
        12
    );
    let before = dropped_datagrams_per_node(cluster).await;

    for round in 0..DATAGRAMS_PER_KIND {
        for node in &cluster.nodes {
            stranger.send(&forge(&mut rng), node.gossip_address()).await;
            if round % DATAGRAMS_PER_BURST == 0 {
                fetch(node.admin_address(), "/livez")
                    .await
                    .expect("the node answers under fire");
            }
        }
    }

    let rest = client
        .send_round_robin_awaiting_replication(cluster, &cluster.nodes, 24)
        .await;
    assert_eq!((rest.admitted(), rest.denied()), (18, 6));
    cluster.await_formed().await;
    for node in &mut cluster.nodes {
        assert!(node.is_running(), "node {} ended", node.id());
        assert!(
            !node.read_log().contains("panicked"),
            "node {} panicked:\n{}",
            node.id(),
            node.read_log()
        );
    }
    // The metric is updated up to 100 ms after a datagram arrives.
    wait_until("the datagrams are dropped and counted", DEADLINE, async || {
        let after = dropped_datagrams_per_node(cluster).await;
        let fewest = after
            .iter()
            .zip(&before)
            .map(|(after, before)| after - before)
            .fold(f64::INFINITY, f64::min);
        if fewest >= drops_min {
            Ok(())
        } else {
            Err(format!("{fewest} of {DATAGRAMS_PER_KIND} at some node"))
        }
    })
    .await;
}

async fn dropped_datagrams_per_node(cluster: &Cluster) -> Vec<f64> {
    let mut counts = Vec::new();
    for node in &cluster.nodes {
        counts.push(
            node.fetch_metric("weir_gossip_dropped_total", "")
                .await
                .expect("/metrics answers"),
        );
    }
    counts
}
