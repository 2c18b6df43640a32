//! The list of active bans.

use std::cmp::Reverse;
use std::sync::Arc;

use weir_core::decide::Ban;

use super::counter_rows::CounterTableScanner;
use super::peer_state::Survey;
use crate::Node;
use crate::views::{BanView, BansView, rfc3339};

/// Returns up to `max_rows` active bans, latest expiry first. Scans the counter table.
pub(crate) async fn list(node: &Arc<dyn Node>, scanner: &CounterTableScanner, max_rows: usize) -> BansView {
    let mut bans = scanner.run(node, |limiter, now| limiter.bans(now)).await;
    let total = bans.len() as u64;
    bans.sort_by_key(|ban| Reverse(ban.until));
    bans.truncate(max_rows);
    let mut survey = Survey::default();
    let keys = bans.iter().map(|ban| (ban.rule, ban.key)).collect();
    survey.find_client_names(node, keys).await;
    let rules = node.limiter().rules();
    let view = |ban: &Ban| {
        let rule = rules.get(ban.rule)?;
        Some(BanView {
            rule: rule.name.clone(),
            key: ban.key.to_string(),
            name: survey.name(node.limiter(), ban.key),
            until: rfc3339(ban.until),
            shadow: rule.options.shadow,
        })
    };
    BansView {
        total,
        bans: bans.iter().filter_map(view).collect(),
    }
}
