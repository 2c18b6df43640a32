//! A listed address that does not answer is a note, unless a node is known to be missing.

use cluster_tests::Hosts;

use super::{ALL, ALLOW_GOSSIP, BLOCK_GOSSIP, CLIENT, FIRST_TWO, SEEDS, THIRD};

#[tokio::test]
async fn a_spare_seed_is_a_note_and_further_addresses_of_a_member_are_not() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    // Hosts with a floating address set `ip_nonlocal_bind`, which must not make every seed look like their own.
    hosts.configure_network(
        ALL,
        "ip address add 10.77.0.1$N/24 dev eth0; echo 1 > /proc/sys/net/ipv4/ip_nonlocal_bind",
    );
    // Like a Service address, this one belongs to no host.
    hosts.configure_network(ALL, "iptables --wait --table nat --append OUTPUT --destination 10.77.0.50 --jump DNAT --to 10.77.0.1$((N % 2 + 1))");
    hosts.network.add_ipv6();
    let third = hosts.network.host(2);
    hosts
        .dns
        .publish("weir-3", &[third.address(), third.ipv6().into()]);
    hosts.edit_config(
        ALL,
        "weir-3:7946]",
        "weir-3:7946, 10.77.0.112:7946, 10.77.0.50:7946, 10.77.0.99:7946]",
    );
    hosts.start();
    hosts
        .await_status(ALL, 0, &["gets no answer from 10.77.0.99:7946: "])
        .await;
    hosts.assert_one_limit(CLIENT).await;
    hosts
        .await_status(ALL, 0, &["gets no answer from 10.77.0.99:7946: "])
        .await;
    assert_eq!(
        hosts.nodes[0].fetch_metric("weir_problems", "seed-silent").await,
        Ok(0.0)
    );
    let (_, denials) = hosts.run(0, "limits denials").await;
    assert!(
        denials.contains(CLIENT) && !denials.contains("No records from"),
        "{denials}"
    );
}

#[tokio::test]
async fn a_node_that_never_connected_is_missing_from_every_report() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    const COMMANDS: [&str; 6] = [
        "limits top",
        "limits set per-client 10/year",
        "mode gossip",
        "usage --rule per-client",
        "limits denials",
        "limits ban per-client 192.0.2.66 --for 1h",
    ];
    hosts.edit_config(ALL, "by: ip", "by: ip\n    report: true");
    hosts.configure_network(THIRD, BLOCK_GOSSIP);
    hosts.start();
    hosts
        .await_status(
            FIRST_TWO,
            3,
            &[
                "no answer from 10.77.0.13:7946 (weir-3)",
                "only 2 of 3 nodes",
                "allow UDP",
            ],
        )
        .await;
    hosts
        .await_status(
            THIRD,
            3,
            &[
                "no live peers",
                "10.77.0.11:7946 (weir-1), 10.77.0.12:7946 (weir-2)",
            ],
        )
        .await;
    assert_eq!(
        hosts.nodes[0].fetch_metric("weir_problems", "seed-silent").await,
        Ok(1.0)
    );
    for command in COMMANDS {
        let (_, output) = hosts.run(0, command).await;
        assert!(output.contains("10.77.0.13:7946"), "{command}: {output}");
    }
    hosts.configure_network(THIRD, ALLOW_GOSSIP);
    hosts.assert_one_limit(CLIENT).await;
    for command in COMMANDS {
        let (code, output) = hosts.run(0, command).await;
        assert!(
            code == Some(0) && !output.contains("10.77.0.13:7946"),
            "{command}: {output}"
        );
    }
}

#[tokio::test]
async fn a_stale_dns_record_of_a_node_that_has_left_is_not_reported() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.edit_config(ALL, SEEDS, "dns: [peers:7946]");
    hosts.edit_config(ALL, "min_replicas: 3", "min_replicas: 2");
    let mut listed = Vec::from_iter(ALL.iter().map(|index| hosts.network.host(*index).address()));
    hosts.dns.publish("peers", &listed);
    hosts.start();
    hosts.await_status(ALL, 0, &["3 nodes, all ready"]).await;
    hosts.nodes[2].terminate();
    hosts.await_status(FIRST_TWO, 0, &["2 nodes, all ready"]).await;
    // By the time that this address is reported, the stopped node has been silent for at least as long.
    listed.push([10, 77, 0, 99].into());
    hosts.dns.publish("peers", &listed);
    hosts
        .await_status(FIRST_TWO, 0, &["gets no answer from 10.77.0.99:7946: "])
        .await;
}

#[tokio::test]
async fn a_seed_that_never_resolved_is_missing_from_usage_reports() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.edit_config(ALL, "by: ip", "by: ip\n    report: true");
    hosts.dns.publish("weir-3", &[]);
    hosts.configure_network(THIRD, BLOCK_GOSSIP);
    hosts.start();
    hosts
        .await_status(FIRST_TWO, 3, &["2 nodes, all ready", "weir-3:7946"])
        .await;
    let (_, output) = hosts.run(0, "usage --rule per-client").await;
    assert!(output.contains("no node answers at weir-3:7946"), "{output}");
}

#[tokio::test]
async fn a_stopped_seed_is_not_missing_from_an_earlier_window() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut hosts = Hosts::install().await;
    hosts.edit_config(ALL, "by: ip", "by: ip\n    report: true");
    hosts.start();
    hosts.assert_one_limit(CLIENT).await;
    hosts.nodes[2].terminate();
    hosts.await_status(FIRST_TWO, 3, &["only 2 of 3 nodes"]).await;
    for (window, is_missing) in [("previous", false), ("current", true)] {
        let (code, output) = hosts
            .run(0, &format!("usage --rule per-client --window {window}"))
            .await;
        assert_eq!(
            (code, output.contains("no node answers")),
            (Some(0), is_missing),
            "{output}"
        );
    }
}
