//! Checks, over a year on a virtual clock, that ended records are evicted and have no effect.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use weir_rules::{Identity, KeyHash, Now, Period, Rule, RuleId, UnixMillis};

use super::record::{ClientProfile, OVERRIDE_RETENTION, TierHistory};
use super::table::{LOCAL_SOURCE_ID, RecordStream, RecordTable};
use super::tests::{
    CLIENT_A, HOUR, NOW, WITH_USAGE_REPORTS, build_limiter, count_admitted, parse_rule, replica_id,
    write_override,
};
use crate::clients::sync::{ClientSync, SyncContext};
use crate::clients::*;
use crate::decide::Limiter;
use crate::gossip::{Replication, ReplicationConfig};

const DAY: Duration = Duration::from_secs(86_400);
const RULE_ID: RuleId = RuleId(1);

fn build_ban(family: RuleId, key: u128, since: UnixMillis, until: UnixMillis) -> Override {
    Override {
        client: ClientId::new(family, KeyHash(key)),
        limits: LimitList::default(),
        name: String::new(),
        written_at_millis: since.0,
        expires_at_millis: until.0,
    }
}

#[test]
fn a_full_table_accepts_new_bans_for_a_year_and_keeps_every_removal() {
    for seed in 0..4 {
        let (table, mut random) = (RecordTable::new(2, 600), StdRng::seed_from_u64(seed));
        table.overridden_rules.configure([RULE_ID].into());
        // The reference model stores the end of each client's last ban. It also stores superseded records, which a peer or a
        // snapshot can deliver again.
        let mut ends = HashMap::new();
        let mut superseded: Vec<Override> = Vec::new();
        let mut hours_full = 0;
        for hour in 0..365 * 24_u32 {
            let now = NOW.plus(HOUR * hour);
            let mut apply = |record: Override| {
                ends.insert(record.client, record.expires_at());
                assert!(
                    table.merge(record, LOCAL_SOURCE_ID, now),
                    "seed {seed}, hour {hour}"
                );
            };
            for _ in 0..3 {
                apply(build_ban(
                    RULE_ID,
                    random.random(),
                    now,
                    now.plus(HOUR * random.random_range(1..48_u32)),
                ));
            }
            if hour.is_multiple_of(6) {
                let (key, later) = (random.random(), now.plus(Duration::from_secs(1)));
                let lasting = build_ban(RULE_ID, key, now, Override::FOREVER);
                apply(lasting.clone());
                let end = if random.random() {
                    UnixMillis(0)
                } else {
                    now.plus(HOUR)
                };
                apply(build_ban(RULE_ID, key, later, end));
                superseded.push(lasting);
            }
            hours_full += u32::from(table.len() == 600);
            table.sweep(hour as usize, now);
            if hour.is_multiple_of(24) {
                superseded.retain(|record| record.written_at().plus(OVERRIDE_RETENTION) > now);
                for record in &superseded {
                    table.merge(record.clone(), 7, now);
                }
                ends.retain(|_, end| *end > now);
                let mut active = HashMap::new();
                table.for_each(|it: &Override| {
                    active.extend(it.is_active(now).then_some((it.client, it.expires_at())));
                });
                assert_eq!(active, ends, "seed {seed}, hour {hour}");
                assert!(
                    table.len() <= 600 && table.overridden_rules.active_overrides_upper_bound() >= ends.len()
                );
            }
        }
        assert!(hours_full > 300 * 24, "seed {seed}: {hours_full}");
        (0..2).for_each(|turn| table.sweep(turn, NOW.plus(DAY * 410)));
        table.for_each(|it: &Override| assert_eq!(it.expires_at(), UnixMillis(0), "only removals remain"));
        assert_eq!(table.overridden_rules.active_overrides_upper_bound(), 0);
    }
}

#[test]
fn a_snapshot_of_any_age_does_not_restore_a_removed_ban() {
    let (table, later) = (RecordTable::new(1, 5), NOW.plus(DAY * 1_000));
    assert!(table.merge(
        build_ban(RULE_ID, 0, NOW.plus(HOUR), UnixMillis(0)),
        LOCAL_SOURCE_ID,
        NOW
    ));
    table.sweep(0, later);
    assert!(table.merge(build_ban(RULE_ID, 0, NOW, Override::FOREVER), 7, later));
    assert_eq!(
        table.find_by_key(KeyHash(0), |it| Some(it.is_active(later))),
        Some(false)
    );
}

#[test]
fn a_full_table_evicts_expired_bans_then_removals_then_bans_of_removed_rules() {
    let (table, now) = (RecordTable::new(1, 5), NOW.plus(DAY));
    table.overridden_rules.configure([RULE_ID].into());
    for record in [
        build_ban(RULE_ID, 0, NOW, Override::FOREVER),
        build_ban(RuleId(2), 1, NOW, Override::FOREVER),
        build_ban(RULE_ID, 2, NOW.plus(HOUR), UnixMillis(0)),
        build_ban(RULE_ID, 3, NOW, UnixMillis(0)),
        build_ban(RULE_ID, 4, NOW, now),
        // This ban ended earlier than the previous one, so it evicts no record from the full table.
        build_ban(RULE_ID, 5, NOW, NOW.plus(HOUR)),
    ] {
        assert!(table.merge(record, LOCAL_SOURCE_ID, now));
    }
    for (key, kept) in (10..).zip([&[0, 1, 2, 3][..], &[0, 1, 2], &[0, 1], &[0]]) {
        assert!(table.merge(
            build_ban(RULE_ID, key, now, Override::FOREVER),
            LOCAL_SOURCE_ID,
            now
        ));
        let is_kept = |key: &u128| table.find_by_key(KeyHash(*key), |_| Some(())).is_some();
        assert_eq!((0..6).filter(is_kept).collect::<Vec<_>>(), kept);
    }
    assert!(!table.merge(
        build_ban(RULE_ID, 20, now, Override::FOREVER),
        LOCAL_SOURCE_ID,
        now
    ));
}

#[test]
fn expired_names_make_room_for_a_year() {
    let table = RecordTable::new(2, 100);
    for number in 0..365 * 100_u32 {
        let now = NOW.plus(DAY * (number / 100));
        let profile = ClientProfile {
            client: ClientId::new(RuleId(number.into()), KeyHash(number.into())),
            name: "name".to_owned(),
            tier: TierHistory::after_request(None, RULE_ID, now),
            expires_at_millis: now.plus(HOUR).0,
        };
        assert!(table.merge(profile, LOCAL_SOURCE_ID, now), "{number}");
    }
    assert!(table.len() == 100 && table.overridden_rules.is_empty());
}

#[test]
fn the_bans_of_a_removed_rule_do_not_count_toward_the_maximum() {
    let limiter = build_limiter(&[(parse_rule("old", "3/day"), RuleProperties::default())]);
    let add = |name: &str, key: usize| {
        let client = ClientId::new(family_id(&parse_rule(name, "3/day")), KeyHash(key as u128));
        let clients = limiter.clients();
        clients.set_override(
            OverrideKind::Ban,
            (client, String::new()),
            Vec::new(),
            Override::FOREVER,
            NOW,
        )
    };
    for name in ["old", "new", "newer"] {
        limiter.set_rules(vec![parse_rule(name, "3/day")], NOW);
        assert!(!limiter.clients().has_overrides(NOW) && !limiter.table().has_operator_bans());
        // The overrides of the third rule overflow the table. Add only a few, because each eviction scans a shard.
        let count = if name == "newer" { 100 } else { OVERRIDES_MAX };
        assert!((0..count).all(|key| add(name, key).is_ok()), "{name}");
        assert_eq!(add(name, count).is_err(), count == OVERRIDES_MAX);
    }
}

/// A node without peers.
struct Node {
    limiter: Arc<Limiter>,
    replication: Replication,
    client_sync: ClientSync,
    now: Now,
}

impl Node {
    fn new(rules: &[(Rule, RuleProperties)]) -> Self {
        let limiter = build_limiter(rules);
        let counters = Arc::clone(limiter.counters());
        Self {
            replication: Replication::new(replica_id(0), counters, ReplicationConfig::default(), 0),
            client_sync: ClientSync::new(&replica_id(0), Arc::clone(&limiter), 500),
            limiter,
            now: Now {
                monotonic: Duration::ZERO,
                wall: NOW,
            },
        }
    }

    /// Advances by `time`, in enough steps to sweep every shard once.
    fn advance(&mut self, time: Duration) {
        let context = SyncContext {
            is_gossip_encrypted: true,
            is_node_ready: true,
            is_leaving: false,
        };
        self.replication.handle_local_change(self.now);
        for _ in 0..256 {
            self.now.monotonic += time / 256;
            self.now.wall = NOW.plus(self.now.monotonic);
            self.replication.handle_timeout(self.now);
            self.client_sync.poll(context, self.now);
        }
    }

    /// Returns the properties that take decisions off the fast path.
    fn slow_path_flags(&self) -> [bool; 6] {
        let (table, now) = (self.limiter.table(), self.now.wall);
        [
            table
                .single_window(0)
                .is_none_or(|entry| entry.can_quota_differ_from_limit),
            table.has_operator_bans(),
            self.limiter.counters().has_per_request_limits(now),
            self.limiter.counters().ban_length_classes().is_any_in_use(now),
            self.limiter.counters().live_resets() > 0,
            self.limiter.clients().has_client_tracking_rules(),
        ]
    }
}

#[test]
fn a_removed_limit_is_no_excess_and_the_audit_resumes_after_its_window() {
    let mut node = Node::new(&[(parse_rule("plan", "3/day"), RuleProperties::default())]);
    write_override(&node.limiter, CLIENT_A, Some("9/day"), Override::FOREVER, NOW);
    assert_eq!(count_admitted(&node.limiter, 0, CLIENT_A, NOW), 9);
    node.advance(HOUR * 2);
    write_override(
        &node.limiter,
        CLIENT_A,
        Some("9/day"),
        UnixMillis(0),
        node.now.wall,
    );
    node.advance(DAY);
    assert!(node.replication.audit().totals.is_empty());
    assert_eq!(node.slow_path_flags(), [false; 6]);
    assert_eq!(count_admitted(&node.limiter, 0, CLIENT_A, node.now.wall), 3);
    node.advance(DAY);
    let windows = node.replication.audit().windows.iter();
    assert_eq!(
        windows.map(|it| (it.admitted, it.excess)).collect::<Vec<_>>(),
        [(3, 0)]
    );
}

#[test]
fn an_ended_limit_still_applies_to_the_report_of_its_window() {
    let mut node = Node::new(&[(parse_rule("plan", "3/day"), RuleProperties::default())]);
    write_override(&node.limiter, CLIENT_A, Some("9/day"), NOW.plus(DAY), NOW);
    node.advance(DAY);
    node.advance(HOUR * 2);
    assert_eq!(node.slow_path_flags(), [false; 6]);
    assert_eq!(
        node.limiter.clients().limit_at(0, Period::Day, CLIENT_A, NOW),
        Some(9)
    );
}

#[test]
fn after_a_year_of_rules_limits_bans_and_resets_a_node_is_like_a_new_one() {
    let plan = parse_rule("plan", "3/day");
    let (mut node, mut random) = (
        Node::new(&[(plan.clone(), RuleProperties::default())]),
        StdRng::seed_from_u64(1),
    );
    for day in 0..365 {
        let kinds = [
            "2/hour",
            "1/hour burst 2",
            "2 concurrent",
            "2/hour, ban 1h after 3/hour",
        ];
        let names = (0..kinds.len()).map(|kind| format!("rule-{day}-{kind}"));
        let daily = names
            .clone()
            .zip(kinds)
            .map(|(name, limits)| parse_rule(&name, limits));
        let (limiter, now) = (Arc::clone(&node.limiter), node.now.wall);
        let traits = names.map(|name| (name, WITH_USAGE_REPORTS)).collect();
        limiter
            .clients()
            .set_rules([plan.clone()].into_iter().chain(daily).collect(), traits, now);
        for _ in 0..10 {
            let keys: [KeyHash; 3] = std::array::from_fn(|_| KeyHash(random.random()));
            write_override(&limiter, keys[0], Some("5/day"), Override::FOREVER, now);
            write_override(&limiter, keys[1], None, now.plus(HOUR), now);
            assert_eq!(
                keys.map(|key| count_admitted(&limiter, 0, key, now)),
                [5, 0, 3],
                "day {day}"
            );
            write_override(&limiter, keys[0], Some("5/day"), UnixMillis(0), now);
            limiter.reset(0, keys[2], now).unwrap();
            for (place, _) in limiter.rules().iter().skip(1) {
                limiter
                    .clients()
                    .track_client(place, keys[2], &Identity::Claim("name"), now);
                assert_eq!(count_admitted(&limiter, place, keys[2], now), 2, "day {day}");
            }
        }
        assert_eq!(node.slow_path_flags(), [true; 6], "day {day}");
        node.advance(DAY);
    }
    node.limiter
        .clients()
        .set_rules(vec![plan], HashMap::new(), node.now.wall);
    node.advance(DAY);
    assert_eq!(node.slow_path_flags(), [false; 6]);
    assert!(
        node.limiter
            .clients()
            .find_replicated_keys(|_| true, 1)
            .is_empty()
    );
    assert_eq!(count_admitted(&node.limiter, 0, CLIENT_A, node.now.wall), 3);
    node.advance(OVERRIDE_RETENTION);
    node.advance(DAY);

    let (store, stats) = (node.limiter.clients().store(), node.limiter.counters().stats());
    // Only the removals remain.
    assert_eq!(
        [store.limits.len(), store.bans.len(), store.profiles.len()],
        [365 * 10, 0, 0]
    );
    assert_eq!((stats.evicted, stats.refused), (0, 0));
    // New windows remove what is left of the last days.
    assert!(stats.live < 200 && stats.groups < 500, "{stats:?}");
    assert!(node.limiter.rules().rules_by_index().len() <= 9);
    assert_eq!(node.replication.audit().totals.len(), 1);
}
