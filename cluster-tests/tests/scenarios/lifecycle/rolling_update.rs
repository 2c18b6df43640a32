//! Three processes are replaced one after the other while a client keeps calling.

use cluster_tests::clients::failover::{FailoverClient, fetch_total_hits, is_ready};
use cluster_tests::{Client, Cluster, DEADLINE, Node, wait_until};
use hyper::StatusCode;
use tokio::sync::watch;

const HIT_LIMIT: u64 = 400;
const CLIENT_IDENTITY: &str = "client";

/// The client may use a quarter of the limit during each of the three replacements, and the last quarter afterward. The limit
/// is therefore reached only at the end of the test.
#[tokio::test]
async fn a_rolling_update_loses_no_count_and_no_request() {
    // With `--epsilon 0`, nodes send every count immediately, so any node can report the exact total.
    let mut cluster = Cluster::with_limit(HIT_LIMIT)
        .args(&["--epsilon", "0"])
        .start()
        .await;
    let allowance = watch::Sender::new(HIT_LIMIT / 4);
    let known = watch::Sender::new(0);
    let mut caller = FailoverClient::new(CLIENT_IDENTITY, &cluster.nodes);
    let replace_all = async {
        for (step, node) in (2..).zip(&mut cluster.nodes) {
            node.terminate();
            assert!(node.await_exit().await.success());
            // The other nodes keep serving while this node is down.
            let used = *known.borrow();
            allowance.send_modify(|allowed| *allowed += 10);
            let mut progress = known.subscribe();
            let more = progress.wait_for(|known| *known >= used + 10).await;
            let known = *more.expect("the sender outlives the update");
            node.start();
            await_ready_with_hits(node, known).await;
            allowance.send_replace(step * HIT_LIMIT / 4);
        }
        // After the last replacement, let the client continue until it is denied.
        allowance.send_replace(u64::MAX);
    };
    let call = caller.send_until_denied(3, &cluster.upstream, allowance.subscribe(), &known);
    tokio::join!(replace_all, call);

    println!(
        "answers {:?}, turned away {} times",
        caller.counts_by_node_and_admission(),
        caller.failover_count()
    );
    assert_eq!(caller.admitted_count(), HIT_LIMIT);
    // Requests that failed without a response did not reach the upstream either.
    assert_eq!(cluster.upstream.request_count(CLIENT_IDENTITY), HIT_LIMIT);
    assert!(
        caller.failover_count() >= 9,
        "each third of ten calls met a node that was away"
    );
    cluster.await_formed().await;
    cluster.await_hits_replicated(CLIENT_IDENTITY).await;
    let node_ids: Vec<&str> = caller
        .counts_by_node_and_admission()
        .keys()
        .map(|(node, _)| node.as_str())
        .collect();
    assert_eq!(
        node_ids,
        ["a", "a", "b", "b", "c", "c"],
        "each admitted and denied some"
    );
}

/// The peers are paused, so the test controls when the restarted node receives their counts.
#[tokio::test]
async fn a_restarted_node_is_not_ready_before_a_peer_has_told_it_the_counts() {
    let mut cluster = Cluster::with_limit(20)
        .args(&["--join-grace", "300s"])
        .start()
        .await;
    let mut client = Client::new(CLIENT_IDENTITY);
    let first = client
        .send_round_robin_awaiting_replication(&cluster, &cluster.nodes, 20)
        .await;
    assert_eq!(first.admitted(), 20);

    cluster.nodes[2].kill();
    cluster.nodes[..2].iter().for_each(Node::pause);
    cluster.nodes[2].start();
    let node = &cluster.nodes[2];
    wait_until("it calls its seeds again and again", DEADLINE, async || {
        let sent = node
            .fetch_metric("weir_gossip_datagrams_total", "direction=\"sent\"")
            .await?;
        if is_ready(node.admin_address()).await {
            panic!("ready with {sent} datagrams sent and nothing heard");
        }
        if sent >= 8.0 {
            Ok(())
        } else {
            Err(format!("{sent} datagrams"))
        }
    })
    .await;

    cluster.nodes[..2].iter().for_each(Node::resume);
    await_ready_with_hits(&mut cluster.nodes[2], 20).await;
    let answer = client.get(&cluster.nodes[2]).await;
    assert_eq!(answer.status, StatusCode::TOO_MANY_REQUESTS);
}

/// Waits until `node` is ready, and asserts that it already has at least `known` hits when it first reports ready.
async fn await_ready_with_hits(node: &mut Node, known: u64) {
    node.await_ready().await;
    let total = fetch_total_hits(node.admin_address())
        .await
        .expect("the admin API answers");
    assert!(total >= known, "ready with {total} of {known} hits");
}
