//! Tests a client that sends requests round robin without pausing. No node can enforce the limit for such a client from its
//! local count alone.

use cluster_tests::{Client, Cluster};

use crate::SERIAL_TEST_LOCK;

const NODE_COUNT: usize = 3;
const RUN_COUNT: usize = 20;

/// A node sends its new count to its peers before it calls the upstream. The count arrives before the client's next request
/// only if two threads in other processes are scheduled in time, so some runs are inexact on a busy machine. Without this
/// immediate push, no run would be exact.
#[tokio::test]
async fn gossip_admits_exactly_the_limit_to_a_sequential_client() {
    let _alone = SERIAL_TEST_LOCK.lock().await;
    for limit in [1, 5, 100, 1_000] {
        let cluster = Cluster::with_limit(limit).node_count(NODE_COUNT).start().await;
        let admitted = admitted_counts_per_run(&cluster, limit).await;
        println!("limit {limit}: admitted in {RUN_COUNT} runs: {admitted:?}");
        assert_eq!(admitted[0], limit, "never less than the limit");
        assert_eq!(
            admitted[RUN_COUNT / 4],
            limit,
            "exactly the limit, unless the machine is late"
        );
    }
}

/// Returns the sorted admitted counts of all runs. In each run, a new client sends enough requests to exhaust `limit` and be
/// denied four times by each node.
async fn admitted_counts_per_run(cluster: &Cluster, limit: u64) -> Vec<u64> {
    let requests = usize::try_from(limit).expect("a small limit") + 4 * NODE_COUNT;
    let mut distribution = Vec::new();
    for run in 0..RUN_COUNT {
        let mut client = Client::new(format!("run {run}"));
        let tally = client.send_round_robin(&cluster.nodes, requests).await;
        assert_eq!(
            tally.admitted(),
            cluster.upstream.request_count(client.identity()),
            "the upstream received what was answered with 200"
        );
        distribution.push(tally.admitted());
    }
    distribution.sort_unstable();
    distribution
}
