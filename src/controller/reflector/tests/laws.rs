//! The two laws of ADR 95, for random sequences of events.

use std::collections::BTreeSet;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{Rng as _, SeedableRng as _};
use serde_json::json;
use weir_kubernetes::{ControllerOptions, Kind, Objects};

use super::cluster::{
    Answer, Cluster, Edit, NAMESPACES, answers, deletion, gateway, labeled, listener_set, object, policy,
    route, rule, write,
};

/// Returns the seeds to try; `WEIR_TEST_SEEDS` overrides their number for a longer search.
fn seeds(default: u64) -> std::ops::Range<u64> {
    0..std::env::var("WEIR_TEST_SEEDS").map_or(default, |text| text.parse().expect("it is a number"))
}

/// Returns a change of a route or policy in `namespace`, with rules for `prefixes` and the Services of `backends`.
fn random_edit(rng: &mut StdRng, namespace: &str, prefixes: &[&str], backends: &[&str]) -> Edit {
    let name = format!("{namespace}/{}", ["a", "b"].choose(rng).unwrap());
    let keys = format!("{namespace}/keys");
    match rng.random_range(0..9) {
        0..4 => {
            let rules = (0..rng.random_range(1..3)).map(|_| {
                let (prefix, backend) = (prefixes.choose(rng).unwrap(), backends.choose(rng).unwrap());
                rule(prefix, backend, rng.random_bool(0.4))
            });
            route(&name, "infra/web", &rules.collect::<Vec<_>>())
        }
        4 | 5 => deletion(Kind::HttpRoute, &name),
        6 | 7 => {
            let targets: Vec<_> = ["a", "b", "web"].into_iter().filter(|_| rng.random()).collect();
            policy(&keys, &targets)
        }
        _ => deletion(Kind::RoutePolicy, &keys),
    }
}

fn random_gateway_edit(rng: &mut StdRng) -> Edit {
    let ports = &[80, 81][..rng.random_range(1..3)];
    match rng.random_range(0..6) {
        0 => gateway("infra/web", "Same", ports),
        1 | 2 => gateway("infra/web", "All", ports),
        3 => policy("infra/all", &[]),
        4 => policy("infra/all", &["web"]),
        _ => deletion(Kind::RoutePolicy, "infra/all"),
    }
}

/// Returns the answers to a request for `/admin` on both ports of the Gateway.
fn admin_answers(objects: &Objects) -> [Answer; 2] {
    answers(objects, [(80, "/admin"), (81, "/admin")])
}

/// Runs random changes of three namespaces that compete for `/admin` on one host. After each step, calls `is_allowed` with the
/// node's answer, and those of the server since both were last equal. The server never gets into a state that `is_refused`.
fn check_sequences(
    has_stalls: bool,
    is_refused: impl Fn(&Answer) -> bool,
    is_allowed: impl Fn(&Answer, &BTreeSet<Answer>) -> bool,
) {
    let (mut refused_count, mut delayed_count) = (0, 0);
    for seed in seeds(8) {
        let rng = &mut StdRng::seed_from_u64(seed);
        let (watches_each_namespace, are_policies_late) = (seed % 2 == 0, seed % 4 < 2);
        let mut cluster = Cluster::new(watches_each_namespace);
        let (mut log, mut last_served) = (Vec::new(), cluster.served());
        let (mut expected, mut served) = (admin_answers(&cluster.server), admin_answers(&last_served));
        let mut history = expected.clone().map(|one| BTreeSet::from([one]));
        for step in 0..80 {
            let namespace = *NAMESPACES.choose(rng).unwrap();
            let edit = match rng.random_range(0..12) {
                0..5 => Some(random_edit(
                    rng,
                    namespace,
                    &["/", "/admin"],
                    &["shop", namespace],
                )),
                5 | 6 => Some(random_gateway_edit(rng)),
                _ => None,
            };
            if let Some(edit) = edit {
                let mut next = cluster.server.clone();
                write(&mut next, edit.clone());
                let answers = admin_answers(&next);
                if answers.iter().any(&is_refused) {
                    refused_count += 1;
                    continue;
                }
                expected = answers;
                log.push(format!(
                    "{:?} {}: {:?}",
                    edit.0,
                    edit.1,
                    edit.2.as_ref().map(|one| one.to_value().to_string())
                ));
                // The manual excludes that a policy arrives after a later route or policy that another namespace's watch reports.
                let is_ordered = watches_each_namespace && edit.0 != Kind::Gateway;
                for other in NAMESPACES
                    .iter()
                    .filter(|one| is_ordered && **one != edit.1.namespace)
                {
                    cluster.deliver(Kind::RoutePolicy, other);
                }
                match edit.0 == Kind::RoutePolicy && are_policies_late {
                    true => cluster.server = next,
                    false => cluster.apply(edit),
                }
            } else if has_stalls && rng.random_bool(0.2) {
                log.push("stall".to_owned());
                cluster.node.stall();
            } else {
                log.push(format!("lists of {namespace}"));
                cluster.advance_lists(namespace);
            }
            if cluster.served() != last_served {
                last_served = cluster.served();
                served = admin_answers(&last_served);
            }
            let is_current = last_served == cluster.server && !cluster.node.has_waiting_changes();
            for ((answer, past), current) in served.iter().zip(&mut history).zip(&expected) {
                if is_current {
                    past.clear();
                }
                past.insert(current.clone());
                assert!(
                    is_allowed(answer, past),
                    "seed {seed}, step {step}: {answer:?} after {past:?}\n{}",
                    log.join("\n")
                );
            }
            log.push(format!("    server: {expected:?}, node: {served:?}"));
            delayed_count += usize::from(!is_current);
        }
        cluster.settle();
    }
    assert!(refused_count > 0 && delayed_count > 0);
}

#[test]
fn no_sequence_of_events_opens_a_protected_backend() {
    let [open, protected] = [Answer::Open, Answer::Protected].map(|answer| answer("shop_app_80".to_owned()));
    check_sequences(
        true,
        |answer| *answer == open,
        |answer, past| *answer != open || !past.contains(&protected),
    );
}

/// This includes the rules that move between namespaces.
#[test]
fn a_path_that_is_always_protected_reaches_no_backend_without_a_key() {
    let is_open = |answer: &Answer| matches!(answer, Answer::Open(_));
    check_sequences(false, is_open, |answer, _| !is_open(answer));
}

#[test]
fn a_path_that_is_always_served_does_not_fail_before_a_stall() {
    let is_served = |answer: &Answer| matches!(answer, Answer::Open(_) | Answer::Protected(_));
    check_sequences(
        false,
        |answer| *answer == Answer::Closed,
        |answer, past| is_served(answer) || !past.iter().all(is_served),
    );
}

/// Each sequence runs twice, once while `blog` changes routes, policies and a Gateway, and its lists are denied or never end. A
/// change of the shared Gateway may wait until `blog` has stalled, so time passes after each step in the sequences that have one.
#[test]
fn a_namespace_neither_changes_nor_delays_the_routes_of_another() {
    let (mut blocked_count, mut served_count) = (0, 0);
    for seed in seeds(12) {
        let (rng, noise) = (
            &mut StdRng::seed_from_u64(seed),
            &mut StdRng::seed_from_u64(!seed),
        );
        // A watch of all namespaces has one list, which a single namespace cannot deny.
        let watches_each_namespace = seed % 4 != 0;
        let changes_gateway = seed % 3 != 0;
        let mut clusters = [(); 2].map(|()| Cluster::new(watches_each_namespace));
        clusters[1].apply(policy("blog/other", &[]));
        for step in 0..50 {
            let edit = match rng.random_range(0..12) {
                0..4 => Some(random_edit(rng, "shop", &["/shop", "/shop/admin"], &["shop"])),
                4 if changes_gateway => Some(random_gateway_edit(rng)),
                _ => None,
            };
            let listed = *["shop", "infra"].choose(rng).unwrap();
            for cluster in &mut clusters {
                match edit.clone() {
                    Some(edit) => cluster.apply(edit),
                    None => cluster.advance_lists(listed),
                }
            }
            let noisy = &mut clusters[1];
            for _ in 0..3 {
                match (noise.random_range(0..9), seed % 4) {
                    (0, _) => noisy.apply(gateway("blog/web", ["All", "Same"].choose(noise).unwrap(), &[80])),
                    (1, _) => noisy.apply(object(Kind::LimitPolicy, "blog/limit", &json!({"step": step}))),
                    (2 | 3, 1) => noisy.advance_lists("blog"),
                    (2 | 3, 2) => noisy.deny_lists("blog"),
                    // No grant lets `blog` use the Service of `other`.
                    _ => noisy.apply(random_edit(
                        noise,
                        "blog",
                        &["/blog", "/news"],
                        &["blog", "other"],
                    )),
                }
            }
            for cluster in clusters.iter_mut().filter(|_| changes_gateway) {
                cluster.node.stall();
            }
            let served = clusters.each_ref().map(Cluster::served);
            let [quiet, noisy] = served
                .each_ref()
                .map(|one| answers(one, [(80, "/shop"), (80, "/shop/admin")]));
            assert_eq!(quiet, noisy, "seed {seed}, step {step}");
            served_count += usize::from(matches!(quiet[0], Answer::Open(_)));
            blocked_count += usize::from(served[1] != clusters[1].server && served[0] == clusters[0].server);
        }
        clusters.iter_mut().for_each(Cluster::settle);
    }
    assert!(blocked_count > 0 && served_count > 0);
}

/// The kinds of objects through which a namespace affects the routes of others.
const SHARED_KINDS: [Kind; 7] = [
    Kind::Gateway,
    Kind::ListenerSet,
    Kind::Namespace,
    Kind::GatewayClass,
    Kind::Service,
    Kind::ReferenceGrant,
    Kind::LimitPolicy,
];

/// Returns a new version of an object of one of the [`SHARED_KINDS`].
fn shared_edit(kind: Kind, step: usize) -> Edit {
    let port = 1000 + u16::try_from(step).unwrap();
    let (name, spec) = match kind {
        Kind::Gateway => return gateway("infra/web", "All", &[80, port]),
        Kind::ListenerSet => return listener_set("infra/set", "All", &[port]),
        Kind::Namespace => return labeled("shop", &step.to_string()),
        Kind::GatewayClass => (
            "/weir",
            json!({"controllerName": ControllerOptions::default().controller, "description": step.to_string()}),
        ),
        Kind::Service => ("infra/app", json!({"ports": [{"port": 80}, {"port": port}]})),
        Kind::LimitPolicy => ("shop/limit", json!({"step": step})),
        _ => ("infra/other", json!({"to": [{"name": step.to_string()}]})),
    };
    object(kind, name, &spec)
}

#[test]
fn a_stream_of_competing_changes_delays_each_by_only_a_few_lists() {
    let kinds = SHARED_KINDS.map(Some).into_iter().chain([None]);
    for (seed, changing_kind) in seeds(48).zip(kinds.cycle()) {
        check_stream(seed, changing_kind);
    }
}

/// Every change replaces a protected match for the same path, so it must wait for all earlier ones. An object of
/// `changing_kind` keeps changing too.
fn check_stream(seed: u64, changing_kind: Option<Kind>) {
    // Each namespace needs two of its turns for a list.
    const LIST_STEPS: usize = 2 * NAMESPACES.len();
    let rng = &mut StdRng::seed_from_u64(seed);
    let mut cluster = Cluster::new(!seed.is_multiple_of(3));
    let parent = match changing_kind {
        Some(Kind::ListenerSet) => json!({"kind": "ListenerSet", "namespace": "infra", "name": "set"}),
        _ => json!({"namespace": "infra", "name": "web"}),
    };
    let shares_service = matches!(changing_kind, Some(Kind::Service | Kind::ReferenceGrant));
    let policy_step = rng.random_range(0..2 * LIST_STEPS);
    let mut waiting = Vec::new();
    for step in 0..20 * LIST_STEPS {
        for namespace in NAMESPACES.into_iter().filter(|_| rng.random()) {
            let backend = if shares_service { "infra" } else { namespace };
            let mut rule = rule("/admin", backend, true);
            rule["matches"][0]["headers"] = json!([{"name": namespace, "value": step.to_string()}]);
            let spec = json!({"parentRefs": [parent], "rules": [rule]});
            let edit = object(Kind::HttpRoute, &format!("{namespace}/admin"), &spec);
            waiting.push((step, edit.clone()));
            cluster.apply(edit);
        }
        // The manual excludes that a policy and a route change during every list.
        let is_due = |kind: &Kind| *kind != Kind::LimitPolicy || step % (2 * LIST_STEPS) == policy_step;
        if let Some(kind) = changing_kind.filter(is_due) {
            cluster.apply(shared_edit(kind, step));
        }
        if step == LIST_STEPS {
            cluster.apply(policy("shop/keys", &[]));
        }
        cluster.advance_lists(NAMESPACES[step % NAMESPACES.len()]);
        let served = cluster.served();
        for (applied, (kind, name, version)) in waiting.clone() {
            if served.get(kind, &name) == version.as_ref() {
                waiting.retain(|(step, edit)| edit.1 != name || *step > applied);
            }
        }
        // A change can wait for two groups, each of which needs two lists after the one in progress.
        let oldest = waiting.first().map_or(step, |(step, _)| *step);
        assert!(
            step - oldest <= 8 * LIST_STEPS,
            "seed {seed}, {changing_kind:?}: step {oldest} waits in step {step}"
        );
    }
    cluster.settle();
}
