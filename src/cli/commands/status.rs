//! `weir status`: prints the nodes of the cluster, and the problems that need attention.

use std::net::SocketAddr;
use std::process::ExitCode;

use http::Method;
use weir_admin::status::{StatusInputs, build_status_view, join_names};
use weir_admin::views::{NodeState, NodeStatusView, PeersView, StatusView, Urgency};
use weir_client::admin::AdminClient;
use weir_core::text::sanitize;
use weir_telemetry::problem::Split;

use crate::args::StatusArgs;
use crate::environment::variable_value;
use crate::terminal::{self, RenderedOutput, table_text, table_with_header};

/// The exit code if a problem needs attention. It differs from the codes for a failed command and for invalid arguments.
const EXIT_PROBLEMS: u8 = 3;

/// The variable in which the Helm chart's test lists the codes of findings that do not affect the exit code. It is no flag, because
/// the chart also runs earlier images (ADR 82).
const IGNORED_FINDINGS_VARIABLE: &str = "WEIR_HELM_TEST_IGNORE";

/// Prints the cluster status from the node at `--admin`. Returns exit code 3 if a problem needs attention, and 0 otherwise.
///
/// # Errors
/// The node rejects the request or does not respond.
pub async fn run(args: &StatusArgs) -> anyhow::Result<ExitCode> {
    let mut node = args.node.client()?;
    let urgency = terminal::print_or_watch(args.watch, args.json, async || {
        let status = fetch(&mut node).await?;
        let json = serde_json::to_string_pretty(&status)?;
        let text = render(&status);
        let urgency = match variable_value(IGNORED_FINDINGS_VARIABLE) {
            Some(codes) => urgency_without(&status, &codes),
            None => status.urgency,
        };
        Ok((RenderedOutput { text, json }, urgency))
    });
    Ok(match urgency.await? {
        Urgency::None | Urgency::Note => ExitCode::SUCCESS,
        Urgency::Soon | Urgency::Now => ExitCode::from(EXIT_PROBLEMS),
    })
}

/// Fetches the cluster status. A node of the first release lacks that endpoint, so its status is derived here from its peers.
pub(crate) async fn fetch(node: &mut AdminClient) -> anyhow::Result<StatusView> {
    if let Some(status) = node.get_if_supported("/v1/status").await? {
        return Ok(status);
    }
    let peers: PeersView = node.call(Method::GET, "/v1/peers", None::<()>).await?;
    Ok(build_status_view(&peers, &StatusInputs::default()))
}

/// Returns a warning line if `node` reports that it lacks a part of its cluster. The command has already succeeded, so a failure
/// to read the status is ignored.
pub(crate) async fn split_warning(node: &mut AdminClient) -> Option<String> {
    let mut findings = fetch(node).await.ok()?.findings.into_iter();
    let hides_nodes = |code: &str| Split::of(code).is_some_and(|split| split.hides_nodes);
    let split = findings.find(|it| it.urgency > Urgency::Note && hides_nodes(&it.code))?;
    Some(format!(
        "warning: this may not cover all nodes: {}",
        sanitize(&split.problem)
    ))
}

/// Returns the highest urgency of the findings other than the comma-separated `codes`.
fn urgency_without(status: &StatusView, codes: &str) -> Urgency {
    let findings = status.findings.iter();
    let counted = findings.filter(|finding| codes.split(',').all(|code| code != finding.code));
    counted
        .map(|finding| finding.urgency)
        .max()
        .unwrap_or(Urgency::None)
}

fn render(status: &StatusView) -> String {
    let mut out = headline(status);
    for finding in &status.findings {
        let mark = match finding.urgency {
            Urgency::Now => "!!",
            Urgency::Soon => " !",
            Urgency::None | Urgency::Note => "   Note:",
        };
        let stop = if finding.problem.ends_with('?') { "" } else { "." };
        let (problem, remedy) = (sanitize(&finding.problem), sanitize(&finding.remedy));
        out.push_str(&format!("\n{mark} {problem}{stop}\n   → {remedy}.\n"));
    }
    out.push('\n');
    out.push_str(&node_table(status));
    out.extend(loopback_listener_hint(status));
    out
}

/// Explains a loopback listener on a node that gossips with other hosts. It is no finding, because a proxy on the same host
/// needs no more.
fn loopback_listener_hint(status: &StatusView) -> Option<String> {
    let is_loopback = |address: Option<&str>| Some(address?.parse::<SocketAddr>().ok()?.ip().is_loopback());
    let nodes = status.nodes.iter().map(|row| &row.node).filter(|node| {
        is_loopback(node.listen_address.as_deref()) == Some(true)
            && is_loopback(node.gossip_address.as_deref()) == Some(false)
    });
    let names = Vec::from_iter(nodes.map(|node| sanitize(&node.node_id).into_owned()));
    (!names.is_empty()).then(|| {
        format!(
            "\nOnly clients on the same host can reach the LISTEN address of {}. For other hosts, set `listen` (--listen) to 0.0.0.0:PORT.\n",
            join_names(names.into_iter())
        )
    })
}

fn headline(status: &StatusView) -> String {
    let nodes = status.nodes.len();
    let count = |ready| status.nodes.iter().filter(|node| node.ready == ready).count();
    let (ready, unknown) = (count(Some(true)), count(None));
    let noun = if nodes == 1 { "node" } else { "nodes" };
    let ready = match (nodes - ready, unknown) {
        (0, _) => "all ready".to_owned(),
        (rest, unknown) if rest == unknown => format!("{ready} ready, {unknown} unknown"),
        _ => format!("{ready} ready"),
    };
    let mode = status.mode.map_or(String::new(), |mode| format!(", {mode} mode"));
    let urgent = status.findings.iter().filter(|it| it.urgency > Urgency::Note);
    let attention = match urgent.count() {
        0 if status.findings.is_empty() => "No findings.".to_owned(),
        0 => "No urgent findings, but see the notes.".to_owned(),
        1 => "1 finding needs attention:".to_owned(),
        count => format!("{count} findings need attention:"),
    };
    format!("{nodes} {noun}, {ready}{mode}. {attention}\n")
}

fn node_table(status: &StatusView) -> String {
    let mut table = table_with_header([
        "NODE", "STATE", "MODE", "CONFIG", "CLOCK", "VERSION", "GOSSIP", "LISTEN", "ADMIN",
    ]);
    for (index, row) in status.nodes.iter().enumerate() {
        let node = &row.node;
        let is_queried = index == 0;
        let known = |value: &Option<String>| value.clone().unwrap_or_else(|| "?".to_owned());
        let offset = node.clock_offset_ms.filter(|_| node.state != NodeState::Dead);
        let clock = match is_queried.then_some(0).or(offset) {
            Some(0) => "0 ms".to_owned(),
            Some(offset) => format!("{offset:+} ms"),
            None => "?".to_owned(),
        };
        let mode = node.mode.map(|mode| mode.to_string());
        let config = match (node.config_matches, &node.config_digest) {
            (_, None) => "?",
            (true, _) => "same",
            (false, _) => "DIFFERS",
        };
        let cells = [
            node.node_id.clone(),
            state_label(row).to_owned(),
            known(&mode),
            config.to_owned(),
            clock,
            known(&node.version),
            known(&node.gossip_address),
            known(&node.listen_address),
            known(&node.admin_address),
        ];
        table.add_row(cells.map(|cell| sanitize(&cell).into_owned()));
    }
    table_text(&table)
}

fn state_label(row: &NodeStatusView) -> &'static str {
    match (row.node.state, row.ready) {
        (NodeState::Dead, _) => "UNREACHABLE",
        (NodeState::Leaving, _) => "stopping",
        (NodeState::Live, Some(true)) => "ready",
        (NodeState::Live, Some(false)) => "NOT READY",
        (NodeState::Live, None) => "alive",
    }
}

#[cfg(test)]
mod tests {
    use weir_admin::views::{FindingView, NodeView};
    use weir_core::SyncMode;

    use super::*;

    fn test_node_status(name: &str, ready: Option<bool>) -> NodeStatusView {
        NodeStatusView {
            node: NodeView {
                node_id: name.to_owned(),
                generation: 1,
                gossip_address: Some("127.0.0.1:7946".to_owned()),
                admin_address: Some("127.0.0.1:8001".to_owned()),
                listen_address: Some("127.0.0.1:8000".to_owned()),
                state: NodeState::Live,
                last_row_age_ms: None,
                clock_offset_ms: Some(3),
                config_digest: Some("d".to_owned()),
                config_matches: true,
                version: None,
                mode: Some(SyncMode::Gossip),
            },
            ready,
            missing: Vec::new(),
        }
    }

    #[test]
    fn the_helm_test_ignores_only_the_findings_that_it_names() {
        let finding = |code: &str| FindingView {
            urgency: Urgency::Soon,
            code: code.to_owned(),
            problem: String::new(),
            remedy: String::new(),
        };
        let mut status = StatusView {
            node_id: "a".to_owned(),
            urgency: Urgency::Soon,
            findings: vec![finding("policy-not-enforced")],
            mode: None,
            mode_configured: None,
            nodes: Vec::new(),
        };
        let ignored = "price-missing,policy-not-enforced";
        assert_eq!(urgency_without(&status, ignored), Urgency::None);
        status.findings.push(finding("reload-refused"));
        assert_eq!(urgency_without(&status, ignored), Urgency::Soon);
    }

    #[test]
    fn the_screen_says_first_what_is_the_matter_and_escapes_what_peers_say() {
        let mut status = StatusView {
            node_id: "a".to_owned(),
            urgency: Urgency::Note,
            findings: Vec::new(),
            mode: Some(SyncMode::Gossip),
            mode_configured: None,
            nodes: vec![
                test_node_status("a", Some(true)),
                test_node_status("b\u{1b}[2J", None),
            ],
        };
        let lines = |status: &StatusView| -> Vec<String> {
            let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
            render(status).lines().map(words).collect()
        };
        assert_eq!(
            lines(&status),
            [
                "2 nodes, 1 ready, 1 unknown, gossip mode. No findings.",
                "",
                "NODE STATE MODE CONFIG CLOCK VERSION GOSSIP LISTEN ADMIN",
                "a ready gossip same 0 ms ? 127.0.0.1:7946 127.0.0.1:8000 127.0.0.1:8001",
                "b\\u{1b}[2J alive gossip same +3 ms ? 127.0.0.1:7946 127.0.0.1:8000 127.0.0.1:8001",
            ]
        );
        status.nodes.pop();
        status.findings.push(FindingView {
            urgency: Urgency::Now,
            code: "x".to_owned(),
            problem: "it burns".to_owned(),
            remedy: "put it out".to_owned(),
        });
        assert_eq!(
            lines(&status)[..3],
            [
                "1 node, all ready, gossip mode. 1 finding needs attention:",
                "",
                "!! it burns.",
            ]
        );
        status.findings[0].urgency = Urgency::Note;
        assert_eq!(
            lines(&status)[0],
            "1 node, all ready, gossip mode. No urgent findings, but see the notes."
        );
    }
}
