//! The HTML report: one page with the charts and the table, which needs no network.

use std::time::Duration;

use maud::{DOCTYPE, Html, html};

use super::charts::{self, ChartLine};
use super::summary::{Comparison, result_row};
use crate::compare::fault;
use crate::compare::gossip_traffic::GossipSample;
use crate::compare::measurement::ModeResult;

const STYLE: Html = Html::from_already_escaped_const(include_str!("page.css"));

/// Returns the complete HTML page.
///
/// # Errors
/// A chart cannot be drawn.
pub(crate) fn render_page(comparison: &Comparison) -> anyhow::Result<String> {
    let sections = chart_sections(comparison)?;
    let (admitted, costs) = sections.split_at(1);
    let first = &comparison.runs[0];
    let criterion = match first.upstream_received {
        Some(_) => "they reached the upstream",
        None => "they received a 200 response",
    };
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { "Weir: sync mode comparison" }
                style { (STYLE) (Html::from_already_escaped(charts::chart_colour_css(first.nodes))) }
            }
            body {
                h1 { "Sync mode comparison on " (first.nodes) @if first.nodes == 1 { " node" } @else { " nodes" } }
                @for section in admitted { (render_section(section)) }
                section {
                    h2 { "Results" }
                    ul { @for sentence in &comparison.conclusion { li { (sentence) } } }
                    (render_result_table(comparison))
                    p {
                        "The results are compared with a limit of " (comparison.limit) " per client. "
                        "Each mode was sent the same requests. "
                        @for fault in &comparison.faults { "The fault " code { (fault) } " was injected. " }
                        "Requests count as admitted if " (criterion)
                        ". A ratio of 1 matches a single exact limiter."
                    }
                }
                @for section in costs { (render_section(section)) }
                section {
                    h2 { "Reproduce this run" }
                    pre { code { (comparison.command) } }
                    p { "Weir " (comparison.version) ". The seed determines the node and time of each request." }
                    @for run in comparison.runs.iter().filter(|run| !run.faults.is_empty()) {
                        p { (run.mode) ": " (run.faults.join("; ")) "." }
                    }
                }
            }
        }
    };
    Ok(page.into_string())
}

fn render_section((title, explanation, figures): &PageSection) -> Html {
    html! {
        section {
            h2 { (title) }
            p { (explanation) }
            div.figures {
                @for (caption, svg) in figures {
                    figure {
                        (Html::from_already_escaped(svg.clone()))
                        figcaption { (caption) }
                    }
                }
            }
        }
    }
}

fn render_result_table(comparison: &Comparison) -> Html {
    html! {
        div.scroll {
            table {
                thead { tr { @for column in comparison.column_names() { th scope="col" { (column) } } } }
                tbody {
                    @for run in &comparison.runs {
                        tr {
                            @for (index, cell) in result_row(run).into_iter().enumerate() {
                                @if index == 0 { th scope="row" { (cell) } } @else { td { (cell) } }
                            }
                        }
                    }
                }
            }
        }
    }
}

/// Renders one entry of a legend.
fn render_key(name: &str, css_colour: &str) -> Html {
    html! { span.key { i style={ "background: " (css_colour) } {} (name) } }
}

fn caption(title: &str, lines: &[ChartLine]) -> Html {
    html! {
        (title) ". "
        @for line in lines {
            @let name = line.mode.map_or_else(|| "no limit".to_owned(), |mode| mode.to_string());
            (render_key(&name, &charts::mode_css_colour(line.mode)))
        }
    }
}

/// A heading, an explanation, and figures as (caption, SVG) pairs.
type PageSection = (&'static str, Html, Vec<(Html, String)>);

fn chart_sections(comparison: &Comparison) -> anyhow::Result<Vec<PageSection>> {
    let runs = &comparison.runs;
    let duration = Duration::from_secs_f64(comparison.duration_s);
    let top = charts::admitted_axis_max(runs, duration);
    let mut admitted = Vec::new();
    for run in runs {
        let svg = charts::draw_admitted_requests(run, &comparison.faults, duration, top)?;
        admitted.push((html! { (run.mode) ": " (run.tally.admitted) " admitted, ratio " (format!("{:.3}", run.tally.ratio)) }, svg));
    }
    let node_count = runs[0].nodes;
    let loss = fault::loss_rate(&comparison.faults);
    let shading = |run: &ModeResult| charts::fault_intervals(run.mode, &comparison.faults, duration);
    let is_shaded = runs.iter().any(|run| !shading(run).is_empty());
    let explanation = html! {
        "Requests admitted " @if comparison.limit.is_window() { "in the current window" } @else { "so far" }
        ", stacked by node with the first node at the bottom. The line marks "
        @if comparison.limit.is_window() { "the limit" } @else { "the total of an exact limiter" }
        @if is_shaded { ", and shading marks an injected fault" }
        ". "
        @if loss > 0.0 {
            ((loss * 1e5).round() / 1e3) "% of the datagrams between nodes were dropped throughout the run. "
        }
        @for index in 0..node_count {
            (render_key(&format!("node {}", index + 1), &charts::node_css_colour(index, node_count)))
        }
    };
    let mut sections = vec![("Admitted requests over time", explanation, admitted)];
    let lines = |points: &dyn Fn(&ModeResult) -> Vec<(f64, f64)>| -> Vec<ChartLine> {
        let all = runs.iter().map(|run| ChartLine {
            mode: Some(run.mode),
            points: points(run),
        });
        all.filter(|line| line.points.len() > 1).collect()
    };
    let mut costs = Vec::new();
    let mut latencies = lines(&|run| charts::cumulative_distribution(&run.details.latencies.with_limit));
    if !latencies.is_empty() {
        let all = runs.iter().flat_map(|run| &run.details.latencies.without_limit);
        let mut unlimited: Vec<_> = all.copied().collect();
        unlimited.sort_unstable();
        latencies.push(ChartLine {
            mode: None,
            points: charts::cumulative_distribution(&unlimited),
        });
        costs.push(distribution_figure("Response latency", &latencies)?);
    }
    let convergence = lines(&|run| charts::cumulative_distribution(&run.details.convergence));
    if !convergence.is_empty() {
        costs.push(distribution_figure("Convergence time", &convergence)?);
    }
    let gossip = lines(&|run| gossip_bandwidth_series(&run.details.gossip_samples));
    if !gossip.is_empty() {
        let title = "Gossip traffic";
        let svg = charts::draw_time_series(&gossip, duration, "kB/s", title)?;
        costs.push((caption(title, &gossip), svg));
    }
    if !costs.is_empty() {
        sections.push((
            "Overhead",
            html! {
                "Latency and convergence were measured before the main run: latency with paired requests \
                 with and without a limit, convergence by polling peers for a new count. Gossip traffic \
                 includes counter replication and membership."
            },
            costs,
        ));
    }
    Ok(sections)
}

/// Returns the traffic between consecutive samples, in kilobytes per second.
fn gossip_bandwidth_series(samples: &[GossipSample]) -> Vec<(f64, f64)> {
    let pairs = samples.windows(2).map(|pair| {
        let time = (pair[1].elapsed - pair[0].elapsed).as_secs_f64();
        let rate = (pair[1].sent_bytes_total - pair[0].sent_bytes_total) / time.max(0.001) / 1_000.0;
        (pair[1].elapsed.as_secs_f64(), rate)
    });
    pairs.collect()
}

/// Returns the caption and the chart of the distributions in `lines`.
fn distribution_figure(title: &str, lines: &[ChartLine]) -> anyhow::Result<(Html, String)> {
    Ok((caption(title, lines), charts::draw_distributions(lines, title)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::args::CompareArgs;
    use crate::compare::plan::ComparedMode;

    /// Returns the page for a run with `flags` whose upstream received `upstream_received` requests.
    fn render_test_page(flags: &[&str], upstream_received: Option<u64>) -> String {
        let args = CompareArgs::from_flags(flags);
        let run = ModeResult {
            upstream_received,
            ..ModeResult::without_requests(ComparedMode::AsItIs)
        };
        render_page(&Comparison::new(&args, vec![run], Vec::new())).unwrap()
    }

    #[test]
    fn the_chart_of_admitted_requests_comes_before_the_table() {
        let page = render_test_page(&[], Some(0));
        assert!(page.find("<svg").unwrap() < page.find("<table").unwrap());
    }

    #[test]
    fn it_claims_only_what_was_seen_and_shades_only_what_has_a_time() {
        let received = "count as admitted if they reached the upstream";
        assert!(render_test_page(&[], Some(0)).contains(received));
        assert!(!render_test_page(&["--target", "http://127.0.0.1:8000"], None).contains(received));
        let lossy = render_test_page(&["--fault", "loss:7%"], Some(0));
        assert!(!lossy.contains("shading"));
        assert!(lossy.contains("7% of the datagrams") && lossy.contains("--fault loss:7% "));
        let cut = render_test_page(
            &["--fault", "partition:1s..2s", "--limit-by", "query:the key"],
            Some(0),
        );
        assert!(cut.contains("shading") && !cut.contains("datagrams between nodes"));
        assert!(cut.contains("--limit-by 'query:the key' "), "as a shell takes it");
    }
}
