//! Tests `weir sim` as a process.

use std::process::{Command, Output};

use serde_json::Value;

fn sim(flags: &str) -> Output {
    Command::new(env!("CARGO_BIN_EXE_weir"))
        .arg("sim")
        // An underscore stands for a space within a value.
        .args(flags.split_whitespace().map(|word| word.replace('_', " ")))
        .env_clear()
        .output()
        .expect("the binary was built with this test")
}

fn report(flags: &str) -> Value {
    let output = sim(flags);
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).expect("one JSON document")
}

const SMALL: &str = "--nodes 4 --limit 100/10s --rate 500 --duration 2s --delay 2ms --loss 1% --json";

#[test]
fn local_mode_admits_the_limit_on_every_node_and_gossip_once() {
    let local = report(&format!("{SMALL} --pattern one --mode local"));
    assert_eq!(local["admitted"], 400, "four nodes with a limit of 100: {local}");
    assert_eq!(local["ratio"], 4.0);
    assert!(local["convergence_ms"].is_null(), "{local}");

    let gossip = report(&format!("{SMALL} --pattern one --mode gossip"));
    assert_eq!((&gossip["nodes"], &gossip["limit"]), (&4.into(), &100.into()));
    assert_eq!(gossip["pattern"], "one");
    let ratio = gossip["ratio"].as_f64().unwrap();
    assert!((1.0..1.1).contains(&ratio), "{gossip}");
    let [p50, p99] = ["p50", "p99"].map(|name| gossip["convergence_ms"][name].as_f64().unwrap());
    assert!(p50 >= 2.0 && p99 >= p50, "faster than the network: {gossip}");
    assert!(
        gossip["bytes_per_node_per_second"].as_f64().unwrap() > 0.0,
        "{gossip}"
    );
}

#[test]
fn network_flags_without_a_network_cause_a_warning() {
    for (flags, warns) in [
        ("--mode local --loss 1%", true),
        ("--nodes 1 --delay 5ms", true),
        ("--mode local", false),
        ("--delay 5ms", false),
    ] {
        let output = sim(&format!("--rate 10 --duration 100ms {flags}"));
        assert!(output.status.success(), "{output:?}");
        assert_eq!(
            String::from_utf8_lossy(&output.stderr).contains("no effect"),
            warns,
            "{flags}"
        );
    }
}

#[test]
fn bounded_mode_admits_the_limit_exactly_and_says_who_waited() {
    for pattern in ["one", "even", "zipf", "burst"] {
        let flags = format!("{SMALL} --pattern {pattern} --mode bounded --clients 1");
        let bounded = report(&flags);
        assert_eq!(bounded["admitted"], 100, "{bounded}");
        assert_eq!(
            (&bounded["ratio"], &bounded["worst_ratio"]),
            (&1.0.into(), &1.0.into())
        );
        let waits = &bounded["waits"];
        assert!(waits["admitted_share"].as_f64().unwrap() < 0.2, "{bounded}");
        assert!(waits["denied"].is_u64() && bounded["datagrams_per_request"].as_f64().unwrap() > 0.0);
        assert_eq!(bounded, report(&flags), "a seed repeats a run");
    }
    let output = sim("--mode bounded --nodes 257");
    let error = String::from_utf8(output.stderr).unwrap();
    assert!(error.contains("--nodes 257") && error.contains("256"), "{error}");
    assert!(report(&format!("{SMALL} --mode local"))["waits"].is_null());
}

#[test]
fn a_burst_in_gossip_mode_is_simulated_with_burst_protection() {
    let burst =
        report("--nodes 5 --limit 100/10s --pattern burst --clients 1 --rate 4000 --duration 1s --json");
    assert_eq!(burst["admitted"], 100, "{burst}");
    assert!(burst["waits"]["denied"].as_u64().unwrap() > 0, "{burst}");
}

#[test]
fn a_bucket_is_judged_against_a_central_one_for_each_client() {
    let flags = "--limit 20/second_burst_50 --clients 4 --rate 800 --duration 3s --json";
    let gossip = report(flags);
    assert_eq!((&gossip["limit"], &gossip["burst"]), (&20.into(), &50.into()));
    // Each client gets the burst and three seconds of the rate.
    assert!(
        (428..=440).contains(&gossip["admitted"].as_u64().unwrap()),
        "{gossip}"
    );
    for name in ["ratio", "worst_ratio"] {
        assert!(
            (0.98..=1.02).contains(&gossip[name].as_f64().unwrap()),
            "{gossip}"
        );
    }
    let local = report(&format!("{flags} --mode local"));
    assert!(
        (2.9..=3.05).contains(&local["ratio"].as_f64().unwrap()),
        "{local}"
    );
}

#[test]
fn a_concurrency_limit_is_judged_by_the_peak_of_each_client_at_the_upstream() {
    let flags = "--limit 10_concurrent --clients 4 --rate 800 --duration 3s --json";
    let gossip = report(flags);
    assert_eq!(gossip["upstream_peak"], 10, "{gossip}");
    assert!(
        (0.97..=1.02).contains(&gossip["ratio"].as_f64().unwrap()),
        "{gossip}"
    );
    assert_eq!(report(&format!("{flags} --mode local"))["upstream_peak"], 30);
    let fast = report(&format!("{flags} --upstream-delay 1ms"));
    assert_eq!(fast["admitted"], fast["offered"], "{fast}");
}

#[test]
fn a_seed_repeats_a_run_and_another_seed_does_not() {
    for pattern in ["even", "zipf", "one", "burst"] {
        let flags = format!("{SMALL} --pattern {pattern} --seed");
        let [first, again, other] = [7, 7, 8].map(|seed| report(&format!("{flags} {seed}")));
        assert_eq!(first, again);
        assert_ne!(first["offered"], other["offered"]);
    }
}

#[test]
fn zipf_gives_its_first_client_more_than_even_does() {
    // With `even`, each of the 50 clients sends 20 requests against a limit of 100. With `zipf`, the first client sends more
    // than 200.
    let [even, zipf] =
        ["even", "zipf"].map(|pattern| report(&format!("{SMALL} --clients 50 --pattern {pattern}")));
    assert_eq!(even["admitted"], even["offered"], "{even}");
    assert!(
        zipf["admitted"].as_u64() < zipf["offered"].as_u64(),
        "nobody reached the limit: {zipf}"
    );
}

#[test]
fn the_table_is_for_people() {
    let output = sim("--nodes 2 --limit 10/second --rate 50");
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(text.contains("bytes per node per second"), "{text}");
    assert!(serde_json::from_str::<Value>(&text).is_err());
}

#[test]
fn a_bad_value_is_refused_with_the_flag_and_the_remedy() {
    for (flags, flag, remedy) in [
        ("--nodes 0", "--nodes", "1..=1000"),
        ("--nodes 1001", "--nodes", "1..=1000"),
        ("--limit 5", "--limit", "5/minute"),
        ("--limit queue_5_for_1s", "--limit", "not a limit by itself"),
        (
            "--limit ban_1m_after_5/second",
            "--limit",
            "not a limit by itself",
        ),
        (
            "--limit 5/second_burst_9 --mode bounded",
            "--mode gossip",
            "cannot refill",
        ),
        (
            "--limit 5_concurrent --mode bounded",
            "--mode gossip",
            "silent node",
        ),
        ("--upstream-delay 1s", "--upstream-delay", "20 concurrent"),
        (
            "--limit 5_concurrent --upstream-delay 0s",
            "--upstream-delay",
            "1ms to 2s",
        ),
        ("--rate 0", "--rate", "1..="),
        ("--pattern fair", "--pattern", "`zipf`"),
        ("--clients 0", "--clients", "1..="),
        ("--delay soon", "--delay", "20ms"),
        ("--delay 11s", "--delay", "10s"),
        ("--loss 100%", "--loss", "less than 1"),
        ("--loss -1", "--loss", "--help"),
        ("--loss NaN", "--loss", "less than 1"),
        ("--mode redis", "--mode", "`gossip`"),
        ("--duration 2h", "--duration", "1h"),
        ("--rate 1000000", "--rate", "set --duration to at most 5s"),
        ("--nodes 1000 --clients 61", "--clients", "at most 30"),
        ("--pattern one --clients 2", "--clients", "omit --clients"),
    ] {
        let output = sim(flags);
        assert!(!output.status.success(), "{flags} was accepted");
        let error = String::from_utf8(output.stderr).unwrap();
        let named = error.contains(flag) || flags == "--loss -1";
        assert!(named && error.contains(remedy), "{flags}: {error}");
    }
}
