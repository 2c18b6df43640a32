//! Declares the commands of `weir`. Commands with only a few flags also declare their flags here.

use std::path::PathBuf;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Parser, Subcommand};
use weir_core::SyncMode;
use weir_core::replica::NodeId;

use super::limits::{LimitsArgs, UsageArgs};
use super::ratelimit::RatelimitArgs;
use super::run::RunArgs;
use crate::args::admin_node::AdminNode;

#[cfg(feature = "experiments")]
use weir_experiments::args::{DemoArgs, EchoArgs, ReferenceGatewayArgs, SimArgs};
#[cfg(feature = "experiments")]
use weir_experiments::compare::CompareArgs;

/// An API gateway that enforces one rate limit across a cluster without Redis.
#[derive(Debug, Parser)]
#[command(name = "weir", version, max_term_width = 100)]
pub struct Cli {
    /// The command to run.
    #[command(subcommand)]
    pub command: Command,
}

/// The commands of `weir`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a gateway node until SIGTERM or Ctrl-C.
    Run(Box<RunArgs>),
    /// Validate the configuration or Kubernetes manifests without starting a node.
    Check(Box<CheckArgs>),
    /// Convert another gateway's configuration and report unsupported features.
    Convert(ConvertArgs),
    /// Run a test upstream that echoes each request with status 200.
    #[cfg(feature = "experiments")]
    Echo(EchoArgs),
    /// Start a local cluster and demonstrate one rate limit in each sync mode.
    #[cfg(feature = "experiments")]
    Demo(DemoArgs),
    /// Compare the sync modes on real nodes under identical traffic.
    ///
    /// Reports admitted requests, added latency and gossip traffic for each mode, optionally with injected
    /// faults.
    #[cfg(feature = "experiments")]
    Compare(Box<CompareArgs>),
    /// Run the Redis-based reference gateway for `weir compare`.
    #[command(hide = true)]
    #[cfg(feature = "experiments")]
    Reference(ReferenceGatewayArgs),
    /// Simulate a cluster and report its rate limit accuracy.
    #[cfg(feature = "experiments")]
    Sim(SimArgs),
    /// Show the cluster's nodes and any findings that need attention.
    Status(StatusArgs),
    /// Show or change the sync mode of a running cluster.
    Mode(ModeArgs),
    /// Show or change the rate limits and bans of a running cluster.
    Limits(LimitsArgs),
    /// Export the usage of every client of a rule, for billing.
    Usage(UsageArgs),
    /// Show the bounded mode roster, or remove a permanently stopped node from it.
    Roster(RosterArgs),
    /// Generate a gossip key or an API key.
    Keygen(KeygenArgs),
    /// Print the JSON Schema of the configuration file, for editors and validators.
    Schema(SchemaArgs),
    /// Print a shell completion script.
    Completions(CompletionsArgs),
    /// Print the man page, or write one man page per command.
    Man(ManArgs),
    /// Run a replacement for envoyproxy/ratelimit that needs no Redis.
    ///
    /// Reads the environment variables, configuration files and xDS resources of envoyproxy/ratelimit, and opens the same
    /// ports. The flags below are optional. This command also runs when the program is named `ratelimit`, and then ignores all
    /// arguments. So does `weir run` without flags, if the environment configures only envoyproxy/ratelimit.
    Ratelimit(Box<RatelimitArgs>),
    /// Run a Job of the Helm chart.
    #[command(hide = true, subcommand)]
    #[cfg(feature = "kubernetes")]
    HelmHook(HelmHook),
}

/// The Jobs of the Helm chart.
#[derive(Clone, Debug, Subcommand)]
pub enum HelmHook {
    /// Create the Secret of a release, or add the keys that it lacks.
    Secret {
        /// Name of the Secret.
        name: String,
    },
    /// Keep the replica count of a workload when Helm stops setting it.
    Replicas {
        /// Resource type of the workload.
        #[arg(value_parser = ["deployments", "statefulsets"])]
        resource: String,
        /// Name of the workload.
        name: String,
    },
}

/// Flags of `weir check`.
#[derive(Clone, Debug, Args)]
pub struct CheckArgs {
    /// Print the result as one JSON object.
    #[arg(long)]
    pub json: bool,
    /// Skip checks of the files (such as certificates), secrets and addresses that the configuration references.
    /// Use this to validate a configuration for another host.
    #[arg(long)]
    pub skip_files: bool,
    /// Fail if a Kong route or a Kubernetes object would be closed because it uses an unsupported feature.
    #[arg(long)]
    pub strict: bool,
    /// Report whether each Kubernetes object in these files or directories would be working, different or closed.
    /// Use `-` for standard input.
    #[arg(long, value_name = "PATH", num_args = 1.., conflicts_with = "kong")]
    pub manifests: Vec<PathBuf>,
    /// The flags of `weir run` to validate.
    #[command(flatten)]
    pub run: RunArgs,
}

/// Flags of `weir convert`.
#[derive(Clone, Debug, Args)]
pub struct ConvertArgs {
    /// The source gateway.
    #[command(subcommand)]
    pub from: ConvertCommand,
}

/// The gateways whose configuration `weir convert` reads.
#[derive(Clone, Debug, Subcommand)]
pub enum ConvertCommand {
    /// Convert a Kong declarative configuration from `deck gateway dump` or `kong config db_export`.
    Kong(KongArgs),
}

/// Flags of `weir convert kong`.
#[derive(Clone, Debug, Args)]
pub struct KongArgs {
    /// Input file (YAML or JSON, at most 32 MiB), or a directory of such files.
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Additional files or directories to merge into the same configuration.
    #[arg(value_name = "MORE")]
    pub more: Vec<PathBuf>,
    /// Fail if a route would return 503 because it uses an unsupported plugin.
    #[arg(long)]
    pub strict: bool,
    /// Output file [default: standard output].
    #[arg(long, short, value_name = "FILE")]
    pub output: Option<PathBuf>,
}

/// Returns a parser that lists the sync modes, so that clap suggests the closest one for a typo.
fn mode_parser() -> impl TypedValueParser<Value = SyncMode> {
    PossibleValuesParser::new(["local", "gossip", "bounded"]).try_map(|mode| mode.parse::<SyncMode>())
}

/// Flags of `weir status`.
#[derive(Clone, Debug, Args)]
pub struct StatusArgs {
    /// The node to query.
    #[command(flatten)]
    pub node: AdminNode,
    /// Print the node's response as JSON.
    #[arg(long)]
    pub json: bool,
    /// Refresh every two seconds until Ctrl-C.
    #[arg(long, short)]
    pub watch: bool,
}

/// Flags of `weir mode`.
#[derive(Clone, Debug, Args)]
pub struct ModeArgs {
    /// Sync mode to switch to. Omit it to print the active mode.
    #[arg(value_parser = mode_parser())]
    pub mode: Option<SyncMode>,
    /// In an emergency, switch to gossip mode immediately. This gives up bounded mode's guarantee for the current windows.
    #[arg(long, requires = "mode")]
    pub now: bool,
    /// The node to query.
    #[command(flatten)]
    pub node: AdminNode,
}

/// Flags of `weir roster`.
#[derive(Clone, Debug, Args)]
pub struct RosterArgs {
    /// The subcommand [default: list].
    #[command(subcommand)]
    pub command: Option<RosterCommand>,
    /// The node to query.
    #[command(flatten)]
    pub node: AdminNode,
}

/// The subcommands of `weir roster`.
#[derive(Clone, Debug, Subcommand)]
pub enum RosterCommand {
    /// List the roster members and the share status of each window.
    List,
    /// Remove a permanently stopped node from the roster.
    ///
    /// Its share is redistributed starting with the next windows. Make sure that its process has stopped: if
    /// the node is only partitioned, the cluster can admit up to twice the limit.
    Forget {
        /// ID of the node to remove, or the address of a listed node that has not answered.
        #[arg(value_parser = NodeId::from_id_or_address)]
        node: NodeId,
    },
}

/// Flags of `weir keygen`.
#[derive(Clone, Debug, Args)]
pub struct KeygenArgs {
    /// The kind of key [default: a gossip key].
    #[command(subcommand)]
    pub command: Option<KeygenCommand>,
}

/// The subcommands of `weir keygen`.
#[derive(Clone, Debug, Subcommand)]
pub enum KeygenCommand {
    /// Generate an API key. Prints the key, then the hash to put in the configuration.
    ApiKey(ApiKeyArgs),
}

/// Flags of `weir keygen api-key`.
#[derive(Clone, Debug, Args)]
pub struct ApiKeyArgs {
    /// Generate a basic authentication password for this username.
    #[arg(long, value_name = "NAME", value_parser = parse_username)]
    pub user: Option<String>,
    /// Read an existing API key or password from standard input and print only its hash.
    #[arg(long)]
    pub stdin: bool,
}

/// Validates a username. It cannot contain a colon, which separates it from the password (RFC 7617 §2).
fn parse_username(text: &str) -> Result<String, String> {
    if text.is_empty() || text.contains(':') {
        return Err("the username must not be empty or contain `:`".to_owned());
    }
    Ok(text.to_owned())
}

/// Flags of `weir schema`.
#[derive(Clone, Debug, Args)]
pub struct SchemaArgs {
    /// Output file [default: standard output].
    #[arg(long, short, value_name = "FILE")]
    pub output: Option<PathBuf>,
}

/// Flags of `weir completions`.
#[derive(Clone, Copy, Debug, Args)]
pub struct CompletionsArgs {
    /// Shell to generate completions for.
    pub shell: clap_complete::Shell,
}

/// Flags of `weir man`.
#[derive(Clone, Debug, Args)]
pub struct ManArgs {
    /// Directory for the man pages of all commands, created if missing [default: print `weir.1` to standard
    /// output].
    #[arg(value_name = "DIR")]
    pub folder: Option<PathBuf>,
}
