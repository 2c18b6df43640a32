//! Tests that a node reports misconfigurations that would let the cluster admit a multiple of a limit.

use cluster_tests::{DEADLINE, wait_until};
use weir_embed::{Builder, Problem, RateLimiter};

use crate::{admits, generate_gossip_key, loopback_node_builder};

fn builder_with_limit(id: &str) -> Builder {
    loopback_node_builder(id).rule("r", "header:x-user", ["5/hour"])
}

async fn wait_for_problems(limiter: &RateLimiter, expected: &[Problem]) {
    wait_until("the node reports its problems", DEADLINE, async || {
        let problems = limiter.problems();
        (problems == expected)
            .then_some(())
            .ok_or(format!("{problems:?}"))
    })
    .await;
}

#[tokio::test]
async fn a_peer_with_other_rules_is_reported_until_it_leaves() {
    let first = builder_with_limit("a").start().await.unwrap();
    let seeds = [first.gossip_address()];
    let _same = builder_with_limit("same").seeds(seeds).start().await.unwrap();
    for (id, name, by, window) in [
        ("name", "s", "header:x-user", "5/hour"),
        ("key", "r", "ip", "5/hour"),
        ("period", "r", "header:x-user", "5/day"),
    ] {
        let other = loopback_node_builder(id)
            .rule(name, by, [window])
            .seeds(seeds)
            .start()
            .await
            .unwrap();
        wait_for_problems(&first, &[Problem::ConfigurationDiffers(vec![id.to_owned()])]).await;
        other.shutdown().await.unwrap();
        wait_for_problems(&first, &[]).await;
    }
}

#[tokio::test]
async fn a_node_that_its_only_seed_rejects_is_reported() {
    let key = generate_gossip_key();
    let seed = builder_with_limit("a").key(&key).start().await.unwrap();
    let join = async |builder: Builder| builder.seeds([seed.gossip_address()]).start().await.unwrap();
    let (no_key, other_key, other_id, local) = tokio::join!(
        join(builder_with_limit("b")),
        join(builder_with_limit("c").key(&generate_gossip_key())),
        join(builder_with_limit("d").key(&key).cluster_id("other")),
        join(builder_with_limit("e").config("sync: {mode: local}")),
    );
    for limiter in [no_key, other_key, other_id] {
        wait_for_problems(&limiter, &[Problem::NoPeers]).await;
    }
    // Neither the seed node nor the local limiter expects a peer, so they report no problem.
    assert_eq!((seed.problems(), local.problems()), (vec![], vec![]));
}

#[tokio::test]
async fn the_older_of_two_processes_with_one_id_is_reported() {
    let older = builder_with_limit("a").start().await.unwrap();
    let _newer = builder_with_limit("a")
        .seeds([older.gossip_address()])
        .start()
        .await
        .unwrap();
    wait_for_problems(&older, &[Problem::DuplicateNodeId]).await;
}

#[tokio::test]
async fn a_full_counter_table_is_reported() {
    let limiter = builder_with_limit("a")
        .config("limits: {max_keys: 1024}")
        .start()
        .await
        .unwrap();
    for client in 0..5000 {
        admits(&limiter, "r", &client.to_string()).await;
    }
    wait_for_problems(&limiter, &[Problem::TableFull]).await;
}
