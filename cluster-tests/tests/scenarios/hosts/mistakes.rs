//! Each test makes one mistake, checks the diagnosis, applies the printed remedy, and counts one limit.

use std::fs;

use cluster_tests::{Hosts, Node};
use hyper::StatusCode;

use super::{ALL, ALLOW_GOSSIP, BLOCK_GOSSIP, CLIENT, FIRST_TWO, THIRD};

#[tokio::test]
async fn stateful_firewalls_need_no_rule_if_all_nodes_are_seeds() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.configure_network(
        ALL,
        "iptables --wait --append INPUT --match conntrack --ctstate ESTABLISHED --jump ACCEPT",
    );
    hosts.configure_network(ALL, BLOCK_GOSSIP);
    hosts.start();
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn stateless_firewalls_drop_all_gossip() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.configure_network(ALL, BLOCK_GOSSIP);
    hosts.start();
    hosts
        .await_status(
            FIRST_TWO,
            3,
            &[
                "no node answers at",
                "10.77.0.13:7946 (weir-3)",
                "allow UDP on that port",
            ],
        )
        .await;
    hosts.configure_network(ALL, ALLOW_GOSSIP);
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn one_node_has_another_gossip_key() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.edit_config(THIRD, "gossip.key", "other.key");
    hosts.start();
    hosts
        .await_status(
            FIRST_TWO,
            3,
            &[
                "gossip from 10.77.0.13:7946 is rejected",
                "the gossip key differs",
                "the same gossip key",
            ],
        )
        .await;
    hosts
        .await_status(
            THIRD,
            3,
            &[
                "gossip from 10.77.0.11:7946, 10.77.0.12:7946",
                "the gossip key differs",
            ],
        )
        .await;
    fs::copy(
        hosts.etc_path(0, "weir/gossip.key"),
        hosts.etc_path(2, "weir/other.key"),
    )
    .expect("both exist");
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn one_node_has_another_cluster_id() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.edit_config(THIRD, "id: shop", "id: store");
    hosts.start();
    hosts
        .await_status(FIRST_TWO, 3, &["gossip from 10.77.0.13:7946 is rejected"])
        .await;
    hosts
        .await_status(
            ALL,
            3,
            &["the cluster ID differs", "the same `cluster.id`, and restart"],
        )
        .await;
    hosts.edit_config(THIRD, "id: store", "id: shop");
    hosts.restart(THIRD).await;
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn one_node_has_another_limit() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.edit_config(THIRD, "10/year", "20/year");
    hosts.start();
    hosts
        .await_status(
            ALL,
            3,
            &[
                "3 nodes, all ready",
                "rules or identity settings differ",
                "DIFFERS",
                "reload",
            ],
        )
        .await;
    hosts.edit_config(THIRD, "20/year", "10/year");
    hosts.nodes[2].reload();
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn one_node_is_in_local_mode() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.edit_config(THIRD, "mode: gossip", "mode: local");
    hosts.start();
    hosts
        .await_status(ALL, 3, &["the sync mode on", "the same `sync.mode` and restart"])
        .await;
    hosts.edit_config(THIRD, "mode: local", "mode: gossip");
    hosts.restart(THIRD).await;
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn seeds_have_no_port() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.edit_config(THIRD, "[weir-1:7946,", "[weir-1,");
    hosts.start();
    assert!(!hosts.nodes[2].await_exit().await.success());
    let log = hosts.nodes[2].read_log();
    assert!(log.contains("cluster.seeds") && log.contains(":7946"), "{log}");
    hosts.edit_config(THIRD, "[weir-1,", "[weir-1:7946,");
    hosts.nodes[2].start();
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn seeds_have_the_wrong_port() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.edit_config(
        ALL,
        "[weir-1:7946, weir-2:7946, weir-3:7946]",
        "[weir-1:8000, weir-2:8000, weir-3:8000]",
    );
    hosts.start();
    hosts
        .await_status(
            FIRST_TWO,
            3,
            &[
                "10.77.0.13:8000 (weir-3)",
                "gossip on port 7946",
                "use that port in `cluster.seeds`",
            ],
        )
        .await;
    hosts.edit_config(
        ALL,
        "[weir-1:8000, weir-2:8000, weir-3:8000]",
        "[weir-1:7946, weir-2:7946, weir-3:7946]",
    );
    hosts.restart(ALL).await;
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn gossip_listens_on_loopback() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.edit_config(ALL, "0.0.0.0:7946", "127.0.0.1:7946");
    hosts.start();
    hosts
        .await_status(
            ALL,
            3,
            &[
                "gossips only on loopback",
                "set `cluster.gossip` (--gossip) to 0.0.0.0:7946",
            ],
        )
        .await;
    hosts.edit_config(ALL, "127.0.0.1:7946", "0.0.0.0:7946");
    hosts.restart(ALL).await;
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn all_nodes_have_one_id() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.set_variable(ALL, "WEIR_NODE_ID", Some("weir"));
    // One after the other, so that the same process is the newest in every run.
    for node in &mut hosts.nodes {
        node.start();
        node.await_log("gossip started").await;
    }
    hosts
        .await_status(ALL, 3, &["give each process its own node ID"])
        .await;
    hosts.set_variable(ALL, "WEIR_NODE_ID", None);
    hosts.restart(ALL).await;
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn all_nodes_advertise_one_address() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.set_variable(ALL, "WEIR_ADVERTISE", Some("10.77.0.11:7946"));
    hosts.start();
    let output = hosts
        .await_status(
            ALL,
            3,
            &[
                "weir-1, weir-2, weir-3 advertise the same gossip address, 10.77.0.11:7946",
                "or remove it",
            ],
        )
        .await;
    assert!(!output.contains("allow UDP"), "{output}");
    hosts.set_variable(ALL, "WEIR_ADVERTISE", None);
    hosts.restart(ALL).await;
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn one_node_lacks_the_identity_secret() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.set_variable(THIRD, "WEIR_IDENTITY_SECRET", None);
    hosts.start();
    hosts
        .await_status(
            ALL,
            3,
            &[
                "!! the identity secret differs",
                "(WEIR_IDENTITY_SECRET), and restart",
            ],
        )
        .await;
    hosts.set_variable(THIRD, "WEIR_IDENTITY_SECRET", Some(Hosts::IDENTITY_SECRET));
    hosts.restart(THIRD).await;
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn the_load_balancer_is_not_trusted() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.edit_config(ALL, "10.77.0.1/32", "10.0.2.0/24");
    hosts.start();
    hosts.await_status(ALL, 0, &["3 nodes, all ready"]).await;
    hosts.send("192.0.2.8", 45).await;
    hosts
        .await_status(
            ALL,
            3,
            &["10.77.0.1 forwards requests", "`proxy.trusted_proxies`"],
        )
        .await;
    hosts.edit_config(ALL, "10.0.2.0/24", "10.77.0.1/32");
    hosts.restart(ALL).await;
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn the_listener_is_on_loopback() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.edit_config(THIRD, "0.0.0.0:8000", "127.0.0.1:8000");
    hosts.start();
    hosts
        .await_status(
            ALL,
            0,
            &[
                "the same host can reach the LISTEN address of weir-3.",
                "set `listen`",
            ],
        )
        .await;
    assert!(hosts.forward(2, CLIENT).await.is_err());
    hosts.edit_config(THIRD, "127.0.0.1:8000", "0.0.0.0:8000");
    hosts.restart(THIRD).await;
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn one_node_lacks_the_cluster_section() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    let yaml = fs::read_to_string(hosts.etc_path(2, "weir/weir.yaml")).expect("it was installed");
    let section = yaml
        .split("\n\n")
        .find(|it| it.starts_with("cluster:"))
        .expect("the example has it");
    hosts.edit_config(THIRD, section, "# No cluster.");
    hosts.start();
    hosts
        .await_status(
            FIRST_TWO,
            3,
            &[
                "no answer from 10.77.0.13:7946 (weir-3)",
                "run `weir status` there",
            ],
        )
        .await;
    hosts
        .await_status(THIRD, 3, &["has no seeds", "give it the `cluster` section"])
        .await;
    hosts.edit_config(THIRD, "# No cluster.", section);
    hosts.restart(THIRD).await;
    hosts.assert_one_limit(CLIENT).await;
}

#[tokio::test]
async fn one_node_misses_the_reload_that_protects_a_route() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    let routes = "routes:\n- {name: api, upstream: app}\nlog:";
    hosts.edit_config(ALL, "log:", routes);
    // A further route is a legitimate difference.
    hosts.edit_config(
        THIRD,
        "log:",
        "- {name: debug, path: /debug, respond: {status: 403}}\nlog:",
    );
    hosts.start();
    hosts.await_status(ALL, 0, &["3 nodes, all ready"]).await;
    hosts.edit_config(
        ALL,
        "upstream: app}",
        "upstream: app, ip_restriction: {allow: 192.0.2.0/24}}",
    );
    hosts.nodes[..2].iter().for_each(Node::reload);
    hosts
        .await_status(
            ALL,
            3,
            &["!! the access rules of route api differ", "DIFFERS", "reload"],
        )
        .await;
    let outsider = async || hosts.forward(2, "198.51.100.1").await.ok();
    assert_eq!(outsider().await, Some(StatusCode::OK));
    hosts.nodes[2].reload();
    hosts.assert_one_limit(CLIENT).await;
    assert_eq!(outsider().await, Some(StatusCode::FORBIDDEN));
}
