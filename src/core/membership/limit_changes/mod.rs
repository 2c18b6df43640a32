//! Runtime changes of limits for the whole cluster: one last-writer-wins register per rule.
//!
//! Does no I/O. Every node publishes all changes that it knows, so a change outlives the node that it was made on. `encoding` defines
//! the published text.

mod encoding;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use thiserror::Error;
use weir_rules::{UnixMillis, WindowLimits};

use super::mode::ModeVersion;
use crate::decide::rules::amendment::Amendment;
use crate::replica::NodeId;

/// The most rules that can be overridden at once. Every node publishes all changes, so this keeps them to a few kilobytes per
/// node. Permanent limits belong in the configuration.
pub(super) const CHANGES_MAX: usize = 32;
/// The longest name of a rule that can be overridden, in bytes.
pub(super) const RULE_NAME_BYTES_MAX: usize = 256;

/// The age after which nodes of version 0.4.0 or older ignore a peer's record that an override was removed.
const OVERRIDE_REMOVAL_TTL: Duration = Duration::from_secs(7 * 24 * 3600);
/// The modulus of the change counter in a version number. A version is the time of the operator's command in milliseconds,
/// followed by three digits that count the changes. All releases prefer the higher version. An expiry only adds one to the
/// version, so it supersedes the expired change but no later change.
const CHANGE_COUNT_MODULUS: u64 = 1_000;

/// The latest change of one rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LimitChange {
    /// Orders the changes of the rule by the time at which they were made; the highest wins.
    pub version: u64,
    /// The new limits of the rule; `None` restores the configured ones.
    pub windows: Option<WindowLimits>,
    /// The time at which some node first saw that all live nodes know the change. If bounded mode is involved, the change
    /// applies to windows that start after this time; while it is `None`, the lower of the old and new limits applies.
    pub from: Option<UnixMillis>,
    /// The time of the change, by the clock of the node that made it.
    pub at: UnixMillis,
    /// The node on which the change was made.
    pub by: NodeId,
    /// The expiry time, at which each node reverts the change. Nodes of the first release do not expire changes, and rely on
    /// newer peers to publish the removal.
    pub until: Option<UnixMillis>,
}

/// The latest change of each rule, by rule name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LimitChanges(BTreeMap<String, LimitChange>);

/// The reason why a rule could not be changed. No state was modified.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum ChangeError {
    /// The maximum number of overridden rules is reached.
    #[error(
        "the maximum of {CHANGES_MAX} runtime changes is reached: remove one with `weir limits unset`, and \
         move permanent limits to the configuration"
    )]
    TooMany,
    /// The rule name is too long to be published with the change.
    #[error(
        "a runtime change needs a rule name of at most {RULE_NAME_BYTES_MAX} bytes; change the rule in the \
         configuration instead"
    )]
    LongName,
}

impl LimitChange {
    /// Returns how often the rule has been changed, modulo 1,000.
    #[doc(hidden)]
    #[must_use]
    pub fn change_count(&self) -> u64 {
        self.version % CHANGE_COUNT_MODULUS
    }

    /// Returns whether this change wins over `other`. Between concurrent changes with the same version, the later one wins, and
    /// then the one with the lower node ID, so all nodes converge in any delivery order.
    fn supersedes(&self, other: &Self) -> bool {
        self.precedence() > other.precedence()
    }

    fn precedence(&self) -> (u64, UnixMillis, Reverse<&NodeId>) {
        (self.version, self.at, Reverse(&self.by))
    }

    /// Merges the agreement time (`from`) of another node's copy of this change, and returns whether it changed. The earliest
    /// time wins, so all nodes converge.
    fn merge_agreed_time(&mut self, other: &Self) -> bool {
        let precedes_own = |other_from: UnixMillis| self.from.is_none_or(|from| other_from < from);
        let is_earlier = other.from.is_some_and(precedes_own);
        if is_earlier {
            self.from = other.from;
        }
        is_earlier
    }

    /// Returns whether this is a removal that is older than [`OVERRIDE_REMOVAL_TTL`].
    fn is_old_removal(&self, now: UnixMillis) -> bool {
        self.windows.is_none() && self.at.plus(OVERRIDE_REMOVAL_TTL) < now
    }
}

impl LimitChanges {
    /// Returns the latest change of `rule`.
    #[must_use]
    pub fn get(&self, rule: &str) -> Option<&LimitChange> {
        self.0.get(rule)
    }

    /// Returns the name and the latest change of each changed rule.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &LimitChange)> {
        self.0.iter().map(|(rule, change)| (rule.as_str(), change))
    }

    /// Sets the windows of `rule`, on node `by` at `now`; `None` removes the override. A repeated command changes only the
    /// version, so that it wins over changes that this node has not received.
    ///
    /// # Errors
    /// [`ChangeError`]; nothing changed.
    pub fn set(
        &mut self,
        rule: &str,
        windows: Option<WindowLimits>,
        now: UnixMillis,
        by: &NodeId,
    ) -> Result<(), ChangeError> {
        self.set_until(rule, windows, None, now, by)
    }

    /// Like [`LimitChanges::set`], but the change expires at `until`.
    ///
    /// # Errors
    /// [`ChangeError`]; nothing changed.
    pub fn set_until(
        &mut self,
        rule: &str,
        windows: Option<WindowLimits>,
        until: Option<UnixMillis>,
        now: UnixMillis,
        by: &NodeId,
    ) -> Result<(), ChangeError> {
        if rule.len() > RULE_NAME_BYTES_MAX {
            return Err(ChangeError::LongName);
        }
        let known = self.0.get(rule);
        let repeated = known.filter(|known| known.windows == windows && known.until == until);
        // The clock of the node that made the last change may be ahead.
        let millis_min = known.map_or(0, |known| known.version / CHANGE_COUNT_MODULUS + 1);
        let millis = millis_min.max(now.0);
        let count = known.map_or(0, LimitChange::change_count) + u64::from(repeated.is_none());
        let base_version = millis.saturating_mul(CHANGE_COUNT_MODULUS);
        let version = base_version.saturating_add(count % CHANGE_COUNT_MODULUS);
        let change = LimitChange {
            version: version.min(ModeVersion::VERSION_MAX),
            from: repeated.and_then(|known| known.from),
            at: repeated
                .filter(|_| windows.is_some())
                .map_or(now, |known| known.at),
            by: repeated.map_or(by, |known| &known.by).clone(),
            windows,
            until,
        };
        if known.is_none()
            && self.0.len() >= CHANGES_MAX
            && let Err(error) = self.evict_oldest_removal()
        {
            return change.windows.map_or(Ok(()), |_| Err(error));
        }
        self.0.insert(rule.to_owned(), change);
        Ok(())
    }

    /// Reverts the changes that expire at or before `now`, and returns whether there were any. All nodes write the same
    /// removal, so it does not matter which is first.
    pub fn end(&mut self, now: UnixMillis) -> bool {
        let mut has_ended = false;
        for change in self.0.values_mut() {
            let Some(until) = change.until.filter(|until| *until <= now) else {
                continue;
            };
            *change = LimitChange {
                version: (change.version + 1).min(ModeVersion::VERSION_MAX),
                windows: None,
                from: None,
                at: until,
                by: change.by.clone(),
                until: None,
            };
            has_ended = true;
        }
        has_ended
    }

    /// Drops the oldest removal to make room for another change.
    fn evict_oldest_removal(&mut self) -> Result<(), ChangeError> {
        let removals = self.0.iter().filter(|(_, change)| change.windows.is_none());
        let oldest = removals.min_by_key(|(_, change)| change.at);
        let oldest = oldest.map(|(rule, _)| rule.clone()).ok_or(ChangeError::TooMany)?;
        self.0.remove(&oldest);
        Ok(())
    }

    /// Merges the changes of another node at `now`, and returns whether anything changed.
    pub fn merge(&mut self, other: &Self, now: UnixMillis) -> bool {
        let mut has_changed = false;
        for (rule, change) in &other.0 {
            let known = self.0.get_mut(rule);
            if let Some(known) = known.filter(|known| known.precedence() == change.precedence()) {
                has_changed |= known.merge_agreed_time(change);
                continue;
            }
            let known = self.0.get(rule);
            // A node of version 0.4.0 or older ignores an old removal, and restarts that rule's version numbers. Such changes
            // are therefore compared by time.
            let is_newer = |known: &LimitChange| match known.is_old_removal(now) || change.is_old_removal(now)
            {
                true => (change.at, change.precedence()) > (known.at, known.precedence()),
                false => change.supersedes(known),
            };
            if !known.is_none_or(is_newer) {
                continue;
            }
            if known.is_none() && self.0.len() >= CHANGES_MAX && !self.evict_if_outranked(rule, change) {
                continue;
            }
            self.0.insert(rule.clone(), change.clone());
            has_changed = true;
        }
        has_changed
    }

    /// Evicts the lowest-ranking change if `change` outranks it, and returns whether it did. The two sides of a partition may
    /// together exceed [`CHANGES_MAX`]; all nodes then keep the latest.
    fn evict_if_outranked(&mut self, rule: &str, change: &LimitChange) -> bool {
        let rank = |rule: &str, change: &LimitChange| (change.windows.is_some(), change.at, rule.to_owned());
        let least = self.0.iter().min_by_key(|(rule, change)| rank(rule, change));
        let Some(least) = least.filter(|(other, least)| rank(other, least) < rank(rule, change)) else {
            return false;
        };
        let least = least.0.clone();
        self.0.remove(&least);
        true
    }

    /// Returns whether `change` is the latest known change of `rule`.
    #[must_use]
    pub fn knows(&self, rule: &str, change: &LimitChange) -> bool {
        self.get(rule)
            .is_some_and(|known| known.precedence() == change.precedence())
    }

    /// Marks the changes that all `others` (the other live nodes) know as agreed at `now`, and returns whether any is newly
    /// agreed. They stay agreed when a node joins, because it receives them before it serves clients.
    pub fn agree<'a>(&mut self, others: impl Iterator<Item = Option<&'a Self>>, now: UnixMillis) -> bool {
        let changes = self.0.iter_mut();
        let mut agreed: Vec<_> = changes.filter(|(_, change)| change.from.is_none()).collect();
        for other in others {
            agreed.retain(|(rule, change)| other.is_some_and(|other| other.knows(rule, change)));
        }
        let has_changed = !agreed.is_empty();
        for (_, change) in agreed {
            change.from = Some(now);
        }
        has_changed
    }

    /// Returns the changes that the limiter applies from `now` on.
    #[must_use]
    pub fn amendments(&self, now: UnixMillis) -> BTreeMap<String, Amendment> {
        let amendment = |(rule, change): (&String, &LimitChange)| {
            let amendment = Amendment {
                windows: change.windows.clone(),
                from: change.from.unwrap_or(now),
                is_agreed: change.from.is_some(),
            };
            (rule.clone(), amendment)
        };
        self.0.iter().map(amendment).collect()
    }
}

#[cfg(test)]
mod tests;
