//! Tests that usage reports warn about missing data, that confirmed changes are on disk, and that starting a node destroys no
//! file.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use cluster_tests::clients::raw_connection::RawConnection;
use cluster_tests::host::clock;
use cluster_tests::{Cluster, DEADLINE, Node, binary, wait_until};
use serde_json::Value;

const PLAN_RULE_YAML: &str = "rules: [{name: plan, by: 'header:x-client', windows: 100/day, report: true}]\n";
const SECONDS_PER_DAY: u64 = 86_400;

/// Nodes with snapshots, whose clocks are set at each start.
struct UsageReportCluster {
    cluster: Cluster,
    snapshot_dir: tempfile::TempDir,
    gossip_key: String,
}

impl UsageReportCluster {
    /// Starts the nodes before the end of a day, and restarts them after it, so that the current report is complete.
    async fn start(nodes: usize) -> Self {
        let cluster = Cluster::with_limit(1)
            .without_rate_limit()
            .node_count(nodes)
            .worker_threads(1)
            .config_yaml(PLAN_RULE_YAML);
        let key = lossy_utf8(&binary::run_weir(&["keygen"]).stdout)
            .trim()
            .to_owned();
        let (cluster, folder) = (
            cluster.start_without_waiting().await,
            tempfile::tempdir().expect("a directory"),
        );
        let mut it = Self {
            cluster,
            snapshot_dir: folder,
            gossip_key: key,
        };
        it.kill();
        it.start_at_second_of_day(SECONDS_PER_DAY - 600).await;
        it.send_and_count_admitted("early", 2).await;
        it.stop().await;
        it.start_at_second_of_day(SECONDS_PER_DAY + 600).await;
        it.await_complete_report().await;
        it
    }

    /// Starts all nodes at `second` of a fixed day.
    async fn start_at_second_of_day(&mut self, second: u64) {
        let ahead = (20_000 * SECONDS_PER_DAY + second) as f64 - clock::now_unix_ms() as f64 / 1000.0;
        for node in &mut self.cluster.nodes {
            node.set_environment(clock::skewed_clock_env(ahead));
            let path = self.snapshot_dir.path().join(node.id());
            node.set_env_var("WEIR_SNAPSHOT", Some(path.display().to_string()));
            node.set_env_var("WEIR_GOSSIP_KEY", Some(self.gossip_key.clone()));
            node.start();
        }
        self.cluster.await_formed().await;
    }

    async fn stop(&mut self) {
        self.cluster.nodes.iter().for_each(Node::terminate);
        for node in &mut self.cluster.nodes {
            assert!(node.await_exit().await.success());
        }
    }

    fn kill(&mut self) {
        self.cluster.nodes.iter_mut().for_each(Node::kill);
    }

    /// Returns the number of admitted requests.
    async fn send_and_count_admitted(&self, client: &str, count: usize) -> usize {
        let mut admitted = 0;
        for node in self.cluster.nodes.iter().cycle().take(count) {
            let mut connection = RawConnection::open(node.proxy_address())
                .await
                .expect("the node listens");
            admitted += usize::from(connection.get("", client, "").await.expect("it answers") == 200);
        }
        admitted
    }

    async fn run_weir(&self, command: &str) -> Output {
        let args: Vec<_> = command.split(' ').collect();
        binary::run_weir_with_admin(self.cluster.nodes[0].admin_address(), &args).await
    }

    async fn await_complete_report(&self) {
        for node in &self.cluster.nodes {
            wait_until("the report is complete", DEADLINE, async || {
                let page = node.fetch_admin_json("/v1/usage?rule=plan").await?;
                (page["complete"] == true).then_some(()).ok_or(page.to_string())
            })
            .await;
        }
    }

    /// Asserts that the usage export of every node has `rows`. With `gap`, the export must have a warning that contains that
    /// text. Without it, the export must be complete.
    async fn assert_usage_export(&self, flags: &str, rows: &str, gap: Option<&str>) {
        let command = format!("usage --format json --require-complete {flags}");
        for node in &self.cluster.nodes {
            let output =
                binary::run_weir_with_admin(node.admin_address(), &command.split(' ').collect::<Vec<_>>())
                    .await;
            let exported: Vec<Value> = serde_json::from_slice(&output.stdout).expect("the output is JSON");
            let shown = exported
                .iter()
                .map(|row| format!("{}={}", row["client"].as_str().unwrap_or("?"), row["used"]));
            let context = format!("{flags} on {}: {output:?}", node.id());
            assert_eq!(shown.collect::<Vec<_>>().join(" "), rows, "{context}");
            assert!(
                exported.iter().all(|row| row["complete"] == gap.is_none()),
                "{context}"
            );
            assert_eq!(
                output.status.code(),
                Some(if gap.is_some() { 3 } else { 0 }),
                "{context}"
            );
            assert!(
                lossy_utf8(&output.stderr).contains(gap.unwrap_or_default()),
                "{context}"
            );
        }
    }

    async fn await_problem_presence(&self, code: &str, is_expected: bool) {
        let node = &self.cluster.nodes[0];
        wait_until(code, DEADLINE, async || {
            let status = node.fetch_admin_json("/v1/status").await?.to_string();
            let metric = node.fetch_metric("weir_problems", code).await?;
            ([status.contains(code), metric > 0.0] == [is_expected; 2])
                .then_some(())
                .ok_or(status)
        })
        .await;
    }
}

fn lossy_utf8(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[tokio::test]
async fn a_stop_of_all_nodes_is_complete_only_with_their_final_snapshots() {
    cluster_tests::require!(FakeTime);
    let mut it = UsageReportCluster::start(3).await;
    it.assert_usage_export("--rule plan --window previous", "early=2", Some("first started"))
        .await;
    for (client, count) in [("zed", 4), ("amy", 3), ("max", 1)] {
        it.send_and_count_admitted(client, count).await;
    }
    it.assert_usage_export("--rule plan", "amy=3 max=1 zed=4", None)
        .await;
    it.assert_usage_export("--rule plan --client max", "max=1", None)
        .await;
    it.assert_usage_export("--rule plan --client nobody", "", None)
        .await;

    it.stop().await;
    it.start_at_second_of_day(SECONDS_PER_DAY + 1_200).await;
    it.await_complete_report().await;
    it.assert_usage_export("--rule plan", "amy=3 max=1 zed=4", None)
        .await;

    it.stop().await;
    fs::remove_dir_all(it.snapshot_dir.path()).unwrap();
    fs::create_dir(it.snapshot_dir.path()).unwrap();
    it.start_at_second_of_day(SECONDS_PER_DAY + 1_800).await;
    it.send_and_count_admitted("amy", 1).await;
    it.assert_usage_export("--rule plan", "amy=1", Some("without a usable snapshot"))
        .await;
}

#[tokio::test]
async fn the_gap_of_a_crash_outlasts_every_node_that_saw_it() {
    cluster_tests::require!(FakeTime);
    let mut it = UsageReportCluster::start(2).await;
    it.send_and_count_admitted("amy", 4).await;
    it.assert_usage_export("--rule plan", "amy=4", None).await;
    it.cluster.nodes[1].kill();
    let page = it.cluster.nodes[0]
        .fetch_admin_json("/v1/usage?rule=plan")
        .await
        .unwrap();
    assert_eq!(page["complete"], false, "before the failure detector knows");
    for at in [1, 0, 1] {
        let node = &mut it.cluster.nodes[at];
        if node.is_started() {
            node.terminate();
            node.await_exit().await;
        }
        node.set_env_var("WEIR_SNAPSHOT", None);
        node.start();
        it.cluster.await_formed().await;
        it.assert_usage_export("--rule plan", "amy=4", Some("hits of node b from"))
            .await;
    }
}

#[tokio::test]
async fn twenty_deployments_and_a_crash_leave_one_gap_of_less_than_a_minute() {
    cluster_tests::require!(FakeTime);
    let mut it = UsageReportCluster::start(2).await;
    for restart in 0..41 {
        it.send_and_count_admitted("amy", 2).await;
        if restart == 10 {
            it.await_complete_report().await;
            it.cluster.nodes[0].kill();
        } else {
            it.cluster.nodes[restart % 2].terminate();
            it.cluster.nodes[restart % 2].await_exit().await;
        }
        it.cluster.nodes[restart % 2].start();
        it.cluster.await_formed().await;
    }
    for (allowed, code) in [("1m", 0), ("1s", 3)] {
        let output = it
            .run_weir(&format!("usage --rule plan --format json --allow-gap {allowed}"))
            .await;
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        let row = &serde_json::from_slice::<Value>(&output.stdout).unwrap()[0];
        assert!(
            row["used"] == 82 && row["gaps"][0]["node"] == "a" && row["gaps"][1].is_null(),
            "{row}"
        );
    }
}

#[tokio::test]
async fn a_report_that_is_enabled_during_a_window_keeps_the_earlier_hits() {
    cluster_tests::require!(FakeTime);
    let it = UsageReportCluster::start(1).await;
    for (reloads, report) in [(1, "false"), (2, "true")] {
        it.cluster.write_config(&PLAN_RULE_YAML.replace("true", report));
        it.cluster.nodes[0].reload();
        wait_until("the node has reloaded", DEADLINE, async || {
            let log = it.cluster.nodes[0].read_log();
            (log.matches("configuration reloaded").count() == reloads)
                .then_some(())
                .ok_or(log)
        })
        .await;
        it.send_and_count_admitted("amy", 2).await;
    }
    it.assert_usage_export("--rule plan", "amy=4", Some("did not report"))
        .await;
}

#[tokio::test]
async fn a_node_that_leaves_just_after_losing_its_report_is_billed_and_leaves_a_gap() {
    cluster_tests::require!(FakeTime);
    let mut it = UsageReportCluster::start(2).await;
    it.cluster.write_config(&PLAN_RULE_YAML.replace("true", "false"));
    it.cluster.nodes[1].reload();
    it.cluster.nodes[1].await_log("configuration reloaded").await;
    it.send_and_count_admitted("amy", 4).await;
    let mut leaving = it.cluster.nodes.remove(1);
    leaving.terminate();
    assert!(leaving.await_exit().await.success());
    it.assert_usage_export("--rule plan", "amy=4", Some("did not report"))
        .await;
}

#[tokio::test]
async fn a_node_that_leaves_just_after_its_table_overflows_leaves_a_gap() {
    cluster_tests::require!(FakeTime);
    let mut it = UsageReportCluster::start(2).await;
    it.cluster
        .write_config(&format!("{PLAN_RULE_YAML}limits: {{max_keys: 1024}}\n"));
    it.cluster.nodes[1].terminate();
    assert!(it.cluster.nodes[1].await_exit().await.success());
    it.cluster.nodes[1].start();
    it.cluster.await_formed().await;
    it.await_complete_report().await;

    let mut leaving = it.cluster.nodes.remove(1);
    let mut connection = RawConnection::open(leaving.proxy_address())
        .await
        .expect("the node listens");
    for client in 0..1_100 {
        let status = connection.get("", &client.to_string(), "").await;
        assert_eq!(status.expect("it answers"), 200);
    }
    drop(connection);
    leaving.terminate();
    assert!(leaving.await_exit().await.success());
    let output = it.run_weir("usage --rule plan --require-complete").await;
    let warnings = lossy_utf8(&output.stderr);
    assert_eq!(output.status.code(), Some(3), "{warnings}");
    assert!(warnings.contains("a counter table was full"), "{warnings}");
}

#[tokio::test]
async fn failed_logins_and_read_only_checks_are_on_no_report() {
    // Each rule with its usage after a successful request and a counted check.
    let rules = [
        ("hits: 1", 2),
        ("shadow: true", 2),
        ("hits: {statuses: [2xx, 4xx]}", 2),
        ("hits: {statuses: [2xx, 4xx], hold: false}", 2),
        ("hits: {statuses: 4xx}", 1),
        ("hits: {statuses: 4xx}, shadow: true", 1),
        ("hits: {statuses: 4xx, hold: false}", 1),
    ];
    let service = cluster_tests::host::ports::reserve_port();
    let mut config = format!(
        "ratelimit: {{listen: '{service}'}}\nall_routes: {{auth: on}}\n\
         consumers: [{{name: ann, keys: 'sha256:2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b'}}]\nrules:\n"
    );
    for (at, (options, _)) in rules.iter().enumerate() {
        config += &format!(
            "  - {{name: r{at}, by: 'header:x-client', windows: 9/year, report: true, {options}}}\n"
        );
    }
    let cluster = Cluster::with_limit(1)
        .without_rate_limit()
        .node_count(1)
        .config_yaml(&config)
        .start()
        .await;
    let node = &cluster.nodes[0];
    for (key, status, hits) in [("wrong", 401, 0), ("secret", 200, 1)] {
        let mut proxy = RawConnection::open(node.proxy_address()).await.unwrap();
        assert_eq!(
            proxy
                .get("", "amy", &format!("x-api-key: {key}\r\n"))
                .await
                .unwrap(),
            status
        );
        for (at, (options, used)) in rules.iter().enumerate() {
            let path = format!("/v1/check?rule=r{at}&key=amy&hits={hits}");
            assert_eq!(
                cluster_tests::http_client::fetch(service, &path)
                    .await
                    .unwrap()
                    .status,
                200
            );
            let page = node
                .fetch_admin_json(&format!("/v1/usage?rule=r{at}"))
                .await
                .unwrap();
            assert_eq!(
                page["usage"][0]["used"].as_u64().unwrap_or(0),
                used * hits,
                "{options}: {page}"
            );
        }
    }
}

#[tokio::test]
async fn a_renamed_rule_and_an_old_snapshot_are_gaps() {
    cluster_tests::require!(FakeTime);
    let mut it = UsageReportCluster::start(1).await;
    it.send_and_count_admitted("amy", 2).await;
    it.stop().await;
    it.start_at_second_of_day(SECONDS_PER_DAY + 7_200).await;
    it.assert_usage_export("--rule plan", "amy=2", Some("the snapshot was old"))
        .await;
    it.cluster
        .write_config(&PLAN_RULE_YAML.replace("plan", "renamed"));
    it.cluster.nodes[0].reload();
    it.cluster.nodes[0].await_log("configuration reloaded").await;
    it.send_and_count_admitted("amy", 1).await;
    it.assert_usage_export("--rule renamed", "amy=1", Some("before the rule was renamed"))
        .await;
}

#[tokio::test]
async fn confirmed_changes_survive_a_crash_of_all_nodes_and_the_loss_of_one_disk() {
    cluster_tests::require!(FakeTime);
    let mut it = UsageReportCluster::start(2).await;
    for command in [
        "limits ban plan fraud --for 1d",
        "limits ban plan pardoned --for 1d",
        "limits unban plan pardoned",
        "limits set plan 3/day --client small",
    ] {
        assert!(it.run_weir(command).await.status.success(), "{command}");
    }
    it.kill();
    fs::remove_file(it.snapshot_dir.path().join("a.changes")).unwrap();
    it.start_at_second_of_day(SECONDS_PER_DAY + 1_200).await;
    assert!(it.run_weir("limits set plan 2/day").await.status.success());
    it.kill();
    it.start_at_second_of_day(SECONDS_PER_DAY + 1_800).await;
    for (client, admitted) in [("fraud", 0), ("pardoned", 2), ("small", 3)] {
        assert_eq!(it.send_and_count_admitted(client, 5).await, admitted, "{client}");
    }
    let output = it.run_weir("usage --rule plan").await;
    assert!(
        output.status.success() && lossy_utf8(&output.stderr).contains("it crashed"),
        "{output:?}"
    );
}

#[tokio::test]
async fn a_change_that_cannot_be_saved_fails_and_is_reported() {
    cluster_tests::require!(FakeTime);
    let it = UsageReportCluster::start(1).await;
    fs::remove_dir_all(it.snapshot_dir.path()).unwrap();
    for command in [
        "limits ban plan amy --for 1h",
        "limits unban plan amy",
        "limits set plan 2/day",
    ] {
        let output = it.run_weir(command).await;
        assert!(
            !output.status.success() && lossy_utf8(&output.stderr).contains("saving it failed"),
            "{output:?}"
        );
    }
    it.await_problem_presence("snapshot-write-failed", true).await;
    assert!(lossy_utf8(&it.run_weir("usage --rule plan").await.stderr).contains("cannot write snapshots"));
    fs::create_dir(it.snapshot_dir.path()).unwrap();
    assert!(it.run_weir("limits unset plan").await.status.success());
    it.await_problem_presence("snapshot-write-failed", false).await;
}

#[tokio::test]
async fn a_start_with_another_identity_secret_destroys_nothing() {
    cluster_tests::require!(FakeTime);
    let mut it = UsageReportCluster::start(1).await;
    it.send_and_count_admitted("amy", 3).await;
    assert!(
        it.run_weir("limits ban plan fraud --for 1d")
            .await
            .status
            .success()
    );
    it.stop().await;
    let (secret, path) = (
        "another-identity-secret-0123456789abcdef",
        it.snapshot_dir.path().join("a"),
    );
    let check = |path: &Path, secret: Option<&str>| {
        let mut check = Command::new(binary::weir_path());
        check
            .args(["check", "--upstream", "http://127.0.0.1:9", "--snapshot"])
            .arg(path);
        let output = check
            .env_clear()
            .envs(secret.map(|it| ("WEIR_IDENTITY_SECRET", it)))
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        lossy_utf8(&output.stderr)
    };
    let warnings = check(&path, None);
    assert!(
        !warnings.contains("would start") && !warnings.contains("cannot write"),
        "{warnings}"
    );
    assert!(check(&path, Some(secret)).contains("would start without the snapshot"));
    // Not even root can create a file there.
    assert!(check(Path::new("/proc/counts"), None).contains("cannot write snapshots"));

    let node = &mut it.cluster.nodes[0];
    node.set_env_var("WEIR_IDENTITY_SECRET", Some(secret.to_owned()));
    node.start();
    node.await_ready().await;
    it.await_problem_presence("snapshot-unreadable", true).await;
    it.send_and_count_admitted("amy", 1).await;
    it.stop().await;
    it.start_at_second_of_day(SECONDS_PER_DAY + 1_200).await;
    it.assert_usage_export("--rule plan", "amy=3", Some("unreadable"))
        .await;
    assert_eq!(it.send_and_count_admitted("fraud", 1).await, 0);
}

#[tokio::test]
async fn the_previous_report_outlasts_a_version_that_drops_it() {
    cluster_tests::require!(FakeTime);
    let mut it = UsageReportCluster::start(1).await;
    it.send_and_count_admitted("amy", 3).await;
    it.stop().await;
    it.start_at_second_of_day(SECONDS_PER_DAY + 1_200).await;
    it.stop().await;
    it.start_at_second_of_day(2 * SECONDS_PER_DAY + 600).await;
    it.stop().await;
    // An older version replaces only the main file.
    fs::remove_file(it.snapshot_dir.path().join("a")).unwrap();
    it.start_at_second_of_day(2 * SECONDS_PER_DAY + 1_200).await;
    it.assert_usage_export("--rule plan --window previous", "amy=3", Some("may be missing"))
        .await;
}

#[tokio::test]
async fn a_slow_reader_gets_every_row_in_order() {
    const CLIENTS: usize = 5_100;
    let config = format!(
        "routes: [{{name: ok, respond: {{body: ok}}}}]\n{}",
        PLAN_RULE_YAML.replace("day", "year")
    );
    let cluster = Cluster::with_limit(1)
        .without_rate_limit()
        .node_count(1)
        .config_yaml(&config)
        .start()
        .await;
    let mut connection = RawConnection::open(cluster.nodes[0].proxy_address())
        .await
        .unwrap();
    let names: Vec<_> = (0..CLIENTS).map(|at| format!("client-{at:04}")).collect();
    for name in &names {
        assert_eq!(connection.get("", name, "").await.unwrap(), 200);
    }
    let mut export = Command::new(binary::weir_path());
    export.args([
        "usage",
        "--rule",
        "plan",
        "--admin",
        &cluster.nodes[0].admin_address().to_string(),
    ]);
    let mut export = export.env_clear().stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(export.stdout.take().unwrap()).lines();
    lines.next().unwrap().unwrap();
    // Longer than the node keeps an idle connection.
    tokio::time::sleep(Duration::from_secs(2)).await;
    let exported: Vec<_> = lines
        .map(|line| line.unwrap().split(',').nth(1).unwrap().to_owned())
        .collect();
    assert!(export.wait().unwrap().success() && exported == names);
}
