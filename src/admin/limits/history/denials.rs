//! Lists the recent denials of the cluster.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use weir_core::clients::{SurveyExtension, SurveyQuery};
use weir_core::decide::Limiter;
use weir_core::{CountBy, KeyHash, UnixMillis};
use weir_node::RuleCounters;
use weir_node::history::{
    ClusterDenial, DenialCause, DenialQuery, DenialsReply, HistoryQuery, merge_denials,
};

use super::query::{HistoryParams, Replies, ask_all_nodes, missing_nodes_note};
use crate::limits::client_lookup::search_terms;
use crate::limits::family::RuleFamily;
use crate::node::require_client_admin;
use crate::views::{DenialView, DenialsView, rfc3339};
use crate::{AdminError, Node};

/// Handles `GET /v1/denials`.
pub(crate) async fn get(node: &Arc<dyn Node>, query: &str) -> Result<DenialsView, AdminError> {
    let params = HistoryParams::parse(query, &["client", "rule", "request", "seconds", "limit"])?;
    let view = list(node, &params).await?;
    // The denials of a removed rule are still listed.
    if let Some(rule) = params
        .rule
        .filter(|it| view.total == 0 && it != RuleCounters::ALL_RULES_LABEL)
        && !node.limiter().clients().limit_names().contains(&rule)
    {
        RuleFamily::find(&node.limiter().rules(), &rule)?;
    }
    Ok(view)
}

/// Returns the denials that `params` select.
pub(crate) async fn list(node: &Arc<dyn Node>, params: &HistoryParams) -> Result<DenialsView, AdminError> {
    let query = DenialQuery {
        since: node.now().minus(params.duration).0,
        rule: params.rule.clone(),
        client_keys: match &params.client {
            Some(client) => Some(client_keys(Arc::clone(node), client.clone()).await),
            None => None,
        },
        request_id: params.request.clone(),
    };
    let terms = params
        .client
        .as_deref()
        .map(|name| search_terms(node.limiter(), name))
        .unwrap_or_default();
    let question = HistoryQuery::Denials(query.clone());
    let mut replies = ask_all_nodes(
        &**node,
        &question,
        UnixMillis(query.since),
        terms,
        SurveyExtension::value::<DenialsReply>,
    )
    .await?;
    let since = replies
        .answers
        .iter()
        .map(|(_, it)| it.since)
        .fold(query.since, u64::max);
    let mut notes = completeness_notes(&**node, &replies, &query);
    let lacks_names = !require_client_admin(&**node)?.missing_name_warnings().is_empty();
    if lacks_names {
        notes.push(
            "Without a gossip key, other nodes neither send nor search the names of clients and consumers."
                .to_owned(),
        );
        align_consumers(node.limiter(), &mut replies.answers);
    }
    let mut denials = merge_denials(&replies.answers);
    let total = denials.len() as u64;
    if total == 0 && params.client.is_some() {
        let note = "Only an exact key or consumer is found: no range, and an address only under rules that count by it.";
        notes.push(note.to_owned());
    }
    if denials.iter().any(|it| it.record.first_at < since)
        && let Some((youngest, _)) = replies.answers.iter().find(|(_, it)| it.since == since)
    {
        notes.push(format!(
            "Node {youngest} started then; earlier denials are those of the other nodes."
        ));
    }
    denials.truncate(params.rows_max);
    denials.sort_by_key(|it| Reverse(it.record.last_at));
    for ClusterDenial { record, .. } in &mut denials {
        let cause = &record.cause;
        record.name = shown_name(node.limiter(), cause, record.name.take());
        let is_found_by_key = query
            .client_keys
            .as_ref()
            .is_none_or(|keys| cause.key.is_some_and(|it| keys.contains(&it)));
        let is_named = cause.consumer.is_some() || cause.address.is_some();
        let needs_names = !is_found_by_key || cause.key.is_none() && is_named;
        record.is_exact &=
            replies.missing.is_empty() && record.first_at >= since && !(lacks_names && needs_names);
        record.is_exact |= query.request_id.is_some();
    }
    Ok(DenialsView {
        since: rfc3339(UnixMillis(since)),
        denials: denials.into_iter().map(denial_view).collect(),
        total,
        missing: replies.missing.into_iter().collect(),
        notes,
    })
}

/// Gives all denials of a key the same consumer if some of them lack it, as those of peers do without a gossip key.
///
/// The consumer is kept only if the rule counts by it. Under other rules, the unnamed requests may be another consumer's.
fn align_consumers(limiter: &Limiter, replies: &mut [(String, DenialsReply)]) {
    let without_consumer = |cause: &DenialCause| DenialCause {
        consumer: None,
        ..cause.clone()
    };
    let mut consumers = BTreeMap::<_, BTreeSet<_>>::new();
    for record in replies.iter().flat_map(|(_, reply)| &reply.records) {
        let known = consumers.entry(without_consumer(&record.cause)).or_default();
        known.insert(record.cause.consumer.clone());
    }
    let rules = limiter.rules();
    let by_consumer = rules
        .iter()
        .filter(|(_, rule)| rule.count_by.has_part(&CountBy::Consumer));
    let by_consumer: BTreeSet<_> = by_consumer.map(|(_, rule)| &rule.name).collect();
    for record in replies.iter_mut().flat_map(|(_, reply)| &mut reply.records) {
        let (known, cause) = (&consumers[&without_consumer(&record.cause)], &mut record.cause);
        if cause.key.is_some() && known.contains(&None) {
            let consumer = known.last().filter(|_| by_consumer.contains(&cause.rule));
            cause.consumer = consumer.cloned().flatten();
        }
    }
}

/// Returns the keys of the client `name` under all rules. Uses a blocking thread, because it can search all consumers.
async fn client_keys(node: Arc<dyn Node>, name: String) -> Vec<u128> {
    let keys = tokio::task::spawn_blocking(move || {
        let admin = node.client_admin()?;
        let rules = node.limiter().rules();
        let keys: BTreeSet<_> = rules
            .iter()
            .flat_map(|(_, rule)| admin.candidate_keys(rule, &name))
            .collect();
        Some(keys.iter().take(SurveyQuery::KEYS_MAX).map(|key| key.0).collect())
    });
    keys.await.ok().flatten().unwrap_or_default()
}

/// Returns the name that a node has `sent` with a denial, or else this node's. Version 0.6.0 can send a credential.
fn shown_name(limiter: &Limiter, cause: &DenialCause, sent: Option<String>) -> Option<String> {
    let (rules, clients) = (limiter.rules(), limiter.clients());
    match rules.iter().find(|(_, rule)| rule.name == cause.rule) {
        Some((_, rule)) if clients.counts_credentials(rule) => None,
        Some((_, rule)) if rule.count_by != CountBy::Descriptor => {
            sent.or_else(|| clients.name(KeyHash(cause.key?)))
        }
        _ => sent,
    }
}

fn completeness_notes(node: &dyn Node, replies: &Replies<DenialsReply>, query: &DenialQuery) -> Vec<String> {
    let mut notes = Vec::from_iter(missing_nodes_note(node, &replies.missing));
    let mut dropped = BTreeMap::new();
    for (rule, until) in replies.answers.iter().flat_map(|(_, it)| &it.dropped_until) {
        let latest = dropped.entry(rule).or_insert(*until);
        *latest = (*latest).max(*until);
    }
    for (rule, until) in dropped.into_iter().filter(|(rule, _)| query.selects_rule(rule)) {
        let until = rfc3339(UnixMillis(until / 1_000 * 1_000));
        notes.push(format!(
            "Rule \"{rule}\" denied too many clients to keep all of them, last at {until}."
        ));
    }
    if replies
        .answers
        .iter()
        .any(|(_, it)| !it.truncated_rules.is_empty())
    {
        notes.push("The nodes have further entries: select a client, a rule or a shorter time.".to_owned());
    }
    notes
}

fn denial_view(ClusterDenial { record, nodes }: ClusterDenial) -> DenialView {
    let cause = record.cause;
    DenialView {
        rule: cause.rule,
        name: record.name.or(cause.address),
        key: cause.key.map(|key| KeyHash(key).to_string()),
        consumer: cause.consumer,
        limit: cause.limit,
        reason: cause.reason,
        shadow: cause.is_shadow,
        count: record.count,
        exact: record.is_exact,
        first: rfc3339(UnixMillis(record.first_at)),
        last: rfc3339(UnixMillis(record.last_at)),
        nodes: nodes.into_iter().collect(),
    }
}
