//! `weir mode`: prints the sync mode, or switches it in a running cluster and waits for all nodes.

use weir_admin::views::{ModeView, StatusView};
use weir_client::sync_mode::{switch, switch_now};
use weir_core::SyncMode;

use super::{roster, status};
use crate::args::ModeArgs;
use crate::output::{print, print_err};

const SUSPENSION_NOTICE: &str = "Current bounded windows have given up their guarantee: they continue in gossip mode.\n\
                                 While a node of 0.6.0 remains, bursts can exceed the limit in those windows.\n\
                                 Rules with their own `mode`, and nodes of 0.5.0 or older, are not affected.\n";

/// Prints the cluster's sync mode, or switches it through the node at `--admin` and prints how many nodes acknowledged it and
/// when it takes effect.
///
/// # Errors
/// The request fails, or a live node still reports another mode after 5 seconds. In that case the switch is stored and keeps
/// propagating.
pub async fn run(args: &ModeArgs) -> anyhow::Result<()> {
    let Some(mode) = args.mode else {
        return print(format_mode(&status::fetch(&mut args.node.client()?).await?));
    };
    let token = args.node.bearer_token()?;
    let (response, nodes) = if args.now {
        switch_now(args.node.address(), token.as_deref(), mode).await?
    } else {
        switch(args.node.address(), token.as_deref(), mode).await?
    };
    if let Some(warning) = status::split_warning(&mut args.node.client()?).await {
        print_err(warning);
    }
    if mode == SyncMode::Bounded
        && let Some(warning) = roster::waiting_warning(&mut args.node.client()?).await
    {
        print_err(warning);
    }
    let notice = if args.now { SUSPENSION_NOTICE } else { "" };
    let noun = if nodes == 1 { "node" } else { "nodes" };
    print(format_args!(
        "{}\n{notice}",
        format_mode_switch(&response, nodes, noun)
    ))
}

fn format_mode(status: &StatusView) -> String {
    let Some(mode) = status.mode else {
        return "the node does not report its sync mode\n".to_owned();
    };
    match status.mode_configured {
        None => format!("mode {mode}\n"),
        Some(configured) => format!(
            "mode {mode}, set by `weir mode`; the configured mode is {configured} (restore it with `weir \
             mode {configured}`)\n"
        ),
    }
}

fn format_mode_switch(response: &ModeView, nodes: usize, noun: &str) -> String {
    let mode = response.mode;
    match &response.from {
        None => format!("mode {mode}, active on {nodes} {noun}"),
        Some(from) => {
            format!("mode {mode}, acknowledged by {nodes} {noun}; active for windows that start after {from}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn its_answer_says_where_the_mode_is_in_force_and_from_when_on() {
        let mut response = ModeView {
            mode: SyncMode::Bounded,
            version: 1,
            from: Some("2026-01-05T12:00:05Z".to_owned()),
        };
        assert_eq!(
            format_mode_switch(&response, 4, "nodes"),
            "mode bounded, acknowledged by 4 nodes; active for windows that start after 2026-01-05T12:00:05Z"
        );
        response.from = None;
        assert_eq!(
            format_mode_switch(&response, 1, "node"),
            "mode bounded, active on 1 node"
        );
    }
}
