//! Records under the key that a client had in an earlier release (docs/internals/adr/0079).
//!
//! Such a record stays in place, for older nodes and for a rollback. It applies until the current key has a record that replaces it.

use weir_rules::{KeyHash, RuleId, UnixMillis};

use super::Clients;
use super::record::{ClientId, Override, OverrideKind};

/// The two keys of one client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyChange {
    /// The key of the earlier release.
    pub former: KeyHash,
    /// The key of this release.
    pub current: KeyHash,
}

/// The effect of an unexpired record under a former key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FormerRecord {
    /// It applies to the requests that had that key.
    Applies,
    /// A record under the current key has the same effect.
    Migrated,
    /// A later change under the current key has replaced it.
    Inactive,
}

impl Clients<'_> {
    /// Returns whether any key can have a ban or its own limits under the rule at `index`.
    #[must_use]
    pub fn may_have_records(self, index: usize) -> bool {
        let table = self.limiter.table();
        let rules = &table.client_rules;
        table
            .non_window_limits(index)
            .is_some_and(|limits| limits.ban.is_some())
            || table.client_settings(index).is_some_and(|it| {
                rules.families_with_bans.contains(&it.family_id)
                    || rules.families_with_limit_overrides.contains(&it.family_id)
            })
    }

    /// Returns whether a request counts under its former key, because a ban or limit of the rule at `index` applies only there.
    #[must_use]
    pub fn uses_former_key(self, index: usize, keys: KeyChange, now: UnixMillis) -> bool {
        let Some(family) = self.limiter.table().client_settings(index).map(|it| it.family_id) else {
            return false;
        };
        let applies = |kind| self.former_record(kind, family, keys, now) == Some(FormerRecord::Applies);
        let is_banned = |key| self.limiter.banned_until(index, key, now).is_some();
        !is_banned(keys.current)
            && self
                .store()
                .ban(ClientId::new(family, keys.current), now)
                .is_none()
            && (is_banned(keys.former) || applies(OverrideKind::Ban) || applies(OverrideKind::Limits))
    }

    /// Returns the effect of the record under the former key, unless there is none or it has ended.
    #[must_use]
    pub fn former_record(
        self,
        kind: OverrideKind,
        family: RuleId,
        keys: KeyChange,
        now: UnixMillis,
    ) -> Option<FormerRecord> {
        let [former, current] = self.both_records(kind, family, keys);
        let former = former.filter(|it| it.is_active(now))?;
        let Some(current) = current else {
            return Some(FormerRecord::Applies);
        };
        // Several former keys can share the current one, so a short ban of one must not end the ban of another.
        let can_replace = kind == OverrideKind::Limits || current.expires_at_millis == 0;
        Some(
            if current.limits == former.limits && current.expires_at() >= former.expires_at() {
                FormerRecord::Migrated
            } else if can_replace && current.written_at() >= former.written_at() {
                FormerRecord::Inactive
            } else {
                FormerRecord::Applies
            },
        )
    }

    /// Copies the record of the client that was called `former_name` to its current key, unless that has an active record of its
    /// own. The copy keeps its time, so that it loses to any later change, and its name, so that it can follow the changes that
    /// an older node makes to the original.
    pub fn migrate_record(
        self,
        kind: OverrideKind,
        family: RuleId,
        (keys, former_name): (KeyChange, &str),
        now: UnixMillis,
    ) {
        let [Some(former), current] = self.both_records(kind, family, keys) else {
            return;
        };
        let is_wanted = match current.filter(|it| it.is_active(now)) {
            Some(current) => current.name == former_name,
            None => former.is_active(now),
        };
        if is_wanted {
            let client = ClientId::new(family, keys.current);
            // If the table is full, the original still applies.
            self.merge_override(kind, Override { client, ..former }, now);
        }
    }

    /// Applies a `change` under the current key to the `former` record too, which older nodes read.
    pub fn update_former_record(
        self,
        kind: OverrideKind,
        former: Override,
        change: &Override,
        now: UnixMillis,
    ) {
        let record = Override {
            client: former.client,
            // A removal never expires, so it does not store the client's name.
            name: if change.is_active(now) {
                former.name
            } else {
                String::new()
            },
            written_at_millis: change
                .written_at_millis
                .max(former.written_at_millis.saturating_add(1)),
            ..change.clone()
        };
        self.merge_override(kind, record, now);
    }

    fn both_records(self, kind: OverrideKind, family: RuleId, keys: KeyChange) -> [Option<Override>; 2] {
        let table = self.store().overrides(kind);
        [keys.former, keys.current].map(|key| table.get(ClientId::new(family, key), Override::clone))
    }
}

#[cfg(test)]
mod tests {
    use super::FormerRecord::{Applies, Inactive, Migrated};
    use super::OverrideKind::{Ban, Limits};
    use super::*;
    use crate::clients::family_id;
    use crate::clients::tests::{HOUR, NOW, WITH_USAGE_REPORTS, build_limiter, parse_rule};

    const KEYS: KeyChange = KeyChange {
        former: KeyHash(1),
        current: KeyHash(2),
    };

    #[test]
    fn a_record_moves_to_the_current_key_unless_that_has_its_own() {
        let (former, own, copy) = ((KEYS.former, "é"), (KEYS.current, "e"), (KEYS.current, "é"));
        // Each change has a duration in hours, and zero removes the record.
        for (kind, changes, effect, current_hours) in [
            (Ban, &[(former, 9)][..], Some(Migrated), Some(9)),
            (Ban, &[(own, 0), (former, 9)], Some(Migrated), Some(9)),
            (Ban, &[(former, 9), (own, 0)], Some(Inactive), None),
            (Ban, &[(former, 9), (own, 5)], Some(Applies), Some(5)),
            (Ban, &[(own, 9), (former, 5)], Some(Migrated), Some(9)),
            (Ban, &[(former, 9), (own, 9), (former, 0)], None, Some(9)),
            (Ban, &[(former, 9), (copy, 9), (former, 0)], None, None),
            (Limits, &[(former, 9), (own, 5)], Some(Inactive), Some(5)),
            (Limits, &[(own, 9), (former, 5)], Some(Applies), Some(9)),
            (Limits, &[(copy, 9), (former, 5)], Some(Migrated), Some(5)),
        ] {
            let limiter = build_limiter(&[(parse_rule("r", "2/hour"), WITH_USAGE_REPORTS)]);
            let (clients, family, mut now) = (limiter.clients(), family_id(&limiter.rules()[0]), NOW);
            for &((key, name), hours) in changes {
                now = now.plus(HOUR);
                let client = (ClientId::new(family, key), name.to_owned());
                let limits =
                    Vec::from_iter((kind == Limits).then(|| format!("{hours}/hour").parse().unwrap()));
                let until = if hours == 0 {
                    UnixMillis(0)
                } else {
                    NOW.plus(HOUR * hours)
                };
                clients.set_override(kind, client, limits, until, now).unwrap();
            }
            clients.migrate_record(kind, family, (KEYS, "é"), now);
            let versions = clients.override_versions();
            clients.migrate_record(kind, family, (KEYS, "é"), now);
            assert_eq!(clients.override_versions(), versions);
            let current = clients.get(kind, ClientId::new(family, KEYS.current), now);
            assert_eq!(
                (
                    clients.former_record(kind, family, KEYS, now),
                    current.map(|it| it.expires_at())
                ),
                (effect, current_hours.map(|hours| NOW.plus(HOUR * hours))),
                "{kind:?} {changes:?}"
            );
        }
    }
}
