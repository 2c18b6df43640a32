//! A Deployment is scaled and updated while clients call on: pods come and go, each with a name and an address of its own.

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

/// The variable that says how many rounds DNS flaps: one, if it is not set.
const DNS_FLAP_ROUNDS_VAR: &str = "WEIR_FLAP_ROUNDS";
/// Hits that the client may use up in each round of that.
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

/// Goes through these numbers of replicas, and then to none, while one client calls. Whoever leaves takes no hit with it,
/// and whoever comes knows them all: so exactly the limit is admitted. Others send without a break, and none of their
/// requests fails.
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
            // From now on it calls through every change.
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

/// As many changes as ten minutes bring where answers hold for five seconds, but one every fifth of a second: the pods
/// look no more often for it, and find something else each time. That is a round; [`DNS_FLAP_ROUNDS_VAR`] asks for more.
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
    // Each round undoes what the one before did to the pods.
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

/// Changes what DNS lists 120 times in half a minute, while three pods become four, or those four the three again.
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

/// One more pod than before, never one less: what `maxSurge: 1, maxUnavailable: 0` says.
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
        for new in 3..10 {
            pods.nodes[new].await_ready().await;
            service.await_readiness(new, true).await;
        }
        traffic.await_more_responses(50).await;
    })
    .await;
}

/// Has `change` happen to three pods of `hosts` in bounded mode, while one client asks for more than its limit in each
/// window, and others send without a break.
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
        // What a busy machine has left is for the client with the limit.
        stop_and_verify_traffic(&pods, traffic).await;
        // The first window that those that are there now have among themselves.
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
    // Over several connections: where a busy machine makes each answer late, one would not ask for all of the limit.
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

/// How many windows that started at `first` or later, in Unix milliseconds, have ended with all of `limit` admitted.
fn count_exhausted_windows_since(tally: &Tally, first: u64, limit: u64) -> usize {
    let windows = tally.counts_by_window_start().range(first..);
    // Another may still be admitted in the last one.
    let ended = windows.rev().skip(1);
    ended.filter(|(_, count)| count.admitted == limit).count()
}

/// Each of two pods that start apart would be right to found a cluster if it were alone. DNS says whether it is.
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
    // The join grace is over: nobody is waited for any more.
    pods.nodes[0].await_ready().await;
    // The first window that it was there for from the start: of the one before it has no share in any case.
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

/// The first three pods, as a Service shows them to clients.
async fn start_initial_pods(pods: &mut Pods) -> LoadBalancer {
    pods.publish_in_dns(0..3);
    pods.start(0..3);
    pods.await_peers(&[0, 1, 2], Instant::now()).await;
    for pod in &mut pods.nodes[..3] {
        pod.await_ready().await;
    }
    LoadBalancer::new(&pods.nodes)
}

/// Stops the clients once they were a load, and holds what they saw against what came upstream.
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
