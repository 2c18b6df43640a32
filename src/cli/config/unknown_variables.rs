//! Finds `WEIR_` environment variables that no command reads, so that misspelled ones are not silently ignored.

use std::collections::BTreeSet;
use std::ffi::OsString;

use clap::{Command, CommandFactory as _};
use weir_config::{arguments, closest_name};

use crate::args::Cli;

const PREFIX: &str = "WEIR_";

/// Variables of the environment that begin with `WEIR_`, and that no command reads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnknownVariables {
    /// The variables that resemble a known one, each with the name of the known one.
    pub misspelt: Vec<(String, String)>,
    /// The variables that resemble no known one.
    pub strange: Vec<String>,
}

impl UnknownVariables {
    /// Finds the unknown variables in the environment of this process.
    #[must_use]
    pub fn of_process() -> Self {
        Self::from_vars(std::env::vars_os())
    }

    /// Finds the unknown variables in `variables`. Empty ones count as not set.
    fn from_vars(variables: impl Iterator<Item = (OsString, OsString)>) -> Self {
        let known = known_names();
        let mut unknown = Self::default();
        for (name, value) in variables {
            let (Ok(name), false) = (name.into_string(), value.is_empty()) else {
                continue;
            };
            let Some(suffix) = name.strip_prefix(PREFIX) else {
                continue;
            };
            if known.contains(suffix) || is_kubernetes_service_link(suffix, &value.to_string_lossy()) {
                continue;
            }
            // Compare without the prefix, which would make all names look similar.
            let words: Vec<String> = known.iter().map(|suffix| suffix.to_lowercase()).collect();
            match closest_name(suffix, words.iter().map(String::as_str)) {
                Some(suggestion) => {
                    let suggestion = format!("{PREFIX}{}", suggestion.to_uppercase());
                    unknown.misspelt.push((name, suggestion));
                }
                None => unknown.strange.push(name),
            }
        }
        unknown.misspelt.sort_unstable();
        unknown.strange.sort_unstable();
        unknown
    }
}

/// Returns the names of all variables that some command reads, without the `WEIR_` prefix.
fn known_names() -> BTreeSet<String> {
    fn add(command: &Command, names: &mut BTreeSet<String>) {
        let variables = command.get_arguments().filter_map(|arg| arg.get_env()?.to_str());
        names.extend(variables.map(str::to_owned));
        command.get_subcommands().for_each(|command| add(command, names));
    }
    let mut names = BTreeSet::from_iter(arguments().iter().map(|it| it.variable.clone()));
    add(&Cli::command(), &mut names);
    names.extend(super::secrets::secret_file_variables().map(|(_, name)| name));
    let words = names.iter().filter_map(|name| name.strip_prefix(PREFIX));
    words.map(str::to_owned).collect()
}

/// Returns whether Kubernetes injected the variable for a Service called `weir` or `weir-*`, such as `WEIR_SERVICE_HOST`,
/// `WEIR_PORT=tcp://10.0.0.1:80` or `WEIR_ADMIN_PORT_8001_TCP_ADDR`. The name is passed without the `WEIR_` prefix.
fn is_kubernetes_service_link(suffix: &str, value: &str) -> bool {
    let parts: Vec<&str> = suffix.split('_').collect();
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let is_protocol = |part: &str| matches!(part, "TCP" | "UDP" | "SCTP");
    match parts.as_slice() {
        [.., "SERVICE", "HOST"] => true,
        // The port of the Service, or one of its ports by name.
        [.., "PORT", number, protocol] | [.., "PORT", number, protocol, "PROTO" | "PORT" | "ADDR"]
            if is_number(number) && is_protocol(protocol) =>
        {
            true
        }
        parts if parts.windows(2).any(|pair| pair == ["SERVICE", "PORT"]) => is_number(value),
        [.., "PORT"] => value.contains("://"),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find_unknown_variables(variables: &[(&str, &str)]) -> UnknownVariables {
        let variables = variables.iter().map(|(name, value)| (name.into(), value.into()));
        UnknownVariables::from_vars(variables)
    }

    #[test]
    fn a_misspelt_variable_is_told_from_one_of_somebody_else() {
        let unknown = find_unknown_variables(&[
            ("WEIR_LISTEN", "127.0.0.1:1"),
            ("WEIR_GOSSIP_KEY", "k"),
            ("WEIR_LISTENS", "127.0.0.1:1"),
            ("WEIR_ADMIN_TOKN", "t"),
            ("WEIR_HOME", "/opt"),
            ("WEIR_BIN", "weir"),
            ("WEIR_TIK", ""),
            ("HOME", "/root"),
        ]);
        let misspelt = [
            ("WEIR_ADMIN_TOKN", "WEIR_ADMIN_TOKEN"),
            ("WEIR_LISTENS", "WEIR_LISTEN"),
        ];
        let misspelt = misspelt.map(|(name, suggestion)| (name.to_owned(), suggestion.to_owned()));
        assert_eq!(unknown.misspelt, misspelt);
        assert_eq!(unknown.strange, ["WEIR_BIN", "WEIR_HOME"]);
    }

    #[test]
    fn what_kubernetes_says_of_services_called_weir_is_nobodys_mistake() {
        let links = [
            ("WEIR_SERVICE_HOST", "10.0.0.1"),
            ("WEIR_SERVICE_PORT", "80"),
            ("WEIR_SERVICE_PORT_HTTP_ALT", "8080"),
            ("WEIR_PORT", "tcp://10.0.0.1:80"),
            ("WEIR_PORT_8000_TCP", "tcp://10.0.0.1:8000"),
            ("WEIR_PORT_8000_TCP_PROTO", "tcp"),
            ("WEIR_PORT_8000_TCP_PORT", "8000"),
            ("WEIR_PORT_7946_UDP_ADDR", "10.0.0.1"),
            ("WEIR_ADMIN_SERVICE_HOST", "10.0.0.2"),
            ("WEIR_ADMIN_PORT", "tcp://10.0.0.2:8001"),
            ("WEIR_ADMIN_PORT_8001_TCP_ADDR", "10.0.0.2"),
        ];
        assert_eq!(find_unknown_variables(&links), UnknownVariables::default());
        // These variables resemble Kubernetes service links, but were set by a user.
        let port = find_unknown_variables(&[("WEIR_PORT", "8000"), ("WEIR_SERVICE_PORTS", "1")]);
        assert_eq!(port.strange, ["WEIR_PORT", "WEIR_SERVICE_PORTS"]);
    }
}
