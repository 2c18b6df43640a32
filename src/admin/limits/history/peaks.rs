//! Finds the peak demand of the busiest clients of a rule.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use weir_core::clients::{SurveyExtension, tier_id};
use weir_core::{Algorithm, Rule, SyncMode, UnixMillis, WindowLimit};
use weir_node::history::{ClusterPeaks, HistoryQuery, PeaksReply, merge_peaks};

use super::query::{HistoryParams, ask_all_nodes, missing_nodes_note};
use crate::limits::family::RuleFamily;
use crate::limits::peer_state::configured_client_names;
use crate::views::{LimitPeaks, PeakView, PeaksView, rfc3339};
use crate::{AdminError, Node};

/// The peaks of one rule or plan.
#[derive(Default)]
pub(crate) struct RulePeaks {
    pub(crate) periods: Vec<PeriodPeaks>,
    pub(crate) notes: Vec<String>,
    missing: BTreeSet<String>,
}

/// The peaks under one window limit.
pub(crate) struct PeriodPeaks {
    pub(crate) limit: WindowLimit,
    pub(crate) since: UnixMillis,
    pub(crate) peaks: ClusterPeaks,
    /// The number of times that the cluster can admit the limit: once per node in local mode.
    pub(crate) limit_multiplier: u64,
}

/// Handles `GET /v1/peaks`.
pub(crate) async fn get(node: &Arc<dyn Node>, query: &str) -> Result<PeaksView, AdminError> {
    let params = HistoryParams::parse(query, &["rule", "seconds", "limit"])?;
    let required = "`rule` is required, for example `/v1/peaks?rule=per-client`";
    let name = params
        .rule
        .ok_or_else(|| AdminError::Invalid(required.to_owned()))?;
    let rules = node.limiter().rules();
    let family = RuleFamily::find(&rules, &name).map_err(|error| {
        match node.limiter().clients().limit_names().contains(&name) {
            true => AdminError::Invalid(format!(
                "`{name}` is a named limit; only configured rules have peaks"
            )),
            false => error,
        }
    })?;
    let named = family.members.iter().copied().find(|(_, rule)| rule.name == name);
    let (index, rule) = named.unwrap_or((family.rule_index, family.rule));
    let mut found = RulePeaks::query(node, index, rule, params.duration).await?;
    if found.periods.is_empty() {
        let note =
            "Only window limits have peaks. To measure this traffic, add a shadow rule with `windows`.";
        found.notes.push(note.to_owned());
    }
    if index == family.rule_index && family.members.len() > 1 {
        let plans = family.members.iter().filter(|it| it.0 != index);
        let plans = Vec::from_iter(plans.map(|(_, plan)| plan.name.as_str())).join(", ");
        found.notes.push(format!(
            "These plans have their own peaks, which are not included: {plans}."
        ));
    }
    let mut limits = Vec::new();
    for period in found.periods {
        limits.push(period.into_view(node, index, params.rows_max).await);
    }
    Ok(PeaksView {
        rule: name,
        limits,
        missing: found.missing.into_iter().collect(),
        notes: found.notes,
    })
}

impl RulePeaks {
    /// Asks all nodes for the peaks of `rule`, which is at `index`, within the last `duration`.
    pub(crate) async fn query(
        node: &Arc<dyn Node>,
        index: usize,
        rule: &Rule,
        duration: Duration,
    ) -> Result<Self, AdminError> {
        let limiter = node.limiter();
        let start = node.now().minus(duration).0;
        // The surveys run concurrently, because each can wait for a silent peer.
        let surveys = Vec::from_iter(rule.counted_windows().filter_map(|limit| {
            let counter = limiter.clients().counter_id(index, limit.period)?;
            let query = HistoryQuery::Peaks {
                counter: counter.0,
                since: start,
            };
            let node = Arc::clone(node);
            let first_window = limit.period.window_at(UnixMillis(start));
            let survey = async move {
                ask_all_nodes(
                    &*node,
                    &query,
                    first_window.start,
                    Vec::new(),
                    SurveyExtension::value::<PeaksReply>,
                )
                .await
            };
            Some((*limit, counter, tokio::spawn(survey)))
        }));
        let rules = limiter.rules();
        let family = RuleFamily::find(&rules, &rule.name)?;
        let mode = rule.mode_in(limiter.mode());
        let mut found = Self::default();
        for (limit, counter, survey) in surveys {
            let replies = survey
                .await
                .map_err(|error| AdminError::Unavailable(error.to_string()))??;
            let answers = Vec::from_iter(replies.answers.into_iter().map(|(_, reply)| reply));
            let since = UnixMillis(answers.iter().map(|it| it.since).fold(start, u64::max));
            // In bounded mode, a node cannot tell its own hits from its grants.
            let is_complete = replies.missing.is_empty() && mode != SyncMode::Bounded;
            let mut peaks = merge_peaks(&answers, is_complete);
            // Plans can share the counter of their rule.
            peaks.clients.retain(|client| {
                let plan = family
                    .members
                    .iter()
                    .find(|(_, it)| Some(tier_id(it).0) == client.tier);
                let plan =
                    plan.filter(|it| limiter.clients().counter_id(it.0, limit.period) == Some(counter));
                plan.map_or(rule.id(limit.period) == counter, |it| it.0 == index)
            });
            for client in peaks.clients.iter_mut().filter(|it| it.window_end <= since) {
                client.at_most = None;
            }
            let nodes = replies.member_count as u64;
            found.missing.extend(replies.missing);
            found.periods.push(PeriodPeaks {
                limit,
                since,
                peaks,
                limit_multiplier: if mode == SyncMode::Local { nodes } else { 1 },
            });
        }
        found.add_notes(&**node, rule);
        Ok(found)
    }

    fn add_notes(&mut self, node: &dyn Node, rule: &Rule) {
        let conditions = [
            (
                self.periods.iter().any(|it| it.limit_multiplier > 1),
                "In local mode, the limit applies to each node, but a peak is the sum of all nodes.",
            ),
            (
                rule.options.algorithm == Algorithm::Sliding,
                "Peaks are measured in fixed windows. A sliding window can contain up to twice as many hits.",
            ),
            (
                rule.options.hits.is_known_later(),
                "Requests over the limit are not included, because their cost depends on the response.",
            ),
        ];
        self.notes.extend(missing_nodes_note(node, &self.missing));
        self.notes
            .extend(conditions.iter().filter(|it| it.0).map(|it| it.1.to_owned()));
    }
}

impl PeriodPeaks {
    async fn into_view(self, node: &Arc<dyn Node>, index: usize, rows_max: usize) -> LimitPeaks {
        let ClusterPeaks {
            mut clients,
            others_at_most,
        } = self.peaks;
        let omitted = clients.split_off(rows_max.min(clients.len()));
        let unnamed = HashSet::from_iter(clients.iter().filter(|it| it.name.is_none()).map(|it| it.key));
        let mut names = match unnamed.is_empty() {
            true => HashMap::new(),
            false => configured_client_names(node, unnamed).await,
        };
        let period = self.limit.period;
        let limit = self.limit.limit.hits();
        let now = node.now();
        // Version 0.6.0 can send a credential as a name.
        let is_public = (node.limiter().rules().get(index))
            .is_some_and(|rule| !node.limiter().clients().counts_credentials(rule));
        let clients = clients.into_iter().map(|it| PeakView {
            name: it.name.filter(|_| is_public).or_else(|| names.remove(&it.key)),
            key: it.key.to_string(),
            demand: it.demand,
            exact: it.at_most == Some(it.demand),
            at_most: it.at_most,
            limit: node
                .limiter()
                .clients()
                .limit_at(index, period, it.key, now)
                .unwrap_or(limit),
            window_start: rfc3339(
                period
                    .window_at(it.window_end.minus(Duration::from_millis(1)).min(now))
                    .start,
            ),
        });
        LimitPeaks {
            period: period.to_string(),
            limit,
            since: rfc3339(self.since),
            clients: clients.collect(),
            others_at_most: others_at_most.and_then(|most| {
                omitted
                    .iter()
                    .try_fold(most, |most, it| Some(it.at_most?.max(most)))
            }),
        }
    }
}
