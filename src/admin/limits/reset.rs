//! Resets a client under a rule or a named limit, including the counts that only peers have.

use weir_core::clients::{CounterQuery, is_request_rule, parent_rule_name};
use weir_core::{KeyHash, Rule};

use super::peer_counters::{PeerCounters, unreached_warning};
use crate::node::ClientAdmin;
use crate::views::{ResetRequest, ResetView, WithWarnings};
use crate::{AdminError, Node};

/// Resets `client` under the rule `name`. If no such rule has counted it, resets it under the limit that callers call `name`.
pub(crate) async fn reset(
    node: &dyn Node,
    name: &str,
    client: &ResetRequest,
) -> Result<WithWarnings<ResetView>, AdminError> {
    let Some(admin) = node.client_admin() else {
        let result = node.reset(name, client.clone()).await?;
        return Ok(WithWarnings {
            result,
            warnings: Vec::new(),
        });
    };
    let rules = node.limiter().rules();
    let rule = rules.iter().map(|(_, it)| it).find(|it| it.name == name);
    let key = rule.and_then(|rule| admin.resolve_counted_key(rule, client).ok());
    let mut warnings = match (rule, key, &client.client) {
        (Some(rule), Some(key), Some(client)) => {
            admin.check_name(rule, client, key).map_err(AdminError::Invalid)?
        }
        _ => Vec::new(),
    };
    let is_limit_name = node.limiter().clients().limit_names().iter().any(|it| it == name);
    let hidden = rules.iter().find(|(_, it)| is_request_rule(&it.name));
    let named_key = match hidden.filter(|_| client.key.is_none() || is_limit_name) {
        Some((_, hidden)) => named_limit_key(admin, hidden, name, client)?,
        None => None,
    };
    let keys = key.iter().chain(&named_key).map(|it| it.0).collect();
    let peers = PeerCounters::fetch(node, CounterQuery::Keys(keys)).await;
    let mut result = match key {
        Some(key) => reset_rule(node, &peers, name, key).await,
        None => node.reset(name, client.clone()).await,
    };
    if let Some(key) = named_key.filter(|_| !result.as_ref().is_ok_and(|it| it.is_counted)) {
        let named = reset_named_limit(node, &peers, name, key).await?;
        if named.is_counted || is_limit_name && rule.is_none() {
            warnings.clear();
            result = Ok(named);
        }
    }
    warnings.extend(unreached_warning(&peers.unreached));
    Ok(WithWarnings {
        result: result?,
        warnings,
    })
}

fn named_limit_key(
    admin: &dyn ClientAdmin,
    hidden: &Rule,
    name: &str,
    client: &ResetRequest,
) -> Result<Option<KeyHash>, AdminError> {
    match client.key {
        Some(_) => admin.resolve_key(hidden, client).map(Some),
        None => Ok(client.client.as_ref().map(|key| admin.named_limit_key(name, key))),
    }
}

async fn reset_rule(
    node: &dyn Node,
    peers: &PeerCounters,
    name: &str,
    key: KeyHash,
) -> Result<ResetView, AdminError> {
    let rules = node.limiter().rules();
    let has_peer_hits = |index| peers.has_hits(node.limiter(), index, key, node.now());
    let members = rules
        .iter()
        .filter(|(_, it)| it.name == name || parent_rule_name(it) == name);
    let counted: Vec<_> = members.filter(|(index, _)| has_peer_hits(*index)).collect();
    let mut view = node.reset(name, by_key(key)).await?;
    for (index, tier) in counted {
        // The node has reset only the tiers whose counts it has.
        if has_peer_hits(index) {
            view.windows = node.reset(&tier.name, by_key(key)).await?.windows;
        }
        view.is_counted = true;
    }
    Ok(view)
}

/// Resets `key` in each period that has counted it. The result omits the windows whose limit no node knows.
async fn reset_named_limit(
    node: &dyn Node,
    peers: &PeerCounters,
    name: &str,
    key: KeyHash,
) -> Result<ResetView, AdminError> {
    let limiter = node.limiter();
    let rules = limiter.rules();
    let now = node.now();
    let mut view = ResetView {
        rule: name.to_owned(),
        key: key.to_string(),
        is_counted: false,
        windows: Vec::new(),
    };
    for (index, rule) in rules.iter() {
        if is_request_rule(&rule.name)
            && (limiter.clients().has_usage(index, key, now) || peers.has_hits(limiter, index, key, now))
        {
            let rows = limiter.clients().current_rows(index, key, now);
            let limit = rows
                .iter()
                .flat_map(|row| peers.stated_limits(limiter, row))
                .max();
            let windows = node.reset(&rule.name, by_key(key)).await?.windows;
            view.is_counted = true;
            for (mut window, limit) in windows.into_iter().zip(limit) {
                window.remaining = limit.saturating_sub(window.limit.saturating_sub(window.remaining));
                window.limit = limit;
                view.windows.push(window);
            }
        }
    }
    Ok(view)
}

fn by_key(key: KeyHash) -> ResetRequest {
    ResetRequest {
        client: None,
        key: Some(key.to_string()),
    }
}
