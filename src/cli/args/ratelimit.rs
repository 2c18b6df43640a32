//! The flags of `weir ratelimit`: those of `weir run` that concern the cluster.
//!
//! The command is parsed apart from [`Command`](super::Command), which is a released enum and cannot gain a variant.

use std::ffi::OsString;
use std::path::Path;

use clap::{Arg, Args as _, Command, CommandFactory as _, Error, FromArgMatches as _};
use weir_ratelimit::standalone::Environment;

use super::load::surroundings;
use super::{Cli, RunArgs};
use weir_settings::config::{Config, ConfigErrors, Layer, Origin};

const NAME: &str = "ratelimit";

/// The flags of `weir run` that have no meaning here.
const UNSUPPORTED: [&str; 22] = [
    "config",
    "kong",
    "listen",
    "ratelimit-listen",
    "ratelimit-token",
    "sync-mode",
    "limit",
    "rate",
    "burst",
    "concurrent",
    "limit-by",
    "hide-headers",
    "upstream",
    "trusted-proxy",
    "connections-max",
    "drain-timeout",
    "debug-headers",
    "kubernetes",
    "kubernetes-take-over",
    "kubernetes-copy",
    "reload-interval",
    "log-json",
];

/// Each worker decides tens of thousands of calls per second, and pods without a CPU limit see all cores of their node.
const WORKERS_MAX: usize = 4;

/// Flags of `weir ratelimit`.
pub(crate) struct RatelimitArgs {
    pub(crate) run: RunArgs,
    pub(crate) peer_service: Option<String>,
}

impl RatelimitArgs {
    pub(super) fn command() -> Command {
        let peer_service = Arg::new("peer_service")
            .long("peer-service")
            .env("WEIR_PEER_SERVICE")
            .value_name("HOST:PORT")
            .value_parser(peer_service)
            .help(
                "gRPC address that reaches any replica, for peer discovery, or `off` [default: the xDS node ID or \
                 `ratelimit`, at GRPC_PORT; off with --seed or --dns]",
            );
        let command = RunArgs::augment_args(Command::new(NAME)).arg(peer_service);
        command
            .mut_args(|arg| match arg.get_long().is_some_and(|flag| UNSUPPORTED.contains(&flag)) {
                true => arg.hide(true),
                false => arg,
            })
            .mut_arg("gossip", |arg| arg.help("UDP address for gossip [default: GRPC_HOST, port 7946 or a free one]"))
            .about("Run a replacement for envoyproxy/ratelimit that needs no Redis")
            .long_about(
                "Run a replacement for envoyproxy/ratelimit that needs no Redis.\n\n\
                 Reads the environment variables, configuration files and xDS resources of envoyproxy/ratelimit, and \
                 opens the same ports. The flags below are optional. This command also runs when the program is \
                 named `ratelimit`, and then ignores all arguments.",
            )
    }

    /// Parses `words`, or returns `None` if they are another command.
    pub(crate) fn read(words: &[OsString]) -> Option<Result<Self, Error>> {
        let matches = match words {
            [program, ..] if Path::new(program).ends_with(NAME) => {
                Cli::command().try_get_matches_from(["weir", NAME])
            }
            [_, command, ..] if command == NAME => Cli::command().try_get_matches_from(words),
            _ => return None,
        };
        Some(matches.and_then(|matches| {
            let matches = matches
                .subcommand_matches(NAME)
                .expect("the command line names this command");
            Ok(Self {
                run: RunArgs::from_arg_matches(matches)?,
                peer_service: matches
                    .get_one::<String>("peer_service")
                    .filter(|text| !text.is_empty())
                    .cloned(),
            })
        }))
    }

    /// Returns the configuration of a node without listeners and rules.
    pub(crate) fn load(&self, environment: &Environment) -> Result<Config, ConfigErrors> {
        let mut layer = self.run.checked_layer();
        for flag in UNSUPPORTED {
            if !self.run.given(&format!("--{flag}")).is_empty() {
                let origin = Origin::Object(format!("--{flag}").into());
                layer.refuse(
                    origin,
                    "not supported by `weir ratelimit`",
                    "remove the flag and its variable",
                );
            }
        }
        let surroundings = surroundings();
        let workers = surroundings.processors.unwrap_or(1).min(WORKERS_MAX).to_string();
        let mut defaults = Layer::default();
        defaults.set_list(&["listen"], &Origin::Nowhere, &[]);
        for (path, value) in [
            (["ratelimit", "insecure"], "true"),
            (["cluster", "insecure_gossip"], "true"),
            (["proxy", "workers"], &workers),
            (["log", "filter"], environment.log_filter),
            (
                ["log", "json"],
                if environment.log_json { "true" } else { "false" },
            ),
        ] {
            defaults.set(&path, Origin::Nowhere, value);
        }
        Config::resolve(layer.over(defaults), &surroundings)
    }

    /// Returns whether `flag` or its variable is set.
    pub(crate) fn has(&self, flag: &str) -> bool {
        !self.run.given(flag).is_empty()
    }
}

fn peer_service(text: &str) -> Result<String, &'static str> {
    let is_address = text
        .rsplit_once(':')
        .is_some_and(|(host, port)| !host.is_empty() && !host.contains('/') && port.parse::<u16>().is_ok());
    let is_valid = is_address || ["", "off"].contains(&text);
    is_valid
        .then(|| text.to_owned())
        .ok_or("expected HOST:PORT or `off`")
}
