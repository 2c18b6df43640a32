//! Translates the `retry` of a route rule into the retry settings of its upstreams.

use std::collections::BTreeSet;
use std::time::Duration;

use humantime::{format_duration, parse_duration};
use weir_config::Origin;
use weir_config::document::Item;

use super::timeouts::TIMEOUT_MAX;
use crate::resources::spec::route::{Retry, Timeouts};
use crate::resources::{Problem, unsupported, with_hash};

/// The same as for an upstream without `retries`.
const RETRIES_DEFAULT: i64 = 2;

/// The most that `retries.tries` allows. `attempts` is a maximum, so a larger value is reduced.
const RETRIES_MAX: i64 = 9;

/// The concurrent retries that are always allowed. A rule cannot configure the budget, and with the default of 3, a short
/// outage would fail most of the requests that the rule asks to retry.
const BUDGET_MIN: u32 = 100;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RetryPolicy {
    tries: i64,
    /// The elements of `retries.on`.
    conditions: BTreeSet<String>,
    backoff: Duration,
}

impl RetryPolicy {
    pub(crate) fn read(retry: &Retry, timeouts: &Timeouts) -> Result<Self, Problem> {
        if let Some(code) = retry.codes.iter().find(|code| !(400..600).contains(*code)) {
            return Err(unsupported(format!("invalid retry code {code}; use 400 to 599")));
        }
        let text = retry.backoff.as_deref().unwrap_or("0s");
        let backoff = parse_duration(text).map_err(|_| unsupported(format!("invalid duration `{text}`")))?;
        let mut conditions: BTreeSet<_> = retry.codes.iter().map(i64::to_string).collect();
        conditions.insert("reset".to_owned());
        if timeouts.backend_request.is_some() {
            conditions.insert("timeout".to_owned());
        }
        Ok(Self {
            tries: retry.attempts.unwrap_or(RETRIES_DEFAULT).clamp(0, RETRIES_MAX) + 1,
            conditions,
            backoff: backoff.min(TIMEOUT_MAX),
        })
    }

    /// Returns the part of an upstream's name that identifies this policy.
    pub(super) fn label(&self) -> String {
        let settings = (self.tries, &self.conditions, self.backoff.as_nanos());
        with_hash("retry", &format!("{settings:?}"))
    }

    /// Converts the policy to the `retries` section of an upstream.
    pub(super) fn to_item(&self, origin: &Origin) -> Item {
        let mut item = Item::section(origin);
        item.set("tries", self.tries);
        item.put("on", Item::texts(origin, &self.conditions));
        item.set("backoff", format_duration(self.backoff));
        item.set("budget_min", BUDGET_MIN);
        item
    }
}
