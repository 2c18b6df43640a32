//! Adds tips to the errors for rejected command lines, where clap has none or a misleading one.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Error, FromArgMatches as _};
use weir_core::text::sanitize;

use super::{Cli, command_with_help};

impl Cli {
    /// Parses the command line `args`, which starts with the program name.
    ///
    /// # Errors
    /// Any clap error, including requests for help or the version.
    pub fn parse_args(args: &[OsString]) -> Result<Self, Error> {
        let mut command = command_with_help();
        let matches = command.try_get_matches_from_mut(args);
        let parsed = matches
            .and_then(|matches| Self::from_arg_matches(&matches).map_err(|error| error.format(&mut command)));
        parsed.map_err(|mut error| {
            if let Some(tip) = usage_error_tip(args, &error) {
                // Clap's guess at a similar flag also appears in its usage line.
                if error.remove(ContextKind::SuggestedArg).is_some() {
                    error.remove(ContextKind::Usage);
                }
                error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
            }
            error
        })
    }
}

fn usage_error_tip(args: &[OsString], error: &Error) -> Option<String> {
    let tip = match (error.kind(), args.get(1)?.to_str()?) {
        (ErrorKind::UnknownArgument, "run" | "check") => {
            return suggest_flag(&sanitize(&error.get(ContextKind::InvalidArg)?.to_string()));
        }
        (ErrorKind::UnknownArgument, "compare")
            if error.get(ContextKind::InvalidArg)?.to_string() == "--sync-mode" =>
        {
            "to choose the modes, use `--modes local,gossip,bounded`"
        }
        (ErrorKind::InvalidSubcommand, "reload") => {
            "to reload the configuration, send SIGHUP: `kill -HUP PID` or `systemctl reload weir`"
        }
        (ErrorKind::InvalidSubcommand, "validate" | "test") | (ErrorKind::UnknownArgument, "-t") => {
            "to validate a configuration, run `weir check --config FILE`"
        }
        (ErrorKind::InvalidSubcommand, "top") => {
            "to list the clients closest to their limits, run `weir limits top`"
        }
        (ErrorKind::InvalidSubcommand, "version") => "to print the version, run `weir --version`",
        (ErrorKind::InvalidSubcommand, "compare" | "demo" | "echo" | "sim") => {
            "this build of Weir lacks the Cargo feature `experiments`; use a build with the default features"
        }
        _ => return None,
    };
    Some(tip.to_owned())
}

fn suggest_flag(word: &str) -> Option<String> {
    Some(match word {
        "--peers" | "--peer" | "--join" => {
            "to name the peers, use `--seed HOST:PORT,HOST:PORT`, or `--dns NAME:PORT` for a headless Service"
                .to_owned()
        }
        "--mode" => "to set the sync mode, use `--sync-mode local`, `gossip` or `bounded`".to_owned(),
        flag if flag.starts_with('-') => return None,
        "true" | "false" => format!("a boolean flag takes its value after `=`, as in `--log-json={word}`"),
        url if url.contains("://") => format!("to set the upstream, use `--upstream {url}`"),
        limit if limit.parse::<weir_core::WindowLimit>().is_ok() => {
            format!("to set a rate limit, use `--limit {limit}`")
        }
        file => format!(
            "to load a configuration file, use `--config {file}`; for a Kong file, use `--kong {file}`"
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistaken_command_line_gets_a_tip() {
        let refusal = |line: &str| {
            let args: Vec<_> = line.split(' ').map(OsString::from).collect();
            Cli::parse_args(&args).unwrap_err().to_string()
        };
        for (line, tip) in [
            ("weir reload", "SIGHUP"),
            ("weir validate", "`weir check --config"),
            ("weir -t", "`weir check --config"),
            ("weir run weir.yaml", "`--config weir.yaml`"),
            ("weir check --json kong.yml", "`--kong kong.yml`"),
            ("weir run http://h:1", "`--upstream http://h:1`"),
            ("weir run --limit 5/minute 9/hour", "`--limit 9/hour`"),
            ("weir run --debug-headers false", "after `=`"),
            ("weir run --peers a:7946,b:7946", "`--seed HOST:PORT"),
            ("weir run --peers=a:7946", "`--dns NAME:PORT`"),
            ("weir run --mode local", "`--sync-mode local`"),
            ("weir compare --sync-mode local", "`--modes local"),
            ("weir run --confg w.yaml", "a similar argument exists: '--config'"),
        ] {
            assert!(refusal(line).contains(tip), "{}", refusal(line));
        }
        assert!(!refusal("weir run --mode local").contains("--node-id"));
        assert!(!refusal("weir status weir.yaml").contains("--config"));
    }
}
