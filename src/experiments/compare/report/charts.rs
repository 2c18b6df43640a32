//! Draws the charts of the HTML report as SVG. Does no I/O.
//!
//! The RGB values are placeholders. [`chart_colour_css`] maps them to CSS variables, which the page sets for light mode, dark mode and
//! print.

use std::fmt::Write as _;
use std::ops::Range;
use std::time::Duration;

use plotters::coord::ranged1d::{AsRangedCoord, ValueFormatter};
use plotters::coord::types::RangedCoordf64;
use plotters::prelude::*;
use weir_core::SyncMode;

use crate::compare::fault::{self, Fault};
use crate::compare::load_generator::RequestOutcome;
use crate::compare::measurement::ModeResult;
use crate::compare::plan::ComparedMode;
use crate::compare::statistics::millis;

/// The width and height in CSS pixels: readable on a phone, and two or three charts fit side by side on a desktop.
const CHART_SIZE: (u32, u32) = (460, 280);
/// The number of segments in a time series or distribution curve.
const CURVE_STEPS: u32 = 250;

const FOREGROUND: RGBColor = RGBColor(1, 0, 0);
const GRID_COLOUR: RGBColor = RGBColor(1, 0, 1);
const LIMIT_COLOUR: RGBColor = RGBColor(1, 0, 2);
const FAULT_COLOUR: RGBColor = RGBColor(1, 0, 3);
/// The background colour. All other colours contrast with it, so it also separates adjacent areas.
const BACKGROUND: RGBColor = RGBColor(1, 0, 4);

/// The modes that have a colour, whose CSS variable has the mode's name.
const COLOURED_MODES: [ComparedMode; 5] = [
    ComparedMode::Mode(SyncMode::Local),
    ComparedMode::Mode(SyncMode::Gossip),
    ComparedMode::Mode(SyncMode::Bounded),
    ComparedMode::Eventual,
    ComparedMode::Redis,
];

/// Returns the placeholder colour of the node at `index`.
fn node_colour(index: usize) -> RGBColor {
    let [.., high, low] = index.to_be_bytes();
    RGBColor(2, high, low)
}

/// Returns the CSS colour of the node at `index`, on a scale from the first of `node_count` nodes to the last.
pub(crate) fn node_css_colour(index: usize, node_count: usize) -> String {
    let percent = 100 * index / node_count.saturating_sub(1).max(1);
    format!("color-mix(in srgb, var(--last-node) {percent}%, var(--first-node))")
}

/// Returns the placeholder colour of `mode`, or of a baseline.
fn mode_colour(mode: Option<ComparedMode>) -> RGBColor {
    let found = (0..)
        .zip(COLOURED_MODES)
        .find(|(_, coloured)| Some(*coloured) == mode);
    found.map_or(FOREGROUND, |(index, _)| RGBColor(3, 0, index))
}

/// Returns the CSS colour of `mode`, or of a baseline.
pub(crate) fn mode_css_colour(mode: Option<ComparedMode>) -> String {
    mode.map_or_else(|| "var(--ink)".to_owned(), |mode| format!("var(--{mode})"))
}

/// Returns the CSS rules that map the placeholder colours to the variables of `page.css`.
pub(crate) fn chart_colour_css(node_count: usize) -> String {
    let named = [
        (FOREGROUND, "ink"),
        (GRID_COLOUR, "grid"),
        (LIMIT_COLOUR, "limit"),
        (FAULT_COLOUR, "fault"),
        (BACKGROUND, "paper"),
    ];
    let named = named.map(|(colour, name)| (colour, format!("var(--{name})")));
    let modes = COLOURED_MODES.map(|mode| (mode_colour(Some(mode)), mode_css_colour(Some(mode))));
    let nodes = (0..node_count).map(|index| (node_colour(index), node_css_colour(index, node_count)));
    let mut css = String::new();
    for (RGBColor(red, green, blue), value) in named.into_iter().chain(modes).chain(nodes) {
        for property in ["fill", "stroke"] {
            let colour = format!("#{red:02X}{green:02X}{blue:02X}");
            let _ = writeln!(css, "svg [{property}=\"{colour}\"] {{ {property}: {value}; }}");
        }
    }
    css
}

/// One line in a chart.
pub(crate) struct ChartLine {
    /// The measured mode, or `None` for the baseline without a limit.
    pub(crate) mode: Option<ComparedMode>,
    /// The (x, y) points, sorted by x.
    pub(crate) points: Vec<(f64, f64)>,
}

/// Draws each node's admitted requests in the current window as stacked areas, with a line for the limit. `admitted_axis_max` is the end of
/// the y axis, which all compared runs share.
pub(crate) fn draw_admitted_requests(
    run: &ModeResult,
    faults: &[Fault],
    duration: Duration,
    y_max: f64,
) -> anyhow::Result<String> {
    let label = format!("{}: requests admitted over time, by node", run.mode);
    render_svg(&label, |area| {
        let seconds = duration.as_secs_f64();
        let mut chart = build_chart(area, 0.0..seconds, 0.0..y_max)?;
        let counted = if run.windows == 0 {
            "admitted so far"
        } else {
            "admitted in current window"
        };
        draw_axes(&mut chart, "seconds", counted)?;
        // Draw the fault intervals first, behind the nodes' areas, so that those areas keep the colors of the legend.
        for times in fault_intervals(run.mode, faults, duration) {
            let corners = [(times.start.as_secs_f64(), 0.0), (times.end.as_secs_f64(), y_max)];
            chart.draw_series([Rectangle::new(corners, FAULT_COLOUR.mix(0.35).filled())])?;
        }
        // Draws the highest sum first, so that each lower area is painted over the previous one.
        let curves = stacked_admitted_curves(run, duration);
        for (node, points) in curves.iter().enumerate().rev() {
            let area = AreaSeries::new(points.iter().copied(), 0.0, node_colour(node).filled());
            chart.draw_series(area.border_style(BACKGROUND.stroke_width(1)))?;
        }
        let limit = run.total_limit() as f64;
        let line = [(0.0, limit), (seconds, limit)];
        for style in [BACKGROUND.stroke_width(4), LIMIT_COLOUR.stroke_width(2)] {
            chart.draw_series(LineSeries::new(line, style))?;
        }
        Ok(())
    })
}

/// Returns the time ranges in which a partition or kill affects `mode`. A kill gets a short range, so that it is visible.
pub(crate) fn fault_intervals(
    mode: ComparedMode,
    faults: &[Fault],
    duration: Duration,
) -> Vec<Range<Duration>> {
    // Gateways that count in Redis do not gossip, so partitions do not affect them.
    let mut times = match mode {
        ComparedMode::Redis => Vec::new(),
        _ => fault::partition_intervals(faults),
    };
    times.extend(faults.iter().filter_map(|fault| match fault {
        Fault::Kill { at, .. } => Some(*at..*at + duration / 200),
        _ => None,
    }));
    times
}

/// Returns the end of the y axis for the [`draw_admitted_requests`] charts of `runs`, which includes the limit.
pub(crate) fn admitted_axis_max(runs: &[ModeResult], duration: Duration) -> f64 {
    let peak = |run: &ModeResult| {
        let last = stacked_admitted_curves(run, duration).pop().unwrap_or_default();
        let limit = run.total_limit() as f64;
        last.into_iter().map(|(_, count)| count).fold(limit, f64::max)
    };
    runs.iter().map(peak).fold(1.0, f64::max) * 1.08
}

/// Returns one curve per node: its admitted count plus the counts of all earlier nodes. Counts reset with each window.
fn stacked_admitted_curves(run: &ModeResult, duration: Duration) -> Vec<Vec<(f64, f64)>> {
    let mut requests: Vec<_> = run.details.requests.iter().collect();
    // A request that waited can count in a later window than those sent after it, even in one that starts after the run.
    requests.sort_by_key(|one| (one.window_start, one.sent_at));
    let end = requests.first().map(|first| first.window_start.plus(duration));
    requests.retain(|one| one.outcome == RequestOutcome::Admitted && Some(one.window_start) < end);
    let mut requests = requests.into_iter().peekable();
    let mut counts = vec![0u32; run.nodes];
    let mut window = None;
    let mut curves = vec![Vec::new(); run.nodes];
    for step in 0..=CURVE_STEPS {
        let now = duration * step / CURVE_STEPS;
        while let Some(one) = requests.next_if(|one| one.sent_at <= now) {
            if window.replace(one.window_start) != Some(one.window_start) {
                counts.fill(0);
            }
            counts[one.node_index] += 1;
        }
        let mut sum = 0;
        for (curve, count) in curves.iter_mut().zip(&counts) {
            sum += count;
            curve.push((now.as_secs_f64(), f64::from(sum)));
        }
    }
    curves
}

/// Returns the cumulative distribution of the sorted `times`, as (milliseconds, percentile) points.
pub(crate) fn cumulative_distribution(times: &[Duration]) -> Vec<(f64, f64)> {
    let last = times.len().saturating_sub(1);
    let rank = |step: u32| last * step as usize / CURVE_STEPS as usize;
    let steps = if times.is_empty() { 0 } else { CURVE_STEPS + 1 };
    let percentile = |step: u32| f64::from(step) * 100.0 / f64::from(CURVE_STEPS);
    let point = |step| (millis(times[rank(step)]), percentile(step));
    (0..steps).map(point).collect()
}

/// Draws cumulative distributions, with milliseconds on a logarithmic x axis.
pub(crate) fn draw_distributions(lines: &[ChartLine], label: &str) -> anyhow::Result<String> {
    let xs = || lines.iter().flat_map(|line| &line.points).map(|point| point.0);
    let (least, most) = (xs().fold(f64::MAX, f64::min).max(0.01), xs().fold(0.02, f64::max));
    let ticks = logarithmic_ticks(least.min(most), most);
    let range = ticks[0]..ticks[ticks.len() - 1];
    render_svg(label, |area| {
        let mut chart = build_chart(area, range.log_scale().with_key_points(ticks), 0.0..100.0)?;
        draw_axes(&mut chart, "milliseconds", "percentile")?;
        draw_lines(&mut chart, lines)
    })
}

/// Returns round values from at most `least` to above `most`: 1, 2 and 5 in each decade, or the powers of ten for a wide range.
fn logarithmic_ticks(least: f64, most: f64) -> Vec<f64> {
    let steps: &[u32] = if most / least > 50.0 { &[1] } else { &[1, 2, 5] };
    // Parsing gives the value that is printed without a rounding error.
    let decade = |exponent| {
        steps
            .iter()
            .filter_map(move |step| format!("{step}e{exponent}").parse().ok())
    };
    let all: Vec<f64> = (-2..=9).flat_map(decade).collect();
    let first = all.partition_point(|tick| *tick <= least).saturating_sub(1);
    let last = all.partition_point(|tick| *tick <= most).min(all.len() - 1);
    all[first..=last].to_vec()
}

/// Draws `lines` as time series.
pub(crate) fn draw_time_series(
    lines: &[ChartLine],
    duration: Duration,
    unit: &str,
    label: &str,
) -> anyhow::Result<String> {
    let points = lines.iter().flat_map(|line| &line.points);
    let peak = points.map(|point| point.1).fold(1.0, f64::max);
    render_svg(label, |area| {
        let mut chart = build_chart(area, 0.0..duration.as_secs_f64(), 0.0..peak * 1.1)?;
        draw_axes(&mut chart, "seconds", unit)?;
        draw_lines(&mut chart, lines)
    })
}

type Area<'a> = DrawingArea<SVGBackend<'a>, plotters::coord::Shift>;
type Chart<'a, 'b, X> = ChartContext<'a, SVGBackend<'b>, Cartesian2d<X, RangedCoordf64>>;

fn build_chart<'a, 'b, X: AsRangedCoord>(
    area: &'a Area<'b>,
    x: X,
    y: Range<f64>,
) -> anyhow::Result<Chart<'a, 'b, X::CoordDescType>> {
    let mut builder = ChartBuilder::on(area);
    builder.margin(8).margin_right(16);
    builder.x_label_area_size(42).y_label_area_size(58);
    Ok(builder.build_cartesian_2d(x, y)?)
}

fn draw_axes<X>(chart: &mut Chart<'_, '_, X>, x: &str, y: &str) -> anyhow::Result<()>
where
    X: Ranged<ValueType = f64> + ValueFormatter<f64>,
{
    let font = ("sans-serif", 14).into_font().color(&FOREGROUND);
    chart
        .configure_mesh()
        .x_labels(6)
        .y_labels(6)
        .x_label_formatter(&|value| format!("{value}"))
        .y_label_formatter(&|value| format!("{value}"))
        .x_desc(x)
        .y_desc(y)
        .axis_style(FOREGROUND)
        .bold_line_style(GRID_COLOUR)
        .light_line_style(TRANSPARENT)
        .label_style(font.clone())
        .axis_desc_style(font)
        .draw()?;
    Ok(())
}

fn draw_lines<X: Ranged<ValueType = f64>>(
    chart: &mut Chart<'_, '_, X>,
    lines: &[ChartLine],
) -> anyhow::Result<()> {
    for line in lines {
        let colour = mode_colour(line.mode);
        let width = if line.mode.is_some() { 2 } else { 1 };
        let points = line.points.iter().copied();
        chart.draw_series(LineSeries::new(points, colour.stroke_width(width)))?;
    }
    Ok(())
}

/// Returns the SVG that `plot` draws, with `label` for screen readers and without a fixed size.
fn render_svg(label: &str, plot: impl FnOnce(&Area<'_>) -> anyhow::Result<()>) -> anyhow::Result<String> {
    let mut svg = String::new();
    {
        let area = SVGBackend::with_string(&mut svg, CHART_SIZE).into_drawing_area();
        plot(&area)?;
        area.present()?;
    }
    let (width, height) = CHART_SIZE;
    let fixed = format!("<svg width=\"{width}\" height=\"{height}\"");
    Ok(svg.replacen(&fixed, &format!("<svg role=\"img\" aria-label=\"{label}\""), 1))
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    #[test]
    fn a_time_axis_has_round_labels_around_its_values() {
        assert_eq!(logarithmic_ticks(0.3, 4.0), [0.2, 0.5, 1.0, 2.0, 5.0]);
        assert_eq!(logarithmic_ticks(0.3, 400.0), [0.1, 1.0, 10.0, 100.0, 1_000.0]);
        assert_eq!(logarithmic_ticks(2.0, 2.0), [2.0, 5.0]);
    }

    /// Relative luminance, by WCAG 2.2.
    fn luminance(colour: &str) -> f64 {
        let channel = |from: usize| {
            let value = f64::from(u8::from_str_radix(&colour[from..from + 2], 16).unwrap()) / 255.0;
            if value <= 0.04045 {
                value / 12.92
            } else {
                ((value + 0.055) / 1.055).powf(2.4)
            }
        };
        0.2126 * channel(0) + 0.7152 * channel(2) + 0.0722 * channel(4)
    }

    #[test]
    fn colours_stand_out_against_the_paper_and_each_has_one_meaning() {
        let blocks = include_str!("page.css").split(":root").skip(1);
        let palettes: Vec<BTreeMap<_, _>> = blocks
            .map(|block| {
                let variables = block.split('}').next().unwrap().split("--").skip(1);
                let colours = variables.filter_map(|text| text.split_once(": #"));
                colours.map(|(name, colour)| (name, luminance(colour))).collect()
            })
            .filter(|palette: &BTreeMap<_, _>| !palette.is_empty())
            .collect();
        assert_eq!(palettes.len(), 2, "light and dark");
        for palette in palettes {
            let paper = palette["paper"];
            let contrast = |other: f64| (paper.max(other) + 0.05) / (paper.min(other) + 0.05);
            let modes = COLOURED_MODES.map(|mode| mode.to_string());
            let names = ["first-node", "last-node", "limit", "fault"];
            for name in modes.iter().map(String::as_str).chain(names) {
                assert!(contrast(palette[name]) >= 3.0, "{name}");
            }
            assert!(contrast(palette["ink"]) > 10.0);
            let distinct: BTreeSet<_> = palette.values().map(|luminance| luminance.to_bits()).collect();
            assert_eq!(distinct.len(), palette.len());
        }
        let nodes: BTreeSet<_> = (0..20).map(|index| node_css_colour(index, 20)).collect();
        assert_eq!(nodes.len(), 20);
    }
}
