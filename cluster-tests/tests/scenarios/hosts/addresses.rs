//! A node advertises an address that its peers can reach, without a setting.

use std::net::IpAddr;

use cluster_tests::host::clock::now_unix_ms;
use cluster_tests::{DEADLINE, Hosts, wait_until};

use super::{ALL, BLOCK_GOSSIP, CLIENT, SEEDS, THIRD};

const GOSSIP_ADDRESSES: &[&str] = &["10.77.0.11:7946", "10.77.0.12:7946", "10.77.0.13:7946"];
/// Adds a default route that leads to no peer. As in containers, its interface has the same address on every host.
const ADD_DEFAULT_ROUTE: &str = "ip link add eth1 type veth peer name outside; ip address add 172.18.0.2/16 dev eth1; \
    ip link set eth1 up; ip link set outside up; ip route add default dev eth1";
const ADD_TUNNEL: &str = "ip address add 10.88.0.$N/24 dev eth0";
const REMOVE_TUNNEL: &str = "ip address del 10.88.0.$N/24 dev eth0";

/// Starts the nodes while they cannot find each other, and lets each admit two requests. All advertise `guess`.
async fn start_separately(hosts: &mut Hosts, guess: &str) {
    hosts.start();
    hosts.await_status(ALL, 3, &["1 node, all ready", guess]).await;
    assert_eq!(hosts.send(CLIENT, 6).await, 6);
}

/// Lists the address of each host under the name `peers`.
fn publish_peers(hosts: &Hosts) {
    let addresses = ALL.iter().map(|index| hosts.network.host(*index).address());
    hosts.dns.publish("peers", &Vec::from_iter(addresses));
}

#[tokio::test]
async fn the_example_with_host_names_enforces_one_limit() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.configure_network(ALL, ADD_DEFAULT_ROUTE);
    hosts.start();
    hosts.await_status(ALL, 0, GOSSIP_ADDRESSES).await;
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn the_only_seed_takes_its_address_from_the_first_contact() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.edit_config(ALL, SEEDS, "seeds: [weir-1:7946]");
    hosts.start();
    hosts.await_status(ALL, 0, GOSSIP_ADDRESSES).await;
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn late_dns_records_correct_the_address_and_keep_the_counts() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.configure_network(ALL, ADD_DEFAULT_ROUTE);
    hosts.edit_config(ALL, SEEDS, "dns: [peers:7946]");
    start_separately(&mut hosts, "172.18.0.2:7946").await;
    publish_peers(&hosts);
    hosts.await_status(ALL, 0, GOSSIP_ADDRESSES).await;
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn a_node_without_a_default_route_starts_and_then_finds_its_ipv6_address() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.network.add_ipv6();
    hosts.edit_config(ALL, SEEDS, "dns: [peers:7946]");
    hosts.edit_config(ALL, "0.0.0.0:7946", "'[::]:7946'");
    start_separately(&mut hosts, "127.0.0.1:7946").await;
    let addresses = ALL
        .iter()
        .map(|index| IpAddr::from(hosts.network.host(*index).ipv6()));
    hosts.dns.publish("peers", &Vec::from_iter(addresses));
    hosts
        .await_status(ALL, 0, &["[fd00:77::b]:7946", "[fd00:77::d]:7946"])
        .await;
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn a_late_tunnel_corrects_the_address_despite_a_spare_seed_behind_the_default_route() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.configure_network(ALL, ADD_DEFAULT_ROUTE);
    hosts.edit_config(
        ALL,
        SEEDS,
        "seeds: [10.1.0.1:7946, 10.88.0.11:7946, 10.88.0.12:7946, 10.88.0.13:7946]",
    );
    start_separately(&mut hosts, "172.18.0.2:7946").await;
    hosts.configure_network(ALL, ADD_TUNNEL);
    hosts
        .await_status(ALL, 0, &["10.88.0.11:7946", "10.88.0.13:7946"])
        .await;
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn bounded_mode_admits_nothing_before_the_correction_and_one_limit_afterward() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.configure_network(ALL, ADD_DEFAULT_ROUTE);
    hosts.edit_config(ALL, SEEDS, "dns: [peers:7946]");
    hosts.edit_config(ALL, "mode: gossip", "mode: bounded");
    hosts.edit_config(ALL, "10/year", "10/5s");
    hosts.start();
    hosts
        .await_status(ALL, 3, &["1 node, all ready", "172.18.0.2:7946"])
        .await;
    assert_eq!(hosts.send(CLIENT, 6).await, 0);
    publish_peers(&hosts);
    hosts.await_status(ALL, 0, GOSSIP_ADDRESSES).await;
    await_whole_limit_in_one_window(&hosts).await;
}

/// Fails if a client exceeds the limit of a window of five seconds, and waits until one gets all of it.
async fn await_whole_limit_in_one_window(hosts: &Hosts) {
    let mut clients = (1..).map(|number| format!("2001:db8:{number}::1"));
    wait_until(
        "a client gets its whole limit in one window",
        DEADLINE,
        async || {
            let window = || now_unix_ms() / 5_000;
            let first = window();
            let admitted = hosts.send(&clients.next().expect("an endless range"), 30).await;
            let windows = window() - first + 1;
            assert!(
                admitted <= windows * Hosts::LIMIT,
                "{admitted} in {windows} windows"
            );
            ((admitted, windows) == (Hosts::LIMIT, 1))
                .then_some(())
                .ok_or(format!("{admitted} in {windows} windows"))
        },
    )
    .await;
}

#[tokio::test]
async fn a_node_behind_nat_is_diagnosed_and_works_with_an_explicit_address() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.configure_network(THIRD, "ip address add 172.26.64.2/32 dev eth0; \
         for peer in 11 12; do ip route add 10.77.0.$peer dev eth0 src 172.26.64.2; done; \
         iptables --wait --table nat --append PREROUTING --protocol udp --dport 7946 --jump DNAT --to 172.26.64.2; \
         iptables --wait --table nat --append POSTROUTING --source 172.26.64.2 --jump SNAT --to 10.77.0.13");
    hosts.start();
    hosts
        .await_status(
            ALL,
            3,
            &[
                "cannot reach weir-3 (172.26.64.2:7946)",
                "set its `cluster.advertise`",
            ],
        )
        .await;
    hosts.set_variable(THIRD, "WEIR_ADVERTISE", Some("10.77.0.13:7946"));
    hosts.restart(THIRD).await;
    hosts.await_status(ALL, 0, GOSSIP_ADDRESSES).await;
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn dual_stack_nodes_use_ipv6_if_ipv4_is_blocked() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.network.add_ipv6();
    for (index, node) in hosts.nodes.iter().enumerate() {
        let host = hosts.network.host(index);
        hosts
            .dns
            .publish(node.id(), &[host.address(), host.ipv6().into()]);
    }
    hosts.configure_network(ALL, BLOCK_GOSSIP);
    hosts.edit_config(ALL, "0.0.0.0:7946", "'[::]:7946'");
    hosts.start();
    hosts
        .await_status(
            ALL,
            0,
            &["[fd00:77::b]:7946", "[fd00:77::c]:7946", "[fd00:77::d]:7946"],
        )
        .await;
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn a_wrong_explicit_address_is_kept_and_reported_in_bounded_mode() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.edit_config(ALL, "mode: gossip", "mode: bounded");
    hosts.edit_config(ALL, "10/year", "10/5s");
    hosts.set_variable(THIRD, "WEIR_ADVERTISE", Some("10.77.0.99:7946"));
    hosts.start();
    hosts
        .await_status(ALL, 3, &["cannot reach weir-3 (10.77.0.99:7946)"])
        .await;
}

/// Starts the nodes on a second network, which `ADD_TUNNEL` creates. The test reaches them over the first.
async fn start_in_tunnel(hosts: &mut Hosts) {
    hosts.configure_network(ALL, ADD_DEFAULT_ROUTE);
    hosts.configure_network(ALL, ADD_TUNNEL);
    for (node, number) in hosts.nodes.iter().zip(11..) {
        hosts.dns.publish(node.id(), &[[10, 88, 0, number].into()]);
    }
    hosts.start();
    hosts
        .await_status(ALL, 0, &["3 nodes, all ready", "10.88.0.13:7946"])
        .await;
}

fn move_third_host(hosts: &Hosts) {
    hosts.configure_network(
        THIRD,
        &format!("{REMOVE_TUNNEL}; ip address add 10.88.0.33/24 dev eth0"),
    );
    hosts.dns.publish("weir-3", &[[10, 88, 0, 33].into()]);
}

#[tokio::test]
async fn a_derived_address_follows_the_host_and_keeps_the_counts() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    start_in_tunnel(&mut hosts).await;
    assert_eq!(hosts.send(CLIENT, 3).await, 3);
    move_third_host(&hosts);
    hosts.await_status(ALL, 0, &["10.88.0.33:7946"]).await;
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn bounded_mode_keeps_its_limit_while_an_address_changes() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.edit_config(ALL, "mode: gossip", "mode: bounded");
    hosts.edit_config(ALL, "10/year", "10/5s");
    start_in_tunnel(&mut hosts).await;
    move_third_host(&hosts);
    await_whole_limit_in_one_window(&hosts).await;
    hosts.await_status(ALL, 0, &["10.88.0.33:7946"]).await;
}

#[tokio::test]
async fn a_tunnel_that_is_down_does_not_move_the_address_to_the_default_route() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    start_in_tunnel(&mut hosts).await;
    hosts.configure_network(THIRD, REMOVE_TUNNEL);
    hosts
        .await_status(THIRD, 3, &["no live peers", "10.88.0.13:7946"])
        .await;
    hosts.configure_network(THIRD, ADD_TUNNEL);
    hosts.await_status(ALL, 0, &["10.88.0.13:7946"]).await;
    assert!(!hosts.nodes[2].read_log().contains("172.18.0.2"));
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn an_explicit_address_does_not_follow_the_host() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.set_variable(THIRD, "WEIR_ADVERTISE", Some("10.88.0.13:7946"));
    start_in_tunnel(&mut hosts).await;
    move_third_host(&hosts);
    hosts
        .await_status(ALL, 3, &["cannot reach weir-3 (10.88.0.13:7946)"])
        .await;
}
