//! The flags of `weir ratelimit`: those of `weir run` that concern the cluster.

use clap::{Arg, ArgMatches, Args, Command, Error, FromArgMatches};

use super::RunArgs;

/// The flags of `weir run` that `weir ratelimit` does not accept.
pub(crate) const UNSUPPORTED_FLAGS: [&str; 22] = [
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

/// The default admin address. Port 8001 is a common admin port of Envoy, which may start later in the same pod.
pub(crate) const ADMIN_ADDRESS: &str = "127.0.0.1:17946";

/// Flags of `weir ratelimit`.
#[derive(Debug)]
pub struct RatelimitArgs {
    pub(crate) run_args: RunArgs,
    pub(crate) peer_dns_name: Option<String>,
}

impl Args for RatelimitArgs {
    fn augment_args(command: Command) -> Command {
        let peer_service = Arg::new("peer_service")
            .long("peer-service")
            .env("WEIR_PEER_SERVICE")
            .value_name("HOST:PORT")
            .value_parser(parse_peer_service)
            .help(
                "gRPC address that reaches any node, for peer discovery, or `off` [default: the Service that \
                 leads to this node; off with --seed or --dns]",
            );
        let is_unsupported = |flag: &str| UNSUPPORTED_FLAGS.contains(&flag);
        let hide_unsupported = |arg: Arg| match arg.get_long().is_some_and(is_unsupported) {
            true => arg.hide(true),
            false => arg,
        };
        let command = RunArgs::augment_args(command).arg(peer_service);
        command.mut_args(hide_unsupported)
            .mut_arg("gossip", |arg| {
                arg.help("UDP address for gossip [default: GRPC_HOST, port 7946 or a free one]")
            })
            .mut_arg("cluster_id", |arg| {
                arg.help("Cluster ID, 1 to 64 bytes; nodes with a different ID are rejected [default: the name of the Service or workload]")
            })
            .mut_arg("insecure_gossip", |arg| {
                arg.help("Allow unencrypted gossip on a non-loopback address [default: true, with a warning]")
            })
            .mut_arg("admin", |arg| {
                arg.help(format!(
                    "Address of the admin API [default: {ADMIN_ADDRESS}, or a free port]"
                ))
            })
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for RatelimitArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let peer_service = matches.get_one::<String>("peer_service");
        Ok(Self {
            run_args: RunArgs::from_arg_matches(matches)?,
            peer_dns_name: peer_service.filter(|text| !text.is_empty()).cloned(),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        let updated = Self::from_arg_matches(matches)?;
        self.peer_dns_name = updated.peer_dns_name.or(self.peer_dns_name.take());
        self.run_args.update_from_arg_matches(matches)
    }
}

impl RatelimitArgs {
    /// Returns whether `flag` or its variable is set.
    pub(crate) fn has_flag(&self, flag: &str) -> bool {
        !self.run_args.given(flag).is_empty()
    }
}

fn parse_peer_service(text: &str) -> Result<String, &'static str> {
    let parts = text.rsplit_once(':');
    let is_address = parts
        .is_some_and(|(host, port)| !host.is_empty() && !host.contains('/') && port.parse::<u16>().is_ok());
    let is_valid = is_address || ["", "off"].contains(&text);
    is_valid
        .then(|| text.to_owned())
        .ok_or("expected HOST:PORT or `off`")
}
