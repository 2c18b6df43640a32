//! Flags of `weir limits` and `weir usage`.

use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use weir_core::{MicroDollars, RuleError, WindowLimit};

use super::AdminNode;

/// Validates a limit, and returns its canonical text. Dollar amounts are not converted, because only the node knows whether the
/// rule counts money.
fn parse_limit(text: &str) -> Result<String, RuleError> {
    let limit: WindowLimit = MicroDollars::to_hits(text, true)?.parse()?;
    Ok(if text.contains('$') {
        MicroDollars::format_limit_in_dollars(limit)
    } else {
        limit.to_string()
    })
}

/// Flags of `weir limits`.
#[derive(Clone, Debug, Args)]
pub struct LimitsArgs {
    /// The subcommand [default: list].
    #[command(subcommand)]
    pub command: Option<LimitsCommand>,
    /// The node to query.
    #[command(flatten)]
    pub node: AdminNode,
    /// Print the node's response as JSON.
    #[arg(long, global = true)]
    pub json: bool,
}

/// Selects one client of a rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct ClientArgs {
    /// Change only this client, whatever its plan. Its usage and its limits of other periods stay.
    #[arg(long, value_name = "CLIENT")]
    pub client: Option<String>,
    /// Select the client by its key, as shown by `top --json`.
    #[arg(long, value_name = "HEX", conflicts_with = "client")]
    pub key: Option<String>,
}

/// The extent of a list of denials or peaks.
#[derive(Clone, Debug, Args)]
pub struct HistoryArgs {
    /// How far to look back, at most 24h.
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = parse_history_duration)]
    pub since: Duration,
    /// Number of entries to show, 1 to 1000.
    #[arg(long, short = 'n', value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub count: u16,
}

fn parse_history_duration(text: &str) -> Result<Duration, &'static str> {
    let duration = humantime::parse_duration(text).ok();
    let duration = duration.filter(|it| (1..=86_400).contains(&it.as_secs()));
    duration.ok_or("expected a duration from 1s to 24h, such as `10m`")
}

/// Flags of `weir usage`.
#[derive(Clone, Debug, Args)]
pub struct UsageArgs {
    /// Name of a rule with `report: true`.
    #[arg(long, value_name = "RULE")]
    pub rule: String,
    /// The window to report.
    #[arg(long, default_value = "current", value_parser = ["current", "previous"])]
    pub window: String,
    /// Report only the windows of this period, such as `month` [default: all].
    #[arg(long, value_name = "PERIOD")]
    pub period: Option<String>,
    /// Report only this client, by its name or as `key:HASH`.
    #[arg(long, value_name = "CLIENT")]
    pub client: Option<String>,
    /// Exit with 3 if hits may be missing from the report.
    #[arg(long)]
    pub require_complete: bool,
    /// Like --require-complete, but accept gaps of up to this much of one node's traffic in total, such as `1m`.
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    pub allow_gap: Option<Duration>,
    /// The output format.
    #[arg(long, value_enum, default_value_t = UsageFormat::Csv)]
    pub format: UsageFormat,
    /// The node to query.
    #[command(flatten)]
    pub node: AdminNode,
}

/// The output formats of `weir usage`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum UsageFormat {
    /// A header line, and one line for each client and window.
    Csv,
    /// An array with one object for each client and window.
    Json,
    /// Aligned columns for people, with dollars for a rule that counts money.
    Table,
}

/// The subcommands of `weir limits`.
#[derive(Clone, Debug, Subcommand)]
pub enum LimitsCommand {
    /// List the active rules and the source of their limits.
    List,
    /// List the clients closest to their limits, rate-limited clients first.
    Top {
        /// Number of entries to show, 1 to 1000.
        #[arg(long, short = 'n', value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=1000))]
        count: u16,
        /// Refresh every two seconds until Ctrl-C.
        #[arg(long, short)]
        watch: bool,
    },
    /// Show one client's usage of each limit, and whether it is rate limited or banned.
    Show {
        /// Client to look up: an IP address, a consumer, a group, or the value of a header or claim.
        client: String,
    },
    /// List the recent denials on all nodes, including those that shadow rules would have made.
    Denials {
        /// Only this client, as for `show`. A consumer's name also finds its denials under other keys.
        client: Option<String>,
        /// Only this rule and its plans.
        #[arg(long, value_name = "RULE")]
        rule: Option<String>,
        /// Explain the denial of one request, by the `request_id` of its response.
        #[arg(long, value_name = "ID")]
        request: Option<String>,
        /// The time and the number of entries.
        #[command(flatten)]
        range: HistoryArgs,
    },
    /// List the busiest clients of a rule with their highest demand in one window, admitted or not.
    Peaks {
        /// Name of the rule or plan.
        rule: String,
        /// The time and the number of clients.
        #[command(flatten)]
        range: HistoryArgs,
    },
    /// Make a runtime change to a rule, or set a client limit, on all nodes.
    ///
    /// The change survives reloads and lasts until `unset`, as long as at least one node keeps running. Put
    /// permanent limits in the configuration.
    Set {
        /// Name of the rule.
        rule: String,
        /// New limits, such as `5/minute`, `'$200/month'`, `'10/second burst 50'`, `'20 concurrent'`, `'queue 200 for 1s'` or
        /// `'ban 10m after 20/minute'`. They replace all of the rule's limits unless --keep is set. Its queue and
        /// ban stay unless you give new ones.
        #[arg(required = true, value_name = "LIMIT", value_parser = parse_limit)]
        windows: Vec<String>,
        /// The client to change instead of the whole rule.
        #[command(flatten)]
        only: ClientArgs,
        /// Keep the rule's limits of other kinds and periods, or the client's other client limits.
        #[arg(long)]
        keep: bool,
        /// Revert the change after this duration, such as `2h` (at most 30 days, or 366 with --client).
        #[arg(long = "for", value_name = "DURATION", value_parser = humantime::parse_duration)]
        lasting: Option<Duration>,
        /// Report how many clients of the last day would be rate limited, without applying the change.
        #[arg(long, conflicts_with_all = ["client", "key"])]
        dry_run: bool,
    },
    /// Remove a rule's runtime change, or the client limits of one client.
    Unset {
        /// Name of the rule.
        rule: String,
        /// The client to change instead of the whole rule.
        #[command(flatten)]
        only: ClientArgs,
    },
    /// List the client limits.
    Clients {
        /// Number of clients to show, 1 to 50000.
        #[arg(long, short = 'n', value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=50_000))]
        count: u16,
    },
    /// Reset one client's counters, refill its bucket and lift its ban, for a rule and its plans on all nodes.
    Reset {
        /// Name of the rule.
        rule: String,
        /// Client to reset, as for `show`. Omit it if the rule counts by `all`.
        #[arg(value_name = "CLIENT")]
        client: Option<String>,
        /// Select the client by its key, as shown by `top --json`.
        #[arg(long, value_name = "HEX", conflicts_with = "client")]
        key: Option<String>,
    },
    /// Deny all requests of one client under a rule and its plans, on all nodes.
    Ban {
        /// Name of the rule. It needs no `ban` setting.
        rule: String,
        /// Client to ban, as for `show`.
        #[arg(value_name = "CLIENT", required_unless_present = "key")]
        client: Option<String>,
        /// Select the client by its key, as shown by `top --json`.
        #[arg(long, value_name = "HEX", conflicts_with = "client")]
        key: Option<String>,
        /// Length of the ban, such as `1h` (at most 366 days).
        #[arg(long = "for", value_name = "DURATION", value_parser = humantime::parse_duration)]
        lasting: Duration,
    },
    /// List the active bans.
    Bans {
        /// Number of bans to show, 1 to 1000.
        #[arg(long, short = 'n', value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=1000))]
        count: u16,
    },
    /// Lift one client's ban for a rule on all nodes.
    Unban {
        /// Name of the rule.
        rule: String,
        /// Banned client, as for `show`. Omit it if the rule counts by `all`.
        #[arg(value_name = "CLIENT")]
        client: Option<String>,
        /// Select the client by its key, as shown by `bans --json`.
        #[arg(long, value_name = "HEX", conflicts_with = "client")]
        key: Option<String>,
    },
}
