//! The flags of `weir echo`, `weir demo`, `weir sim` and `weir reference`, and the value parsers that all experiments share.

use std::net::SocketAddr;
use std::time::Duration;

use clap::Args;
use weir_core::{SyncMode, WindowLimit};
use weir_sim::TrafficPattern;

pub use crate::compare::CompareArgs;

/// Flags of `weir echo`.
#[derive(Clone, Debug, Args)]
pub struct EchoArgs {
    /// Address to listen on.
    #[arg(long, value_name = "ADDR:PORT", default_value = "127.0.0.1:9000")]
    pub listen: SocketAddr,
    /// Delay before each response, such as `20ms` [default: none].
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    pub delay: Option<Duration>,
}

/// Flags of `weir demo`.
#[derive(Clone, Debug, Args)]
pub struct DemoArgs {
    /// Number of nodes to start as separate processes, 1 to 50. The partition needs at least two.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=50))]
    pub nodes: u16,
    /// Rate limit for the requests that are sent one by one. The burst and the partition have their own.
    #[arg(long, value_name = "HITS/PERIOD", default_value = "5/minute")]
    pub limit: WindowLimit,
    /// Print the result as one JSON object instead of text.
    #[arg(long)]
    pub json: bool,
}

/// Flags of `weir sim`.
#[derive(Clone, Debug, Args)]
pub struct SimArgs {
    /// Number of nodes, 1 to 1000.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub nodes: u16,
    /// Limit per client: a window such as `1000/minute`, a token bucket such as `10/second burst 50`, or a
    /// concurrency limit such as `20 concurrent`.
    #[arg(long, value_name = "LIMIT", default_value = "1000/minute")]
    pub limit: WindowLimit,
    /// Response time of the upstream for a concurrency limit, 1ms to 2s [default: 500ms].
    #[arg(long, value_name = "DURATION", value_parser = parse_upstream_delay, help_heading = "Traffic")]
    pub upstream_delay: Option<Duration>,
    /// Total requests per second across all clients and nodes, 1 to 1000000.
    #[arg(long, value_name = "N", default_value_t = 2000, value_parser = clap::value_parser!(u32).range(1..=1_000_000), help_heading = "Traffic")]
    pub rate: u32,
    /// Traffic pattern: `even` (all clients at the same rate), `zipf` (client n at 1/n of the first client's
    /// rate), `one` (a single client) or `burst` (like `even`, but each second's requests arrive within 10
    /// ms). Each request goes to a random node.
    #[arg(
        long,
        value_name = "PATTERN",
        default_value = "even",
        help_heading = "Traffic"
    )]
    pub pattern: TrafficPattern,
    /// Number of clients [default: 1 with `one`, otherwise 100, or fewer if memory requires it].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000), help_heading = "Traffic")]
    pub clients: Option<u32>,
    /// One-way network delay between nodes, at most 10s. Random jitter averaging 10% of it is added.
    #[arg(long, value_name = "DURATION", default_value = "1ms", value_parser = parse_sim_delay, help_heading = "Network")]
    pub delay: Duration,
    /// Packet loss between nodes, such as `1%` or `0.01`.
    #[arg(long, value_name = "FRACTION", default_value = "0%", value_parser = parse_fraction, help_heading = "Network")]
    pub loss: f64,
    /// Sync mode: `local`, `gossip` or `bounded`. In bounded mode, requests wait a few round trips for allowance.
    #[arg(long, value_name = "MODE", default_value = "gossip")]
    pub mode: SyncMode,
    /// Duration of the traffic from the start of a window, at most 1h [default: one window, at most 1m; 10s for
    /// a token bucket or concurrency limit].
    #[arg(long, value_name = "DURATION", value_parser = parse_sim_duration, help_heading = "Traffic")]
    pub duration: Option<Duration>,
    /// Random seed. The same seed produces the same result.
    #[arg(long, value_name = "N", default_value_t = 0, help_heading = "Traffic")]
    pub seed: u64,
    /// Print the result as one JSON object.
    #[arg(long)]
    pub json: bool,
}

pub(crate) fn parse_upstream_delay(text: &str) -> Result<Duration, String> {
    // The upper bound keeps a response within the HTTP client's timeout, even after the longest wait for a lease.
    parse_duration_in_range(text, Duration::from_millis(1), Duration::from_secs(2))
}

fn parse_sim_delay(text: &str) -> Result<Duration, String> {
    parse_duration_in_range(text, Duration::ZERO, Duration::from_secs(10))
}

fn parse_sim_duration(text: &str) -> Result<Duration, String> {
    parse_duration_in_range(text, Duration::from_millis(100), Duration::from_secs(3_600))
}

pub(crate) fn parse_duration_in_range(text: &str, min: Duration, max: Duration) -> Result<Duration, String> {
    let duration = humantime::parse_duration(text)
        .map_err(|error| format!("{error}: expected a duration such as `20ms`"))?;
    if (min..=max).contains(&duration) {
        return Ok(duration);
    }
    let [min, max] = [min, max].map(humantime::format_duration);
    Err(format!("expected a duration from {min} to {max}"))
}

fn parse_fraction(text: &str) -> Result<f64, String> {
    let number = |text: &str| text.trim().parse::<f64>().ok();
    let fraction = match text.strip_suffix('%') {
        Some(percent) => number(percent).map(|percent| percent / 100.0),
        None => number(text),
    };
    fraction
        .filter(|fraction| (0.0..1.0).contains(fraction))
        .ok_or_else(|| "expected a fraction of at least 0 and less than 1, such as `0.01` or `1%`".to_owned())
}

/// Arguments of `weir reference`.
#[derive(Clone, Debug, Args)]
pub struct ReferenceGatewayArgs {
    /// Upstream address.
    #[arg(long, value_name = "HOST:PORT")]
    pub upstream: String,
    /// Redis server that stores the counters. Without it, requests are not rate limited.
    #[arg(long, value_name = "HOST:PORT", requires = "limit")]
    pub redis: Option<String>,
    /// Rate limit per client.
    #[arg(long, value_name = "HITS/PERIOD", requires = "redis")]
    pub limit: Option<WindowLimit>,
}

/// Formats `duration` as one word of a command line, such as `1m30s`.
pub(crate) fn format_duration_argument(duration: Duration) -> String {
    humantime::format_duration(duration).to_string().replace(' ', "")
}
