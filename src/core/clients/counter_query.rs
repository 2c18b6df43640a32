//! A query for the parts of counters that replication delays or omits: small counts, and the limits that callers supplied.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use weir_rules::{KeyHash, RowKey, RuleId, SyncMode, UnixMillis, Window};

use super::named_limits::is_request_rule;
use super::operations::Clients;
use super::peer_query::{SurveyExtension, SurveyQuery};
use crate::table::RowView;

/// Distinguishes this query from the other extensions of a survey.
const TAG: u8 = 200;
/// The most keys in a query, and the most counters in a reply. Each fits in one message.
const KEYS_MAX: usize = 3_000;
const COUNTERS_MAX: usize = 900;

/// Selects counters of current windows in gossip mode.
#[derive(Encode, Decode)]
pub enum CounterQuery {
    /// The counters of these keys under all rules.
    Keys(Vec<u128>),
    /// The counters that are closest to the limits that callers supplied.
    MostUsed,
}

/// One node's part of a counter.
#[derive(Clone, Copy, Debug, Encode, Decode)]
pub struct PeerCounter {
    rule: u64,
    window: (u64, u64),
    key: u128,
    /// The hits that the node admitted.
    pub hits: u64,
    /// The limit of the last call on the node.
    pub stated_limit: Option<u64>,
}

impl CounterQuery {
    /// Returns the survey of this query. The extension of each reply is a list of [`PeerCounter`].
    #[must_use]
    pub fn into_survey(mut self) -> SurveyQuery {
        if let Self::Keys(keys) = &mut self {
            keys.truncate(KEYS_MAX);
        }
        SurveyQuery {
            extension: SurveyExtension::new(&(TAG, self)),
            ..SurveyQuery::default()
        }
    }
}

impl PeerCounter {
    /// Returns the key of the counter.
    #[must_use]
    pub fn row(&self) -> RowKey {
        RowKey {
            rule: RuleId(self.rule),
            window: Window {
                start: UnixMillis(self.window.0),
                end: UnixMillis(self.window.1),
            },
            key: KeyHash(self.key),
        }
    }
}

impl Clients<'_> {
    /// Returns the counters of `key` in the current windows of the rule at `index`. They need not exist.
    #[must_use]
    pub fn current_rows(self, index: usize, key: KeyHash, now: UnixMillis) -> Vec<RowKey> {
        let table = self.limiter.table();
        let rows = table.windows(index).iter().map(|it| {
            let window = it.period.window_at(now);
            RowKey {
                rule: it.id,
                window,
                key: self.limiter.counters().key_after_resets(it.id, window, key),
            }
        });
        rows.collect()
    }

    /// Returns the limit that the last call on this node supplied for `row`.
    #[must_use]
    pub fn stated_limit(self, row: &RowKey) -> Option<u64> {
        self.limiter.counters().per_request_limit(row)
    }

    /// Answers the extension of a survey, if it is a [`CounterQuery`].
    pub(super) fn answer_counter_query(
        self,
        query: &SurveyExtension,
        now: UnixMillis,
    ) -> Option<SurveyExtension> {
        let (_, query) = query
            .value::<(u8, CounterQuery)>()
            .filter(|(tag, _)| *tag == TAG)?;
        let rows = match query {
            CounterQuery::Keys(keys) => self.rows_of_keys(&keys, now),
            CounterQuery::MostUsed => self.most_used_request_rows(now),
        };
        let shared = rows.iter().filter(|row| row.mode == Some(SyncMode::Gossip));
        let counters = shared.map(|row| PeerCounter {
            rule: row.key.rule.0,
            window: (row.key.window.start.0, row.key.window.end.0),
            key: row.key.key.0,
            hits: row.own,
            stated_limit: self.stated_limit(&row.key),
        });
        Some(SurveyExtension::new(&counters.collect::<Vec<_>>()))
    }

    fn rows_of_keys(self, keys: &[u128], now: UnixMillis) -> Vec<RowView> {
        let counters = self.limiter.counters();
        let rules = self.limiter.rules();
        let rows = keys.iter().take(KEYS_MAX).flat_map(|key| {
            rules
                .iter()
                .flat_map(move |(index, _)| self.current_rows(index, KeyHash(*key), now))
        });
        rows.filter_map(|row| counters.view(counters.find(&row)?))
            .take(COUNTERS_MAX)
            .collect()
    }

    /// Scans the counter table, if a caller has supplied a limit for a current window.
    fn most_used_request_rows(self, now: UnixMillis) -> Vec<RowView> {
        let counters = self.limiter.counters();
        let table = self.limiter.table();
        let rules = table.rules.iter().filter(|(_, rule)| is_request_rule(&rule.name));
        let ids: Vec<_> = rules
            .flat_map(|(index, _)| table.windows(index))
            .map(|it| it.id)
            .collect();
        let mut top = BTreeMap::new();
        if !ids.is_empty() && counters.has_per_request_limits(now) {
            counters.for_each_live_row(|_, row| {
                if row.key.window.contains(now)
                    && ids.contains(&row.key.rule)
                    && let Some(limit) = self.stated_limit(&row.key)
                {
                    top.insert((row.total().saturating_mul(1 << 20) / limit.max(1), row.key), row);
                    if top.len() > COUNTERS_MAX {
                        top.pop_first();
                    }
                }
            });
        }
        top.into_values().collect()
    }
}
