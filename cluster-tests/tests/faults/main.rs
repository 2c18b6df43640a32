//! Runs real nodes under random faults, and tests that the oracle detects a violated guarantee.
//!
//! Use `scripts/faults` to start a run of any length manually.

#![expect(clippy::disallowed_methods, reason = "it runs real processes for some time")]

mod oracle;

use std::env;
use std::io::Write as _;
use std::str::FromStr;
use std::time::{Duration, Instant};

use cluster_tests::faults::run::NODE_COUNT;
use cluster_tests::faults::{FaultKind, FaultPlan, FaultRun, Round};

/// The seed of the merge check. `scripts/faults` draws another for each run.
const DEFAULT_SEED: u64 = 0;

/// The default length of a run, slightly longer than is needed to inject every kind of fault.
const DEFAULT_RUN_MINUTES: f64 = 2.0;

/// The marker before the results table in the `README.md` of this directory.
const TABLE_START_MARKER: &str = "<!-- faults -->";
const TABLE_END_MARKER: &str = "<!-- end -->";

/// Parses an environment variable that `scripts/faults` sets. Returns `None` if it is not set.
fn parse_env_var<T: FromStr>(name: &str) -> Option<T> {
    let value = env::var(name).ok()?;
    let parsed = value.parse();
    Some(parsed.unwrap_or_else(|_| panic!("{name}={value} is no such value")))
}

/// Prints `text` to stderr immediately, bypassing the output capture of the test harness.
fn print_uncaptured(text: &str) {
    let _ = writeln!(std::io::stderr(), "{text}");
}

/// Replaces the text between the table markers in the file `page` with `table`.
fn replace_table_in_docs(page: &str, table: &str) {
    let text = std::fs::read_to_string(page).expect("the page can be read");
    let (before, rest) = text
        .split_once(TABLE_START_MARKER)
        .expect("the page has a place for the table");
    let (_, after) = rest
        .split_once(TABLE_END_MARKER)
        .expect("the place for the table ends");
    let text = format!("{before}{TABLE_START_MARKER}\n{table}{TABLE_END_MARKER}{after}");
    std::fs::write(page, text).expect("the page can be written");
}

#[tokio::test]
async fn no_random_fault_breaks_a_promise() {
    cluster_tests::require!(Namespaces, FakeTime);
    let seed: u64 = parse_env_var("WEIR_FAULTS_SEED").unwrap_or(DEFAULT_SEED);
    let time =
        Duration::from_secs_f64(60.0 * parse_env_var("WEIR_FAULTS_MINUTES").unwrap_or(DEFAULT_RUN_MINUTES));
    let written = parse_env_var::<String>("WEIR_FAULTS_PLAN").map(|file| {
        let plan = std::fs::read_to_string(&file).unwrap_or_else(|error| panic!("{file}: {error}"));
        let rounds = plan
            .lines()
            .map(|line| line.parse::<Round>().expect("a line of a plan"));
        rounds.collect::<Vec<_>>()
    });
    print_uncaptured(&format!("random faults: again by scripts/faults --seed {seed}"));

    let began = Instant::now();
    let mut run = FaultRun::start(seed).await;
    let is_whole = written.is_none();
    let mut dealt = Vec::new();
    let mut plan: Box<dyn Iterator<Item = Round>> = match written {
        Some(rounds) => Box::new(rounds.into_iter()),
        None => Box::new(FaultPlan::new(seed, NODE_COUNT)),
    };
    let is_dealt = |dealt: &[FaultKind]| FaultKind::ALL.iter().all(|kind| dealt.contains(kind));
    while !is_whole || began.elapsed() < time || !is_dealt(&dealt) {
        let Some(round) = plan.next() else { break };
        dealt.extend(round.faults.iter().map(|one| one.fault.kind));
        run.run_round(&round).await;
    }
    let report = run.finish().await;

    let (rounds, took) = (report.round_count, began.elapsed());
    print_uncaptured(&format!("{rounds} rounds in {took:.0?}\n\n{report}"));
    if let Some(([memory, files], [memory_last, files_last])) = report
        .memory_kb_and_open_files
        .first()
        .zip(report.memory_kb_and_open_files.last())
    {
        print_uncaptured(&format!(
            "The first node had {memory} kB of memory and {files} open files after the first round, and {memory_last} kB and \
             {files_last} after the last"
        ));
    }
    if let Some(page) = parse_env_var::<String>("WEIR_FAULTS_PAGE") {
        let (minutes, found) = (took.as_secs().div_ceil(60), report.violations.len());
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let run = format!(
            "{rounds} rounds in {minutes} minutes on {processors} CPUs, seed {seed}; violations: {found}."
        );
        replace_table_in_docs(&page, &format!("{run}\n\n{report}"));
    }
    for kind in dealt {
        let happened = report.confirmed_fault_counts.get(&kind).copied().unwrap_or(0);
        assert!(
            happened > 0,
            "no `{}` ever happened: {:?}",
            kind.name(),
            report.confirmed_fault_counts
        );
    }
    assert!(
        report.violations.is_empty(),
        "seed {seed}, logs in {:?}:\n{}",
        report.log_directory,
        report.violations.join("\n")
    );
}

#[tokio::test]
async fn the_judge_sees_nodes_that_count_apart() {
    cluster_tests::require!(Namespaces, FakeTime);
    let apart = |yaml: String| {
        yaml.replace("name: gossip, mode: gossip", "name: gossip, mode: local")
            .replace("route: bucket,", "route: bucket, mode: local,")
    };
    let mut run = FaultRun::start_with_config_edit(0, apart).await;
    run.run_round(&Round::default()).await;
    let report = run.finish().await;
    for over in ["over: gossip", "over: bucket"] {
        let is_found = report.violations.iter().any(|found| found.contains(over));
        assert!(is_found, "{over}: {report}\n{:?}", report.violations);
    }
    assert!(
        !report
            .violations
            .iter()
            .any(|found| found.contains("over: bounded")),
        "{:?}",
        report.violations
    );
}

#[test]
fn a_plan_follows_from_its_seed_and_can_be_read_again() {
    let rounds = |seed| FaultPlan::new(seed, NODE_COUNT).take(50).collect::<Vec<_>>();
    assert_eq!(rounds(7), rounds(7));
    assert_ne!(rounds(7), rounds(8));
    for round in rounds(7) {
        assert_eq!(round.to_string().parse(), Ok(round));
    }
}
