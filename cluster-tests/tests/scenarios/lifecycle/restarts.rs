//! Nodes are replaced one after the other while clients notice nothing.

use cluster_tests::Cluster;
use cluster_tests::clients::load_balancer::LoadBalancer;
use cluster_tests::clients::traffic::{ClientKind, Traffic};

const RESTART_COUNT: usize = 20;

/// Clients follow readiness for new connections, as those of a Kubernetes Service do, and keep the ones that they have.
#[tokio::test]
async fn no_request_fails_over_twenty_rolling_restarts_under_load() {
    // Sixteen probes long: the other half is for those that are connected.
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
    // Each was admitted once.
    assert_eq!(cluster.upstream.request_count(Traffic::CLIENT_IDENTITY), all);
    // Those who keep connections were sent away by each restart of their node, and by nothing else.
    for (kind, seen) in seen.iter().filter(|(kind, _)| *kind != ClientKind::NewConnection) {
        let most = u64::try_from(4 + 4 * RESTART_COUNT).expect("a small number");
        assert!((8..=most).contains(&seen.opened_connection_count()), "{kind:?}");
    }
}
