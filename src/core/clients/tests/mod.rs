mod bills;
mod churn;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use proptest::prelude::*;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use weir_rules::{
    GossipSendThresholds, Hits, Identity, KeyHash, Now, Period, RowKey, Rule, RuleId, SyncMode, UnixMillis,
};

use super::record::{ClientProfile, TierHistory};
use super::sync::{ClientSync, SyncContext, SyncPeer};
use super::table::Record;
use super::*;
use crate::decide::{Charge, DenialReason, Limiter, Outcome};
use crate::gossip::{Replication, ReplicationConfig};
use crate::replica::{Generation, ReplicaId};

/// The start of an hour.
pub(super) const NOW: UnixMillis = UnixMillis(1_767_571_200_000);
pub(super) const HOUR: Duration = Duration::from_secs(3600);
pub(super) const CLIENT_A: KeyHash = KeyHash(1);
const CLIENT_B: KeyHash = KeyHash(2);
pub(super) const WITH_USAGE_REPORTS: RuleProperties = RuleProperties {
    reports_usage: true,
    report_period: None,
    uses_parent_counters: false,
    replicates_client_tier: false,
    counts_by_credential: false,
};

pub(super) fn parse_rule(name: &str, limits: &str) -> Rule {
    let mut rule = Rule::new(name, limits.split(", ").map(|limit| limit.parse().unwrap()));
    rule.overrides = name.split_once('/').map(|(family, _)| family.to_owned());
    rule
}

pub(super) fn build_limiter(rules: &[(Rule, RuleProperties)]) -> Arc<Limiter> {
    let plain: Vec<_> = rules.iter().map(|(rule, _)| rule.clone()).collect();
    let limiter = Limiter::new(
        plain.clone(),
        SyncMode::Gossip,
        GossipSendThresholds::default(),
        4096,
    );
    let traits = rules.iter().map(|(rule, traits)| (rule.name.clone(), *traits));
    limiter.clients().set_rules(plain, traits.collect(), NOW);
    Arc::new(limiter)
}

pub(super) fn single_charge(rule: usize, key: KeyHash) -> [Charge; 1] {
    [Charge {
        rule,
        key,
        hits: Hits::ONE,
    }]
}

/// Returns how many of 20 concurrent requests are admitted.
pub(super) fn count_admitted(limiter: &Limiter, index: usize, key: KeyHash, now: UnixMillis) -> usize {
    let all: Vec<_> = (0..20)
        .map(|_| limiter.acquire(&single_charge(index, key), now))
        .collect();
    all.iter()
        .filter(|(decision, _)| decision.outcome == Outcome::Admitted)
        .count()
}

pub(super) fn write_override(
    limiter: &Limiter,
    key: KeyHash,
    limit: Option<&str>,
    until: UnixMillis,
    now: UnixMillis,
) {
    let client = ClientId::new(family_id(&limiter.rules()[0]), key);
    let kind = limit.map_or(OverrideKind::Ban, |_| OverrideKind::Limits);
    let limits = limit.iter().map(|limit| limit.parse().unwrap()).collect();
    limiter
        .clients()
        .set_override(kind, (client, "name".to_owned()), limits, until, now)
        .unwrap();
}

#[test]
fn a_runtime_limit_applies_to_one_client_for_every_kind_of_limit() {
    for (usual, own) in [
        ("3/day", "7/day"),
        ("1/day burst 3", "2/day burst 7"),
        ("3 concurrent", "7 concurrent"),
    ] {
        let limiter = build_limiter(&[(parse_rule("plan", usual), RuleProperties::default())]);
        write_override(&limiter, CLIENT_A, Some(own), Override::FOREVER, NOW);
        assert_eq!(
            [CLIENT_A, CLIENT_B].map(|key| count_admitted(&limiter, 0, key, NOW)),
            [7, 3],
            "{usual}"
        );
    }
}

#[test]
fn a_runtime_limit_keeps_the_usage_and_ends_by_itself() {
    let limiter = build_limiter(&[(parse_rule("plan", "3/day"), RuleProperties::default())]);
    assert_eq!(count_admitted(&limiter, 0, CLIENT_A, NOW), 3);
    write_override(&limiter, CLIENT_A, Some("5/day"), Override::FOREVER, NOW);
    assert_eq!(count_admitted(&limiter, 0, CLIENT_A, NOW), 2);
    let mut limits = Vec::new();
    limiter
        .counters()
        .for_each_live(|_, row| limits.extend(row.limit));
    assert_eq!(limits, [5], "leases use the client's limit");
    write_override(&limiter, CLIENT_B, Some("1/day"), NOW.plus(HOUR), NOW);
    assert_eq!(count_admitted(&limiter, 0, CLIENT_B, NOW), 1);
    assert_eq!(count_admitted(&limiter, 0, CLIENT_B, NOW.plus(HOUR)), 2);
}

#[test]
fn an_operator_ban_covers_all_tiers_and_counts_nothing() {
    let rules = [
        parse_rule("plan", "3/day"),
        parse_rule("plan/pro", "1/day burst 5"),
    ];
    let limiter = build_limiter(&rules.map(|rule| (rule, RuleProperties::default())));
    write_override(&limiter, CLIENT_A, None, NOW.plus(HOUR), NOW);
    for charges in [single_charge(0, CLIENT_A), single_charge(1, CLIENT_A)] {
        for decision in [limiter.check(&charges, NOW), limiter.peek(&charges, NOW)] {
            assert_eq!(decision.reason, DenialReason::DenyList);
            assert_eq!(
                decision
                    .denier()
                    .map(|state| (state.is_ban(), state.reset_seconds)),
                Some((true, 3600))
            );
        }
    }
    assert_eq!(limiter.bans(NOW).len(), 1);
    assert_eq!(count_admitted(&limiter, 0, CLIENT_B, NOW), 3);
    assert_eq!(
        [0, 1].map(|index| count_admitted(&limiter, index, CLIENT_A, NOW.plus(HOUR))),
        [3, 5]
    );
}

#[test]
fn a_tier_with_shared_counters_keeps_the_usage_across_reloads() {
    let shares = RuleProperties {
        uses_parent_counters: true,
        ..RuleProperties::default()
    };
    let rules = [
        (parse_rule("plan", "3/day"), RuleProperties::default()),
        (parse_rule("plan/pro", "5/day"), shares),
    ];
    let limiter = build_limiter(&rules);
    assert_eq!(count_admitted(&limiter, 0, CLIENT_A, NOW), 3);
    limiter.set_rules(rules.map(|(rule, _)| rule).into(), NOW);
    assert_eq!(count_admitted(&limiter, 1, CLIENT_A, NOW), 2);
    assert_eq!(
        [1, 0].map(|index| count_admitted(&limiter, index, CLIENT_B, NOW)),
        [5, 0]
    );
}

#[test]
fn a_report_that_starts_during_a_window_keeps_it_until_the_next_one_ends() {
    let plan = parse_rule("plan", "3/hour");
    let limiter = build_limiter(&[(plan.clone(), RuleProperties::default())]);
    let mut replication = Replication::new(
        replica_id(0),
        Arc::clone(limiter.counters()),
        ReplicationConfig::default(),
        0,
    );
    let row = RowKey {
        rule: plan.id(Period::Hour),
        window: Period::Hour.window_at(NOW),
        key: CLIENT_A,
    };
    assert_eq!(count_admitted(&limiter, 0, CLIENT_A, NOW), 3);
    let mut is_kept_after = |minutes: u64| {
        let monotonic = Duration::from_secs(60 * minutes);
        replication.handle_timeout(Now {
            monotonic,
            wall: NOW.plus(monotonic),
        });
        limiter.counters().find(&row).is_some()
    };
    assert!(is_kept_after(1));
    limiter
        .clients()
        .set_rules(vec![plan], [("plan".to_owned(), WITH_USAGE_REPORTS)].into(), NOW);
    assert_eq!([61, 119, 121].map(is_kept_after), [true, true, false]);
}

#[test]
fn a_credential_is_never_replicated_or_sent_to_a_peer() {
    let secret = Rule {
        count_by: "header:x-api-key".parse().unwrap(),
        ..parse_rule("plan", "1/day")
    };
    let properties = RuleProperties {
        counts_by_credential: true,
        ..WITH_USAGE_REPORTS
    };
    let public = parse_rule("other", "1/day");
    let limiter = build_limiter(&[(secret.clone(), properties), (public.clone(), WITH_USAGE_REPORTS)]);
    let (clients, identity) = (limiter.clients(), Identity::Header(b"secret"));
    clients.record_name(0, CLIENT_A, &identity);
    assert_eq!(limiter.names().keys("secret"), [CLIENT_A]);
    clients.track_client(0, CLIENT_A, &identity, NOW);
    count_admitted(&limiter, 0, CLIENT_A, NOW);
    clients.replicate_denied_name(
        &limiter.check(&single_charge(0, CLIENT_A), NOW),
        &single_charge(0, CLIENT_A),
        NOW,
    );
    clients.replicate_heavy_client_names(NOW);
    let question = SurveyQuery {
        keys: [&secret, &public]
            .map(|rule| (tier_id(rule).0, CLIENT_A.0))
            .into(),
        ..SurveyQuery::default()
    };
    assert_eq!(
        (
            clients.name(CLIENT_A),
            clients.answer_query(&question, NOW).key_names
        ),
        (None, Vec::new())
    );
}

#[test]
fn a_name_that_turns_out_to_be_a_credential_is_neither_shown_nor_saved() {
    let (plan, key) = (parse_rule("plan", "1/day"), KeyHash(u128::MAX));
    let limiter = build_limiter(&[(plan.clone(), WITH_USAGE_REPORTS)]);
    let (clients, identity) = (limiter.clients(), Identity::Header(b"license"));
    clients.record_name(0, key, &identity);
    clients.track_client(0, key, &identity, NOW);
    for counts_by_credential in [false, true] {
        let properties = RuleProperties {
            counts_by_credential,
            ..WITH_USAGE_REPORTS
        };
        clients.set_rules(vec![plan.clone()], [("plan".to_owned(), properties)].into(), NOW);
        let mut saved = String::new();
        let Ok(()) = clients.export_records::<std::convert::Infallible>(|_, bytes| {
            saved += &String::from_utf8_lossy(bytes);
            Ok(())
        });
        assert_eq!(
            [clients.name(key).is_none(), !saved.contains("license")],
            [counts_by_credential; 2]
        );
    }
}

pub(super) fn replica_id(index: usize) -> ReplicaId {
    ReplicaId {
        node: format!("n{index}").parse().unwrap(),
        generation: Generation(1),
    }
}

fn node_address(index: usize) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], index as u16))
}

/// Nodes on a network that loses and reorders messages.
struct Network {
    nodes: Vec<(Arc<Limiter>, ClientSync)>,
    in_transit: Vec<(usize, SocketAddr, Vec<u8>)>,
    random: StdRng,
    now: Now,
    is_encrypted: bool,
}

impl Network {
    fn new(seed: u64, is_encrypted: bool) -> Self {
        let now = Now {
            monotonic: Duration::ZERO,
            wall: NOW,
        };
        Self {
            nodes: Vec::new(),
            in_transit: Vec::new(),
            random: StdRng::seed_from_u64(seed),
            now,
            is_encrypted,
        }
    }

    fn add_node(&mut self) {
        let limiter = build_limiter(&[(parse_rule("plan", "3/day"), WITH_USAGE_REPORTS)]);
        let sync = ClientSync::new(&replica_id(self.nodes.len()), Arc::clone(&limiter), 500);
        self.nodes.push((limiter, sync));
        let count = self.nodes.len();
        for (me, (_, sync)) in self.nodes.iter_mut().enumerate() {
            let peers = (0..count).filter(|peer| *peer != me);
            sync.set_peers(
                peers
                    .map(|peer| SyncPeer::new(&replica_id(peer), node_address(peer)))
                    .collect(),
                self.now,
            );
        }
    }

    /// Advances by 20 ms. Returns the number of messages sent.
    fn advance_and_count_sent(&mut self) -> usize {
        self.now.monotonic += Duration::from_millis(20);
        self.now.wall = NOW.plus(self.now.monotonic);
        for (from, to, bytes) in std::mem::take(&mut self.in_transit) {
            match self.random.random_range(0..10) {
                0 | 1 => {}
                2 | 3 => self.in_transit.push((from, to, bytes)),
                _ => drop(self.nodes[usize::from(to.port())].1.handle_message(
                    node_address(from),
                    &bytes,
                    self.now,
                )),
            }
        }
        let (delayed, context) = (
            self.in_transit.len(),
            SyncContext {
                is_gossip_encrypted: self.is_encrypted,
                is_node_ready: true,
                is_leaving: false,
            },
        );
        for (from, (_, sync)) in self.nodes.iter_mut().enumerate() {
            while sync.poll(context, self.now) {}
            while let Some((to, bytes)) = sync.poll_transmit() {
                assert!(bytes.len() <= 500);
                assert!(self.is_encrypted || !bytes.windows(4).any(|part| part == b"name"));
                self.in_transit.push((from, to, bytes));
            }
        }
        self.in_transit.len() - delayed
    }

    fn run_until_idle(&mut self) {
        let mut quiet = 0;
        while quiet < 150 {
            quiet = if self.advance_and_count_sent() == 0 {
                quiet + 1
            } else {
                0
            };
            assert!(
                self.now.monotonic < Duration::from_secs(300),
                "the nodes keep sending"
            );
        }
        assert!(
            self.nodes
                .iter()
                .all(|(_, sync)| sync.are_all_records_acked() && sync.has_initial_records())
        );
    }

    fn overrides_and_names(&self, node: usize) -> Vec<(Option<Override>, Option<String>)> {
        let limiter = &self.nodes[node].0;
        let (clients, family) = (limiter.clients(), family_id(&limiter.rules()[0]));
        let state = |key| {
            (
                clients.get(OverrideKind::Limits, ClientId::new(family, key), self.now.wall),
                clients.replicated_name(key),
            )
        };
        (0..200).map(KeyHash).map(state).collect()
    }
}

#[test]
fn all_nodes_converge_despite_loss_and_joins_and_then_fall_silent() {
    for (seed, size) in [(1, 2), (2, 3), (3, 5), (4, 12)] {
        let mut network = Network::new(seed, true);
        network.add_node();
        for step in 0..400 {
            if step % 30 == 29 && network.nodes.len() < size {
                network.add_node();
            }
            let (random, now) = (&mut network.random, network.now.wall);
            let limiter = &network.nodes[random.random_range(0..network.nodes.len())].0;
            let until = if random.random_bool(0.3) {
                UnixMillis(0)
            } else {
                Override::FOREVER
            };
            write_override(
                limiter,
                KeyHash(random.random_range(0..20)),
                Some(&format!("{}/day", step + 1)),
                until,
                now,
            );
            limiter.clients().track_client(
                0,
                KeyHash(step / 2),
                &Identity::Claim(&format!("name {}", step / 2)),
                now,
            );
            network.advance_and_count_sent();
        }
        network.run_until_idle();
        let first = network.overrides_and_names(0);
        assert!(
            first.iter().all(|(_, name)| name.is_some()) && first.iter().any(|(limit, _)| limit.is_some())
        );
        assert!(
            (1..size).all(|node| network.overrides_and_names(node) == first),
            "seed {seed}"
        );
    }
}

#[test]
fn unencrypted_gossip_carries_limits_without_names() {
    let mut network = Network::new(1, false);
    network.add_node();
    write_override(
        &network.nodes[0].0,
        CLIENT_A,
        Some("5/day"),
        Override::FOREVER,
        NOW,
    );
    network.nodes[0]
        .0
        .clients()
        .track_client(0, CLIENT_B, &Identity::Claim("name"), NOW);
    network.add_node();
    assert!(!network.nodes[1].1.has_initial_records());
    network.run_until_idle();
    assert_eq!(count_admitted(&network.nodes[1].0, 0, CLIENT_A, NOW), 5);
    assert!(
        network
            .overrides_and_names(1)
            .iter()
            .all(|(_, name)| name.is_none())
    );
}

proptest! {
    #[test]
    fn profiles_merge_to_the_same_value_in_any_order(values in [(0..3_u64, 0..3_u64, 0..3_u64, "[ab]{0,2}"), (0..3_u64, 0..3_u64, 0..3_u64, "[ab]{0,2}"), (0..3_u64, 0..3_u64, 0..3_u64, "[ab]{0,2}")]) {
        let profiles = values.map(|(since_millis, current, expires_millis, name)| ClientProfile {
            client: ClientId::new(RuleId(1), CLIENT_A),
            name,
            tier: TierHistory { changed_at_millis: since_millis, current, previous_tier_id: 0 },
            expires_at_millis: expires_millis,
        });
        let merged = |order: [usize; 4]| {
            let all = order.map(|at| profiles[at].clone()).into_iter();
            all.reduce(|mut known, other| { known.merge(other); known })
        };
        prop_assert_eq!(merged([0, 1, 2, 0]), merged([2, 2, 1, 0]));
    }

    #[test]
    fn no_bytes_from_a_peer_cause_a_panic(stream in 0..4_u8, bytes in prop::collection::vec(prop_oneof![0..4_u8, any::<u8>()], 0..64)) {
        let limiter = build_limiter(&[(parse_rule("plan", "3/day"), WITH_USAGE_REPORTS)]);
        let _ = limiter.clients().restore_records(stream, &bytes, NOW);
        let exported = limiter.clients().export_records(|_, batch| batch.first().map(drop).ok_or(()));
        prop_assert!(exported.is_ok());
        SurveyQuery::decode(&bytes).inspect(|question| drop(limiter.clients().answer_query(question, NOW)));
        let _ = PeerReply::decode(&bytes);
    }
}
