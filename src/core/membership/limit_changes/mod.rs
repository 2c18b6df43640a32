//! Runtime changes of limits for the whole cluster: one last-writer-wins register per rule.
//!
//! Pure. Every node publishes all that it knows, so a change outlives the node that it was made on.
//! `encoding` has the published text.

mod encoding;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use thiserror::Error;
use weir_rules::{UnixMillis, Windows};

use super::mode::ModeVersion;
use crate::decide::rules::amendment::Amendment;
use crate::replica::NodeId;

/// Most rules that are changed at once. Each node says what all of them say, so that the whole is a few kilobytes a
/// node; what is meant to last belongs into the configuration.
pub(super) const CHANGES_MAX: usize = 32;
/// Longest name of a rule that can be changed, in bytes.
pub(super) const NAME_BYTES_MAX: usize = 256;

/// Nodes up to 0.4.0 do not adopt a removal that is older.
const REMOVAL_TTL: Duration = Duration::from_secs(7 * 24 * 3600);
/// A version is the time of the operator's command in milliseconds, followed by three digits that count the changes. All releases
/// prefer the higher version. An expiry only counts, so it replaces its own change and no later one.
const COUNT_MODULUS: u64 = 1_000;

/// The latest change of one rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LimitChange {
    /// Orders the changes of the rule by the time at which they were made; the highest wins.
    pub version: u64,
    /// Its windows; `None`: what the configuration says holds again.
    pub windows: Option<Windows>,
    /// When some node first saw that every live one knows of it. Where bounded mode is involved, the change holds for
    /// windows that start after this instant; until there is one, the lower of both limits does.
    pub from: Option<UnixMillis>,
    /// When it was made, by the clock of the node that it was made on.
    pub at: UnixMillis,
    /// That node.
    pub by: NodeId,
    /// When it is taken back, by every node that knows of it. Nodes of the first release leave that to the others.
    pub until: Option<UnixMillis>,
}

/// All of them, by the names of the rules.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LimitChanges(BTreeMap<String, LimitChange>);

/// Why a rule was not changed. Nothing happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum ChangeError {
    /// At the bound.
    #[error(
        "the maximum of {CHANGES_MAX} rule overrides is reached: remove one with `weir limits unset`, and \
         move permanent limits to the configuration"
    )]
    TooMany,
    /// Published with each change, a name has a bound.
    #[error(
        "cannot override a rule whose name is longer than {NAME_BYTES_MAX} bytes; change it in the \
         configuration instead"
    )]
    LongName,
}

impl LimitChange {
    /// Returns how often the rule has been changed, modulo 1,000.
    #[doc(hidden)]
    #[must_use]
    pub fn count(&self) -> u64 {
        self.version % COUNT_MODULUS
    }

    /// Of two changes under one version, made on two nodes that had not heard of each other, the later one wins; made
    /// in the same millisecond, that of the lesser node id. So all nodes pick the same, whatever they hear first.
    fn supersedes(&self, other: &Self) -> bool {
        self.precedence() > other.precedence()
    }

    fn precedence(&self) -> (u64, UnixMillis, Reverse<&NodeId>) {
        (self.version, self.at, Reverse(&self.by))
    }

    /// Takes in since when another node takes the same change for agreed, and returns whether that is new. The
    /// earliest instant wins, so that all nodes come to the same.
    fn merge_agreed_time(&mut self, other: &Self) -> bool {
        let is_earlier = other
            .from
            .is_some_and(|other_from| self.from.is_none_or(|from| other_from < from));
        if is_earlier {
            self.from = other.from;
        }
        is_earlier
    }

    /// Nothing is left of it but that it was taken back.
    fn is_old_removal(&self, now: UnixMillis) -> bool {
        self.windows.is_none() && self.at.plus(REMOVAL_TTL) < now
    }
}

impl LimitChanges {
    /// Returns the latest change of `rule`.
    #[must_use]
    pub fn get(&self, rule: &str) -> Option<&LimitChange> {
        self.0.get(rule)
    }

    /// Every rule that was changed, and how.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &LimitChange)> {
        self.0.iter().map(|(rule, change)| (rule.as_str(), change))
    }

    /// Sets the windows of `rule`, on node `by` at `now`; `None` takes back what was set. A repeated command changes
    /// only the version, so that it wins over the changes that this node has not heard of.
    ///
    /// # Errors
    /// [`ChangeError`]; nothing changed.
    pub fn set(
        &mut self,
        rule: &str,
        windows: Option<Windows>,
        now: UnixMillis,
        by: &NodeId,
    ) -> Result<(), ChangeError> {
        self.set_until(rule, windows, None, now, by)
    }

    /// The same, taken back at `until`.
    ///
    /// # Errors
    /// The same.
    pub fn set_until(
        &mut self,
        rule: &str,
        windows: Option<Windows>,
        until: Option<UnixMillis>,
        now: UnixMillis,
        by: &NodeId,
    ) -> Result<(), ChangeError> {
        if rule.len() > NAME_BYTES_MAX {
            return Err(ChangeError::LongName);
        }
        let known = self.0.get(rule);
        let repeated = known.filter(|known| known.windows == windows && known.until == until);
        // The clock of the node that made the last change may be ahead.
        let millis = known.map_or(0, |known| known.version / COUNT_MODULUS + 1).max(now.0);
        let count = known.map_or(0, LimitChange::count) + u64::from(repeated.is_none());
        let change = LimitChange {
            version: millis
                .saturating_mul(COUNT_MODULUS)
                .saturating_add(count % COUNT_MODULUS)
                .min(ModeVersion::VERSION_MAX),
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
            && let Err(error) = self.evict_removal()
        {
            return change.windows.map_or(Ok(()), |_| Err(error));
        }
        self.0.insert(rule.to_owned(), change);
        Ok(())
    }

    /// Takes back what was set until `now` or earlier, and returns whether there was any. All nodes write the same, so
    /// that it makes no difference who is first.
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

    /// Forgets the oldest change that was taken back.
    fn evict_removal(&mut self) -> Result<(), ChangeError> {
        let removals = self.0.iter().filter(|(_, change)| change.windows.is_none());
        let oldest = removals.min_by_key(|(_, change)| change.at);
        let oldest = oldest.map(|(rule, _)| rule.clone()).ok_or(ChangeError::TooMany)?;
        self.0.remove(&oldest);
        Ok(())
    }

    /// Takes in what another node says at `now`, and returns whether anything is new.
    pub fn merge(&mut self, other: &Self, now: UnixMillis) -> bool {
        let mut has_changed = false;
        for (rule, change) in &other.0 {
            let known = self.0.get_mut(rule);
            if let Some(known) = known.filter(|known| known.precedence() == change.precedence()) {
                has_changed |= known.merge_agreed_time(change);
                continue;
            }
            let known = self.0.get(rule);
            // A node up to 0.4.0 that has not adopted a removal starts the versions of its rule again.
            let is_newer = |known: &LimitChange| match known.is_old_removal(now) || change.is_old_removal(now) {
                true => (change.at, change.precedence()) > (known.at, known.precedence()),
                false => change.supersedes(known),
            };
            if !known.is_none_or(is_newer) {
                continue;
            }
            if known.is_none() && self.0.len() >= CHANGES_MAX && !self.evict_for(rule, change) {
                continue;
            }
            self.0.insert(rule.clone(), change.clone());
            has_changed = true;
        }
        has_changed
    }

    /// Two sides of a partition may have changed more rules than there is room for. All nodes keep the latest.
    fn evict_for(&mut self, rule: &str, change: &LimitChange) -> bool {
        let rank = |rule: &str, change: &LimitChange| (change.windows.is_some(), change.at, rule.to_owned());
        let least = self.0.iter().min_by_key(|(rule, change)| rank(rule, change));
        let Some(least) = least.filter(|(other, least)| rank(other, least) < rank(rule, change)) else {
            return false;
        };
        let least = least.0.clone();
        self.0.remove(&least);
        true
    }

    /// Whether the newest change of `rule` here is `change`.
    #[must_use]
    pub fn knows(&self, rule: &str, change: &LimitChange) -> bool {
        self.get(rule).is_some_and(|known| known.precedence() == change.precedence())
    }

    /// Notes at `now` which changes are agreed, since `others` are what all other live nodes know; returns whether
    /// any has become so. It stays so when somebody joins, who hears of it before clients are answered.
    pub fn agree<'a>(&mut self, others: impl Iterator<Item = Option<&'a Self>>, now: UnixMillis) -> bool {
        let mut agreed: Vec<_> = self
            .0
            .iter_mut()
            .filter(|(_, change)| change.from.is_none())
            .collect();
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
