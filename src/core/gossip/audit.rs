//! Compares the hits that the cluster admitted in finished windows with their limits.
//!
//! A row is audited when it is removed: its window has ended, and the grace period for late counts is over. The total is
//! therefore what all nodes admitted and reported. Counts far below their limit are never sent (docs/internals/adr/0005), and
//! cannot be an excess. This module does no I/O.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use weir_rules::{KeyHash, RuleId, SyncMode, UnixMillis, Window};

use crate::table::RowView;
use crate::table::schedule::WindowPolicy;

/// The maximum number of keys that the report lists for exceeding their limit. The next constant sets how long a key stays
/// listed after its window.
const OVER_ADMITTED_KEYS_MAX: usize = 32;
const OVER_ADMITTED_KEY_AGE_MAX: Duration = Duration::from_secs(3_600);

/// The audit results for finished windows.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AuditReport {
    /// The newest audited window of each rule and period. It is listed until the next window could have been audited.
    pub windows: Vec<WindowAudit>,
    /// The total excess of all windows since the node started.
    pub totals: Vec<ExcessTotal>,
    /// The keys that exceeded their limit the most within the last hour, worst first. Each is listed once, with its worst
    /// window.
    pub worst: Vec<KeyExcess>,
}

/// The audit of one window of one rule, over all keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WindowAudit {
    /// The rule and period.
    pub rule: RuleId,
    /// The window.
    pub window: Window,
    /// The sync mode of the window.
    pub mode: SyncMode,
    /// The limit for each key.
    pub limit: u64,
    /// The number of keys with a replicated count.
    pub keys: u64,
    /// The number of keys that exceeded the limit.
    pub keys_over: u64,
    /// Hits admitted, over all keys.
    pub admitted: u64,
    /// The hits admitted above the limit, which a single exact counter would have denied.
    pub excess: u64,
    /// The most hits admitted for one key.
    pub most: u64,
}

/// The total excess of one rule and period in one sync mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExcessTotal {
    /// The rule and period.
    pub rule: RuleId,
    /// The mode.
    pub mode: SyncMode,
    /// The hits admitted above the limit.
    pub excess: u64,
}

/// A key that was over its limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyExcess {
    /// The rule and period.
    pub rule: RuleId,
    /// The key that exceeded the limit.
    pub key: KeyHash,
    /// The window.
    pub window: Window,
    /// The sync mode of the window.
    pub mode: SyncMode,
    /// The limit of the window.
    pub limit: u64,
    /// Hits admitted.
    pub admitted: u64,
}

/// Accumulates the audit of rows as they are removed, in the order in which their windows ended.
#[derive(Debug, Default)]
pub(crate) struct OverAdmissionAudit {
    /// The newest audit of each rule and period, with the time at which the following window is over.
    latest_windows: BTreeMap<RuleId, (UnixMillis, WindowAudit)>,
    /// The excess since the node started, for the current rules.
    excess_totals: BTreeMap<(RuleId, SyncMode), u64>,
    most_over_admitted_keys: Vec<KeyExcess>,
    has_unreported_changes: bool,
    /// The time at which the first entry of the report expires.
    report_stale_at: Option<UnixMillis>,
    report: Arc<AuditReport>,
}

impl OverAdmissionAudit {
    /// Audits one row against the policy of its window.
    pub(crate) fn audit_row(&mut self, row: &RowView, WindowPolicy { limit, mode }: WindowPolicy) {
        let (admitted, window) = (row.total(), row.key.window);
        let empty = WindowAudit {
            rule: row.key.rule,
            window,
            mode,
            limit,
            keys: 0,
            keys_over: 0,
            admitted: 0,
            excess: 0,
            most: 0,
        };
        let next_end = row.until.plus(window.end.since(window.start));
        let entry = self.latest_windows.entry(row.key.rule);
        let latest = entry.or_insert((next_end, empty));
        if latest.1.window.start < window.start {
            *latest = (next_end, empty);
        }
        let excess = admitted.saturating_sub(limit);
        let total = self.excess_totals.entry((row.key.rule, mode)).or_default();
        *total = total.saturating_add(excess);
        let audit = &mut latest.1;
        // A row that arrives after the audit of the next window has begun counts only in the total.
        if audit.window == window {
            audit.keys += 1;
            audit.keys_over += u64::from(excess > 0);
            audit.admitted = audit.admitted.saturating_add(admitted);
            audit.excess = audit.excess.saturating_add(excess);
            audit.most = audit.most.max(admitted);
        }
        if excess > 0 {
            self.record_excess(KeyExcess {
                rule: row.key.rule,
                key: row.key.key,
                window,
                mode,
                limit,
                admitted,
            });
        }
        self.has_unreported_changes = true;
    }

    fn record_excess(&mut self, excess: KeyExcess) {
        self.drop_expired(excess.window.end);
        let is_same = |other: &KeyExcess| (other.rule, other.key) == (excess.rule, excess.key);
        if let Some(index) = self.most_over_admitted_keys.iter().position(is_same) {
            if self.most_over_admitted_keys[index].usage_permille() > excess.usage_permille() {
                return;
            }
            self.most_over_admitted_keys.remove(index);
        }
        let keys = &self.most_over_admitted_keys;
        let index = keys.partition_point(|other| other.usage_permille() >= excess.usage_permille());
        if index < OVER_ADMITTED_KEYS_MAX {
            self.most_over_admitted_keys.insert(index, excess);
            self.most_over_admitted_keys.truncate(OVER_ADMITTED_KEYS_MAX);
        }
    }

    fn drop_expired(&mut self, now: UnixMillis) {
        self.most_over_admitted_keys
            .retain(|excess| excess.expires_at() > now);
    }

    /// Drops the totals of removed rules. Only audited rows add totals, so it does nothing if there are no new ones.
    pub(crate) fn retain_rules(&mut self, is_current: impl Fn(RuleId) -> bool) {
        if self.has_unreported_changes {
            self.excess_totals.retain(|(rule, _), _| is_current(*rule));
        }
    }

    /// Updates the report. Call it after every row that expired by `ended_by` has been audited. For a rule without recent
    /// traffic, the report keeps only the totals.
    pub(crate) fn update_report(&mut self, ended_by: UnixMillis) {
        let is_stale = self.report_stale_at.is_some_and(|at| at <= ended_by);
        if !std::mem::take(&mut self.has_unreported_changes) && !is_stale {
            return;
        }
        self.drop_expired(ended_by);
        self.latest_windows
            .retain(|_, (next_end, _)| *next_end > ended_by);
        let stale = self.latest_windows.values().map(|(next_end, _)| *next_end);
        self.report_stale_at = stale
            .chain(self.most_over_admitted_keys.iter().map(KeyExcess::expires_at))
            .min();
        let mut windows: Vec<_> = self.latest_windows.values().map(|(_, audit)| *audit).collect();
        windows.sort_by_key(|audit| (Reverse(audit.window.end), audit.rule));
        let totals = self.excess_totals.iter();
        self.report = Arc::new(AuditReport {
            windows,
            totals: totals
                .map(|(&(rule, mode), &excess)| ExcessTotal { rule, mode, excess })
                .collect(),
            worst: self.most_over_admitted_keys.clone(),
        });
    }

    /// Returns the audit results for finished windows.
    pub(crate) fn report(&self) -> &Arc<AuditReport> {
        &self.report
    }
}

impl KeyExcess {
    /// Returns the admitted hits in thousandths of the limit.
    fn usage_permille(&self) -> u128 {
        u128::from(self.admitted) * 1_000 / u128::from(self.limit.max(1))
    }

    fn expires_at(&self) -> UnixMillis {
        self.window.end.plus(OVER_ADMITTED_KEY_AGE_MAX)
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use weir_rules::{GossipSendThresholds, Hits, Now, RowKey, Rule};

    use super::super::ReplicationConfig;
    use super::*;
    use crate::decide::{Charge, Limiter};
    use crate::gossip::replication::Replication;
    use crate::replica::{Generation, ReplicaId};

    const LOCAL_POLICY: WindowPolicy = WindowPolicy {
        limit: 5,
        mode: SyncMode::Local,
    };
    const GOSSIP_POLICY: WindowPolicy = WindowPolicy {
        limit: 5,
        mode: SyncMode::Gossip,
    };

    fn build_row_view(key: u128, window: u64, own: u64, peers: u64) -> RowView {
        RowView {
            key: RowKey {
                rule: RuleId(7),
                window: Window {
                    start: UnixMillis(window),
                    end: UnixMillis(window + 10),
                },
                key: KeyHash(key),
            },
            own,
            peers,
            outstanding: 0,
            published: own,
            limit: Some(5),
            mode: Some(SyncMode::Local),
            replicated: true,
            bounded: false,
            allowance: 0,
            until: UnixMillis(window + 10),
        }
    }

    #[test]
    fn a_window_is_told_of_once_all_its_rows_were_judged_and_the_next_one_replaces_it() {
        let mut audit = OverAdmissionAudit::default();
        audit.audit_row(&build_row_view(1, 10, 5, 10), LOCAL_POLICY);
        audit.audit_row(&build_row_view(2, 10, 1, 1), LOCAL_POLICY);
        assert_eq!(**audit.report(), AuditReport::default(), "not yet concluded");
        audit.update_report(UnixMillis(20));
        let [window] = audit.report().windows[..] else {
            panic!("one window")
        };
        let seen = (
            window.keys,
            window.keys_over,
            window.admitted,
            window.excess,
            window.most,
        );
        assert_eq!(seen, (2, 1, 17, 10, 15));

        audit.audit_row(&build_row_view(1, 20, 5, 1), GOSSIP_POLICY);
        // A late row from the previous window counts in the totals, but not in any window's audit.
        audit.audit_row(&build_row_view(3, 10, 5, 2), LOCAL_POLICY);
        audit.update_report(UnixMillis(30));
        let report = audit.report();
        let [window] = report.windows[..] else {
            panic!("one window")
        };
        assert_eq!(
            (window.keys, window.excess, window.mode),
            (1, 1, SyncMode::Gossip)
        );
        let totals: Vec<_> = report.totals.iter().map(|one| (one.mode, one.excess)).collect();
        assert_eq!(totals, [(SyncMode::Local, 12), (SyncMode::Gossip, 1)]);
    }

    #[test]
    fn a_rule_that_nobody_meets_any_more_leaves_only_its_totals() {
        let mut audit = OverAdmissionAudit::default();
        audit.audit_row(&build_row_view(1, 10, 9, 0), GOSSIP_POLICY);
        audit.update_report(UnixMillis(20));
        audit.update_report(UnixMillis(29));
        assert_eq!(audit.report().windows.len(), 1, "the next one is not over");
        audit.update_report(UnixMillis(30));
        assert_eq!((audit.report().windows.len(), audit.report().worst.len()), (0, 1));
        audit.update_report(UnixMillis(20).plus(OVER_ADMITTED_KEY_AGE_MAX));
        assert_eq!(audit.report().worst, []);
        assert_eq!(audit.report().totals[0].excess, 4);
    }

    #[test]
    fn the_worst_keys_are_few_and_recent_and_each_is_named_once() {
        let mut audit = OverAdmissionAudit::default();
        for key in 0..1_000 {
            audit.audit_row(
                &build_row_view(key, 10, 6 + u64::try_from(key).unwrap() % 500, 0),
                LOCAL_POLICY,
            );
        }
        audit.update_report(UnixMillis(20));
        let worst = &audit.report().worst;
        assert_eq!(
            (worst.len(), worst[0].admitted, worst[1].admitted),
            (OVER_ADMITTED_KEYS_MAX, 505, 505)
        );
        // A key that exceeds its limit repeatedly is listed once, with its worst window, so it does not displace other keys.
        for (window, admitted) in (2..100).zip([600, 700, 650].into_iter().cycle()) {
            audit.audit_row(&build_row_view(1, window * 10, admitted, 0), LOCAL_POLICY);
        }
        audit.update_report(UnixMillis(1_000));
        let worst = &audit.report().worst;
        let admitted: Vec<_> = worst.iter().map(|excess| excess.admitted).collect();
        assert_eq!(
            (worst.len(), &admitted[..3], worst[0].key),
            (OVER_ADMITTED_KEYS_MAX, &[700, 505, 505][..], KeyHash(1))
        );
        audit.audit_row(&build_row_view(1, 4_000_000, 6, 0), LOCAL_POLICY);
        audit.update_report(UnixMillis(4_000_010));
        let worst = &audit.report().worst;
        assert_eq!(
            (worst.len(), worst[0].admitted),
            (1, 6),
            "those of an hour ago are forgotten"
        );
    }

    /// Returns the audit of a `20/5s` window in which this node and its peers each admitted 20 hits in `mode`. `change` is
    /// applied `seconds` after the window starts.
    fn audit_with_limiter_change(mode: SyncMode, seconds: u64, change: impl FnOnce(&Limiter)) -> AuditReport {
        let now = |seconds| Now {
            monotonic: Duration::from_secs(seconds),
            wall: UnixMillis(1_800_000_000_000).plus(Duration::from_secs(seconds)),
        };
        let rule = Rule::new("r", ["20/5s".parse().unwrap()]);
        let limiter = Limiter::new(vec![rule], mode, GossipSendThresholds::default(), 1_024);
        let counters = Arc::clone(limiter.counters());
        counters.audit_local();
        let me = ReplicaId {
            node: "a".parse().unwrap(),
            generation: Generation(1),
        };
        let mut core = Replication::new(me, Arc::clone(&counters), ReplicationConfig::default(), 1);
        let charge = Charge {
            rule: 0,
            key: KeyHash(7),
            hits: Hits::try_new(20).unwrap(),
        };
        let _ = limiter.check(&[charge], now(0).wall);
        let row = counters.take_changed().expect("it was counted");
        counters.store_peers(row, 20);
        counters.mark_all_changed();
        let mut change = Some(change);
        for second in 0..17 {
            core.handle_timeout(now(second));
            if let Some(change) = change.take_if(|_| second == seconds) {
                change(&limiter);
            }
        }
        AuditReport::clone(core.audit())
    }

    #[test]
    fn a_window_is_held_against_what_was_in_force_while_it_lasted() {
        use weir_rules::SyncMode::{Gossip, Local};
        let set = |mode| move |limiter: &Limiter| limiter.set_mode(mode, UnixMillis(0));
        let limit = |windows: &'static str| {
            move |limiter: &Limiter| {
                let rule = Rule::new("r", [windows.parse().unwrap()]);
                limiter.set_rules(vec![rule], UnixMillis(0));
            }
        };
        let seen = |report: &AuditReport| {
            let window = report.windows[0];
            (window.mode, window.limit, window.excess)
        };
        // A change after the window has ended does not affect its audit, whether the change is stricter or looser.
        assert_eq!(
            seen(&audit_with_limiter_change(Local, 6, set(Gossip))),
            (Local, 20, 20)
        );
        assert_eq!(
            seen(&audit_with_limiter_change(Gossip, 6, set(Local))),
            (Gossip, 20, 20)
        );
        assert_eq!(
            seen(&audit_with_limiter_change(Gossip, 6, limit("5/5s"))),
            (Gossip, 20, 20)
        );
        assert_eq!(
            seen(&audit_with_limiter_change(Gossip, 6, limit("50/5s"))),
            (Gossip, 20, 20)
        );
        // After a change during the window, the audit uses the looser policy.
        assert_eq!(
            seen(&audit_with_limiter_change(Local, 2, set(Gossip))),
            (Local, 20, 20)
        );
        assert_eq!(
            seen(&audit_with_limiter_change(Gossip, 2, limit("5/5s"))),
            (Gossip, 20, 20)
        );
        assert_eq!(
            seen(&audit_with_limiter_change(Gossip, 2, limit("50/5s"))),
            (Gossip, 50, 0)
        );
        let totals = audit_with_limiter_change(Local, 2, set(Gossip)).totals;
        assert_eq!((totals.len(), totals[0].mode), (1, Local));
    }

    /// Returns the excess that the first of two partitioned nodes reports after each admitted the whole limit. The partition
    /// heals `after` tenths of a second after the window ends.
    fn excess_after_partition_heals(after: u64) -> u64 {
        let now = |tenths| Now {
            monotonic: Duration::from_millis(100 * tenths),
            wall: UnixMillis(1_800_000_000_000 + 100 * tenths),
        };
        let ids = ["a", "b"].map(|node| ReplicaId {
            node: node.parse().unwrap(),
            generation: Generation(1),
        });
        let address = |node: usize| SocketAddr::from(([127, 0, 0, 1], 7_000 + u16::try_from(node).unwrap()));
        let limiters = [(); 2].map(|()| {
            let rule = Rule::new("r", ["20/5s".parse().unwrap()]);
            Limiter::new(
                vec![rule],
                SyncMode::Gossip,
                GossipSendThresholds::default(),
                1_024,
            )
        });
        let mut cores = [0, 1].map(|node| {
            let counters = Arc::clone(limiters[node].counters());
            Replication::new(ids[node].clone(), counters, ReplicationConfig::default(), 1)
        });
        let (mut are_joined, mut told) = (false, 0);
        for tenths in 0..500 {
            let is_cut = (40..100 + after).contains(&tenths);
            if are_joined == is_cut {
                are_joined = !is_cut;
                for (node, core) in cores.iter_mut().enumerate() {
                    let other = (ids[1 - node].clone(), address(1 - node));
                    core.handle_membership(
                        if is_cut { &[] } else { std::slice::from_ref(&other) },
                        now(tenths),
                    );
                }
            }
            for node in 0..2 {
                if tenths == 60 {
                    let hits = Hits::try_new(20).unwrap();
                    let charge = Charge {
                        rule: 0,
                        key: KeyHash(7),
                        hits,
                    };
                    let decision = limiters[node].check(&[charge], now(tenths).wall);
                    assert_eq!(decision.outcome, crate::decide::Outcome::Admitted);
                    cores[node].handle_local_change(now(tenths));
                }
                let _ = cores[node].handle_turn(true, now(tenths));
                cores[node].handle_timeout(now(tenths));
                while let Some(transmit) = cores[node].poll_transmit() {
                    if !is_cut {
                        cores[1 - node]
                            .handle_datagram(&transmit.payload, now(tenths))
                            .unwrap();
                    }
                }
            }
            let windows = &cores[0].audit().windows;
            let excess = windows.iter().map(|window| window.excess).max();
            told = told.max(excess.unwrap_or(0));
        }
        told
    }

    #[test]
    fn nodes_that_were_cut_apart_know_what_a_window_came_to_when_they_meet_soon_after_it() {
        assert_eq!([1, 15, 50].map(excess_after_partition_heals), [20; 3]);
        assert_eq!(
            excess_after_partition_heals(200),
            0,
            "nobody holds its counts any more"
        );
    }
}
