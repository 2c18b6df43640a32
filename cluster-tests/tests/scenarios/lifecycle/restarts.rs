//! Nodes are replaced one after the other while clients notice nothing.

use cluster_tests::Cluster;
use cluster_tests::clients::load_balancer::LoadBalancer;
use cluster_tests::clients::traffic::{ClientKind, Traffic};

const RESTART_COUNT: usize = 20;

/// As with a Kubernetes Service, clients open new connections only to ready nodes, and keep their existing connections.
#[tokio::test]
async fn no_request_fails_over_twenty_rolling_restarts_under_load() {
    // Half of the drain delay covers sixteen readiness probes. The other half is for clients that are still connected.
    let builder = Cluster::with_limit(100_000_000).drain_delay("1600ms");
    let mut cluster = builder.start().await;
    let service = LoadBalancer::new(&cluster.nodes);
    let mut traffic = Traffic::start(4, service.endpoints());
    for restart in 0..RESTART_COUNT {
        traffic.await_more_responses(50).await;
        let index = restart % cluster.nodes.len();
        let node = &mut cluster.nodes[index];
        node.terminate();
        service.await_readiness(index, false).await;
        assert!(node.await_exit().await.success());
        node.start();
        node.await_ready().await;
        service.await_readiness(index, true).await;
        traffic.assert_no_failure();
    }
    traffic.await_more_responses(50).await;
    traffic.await_total_responses(1_700).await;
    let answered = traffic.answered_count();
    let seen = traffic.stop().await;
    println!("{RESTART_COUNT} rolling restarts under load: {answered} requests answered, 0 failed");
    for (kind, seen) in &seen {
        println!(
            "  {kind:?}: {} requests, {} connections, {} requests moved unsent to another",
            seen.answered_count(),
            seen.opened_connection_count(),
            seen.unsent_requests()
        );
    }
    let all = seen.iter().map(|(_, seen)| seen.answered_count()).sum::<u64>();
    // Each request reached the upstream exactly once.
    assert_eq!(cluster.upstream.request_count(Traffic::CLIENT_IDENTITY), all);
    // Clients with persistent connections reconnected only when their node restarted.
    for (kind, seen) in seen.iter().filter(|(kind, _)| *kind != ClientKind::NewConnection) {
        let most = u64::try_from(4 + 4 * RESTART_COUNT).expect("a small number");
        assert!((8..=most).contains(&seen.opened_connection_count()), "{kind:?}");
    }
}
