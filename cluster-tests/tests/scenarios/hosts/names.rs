//! Names that do not resolve, or only to addresses that a node cannot use. Each test applies the printed remedy.

use cluster_tests::{DEADLINE, Hosts, Network, wait_until};
use hyper::StatusCode;

use super::{ALL, CLIENT, FIRST_TWO, SEEDS};

/// Makes the upstream's target the name `app`.
fn name_the_upstream(hosts: &Hosts) {
    hosts.edit_config(ALL, &format!("http://{}:", Network::BRIDGE_IPV4), "http://app:");
}

#[tokio::test]
async fn a_discovery_name_without_a_record_is_urgent_until_it_has_one() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.edit_config(ALL, SEEDS, "dns: [peers:7946]");
    hosts.start();
    let texts = [
        "!! failed to resolve peer discovery name peers",
        "counts separately",
        "fix the DNS record",
    ];
    hosts.await_status(ALL, 3, &texts).await;
    let addresses = ALL.iter().map(|index| hosts.network.host(*index).address());
    hosts.dns.publish("peers", &Vec::from_iter(addresses));
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn a_mistyped_seed_of_a_complete_cluster_is_less_urgent() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.edit_config(ALL, "weir-3:7946]", "weir-3:7946, typo:7946]");
    hosts.start();
    let texts = [
        " ! failed to resolve peer discovery name typo",
        "`cluster.dns` and restart",
    ];
    hosts.await_status(ALL, 3, &texts).await;
    hosts.edit_config(ALL, ", typo:7946]", "]");
    hosts.restart(ALL).await;
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn seeds_have_only_ipv6_addresses() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.network.add_ipv6();
    for (index, node) in hosts.nodes.iter().enumerate() {
        hosts
            .dns
            .publish(node.id(), &[hosts.network.host(index).ipv6().into()]);
    }
    hosts.start();
    let texts = ["gossips only over IPv4", "to [::]:7946, and restart"];
    hosts.await_status(FIRST_TWO, 3, &texts).await;
    hosts.edit_config(ALL, "0.0.0.0:7946", "'[::]:7946'");
    hosts.restart(ALL).await;
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn the_name_of_an_upstream_never_had_a_record() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    name_the_upstream(&hosts);
    hosts.start();
    hosts.await_status(ALL, 0, &["3 nodes, all ready"]).await;
    assert_eq!(hosts.send("192.0.2.8", 9).await, 0);
    let texts = ["DNS resolution failed", "create or repair the name's DNS record"];
    hosts.await_status(ALL, 3, &texts).await;
    hosts.dns.publish("app", &[Network::BRIDGE_IPV4.into()]);
    for index in ALL {
        let mut clients = (0..=u16::MAX).map(|number| format!("2001:db8:{index}:{number:x}::1"));
        wait_until("a request gets a response", DEADLINE, async || {
            let status = hosts
                .forward(*index, &clients.next().expect("enough clients"))
                .await;
            matches!(status, Ok(StatusCode::OK))
                .then_some(())
                .ok_or(format!("{status:?}"))
        })
        .await;
    }
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn the_name_of_an_upstream_loses_its_record() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    name_the_upstream(&hosts);
    hosts.edit_config(ALL, "log:", "dns: {ttl_min: 200ms}\nlog:");
    hosts.dns.publish("app", &[Network::BRIDGE_IPV4.into()]);
    hosts.start();
    hosts.await_status(ALL, 0, &["3 nodes, all ready"]).await;
    assert_eq!(hosts.send("192.0.2.8", 3).await, 3);
    hosts.dns.publish("app", &[]);
    let texts = ["`app` no longer exists", "restore the name's DNS record"];
    hosts.await_status(ALL, 3, &texts).await;
    hosts.dns.publish("app", &[Network::BRIDGE_IPV4.into()]);
    hosts.assert_one_limit(CLIENT).await;
}
