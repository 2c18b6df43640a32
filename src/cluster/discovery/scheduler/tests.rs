use std::collections::{BTreeMap, HashMap};

use rand::SeedableRng;
use rand::rngs::StdRng;

use super::*;

const SECOND: Duration = Duration::from_secs(1);

fn node_address(node: u8) -> SocketAddr {
    ([10, 0, 0, node], 7946).into()
}

fn service_names() -> Vec<String> {
    vec!["peers:7946".to_owned()]
}

fn drain_contacts(search: &mut Scheduler) -> Vec<SocketAddr> {
    std::iter::from_fn(|| search.poll_address_to_contact()).collect()
}

/// Answers the one due query with `answer`, and returns the addresses to contact afterward.
fn answer_query(
    search: &mut Scheduler,
    answer: Result<Vec<SocketAddr>, ResolveError>,
    rng: &mut StdRng,
) -> Vec<SocketAddr> {
    let (now, question) = std::iter::from_fn(|| {
        let now = search.poll_timeout()?;
        search.handle_timeout(now, rng);
        Some((now, search.poll_query()))
    })
    .find_map(|(now, question)| Some((now, question?)))
    .unwrap();
    assert_eq!(search.poll_query(), None);
    search.handle_dns_answer(question.source_index, answer.map(ResolvedPeers::from), now, rng);
    drain_contacts(search)
}

#[test]
fn every_stranger_is_called_and_neither_this_node_nor_live_peers() {
    let mut rng = StdRng::seed_from_u64(1);
    let mapped = "[::ffff:10.0.0.4]:7946".parse().unwrap();
    let mut search = Scheduler::new(&["10.0.0.9:7946".to_owned()], &service_names(), node_address(1));
    search.handle_live_peers([node_address(2)], Duration::ZERO);
    search.add_local_address(node_address(5));
    let shown = vec![
        node_address(1),
        node_address(2),
        node_address(3),
        mapped,
        node_address(4),
        node_address(5),
    ];
    assert_eq!(
        answer_query(&mut search, Ok(shown), &mut rng),
        [node_address(3), node_address(4), node_address(9)]
    );
    assert_eq!(search.status().addresses, 6);
}

#[test]
fn an_incomplete_answer_never_shows_that_a_node_is_alone() {
    let mut rng = StdRng::seed_from_u64(1);
    for failed in [None, Some("SERVFAIL".to_owned())] {
        let mut search = Scheduler::new(&[], &service_names(), node_address(1));
        for _ in 0..SELF_ONLY_ANSWERS_MIN {
            let peers = ResolvedPeers {
                addresses: vec![node_address(1)],
                partial_error: failed.clone(),
            };
            search.handle_dns_answer(0, Ok(peers), SECOND, &mut rng);
        }
        assert_eq!(search.status().dns_lists_only_self, failed.is_none());
        assert_eq!(search.status().names[0].error, failed);
    }
}

#[test]
fn this_node_counts_as_an_address_whether_or_not_the_seeds_list_it() {
    for (seeds, addresses) in [(&[][..], 0), (&[1], 1), (&[2], 2), (&[1, 2], 2), (&[2, 3], 3)] {
        let seeds: Vec<_> = seeds.iter().map(|seed| node_address(*seed).to_string()).collect();
        assert_eq!(
            Scheduler::new(&seeds, &[], node_address(1)).status().addresses,
            addresses
        );
    }
}

#[test]
fn dynamic_seeds_replace_each_other_and_leave_configured_ones() {
    let mut rng = StdRng::seed_from_u64(1);
    let mut search = Scheduler::new(&[node_address(1).to_string()], &[], node_address(1));
    for (seeds, expected) in [
        (vec![node_address(1), node_address(2)], vec![node_address(2)]),
        (vec![node_address(3)], vec![node_address(3)]),
        (vec![], vec![]),
    ] {
        search.handle_dynamic_seeds(&seeds, SECOND);
        search.handle_timeout(SECOND, &mut rng);
        assert_eq!(drain_contacts(&mut search), expected);
        assert_eq!(search.status().addresses, 1 + expected.len());
        assert_eq!(search.status().dns_lists_only_self, expected.is_empty());
    }
}

#[test]
fn the_last_good_addresses_outlive_failures_and_names_that_vanish() {
    let mut rng = StdRng::seed_from_u64(1);
    let mut search = Scheduler::new(&[], &service_names(), node_address(1));
    let nothing = [
        Ok(Vec::new()),
        Err(ResolveError::NoRecords),
        Err(ResolveError::QueryFailed("late".into())),
    ];
    for answer in nothing.clone() {
        assert_eq!(answer_query(&mut search, answer, &mut rng), []);
        assert!(!search.status().dns_lists_only_self);
    }
    assert_eq!(
        answer_query(&mut search, Ok(vec![node_address(2)]), &mut rng),
        [node_address(2)]
    );
    for answer in nothing {
        assert_eq!(answer_query(&mut search, answer, &mut rng), [node_address(2)]);
        assert!(search.status().names[0].error.is_some());
    }
    assert_eq!(
        answer_query(&mut search, Ok(vec![node_address(3)]), &mut rng),
        [node_address(3)]
    );
    let status = search.status();
    assert_eq!(status.names[0].error, None);
    assert_eq!(status.lookups, [("answered", 2), ("nothing", 4), ("failed", 2)]);
}

#[test]
fn a_node_is_alone_once_two_answers_show_nobody_else() {
    let mut rng = StdRng::seed_from_u64(1);
    assert!(
        Scheduler::new(&[], &[], node_address(1))
            .status()
            .dns_lists_only_self
    );
    let own = [node_address(1).to_string()];
    assert!(
        Scheduler::new(&own, &[], node_address(1))
            .status()
            .dns_lists_only_self
    );
    let other = [node_address(2).to_string()];
    assert!(
        !Scheduler::new(&other, &[], node_address(1))
            .status()
            .dns_lists_only_self
    );

    let mut search = Scheduler::new(&own, &service_names(), node_address(1));
    assert_eq!(search.status().dns_node_count, None);
    for (shown, is_alone, nodes) in [
        (vec![node_address(1)], false, 1),
        (vec![node_address(1)], true, 1),
        (vec![node_address(1), node_address(2), node_address(3)], false, 3),
        (vec![node_address(1)], false, 1),
        (vec![node_address(1)], true, 1),
    ] {
        answer_query(&mut search, Ok(shown), &mut rng);
        let status = search.status();
        assert_eq!(
            (status.dns_lists_only_self, status.dns_node_count),
            (is_alone, Some(nodes))
        );
    }
}

/// In a dual-stack cluster, DNS lists each pod twice: with its IPv4 address and with its IPv6 address.
#[test]
fn nodes_with_an_address_of_each_family_are_counted_once() {
    let mut rng = StdRng::seed_from_u64(1);
    let mut search = Scheduler::new(&[], &service_names(), node_address(1));
    let v6 = |node: u8| format!("[fd00::{node}]:7946").parse().unwrap();
    search.add_local_address(v6(1));
    answer_query(
        &mut search,
        Ok(vec![
            node_address(1),
            node_address(2),
            node_address(3),
            v6(1),
            v6(2),
            v6(3),
        ]),
        &mut rng,
    );
    assert_eq!(search.status().dns_node_count, Some(3));
}

#[test]
fn the_pause_grows_while_alone_and_follows_the_size_of_the_cluster_afterwards() {
    let mut rng = StdRng::seed_from_u64(1);
    let mut search = Scheduler::new(&[], &service_names(), node_address(1));
    let mut pause = |search: &mut Scheduler| {
        let before = search.poll_timeout().unwrap();
        answer_query(search, Ok(vec![node_address(1)]), &mut rng);
        search.poll_timeout().unwrap() - before
    };
    for millis in [250, 500, 1_000, 2_000, 2_000, 2_000] {
        let longest_merge_time = Duration::from_millis(millis);
        let pause = pause(&mut search);
        assert!(
            (longest_merge_time.mul_f64(0.75)..=longest_merge_time).contains(&pause),
            "{pause:?} {longest_merge_time:?}"
        );
    }
    for (peers, longest_merge_time) in [(1, 7_500), (2, 7_500), (3, 10_000), (9, 25_000), (200, 30_000)] {
        let now = search.poll_timeout().unwrap();
        search.handle_live_peers((2..2 + peers).map(node_address), now);
        for _ in 0..100 {
            let pause = pause(&mut search);
            assert!(
                pause >= 5 * SECOND && pause <= Duration::from_millis(longest_merge_time),
                "{pause:?}"
            );
        }
    }
    let now = search.poll_timeout().unwrap() - 4 * SECOND;
    search.handle_live_peers([], now);
    assert_eq!(
        search.poll_timeout(),
        Some(now),
        "who lost everybody looks at once"
    );
    assert!(pause(&mut search) <= Duration::from_millis(250));
}

/// Pods of one Deployment start together, and must not all query the name server at the same moment.
#[test]
fn nodes_that_start_together_do_not_ask_together() {
    for peers in [0, 3] {
        let second_looks: BTreeSet<Duration> = (0..100)
            .map(|seed| {
                let mut rng = StdRng::seed_from_u64(seed);
                let mut search = Scheduler::new(&[], &service_names(), node_address(1));
                search.handle_live_peers((2..2 + peers).map(node_address), Duration::ZERO);
                answer_query(&mut search, Ok(vec![node_address(1)]), &mut rng);
                search.poll_timeout().unwrap()
            })
            .collect();
        assert!(second_looks.len() > 90, "{second_looks:?}");
    }
}

type DnsAnswer = Result<Vec<SocketAddr>, ResolveError>;

/// Simulated nodes that discover each other by one DNS name, with temporary network and name server faults.
struct Simulation {
    seed: u64,
    rng: StdRng,
    now: Duration,
    nodes: Vec<SimNode>,
    /// The addresses that the name server lists.
    dns_records: Vec<SocketAddr>,
    /// The answers in flight: arrival time, node, source index and result.
    pending_answers: Vec<(Duration, usize, usize, DnsAnswer)>,
    /// The cluster of each node. Members of a cluster all know each other, as with gossip.
    cluster_by_node: BTreeMap<usize, usize>,
    /// Whether there is a cache in front of the name server.
    has_dns_cache: bool,
    /// The cached DNS answers with their expiry times. The key is the query's DNS flags, and whether the query is for SRV
    /// records.
    dns_cache: HashMap<(CacheBypassFlags, bool), (Duration, DnsAnswer)>,
    contact_count: u64,
    lookup_count: u64,
}

struct SimNode {
    scheduler: Scheduler,
    address: SocketAddr,
    starts_at: Duration,
}

impl Simulation {
    fn new(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let count = rng.random_range(1..=12);
        let nodes = (1..=count).map(|node| SimNode {
            scheduler: Scheduler::new(&[], &service_names(), node_address(node)),
            address: node_address(node),
            starts_at: Duration::from_millis(rng.random_range(0..3_000)),
        });
        let nodes: Vec<_> = nodes.collect();
        Self {
            cluster_by_node: (0..nodes.len()).map(|node| (node, node)).collect(),
            seed,
            rng,
            now: Duration::ZERO,
            nodes,
            dns_records: Vec::new(),
            pending_answers: Vec::new(),
            has_dns_cache: false,
            dns_cache: HashMap::new(),
            contact_count: 0,
            lookup_count: 0,
        }
    }

    /// Returns the name server's answer. With faults, it may be stale, empty or an error.
    fn next_dns_answer(&mut self, has_faults: bool) -> Result<Vec<SocketAddr>, ResolveError> {
        match self.rng.random_range(0..10) {
            0 if has_faults => Err(ResolveError::QueryFailed("no answer".to_owned())),
            1 if has_faults => Err(ResolveError::NoRecords),
            2 if has_faults => Ok(Vec::new()),
            3..5 if has_faults => {
                let some = self.rng.random_range(0..=self.dns_records.len());
                Ok(self.dns_records.iter().take(some).copied().collect())
            }
            _ if self.dns_records.is_empty() => Err(ResolveError::NoRecords),
            _ => Ok(self.dns_records.clone()),
        }
    }

    /// Returns the answer of a cache that stores every answer for half a minute, like CoreDNS with `cache 30`.
    fn cached_answer(&mut self, question: &DnsQuery) -> DnsAnswer {
        let mut ask = |is_srv| {
            let variant = (question.cache_bypass, is_srv);
            let kept = self
                .dns_cache
                .get(&variant)
                .filter(|(until, _)| *until > self.now);
            if let Some((_, answer)) = kept {
                return answer.clone();
            }
            let answer = self.next_dns_answer(false);
            let until = self.now + 30 * SECOND;
            self.dns_cache.insert(variant, (until, answer.clone()));
            answer
        };
        let addresses = ask(false);
        if !question.always_query_srv && addresses.is_err() {
            return addresses;
        }
        ask(true).or(addresses)
    }

    fn step(&mut self, has_faults: bool) {
        self.now += Duration::from_millis(50);
        let now = self.now;
        let arrived = self
            .pending_answers
            .extract_if(.., |(node_address, ..)| *node_address <= now)
            .collect::<Vec<_>>();
        for (_, node, index, answer) in arrived {
            self.nodes[node].scheduler.handle_dns_answer(
                index,
                answer.map(ResolvedPeers::from),
                now,
                &mut self.rng,
            );
        }
        for node in 0..self.nodes.len() {
            if self.nodes[node].starts_at > now {
                continue;
            }
            self.nodes[node].scheduler.handle_timeout(now, &mut self.rng);
            while let Some(question) = self.nodes[node].scheduler.poll_query() {
                self.lookup_count += 1;
                let late = if has_faults { 2_000 } else { 100 };
                let node_address = now + Duration::from_millis(self.rng.random_range(0..late));
                let answer = if self.has_dns_cache {
                    self.cached_answer(&question)
                } else {
                    self.next_dns_answer(has_faults)
                };
                self.pending_answers
                    .push((node_address, node, question.source_index, answer));
            }
            while let Some(address) = self.nodes[node].scheduler.poll_address_to_contact() {
                self.contact_peer(node, address, has_faults);
            }
        }
    }

    fn contact_peer(&mut self, caller: usize, address: SocketAddr, has_faults: bool) {
        self.contact_count += 1;
        assert_ne!(address, self.nodes[caller].address, "nobody calls itself");
        let callee = self.nodes.iter().position(|node| node.address == address);
        let is_lost = has_faults && self.rng.random_bool(0.5);
        let Some(callee) = callee.filter(|callee| !is_lost && self.nodes[*callee].starts_at <= self.now)
        else {
            return;
        };
        let (from, to) = (self.cluster_by_node[&callee], self.cluster_by_node[&caller]);
        assert_ne!(from, to, "live peers are not called");
        self.cluster_by_node
            .values_mut()
            .filter(|island| **island == from)
            .for_each(|island| *island = to);
        self.update_members();
    }

    fn update_members(&mut self) {
        for node in 0..self.nodes.len() {
            let peers = self
                .cluster_by_node
                .iter()
                .filter(|(other, island)| **other != node && **island == self.cluster_by_node[&node]);
            let live: Vec<_> = peers.map(|(other, _)| self.nodes[*other].address).collect();
            self.nodes[node].scheduler.handle_live_peers(live, self.now);
        }
    }

    fn cluster_by_node(&self) -> usize {
        self.cluster_by_node.values().collect::<BTreeSet<_>>().len()
    }

    fn advance(&mut self, time: Duration) {
        let end = self.now + time;
        while self.now < end {
            self.step(false);
        }
    }

    /// Makes the name server list all nodes from now on.
    fn list_all_nodes_in_dns(&mut self) {
        self.dns_records = self.nodes.iter().map(|node| node.address).collect();
    }

    /// Runs without faults until all nodes form one cluster, and returns the time elapsed since `since`. Panics if that time
    /// exceeds `max`.
    fn run_until_clusters_merge(&mut self, since: Duration, max: Duration) -> Duration {
        while self.cluster_by_node() > 1 {
            self.step(false);
            assert!(
                self.now < since + max,
                "seed {}: {:?}",
                self.seed,
                self.cluster_by_node
            );
        }
        self.now.saturating_sub(since)
    }
}

/// Runs the scenario `meet` in a thousand simulations, and returns the longest time that the nodes took to form one cluster.
fn longest_merge_time(meet: impl Fn(&mut Simulation) -> Duration) -> Duration {
    let took = (0..1_000).map(|seed| meet(&mut Simulation::new(seed)));
    took.max().unwrap_or_default()
}

#[test]
fn nodes_that_are_listed_when_they_boot_meet_within_a_second() {
    let longest_merge_time = longest_merge_time(|sim| {
        sim.list_all_nodes_in_dns();
        let last_boots = sim.nodes.iter().map(|node| node.starts_at).max().unwrap();
        sim.run_until_clusters_merge(last_boots, SECOND)
    });
    println!("the last met {longest_merge_time:?} after all had booted");
}

#[test]
fn nodes_whose_records_come_two_seconds_late_meet_within_three_seconds() {
    let longest_merge_time = longest_merge_time(|sim| {
        sim.nodes
            .iter_mut()
            .for_each(|node| node.starts_at = Duration::ZERO);
        sim.advance(2 * SECOND);
        sim.list_all_nodes_in_dns();
        sim.run_until_clusters_merge(sim.now, 3 * SECOND)
    });
    println!("the last met {longest_merge_time:?} after their records appeared");
}

/// The nodes find each other within ten seconds even if a DNS cache holds older answers.
#[test]
fn nodes_that_are_listed_up_to_fifteen_seconds_late_meet_within_ten_seconds() {
    let longest_merge_time = longest_merge_time(|sim| {
        sim.has_dns_cache = true;
        let late = Duration::from_millis(sim.rng.random_range(0..15_000));
        sim.advance(late);
        sim.list_all_nodes_in_dns();
        let last_boots = sim.nodes.iter().map(|node| node.starts_at).max().unwrap();
        sim.run_until_clusters_merge(sim.now.max(last_boots), 10 * SECOND)
    });
    println!("the last met {longest_merge_time:?} after their records appeared");
}

/// The second DNS query must differ from the first. If the two were equal, a cache would repeat the first answer, which listed
/// only this pod.
#[test]
fn the_second_question_is_another_one_to_a_cache() {
    let mut rng = StdRng::seed_from_u64(1);
    let mut search = Scheduler::new(&[], &service_names(), node_address(1));
    let mut ask = |now| {
        search.handle_timeout(now, &mut rng);
        let question = search.poll_query().unwrap();
        search.handle_dns_answer(
            question.source_index,
            Ok(vec![node_address(1)].into()),
            now,
            &mut rng,
        );
        question.cache_bypass
    };
    assert_ne!(ask(Duration::ZERO), ask(SECOND));
}

#[test]
fn a_node_is_unlisted_while_names_are_answered_for_without_it() {
    let mut rng = StdRng::seed_from_u64(1);
    let mut seeded = Scheduler::new(&["seed:7946".to_owned()], &[], node_address(1));
    answer_query(&mut seeded, Err(ResolveError::NoRecords), &mut rng);
    assert!(!seeded.status().dns_omits_self, "a seed lists nobody but itself");
    let mut search = Scheduler::new(&[], &service_names(), node_address(1));
    assert!(!search.status().dns_omits_self, "nobody has said anything");
    let late = Err(ResolveError::QueryFailed("late".into()));
    for (answer, is_unlisted) in [
        (late.clone(), false),
        (Err(ResolveError::NoRecords), true),
        (Ok(vec![node_address(2)]), true),
        (late, false),
        (Ok(vec![node_address(2), node_address(1)]), false),
        (Err(ResolveError::NoRecords), false),
    ] {
        answer_query(&mut search, answer.clone(), &mut rng);
        assert_eq!(search.status().dns_omits_self, is_unlisted, "{answer:?}");
    }
}

#[test]
fn clusters_that_began_apart_are_one_within_ten_seconds() {
    let longest_merge_time = longest_merge_time(|sim| {
        sim.cluster_by_node
            .iter_mut()
            .for_each(|(node, island)| *island = node % 2);
        sim.update_members();
        let apart = Duration::from_millis(sim.rng.random_range(3_000..60_000));
        sim.advance(apart);
        sim.list_all_nodes_in_dns();
        sim.run_until_clusters_merge(sim.now, 10 * SECOND)
    });
    println!("the last were one {longest_merge_time:?} after their records appeared");
}

/// After any faults, all nodes form one cluster soon after the name server lists them all.
#[test]
fn in_thousands_of_schedules_all_nodes_meet_soon_after_dns_shows_them() {
    let (mut apart, mut longest_merge_time) = (0, Duration::ZERO);
    for seed in 0..3_000 {
        let mut sim = Simulation::new(seed);
        let all: Vec<_> = sim.nodes.iter().map(|node| node.address).collect();
        for _ in 0..sim.rng.random_range(0..400) {
            if sim.rng.random_bool(0.05) {
                let some = sim.rng.random_range(0..=all.len());
                sim.dns_records = all[all.len() - some..].to_vec();
                // Add an address that never responds, like that of a removed pod or of a node in another cluster.
                sim.dns_records.push(node_address(200));
            }
            if sim.rng.random_bool(0.01) {
                let node = sim.rng.random_range(0..all.len());
                // Simulate a long partition, after which this node and its peers have forgotten each other.
                sim.cluster_by_node.insert(node, 100 + node);
                sim.update_members();
            }
            sim.step(true);
        }
        sim.dns_records = [all, vec![node_address(200)]].concat();
        let shown_at = sim.now.max(3 * SECOND);
        apart += u32::from(sim.cluster_by_node() > 1);
        longest_merge_time = longest_merge_time.max(sim.run_until_clusters_merge(shown_at, 10 * SECOND));
        if seed % 10 != 0 {
            continue;
        }
        let minutes = 5;
        let lookups = sim.lookup_count;
        for _ in 0..minutes * 60 * 20 {
            sim.step(false);
        }
        let (nodes, lookups) = (sim.nodes.len() as u64, sim.lookup_count - lookups);
        // A node without peers sends at most two queries per second. The nodes of a cluster send fewer than that in total.
        let max = if nodes == 1 {
            2 * 60 * minutes
        } else {
            50 * minutes + nodes
        };
        assert!(lookups <= max, "seed {seed}: {nodes} nodes asked {lookups} times");
    }
    println!(
        "{apart} of 3000 towns were apart when all were shown; the last met after {longest_merge_time:?}"
    );
    assert!(apart > 1_000, "the trouble separated {apart} towns only");
}
