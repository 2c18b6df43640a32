//! Logs the rules that a reload changes, and the counters and bans that no longer apply after it.

use std::collections::{BTreeMap, BTreeSet};

use weir_config::{Config, RuleChange};
use weir_core::clients::{is_request_rule, parent_rule_name, tier_id};
use weir_core::decide::Limiter;
use weir_core::{CountBy, KeyHash, LimitKind, RuleId, UnixMillis};
use weir_telemetry::log::{info, warn};

/// Calls `activate`, which replaces the rules of `old` in `limiter` with those of `new`, and logs the effect.
pub(crate) fn log_rule_changes(
    limiter: &Limiter,
    old: &Config,
    new: &Config,
    now: UnixMillis,
    activate: impl FnOnce(),
) {
    let changes = new.rule_changes(old);
    let before = (!changes.is_empty()).then(|| RuleState::read_all(limiter, now));
    activate();
    for (rule, change) in changes {
        match change {
            RuleChange::Added => info!(rule, "rule added"),
            RuleChange::Removed => info!(rule, "rule removed"),
            RuleChange::Changed(keys) => info!(rule, settings = keys.join(", "), "rule changed"),
        }
    }
    log_prefix_changes(old, new);
    let Some(before) = before else { return };
    let mut after = RuleState::read_all(limiter, now);
    for (rule, before) in before {
        let after = after.remove(&rule).unwrap_or_default();
        let lost = before
            .limits
            .into_iter()
            .filter(|(id, _)| !after.limits.contains_key(id));
        let lost: Vec<_> = lost.map(|(_, limit)| limit).collect();
        if !lost.is_empty() {
            warn!(rule, limits = lost.join(", "), "rule lost its counters");
        }
        let bans = before.banned.difference(&after.banned).count();
        if bans > 0 {
            warn!(rule, bans, "rule lost its bans");
        }
    }
}

/// A prefix length is part of each key, so the rule keeps its rows, but its clients get new ones.
fn log_prefix_changes(old: &Config, new: &Config) {
    let [old, new] = [old, new].map(|config| {
        let rules = config.limits.rules.iter();
        let rules = rules.filter(|it| it.overrides.is_none() && it.count_by.has_part(&CountBy::Ip));
        let prefixes = rules.map(|it| (it.name.as_str(), it.prefixes(config.limits.ip_prefixes)));
        prefixes.collect::<BTreeMap<_, _>>()
    });
    for (rule, old) in old {
        let new = new.get(rule).unwrap_or(&old);
        for (clients, is_changed) in [("IPv4", old.v4 != new.v4), ("IPv6", old.v6 != new.v6)] {
            if is_changed {
                warn!(
                    rule,
                    clients, "rule lost its counters and bans, because its prefix length changed"
                );
            }
        }
    }
}

/// The limits and the bans of a rule with its tiers.
#[derive(Default)]
struct RuleState {
    /// The text of each limit, by the ID of its counters.
    limits: BTreeMap<RuleId, String>,
    banned: BTreeSet<KeyHash>,
}

impl RuleState {
    /// Returns the state of each rule by name. Scans the counter table if there are automatic bans.
    fn read_all(limiter: &Limiter, now: UnixMillis) -> BTreeMap<String, Self> {
        let rules = limiter.rules();
        let mut all = BTreeMap::<String, Self>::new();
        for (index, rule) in rules.iter().filter(|(_, it)| !is_request_rule(&it.name)) {
            let state = all.entry(parent_rule_name(rule).to_owned()).or_default();
            for limit in &rule.windows {
                let id = match limit.kind() {
                    LimitKind::Window => limiter.clients().counter_id(index, limit.period),
                    // A bucket keeps its level when its rate changes.
                    LimitKind::Bucket { .. } => Some(tier_id(rule)),
                    _ => None,
                };
                state.limits.extend(id.map(|id| (id, limit.to_string())));
            }
        }
        for ban in limiter.bans(now) {
            let rule = rules.get(ban.rule).filter(|it| !it.options.shadow);
            if let Some(state) = rule.and_then(|it| all.get_mut(parent_rule_name(it))) {
                state.banned.insert(ban.key);
            }
        }
        all
    }
}
