//! Tables that fit the terminal, and the refresh loop of `--watch`.

use std::io::IsTerminal as _;
use std::time::Duration;

use comfy_table::{ContentArrangement, Table, presets};

use crate::output::{clear_screen, print, print_json};

/// The refresh interval of `--watch`.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// The minimum table width in columns. In a narrower table, words would be split into single letters.
const WIDTH_MIN: u16 = 60;

/// Creates a borderless table whose cells wrap to fit the terminal.
pub(super) fn table_with_header<const N: usize>(head: [&str; N]) -> Table {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    table.set_header(head);
    if let Some(width) = width() {
        table.set_content_arrangement(ContentArrangement::Dynamic);
        table.set_width(width.max(WIDTH_MIN));
    }
    table
}

/// Renders a table without the padding at both ends of its lines.
pub(super) fn table_text(table: &Table) -> String {
    let lines = table.lines().map(|line| {
        let line = line.trim_end();
        format!("{}\n", line.strip_prefix(' ').unwrap_or(line))
    });
    lines.collect()
}

/// Returns the terminal's width in columns; `None` if the output is a file or a pipe, where lines must not wrap.
fn width() -> Option<u16> {
    let size = terminal_size::terminal_size_of(std::io::stdout());
    size.map(|(width, _)| width.0)
}

/// The output of a command, as text and as JSON.
pub(super) struct RenderedOutput {
    pub(super) text: String,
    pub(super) json: String,
}

/// Prints the output of `render` once, or repeatedly in watch mode. `render` also produces a value, which this function
/// returns.
///
/// # Errors
/// `render` fails, which ends the watch, or standard output cannot be written.
pub(super) async fn print_or_watch<T>(
    is_watch: bool,
    as_json: bool,
    mut render: impl AsyncFnMut() -> anyhow::Result<(RenderedOutput, T)>,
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
