//! The list of active bans.

use std::cmp::Reverse;

use weir_core::limit::{Ban, Limiter, UnixMillis};

use super::views::{BanView, BansView, rfc3339};

/// Returns the `shown` bans that end last. Scans the counter table.
pub(super) fn list(limiter: &Limiter, now: UnixMillis, shown: usize) -> BansView {
    let rules = limiter.rules();
    let mut bans = limiter.bans(now);
    bans.sort_by_key(|ban| Reverse(ban.until));
    let view = |ban: &Ban| {
        let rule = rules.get(ban.rule)?;
        Some(BanView {
            rule: rule.name.clone(),
            key: ban.key.to_string(),
            name: limiter.names().name(ban.key),
            until: rfc3339(ban.until),
            shadow: rule.options.shadow,
        })
    };
    BansView {
        total: bans.len() as u64,
        bans: bans.iter().filter_map(view).take(shown).collect(),
    }
}
