//! The two laws of ADR 95, for random sequences of events.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{Rng as _, SeedableRng as _};
use serde_json::json;
use weir_kubernetes::{Kind, Objects};

use super::cluster::{
    Answer, Cluster, Edit, NAMESPACES, answers, deletion, gateway, object, policy, route, rule, write,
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

/// No state of the server lets a request for `/admin` reach the Service of `shop` without a key, so no state of the node may.
#[test]
fn no_sequence_of_events_opens_a_protected_backend() {
    let is_open = |objects: &Objects| {
        let open = [Answer::Open("shop_app_80".to_owned())];
        [80, 81]
            .into_iter()
            .any(|port| answers(objects, port, ["/admin"]) == open)
    };
    let (mut refused_count, mut delayed_count) = (0, 0);
    for seed in seeds(16) {
        let rng = &mut StdRng::seed_from_u64(seed);
        let (watches_each_namespace, are_policies_late) = (seed % 2 == 0, seed % 4 < 2);
        let mut cluster = Cluster::new(watches_each_namespace);
        let (mut log, mut last_served) = (Vec::new(), Objects::default());
        for step in 0..80 {
            let namespace = *NAMESPACES.choose(rng).unwrap();
            let edit = match rng.random_range(0..10) {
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
                if is_open(&next) {
                    refused_count += 1;
                    continue;
                }
                log.push(format!("{edit:?}"));
                // The manual excludes that a policy arrives after a later route or policy that another namespace's watch reports.
                let is_ordered = watches_each_namespace && edit.0 != Kind::Gateway;
                for other in NAMESPACES
                    .iter()
                    .filter(|one| is_ordered && **one != edit.1.namespace)
                {
                    cluster.deliver_policies(Kind::RoutePolicy, other);
                }
                match edit.0 == Kind::RoutePolicy && are_policies_late {
                    true => cluster.server = next,
                    false => cluster.apply(edit),
                }
            } else {
                log.push(format!("lists of {namespace}"));
                cluster.advance_lists(namespace);
            }
            let served = cluster.served();
            let is_safe = served == last_served || !is_open(&served);
            assert!(is_safe, "seed {seed}, step {step}:\n{}", log.join("\n"));
            delayed_count += usize::from(served != cluster.server);
            last_served = served;
        }
        cluster.settle();
    }
    assert!(refused_count > 0 && delayed_count > 0);
}

/// Each sequence runs twice, once while `blog` changes routes, policies and a Gateway, and its lists are denied or never end.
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
        let mut clusters = [(); 2].map(|()| Cluster::new(watches_each_namespace));
        clusters[1].apply(policy("blog/other", &[]));
        for step in 0..50 {
            let edit = match rng.random_range(0..12) {
                0..4 => Some(random_edit(rng, "shop", &["/shop", "/shop/admin"], &["shop"])),
                4 => Some(random_gateway_edit(rng)),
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
            let served = clusters.each_ref().map(Cluster::served);
            let [quiet, noisy] = served
                .each_ref()
                .map(|one| answers(one, 80, ["/shop", "/shop/admin"]));
            assert_eq!(quiet, noisy, "seed {seed}, step {step}");
            served_count += usize::from(matches!(quiet[0], Answer::Open(_)));
            blocked_count += usize::from(served[1] != clusters[1].server && served[0] == clusters[0].server);
        }
        clusters.iter_mut().for_each(Cluster::settle);
    }
    assert!(blocked_count > 0 && served_count > 0);
}
