//! Snapshots written by released versions load without data loss. The files in `cluster-tests/snapshots` never change.

use std::fs;
use std::path::{Path, PathBuf};

use cluster_tests::clients::raw_connection::RawConnection;
use cluster_tests::host::clock;
use cluster_tests::{Cluster, Node, binary};

/// When node `a` of a three-node cluster wrote `v0.4.0`, in Unix milliseconds.
const SNAPSHOT_WRITTEN_AT_MS: u64 = 1_798_548_120_933;
/// When node `a` of a three-node cluster was killed and left `v0.5.0`. Its ban by an operator is only in `.changes`.
const V0_5_0_WRITTEN_AT_MS: u64 = 1_796_083_216_778;
/// When node `a` of a three-node cluster was stopped and wrote `v0.6.0`.
const V0_6_0_WRITTEN_AT_MS: u64 = 1_796_083_217_955;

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
    for file in fs::read_dir(released).expect("the folder exists").flatten() {
        fs::copy(file.path(), folder.join(file.file_name())).expect("the file can be copied");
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
    assert_reports_open_whole("v0.4.0-reports", 1_796_086_811_003).await;
}

/// The expected CSV files were exported by version 0.5.0, from its meter rows.
#[tokio::test]
async fn the_current_and_the_previous_report_of_0_5_0_open_whole() {
    cluster_tests::require!(FakeTime);
    assert_reports_open_whole("v0.5.0", V0_5_0_WRITTEN_AT_MS).await;
}

#[tokio::test]
async fn the_current_and_the_previous_report_of_0_6_0_open_whole() {
    cluster_tests::require!(FakeTime);
    assert_reports_open_whole("v0.6.0", V0_6_0_WRITTEN_AT_MS).await;
}

/// Sends one request of each of `clients` to a node with the snapshot `name`. Returns the sorted report rows of those clients.
async fn usage_after_upgrade(name: &str, written_at: u64, clients: &[&str]) -> Vec<String> {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let cluster = start_from_released_snapshot(&released_snapshot_dir(name), folder.path(), written_at).await;
    let node = &cluster.nodes[0];
    let mut connection = RawConnection::open(node.proxy_address())
        .await
        .expect("the node listens");
    let mut rows = Vec::new();
    for client in clients {
        assert_eq!(connection.get("api", client, "").await.ok(), Some(200));
        let page = node
            .fetch_admin_json(&format!("/v1/usage?rule=plan&client={client}"))
            .await
            .expect("a report");
        for row in page["usage"].as_array().into_iter().flatten() {
            rows.push(format!(
                "{client} {}/{}",
                row["used"],
                row["period"].as_str().unwrap_or_default()
            ));
        }
    }
    rows.sort();
    rows
}

#[tokio::test]
async fn the_limit_rows_of_0_4_0_count_once_beside_newer_meter_rows() {
    cluster_tests::require!(FakeTime);
    let rows = usage_after_upgrade("v0.4.0-reports", 1_796_086_811_003, &["plain"]).await;
    assert_eq!(rows, ["plain 3/day", "plain 3/month"]);
}

/// Version 0.5.0 served one to six requests of these clients, and exported each under four periods. The plan of the last client
/// has since been removed.
#[tokio::test]
async fn a_report_of_0_5_0_has_each_request_under_one_billing_day() {
    cluster_tests::require!(FakeTime);
    let clients = ["first", "tenth", "tokyo", "shared", "rate", "removed"];
    assert_eq!(
        usage_after_upgrade("v0.5.0-billing-days", 1_800_878_401_362, &clients).await,
        [
            "first 2/month",
            "rate 6/month",
            "removed 1/month",
            "removed 6/month-from-20",
            "shared 5/month",
            "tenth 3/month-from-10",
            "tokyo 4/month@Asia/Tokyo"
        ]
    );
}

async fn assert_reports_open_whole(name: &str, written_at: u64) {
    let released = released_snapshot_dir(name);
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = start_from_released_snapshot(&released, folder.path(), written_at).await;
    let node = &mut cluster.nodes[0];
    let sorted = |csv: &str| {
        let mut lines: Vec<_> = csv.lines().map(str::to_owned).collect();
        lines.sort();
        lines
    };
    for writer in [name, "this version"] {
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
            let expected =
                fs::read_to_string(released.join(format!("{window}.csv"))).expect("the file exists");
            let exported = String::from_utf8_lossy(&output.stdout);
            assert_eq!(
                sorted(&exported),
                sorted(&expected),
                "{window}, written by {writer}"
            );
            assert_eq!(
                output.status.code(),
                Some(3),
                "0.4.0 did not record its gaps, and the later snapshots have one in each window"
            );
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
    assert_state_is_restored("v0.4.0", SNAPSHOT_WRITTEN_AT_MS).await;
}

#[tokio::test]
async fn a_snapshot_of_0_5_0_restores_counts_buckets_bans_runtime_limits_usage_and_history() {
    cluster_tests::require!(FakeTime);
    let warnings = assert_state_is_restored("v0.5.0", V0_5_0_WRITTEN_AT_MS).await;
    // Only the history has the time at which node `a` was last known to run. Its gap starts 15 s earlier.
    assert!(warnings.contains("2026-12-01T00:00:00.592Z"), "{warnings}");
}

#[tokio::test]
async fn a_snapshot_of_0_6_0_restores_counts_labeled_buckets_bans_runtime_limits_and_usage() {
    cluster_tests::require!(FakeTime);
    assert_state_is_restored("v0.6.0", V0_6_0_WRITTEN_AT_MS).await;
}

/// Each of three nodes counted one call with the name `export`, the key `ann` and the limit `100/5h`.
#[tokio::test]
async fn a_snapshot_of_0_6_0_restores_the_name_period_and_count_of_a_limit_in_the_call() {
    cluster_tests::require!(FakeTime);
    let folder = tempfile::tempdir().expect("a temporary folder");
    let released = released_snapshot_dir("v0.6.0");
    let cluster = start_from_released_snapshot(&released, folder.path(), V0_6_0_WRITTEN_AT_MS).await;
    let client = cluster.nodes[0]
        .fetch_admin_json("/v1/clients?name=ann")
        .await
        .expect("an answer");
    let windows = client["windows"].as_array().expect("a list");
    assert!(
        windows
            .iter()
            .any(|window| window["rule"] == "export" && window["period"] == "5h" && window["total"] == 3),
        "{client}"
    );
}

/// Returns the warnings of the usage report.
async fn assert_state_is_restored(name: &str, written_at: u64) -> String {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let cluster = start_from_released_snapshot(&released_snapshot_dir(name), folder.path(), written_at).await;
    let node = &cluster.nodes[0];

    let usage = binary::run_weir_with_admin(
        node.admin_address(),
        &["usage", "--rule", "plan", "--format", "csv"],
    )
    .await;
    let warnings = String::from_utf8_lossy(&usage.stderr).into_owned();
    let usage = String::from_utf8_lossy(&usage.stdout);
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
    warnings
}

/// Version 0.6.0 banned `ann`, `josé` and `mary jane`, under keys that kept accents and spaces.
#[tokio::test]
async fn the_account_bans_of_0_6_0_apply_to_every_spelling() {
    cluster_tests::require!(FakeTime);
    let folder = tempfile::tempdir().unwrap();
    let cluster = start_from_released_snapshot(
        &released_snapshot_dir("v0.6.0-accounts"),
        folder.path(),
        1_798_833_503_577,
    )
    .await;
    let node = &cluster.nodes[0];
    assert_eq!(node.fetch_admin_json("/v1/bans").await.unwrap()["total"], 3);
    for (names, status) in [
        ("ann jos%C3%A9 JOSE mary+jane maryjane", 429),
        ("mary ren%C3%A9", 401),
    ] {
        for name in names.split(' ') {
            let mut connection = RawConnection::open(node.proxy_address()).await.unwrap();
            assert_eq!(
                connection.get(&format!("?email={name}"), "", "").await.unwrap(),
                status,
                "{name}"
            );
        }
    }
}
