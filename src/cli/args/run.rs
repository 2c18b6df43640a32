//! The flags of `weir run`.
//!
//! A setting's entry in the configuration defines the name, values and help of its flag. This file defines only the order of the help,
//! and the flags that are not settings.

use std::fmt;
use std::path::PathBuf;

use clap::builder::ValueParser;
use clap::{Arg, ArgAction, ArgGroup, ArgMatches, Args, Command, Error, FromArgMatches, Id, value_parser};
use weir_config::{Argument, ArgumentValues, arguments};

/// Defines [`RunArgs`] from its fields and their flags, in the order and under the headings of the help text.
macro_rules! run_args {
    ($($heading:literal { $($field:ident: $value:ty = $flag:literal,)* })*) => {
        /// Flags of `weir run`. A value that is absent here comes from the file, or else is the default.
        #[derive(Clone, Default)]
        pub struct RunArgs {
            $($(
                #[doc = concat!("The value of `", $flag, "`.")]
                pub $field: $value,
            )*)*
        }

        const FIELDS: &[FlagSpec] = &[$($(FlagSpec {
            field_name: stringify!($field),
            flag: $flag,
            help_heading: $heading,
            parser: <$value as FlagValue>::parser,
        },)*)*];

        impl RunArgs {
            /// Returns the non-empty values of `flag`. Compose files and charts use an empty value to leave a variable unset.
            pub(crate) fn given(&self, flag: &str) -> Vec<String> {
                let mut texts = self.given_or_empty(flag);
                texts.retain(|text| !text.is_empty());
                texts
            }

            /// The values of `flag`, including empty ones.
            pub(crate) fn given_or_empty(&self, flag: &str) -> Vec<String> {
                match flag {
                    $($($flag => self.$field.to_strings(),)*)*
                    _ => Vec::new(),
                }
            }
        }

        impl FromArgMatches for RunArgs {
            fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
                Ok(Self { $($($field: FlagValue::from_matches(matches, stringify!($field)),)*)* })
            }

            fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
                $($(if matches.contains_id(stringify!($field)) {
                    self.$field = FlagValue::from_matches(matches, stringify!($field));
                })*)*
                Ok(())
            }
        }
    };
}

run_args! {
    "" {
        config: Option<PathBuf> = "--config",
        kong: Option<PathBuf> = "--kong",
        node_id: Option<String> = "--node-id",
        listen: Vec<String> = "--listen",
        reload_interval: Option<String> = "--reload-interval",
    }
    "Proxy" {
        upstreams: Vec<String> = "--upstream",
        workers: Option<String> = "--workers",
        trusted_proxies: Vec<String> = "--trusted-proxy",
        connections_max: Option<String> = "--connections-max",
        drain_delay: Option<String> = "--drain-delay",
        drain_timeout: Option<String> = "--drain-timeout",
        debug_headers: Option<String> = "--debug-headers",
    }
    "Limits" {
        limits: Vec<String> = "--limit",
        rate: Option<String> = "--rate",
        burst: Option<String> = "--burst",
        concurrent: Option<String> = "--concurrent",
        limit_by: Option<String> = "--limit-by",
        max_keys: Option<String> = "--max-keys",
        snapshot: Option<String> = "--snapshot",
        hide_headers: Option<String> = "--hide-headers",
    }
    "Cluster" {
        cluster_id: Option<String> = "--cluster-id",
        gossip: Option<String> = "--gossip",
        advertise: Option<String> = "--advertise",
        seeds: Vec<String> = "--seed",
        dns: Vec<String> = "--dns",
        gossip_key_file: Option<PathBuf> = "--gossip-key-file",
        insecure_gossip: Option<String> = "--insecure-gossip",
        gossip_interval: Option<String> = "--gossip-interval",
        join_grace: Option<String> = "--join-grace",
    }
    "Admin" {
        admin: Option<String> = "--admin",
        admin_token: Option<String> = "--admin-token",
    }
    "Log" {
        log: Option<String> = "--log",
        log_json: Option<String> = "--log-json",
    }
    "Kubernetes" {
        kubernetes: Option<String> = "--kubernetes",
        kubernetes_take_over: Vec<String> = "--kubernetes-take-over",
        kubernetes_copy: Option<PathBuf> = "--kubernetes-copy",
    }
    "Rate limit service" {
        ratelimit_listen: Option<String> = "--ratelimit-listen",
        ratelimit_token: Option<String> = "--ratelimit-token",
    }
    "Sync" {
        sync_mode: Option<String> = "--sync-mode",
        tick: Option<String> = "--tick",
        alpha: Option<String> = "--alpha",
        epsilon: Option<String> = "--epsilon",
        min_replicas: Option<String> = "--min-replicas",
        datagram_bytes: Option<String> = "--datagram-bytes",
        frame_version: Option<String> = "--frame-version",
        max_clock_skew: Option<String> = "--max-clock-skew",
        confirmation_wait: Option<String> = "--confirmation-wait",
    }
}

/// The flags that `-h` lists, so that it fits on one screen. `--help` lists all flags.
const SHORT_HELP_FLAGS: [&str; 9] = [
    "--config",
    "--listen",
    "--admin",
    "--gossip",
    "--seed",
    "--gossip-key-file",
    "--sync-mode",
    "--limit",
    "--upstream",
];

impl RunArgs {
    /// Returns the flags that have a value, from the command line or from their variables.
    #[must_use]
    pub fn given_flags(&self) -> Vec<&'static str> {
        let flags = FIELDS.iter().map(|field| field.flag);
        flags.filter(|flag| !self.given(flag).is_empty()).collect()
    }
}

/// Redacts secrets.
impl fmt::Debug for RunArgs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_secret = |flag: &str| {
            let mut arguments = arguments().iter();
            arguments.any(|argument| argument.flag == Some(flag) && argument.is_secret)
        };
        let mut fields = f.debug_struct("RunArgs");
        for field in FIELDS {
            let (name, flag) = (field.field_name, field.flag);
            match self.given(flag) {
                texts if texts.is_empty() || !is_secret(flag) => fields.field(name, &texts),
                _ => fields.field(name, &"(redacted)"),
            };
        }
        fields.finish()
    }
}

/// A field of [`RunArgs`].
struct FlagSpec {
    field_name: &'static str,
    flag: &'static str,
    help_heading: &'static str,
    parser: fn() -> ValueParser,
}

/// The type of a [`RunArgs`] field, which holds the values of one flag.
trait FlagValue {
    fn parser() -> ValueParser;
    fn from_matches(matches: &ArgMatches, id: &str) -> Self;
    fn to_strings(&self) -> Vec<String>;
}

impl FlagValue for Option<String> {
    fn parser() -> ValueParser {
        ValueParser::string()
    }

    fn from_matches(matches: &ArgMatches, id: &str) -> Self {
        matches.get_one(id).cloned()
    }

    fn to_strings(&self) -> Vec<String> {
        self.iter().cloned().collect()
    }
}

impl FlagValue for Option<PathBuf> {
    fn parser() -> ValueParser {
        value_parser!(PathBuf)
    }

    fn from_matches(matches: &ArgMatches, id: &str) -> Self {
        matches.get_one(id).cloned()
    }

    /// Converts the path to a string. A non-UTF-8 path is replaced with an invalid path, so that it is rejected later.
    fn to_strings(&self) -> Vec<String> {
        let text = |path: &PathBuf| path.to_str().unwrap_or("\0").to_owned();
        self.iter().map(text).collect()
    }
}

impl FlagValue for Vec<String> {
    fn parser() -> ValueParser {
        ValueParser::string()
    }

    fn from_matches(matches: &ArgMatches, id: &str) -> Self {
        matches.get_many(id).into_iter().flatten().cloned().collect()
    }

    fn to_strings(&self) -> Vec<String> {
        self.clone()
    }
}

impl Args for RunArgs {
    fn group_id() -> Option<Id> {
        Some("RunArgs".into())
    }

    fn augment_args(command: Command) -> Command {
        let group = ArgGroup::new("RunArgs").multiple(true);
        command
            .group(group.args(FIELDS.iter().map(|field| field.field_name)))
            .args(FIELDS.iter().map(FlagSpec::to_clap_arg))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FlagSpec {
    fn to_clap_arg(&self) -> Arg {
        let setting = arguments().iter().find(|it| it.flag == Some(self.flag));
        let arg = setting.map_or_else(|| non_setting_arg(self.flag), setting_arg);
        let heading = Some(self.help_heading).filter(|heading| !heading.is_empty());
        arg.id(self.field_name)
            .value_parser((self.parser)())
            .help_heading(heading)
            .hide_short_help(!SHORT_HELP_FLAGS.contains(&self.flag))
    }
}

/// Builds the clap argument for a configuration setting.
fn setting_arg(argument: &'static Argument) -> Arg {
    let name = argument.flag.unwrap_or_default().trim_start_matches('-');
    let arg = flag_arg(name, argument.variable.as_str(), argument.value_name)
        .help(argument.help.as_str())
        .hide_env_values(argument.is_secret);
    match argument.values {
        ArgumentValues::One => arg,
        ArgumentValues::Switch => arg
            .num_args(0..=1)
            .require_equals(true)
            .default_missing_value("true"),
        ArgumentValues::Many => multi_valued(arg),
    }
}

/// Builds the clap argument for a flag that has no configuration setting. Such a flag names a file, or defines part of the
/// command line's rate limit rule.
fn non_setting_arg(flag: &str) -> Arg {
    match flag {
        "--config" => flag_arg("config", "WEIR_CONFIG", "FILE")
            .short('c')
            .help("Configuration file (YAML, at most 8 MiB)"),
        "--kong" => flag_arg("kong", "WEIR_KONG", "FILE").help(
            "Run a Kong declarative configuration (`deck gateway dump`) directly, from a file or a \
                 directory of files. --config can add other settings, and --sync-mode overrides the \
                 `policy` of its rate limits [default: none]",
        ),
        "--limit" => multi_valued(flag_arg("limit", "WEIR_LIMIT", "HITS/PERIOD")).help(
            "Rate limit, such as `5/minute`, `1000/hour` or `100/10s`. Repeat to enforce several \
                 windows in one rule [default: none]",
        ),
        "--rate" => flag_arg("rate", "WEIR_RATE", "HITS/PERIOD")
            .help("Refill rate of a token bucket, such as `10/second` [default: none]"),
        "--burst" => flag_arg("burst", "WEIR_BURST", "HITS")
            .help("Size of the token bucket [default: the number in --rate]"),
        "--concurrent" => flag_arg("concurrent", "WEIR_CONCURRENT", "REQUESTS")
            .help("Maximum number of requests, streams and WebSockets in flight per key [default: none]"),
        "--limit-by" => flag_arg("limit-by", "WEIR_LIMIT_BY", "KEY").help(
            "Key that the limits count by: ip, path, method, route, upstream, consumer, credential, \
                 header:NAME, cookie:NAME, query:NAME, claim:NAME, a combination such as ip+path, or all \
                 for one shared counter [default: ip]",
        ),
        _ => panic!("no setting has the flag `{flag}`"),
    }
}

/// Makes `arg` accept several values, comma-separated or by repeating the flag.
fn multi_valued(arg: Arg) -> Arg {
    arg.action(ArgAction::Append).value_delimiter(',')
}

fn flag_arg(name: &'static str, variable: &'static str, value_name: &'static str) -> Arg {
    Arg::new(name).long(name).env(variable).value_name(value_name)
}
