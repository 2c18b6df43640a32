//! The arguments of `weir run` and `weir check`.

use std::fmt;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Error;
use weir_cli::args as current;

use super::unsupported_error;
use crate::compat::Convert as _;
use crate::config::{Config, ConfigError, ConfigErrors, Layer};
use crate::kong::Summary;

released_struct! {
    /// The flags of `weir run` in Weir 0.3.0.
    #[derive(Clone, Default)]
    pub struct RunArgs as current::RunArgs {
        pub config: Option<PathBuf>,
        pub kong: Option<PathBuf>,
        pub node_id: Option<String>,
        pub listen: Vec<String>,
        pub admin: Option<String>,
        pub admin_token: Option<String>,
        pub ratelimit_listen: Option<String>,
        pub ratelimit_token: Option<String>,
        pub cluster_id: Option<String>,
        pub gossip: Option<String>,
        pub advertise: Option<String>,
        pub seeds: Vec<String>,
        pub dns: Vec<String>,
        pub gossip_key_file: Option<PathBuf>,
        pub insecure_gossip: Option<String>,
        pub gossip_interval: Option<String>,
        pub join_grace: Option<String>,
        pub sync_mode: Option<String>,
        pub tick: Option<String>,
        pub alpha: Option<String>,
        pub epsilon: Option<String>,
        pub min_replicas: Option<String>,
        pub datagram_bytes: Option<String>,
        pub frame_version: Option<String>,
        pub max_clock_skew: Option<String>,
        pub confirmation_wait: Option<String>,
        pub limits: Vec<String>,
        pub rate: Option<String>,
        pub burst: Option<String>,
        pub concurrent: Option<String>,
        pub limit_by: Option<String>,
        pub max_keys: Option<String>,
        pub snapshot: Option<String>,
        pub hide_headers: Option<String>,
        pub upstreams: Vec<String>,
        pub workers: Option<String>,
        pub trusted_proxies: Vec<String>,
        pub connections_max: Option<String>,
        pub drain_delay: Option<String>,
        pub drain_timeout: Option<String>,
        pub debug_headers: Option<String>,
        pub kubernetes: Option<String>,
        pub kubernetes_take_over: Vec<String>,
        pub kubernetes_copy: Option<PathBuf>,
        pub reload_interval: Option<String>,
        pub log: Option<String>,
        pub log_json: Option<String>,
    }
}

impl RunArgs {
    pub fn load(&self) -> Result<Loaded, ConfigErrors> {
        let loaded = self.current().load_config()?;
        Ok(Loaded {
            config: Config::without_loss(&loaded.config, &loaded.layer)?,
            layer: loaded.layer,
            findings: loaded.kong_conversion_warnings,
            summary: loaded.conversion_summary,
        })
    }

    pub(super) fn current(&self) -> current::RunArgs {
        self.clone().convert()
    }

    pub(super) fn from_current(args: current::RunArgs) -> Result<Self, Error> {
        let given = args.given_flags();
        let released: Self = args.convert();
        let kept = released.current().given_flags();
        match given.into_iter().find(|flag| !kept.contains(flag)) {
            Some(flag) => Err(unsupported_error(flag)),
            None => Ok(released),
        }
    }
}

parse_as!(RunArgs: Args = current::RunArgs);

/// Redacts secrets.
impl fmt::Debug for RunArgs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.current().fmt(f)
    }
}

/// A configuration and its sources.
#[derive(Clone, Debug)]
pub struct Loaded {
    pub config: Config,
    pub layer: Layer,
    pub findings: Vec<ConfigError>,
    pub summary: Option<Summary>,
}

released_struct! {
    /// The flags of `weir check` in Weir 0.3.0.
    #[derive(Clone, Debug)]
    pub struct CheckArgs as current::CheckArgs {
        pub json: bool,
        pub skip_files: bool,
        pub strict: bool,
        pub manifests: Vec<PathBuf>,
        pub run: RunArgs,
    }
}

impl CheckArgs {
    pub(super) fn current(&self) -> current::CheckArgs {
        self.clone().convert()
    }

    pub(super) fn from_current(args: current::CheckArgs) -> Result<Self, Error> {
        RunArgs::from_current(args.run.clone()).map(|_| args.convert())
    }
}

parse_as!(CheckArgs: Args = current::CheckArgs);

pub fn run(args: &RunArgs) -> anyhow::Result<ExitCode> {
    weir_cli::commands::run::run(&args.current())
}

pub fn check(args: &CheckArgs) -> anyhow::Result<ExitCode> {
    weir_cli::commands::check::run(&args.current())
}
