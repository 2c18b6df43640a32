//! Node settings that defeat clustering, client identification or long quotas.

use std::net::SocketAddr;
use std::time::Duration;

use super::Warnings;
use super::rules::positioned;
use crate::config::{Config, shown};

/// The shortest calendar month.
const MONTH: Duration = Duration::from_secs(28 * 86_400);

pub(super) fn check(config: &Config, warnings: &mut Warnings<'_>) {
    check_gossip(config, warnings);
    check_trust(config, warnings);
    let mut rules = positioned(config).filter(|_| config.limits.snapshot.is_none());
    let monthly = rules.find(|(_, rule)| {
        rule.counted_windows()
            .any(|window| window.period.nominal() >= MONTH)
    });
    if let Some((index, rule)) = monthly {
        warnings.add(
            &format!("rules[{index}]"),
            format!(
                "the quota of rule `{}` resets when all nodes restart together",
                shown(&rule.name)
            ),
            "set `limits.snapshot.path` (--snapshot) to persist it",
        );
    }
    let kubernetes = &config.kubernetes;
    if kubernetes.take_over.iter().any(|name| name == "nginx") && kubernetes.nginx_config_map.is_none() {
        let problem = "the controller's global access rules are lost unless its ConfigMap is `ingress-nginx/ingress-nginx-controller`";
        warnings.add(
            "kubernetes.take_over",
            problem,
            "set `kubernetes.nginx_config_map`",
        );
    }
}

pub(super) fn check_trust(config: &Config, warnings: &mut Warnings<'_>) {
    let mut trusted = config.proxy.trusted_proxies.iter();
    if let Some(network) = trusted.find(|network| network.prefix_len() == 0) {
        warnings.add(
            "proxy.trusted_proxies",
            format!("`{network}` trusts every client to choose its own IP address, which defeats IP limits and allowlists"),
            "list only the addresses of your load balancers",
        );
    }
}

fn check_gossip(config: &Config, warnings: &mut Warnings<'_>) {
    let cluster = &config.cluster;
    let is_remote = |peer: &&String| match peer.parse::<SocketAddr>() {
        Ok(address) => !address.ip().to_canonical().is_loopback(),
        Err(_) => !peer
            .rsplit_once(':')
            .is_some_and(|(host, _)| host.ends_with("localhost")),
    };
    let is_loopback = |address: SocketAddr| address.ip().to_canonical().is_loopback();
    let (key, address) = match cluster.advertise {
        Some(address) if is_loopback(address) && !is_loopback(cluster.gossip) => {
            ("cluster.advertise", address)
        }
        _ => ("cluster.gossip", cluster.gossip),
    };
    if let Some(peer) = cluster.seeds.iter().chain(&cluster.dns).find(is_remote)
        && is_loopback(address)
    {
        warnings.add(
            key,
            format!("`{address}` is a loopback address, so this node cannot join `{peer}` on another host"),
            "set `cluster.gossip` (--gossip) to an address that peers can reach, and set a gossip key",
        );
    }
}
