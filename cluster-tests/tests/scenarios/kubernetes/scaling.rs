//! Scales and updates a Deployment while clients keep sending requests. Each pod has its own name and address.

#![expect(
    clippy::disallowed_methods,
    reason = "it says how long real processes take, so it reads the real clock"
)]

use std::cell::RefCell;
use std::time::{Duration, Instant};

use cluster_tests::clients::failover::FailoverClient;
use cluster_tests::clients::load_balancer::LoadBalancer;
use cluster_tests::clients::traffic::Traffic;
use cluster_tests::discovery::pods::{HEADLESS_SERVICE_NAME, PodSettings};
use cluster_tests::{Client, DEADLINE, Pods, Tally, Window, wait_until};
use hyper::StatusCode;
use tokio::sync::watch;
use tokio::time::sleep;

const CLIENT_IDENTITY: &str = "client";
/// How long windows last in bounded mode: `5s` in the pods' settings.
const WINDOW_LENGTH: Duration = Duration::from_secs(5);

/// Hits that the client may use up in each change of the Deployment.
const HITS_PER_SCALING_STEP: u64 = 60;

/// The environment variable that sets the number of rounds of DNS flapping. The default is one round.
const DNS_FLAP_ROUNDS_VAR: &str = "WEIR_FLAP_ROUNDS";
/// The hits that the client may use in each round of DNS flapping.
const HITS_PER_FLAP_ROUND: u64 = 250;

#[tokio::test]
async fn one_limit_holds_from_no_pod_to_ten_and_back_at_once() {
    cluster_tests::require!(Namespaces, DnsServer);
    run_scaling_scenario(&[1, 3, 10, 3]).await;
}

#[tokio::test]
async fn one_limit_holds_while_pods_come_and_go_one_by_one() {
    cluster_tests::require!(Namespaces, DnsServer);
    let replicas: Vec<usize> = (1..=10).chain((1..10).rev()).collect();
    run_scaling_scenario(&replicas).await;
}

/// Scales to each count in `replicas` and then to zero, while one rate-limited client sends requests. Exactly the limit must be
/// admitted, because departing pods hand over their counts and new pods receive all counts. Other clients send continuously,
/// and none of their requests may fail.
async fn run_scaling_scenario(replicas: &[usize]) {
    let limit = HITS_PER_SCALING_STEP * (replicas.len() as u64 + 1);
    let most = replicas.iter().copied().max().unwrap_or_default();
    let settings = PodSettings {
        hit_limit: limit,
        ..PodSettings::default()
    };
    let mut pods = Pods::create_unstarted(most, settings).await;
    let mut caller = FailoverClient::new(CLIENT_IDENTITY, &pods.nodes);
    let upstream = pods.upstream.clone();
    let allowance = watch::Sender::new(0);
    let known = watch::Sender::new(0);
    let last = *replicas.last().expect("some steps");
    let script = async {
        let mut former = 0;
        let mut running: Option<(LoadBalancer, Traffic)> = None;
        for &count in replicas {
            let before = *known.borrow();
            pods.publish_in_dns(0..count);
            let since = Instant::now();
            if count > former {
                pods.start(former..count);
            } else {
                pods.stop(count..former).await;
            }
            let all: Vec<usize> = (0..count).collect();
            let took = pods.await_peers(&all, since).await;
            for pod in &mut pods.nodes[..count] {
                pod.await_ready().await;
            }
            println!("{former} to {count} pods: see each other after {took:.2?}");
            let (_, traffic) = running.get_or_insert_with(|| {
                let service = LoadBalancer::new(&pods.nodes);
                let traffic = Traffic::start(1, service.endpoints());
                (service, traffic)
            });
            traffic.await_more_responses(20).await;
            // From here on, the client sends requests during every scaling step.
            allowance.send_modify(|allowed| *allowed += HITS_PER_SCALING_STEP);
            let mut progress = known.subscribe();
            let more = progress.wait_for(|known| *known >= before + 10).await;
            drop(more.expect("the sender outlives the script"));
            former = count;
        }
        let (_service, traffic) = running.expect("some steps");
        let answered: u64 = traffic
            .stop()
            .await
            .iter()
            .map(|(_, seen)| seen.answered_count())
            .sum();
        println!("FIGURE scaled under load to {replicas:?} pods: {answered} requests, 0 failed");
        assert_eq!(pods.upstream.request_count(Traffic::CLIENT_IDENTITY), answered);
        allowance.send_replace(u64::MAX);
    };
    let call = caller.send_until_denied(last, &upstream, allowance.subscribe(), &known);
    tokio::join!(script, call);
    println!("answers {:?}", caller.counts_by_node_and_admission());
    assert_eq!(caller.admitted_count(), limit);
    assert_eq!(upstream.request_count(CLIENT_IDENTITY), limit);
    pods.publish_in_dns([]);
    pods.stop(0..last).await;
}

/// Each round changes the DNS records every 200 ms, as many times as a five-second TTL would allow in ten minutes. The pods
/// query at their usual rate, and get a different answer each time. [`DNS_FLAP_ROUNDS_VAR`] sets the number of rounds.
#[tokio::test]
async fn no_count_is_lost_while_dns_flaps() {
    cluster_tests::require!(Namespaces, DnsServer);
    let rounds: u64 =
        std::env::var(DNS_FLAP_ROUNDS_VAR).map_or(1, |rounds| rounds.parse().expect("a number of rounds"));
    let limit = HITS_PER_FLAP_ROUND * rounds + 50;
    let mut pods = Pods::create_unstarted(
        5,
        PodSettings {
            hit_limit: limit,
            ..PodSettings::default()
        },
    )
    .await;
    pods.publish_in_dns(0..3);
    pods.start(0..3);
    pods.await_peers(&[0, 1, 2], Instant::now()).await;
    for pod in &mut pods.nodes[..3] {
        pod.await_ready().await;
    }
    let mut caller = FailoverClient::new(CLIENT_IDENTITY, &pods.nodes);
    let upstream = pods.upstream.clone();
    let allowance = watch::Sender::new(0);
    let known = watch::Sender::new(0);
    // Rounds alternate between scaling up and scaling back down.
    let last = if rounds % 2 == 1 { 1..5 } else { 0..3 };
    let last: Vec<usize> = last.collect();
    let script = async {
        let since = Instant::now();
        for round in 0..rounds {
            allowance.send_modify(|allowed| *allowed += HITS_PER_FLAP_ROUND);
            flap_dns_records(&mut pods, round % 2 == 0).await;
        }
        println!("FIGURE DNS flapped for {:.0?}: {rounds} rounds", since.elapsed());
        pods.publish_in_dns(last.iter().copied());
        pods.await_peers(&last, Instant::now()).await;
        allowance.send_replace(u64::MAX);
    };
    let call = caller.send_until_denied(last.len(), &upstream, allowance.subscribe(), &known);
    tokio::join!(script, call);
    println!("answers {:?}", caller.counts_by_node_and_admission());
    assert_eq!(caller.admitted_count(), limit);
}

/// Changes the DNS records 120 times in about 30 seconds. Meanwhile, scales from three pods to four if `is_growing`, or else
/// back to the original three.
async fn flap_dns_records(pods: &mut Pods, is_growing: bool) {
    for change in 0..120 {
        match change % 5 {
            0 => pods.dns.publish(HEADLESS_SERVICE_NAME, &[]),
            1 => pods.dns.publish_empty(HEADLESS_SERVICE_NAME),
            2 => pods.publish_in_dns([change % 3]),
            3 => pods.publish_in_dns([4, 3]),
            _ => pods.publish_in_dns(0..5),
        }
        match (change, is_growing) {
            (40, true) => pods.start(3..4),
            (80, true) => pods.stop(0..1).await,
            (90, true) => pods.start(4..5),
            (40, false) => pods.stop(4..5).await,
            (80, false) => pods.start(0..1),
            (90, false) => pods.stop(3..4).await,
            _ => {}
        }
        sleep(Duration::from_millis(200)).await;
        let alone = pods.nodes[1].fetch_metric("weir_alone_seconds", "").await;
        assert_eq!(alone, Ok(0.0), "DNS does not part who has met");
    }
}

/// Replaces the pods one at a time, starting each new pod before stopping an old one, as with `maxSurge: 1, maxUnavailable: 0`.
async fn replace_all_pods(pods: &mut Pods, service: &LoadBalancer, traffic: &mut Traffic) {
    for old in 0..3 {
        let new = old + 3;
        pods.publish_in_dns(old..=new);
        pods.start(new..new + 1);
        pods.nodes[new].await_ready().await;
        service.await_readiness(new, true).await;
        traffic.await_more_responses(50).await;
        pods.publish_in_dns(old + 1..=new);
        pods.stop(old..old + 1).await;
        traffic.assert_no_failure();
    }
}

#[tokio::test]
async fn a_rolling_update_in_gossip_mode_loses_no_request_and_no_count() {
    cluster_tests::require!(Namespaces, DnsServer);
    let limit = 300;
    let mut pods = Pods::create_unstarted(
        6,
        PodSettings {
            hit_limit: limit,
            ..PodSettings::default()
        },
    )
    .await;
    let service = start_initial_pods(&mut pods).await;
    let mut traffic = Traffic::start(2, service.endpoints());
    let mut caller = FailoverClient::new(CLIENT_IDENTITY, &pods.nodes);
    let upstream = pods.upstream.clone();
    let allowance = watch::Sender::new(limit - 50);
    let known = watch::Sender::new(0);
    let script = async {
        replace_all_pods(&mut pods, &service, &mut traffic).await;
        allowance.send_replace(u64::MAX);
    };
    let call = caller.send_until_denied(3, &upstream, allowance.subscribe(), &known);
    tokio::join!(script, call);
    println!("answers {:?}", caller.counts_by_node_and_admission());
    assert_eq!(caller.admitted_count(), limit);
    assert_eq!(upstream.request_count(CLIENT_IDENTITY), limit);
    stop_and_verify_traffic(&pods, traffic).await;
}

#[tokio::test]
async fn a_rolling_update_in_bounded_mode_loses_no_request_and_exceeds_no_limit() {
    cluster_tests::require!(Namespaces, DnsServer);
    run_bounded_scaling_scenario(6, replace_all_pods).await;
}

#[tokio::test]
async fn three_pods_become_ten_in_bounded_mode_and_lose_no_request_and_exceed_no_limit() {
    cluster_tests::require!(Namespaces, DnsServer);
    run_bounded_scaling_scenario(10, async |pods, service, traffic| {
        pods.publish_in_dns(0..10);
        pods.start(3..10);
        for (new, node) in (3..10).zip(&mut pods.nodes[3..10]) {
            node.await_ready().await;
            service.await_readiness(new, true).await;
        }
        traffic.await_more_responses(50).await;
    })
    .await;
}

/// Starts three pods in bounded mode on a network of `hosts` hosts, and applies `change` to them. Meanwhile, one client exceeds
/// its limit in every window, and other clients send continuously.
async fn run_bounded_scaling_scenario(
    hosts: usize,
    change: impl AsyncFnOnce(&mut Pods, &LoadBalancer, &mut Traffic),
) {
    let limit = 30;
    let settings = PodSettings {
        hit_limit: limit,
        limit_period: "5s",
        sync_mode: "bounded",
        ..PodSettings::default()
    };
    let mut pods = Pods::create_unstarted(hosts, settings).await;
    let service = start_initial_pods(&mut pods).await;
    let mut traffic = Traffic::start(2, service.endpoints());
    let tally = RefCell::new(Tally::default());
    let is_over = watch::Sender::new(false);
    let script = async {
        change(&mut pods, &service, &mut traffic).await;
        // Stop the background traffic, so that a busy machine has capacity for the rate-limited client.
        stop_and_verify_traffic(&pods, traffic).await;
        // The first window that is divided only among the current pods.
        let first = Window::current(WINDOW_LENGTH).next().start_ms;
        wait_until("the limit is used up in two windows", DEADLINE, async || {
            match count_exhausted_windows_since(&tally.borrow(), first, limit) {
                0 | 1 => Err(format!("{:?}", tally.borrow().counts_by_window_start())),
                _ => Ok(()),
            }
        })
        .await;
        is_over.send_replace(true);
    };
    // Use several connections. On a busy machine, one connection could be too slow to use up the limit.
    let call = async || {
        let mut client = Client::new(CLIENT_IDENTITY);
        while !*is_over.borrow() {
            let answer = client.try_get(service.endpoints().next()).await;
            tally.borrow_mut().record(&answer.expect("no request fails"));
            sleep(Duration::from_millis(80)).await;
        }
    };
    tokio::join!(script, call(), call(), call(), call());
    let tally = tally.into_inner();
    println!("by window: {:?}", tally.counts_by_window_start());
    assert!(
        tally.unexpected_statuses().is_empty(),
        "{:?}",
        tally.unexpected_statuses()
    );
    let most = tally
        .counts_by_window_start()
        .values()
        .map(|count| count.admitted)
        .max();
    assert!(
        most <= Some(limit),
        "{most:?} of {limit} were admitted in a window"
    );
}

/// Returns the number of finished windows in which exactly `limit` requests were admitted. Counts only windows that started at
/// or after `first`, in Unix milliseconds.
fn count_exhausted_windows_since(tally: &Tally, first: u64, limit: u64) -> usize {
    let windows = tally.counts_by_window_start().range(first..);
    // Skip the last window, which may still admit requests.
    let ended = windows.rev().skip(1);
    ended.filter(|(_, count)| count.admitted == limit).count()
}

/// A pod may found a bounded cluster alone only if DNS shows that it is the only pod. Otherwise, two pods that start separately
/// could each found one.
#[tokio::test]
async fn no_bounded_pod_founds_a_cluster_alone_before_dns_shows_it_alone() {
    cluster_tests::require!(Namespaces, DnsServer);
    let settings = PodSettings {
        hit_limit: 10,
        limit_period: "5s",
        sync_mode: "bounded",
        ..PodSettings::default()
    };
    let mut pods = Pods::create_unstarted(2, settings).await;
    pods.start(0..1);
    // The pod becomes ready when the join grace period ends.
    pods.nodes[0].await_ready().await;
    // Wait for the first window that starts after the pod. The pod has no share of the earlier window in any case.
    wait_until("it waits for another node", DEADLINE, async || {
        let share = pods.nodes[0]
            .check_has_token_share(Window::current(WINDOW_LENGTH))
            .await;
        match share {
            Err(why) if why.contains("1 of the 2 nodes") => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
    let mut client = Client::new(CLIENT_IDENTITY);
    let denied = client.get(&pods.nodes[0]).await;
    assert_eq!(denied.status, StatusCode::TOO_MANY_REQUESTS);

    pods.publish_in_dns(0..2);
    wait_until("it knows that there is another", DEADLINE, async || {
        match pods.nodes[0].fetch_metric("weir_discovery_addresses", "").await? {
            2.0 => Ok(()),
            addresses => Err(format!("{addresses} addresses")),
        }
    })
    .await;
    assert!(
        pods.nodes[0]
            .check_has_token_share(Window::current(WINDOW_LENGTH))
            .await
            .is_err()
    );

    pods.publish_in_dns(0..1);
    wait_until("it is alone, and founds", DEADLINE, async || {
        pods.nodes[0]
            .check_has_token_share(Window::current(WINDOW_LENGTH))
            .await
    })
    .await;
    assert_eq!(client.get(&pods.nodes[0]).await.status, StatusCode::OK);
}

/// Starts the first three pods, and returns a load balancer that acts as their Service.
async fn start_initial_pods(pods: &mut Pods) -> LoadBalancer {
    pods.publish_in_dns(0..3);
    pods.start(0..3);
    pods.await_peers(&[0, 1, 2], Instant::now()).await;
    for pod in &mut pods.nodes[..3] {
        pod.await_ready().await;
    }
    LoadBalancer::new(&pods.nodes)
}

/// Stops the clients once they have received enough responses, and asserts that their count equals the upstream's request
/// count.
async fn stop_and_verify_traffic(pods: &Pods, mut traffic: Traffic) {
    traffic.await_total_responses(170).await;
    let answered: u64 = traffic
        .stop()
        .await
        .iter()
        .map(|(_, seen)| seen.answered_count())
        .sum();
    println!("FIGURE pods changed under load: {answered} requests, 0 failed");
    assert_eq!(pods.upstream.request_count(Traffic::CLIENT_IDENTITY), answered);
}
