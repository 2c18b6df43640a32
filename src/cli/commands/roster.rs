//! `weir roster`: lists the members of the bounded mode roster, or removes one.

use std::time::Duration;

use http::Method;
use weir_admin::views::{ForgetView, MemberView, RosterView, ShareView, WithWarnings};
use weir_client::admin::AdminClient;
use weir_core::replica::NodeId;
use weir_core::text::sanitize;

use crate::args::{RosterArgs, RosterCommand};
use crate::output::{print, print_warnings};

/// The time that running nodes get to form a roster after a switch to bounded mode: twenty gossip rounds at the default interval.
const FORMATION_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Shows the roster of the node at `--admin`, or removes a node from it.
///
/// # Errors
/// The node rejects the request or does not respond.
pub async fn run(args: &RosterArgs) -> anyhow::Result<()> {
    let mut node = args.node.client()?;
    match &args.command {
        None | Some(RosterCommand::List) => {
            let roster: WithWarnings<RosterView> = node.call(Method::GET, "/v1/roster", None::<()>).await?;
            print(format_roster(&roster.result))?;
            print_warnings(&roster.warnings);
            Ok(())
        }
        Some(RosterCommand::Forget { node: removed }) => {
            let body = serde_json::json!({ "node": removed });
            let _: ForgetView = node.call(Method::POST, "/v1/roster/forget", Some(body)).await?;
            if removed.is_address() {
                return print(format_args!(
                    "the cluster no longer waits for {removed}; if it will not return, remove it from `cluster.seeds`\n"
                ));
            }
            print(format_args!(
                "removed {removed} from the roster; its share is redistributed in later windows (run `weir \
                 roster` to see when)\n"
            ))
        }
    }
}

/// Returns a warning if the roster keeps waiting for listed nodes after a switch to bounded mode.
pub(super) async fn waiting_warning(node: &mut AdminClient) -> Option<String> {
    let mut awaited = Vec::new();
    let polling = async {
        while let Ok(roster) = node
            .call::<RosterView>(Method::GET, "/v1/roster", None::<()>)
            .await
        {
            let listed = roster.members.iter().filter(|member| is_listed_address(member));
            awaited = listed
                .map(|member| sanitize(&member.node_id).to_string())
                .collect();
            if awaited.is_empty() {
                break;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let _ = tokio::time::timeout(FORMATION_TIMEOUT, polling).await;
    Some(format!(
        "warning: bounded mode will deny all requests until these listed nodes answer: {}; start them, run `weir roster forget {}` \
         if no node runs there, or switch back with `weir mode gossip --now`",
        awaited.join(", "),
        awaited.first()?
    ))
}

/// Whether `member` stands for a listed node that has not answered.
fn is_listed_address(member: &MemberView) -> bool {
    NodeId::from_id_or_address(&member.node_id).is_ok_and(|node| node.is_address())
}

fn format_roster(roster: &RosterView) -> String {
    if !roster.bounded {
        return "no rule uses bounded mode\n".to_owned();
    }
    let mut out = String::new();
    for member in &roster.members {
        out += &format_labeled_line(&member_label(member, &roster.members), &describe_member(member));
    }
    if roster.shares.is_empty() {
        out.push_str("no rule uses bounded mode anymore; there are no shares\n");
    }
    for share in &roster.shares {
        out += &format_labeled_line(&format!("window/{}", share.period), &describe_share(share));
    }
    for replica in &roster.inherited {
        out += &format_labeled_line(replica, "handed off its allowance to this node");
    }
    for handoff in roster.wills.iter().filter(|handoff| !handoff.executed) {
        let text = format!("is handing off its allowance to {}", handoff.heir);
        out += &format_labeled_line(&handoff.leaver, &text);
    }
    out
}

fn format_labeled_line(label: &str, text: &str) -> String {
    format!("{:<24} {}\n", sanitize(label), sanitize(text))
}

/// Returns the member's node ID, with its generation if several incarnations of the node are listed.
fn member_label(member: &MemberView, members: &[MemberView]) -> String {
    let incarnations = members.iter().filter(|other| other.node_id == member.node_id);
    if incarnations.count() > 1 {
        format!("{}/{}", member.node_id, member.generation)
    } else {
        member.node_id.clone()
    }
}

fn describe_member(member: &MemberView) -> String {
    if let Some(until) = &member.departed_until {
        return format!("takes no share of windows after {until}");
    }
    if is_listed_address(member) {
        return format!("listed in seeds or DNS, no answer since {}", member.from);
    }
    let mut text = match &member.dead_since {
        Some(since) => format!("dead since {since}"),
        None => "alive".to_owned(),
    };
    if !member.lists_this_node {
        text.push_str(", does not list this node");
    }
    if !member.active {
        text.push_str(", has taken no share yet");
    }
    text
}

fn describe_share(share: &ShareView) -> String {
    match (share.members, &share.blocked) {
        (Some(members), _) => format!("from {}: shared by {members}", share.window_start),
        (None, Some(reason)) => format!("from {}: no share: {reason}", share.window_start),
        (None, None) => format!("from {}: pending", share.window_start),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_switch_does_not_wait_for_a_roster_if_no_rule_is_bounded() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut node = AdminClient::new(&listener.local_addr().unwrap().to_string(), None).unwrap();
        let body = r#"{"bounded": false, "members": [], "shares": [], "inherited": [], "wills": []}"#;
        let response = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        let server = async {
            let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
            let mut requests = 0;
            while let Ok(Some(line)) = lines.next_line().await {
                if line.is_empty() {
                    requests += 1;
                    lines.get_mut().write_all(response.as_bytes()).await.unwrap();
                }
            }
            requests
        };
        let client = async move { waiting_warning(&mut node).await };
        assert_eq!(tokio::join!(client, server), (None, 1));
    }

    #[test]
    fn a_listing_names_who_is_missing_and_why_there_is_no_share() {
        let member = |node: &str, dead: Option<&str>, departed: Option<&str>| MemberView {
            node_id: node.to_owned(),
            generation: 1,
            from: "2026-01-05T12:00:00Z".to_owned(),
            departed_until: departed.map(str::to_owned),
            dead_since: dead.map(str::to_owned),
            lists_this_node: dead.is_none(),
            active: true,
        };
        let share = |members, blocked: Option<&str>| ShareView {
            period: "minute".to_owned(),
            window_start: "12:00".to_owned(),
            window_end: "12:01".to_owned(),
            members,
            blocked: blocked.map(str::to_owned),
        };
        let mut roster = RosterView {
            bounded: true,
            members: vec![
                member("a", None, None),
                member("b", Some("11:59"), None),
                member("c", None, Some("11:58")),
            ],
            shares: vec![share(None, Some("no roster record received from member b/1"))],
            inherited: vec!["c/1".to_owned()],
            wills: Vec::new(),
        };
        let lines = |roster: &RosterView| -> Vec<String> {
            let text = format_roster(roster);
            let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
            text.lines().map(words).collect()
        };
        assert_eq!(
            lines(&roster),
            [
                "a alive",
                "b dead since 11:59, does not list this node",
                "c takes no share of windows after 11:58",
                "window/minute from 12:00: no share: no roster record received from member b/1",
                "c/1 handed off its allowance to this node",
            ]
        );
        roster.shares = vec![share(Some(2), None)];
        assert_eq!(lines(&roster)[3], "window/minute from 12:00: shared by 2");
        roster.shares.clear();
        roster.members[2].node_id = "b".to_owned();
        roster.members[2].generation = 2;
        assert_eq!(
            lines(&roster)[1..4],
            [
                "b/1 dead since 11:59, does not list this node",
                "b/2 takes no share of windows after 11:58",
                "no rule uses bounded mode anymore; there are no shares",
            ]
        );
        roster.bounded = false;
        assert_eq!(lines(&roster), ["no rule uses bounded mode"]);
    }
}
