//! Pods discover each other through a real DNS server, regardless of when and in what form the records appear.
//!
//! The tests print the measurements for `benches/README.md`. Each wait for peers fails after `DEADLINE`, which is half the minute
//! that chitchat would need without Weir's own peer discovery.

#![expect(
    clippy::disallowed_methods,
    reason = "it says how long real processes take, so it reads the real clock"
)]

use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use cluster_tests::clients::failover::fetch_total_hits;
use cluster_tests::clients::traffic::Traffic;
use cluster_tests::discovery::dns_server::NameServer;
use cluster_tests::discovery::pods::{HEADLESS_SERVICE_NAME, IpFamily, PodSettings};
use cluster_tests::{Client, DEADLINE, Network, Node, Pods, wait_until};
use hyper::StatusCode;

/// In some containers, `resolv.conf` is written only after the start, and it may change later.
#[tokio::test]
async fn the_name_of_an_upstream_is_found_once_resolv_conf_says_whom_to_ask() {
    cluster_tests::require!(Namespaces, DnsServer);
    let settings = PodSettings {
        upstream_host: Some("app"),
        ..PodSettings::default()
    };
    let mut pods = Pods::create_unstarted(1, settings).await;
    pods.dns.publish("app", &[Network::BRIDGE_IPV4.into()]);
    let nobody = "nameserver 10.77.0.99\noptions timeout:1 attempts:1\n";
    for former in [None, Some(nobody)] {
        pods.dns.replace_resolv_conf(former);
        pods.start(0..1);
        pods.nodes[0].await_ready().await;
        let mut client = Client::new(Traffic::CLIENT_IDENTITY);
        let status = client.get(&pods.nodes[0]).await.status;
        assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE, "{former:?}");
        pods.dns.write_resolv_conf();
        wait_until("the upstream is found", DEADLINE, async || {
            match client.get(&pods.nodes[0]).await.status {
                StatusCode::OK => Ok(()),
                status => Err(format!("{status} after {former:?}")),
            }
        })
        .await;
        pods.nodes[0].kill();
    }
}

/// Pods serve requests while DNS is unavailable, and discover each other once it works again.
#[tokio::test]
async fn pods_that_can_ask_no_name_server_serve_and_meet_once_they_can() {
    cluster_tests::require!(Namespaces, DnsServer);
    type Change = fn(&NameServer);
    let troubles: [(&str, Change, Change); 3] = [
        (
            "no resolv.conf",
            |names| names.replace_resolv_conf(None),
            NameServer::write_resolv_conf,
        ),
        (
            "an empty resolv.conf",
            |names| names.replace_resolv_conf(Some("")),
            NameServer::write_resolv_conf,
        ),
        ("a silent name server", NameServer::pause, NameServer::resume),
    ];
    let mut pods = Pods::create_unstarted(3, PodSettings::default()).await;
    pods.publish_in_dns(0..3);
    for (trouble, begin, end) in troubles {
        begin(&pods.dns);
        pods.start(0..3);
        let mut client = Client::new(trouble);
        for pod in &mut pods.nodes {
            pod.await_ready().await;
            assert_eq!(client.get(pod).await.status, StatusCode::OK, "{trouble}");
            let failed = pod.fetch_metric("weir_discovery_lookups_total", "failed").await;
            assert!(failed.as_ref().is_ok_and(|times| *times > 0.0), "{failed:?}");
            assert_eq!(pod.peer_ids_in_state("live").await, Ok(Vec::new()), "{trouble}");
            assert_eq!(pod.fetch_metric("weir_discovery_name_failing", "").await, Ok(1.0));
            let alone = pod.fetch_metric("weir_alone_seconds", "").await;
            assert!(alone.as_ref().is_ok_and(|time| *time > 0.0), "{alone:?}");
            let peers = pod
                .fetch_admin_json("/v1/peers")
                .await
                .expect("the admin API answers");
            assert!(peers["names"][0]["error"].is_string(), "{trouble}: {peers}");
        }
        end(&pods.dns);
        let took = pods.await_peers(&[0, 1, 2], Instant::now()).await;
        println!("FIGURE {trouble}: 3 pods see each other {took:.2?} after that is over");
        pods.nodes.iter_mut().for_each(Node::kill);
    }
}

/// Verifies that name resolution on the harness's hosts behaves as it does in a pod.
#[tokio::test]
async fn a_host_sees_the_records_of_the_moment_through_its_search_domains() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut network = Network::with_hosts(1);
    let server = NameServer::start(&network).await;
    network.set_etc_dir(&server.etc_dir());
    let look_up = || {
        let ask = format!("getent ahostsv4 {HEADLESS_SERVICE_NAME} || true");
        let output = network.host(0).run_command("sh", &["-c", &ask]);
        let addresses = output.lines().filter_map(|line| line.split(' ').next());
        let mut found: Vec<String> = addresses.map(str::to_owned).collect();
        found.sort();
        found.dedup();
        found
    };
    let ip = |last| IpAddr::from([10, 77, 0, last]);
    assert_eq!(look_up(), Vec::<String>::new());
    server.publish(HEADLESS_SERVICE_NAME, &[ip(11), ip(12)]);
    assert_eq!(look_up(), ["10.77.0.11", "10.77.0.12"]);
    server.publish(HEADLESS_SERVICE_NAME, &[ip(12)]);
    assert_eq!(look_up(), ["10.77.0.12"]);
    server.publish_empty(HEADLESS_SERVICE_NAME);
    assert_eq!(look_up(), Vec::<String>::new());
}

#[tokio::test]
async fn pods_that_start_at_once_see_each_other_at_once() {
    cluster_tests::require!(Namespaces, DnsServer);
    for count in [1, 3, 10] {
        let mut pods = Pods::create_unstarted(count, PodSettings::default()).await;
        let all: Vec<usize> = (0..count).collect();
        pods.publish_in_dns(0..count);
        let started = Instant::now();
        pods.start(0..count);
        let took = pods.await_peers(&all, started).await;
        println!("FIGURE {count} pods listed at boot: see each other {took:.2?} after the first was started");
        for pod in &mut pods.nodes {
            pod.await_ready().await;
        }
        println!(
            "FIGURE {count} pods listed at boot: all ready after {:.2?}",
            started.elapsed()
        );
        if count > 1 {
            let met = pods.discovery_time();
            println!(
                "FIGURE {count} pods listed at boot: see each other {met:.2?} after the last one listened"
            );
        }
    }
}

/// Until the endpoints of a new Service are known, DNS servers report either that the name does not exist or that it has no
/// address. After that, they may at first list only some of the pods.
#[tokio::test]
async fn pods_whose_records_come_late_see_each_other_soon_after() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut pods = Pods::create_unstarted(3, PodSettings::default()).await;
    pods.start(0..3);
    let looked = async |pods: &Pods, times: f64| {
        for pod in &pods.nodes {
            wait_until("it looks on", DEADLINE, async || {
                let looks = pod
                    .fetch_metric("weir_discovery_lookups_total", "nothing")
                    .await?;
                if looks >= times {
                    Ok(())
                } else {
                    Err(format!("{looks} times"))
                }
            })
            .await;
        }
    };
    // The fourth DNS lookup happens two seconds after the first.
    looked(&pods, 4.0).await;
    pods.dns.publish_empty(HEADLESS_SERVICE_NAME);
    looked(&pods, 6.0).await;
    for pod in &mut pods.nodes {
        pod.await_ready().await;
    }
    pods.publish_in_dns(0..3);
    let took = pods.await_peers(&[0, 1, 2], Instant::now()).await;
    println!("FIGURE records late: 3 pods see each other {took:.2?} after their records appear");
}

/// Simulates managed clusters, where CoreDNS caches responses for 30 seconds, including responses that list no pods.
#[tokio::test]
async fn pods_have_one_limit_once_they_are_ready_though_a_cache_says_that_there_is_nobody() {
    cluster_tests::require!(Namespaces, DnsServer);
    let settings = PodSettings {
        hit_limit: 5,
        ..PodSettings::default()
    };
    let mut pods = Pods::create_unstarted(3, settings).await;
    pods.dns.add_cache(&pods.network).await;
    pods.start(0..3);
    for pod in &pods.nodes {
        wait_until("it was told that there is nobody", DEADLINE, async || {
            match pod
                .fetch_metric("weir_discovery_lookups_total", "nothing")
                .await?
            {
                0.0 => Err("it has not asked yet".to_owned()),
                _ => Ok(()),
            }
        })
        .await;
    }
    pods.publish_in_dns(0..3);
    let published = Instant::now();
    for pod in &mut pods.nodes {
        pod.await_ready().await;
    }
    println!(
        "FIGURE behind a cache: 3 pods are ready {:.2?} after their records appear",
        published.elapsed()
    );
    for pod in &pods.nodes {
        let live = pod.peer_ids_in_state("live").await;
        assert!(
            live.as_ref().is_ok_and(|live| !live.is_empty()),
            "{} counts alone",
            pod.id()
        );
    }
    assert_shared_limit_of_five(&pods).await;
}

/// Two clusters start separately and do not know of each other. They can merge only because nodes keep querying DNS after they
/// have found peers.
#[tokio::test]
async fn islands_merge_once_dns_shows_both() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut pods = Pods::create_unstarted(6, PodSettings::default()).await;
    pods.network.partition(&[&[0, 1, 2], &[3, 4, 5]]);
    for island in [0..3, 3..6] {
        pods.publish_in_dns(island.clone());
        pods.start(island.clone());
        pods.await_peers(&island.collect::<Vec<_>>(), Instant::now())
            .await;
    }
    let mut client = Client::new("client");
    for pod in [0, 3] {
        assert_eq!(client.get(&pods.nodes[pod]).await.status, StatusCode::OK);
    }
    pods.publish_in_dns(0..6);
    pods.network.heal();
    let took = pods.await_peers(&[0, 1, 2, 3, 4, 5], Instant::now()).await;
    println!("FIGURE islands: two clusters of 3 are one {took:.2?} after DNS shows both");
    wait_until("the counts of both are one", DEADLINE, async || {
        match client.get(&pods.nodes[5]).await.remaining_hits() {
            Some(remaining) if remaining < 1_000 - 3 => Ok(()),
            remaining => Err(format!("{remaining:?} remain")),
        }
    })
    .await;
}

#[tokio::test]
async fn a_pod_of_another_cluster_at_a_listed_address_stays_a_stranger() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut pods = Pods::create_unstarted(4, PodSettings::default()).await;
    pods.start(0..3);
    pods.publish_in_dns(0..3);
    pods.await_peers(&[0, 1, 2], Instant::now()).await;
    pods.stop(2..3).await;
    // Create two stale records: one address now belongs to another cluster, and the other never had a pod.
    pods.move_to_other_cluster(2);
    pods.publish_in_dns(0..4);
    pods.start(2..3);
    pods.nodes[2].await_ready().await;
    for (pod, name) in [(2, "the stranger"), (0, "a member")] {
        wait_until("both refuse each other", DEADLINE, async || {
            let refused = pods.nodes[pod]
                .fetch_metric("weir_gossip_dropped_total", "")
                .await?;
            if refused > 0.0 {
                Ok(())
            } else {
                Err(format!("{name} refused nothing"))
            }
        })
        .await;
    }
    pods.await_peers(&[0, 1], Instant::now()).await;
    pods.await_peers(&[2], Instant::now()).await;
}

#[tokio::test]
async fn the_example_of_a_headless_service_is_one_limit_for_all_pods() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut pods = Pods::create_unstarted(3, PodSettings::default()).await;
    let upstream = format!("http://{}", pods.upstream.address());
    pods.use_example_config(
        "headless-service.yaml",
        &[("http://app:80", &upstream), ("5/minute", "5/year")],
    );
    pods.publish_in_dns(0..3);
    pods.start(0..3);
    pods.await_peers(&[0, 1, 2], Instant::now()).await;
    for pod in &mut pods.nodes {
        pod.await_ready().await;
    }
    assert_shared_limit_of_five(&pods).await;
}

/// Asserts that the three pods share one limit of five. Each hit is replicated to all pods before the next request.
async fn assert_shared_limit_of_five(pods: &Pods) {
    let mut client = Client::new("client");
    for (hit, pod) in (1_u64..=7).zip((0..3).cycle()) {
        let answer = client.get(&pods.nodes[pod]).await;
        let is_admitted = answer.status == StatusCode::OK;
        assert_eq!(is_admitted, hit <= 5, "hit {hit}: {}", answer.status);
        for pod in &pods.nodes {
            wait_until(
                "each pod knows the hits of all",
                DEADLINE,
                async || match fetch_total_hits(pod.admin_address()).await? {
                    known if known == hit.min(5) => Ok(()),
                    known => Err(format!("{} knows {known}", pod.id())),
                },
            )
            .await;
        }
    }
}

/// The DNS response has too many records for one datagram, and most of them refer to pods that no longer exist.
#[tokio::test]
async fn long_answers_come_over_tcp() {
    cluster_tests::require!(Namespaces, DnsServer);
    let mut pods = Pods::create_unstarted(2, PodSettings::default()).await;
    let gone = (1..=250).map(|last| IpAddr::from([10, 77, 1, last]));
    let listed: Vec<IpAddr> = gone.chain(pods.addresses(&[0, 1])).collect();
    pods.dns.publish(HEADLESS_SERVICE_NAME, &listed);
    pods.start(0..2);
    pods.await_peers(&[0, 1], Instant::now()).await;
    let addresses = pods.nodes[0].fetch_metric("weir_discovery_addresses", "").await;
    assert_eq!(addresses, Ok(252.0));
}

/// Creates `count` pods, each listed in DNS with an IPv4 and an IPv6 address. Returns the pods and their IPv6 addresses.
async fn prepare_dual_stack_pods(count: usize) -> (Pods, Vec<IpAddr>) {
    let settings = PodSettings {
        gossip_listen: "[::]:7946",
        ..PodSettings::default()
    };
    let pods = Pods::create_unstarted(count, settings).await;
    pods.network.add_ipv6();
    let all: Vec<usize> = (0..count).collect();
    let ipv6: Vec<IpAddr> = all
        .iter()
        .map(|pod| pods.network.host(*pod).ipv6().into())
        .collect();
    let listed = [pods.addresses(&all), ipv6.clone()].concat();
    pods.dns.publish(HEADLESS_SERVICE_NAME, &listed);
    (pods, ipv6)
}

/// A dual-stack pod must not mistake either of its own addresses for a peer to wait for.
#[tokio::test]
async fn a_lone_pod_of_both_address_families_waits_for_nobody() {
    cluster_tests::require!(Namespaces, DnsServer);
    let (mut pods, _) = prepare_dual_stack_pods(1).await;
    // Set a join grace longer than the test's timeout, so that the test fails if the pod mistakes its second address for a
    // peer.
    pods.nodes[0].set_env_var("WEIR_JOIN_GRACE", Some("5m".to_owned()));
    pods.start(0..1);
    pods.nodes[0].await_ready().await;
}

/// The gossip port is available only from the SRV records, and each SRV target needs its own address lookup.
#[tokio::test]
async fn srv_records_bring_their_ports() {
    cluster_tests::require!(Namespaces, DnsServer);
    let settings = PodSettings {
        gossip_port: 1,
        ..PodSettings::default()
    };
    let mut pods = Pods::create_unstarted(3, settings).await;
    let targets: Vec<SocketAddr> = pods.nodes.iter().map(Node::gossip_address).collect();
    pods.dns.publish_srv(HEADLESS_SERVICE_NAME, &targets);
    pods.start(0..3);
    pods.await_peers(&[0, 1, 2], Instant::now()).await;
}

/// One pod is configured with its IPv4 address, one with its IPv6 address, and one detects its address. DNS lists both
/// addresses of every pod.
#[tokio::test]
async fn pods_of_both_address_families_are_one_cluster() {
    cluster_tests::require!(Namespaces, DnsServer);
    let (mut pods, ipv6) = prepare_dual_stack_pods(3).await;
    pods.set_pod_ip(1, Some(ipv6[1]));
    pods.set_pod_ip(2, None);
    pods.start(0..3);
    pods.await_peers(&[0, 1, 2], Instant::now()).await;
    let view = pods.nodes[0]
        .fetch_admin_json("/v1/peers")
        .await
        .expect("the admin API answers");
    let addresses = view["peers"].as_array().expect("a list").iter();
    let addresses: Vec<&str> = addresses
        .filter_map(|peer| peer["gossip_address"].as_str())
        .collect();
    assert_eq!(addresses.len(), 2);
    assert!(addresses.contains(&"[fd00:77::c]:7946"), "{addresses:?}");
    let mut client = Client::new("client");
    for pod in &pods.nodes {
        assert_eq!(client.get(pod).await.status, StatusCode::OK);
    }
    for pod in &pods.nodes {
        wait_until(
            "each pod knows the hits of all",
            DEADLINE,
            async || match fetch_total_hits(pod.admin_address()).await? {
                3 => Ok(()),
                known => Err(format!("{} knows {known}", pod.id())),
            },
        )
        .await;
    }
}

#[tokio::test]
async fn pods_that_have_ipv6_addresses_alone_are_one_cluster_with_one_limit() {
    cluster_tests::require!(Namespaces, DnsServer);
    let settings = PodSettings {
        hit_limit: 5,
        gossip_listen: "[::]:7946",
        ip_family: IpFamily::Ipv6,
        ..PodSettings::default()
    };
    let mut pods = Pods::create_unstarted(3, settings).await;
    for pod in 0..3 {
        let routes = pods.network.host(pod).run_command("ip", &["-4", "route"]);
        assert_eq!(routes, "", "no way leads to an IPv4 address");
    }
    pods.publish_in_dns(0..3);
    pods.start(0..3);
    pods.await_peers(&[0, 1, 2], Instant::now()).await;
    for pod in &mut pods.nodes {
        pod.await_ready().await;
    }
    assert_shared_limit_of_five(&pods).await;
}
