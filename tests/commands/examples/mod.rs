//! Runs each example of `docs/examples/README.md` as a process, and checks its documented behavior. Also contains other tests
//! that need a process and a configuration.

#![expect(
    clippy::disallowed_methods,
    reason = "tests of processes wait by the real clock"
)]

mod agreement;
mod bounds;
mod gateway;
mod upstream;

use std::net::Ipv4Addr;
use std::thread;

use gateway::Gateway;

const APP: &str = "127.0.0.1:9000";

/// Starts `example` in front of one upstream server, which is named `app`.
fn run(example: &str) -> Gateway {
    Gateway::run(example, &[(APP, &upstream::start("app").to_string())], &[])
}

/// Like [`run`], with the limits per `period` changed to limits per year, so that no window ends during the test.
fn run_yearly(example: &str, period: &str) -> Gateway {
    let app = upstream::start("app").to_string();
    Gateway::run(example, &[(APP, &app), (&format!("/{period}"), "/year")], &[])
}

#[test]
fn three_nodes_admit_one_limit_together() {
    let key = tempfile::NamedTempFile::new().unwrap();
    let output = std::process::Command::new(env!("CARGO_BIN_EXE_weir"))
        .arg("keygen")
        .output()
        .unwrap();
    std::fs::write(key.path(), output.stdout).unwrap();
    let app = upstream::start("app").to_string();
    let replaced = [
        ("10.0.1.1:9000", app.as_str()),
        ("10.0.1.2:9000", &app),
        ("100/minute, 2000/hour", "100/year"),
        ("/etc/weir/gossip.key", key.path().to_str().unwrap()),
    ];
    let first = Gateway::run(
        "three-nodes.yaml",
        &replaced,
        &["--node-id", "a", "--seed", "127.0.0.1:1", "--join-grace", "0s"],
    );
    let seed = first.gossip.to_string();
    let join = |id: &str| Gateway::run("three-nodes.yaml", &replaced, &["--node-id", id, "--seed", &seed]);
    let nodes = [join("b"), join("c"), first];
    nodes.iter().for_each(|node| node.has_peers(2));
    let admitted = (0..120)
        .filter(|turn| nodes[turn % 3].ask("GET /", &[]).status == 200)
        .count();
    assert_eq!(admitted, 100);
}

#[test]
fn a_client_that_keeps_exceeding_its_bucket_is_banned() {
    let gateway = run("token-bucket.yaml");
    let answers = std::iter::repeat_with(|| gateway.ask("GET /", &[])).take(2_000);
    let retry_after = answers.map(|answer| answer.header("retry-after").map(str::to_owned));
    let seen: Vec<_> = retry_after
        .take_while(|seconds| seconds.as_deref() != Some("600"))
        .collect();
    assert!(seen.len() < 2_000, "never banned");
    assert!(seen[..20].iter().all(Option::is_none), "{seen:?}");
    assert!(seen.iter().flatten().count() >= 19, "{seen:?}");
}

#[test]
fn a_queue_delays_a_burst_instead_of_denying_it() {
    let gateway = run("queue.yaml");
    let started = std::time::Instant::now();
    thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| assert_eq!(gateway.ask("GET /", &[]).status, 200));
        }
    });
    assert!(started.elapsed().as_millis() >= 690);
}

#[test]
fn a_burst_is_cut_off_while_the_sustained_limit_has_room() {
    let gateway = run_yearly("burst.yaml", "minute");
    let answers = thread::scope(|scope| {
        let clients: Vec<_> = (0..40)
            .map(|_| scope.spawn(|| gateway.ask("GET /", &[])))
            .collect();
        clients
            .into_iter()
            .map(|client| client.join().unwrap())
            .collect::<Vec<_>>()
    });
    let denied = answers
        .iter()
        .find(|answer| answer.status == 429)
        .expect("more than a second holds");
    assert_eq!(
        denied.header("x-ratelimit-remaining-second"),
        Some("0"),
        "{denied:?}"
    );
    let sustained = denied.header("x-ratelimit-remaining-year");
    assert!(sustained.is_some_and(|left| left != "0"), "{denied:?}");
    assert_eq!(denied.header("retry-after"), Some("1"), "{denied:?}");
}

#[test]
fn an_expensive_call_has_a_limit_of_its_own() {
    let gateway = run_yearly("by-route.yaml", "minute");
    assert_eq!(
        gateway.statuses(4, "POST /reports", &["Content-Length: 0"]),
        [200, 200, 200, 429]
    );
    // `GET /reports` and all other requests match a different route.
    assert_eq!(gateway.statuses(2, "GET /reports", &[]), [200, 200]);
    let other = Ipv4Addr::new(127, 0, 0, 2);
    assert_eq!(
        gateway
            .ask_from(other, "POST /reports", &["Content-Length: 0"])
            .status,
        200
    );
}

#[test]
fn a_canary_gets_its_share_and_whoever_asks_for_it() {
    let servers = [
        upstream::start("stable").to_string(),
        upstream::start("canary").to_string(),
    ];
    let replaced = [(APP, servers[0].as_str()), ("127.0.0.1:9001", &servers[1])];
    let gateway = Gateway::run("canary.yaml", &replaced, &["--workers", "1"]);
    let canary = (0..100)
        .filter(|_| gateway.ask("GET /", &[]).body() == "canary")
        .count();
    assert_eq!(canary, 5);
    assert_eq!(gateway.ask("GET /", &["X-Canary: 1"]).body(), "canary");
}

#[test]
fn a_quota_is_counted_by_customer_and_month() {
    let gateway = run("monthly-quota.yaml");
    let used = gateway.ask("GET /", &["X-Api-Key: one"]);
    assert_eq!(used.header("x-ratelimit-limit-month"), Some("10000"), "{used:?}");
    assert_eq!(
        used.header("x-ratelimit-remaining-month"),
        Some("9999"),
        "{used:?}"
    );
    let other = gateway.ask("GET /", &["X-Api-Key: two"]);
    assert_eq!(
        other.header("x-ratelimit-remaining-month"),
        Some("9999"),
        "{other:?}"
    );
}

#[test]
fn a_path_counts_by_itself_and_one_that_is_expensive_has_a_limit_of_its_own() {
    let gateway = run_yearly("paths.yaml", "hour");
    let statuses = |path: &str, count: usize| gateway.statuses(count, &format!("GET {path}"), &[]);
    assert_eq!(statuses("/a", 6), [200, 200, 200, 200, 200, 429]);
    assert_eq!(statuses("/b", 1), [200]);
    assert_eq!(statuses("/reports/yearly", 3), [200, 200, 429]);
    let other = Ipv4Addr::new(127, 0, 0, 2);
    for path in ["/a", "/reports/yearly"] {
        let answer = gateway.ask_from(other, &format!("GET {path}"), &[]);
        assert_eq!(answer.status, 429, "everybody together: {answer:?}");
    }
    assert_eq!(statuses("/healthz", 7), [200; 7]);
}

#[test]
fn a_limit_that_is_raised_while_the_node_runs_leaves_the_counts_as_they_are() {
    let gateway = run_yearly("minimal.yaml", "minute");
    assert_eq!(gateway.statuses(6, "GET /", &[]), [200, 200, 200, 200, 200, 429]);
    gateway.weir(&["limits", "set", "per-client", "8/year"]);
    assert_eq!(gateway.statuses(4, "GET /", &[]), [200, 200, 200, 429]);
    gateway.weir(&["limits", "unset", "per-client"]);
    let denied = gateway.ask("GET /", &[]);
    assert_eq!(denied.header("x-ratelimit-limit-year"), Some("5"), "{denied:?}");
}

#[test]
fn a_client_that_is_reset_starts_anew_and_nobody_else() {
    let gateway = run_yearly("minimal.yaml", "minute");
    let clients = [Ipv4Addr::LOCALHOST, Ipv4Addr::new(127, 0, 0, 2)];
    let statuses = || clients.map(|client| gateway.ask_from(client, "GET /", &[]).status);
    for _ in 0..5 {
        assert_eq!(statuses(), [200, 200]);
    }
    assert_eq!(statuses(), [429, 429]);
    gateway.weir(&["limits", "reset", "per-client", "127.0.0.1"]);
    for _ in 0..5 {
        assert_eq!(statuses(), [200, 429]);
    }
    assert_eq!(statuses(), [429, 429]);
}

#[test]
fn what_is_left_of_a_quota_is_left_after_a_restart_of_the_only_node() {
    let folder = tempfile::tempdir().unwrap();
    let counts = folder.path().join("counts");
    let app = upstream::start("app").to_string();
    let replaced = [
        (APP, app.as_str()),
        ("1000/day", "1000/year"),
        ("/tmp/weir.counts", counts.to_str().unwrap()),
    ];
    let start = || {
        let flags = ["--node-id", "a", "--drain-delay", "0s"];
        Gateway::run("quotas.yaml", &replaced, &flags)
    };
    let node = start();
    assert_eq!(node.statuses(3, "GET /", &[]), [200; 3]);
    node.stop();
    let answer = start().ask("GET /", &[]);
    let left = answer.header("x-ratelimit-remaining-year");
    assert_eq!(left, Some("996"), "{answer:?}");
}
