//! Flags of `weir limits`.

use std::time::Duration;

use clap::{Args, Subcommand};

use super::AdminNode;
use weir_core::limit::WindowLimit;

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
        /// Client to look up: an IP address, a header value or a consumer name.
        client: String,
    },
    /// Override a rule's limits across the running cluster.
    ///
    /// The override survives reloads and lasts until `unset`, as long as at least one node keeps running. Put
    /// permanent limits in the configuration.
    Set {
        /// Name of the rule.
        rule: String,
        /// New limits, such as `5/minute`, `'10/second burst 50'`, `'20 concurrent'`, `'queue 200 for 1s'` or
        /// `'ban 10m after 20/minute'`. They replace all of the rule's limits unless --keep is set. Its queue and
        /// ban stay unless you give new ones.
        #[arg(required = true, value_name = "LIMIT")]
        windows: Vec<WindowLimit>,
        /// Keep the rule's limits of other kinds and periods.
        #[arg(long)]
        keep: bool,
        /// Remove the override after this duration, such as `2h` (at most 30 days).
        #[arg(long = "for", value_name = "DURATION", value_parser = humantime::parse_duration)]
        lasting: Option<Duration>,
        /// Report how many clients would be rate limited, without applying the change.
        #[arg(long)]
        dry_run: bool,
    },
    /// Remove an override and restore the configured limits.
    Unset {
        /// Name of the rule.
        rule: String,
    },
    /// Reset one client's counters, refill its bucket and lift its ban for a rule on all nodes.
    Reset {
        /// Name of the rule.
        rule: String,
        /// Client to reset: an IP address, a header value or a path. Omit it if the rule counts by `all`.
        #[arg(value_name = "CLIENT")]
        client: Option<String>,
        /// Select the client by its key, as shown by `top --json`.
        #[arg(long, value_name = "HEX", conflicts_with = "client")]
        key: Option<String>,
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
        /// Banned client: an IP address, a header value or a path. Omit it if the rule counts by `all`.
        #[arg(value_name = "CLIENT")]
        client: Option<String>,
        /// Select the client by its key, as shown by `bans --json`.
        #[arg(long, value_name = "HEX", conflicts_with = "client")]
        key: Option<String>,
    },
}
