//! The list of active bans.

use std::cmp::Reverse;
use std::sync::Arc;

use weir_core::clients::OverrideKind;
use weir_core::decide::Ban;

use super::counter_rows::CounterTableScanner;
use super::peer_state::Survey;
use super::replaced_records::ReplacedRecords;
use crate::Node;
use crate::views::{BanView, BansView, WithWarnings, rfc3339};

/// Returns up to `max_rows` active bans, latest expiry first. Scans the counter table.
pub(crate) async fn list(
    node: &Arc<dyn Node>,
    scanner: &CounterTableScanner,
    max_rows: usize,
) -> WithWarnings<BansView> {
    let task_node = Arc::clone(node);
    let scan = scanner.run(node, move |limiter, now| {
        let (mut bans, replaced) = (
            limiter.bans(now),
            ReplacedRecords::find(&*task_node, OverrideKind::Ban, max_rows),
        );
        bans.retain(|ban| {
            !replaced.keys.contains(&(ban.rule, ban.key))
                || limiter.banned_until(ban.rule, ban.key, now).is_some()
        });
        (bans, replaced.warnings)
    });
    let (mut bans, warnings) = scan.await;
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
    let result = BansView {
        total,
        bans: bans.iter().filter_map(view).collect(),
    };
    WithWarnings { result, warnings }
}
