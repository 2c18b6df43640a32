//! Adds command groups and examples to the help. Descriptions come from the doc comments of the commands, and flag headings from
//! the flags.

use clap::builder::Styles;
use clap::{Command, CommandFactory as _};

use super::Cli;

/// The groups of subcommands in the help text, most used first. Each entry is (parent command, heading, subcommands).
/// Subcommands that this build lacks are not shown.
const GROUPS: [(&str, &str, &str); 8] = [
    ("weir", "Common commands", "run check status limits usage"),
    ("weir", "Cluster and keys", "mode roster keygen"),
    ("weir", "Migration", "convert ratelimit"),
    ("weir", "Evaluation", "demo echo compare sim"),
    ("weir", "Shell and editor support", "completions man schema"),
    ("weir limits", "Rules", "list set unset"),
    ("weir limits", "Clients", "top show denials peaks clients reset"),
    ("weir limits", "Bans", "ban unban bans"),
];

/// One paragraph per command: its name in brackets, then its examples. Lines fit a terminal of 80 columns.
const EXAMPLES: &str = include_str!("examples.txt");

/// Returns the parser of [`Cli`] with groups and examples in its help.
pub(crate) fn command_with_help() -> Command {
    add_help(Cli::command(), "weir")
}

/// Completes the help of `command` and its subcommands. `path` is its full name, such as `weir limits set`.
fn add_help(mut command: Command, path: &str) -> Command {
    let groups = GROUPS.iter().filter(|(parent, ..)| *parent == path);
    let groups: String = groups
        .filter_map(|(_, title, members)| render_group(&command, title, members))
        .collect();
    if !groups.is_empty() {
        // clap lists all subcommands under one heading, so the template holds the groups as text.
        let options = heading("Options");
        command = command.help_template(format!(
            "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{groups}{options}\n{{options}}{{after-help}}"
        ));
    }
    if let Some(examples) = examples(path) {
        let lines = examples.replace('\n', "\n  ");
        command = command.after_help(format!("{}\n  {lines}", heading("Examples")));
    }
    command.mut_subcommands(|subcommand| {
        let path = format!("{path} {}", subcommand.get_name());
        add_help(subcommand, &path)
    })
}

/// Lists the subcommands `members` of `parent` in clap's layout. Returns `None` if this build has none of them.
fn render_group(parent: &Command, title: &str, members: &'static str) -> Option<String> {
    let entry = |name: &'static str| {
        let about = parent.find_subcommand(name)?.get_about()?;
        Some(Command::new(name).about(about.clone()))
    };
    let mut group = Command::new("group")
        .subcommands(members.split(' ').filter_map(entry))
        .disable_help_subcommand(true)
        .help_template("{subcommands}");
    group
        .has_subcommands()
        .then(|| format!("{}\n{}\n", heading(title), group.render_help().ansi()))
}

fn examples(path: &str) -> Option<&'static str> {
    let label = format!("[{path}]\n");
    let mut paragraphs = EXAMPLES.trim_end().split("\n\n");
    paragraphs.find_map(|text| text.strip_prefix(&label))
}

fn heading(title: &str) -> String {
    let style = *Styles::default().get_header();
    format!("{style}{title}:{style:#}")
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::*;

    /// Returns `command` and its visible descendants, each with its full name.
    fn visible(command: &Command, path: &str) -> Vec<(String, Command)> {
        let mut found = vec![(path.to_owned(), command.clone())];
        for child in command.get_subcommands().filter(|child| !child.is_hide_set()) {
            found.extend(visible(child, &format!("{path} {}", child.get_name())));
        }
        found
    }

    /// Returns the arguments that a shell passes for `line`, without variable assignments and redirections.
    fn words(line: &str) -> Vec<OsString> {
        let words = line.split(' ').skip_while(|word| word.contains('='));
        let words = words.take_while(|word| !["<", ">"].contains(word));
        words.map(OsString::from).collect()
    }

    fn help(line: &str) -> String {
        Cli::parse_args(&words(line)).unwrap_err().to_string()
    }

    #[test]
    fn grouped_help_lists_each_visible_command_once_and_no_hidden_one() {
        for (path, command) in visible(&Cli::command(), "weir") {
            if !GROUPS.iter().any(|(parent, ..)| *parent == path) {
                continue;
            }
            let help = help(&format!("{path} --help"));
            for child in command.get_subcommands() {
                let entries = help.matches(&format!("\n  {}  ", child.get_name())).count();
                let expected = usize::from(!child.is_hide_set());
                assert_eq!(entries, expected, "{}: {help}", child.get_name());
            }
        }
    }

    #[test]
    fn every_request_for_the_main_help_shows_the_common_commands_first() {
        for line in ["weir", "weir -h", "weir --help", "weir help"] {
            let help = help(line);
            assert!(help.contains("<COMMAND>\n\nCommon commands:\n  run "), "{help}");
            assert!(help.contains("\n\nExamples:\n"), "{help}");
            assert_eq!(help.contains("Evaluation:"), cfg!(feature = "experiments"));
        }
    }

    #[test]
    fn every_visible_command_shows_examples_that_parse() {
        for (path, _) in visible(&Cli::command(), "weir") {
            for flag in ["-h", "--help"] {
                assert!(
                    help(&format!("{path} {flag}")).contains("\nExamples:\n"),
                    "{path}"
                );
            }
            for line in examples(&path).unwrap().lines() {
                assert!(line.len() <= 78, "{line}");
                if !line.starts_with('#') {
                    assert!(line.contains(&path), "{path}: {line}");
                    if let Err(error) = Cli::parse_args(&words(line)) {
                        assert_eq!(error.exit_code(), 0, "{line}: {error}");
                    }
                }
            }
        }
    }

    #[test]
    #[cfg(feature = "experiments")]
    fn the_tables_name_only_visible_commands() {
        let commands = visible(&Cli::command(), "weir");
        assert_eq!(EXAMPLES.split("\n\n").count(), commands.len());
        for (parent, _, members) in GROUPS {
            for member in members.split(' ') {
                let path = format!("{parent} {member}");
                assert!(commands.iter().any(|(name, _)| *name == path), "{path}");
            }
        }
    }
}
