//! The command line of `weir`: every command, flag and environment variable, and nothing else.
//!
//! The flags of `weir run` stay texts here; [`crate::config`] reads them together with the file, so that
//! every error of both is reported at once. A flag beats its environment variable, which beats the file.

mod environment;
mod kong;
mod limits;
mod load;
mod run;
mod text;
mod tips;

use std::fmt;
use std::path::PathBuf;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Parser, Subcommand};
use weir_client::admin::AdminClient;

use crate::limit::SyncMode;
use crate::replica::NodeId;

pub use self::environment::UnknownVariables;
pub(crate) use self::kong::{files as kong_files, read_kong};
pub use self::limits::{LimitsArgs, LimitsCommand};
pub use self::load::Loaded;
pub use self::run::RunArgs;
pub use self::text::read_text;
pub use weir_experiments::args::{CompareArgs, DemoArgs, EchoArgs, ReferenceArgs, SimArgs};

/// An API gateway that keeps one rate limit across a whole cluster, without Redis.
#[derive(Debug, Parser)]
#[command(name = "weir", version, about, max_term_width = 100)]
pub struct Cli {
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// The commands of `weir`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run one gateway node until SIGTERM or Ctrl-C.
    Run(Box<RunArgs>),
    /// Check a configuration file and the environment without starting anything.
    Check(Box<CheckArgs>),
    /// Turn another gateway's configuration into Weir's, and say what has no equivalent.
    Convert(ConvertArgs),
    /// Run a small upstream that answers 200 with what it received.
    Echo(EchoArgs),
    /// Show one limit across several nodes, each a process of its own, in every sync mode.
    Demo(DemoArgs),
    /// Compare the sync modes on real nodes under the same traffic.
    ///
    /// It tells what each admitted, how much latency it added and how much the nodes gossiped, with faults if you want.
    Compare(Box<CompareArgs>),
    /// The gateway of `weir compare` that counts in Redis.
    #[command(hide = true)]
    Reference(ReferenceArgs),
    /// Simulate a cluster that you plan, and show how well the limit would hold.
    Sim(SimArgs),
    /// Show the cluster on one screen: its nodes, and what needs attention.
    Status(StatusArgs),
    /// Tell the sync mode of a running cluster, or switch it.
    Mode(ModeArgs),
    /// Show limits and who uses them up, or change them in a running cluster.
    Limits(LimitsArgs),
    /// Show who shares limits in bounded mode, or give up a node that is gone for good.
    Roster(RosterArgs),
    /// Print a new random key: for sealing gossip, or for a consumer.
    Keygen(KeygenArgs),
    /// Print the JSON Schema of the configuration file, for editors and checks.
    Schema(SchemaArgs),
    /// Print a script that makes a shell complete commands and flags.
    Completions(CompletionsArgs),
    /// Print the manual page, or write one for each command.
    Man(ManArgs),
}

/// Flags of `weir check`.
#[derive(Clone, Debug, Args)]
pub struct CheckArgs {
    /// Print the result as one JSON object.
    #[arg(long)]
    pub json: bool,
    /// Do not look at the files and addresses that the configuration names, such as certificates: they are on another
    /// machine.
    #[arg(long)]
    pub skip_files: bool,
    /// Fail if a route of Kong's file would answer 503 for want of a plugin.
    #[arg(long)]
    pub strict: bool,
    /// What `weir run` would be given.
    #[command(flatten)]
    pub run: RunArgs,
}

/// Flags of `weir convert`.
#[derive(Clone, Debug, Args)]
pub struct ConvertArgs {
    /// Whose configuration it is.
    #[command(subcommand)]
    pub from: ConvertCommand,
}

/// The gateways whose configuration `weir convert` reads.
#[derive(Clone, Debug, Subcommand)]
pub enum ConvertCommand {
    /// Kong's declarative configuration, as `deck gateway dump` or `kong config db_export` writes it.
    Kong(KongArgs),
}

/// Flags of `weir convert kong`.
#[derive(Clone, Debug, Args)]
pub struct KongArgs {
    /// The file to read (YAML or JSON, at most 32 MiB), or a folder of several.
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// More of them, which are one configuration together.
    #[arg(value_name = "MORE")]
    pub more: Vec<PathBuf>,
    /// Fail if a route would answer 503 for want of a plugin.
    #[arg(long)]
    pub strict: bool,
    /// The file to write [default: standard output].
    #[arg(long, short, value_name = "FILE")]
    pub output: Option<PathBuf>,
}

/// Names the modes, so that a slip is answered with the nearest one.
fn any_mode() -> impl TypedValueParser<Value = SyncMode> {
    PossibleValuesParser::new(["local", "gossip", "bounded"]).try_map(|mode| mode.parse::<SyncMode>())
}

/// By which node a running cluster is asked or changed.
#[derive(Clone, Args)]
pub struct AdminNode {
    /// Admin address of any node of the cluster.
    #[arg(
        long,
        global = true,
        env = "WEIR_ADMIN",
        value_name = "HOST:PORT",
        default_value = "127.0.0.1:8001"
    )]
    pub admin: String,
    /// Bearer token of the admin API.
    #[arg(
        long,
        alias = "admin-token",
        global = true,
        env = "WEIR_ADMIN_TOKEN",
        value_name = "TOKEN",
        hide_env_values = true
    )]
    pub token: Option<String>,
}

/// Without the token.
impl fmt::Debug for AdminNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AdminNode")
            .field("admin", &self.admin)
            .finish_non_exhaustive()
    }
}

impl AdminNode {
    /// What asks this node.
    ///
    /// # Errors
    /// The address or the token is none.
    pub(super) fn client(&self) -> anyhow::Result<AdminClient> {
        AdminClient::new(&self.admin, self.token.as_deref())
    }
}

/// Flags of `weir status`.
#[derive(Clone, Debug, Args)]
pub struct StatusArgs {
    /// The node that is asked.
    #[command(flatten)]
    pub node: AdminNode,
    /// Print what the node answers, as JSON.
    #[arg(long)]
    pub json: bool,
    /// Show it anew every two seconds, until Ctrl-C.
    #[arg(long, short)]
    pub watch: bool,
}

/// Flags of `weir mode`.
#[derive(Clone, Debug, Args)]
pub struct ModeArgs {
    /// The mode to switch to; without one, the mode in force is told.
    #[arg(value_parser = any_mode())]
    pub mode: Option<SyncMode>,
    /// The node that is asked.
    #[command(flatten)]
    pub node: AdminNode,
}

/// Flags of `weir roster`.
#[derive(Clone, Debug, Args)]
pub struct RosterArgs {
    /// What to do [default: list].
    #[command(subcommand)]
    pub command: Option<RosterCommand>,
    /// The node that is asked.
    #[command(flatten)]
    pub node: AdminNode,
}

/// What `weir roster` does.
#[derive(Clone, Debug, Subcommand)]
pub enum RosterCommand {
    /// Show the members, and which windows have shares or why not.
    List,
    /// Give up a node that is gone for good and whose process has stopped: its share goes to the others from
    /// the next windows on. If it still runs, cut off from here, up to one more limit may be admitted.
    Forget {
        /// Its node id.
        node: NodeId,
    },
}

/// Flags of `weir keygen`.
#[derive(Clone, Debug, Args)]
pub struct KeygenArgs {
    /// For what [default: sealing gossip].
    #[command(subcommand)]
    pub command: Option<KeygenCommand>,
}

/// What `weir keygen` makes keys for.
#[derive(Clone, Debug, Subcommand)]
pub enum KeygenCommand {
    /// For a consumer: prints an API key, and below it the hash that the configuration holds.
    ApiKey(ApiKeyArgs),
}

/// Flags of `weir keygen api-key`.
#[derive(Clone, Debug, Args)]
pub struct ApiKeyArgs {
    /// Make it a password for this username, for basic authentication.
    #[arg(long, value_name = "NAME", value_parser = username)]
    pub user: Option<String>,
    /// Print only the hash, of the key or password that standard input has.
    #[arg(long)]
    pub stdin: bool,
}

/// RFC 7617 §2: the first colon ends it.
fn username(text: &str) -> Result<String, String> {
    if text.is_empty() || text.contains(':') {
        return Err("a username is not empty, and has no `:`".to_owned());
    }
    Ok(text.to_owned())
}

/// Flags of `weir schema`.
#[derive(Clone, Debug, Args)]
pub struct SchemaArgs {
    /// File to write to [default: standard output].
    #[arg(long, short, value_name = "FILE")]
    pub output: Option<PathBuf>,
}

/// Flags of `weir completions`.
#[derive(Clone, Copy, Debug, Args)]
pub struct CompletionsArgs {
    /// The shell.
    pub shell: clap_complete::Shell,
}

/// Flags of `weir man`.
#[derive(Clone, Debug, Args)]
pub struct ManArgs {
    /// Folder for the pages of all commands, made if it does not exist [default: `weir.1` to standard output].
    #[arg(value_name = "DIR")]
    pub folder: Option<PathBuf>,
}
