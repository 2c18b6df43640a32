//! Tests of adding, removing and ejecting endpoints.

#![expect(clippy::disallowed_methods, reason = "tests need some instant to begin with")]

use std::time::Duration;

use weir_config::Config;

use super::*;

const SECOND: Duration = Duration::from_secs(1);

fn endpoint_set_from_yaml(upstream: &str) -> EndpointSet {
    let yaml = format!("node_id: a\nupstreams: [{{name: u, {upstream}}}]\n");
    let config = Config::from_yaml("test", &yaml).unwrap();
    EndpointSet::new(&Arc::new(config.upstreams[0].clone()))
}

/// Parses IP addresses, and adds the default port of targets.
fn parse_addresses(texts: &[&str]) -> Vec<SocketAddr> {
    let address = |text: &&str| SocketAddr::new(text.parse().unwrap(), 80);
    texts.iter().map(address).collect()
}

fn endpoint_statuses(endpoints: &EndpointSet) -> Vec<(String, EndpointStatus)> {
    let states = endpoints.snapshot(0).endpoints;
    let state = |state: EndpointState| (state.endpoint.address.ip().to_string(), state.status);
    states.into_iter().map(state).collect()
}

fn nth_endpoint(endpoints: &EndpointSet, index: usize) -> Arc<Endpoint> {
    Arc::clone(&endpoints.snapshot(0).endpoints[index].endpoint)
}

#[test]
fn a_name_becomes_as_many_endpoints_as_it_has_addresses_and_those_that_stay_keep_their_standing() {
    let mut endpoints = endpoint_set_from_yaml("targets: ['http://a.test', 'http://10.0.0.9']");
    let now = Instant::now();
    assert_eq!(endpoint_statuses(&endpoints).len(), 1);
    assert!(endpoints.set_addresses(0, &parse_addresses(&["10.0.0.2", "10.0.0.1"]), now));
    // The same addresses in a different order are not a change.
    assert!(!endpoints.set_addresses(0, &parse_addresses(&["10.0.0.1", "10.0.0.2", "10.0.0.1"]), now));
    let second = nth_endpoint(&endpoints, 1);
    assert!(endpoints.eject(&second, now));
    assert!(endpoints.set_addresses(0, &parse_addresses(&["10.0.0.2", "10.0.0.3"]), now));
    let expected = [
        ("10.0.0.2".to_owned(), EndpointStatus::Ejected),
        ("10.0.0.3".to_owned(), EndpointStatus::Healthy),
        ("10.0.0.9".to_owned(), EndpointStatus::Healthy),
    ];
    assert_eq!(endpoint_statuses(&endpoints), expected);
    assert!(Arc::ptr_eq(&second, &nth_endpoint(&endpoints, 0)));
    // A failed lookup removes no addresses.
    assert!(!endpoints.record_lookup_failure(0));
    assert_eq!(endpoint_statuses(&endpoints), expected);
}

#[test]
fn an_upstream_resolves_until_every_name_has_been_looked_up_or_one_has_addresses() {
    let mut endpoints = endpoint_set_from_yaml("targets: ['http://a.test', 'http://b.test']");
    assert!(endpoints.snapshot(0).is_awaiting_first_lookup);
    assert!(endpoints.record_lookup_failure(0) && endpoints.snapshot(0).is_awaiting_first_lookup);
    assert!(endpoints.record_lookup_failure(1) && !endpoints.snapshot(0).is_awaiting_first_lookup);
    assert!(endpoints.set_addresses(1, &parse_addresses(&["::1"]), Instant::now()));
    assert_eq!(nth_endpoint(&endpoints, 0).name, "b.test:80 (::1)");
}

#[test]
fn what_fails_is_left_out_within_the_share_and_comes_back_when_its_time_is_over() {
    let mut endpoints = endpoint_set_from_yaml(
        "targets: ['http://10.0.0.1', 'http://10.0.0.2'], ejection: {base_time: 10s, share_max: 0.5}",
    );
    let now = Instant::now();
    let (first, second) = (nth_endpoint(&endpoints, 0), nth_endpoint(&endpoints, 1));
    assert!(endpoints.eject(&first, now) && !endpoints.eject(&first, now));
    assert!(!endpoints.eject(&second, now));
    assert_eq!(endpoints.snapshot(0).weights(Duration::ZERO, now).values, [0, 20]);
    assert_eq!(endpoints.snapshot(0).next_readmission_at, Some(now + 10 * SECOND));
    assert!(
        !endpoints.end_expired_ejections(now + 9 * SECOND)
            && endpoints.end_expired_ejections(now + 10 * SECOND)
    );
    assert_eq!(
        endpoints.snapshot(0).weights(Duration::ZERO, now).values,
        [20, 20]
    );
}

#[test]
fn when_none_stands_well_all_are_used() {
    let mut endpoints = endpoint_set_from_yaml(
        "targets: ['http://10.0.0.1', {url: 'http://10.0.0.2', weight: 3}], health: {path: /}, \
         ejection: {share_max: 1}",
    );
    let now = Instant::now();
    let (first, second) = (nth_endpoint(&endpoints, 0), nth_endpoint(&endpoints, 1));
    assert!(endpoints.record_health_check(&first, false, now));
    assert_eq!(endpoints.snapshot(0).weights(Duration::ZERO, now).values, [0, 60]);
    assert!(endpoints.eject(&second, now));
    assert!(endpoints.snapshot(0).is_panic_mode());
    assert_eq!(
        endpoints.snapshot(0).weights(Duration::ZERO, now).values,
        [20, 60]
    );
}

#[test]
fn a_slow_start_raises_the_share_of_what_comes_back_but_not_at_the_start() {
    let mut endpoints = endpoint_set_from_yaml(
        "targets: ['http://a.test', 'http://10.0.0.9'], slow_start: 20s, ejection: {base_time: 1s}",
    );
    let (now, slow) = (Instant::now(), 20 * SECOND);
    endpoints.set_addresses(0, &parse_addresses(&["10.0.0.1"]), now);
    assert_eq!(endpoints.snapshot(0).weights(slow, now).values, [20, 20]);
    assert!(endpoints.eject(&nth_endpoint(&endpoints, 0), now));
    let back = now + SECOND;
    assert!(endpoints.end_expired_ejections(back));
    let at = |after: Duration| endpoints.snapshot(0).weights(slow, back + after);
    assert_eq!(
        (at(Duration::ZERO).values, at(Duration::ZERO).valid_until),
        (vec![1, 20], Some(back + SECOND))
    );
    assert_eq!(at(10 * SECOND).values, [10, 20]);
    assert_eq!((at(slow).values, at(slow).valid_until), (vec![20, 20], None));
    // An address that is added later also gets a slow start.
    endpoints.set_addresses(0, &parse_addresses(&["10.0.0.1", "10.0.0.2"]), back + slow);
    assert_eq!(
        endpoints.snapshot(0).weights(slow, back + slow).values,
        [20, 1, 20]
    );
}

/// Returns the endpoints of one name, with these priorities.
fn endpoint_set_with_priorities(priorities: &[u32], more: &str) -> EndpointSet {
    let mut endpoints = endpoint_set_from_yaml(&format!("targets: ['http://a.test'], {more}"));
    let address = |(host, &priority)| EndpointAddress {
        priority,
        ..SocketAddr::from(([10, 0, 0, host], 80)).into()
    };
    let addresses: Vec<_> = (1..).zip(priorities).map(address).collect();
    endpoints.set_addresses(0, &addresses, Instant::now());
    endpoints
}

#[test]
fn a_standby_is_used_only_while_all_endpoints_before_it_are_out() {
    let (mut endpoints, now) = (endpoint_set_with_priorities(&[0, 0, 10], ""), Instant::now());
    let weights = |endpoints: &EndpointSet| endpoints.snapshot(0).weights(Duration::ZERO, now).values;
    assert_eq!(weights(&endpoints), [20, 20, 0]);
    assert!(endpoints.eject(&nth_endpoint(&endpoints, 0), now));
    assert_eq!(weights(&endpoints), [0, 20, 0]);
    // This ejection exceeds `share_max`, but is allowed because there is a standby.
    assert!(endpoints.eject(&nth_endpoint(&endpoints, 1), now));
    assert_eq!(weights(&endpoints), [0, 0, 20]);
    assert!(
        !endpoints.readmit(&nth_endpoint(&endpoints, 2), now)
            && endpoints.readmit(&nth_endpoint(&endpoints, 0), now)
    );
    assert_eq!(weights(&endpoints), [20, 0, 0]);
}

#[test]
fn an_unroutable_address_never_replaces_a_routable_one() {
    let unroutable = EndpointAddress::new(parse_addresses(&["::2"])[0], 0, |_| false);
    let (mut endpoints, now) = (
        endpoint_set_with_priorities(&[0, unroutable.priority], ""),
        Instant::now(),
    );
    endpoints.eject(&nth_endpoint(&endpoints, 0), now);
    assert_eq!(endpoints.snapshot(0).weights(Duration::ZERO, now).values, [20, 0]);
    let alone = endpoint_set_with_priorities(&[unroutable.priority], "").snapshot(0);
    assert_eq!(
        (alone.weights(Duration::ZERO, now).values, alone.is_panic_mode()),
        (vec![20], false)
    );
}

#[test]
fn a_probe_ends_an_ejection_only_if_the_server_was_down_during_it() {
    let mut endpoints = endpoint_set_from_yaml("targets: ['http://10.0.0.1', 'http://10.0.0.2']");
    let (first, now) = (nth_endpoint(&endpoints, 0), Instant::now());
    for _ in 0..2 {
        assert!(!endpoints.record_probe(&first, false, now));
        assert!(endpoints.eject(&first, now));
        let ended = [true, false, true, true].map(|is_up| endpoints.record_probe(&first, is_up, now));
        assert_eq!(ended, [false, false, true, false]);
        assert_eq!(endpoint_statuses(&endpoints)[0].1, EndpointStatus::Healthy);
    }
}

fn reload(endpoints: &EndpointSet, upstream: &str, now: Instant) -> EndpointSet {
    endpoints.reconfigured(
        &endpoint_set_from_yaml(upstream).config,
        HealthTransfer::Share,
        now,
    )
}

#[test]
fn a_server_is_recognized_whatever_its_position_weight_and_base_path() {
    let mut before =
        endpoint_set_from_yaml("targets: ['http://10.0.0.1/a', 'http://10.0.0.1/b', 'http://a.test']");
    let now = Instant::now();
    before.set_addresses(2, &parse_addresses(&["10.0.0.2"]), now);
    let targets = "targets: [{url: 'http://a.test', weight: 2}, 'http://10.0.0.1/c', 'http://10.0.0.1/a', \
                   'http://10.0.0.1/a2', 'http://10.0.0.1:81/a']";
    let after = reload(&before, targets, now);
    let origin = |member: &Arc<Endpoint>| before.find(&member.server).map(|it| it.target_index);
    let origins: Vec<_> = after.members.iter().map(origin).collect();
    assert_eq!(origins, [Some(2), Some(1), Some(0), None, None]);
    assert_eq!(nth_endpoint(&after, 0).weight, 2);
}

#[test]
fn the_servers_that_a_reload_adds_start_slowly_and_the_others_continue() {
    let (now, slow) = (Instant::now(), 20 * SECOND);
    let first = endpoint_set_from_yaml("targets: ['http://10.0.0.1'], slow_start: 20s");
    let second = reload(
        &first,
        "targets: ['http://10.0.0.1', 'http://10.0.0.2'], slow_start: 20s",
        now,
    );
    let later = now + 10 * SECOND;
    let all = "targets: ['http://10.0.0.1', 'http://10.0.0.2', 'http://a.test'], slow_start: 20s";
    let mut third = reload(&second, all, later);
    third.set_addresses(2, &parse_addresses(&["10.0.0.3"]), later);
    assert_eq!(third.snapshot(0).weights(slow, later).values, [20, 10, 1]);
}

#[test]
fn a_longer_slow_start_does_not_resume_a_ramp_that_has_ended() {
    let (now, both) = (Instant::now(), "targets: ['http://10.0.0.1', 'http://10.0.0.2']");
    let first = endpoint_set_from_yaml("targets: ['http://10.0.0.1']");
    let second = reload(&first, &format!("{both}, slow_start: 2s"), now);
    let later = now + 8 * SECOND;
    let third = reload(&second, &format!("{both}, slow_start: 5m"), later);
    assert_eq!(third.snapshot(0).weights(300 * SECOND, later).values, [20, 20]);
}

#[test]
fn an_edit_ends_the_ejections_whose_cause_it_may_have_removed() {
    use crate::telemetry::metrics::UpstreamFailure::{Connect, ResponseTimeout};
    let upstream = |path: &str, timeout: &str| {
        format!("targets: ['http://10.0.0.1{path}', 'http://10.0.0.2'], response_timeout: {timeout}")
    };
    for (cause, edited, connects_alike, stays_ejected) in [
        (ResponseTimeout, upstream("", "2s"), true, false),
        (ResponseTimeout, upstream("", "500ms"), true, true),
        (Connect, upstream("", "2s"), true, true),
        (Connect, upstream("/v2", "1s"), true, false),
        (Connect, upstream("", "1s").replace("0.2", "0.2/v2"), true, true),
        (Connect, upstream("", "1s"), false, false),
    ] {
        let (mut before, now) = (endpoint_set_from_yaml(&upstream("", "1s")), Instant::now());
        let failing = nth_endpoint(&before, 0);
        failing.server.record_cause(Some(cause));
        assert!(before.eject(&failing, now));
        reload(&before, &edited, now).forget_ejections(&before.config, connects_alike);
        assert_eq!(failing.server.ejection_end().is_some(), stays_ejected, "{edited}");
    }
}

#[test]
fn a_new_priority_from_dns_does_not_end_an_ejection() {
    let (mut endpoints, now) = (endpoint_set_with_priorities(&[5, 5], ""), Instant::now());
    assert!(endpoints.eject(&nth_endpoint(&endpoints, 0), now));
    assert!(endpoints.set_addresses(0, &parse_addresses(&["10.0.0.1", "10.0.0.2"]), now));
    assert_eq!(endpoint_statuses(&endpoints)[0].1, EndpointStatus::Ejected);
}
