//! `weir man`: manual pages of the commands.

use std::{fs, io};

use anyhow::Context as _;
use clap::CommandFactory as _;
use clap_mangen::Man;

use crate::args::{Cli, ManArgs};

/// Writes one man page per command into the given directory, or `weir.1` to standard output.
///
/// # Errors
/// A page cannot be written.
pub fn run(args: &ManArgs) -> anyhow::Result<()> {
    let Some(folder) = &args.folder else {
        return Ok(Man::new(Cli::command()).render(&mut io::stdout().lock())?);
    };
    let write = || {
        fs::create_dir_all(folder)?;
        clap_mangen::generate_to(Cli::command(), folder)
    };
    write().with_context(|| format!("failed to write to {}", folder.display()))
}
