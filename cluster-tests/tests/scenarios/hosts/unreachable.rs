//! A live peer whose address does not resolve by ARP leaves room in the send buffer for the other peers.

use cluster_tests::{DEADLINE, Hosts, wait_until};

use super::{ALL, FIRST_TWO, THIRD};

/// A small buffer lets one such peer do what takes three with the usual default of `net.core.wmem_max`.
const SEND_BUFFER_BYTES: usize = 64 << 10;

#[tokio::test]
async fn healthy_nodes_share_one_limit_while_the_datagrams_for_a_peer_wait_for_arp() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.configure_network(THIRD, "ip address add 10.77.0.33/24 dev eth0");
    hosts.set_variable(THIRD, "WEIR_ADVERTISE", Some("10.77.0.33:7946"));
    hosts.start();
    hosts.await_status(ALL, 0, &["3 nodes, all ready"]).await;
    hosts.configure_network(THIRD, "ip address del 10.77.0.33/24 dev eth0");
    hosts.await_status(FIRST_TWO, 3, &["cannot reach weir-3"]).await;
    for node in &hosts.nodes[..2] {
        node.process().set_udp_send_buffers(SEND_BUFFER_BYTES);
    }
    hosts.configure_network(FIRST_TWO, "ip neighbour del 10.77.0.33 dev eth0");
    let mut clients = (1..).map(|number| format!("2001:db8:{number:x}::1"));
    let mut drop_count = 0.0;
    // Each round includes a new drop, so some clients meet a buffer that is as full as that peer can make it.
    for _ in 0..3 {
        drop_count = wait_until("datagrams are dropped", DEADLINE, async || {
            for client in clients.by_ref().take(5) {
                assert_eq!(count_admitted(&hosts, &client).await, Hosts::LIMIT, "{client}");
            }
            let count = hosts.nodes[0]
                .fetch_metric("weir_gossip_dropped_total", "send_blocked")
                .await?;
            (count > drop_count)
                .then_some(count)
                .ok_or(format!("{count} drops"))
        })
        .await;
    }
}

/// Sends exactly the limit of `client` to the healthy nodes in turn, and then one more request to each.
async fn count_admitted(hosts: &Hosts, client: &str) -> u64 {
    let mut admitted = 0;
    for index in FIRST_TWO.iter().cycle().take(Hosts::LIMIT as usize + 2) {
        let response = hosts.forward(*index, client).await.expect("the node responds");
        admitted += u64::from(response.is_success());
    }
    admitted
}
