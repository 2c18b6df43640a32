//! `weir man`: manual pages of the commands.

use std::fs;
use std::io::{self, Write as _};
use std::path::Path;

use anyhow::Context as _;
use clap::Command;
use clap_mangen::Man;

use crate::args::{ManArgs, command_with_help};

/// Writes one man page per command into the given directory, or `weir.1` to standard output.
///
/// # Errors
/// A page cannot be written.
pub fn run(args: &ManArgs) -> anyhow::Result<()> {
    let mut command = command_with_help().disable_help_subcommand(true);
    command.build();
    let Some(folder) = &args.folder else {
        let page = render(&Man::new(command))?;
        return Ok(io::stdout().lock().write_all(page.as_bytes())?);
    };
    fs::create_dir_all(folder)
        .and_then(|()| write_pages(&command, folder))
        .with_context(|| format!("failed to write to {}", folder.display()))
}

/// Writes the pages of `command` and its visible subcommands.
fn write_pages(command: &Command, folder: &Path) -> io::Result<()> {
    let page = Man::new(command.clone());
    fs::write(folder.join(page.get_filename()), render(&page)?)?;
    let mut visible = command.get_subcommands().filter(|child| !child.is_hide_set());
    visible.try_for_each(|child| write_pages(child, folder))
}

/// Renders `page` with the conventional title for its examples, which `clap_mangen` calls EXTRA.
fn render(page: &Man) -> io::Result<String> {
    let mut roff = Vec::new();
    page.render(&mut roff)?;
    Ok(String::from_utf8_lossy(&roff).replace(".SH EXTRA\nExamples:\n", ".SH EXAMPLES\n"))
}
