//! The result: a Markdown table, and the same as JSON.

use serde_json::json;

use crate::measure::RoundMeasurements;

/// The results of all rounds of one rate limiter.
pub(crate) struct ModeResults {
    mode: String,
    node_count: usize,
    /// Messages a second while idle.
    idle_messages_per_second: f64,
    rounds: Vec<RoundMeasurements>,
}

/// The final report of the benchmark.
pub(crate) struct Report<'a> {
    hit_limit: u64,
    round_count: usize,
    load_average: &'a str,
    mode_results: &'a [ModeResults],
}

impl ModeResults {
    pub(crate) fn new(mode: &str, nodes: usize, idle: f64) -> Self {
        Self {
            mode: mode.to_owned(),
            node_count: nodes,
            idle_messages_per_second: idle,
            rounds: Vec::new(),
        }
    }

    pub(crate) fn add(&mut self, round: RoundMeasurements) {
        self.rounds.push(round);
    }

    fn sorted_round_values(&self, figure: impl Fn(&RoundMeasurements) -> f64) -> Vec<f64> {
        let mut all: Vec<f64> = self.rounds.iter().map(figure).collect();
        all.sort_by(f64::total_cmp);
        all
    }

    fn median(&self, figure: impl Fn(&RoundMeasurements) -> f64) -> f64 {
        let all = self.sorted_round_values(figure);
        all.get(all.len() / 2).copied().unwrap_or_default()
    }

    fn worst(&self, figure: impl Fn(&RoundMeasurements) -> f64) -> f64 {
        self.sorted_round_values(figure)
            .last()
            .copied()
            .unwrap_or_default()
    }
}

impl<'a> Report<'a> {
    pub(crate) fn new(limit: u64, rounds: usize, load: &'a str, figures: &'a [ModeResults]) -> Self {
        Self {
            hit_limit: limit,
            round_count: rounds,
            load_average: load,
            mode_results: figures,
        }
    }

    pub(crate) fn print(&self) {
        println!();
        println!(
            "| nodes | mode | admitted / L, steady | admitted / L, burst | worst of any round | added p50 | added p99 \
             | messages / request | idle messages / s | added CPU / request |"
        );
        println!("|---|---|---|---|---|---|---|---|---|---|");
        for figures in self.mode_results {
            let worst = figures.worst(|round| {
                round
                    .steady_admitted_to_limit_ratio
                    .max(round.burst_admitted_to_limit_ratio)
            });
            println!(
                "| {} | `{}` | {:.4} | {:.4} | {worst:.4} | {:+.3} ms | {:+.3} ms | {:.3} | {:.0} | {:+.1} µs |",
                figures.node_count,
                figures.mode,
                figures.median(|round| round.steady_admitted_to_limit_ratio),
                figures.median(|round| round.burst_admitted_to_limit_ratio),
                figures.median(|round| round.added_latency_p50_ms),
                figures.median(|round| round.added_latency_p99_ms),
                figures.median(|round| round.messages_per_request),
                figures.idle_messages_per_second,
                figures.median(|round| round.added_cpu_micros_per_request),
            );
        }
        println!("\n{}", self.to_json());
    }

    fn to_json(&self) -> serde_json::Value {
        let modes: Vec<_> = self.mode_results.iter().map(ModeResults::to_json).collect();
        json!({
            "benchmark": "modes", "limit": self.hit_limit, "rounds": self.round_count,
            "load_at_start": self.load_average, "modes": modes,
        })
    }
}

impl ModeResults {
    fn to_json(&self) -> serde_json::Value {
        let rounds: Vec<_> = self
            .rounds
            .iter()
            .map(|round| {
                json!({
                    "steady": round.steady_admitted_to_limit_ratio, "burst": round.burst_admitted_to_limit_ratio,
                    "added_p50_ms": round.added_latency_p50_ms, "added_p99_ms": round.added_latency_p99_ms,
                    "messages_per_request": round.messages_per_request, "added_cpu_us": round.added_cpu_micros_per_request,
                })
            })
            .collect();
        json!({ "mode": self.mode, "nodes": self.node_count, "idle_messages_per_second": self.idle_messages_per_second, "rounds": rounds })
    }
}
