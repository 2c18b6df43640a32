//! `weir limits` and the metrics with buckets, concurrency limits, queues, bans and billing periods.

use serde_json::Value;

use super::*;

const BILLING: &str = "100/month-from-15@Europe/Berlin";

/// Starts a node with `rules`, which joins `seed`.
fn start(rules: &str, target: SocketAddr, seed: Option<&Node>) -> Node {
    start_with(rules, "", target, seed)
}

/// Like [`start`], with further `sections` of the configuration.
fn start_with(rules: &str, sections: &str, target: SocketAddr, seed: Option<&Node>) -> Node {
    let (name, cluster) = seed.map_or(("a", String::new()), |seed| {
        let peers = Node::get(seed.admin, "/v1/peers");
        let peers: Value = serde_json::from_str(peers.split_once("\r\n\r\n").unwrap().1).unwrap();
        (
            "b",
            format!("cluster: {{seeds: [{}]}}\n", peers["self"]["gossip_address"]),
        )
    });
    let yaml = format!(
        "node_id: {name}\nlisten: 127.0.0.1:0\nadmin: {{listen: '127.0.0.1:0'}}\n{cluster}\
         upstreams: [{{name: u, targets: ['http://{target}']}}]\nrules: [{rules}]\n{sections}"
    );
    let node = Node::with(yaml, &[]);
    node.becomes_ready();
    node
}

/// Returns the output of `weir limits`, with single spaces between its columns.
fn limits(node: &Node, arguments: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_weir"))
        .arg("limits")
        .args(arguments)
        .args(["--admin", &node.admin.to_string()])
        .env_clear()
        .output()
        .unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    let lines = text
        .lines()
        .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ") + "\n");
    lines.collect()
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no `{part}` in\n{text}");
    }
}

#[track_caller]
fn wait_for(read: impl Fn() -> String, parts: &[&str]) {
    crate::node::wait_for(|| {
        let text = read();
        let missing = parts.iter().find(|part| !text.contains(**part));
        missing.map_or(Ok(()), |part| Err(format!("no `{part}` in\n{text}")))
    });
}

fn status(node: &Node) -> String {
    Node::get(node.listen, "/")[9..12].to_owned()
}

fn metrics(node: &Node) -> String {
    Node::get(node.admin, "/metrics")
}

#[test]
fn a_ban_is_listed_and_lifted_on_a_node_that_never_saw_the_client() {
    let rules = "{name: r, windows: 1/year, ban: {after: 2/year, for: 1h}}, {name: plain, windows: 99/year}";
    let target = upstream(|stream| stream);
    let a = start(rules, target, None);
    let b = start(rules, target, Some(&a));
    assert_eq!(limits(&b, &["bans"]), "no active bans\n");
    assert_eq!([(); 3].map(|()| status(&a)), ["200", "429", "429"]);
    assert_has(&limits(&a, &["bans"]), &["\n127.0.0.1 r 20"]);
    // Without a gossip key, names stay on their node.
    wait_for(|| limits(&b, &["bans"]), &["\nkey:", " r 20"]);
    assert_has(
        &limits(&b, &["show", "127.0.0.1"]),
        &["127.0.0.1 is banned by rule \"r\"", "\nr banned "],
    );
    wait_for(
        || metrics(&b),
        &["weir_bans_active{rule=\"r\"} 1\n", "weir_bans_issued_total 0\n"],
    );
    assert_has(
        &metrics(&a),
        &["weir_bans_issued_total 1\n", "weir_bans_dropped_total 0\n"],
    );

    assert_has(&limits(&b, &["unban", "r", "192.0.2.7"]), &["is not banned"]);
    assert_has(&limits(&b, &["unban", "plain", "127.0.0.1"]), &["has no `ban`"]);
    assert_has(&limits(&b, &["unban", "r", "nobody"]), &["invalid IP address"]);
    assert_has(&limits(&b, &["bans", "-n", "0"]), &["1..=1000"]);
    assert_has(&limits(&b, &["unban", "r", "127.0.0.1"]), &["r: ban lifted"]);
    wait_for(|| limits(&a, &["bans"]), &["no active bans"]);
    assert_has(
        &limits(&a, &["show", "127.0.0.1"]),
        &["is rate limited by rule \"r\""],
    );
    wait_for(|| metrics(&a), &["weir_bans_active{rule=\"r\"} 0\n"]);
}

#[test]
fn a_bucket_and_a_billing_period_are_shown_previewed_changed_and_reset() {
    let rules =
        format!("{{name: r, by: 'header:host', rate: 1/day, burst: 3}}, {{name: bill, windows: {BILLING}}}");
    let node = start(&rules, upstream(|stream| stream), None);
    assert_has(&limits(&node, &[]), &["1/day burst 3", BILLING]);
    assert_eq!([(); 4].map(|()| status(&node)), ["200", "200", "200", "429"]);
    assert_has(
        &limits(&node, &["top"]),
        &[
            "\nlocalhost r 3 of 3 tokens DENIED 1 ",
            &format!("\n127.0.0.1 bill 3 of {BILLING} 3 % 0 "),
        ],
    );
    assert_has(
        &limits(&node, &["show", "localhost"]),
        &["localhost is rate limited by rule \"r\" for another 2"],
    );

    let dry_run = |rule, limit| limits(&node, &["set", rule, limit, "--dry-run"]);
    assert_has(
        &dry_run("r", "1/day burst 9"),
        &["\n1/day burst 9 1 at least 1 unknown current usage\n"],
    );
    assert_has(&dry_run("r", "1/hour burst 9"), &["not counted yet"]);
    assert_has(
        &dry_run("r", "5/day"),
        &["not counted yet", "1/day burst 3 would be removed"],
    );
    assert_has(
        &dry_run("bill", "2/month-from-15@Europe/Berlin"),
        &["Berlin 1 0 1 peaks since "],
    );

    assert_eq!(
        limits(&node, &["reset", "r", "localhost"]),
        "r: reset; 3 of 3 tokens remaining\n"
    );
    assert_eq!(status(&node), "200");
    assert_eq!(
        limits(&node, &["set", "bill", "1/day burst 1", "--keep"]),
        format!("bill: {BILLING}, 1/day burst 1, active\n")
    );
    assert_eq!([(); 2].map(|()| status(&node)), ["200", "429"]);
}

#[test]
fn slots_and_queued_requests_are_shown_and_measured() {
    let (release, released) = channel::<()>();
    let target = upstream(move |stream| {
        // Holds every request until `release` is dropped.
        let _ = released.recv();
        stream
    });
    let node = start(
        "{name: r, concurrent: 1, queue: {wait: 5m, requests_max: 4}}",
        target,
        None,
    );
    let listen = node.listen;
    let requests = [(); 3].map(|()| thread::spawn(move || Node::get(listen, "/")));
    wait_for(
        || metrics(&node),
        &[
            "weir_concurrency_slots_used{rule=\"r\"} 1\n",
            "weir_queue_requests{rule=\"r\"} 2\n",
        ],
    );
    assert_has(
        &limits(&node, &["top"]),
        &["127.0.0.1 r 1 of 1 slots", "127.0.0.1 r 2 of 4 queued 50 % 0 -"],
    );
    assert_has(
        &limits(&node, &["show", "127.0.0.1"]),
        &["all concurrency slots", "may wait", "2 of 4 queued"],
    );
    assert_has(
        &limits(&node, &["set", "r", "2 concurrent", "--dry-run"]),
        &[
            "\n2 concurrent 1 at least 1 unknown current usage\n",
            "\nqueue 4 for 5m 1 unknown unknown current usage\n",
        ],
    );
    drop(release);
    for request in requests {
        assert_has(&request.join().unwrap(), &["HTTP/1.1 200 "]);
    }
    wait_for(
        || metrics(&node),
        &[
            "weir_concurrency_slots_used{rule=\"r\"} 0\n",
            "weir_queue_waits_total{outcome=\"served\"} 2\n",
            "weir_queue_wait_seconds_count 2\n",
        ],
    );
}

#[test]
fn bans_that_find_no_room_are_reported() {
    let rules = "{name: r, by: path, windows: 1/year, ban: {after: 1/year, for: 1h}}";
    let node = start_with(rules, "limits: {max_keys: 1024}", upstream(|stream| stream), None);
    for path in (0..300).flat_map(|number| [number; 2]) {
        Node::get(node.listen, &format!("/{path}"));
    }
    assert!(!metrics(&node).contains("weir_bans_dropped_total 0\n"));
    assert_has(&Node::get(node.admin, "/v1/status"), &["\"bans-dropped\""]);
}

#[test]
fn a_full_table_is_reported_with_its_largest_rule_and_still_admits_new_clients() {
    let rules = "{name: pages, by: path, windows: 2/year}, {name: total, by: all, windows: 9999/year}";
    let node = start_with(rules, "limits: {max_keys: 1024}", upstream(|stream| stream), None);
    for number in 0..1100 {
        assert_has(&Node::get(node.listen, &format!("/{number}")), &["HTTP/1.1 200"]);
    }
    let evicted = "weir_capacity_losses_total{cause=\"counter_evicted\"} 77\n";
    assert_has(&metrics(&node), &[evicted, "weir_keys_max 1024\n"]);
    let finding = ["\"table-full\"", "rule pages has the most counters"];
    assert_has(&Node::get(node.admin, "/v1/status"), &finding);
}

#[test]
fn the_table_fits_the_memory_budget_unless_its_size_is_set() {
    for (limits, size, is_reported) in [("{}", 262_144, false), ("{max_keys: 1000000}", 1_000_000, true)] {
        let sections = format!("limits: {limits}\nproxy: {{memory_bytes_max: {}}}", 256 << 20);
        let rules = "{name: r, by: all, windows: 1/year}";
        let node = start_with(rules, &sections, upstream(|stream| stream), None);
        assert_has(&metrics(&node), &[&format!("weir_keys_max {size}\n")]);
        let findings = Node::get(node.admin, "/v1/status");
        assert_eq!(findings.contains("table-exceeds-memory"), is_reported);
    }
}

#[test]
fn bucket_levels_that_find_no_room_are_reported() {
    let rules = "{name: r, by: path, rate: 1/hour, burst: 2}";
    let node = start_with(rules, "limits: {max_keys: 1024}", upstream(|stream| stream), None);
    let request_paths = |numbers: std::ops::Range<u32>| {
        for number in numbers {
            Node::get(node.listen, &format!("/{number}"));
        }
    };
    request_paths(0..100);
    assert_has(&metrics(&node), &["weir_bucket_levels_dropped_total 0\n"]);
    assert!(!Node::get(node.admin, "/v1/status").contains("buckets-dropped"));
    request_paths(100..1200);
    assert!(!metrics(&node).contains("weir_bucket_levels_dropped_total 0\n"));
    assert_has(&Node::get(node.admin, "/v1/status"), &["\"buckets-dropped\""]);
}

#[test]
fn connections_that_are_closed_for_memory_are_reported() {
    let budget = "proxy: {workers: 1, memory_bytes_max: 16777216}";
    let node = start_with(
        "{name: r, by: all, windows: 1/year}",
        budget,
        upstream(|stream| stream),
        None,
    );
    let findings = || Node::get(node.admin, "/v1/status");
    assert!(!findings().contains("memory-pressure"));
    // Incomplete request heads stay in memory. The node may close a connection during the write.
    let head = format!("GET / HTTP/1.1\r\nHost: a\r\nX-Padding: {}", "a".repeat(30_000));
    let connect = |_| {
        let mut stream = TcpStream::connect(node.listen).unwrap();
        let _ = stream.write_all(head.as_bytes());
        stream
    };
    let _open: Vec<_> = (0..600).map(connect).collect();
    wait_for(findings, &["\"memory-pressure\""]);
}

#[test]
fn a_full_listener_is_reported_and_the_node_stays_ready() {
    let sections = "proxy: {workers: 2, connections_max: 1}";
    let node = start_with("", sections, upstream(|stream| stream), None);
    let findings = || Node::get(node.admin, "/v1/status");
    let _first = TcpStream::connect(node.listen).unwrap();
    assert!(!findings().contains("connections-full"));
    let _second = TcpStream::connect(node.listen).unwrap();
    wait_for(findings, &["\"connections-full\"", "proxy.connections_max"]);
    node.becomes_ready();
}

#[test]
fn a_ranking_of_thousands_of_buckets_counts_all_and_finds_the_emptiest() {
    let rules = "{name: r, by: path, rate: 1/hour, burst: 5}";
    let routes = "routes: [{name: all, respond: {body: ok}}]";
    let node = start_with(rules, routes, upstream(|stream| stream), None);
    for number in (0..2500).chain([77, 77]) {
        Node::get(node.listen, &format!("/{number}"));
    }
    let ranking = Node::get(node.admin, "/v1/limits?limit=1&sort=share");
    let ranking: Value = serde_json::from_str(ranking.split_once("\r\n\r\n").unwrap().1).unwrap();
    assert_eq!(ranking["live_keys"], 2500);
    assert_eq!(ranking["limits"][0]["total"], 3);
}

#[test]
fn a_dry_run_counts_shadowed_demand_and_says_what_it_cannot_know() {
    let rules = "{name: trial, windows: 2/year, shadow: true}, \
                 {name: slide, windows: 100/year, algorithm: sliding}";
    let routes = "routes: [{name: all, respond: {body: ok}}]";
    let node = start_with(rules, routes, ([127, 0, 0, 1], 1).into(), None);
    let dry_run = |rule, limit| limits(&node, &["set", rule, limit, "--dry-run"]);
    assert_has(&dry_run("trial", "5/year"), &["\n5/year 0 unknown unknown "]);
    assert_eq!([(); 6].map(|()| status(&node)), ["200"; 6]);
    assert_has(&dry_run("trial", "5/year"), &["\n5/year 1 1 1 peaks since "]);
    assert_has(&dry_run("trial", "6/year"), &["\n6/year 1 1 0 "]);
    assert_has(&dry_run("slide", "11/year"), &["\n11/year 1 0 unknown "]);
    assert_has(&dry_run("slide", "12/year"), &["\n12/year 1 0 0 "]);
    let denial = " 127.0.0.1 - trial 2/year limit 4 (shadow)\n";
    for (command, expected) in [
        ("peaks trial", "\n127.0.0.1 6 300 % "),
        ("denials", denial),
        ("show 127.0.0.1", denial),
        ("denials 127.0.0.2", "No denials are recorded since "),
        ("denials --rule slide", "No denials are recorded since "),
        ("denials --request x", "No denial of this request"),
        ("denials --rule tria", "rule `tria` not found"),
        ("peaks trial --since 25h", "from 1s to 24h"),
    ] {
        assert_has(&limits(&node, &Vec::from_iter(command.split(' '))), &[expected]);
    }
}

#[test]
fn commands_accept_the_hash_that_denials_prints_for_a_secret() {
    let rules = "{name: r, by: 'query:token', windows: 1/year}";
    let routes = "routes: [{name: all, respond: {body: ok}}]";
    let node = start_with(rules, routes, ([127, 0, 0, 1], 1).into(), None);
    let send = || Node::get(node.listen, "/?token=hidden")[9..12].to_owned();
    assert_eq!([send(), send()], ["200", "429"]);
    let denials = limits(&node, &["denials", "hidden"]);
    let hash = denials.split(' ').find(|word| word.starts_with("key:")).unwrap();
    assert_eq!(limits(&node, &["denials", hash]), denials);
    assert_has(&limits(&node, &["reset", "r", hash]), &["r: reset"]);
    assert_eq!(send(), "200");
}
