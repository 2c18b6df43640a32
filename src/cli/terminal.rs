//! Tables that fit the terminal, and the refresh loop of `--watch`.

use std::io::IsTerminal as _;
use std::time::Duration;

use comfy_table::{ContentArrangement, Table, presets};

use crate::output::{clear_screen, print, print_json};

/// How often a watched screen is drawn.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// Narrower, words would be cut to letters.
const WIDTH_MIN: u16 = 60;

/// A table without lines. What does not fit the terminal is wrapped.
pub(super) fn table<const N: usize>(head: [&str; N]) -> Table {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    table.set_header(head);
    if let Some(width) = width() {
        table.set_content_arrangement(ContentArrangement::Dynamic);
        table.set_width(width.max(WIDTH_MIN));
    }
    table
}

/// The lines of a table, without the space that it leaves at both sides.
pub(super) fn table_text(table: &Table) -> String {
    let lines = table.lines().map(|line| {
        let line = line.trim_end();
        format!("{}\n", line.strip_prefix(' ').unwrap_or(line))
    });
    lines.collect()
}

/// How many columns the terminal has; `None` where output goes to a file or a program, which wants whole lines.
fn width() -> Option<u16> {
    let size = terminal_size::terminal_size_of(std::io::stdout());
    size.map(|(width, _)| width.0)
}

/// What a command shows, for people and for programs.
pub(super) struct Rendered {
    pub(super) text: String,
    pub(super) json: String,
}

/// Prints what `look` gives, once or for as long as somebody watches. Gives what it returned last.
///
/// # Errors
/// Those of `look`, which end it, and that standard output is gone.
pub(super) async fn show<T>(
    is_watch: bool,
    as_json: bool,
    mut render: impl AsyncFnMut() -> anyhow::Result<(Rendered, T)>,
) -> anyhow::Result<T> {
    loop {
        let (rendered, outcome) = render().await?;
        if is_watch && std::io::stdout().is_terminal() {
            clear_screen()?;
        }
        if as_json {
            print_json(rendered.json)?;
        } else {
            print(rendered.text)?;
        }
        if !is_watch {
            return Ok(outcome);
        }
        tokio::time::sleep(WATCH_INTERVAL).await;
    }
}
