//! Sets and removes the runtime limits and operator bans of single clients, and logs each change.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::Duration;

use weir_core::clients::{ClientId, Override, OverrideKind, SurveyQuery, family_id};
use weir_core::decide::Limiter;
use weir_core::{
    CountBy, KeyHash, LimitKind, MicroDollars, Rule, RuleError, SyncMode, UnixMillis, WindowLimit,
};

use super::family::RuleFamily;
use super::peer_counters::unreached_warning;
use super::replaced_records::ReplacedRecords;
use crate::node::{ClientAdmin, require_client_admin};
use crate::views::{
    OverrideChange, OverrideRequest, OverrideView, OverridesView, ResetRequest, WithWarnings, rfc3339,
};
use crate::{AdminError, Node};

/// The longest duration of a temporary override.
const OVERRIDE_SECS_MAX: u64 = 366 * 86_400;

/// A change to the runtime limits or the operator ban of one client.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClientChange {
    /// Replaces the client's runtime limits.
    SetLimits,
    /// Merges limits into the client's runtime limits.
    MergeLimits,
    Unset,
    Ban,
    Unban,
}

impl ClientChange {
    fn kind(self) -> OverrideKind {
        match self {
            Self::SetLimits | Self::MergeLimits | Self::Unset => OverrideKind::Limits,
            Self::Ban | Self::Unban => OverrideKind::Ban,
        }
    }

    fn is_removal(self) -> bool {
        matches!(self, Self::Unset | Self::Unban)
    }
}

/// Applies `change` to one client under `rule` and its tiers. Waits until the change is saved and the peers have confirmed it.
pub(crate) async fn apply_client_change(
    node: &dyn Node,
    rule: &str,
    (change, request): (ClientChange, OverrideRequest),
    caller: Option<SocketAddr>,
) -> Result<WithWarnings<OverrideChange>, AdminError> {
    let (admin, limiter, now) = (require_client_admin(node)?, node.limiter(), node.now());
    let (rules, clients) = (limiter.rules(), limiter.clients());
    let family = RuleFamily::find(&rules, rule).map_err(|error| {
        match clients.limit_names().iter().any(|it| it == rule) {
            true => AdminError::NotFound(format!(
                "`{rule}` is not a rule: its limit comes with each call, so change it in the caller"
            )),
            false => error,
        }
    })?;
    let (rule, kind) = (family.rule, change.kind());
    let counts_money = admin.money_rule_names().contains(&rule.name);
    let target = ResetRequest {
        client: request.client.clone(),
        key: request.key.clone(),
    };
    let key = admin.resolve_key(rule, &target)?;
    let client = ClientId::new(family_id(rule), key);
    let former_keys = admin.former_keys(rule, key, request.client.as_deref());
    let former = former_keys
        .into_iter()
        .map(|key| ClientId::new(family_id(rule), key));
    let former = Vec::from_iter(former.filter_map(|client| clients.get(kind, client, now)));
    let previous = clients.get(kind, client, now).or(former.first().cloned());
    let mut members = family.members.iter();
    let is_counted = members.any(|(index, _)| clients.has_usage(*index, key, now));
    let mut warnings = Vec::new();
    let (limits, until) = if !change.is_removal() {
        let name = request.client.as_deref();
        if let Some(name) = name {
            warnings = admin.check_name(rule, name, key).map_err(AdminError::Invalid)?;
        }
        if change == ClientChange::Ban
            && let Some(conditions) = admin.rule_conditions(rule, name.unwrap_or_default())
        {
            warnings.push(format!(
                "the ban denies only the requests that rule `{}` applies to ({conditions})",
                rule.name
            ));
        }
        if kind == OverrideKind::Limits
            && let Some(time) = limiter.changes_apply_after(&rule.name, now)
        {
            warnings.push(format!(
                "the limit applies to windows that start after {}, because the current one is in bounded mode; \
                 `weir mode gossip --now` applies it at once",
                rfc3339(time)
            ));
        }
        validate_override_client(admin, rule, &request, is_counted || previous.is_some())?;
        let retained = previous.as_ref().filter(|_| change == ClientChange::MergeLimits);
        let rules = (&family, counts_money);
        let limits = read_limits(limiter, rules, key, (change, &request), retained, now)?;
        (limits, read_expiry(change, &request, now)?)
    } else if previous.is_some() {
        (Vec::new(), UnixMillis(0))
    } else {
        let problem = format!(
            "this client has no client limit under rule `{}`; `weir limits clients` lists them",
            rule.name
        );
        return Err(AdminError::NotFound(problem));
    };
    let name = clients.name(key);
    // A removal never expires, so it does not store the client's name.
    let stored = name.clone().filter(|_| !change.is_removal());
    let written = clients.set_override(kind, (client, stored.unwrap_or_default()), limits, until, now);
    let written = written.map_err(|error| AdminError::Conflict(error.to_string()))?;
    for record in former {
        clients.update_former_record(kind, record, &written, now);
    }
    let (old, new) = (describe(previous.as_ref(), now), describe(Some(&written), now));
    let caller = caller.map(|address| address.to_string());
    match kind {
        OverrideKind::Limits => {
            weir_telemetry::log::info!(caller, rule = rule.name, client = name, %key, old, new, "client limits changed");
        }
        OverrideKind::Ban => {
            weir_telemetry::log::info!(caller, rule = rule.name, client = name, %key, old, new, "client ban changed");
        }
    }
    let question = SurveyQuery {
        new_override: Some((kind, written.clone())),
        ..SurveyQuery::default()
    };
    warnings.extend(unreached_warning(&admin.unreachable_peers()));
    let (replies, saved) = tokio::join!(admin.query_peers(question), admin.save_overrides());
    saved?;
    let replies = replies.into_iter();
    let unconfirmed = replies.filter(|(_, answer)| answer.as_ref().is_none_or(|it| it.is_override_rejected));
    let show = |record: &Override| OverrideView {
        name: name.clone(),
        ..view(limiter, rule, record)
    };
    let result = OverrideChange {
        current: show(&written),
        previous: previous.as_ref().map(show),
        is_counted,
        unaware: unconfirmed.map(|(replica, _)| replica.node.to_string()).collect(),
    };
    Ok(WithWarnings { result, warnings })
}

/// Lifts the operator ban of `target`, if there is one, and returns the client's key.
pub(crate) async fn lift_ban(
    node: &dyn Node,
    rule: &str,
    target: &ResetRequest,
    caller: Option<SocketAddr>,
) -> Result<Option<String>, AdminError> {
    let request = OverrideRequest {
        client: target.client.clone(),
        key: target.key.clone(),
        ..OverrideRequest::default()
    };
    match apply_client_change(node, rule, (ClientChange::Unban, request), caller).await {
        Err(unsaved @ AdminError::Unavailable(_)) if node.client_admin().is_some() => Err(unsaved),
        lifted => Ok(lifted.ok().map(|it| it.result.current.key)),
    }
}

fn validate_override_client(
    admin: &dyn ClientAdmin,
    rule: &Rule,
    request: &OverrideRequest,
    is_known: bool,
) -> Result<(), AdminError> {
    if rule.count_by == CountBy::Descriptor {
        let problem =
            "descriptors take no client limits or bans: add the value to the domain's configuration";
        return Err(AdminError::Conflict(problem.to_owned()));
    }
    let Some(name) = &request.client else {
        return Ok(());
    };
    let selection = admin.select_tiers(rule, name);
    if !is_known && selection.is_client_configured == Some(false) {
        let problem = format!("{} `{name}` not found in the configuration", rule.count_by);
        return Err(AdminError::NotFound(problem));
    }
    if selection.tiers.is_empty() {
        return Err(AdminError::Conflict(format!(
            "rule `{}` exempts `{name}` or does not select it, so this would have no effect: change `exempt` or `for` first",
            rule.name
        )));
    }
    Ok(())
}

fn read_expiry(
    change: ClientChange,
    request: &OverrideRequest,
    now: UnixMillis,
) -> Result<UnixMillis, AdminError> {
    match request.seconds {
        Some(seconds @ 1..=OVERRIDE_SECS_MAX) => Ok(now.plus(Duration::from_secs(seconds))),
        None if change != ClientChange::Ban => Ok(Override::FOREVER),
        _ => Err(AdminError::Invalid(format!(
            "`seconds` must be between 1 and {OVERRIDE_SECS_MAX} (366 days)"
        ))),
    }
}

/// Parses and validates the limits in `request`, and merges them with the existing limits in `retained`. The result lists the
/// retained limits that were not replaced, followed by the requested limits.
fn read_limits(
    limiter: &Limiter,
    (family, counts_money): (&RuleFamily<'_>, bool),
    key: KeyHash,
    (change, request): (ClientChange, &OverrideRequest),
    retained: Option<&Override>,
    now: UnixMillis,
) -> Result<Vec<WindowLimit>, AdminError> {
    let (rule, name) = (family.rule, &family.rule.name);
    if change == ClientChange::Ban {
        return match (request.windows.is_empty(), rule.options.shadow) {
            (false, _) => Err(AdminError::Invalid("a ban has no `windows`".to_owned())),
            (_, true) => Err(AdminError::Conflict(format!(
                "rule `{name}` is in shadow mode, and denies no request"
            ))),
            _ => Ok(Vec::new()),
        };
    }
    if request.windows.is_empty() {
        let problem = "`windows` needs at least one limit, such as `5/minute`";
        return Err(AdminError::Invalid(problem.to_owned()));
    }
    if rule.mode_in(limiter.mode()) == SyncMode::Bounded {
        return Err(AdminError::Conflict(format!(
            "rule `{name}` is in bounded mode, which divides one limit for all clients into allowances: add a plan for this client"
        )));
    }
    let tracked = family.last_seen_tier(limiter, key, now);
    let tiers = tracked.map_or_else(|| family.members.clone(), |tier| vec![tier]);
    let is_enforced_by = |tiers: &[(usize, &Rule)], limit: WindowLimit| {
        let mut tiers = tiers.iter();
        tiers.any(|(_, tier)| limiter.clients().is_limit_enforced(tier, limit))
    };
    let mut limits: Vec<WindowLimit> = Vec::new();
    for text in &request.windows {
        let limit: WindowLimit = MicroDollars::to_hits(text, counts_money)
            .and_then(|hits| hits.parse())
            .map_err(|error: RuleError| AdminError::Invalid(error.to_string()))?;
        let problem = if matches!(limit.kind(), LimitKind::Queue | LimitKind::Ban { .. }) {
            "a client cannot have its own queue or ban setting".to_owned()
        } else if !is_enforced_by(&tiers, limit) {
            let windows = tiers.iter().flat_map(|(_, tier)| &tier.windows);
            let known = windows.map(|known| match counts_money {
                true => MicroDollars::format_limit_in_dollars(*known),
                false => known.to_string(),
            });
            let known = known.collect::<Vec<_>>().join(", ");
            format!("it must replace a limit of the same kind and period, and rule `{name}` has {known}")
        } else if limit.cost_max().is_some_and(|max| max < rule.hits.get().into()) {
            let amount = MicroDollars(rule.hits.get().into());
            let cost = match counts_money {
                true => format!("{amount} (put amounts with `$` in single quotes)"),
                false => rule.hits.get().to_string(),
            };
            format!("a request costs {cost}; to deny all, use `weir limits ban`")
        } else if limits.iter().any(|known| known.replaces(limit)) {
            "another limit has the same kind and period".to_owned()
        } else {
            limits.push(limit);
            continue;
        };
        return Err(AdminError::Invalid(format!("invalid limit `{text}`: {problem}")));
    }
    let retained = retained.iter().flat_map(|it| &it.limits.0).copied();
    let retained = retained.filter(|old| is_enforced_by(&family.members, *old));
    let retained = retained.filter(|old| !limits.iter().any(|new| new.replaces(*old)));
    Ok(retained.chain(limits.iter().copied()).collect())
}

/// Returns the value of an override for the log.
fn describe(record: Option<&Override>, now: UnixMillis) -> String {
    let Some(record) = record.filter(|it| it.is_active(now)) else {
        return "none".to_owned();
    };
    let limits = record.limits.to_strings().join(", ");
    let value = if limits.is_empty() { "banned" } else { &limits };
    match record.expires_at() {
        Override::FOREVER => value.to_owned(),
        until => format!("{value} until {until}"),
    }
}

pub(crate) fn view(limiter: &Limiter, rule: &Rule, record: &Override) -> OverrideView {
    let key = record.client.key();
    let until = Some(record.expires_at()).filter(|until| *until != Override::FOREVER && until.0 > 0);
    OverrideView {
        rule: rule.name.clone(),
        key: key.to_string(),
        name: limiter.clients().name(key),
        windows: record.limits.to_strings(),
        since: rfc3339(record.written_at()),
        until: until.map(rfc3339),
    }
}

/// Returns up to `max_rows` of the newest per-client limit overrides under the active rules. Also returns the rule index and
/// client key of each override.
pub(crate) fn list_overrides(
    node: &dyn Node,
    now: UnixMillis,
    max_rows: usize,
) -> (WithWarnings<OverridesView>, Vec<(usize, KeyHash)>) {
    let (limiter, replaced) = (
        node.limiter(),
        ReplacedRecords::find(node, OverrideKind::Limits, max_rows),
    );
    let (rules, mut all) = (limiter.rules(), Vec::new());
    let owners = rules.iter().filter(|(_, rule)| rule.overrides.is_none());
    let owners = owners.map(|(index, rule)| (family_id(rule), (index, rule)));
    let owners: HashMap<_, _> = owners.collect();
    limiter.clients().for_each(OverrideKind::Limits, now, |record| {
        let owner = owners.get(&record.client.rule_family());
        let owner = owner.filter(|(index, _)| !replaced.keys.contains(&(*index, record.client.key())));
        all.extend(owner.map(|owner| (*owner, record.clone())));
    });
    let total = all.len() as u64;
    all.sort_by_key(|(_, record)| Reverse(record.written_at()));
    all.truncate(max_rows);
    let all = all.iter();
    let entries =
        all.map(|((index, rule), record)| (view(limiter, rule, record), (*index, record.client.key())));
    let (overrides, keys) = entries.unzip();
    let (result, warnings) = (OverridesView { total, overrides }, replaced.warnings);
    (WithWarnings { result, warnings }, keys)
}
