//! The dry run of a limit change.

use std::sync::Arc;

use weir_core::WindowLimit;
use weir_core::clients::{ClientId, OverrideKind, family_id};

use super::counter_rows::{CounterTableScanner, RowOwnerIndex, net_hits};
use super::occupancy::Occupancy;
use super::peer_state::Survey;
use crate::views::{PreviewView, PreviewWindowView};
use crate::{AdminError, Node};

/// Returns the effect that the limits in `windows` would have on the current clients of `rule`.
///
/// # Errors
/// The rule no longer exists.
pub(crate) async fn preview(
    node: &Arc<dyn Node>,
    scanner: &CounterTableScanner,
    rule: &str,
    windows: Vec<WindowLimit>,
) -> Result<PreviewView, AdminError> {
    let rules = node.limiter().rules();
    let active = rules.iter().find(|(_, active)| active.name == rule);
    let (rule_index, active) =
        active.ok_or_else(|| AdminError::NotFound(format!("rule `{rule}` not found")))?;
    let empty_view = |window: &WindowLimit| PreviewWindowView {
        window: window.to_string(),
        ..PreviewWindowView::default()
    };
    let mut changed: Vec<_> = windows.iter().map(empty_view).collect();
    let family = family_id(active);
    let counted = scanner.run(node, move |limiter, now| {
        let mut count = |index: usize, used: u64, limit: Option<u64>, changed_limit: u64| {
            changed[index].clients += 1;
            changed[index].denied += u64::from(limit.is_some_and(|limit| used >= limit));
            changed[index].would_be_denied += u64::from(used >= changed_limit);
        };
        let (counters, rules, clients) = (limiter.counters(), limiter.rules(), limiter.clients());
        let owners = RowOwnerIndex::new(limiter, &rules);
        counters.for_each_live(|_, row| {
            let owner = owners.get(&row.key, now).filter(|_| row.key.window.end > now);
            let Some(owner) = owner.filter(|it| it.is_active_row && it.rule_index == rule_index) else {
                return;
            };
            let is_same = |limit: &WindowLimit| limit.is_window() && limit.period == owner.period;
            let Some(index) = windows.iter().position(is_same) else {
                return;
            };
            // A per-client override is not affected by the change.
            let overridden = clients.get(OverrideKind::Limits, ClientId::new(family, owner.key), now);
            let overridden = overridden.and_then(|it| it.limits.0.into_iter().find(is_same));
            let limit = clients.limit_at(rule_index, owner.period, owner.key, now);
            let changed_limit = overridden.unwrap_or(windows[index]).limit.hits();
            count(index, net_hits(counters, &row), limit, changed_limit);
        });
        let mut survey = Survey::default();
        survey.add_local_state(limiter, now);
        Occupancy::for_each(limiter, &survey, now, |usage| {
            let limits = windows.iter().enumerate();
            for (index, limit) in limits.filter(|_| usage.rule_index == rule_index) {
                if let Some(size) = usage.capacity_under_limit(*limit) {
                    count(index, usage.used, Some(usage.limit), size);
                }
            }
        });
        changed
    });
    Ok(PreviewView {
        rule: rule.to_owned(),
        windows: active.windows.iter().map(ToString::to_string).collect(),
        changed: counted.await,
    })
}
