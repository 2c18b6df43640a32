//! `weir schema`: prints the JSON Schema of the configuration.

use std::fs;
use std::io::{self, Write as _};

use anyhow::Context as _;
use weir_config::json_schema;

use crate::args::SchemaArgs;

/// Writes the schema to the file that was named, or to standard output.
///
/// # Errors
/// When it cannot be written.
pub fn run(args: &SchemaArgs) -> anyhow::Result<()> {
    let text = format!("{:#}\n", json_schema());
    match &args.output {
        Some(path) => fs::write(path, text).with_context(|| format!("failed to write {}", path.display())),
        None => Ok(io::stdout().lock().write_all(text.as_bytes())?),
    }
}
