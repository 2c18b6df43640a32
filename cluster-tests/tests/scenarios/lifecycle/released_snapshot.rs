//! Snapshots written by released versions load without data loss. The files in `cluster-tests/snapshots` never change.

use std::fs;
use std::path::{Path, PathBuf};

use cluster_tests::clients::raw_connection::RawConnection;
use cluster_tests::host::clock;
use cluster_tests::{Cluster, Node, binary};

/// When node `a` of a three-node cluster wrote `v0.4.0`, in Unix milliseconds.
const SNAPSHOT_WRITTEN_AT_MS: u64 = 1_798_548_120_933;

/// Returns the number of requests that `node` admits before the first denial.
async fn count_admitted_until_denied(node: &Node, route: &str, client: &str) -> u32 {
    let mut connection = RawConnection::open(node.proxy_address())
        .await
        .expect("the node listens");
    for admitted in 0..50 {
        match connection.get(route, client, "").await.expect("the node answers") {
            200 => {}
            429 => return admitted,
            status => panic!("{route} answered {client} with {status}"),
        }
    }
    panic!("{route} does not limit {client}");
}

fn released_snapshot_dir(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("snapshots").join(name)
}

/// Copies the snapshot files from `released` to `folder`, and starts a node from them. The node's clock is set to one minute
/// after `written_at`.
async fn start_from_released_snapshot(released: &Path, folder: &Path, written_at: u64) -> Cluster {
    for file in ["snapshot", "snapshot.clients"] {
        fs::copy(released.join(file), folder.join(file)).expect("the file can be copied");
    }
    let mut environment =
        clock::skewed_clock_env((written_at as f64 - clock::now_unix_ms() as f64) / 1000.0 + 60.0);
    environment.push((
        "WEIR_SNAPSHOT".to_owned(),
        folder.join("snapshot").display().to_string(),
    ));
    let config = fs::read_to_string(released.join("weir.yaml")).expect("the file exists");
    let builder = Cluster::with_limit(1)
        .without_rate_limit()
        .node_count(1)
        .config_yaml(&config);
    builder.environment(0, environment).start().await
}

/// The expected CSV files were exported by version 0.4.0 on two nodes. They cover tiers with separate and shared counters, a
/// tier change, costs, refunds, a reset and a client limit.
#[tokio::test]
async fn the_current_and_the_previous_report_of_0_4_0_open_whole() {
    cluster_tests::require!(FakeTime);
    let (released, folder) = (
        released_snapshot_dir("v0.4.0-reports"),
        tempfile::tempdir().unwrap(),
    );
    let mut cluster = start_from_released_snapshot(&released, folder.path(), 1_796_086_811_003).await;
    let node = &mut cluster.nodes[0];
    let sorted = |csv: &str| {
        let mut lines: Vec<_> = csv.lines().map(str::to_owned).collect();
        lines.sort();
        lines
    };
    for writer in ["0.4.0", "this version"] {
        for window in ["current", "previous"] {
            let args = [
                "usage",
                "--rule",
                "plan",
                "--window",
                window,
                "--require-complete",
            ];
            let output = binary::run_weir_with_admin(node.admin_address(), &args).await;
            let expected = fs::read_to_string(released.join(format!("{window}.csv"))).unwrap();
            let exported = String::from_utf8(output.stdout).unwrap();
            assert_eq!(
                sorted(&exported),
                sorted(&expected),
                "{window}, written by {writer}"
            );
            assert_eq!(output.status.code(), Some(3), "0.4.0 did not record its gaps");
        }
        node.terminate();
        node.await_exit().await;
        node.start();
        node.await_ready().await;
    }
}

#[tokio::test]
async fn a_snapshot_of_0_4_0_restores_counts_buckets_bans_runtime_limits_and_usage() {
    cluster_tests::require!(FakeTime);
    let folder = tempfile::tempdir().unwrap();
    let cluster = start_from_released_snapshot(
        &released_snapshot_dir("v0.4.0"),
        folder.path(),
        SNAPSHOT_WRITTEN_AT_MS,
    )
    .await;
    let node = &cluster.nodes[0];

    let usage = binary::run_weir_with_admin(
        node.admin_address(),
        &["usage", "--rule", "plan", "--format", "csv"],
    )
    .await;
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
            count_admitted_until_denied(node, route, client).await,
            expected,
            "{route}: {history}"
        );
    }
}
