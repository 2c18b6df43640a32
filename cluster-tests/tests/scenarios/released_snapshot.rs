//! Snapshots that released versions wrote open whole. The files in `cluster-tests/snapshots` never change.

use std::fs;
use std::path::Path;

use cluster_tests::connection::Connection;
use cluster_tests::{Cluster, Node, binary, clock};

/// When node `a` of a three-node cluster wrote `v0.4.0`, in Unix milliseconds.
const WRITTEN_AT: u64 = 1_798_548_120_933;

/// Returns the number of requests that `node` admits before the first denial.
async fn remaining(node: &Node, route: &str, client: &str) -> u32 {
    let mut connection = Connection::open(node.listen()).await.expect("the node listens");
    for admitted in 0..50 {
        match connection.get(route, client, "").await.expect("the node answers") {
            200 => {}
            429 => return admitted,
            status => panic!("{route} answered {client} with {status}"),
        }
    }
    panic!("{route} does not limit {client}");
}

#[tokio::test]
async fn a_snapshot_of_0_4_0_restores_counts_buckets_bans_runtime_limits_and_usage() {
    cluster_tests::require!(FakeTime);
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("snapshots/v0.4.0");
    let folder = tempfile::tempdir().unwrap();
    for file in ["snapshot", "snapshot.clients"] {
        fs::copy(released.join(file), folder.path().join(file)).unwrap();
    }
    let mut environment = clock::ahead_by((WRITTEN_AT as f64 - clock::now() as f64) / 1000.0 + 60.0);
    environment.push((
        "WEIR_SNAPSHOT".to_owned(),
        folder.path().join("snapshot").display().to_string(),
    ));
    let config = fs::read_to_string(released.join("weir.yaml")).unwrap();
    let builder = Cluster::with_limit(1).unlimited().nodes(1).config(&config);
    let cluster = builder.environment(0, environment).start().await;
    let node = &cluster.nodes[0];

    let usage = binary::run_against(node.admin(), &["usage", "--rule", "plan", "--format", "csv"]).await;
    let usage = String::from_utf8(usage.stdout).unwrap();
    for (client, used, limit) in [
        ("plain", 6, 10),
        ("raised", 7, 12),
        ("banned", 2, 10),
        ("restored", 3, 10),
        ("reset", 4, 10),
    ] {
        let row = format!("plan,{client},,month,2026-12-01T00:00:00Z,2027-01-01T00:00:00Z,{used},{limit}");
        assert!(
            usage.lines().any(|line| line.starts_with(&row)),
            "{row} is missing from:\n{usage}"
        );
    }
    for (route, client, expected, history) in [
        ("plan", "plain", 4, "6 requests on three nodes"),
        ("plan", "raised", 5, "7 requests, and a client limit of 12"),
        ("plan", "banned", 0, "banned by an operator"),
        (
            "plan",
            "restored",
            7,
            "3 requests; a client limit and a ban were set and removed",
        ),
        ("plan", "reset", 10, "4 requests, then a reset"),
        ("changed", "plain", 4, "2 requests, and a runtime limit of 6"),
        ("bucket", "plain", 2, "3 of 5 tokens taken"),
        ("banning", "plain", 0, "banned after repeated denials"),
    ] {
        assert_eq!(
            remaining(node, route, client).await,
            expected,
            "{route}: {history}"
        );
    }
}
