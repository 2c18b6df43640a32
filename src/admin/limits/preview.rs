//! The dry run of a limit change.

use std::sync::Arc;

use weir_core::WindowLimit;
use weir_core::clients::{ClientId, OverrideKind, family_id};

use super::counter_rows::{Owners, Sweeps, used};
use super::occupancy::Usage;
use super::peer_state::Survey;
use crate::views::{PreviewView, PreviewWindowView};
use crate::{Node, Refused};

/// Returns the effect of `windows` on the current clients of `rule`.
///
/// # Errors
/// There is no such rule any more.
pub(crate) async fn preview(
    node: &Arc<dyn Node>,
    sweeps: &Sweeps,
    rule: &str,
    windows: Vec<WindowLimit>,
) -> Result<PreviewView, Refused> {
    let rules = node.limiter().rules();
    let known = rules.iter().find(|(_, known)| known.name == rule);
    let (rule_place, known) = known.ok_or_else(|| Refused::NotFound(format!("rule `{rule}` not found")))?;
    let mut changed: Vec<_> = windows
        .iter()
        .map(|window| PreviewWindowView {
            window: window.to_string(),
            clients: 0,
            denied: 0,
            would_be_denied: 0,
        })
        .collect();
    let family = family_id(known);
    let counted = sweeps.run(node, move |limiter, now| {
        let mut count = |place: usize, used: u64, limit: Option<u64>, changed_limit: u64| {
            changed[place].clients += 1;
            changed[place].denied += u64::from(limit.is_some_and(|limit| used >= limit));
            changed[place].would_be_denied += u64::from(used >= changed_limit);
        };
        let (counters, rules) = (limiter.counters(), limiter.rules());
        let owners = Owners::new(limiter, &rules);
        counters.for_each_live(|_, row| {
            let owner = owners.of(&row.key, now).filter(|_| row.key.window.end > now);
            let Some(owner) = owner.filter(|it| it.is_current && it.place == rule_place) else {
                return;
            };
            let is_same = |limit: &WindowLimit| limit.is_window() && limit.period == owner.period;
            let Some(place) = windows.iter().position(is_same) else {
                return;
            };
            // A client's own limit stays.
            let own = limiter
                .clients()
                .get(OverrideKind::Limits, ClientId::new(family, owner.key), now);
            let own = own.and_then(|it| it.limits.0.into_iter().find(is_same));
            let limit = limiter
                .clients()
                .limit_at(rule_place, owner.period, owner.key, now);
            count(
                place,
                used(counters, &row),
                limit,
                own.unwrap_or(windows[place]).limit.hits(),
            );
        });
        let mut survey = Survey::default();
        survey.add_local(limiter, now);
        Usage::for_each(limiter, &survey, now, |usage| {
            for (place, limit) in windows.iter().enumerate().filter(|_| usage.place == rule_place) {
                if let Some(size) = usage.size_under(*limit) {
                    count(place, usage.used, Some(usage.limit), size);
                }
            }
        });
        changed
    });
    Ok(PreviewView {
        rule: rule.to_owned(),
        windows: known.windows.iter().map(ToString::to_string).collect(),
        changed: counted.await,
    })
}
