//! Compares Weir's sync modes with a per-request Redis counter, each enforcing one limit over several nodes.
//! `scripts/bench-modes` builds the required binaries and runs this benchmark.
//!
//! Every limiter serves the same client and the same kind of upstream, with one worker thread per node. Rounds alternate
//! between the limiters, and each result is the median over the rounds. The output ends with a Markdown table and one line of
//! JSON.

#![expect(clippy::disallowed_methods, reason = "a benchmark measures with real clocks")]

mod contestant;
mod measure;
mod peer;
mod redis_server;
mod report;

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};

use contestant::BenchmarkedLimiter;
use report::{ModeResults, Report};

/// The length of the rate limit window on every node.
const WINDOW: Duration = Duration::from_secs(10);

const USAGE: &str = "usage: scripts/bench-modes [--nodes 3,10,20] [--rounds N] [--limit L] [--modes local,gossip,bounded,redis]";

/// The benchmark settings from the command line.
struct BenchmarkPlan {
    cluster_sizes: Vec<usize>,
    round_count: usize,
    hit_limit: u64,
    modes: Vec<String>,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    // Cargo adds `--bench` to the arguments.
    let args = std::env::args().skip(1).filter(|arg| arg != "--bench");
    let args: Vec<String> = args.collect();
    let plan = BenchmarkPlan::parse(&args)?;
    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    println!(
        "{} hits in each {WINDOW:?}, {} rounds, load {}",
        plan.hit_limit,
        plan.round_count,
        load.trim()
    );
    let mut figures = Vec::new();
    for nodes in &plan.cluster_sizes {
        figures.extend(measure_all_modes(&plan, *nodes).await?);
    }
    Report::new(plan.hit_limit, plan.round_count, load.trim(), &figures).print();
    Ok(())
}

/// Measures every mode on this many nodes.
async fn measure_all_modes(plan: &BenchmarkPlan, nodes: usize) -> anyhow::Result<Vec<ModeResults>> {
    let mut contestants = Vec::new();
    for mode in &plan.modes {
        contestants.push(BenchmarkedLimiter::start(mode, nodes, plan.hit_limit, WINDOW).await?);
    }
    let mut figures = Vec::new();
    for (mode, contestant) in plan.modes.iter().zip(&contestants) {
        figures.push(ModeResults::new(
            mode,
            nodes,
            measure::idle_messages_per_second(contestant).await?,
        ));
    }
    for round in 0..plan.round_count {
        for turn in 0..contestants.len() {
            let index = (turn + round) % contestants.len();
            let seen = measure::measure_round(&contestants[index], round, plan.hit_limit, WINDOW).await?;
            println!(
                "  {nodes} nodes, round {}, {}: {seen}",
                round + 1,
                plan.modes[index]
            );
            figures[index].add(seen);
        }
    }
    Ok(figures)
}

impl BenchmarkPlan {
    fn parse(args: &[String]) -> anyhow::Result<Self> {
        let mut plan = Self {
            cluster_sizes: vec![3, 10, 20],
            round_count: 3,
            hit_limit: 1_000,
            modes: contestant::MODES.map(str::to_owned).to_vec(),
        };
        let mut args = args.iter();
        while let Some(name) = args.next() {
            let value = args.next().context(USAGE)?;
            match name.as_str() {
                "--nodes" => {
                    plan.cluster_sizes = value
                        .split(',')
                        .map(str::parse)
                        .collect::<Result<_, _>>()
                        .context(USAGE)?;
                }
                "--rounds" => plan.round_count = value.parse().context(USAGE)?,
                "--limit" => plan.hit_limit = value.parse().context(USAGE)?,
                "--modes" => plan.modes = value.split(',').map(str::to_owned).collect(),
                _ => bail!(USAGE),
            }
        }
        ensure!(
            plan.round_count > 0 && plan.hit_limit > 0 && !plan.cluster_sizes.contains(&0),
            USAGE
        );
        Ok(plan)
    }
}
