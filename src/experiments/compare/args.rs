//! The flags of `weir compare`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use weir_core::{CountBy, LimitKind, Period, WindowLimit};
use weir_sim::exact::UPSTREAM_DELAY;

use crate::compare::{ComparedMode, Fault, Pattern};

/// Flags of `weir compare`.
#[derive(Clone, Debug, Args)]
pub struct CompareArgs {
    /// Number of nodes to start as separate processes, 1 to 20.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=20))]
    pub nodes: u16,
    /// Limit per client: a window such as `100/10s`, a token bucket such as `10/second burst 50`, or a
    /// concurrency limit such as `20 concurrent`. With --target, it must match the limit configured in that
    /// cluster.
    #[arg(long, value_name = "LIMIT", default_value = "100/10s")]
    pub limit: WindowLimit,
    /// Response time of the upstream for a concurrency limit, 1ms to 2s [default: 500ms].
    #[arg(long, value_name = "DURATION", value_parser = crate::args::parse_upstream_delay, help_heading = "Traffic")]
    pub upstream_delay: Option<Duration>,
    /// Key that the limit counts by: ip, header:NAME, cookie:NAME, query:NAME, path, method, route, upstream,
    /// consumer, credential, claim:NAME or all. Combine keys with `+`.
    #[arg(long, value_name = "KEY", default_value = "header:x-client")]
    pub limit_by: CountBy,
    /// Total requests per second, 1 to 20000. Requests are sent on schedule without waiting for earlier
    /// responses (open loop).
    #[arg(long, value_name = "N", default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..=20_000), help_heading = "Traffic")]
    pub rate: u32,
    /// Duration of the traffic per mode, 1s to 10m. Traffic starts at a window boundary. A partial window is
    /// excluded from the results unless it is the only one.
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse_run_duration, help_heading = "Traffic")]
    pub duration: Duration,
    /// Distribution of requests across nodes: `even` (round-robin), `one` (first node only), `zipf` (node n
    /// gets 1/n of the first node's traffic) or `burst` (round-robin, all at the start of each window).
    #[arg(
        long,
        value_name = "PATTERN",
        default_value = "even",
        help_heading = "Traffic"
    )]
    pub pattern: Pattern,
    /// Number of clients. Each has a separate limit, keyed by IP address, header, cookie, query parameter or
    /// path.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=10_000), help_heading = "Traffic")]
    pub clients: u32,
    /// Modes to compare, in order: `local`, `gossip`, `bounded`, `eventual` (gossip without burst protection) or
    /// `redis` (requires --redis). The default omits `bounded` for a token bucket or concurrency limit.
    #[arg(
        long,
        value_name = "MODE",
        value_delimiter = ',',
        default_value = "local,gossip,bounded"
    )]
    pub modes: Vec<ComparedMode>,
    /// Redis server for the `redis` mode, a reference gateway that increments a Redis counter per request.
    #[arg(long, value_name = "HOST:PORT")]
    pub redis: Option<String>,
    /// Fault to inject in every mode; can be repeated. `partition:0s..4s` splits the cluster in half from 0s
    /// to 4s, `kill:1@200ms` kills the first node at 200ms, and `loss:10%` drops 10% of the datagrams between
    /// nodes.
    #[arg(long = "fault", value_name = "FAULT", value_delimiter = ',')]
    pub faults: Vec<Fault>,
    /// Measure a running cluster instead of starting one. Repeat with `http://HOST:PORT` for each node.
    #[arg(long = "target", value_name = "URL", value_delimiter = ',', conflicts_with_all = ["faults", "redis", "nodes"], help_heading = "Running cluster")]
    pub targets: Vec<String>,
    /// Admin address of a --target node. If set, the cluster is switched to each of --modes and then
    /// restored. Otherwise it is measured once in its current mode.
    #[arg(
        long,
        value_name = "ADDR:PORT",
        requires = "targets",
        help_heading = "Running cluster"
    )]
    pub admin: Option<String>,
    /// Bearer token for the admin API [env: WEIR_ADMIN_TOKEN].
    // The variable is read by `token`: it is there for other commands, too, and as a flag it would ask for --admin.
    #[arg(
        long,
        value_name = "TOKEN",
        requires = "admin",
        help_heading = "Running cluster"
    )]
    pub admin_token: Option<String>,
    /// Random seed. The same seed produces the same requests.
    #[arg(long, value_name = "N", default_value_t = 0, help_heading = "Traffic")]
    pub seed: u64,
    /// Also write a self-contained HTML report with charts.
    #[arg(long, value_name = "FILE")]
    pub report: Option<PathBuf>,
    /// Print the result as one JSON object.
    #[arg(long)]
    pub json: bool,
}

impl CompareArgs {
    /// Returns the bearer token of the admin API, from the flag or else the environment. An empty token counts as unset.
    #[must_use]
    pub fn token(&self) -> Option<String> {
        let variable = || std::env::var("WEIR_ADMIN_TOKEN").ok();
        let token = self.admin_token.clone().or_else(variable);
        token.filter(|token| !token.is_empty())
    }

    /// Returns the period by which traffic is scheduled: the window, or one second for other limits.
    pub(crate) fn traffic_period(&self) -> Period {
        if self.limit.is_window() {
            self.limit.period
        } else {
            Period::Second
        }
    }

    /// Returns the response time of the upstream, if the limit is a concurrency limit.
    pub(crate) fn upstream_response_time(&self) -> Option<Duration> {
        let delay = self.upstream_delay.unwrap_or(UPSTREAM_DELAY);
        (self.limit.kind() == LimitKind::Concurrency).then_some(delay)
    }
}

fn parse_run_duration(text: &str) -> Result<Duration, String> {
    crate::args::parse_duration_in_range(text, Duration::from_secs(1), Duration::from_secs(600))
}

/// Returns the time in which an empty bucket fills; `None` for other limits.
pub(super) fn bucket_refill_time(limit: WindowLimit) -> Option<Duration> {
    let LimitKind::Bucket { burst } = limit.kind() else {
        return None;
    };
    let periods = burst as f64 / limit.limit.hits() as f64;
    Some(limit.period.nominal().mul_f64(periods))
}

/// Returns the peak number of requests at the slow upstream under a concurrency limit, assuming that nodes do not share counts.
pub(super) fn in_flight_max(args: &CompareArgs) -> u64 {
    let seconds = args.upstream_response_time().unwrap_or_default().as_secs_f64();
    let is_burst = args.pattern == Pattern::Burst;
    let seconds = if is_burst { seconds.ceil() } else { seconds };
    let counters = u64::from(args.clients) * u64::from(args.nodes);
    let slots = args.limit.limit.hits().saturating_mul(counters);
    slots.min((f64::from(args.rate) * seconds).ceil() as u64)
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches as _};

    use super::*;

    fn clap_command() -> Command {
        CompareArgs::augment_args(Command::new("compare"))
    }

    impl CompareArgs {
        /// Parses `flags` as the arguments of `weir compare`.
        pub(crate) fn from_flags(flags: &[&str]) -> Self {
            let matches = clap_command().get_matches_from([&["compare"][..], flags].concat());
            Self::from_arg_matches(&matches).unwrap()
        }
    }

    #[test]
    fn what_the_environment_says_to_other_commands_is_no_flag_of_this_one() {
        let command = clap_command();
        let mut arguments = command.get_arguments();
        assert!(arguments.all(|argument| argument.get_env().is_none()));
        let token = ["compare", "--admin-token", "t"];
        command
            .clone()
            .try_get_matches_from(token)
            .expect_err("a token for nobody");
    }

    #[test]
    fn its_help_names_all_that_a_limit_can_go_by() {
        let help = clap_command().render_long_help().to_string();
        for form in CountBy::FORMS {
            assert!(help.contains(form), "{form}");
        }
    }
}
