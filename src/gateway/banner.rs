//! The lines that a node prints at startup: its addresses and, without a configuration file, first steps.

use std::net::SocketAddr;

use weir_config::Config;
use weir_core::CountBy;

use crate::config::addresses::BoundAddresses;

/// Returns the startup line that lists the addresses of a node. Programs that start a node also parse this line.
pub(crate) fn listening_line(config: &Config, addresses: &BoundAddresses) -> String {
    let urls = config.listen.iter().map(|listener| {
        let scheme = if listener.tls.is_some() { "https" } else { "http" };
        format!("{scheme}://{}", listener.address)
    });
    let urls = urls.collect::<Vec<_>>().join(", ");
    let urls = if urls.is_empty() { "no address yet" } else { &urls };
    let (node, mode) = (&config.node_id, config.sync.mode);
    let (admin, gossip) = (addresses.admin, addresses.gossip);
    let ratelimit = addresses.ratelimit.map(|it| format!(", ratelimit {it}"));
    let ratelimit = ratelimit.unwrap_or_default();
    format!(
        "weir: node {node} listening on {urls}, admin http://{admin}, gossip {gossip}{ratelimit}, mode {mode}\n"
    )
}

/// Returns two lines for new users: the configured limits, and commands to try.
pub(super) fn getting_started_text(config: &Config, admin: SocketAddr) -> String {
    let limits = config.limits.rules.iter().map(|rule| {
        let windows = rule.windows.iter().map(ToString::to_string).collect::<Vec<_>>();
        let scope = match &rule.count_by {
            CountBy::All => "in total".to_owned(),
            by => format!("per {by}"),
        };
        format!("{} {scope}", windows.join(" and "))
    });
    let limits = match limits.collect::<Vec<_>>() {
        none if none.is_empty() => "no rate limit configured; add one with `--limit 5/minute`".to_owned(),
        limits => format!("rate limit: {}", limits.join(", ")),
    };
    let listener = config.listen.first();
    let listen = listener.map_or(String::new(), |one| one.address.to_string());
    // The CLI uses this address by default.
    let admin_flag = match admin.to_string() {
        usual if usual == "127.0.0.1:8001" => String::new(),
        other => format!(" --admin {other}"),
    };
    format!(
        "weir: {limits}\nweir: try `curl -i http://{listen}/`, then `weir limits top{admin_flag}` and `weir status{admin_flag}`\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_newcomer_learns_what_is_limited_and_how_to_see_it() {
        let told = |rules: &str, admin: &str| {
            let yaml = format!(
                "node_id: a\nlisten: 127.0.0.1:8000\nupstreams: [{{name: u, targets: ['http://h']}}]\n{rules}"
            );
            getting_started_text(
                &Config::from_yaml("w.yaml", &yaml).unwrap(),
                admin.parse().unwrap(),
            )
        };
        assert_eq!(
            told(
                "rules: [{name: r, windows: [5/minute, 9/hour]}]",
                "127.0.0.1:8001"
            ),
            "weir: rate limit: 5/minute and 9/hour per ip\n\
             weir: try `curl -i http://127.0.0.1:8000/`, then `weir limits top` and `weir status`\n"
        );
        let nothing = told("", "127.0.0.1:9");
        assert!(
            nothing.starts_with("weir: no rate limit configured; add one with `--limit 5/minute`\n"),
            "{nothing}"
        );
        assert!(nothing.contains("`weir status --admin 127.0.0.1:9`"), "{nothing}");
    }
}
