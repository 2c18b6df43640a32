//! The rules as the admin API shows and changes them.

use weir_admin::views::{ChangeView, RuleSource, RuleView, rfc3339};
use weir_admin::{AdminError, ClientAdmin as _, LimitsChange, Node as _};
use weir_cluster::{ClusterError, LimitChange, Member};
use weir_config::{Config, closest_name};
use weir_core::{MicroDollars, Rule, RuleScope, SyncMode, UnixMillis, WindowLimit, WindowLimits};

use super::gossip_unavailable_error;
use super::node::NodeParts;

impl NodeParts {
    /// Returns a view of every active rule, and of each runtime override whose rule is not configured on this node.
    pub(crate) fn rule_views(&self) -> Vec<RuleView> {
        let rules = self.limiter.rules();
        let changes = self.cluster.limit_changes();
        let unconfigured = changes.iter().filter(|(name, change)| {
            change.windows.is_some() && !rules.iter().any(|(_, rule)| rule.name == **name)
        });
        let unconfigured = unconfigured.map(|(name, change)| self.unconfigured_rule_view(name, Some(change)));
        let is_listed = |rule: &Rule| !rule.name.starts_with(Config::REQUEST_LIMIT_PREFIX);
        let configured = rules.iter().filter(|(_, rule)| is_listed(rule));
        let active = configured.map(|(_, rule)| self.rule_view(rule));
        active.chain(unconfigured).collect()
    }

    /// Returns the view of an override whose rule is not configured on this node. `change` is `None` after its removal.
    fn unconfigured_rule_view(&self, name: &str, change: Option<&LimitChange>) -> RuleView {
        let windows = change.and_then(|change| change.windows.as_ref());
        RuleView {
            name: name.to_owned(),
            by: "(rule not configured on this node)".to_owned(),
            scope: None,
            mode: self.limiter.mode(),
            windows: windows.map_or_else(Vec::new, window_strings),
            source: RuleSource::Live,
            since: change.map(|change| rfc3339(change.at)),
            from: None,
            change: change.map(|change| ChangeView {
                version: change.change_count(),
                by_node: change.by.to_string(),
                configured: Vec::new(),
            }),
            unaware: Vec::new(),
            shadow: false,
            until: change.and_then(|change| change.until.map(rfc3339)),
        }
    }

    fn rule_view(&self, rule: &Rule) -> RuleView {
        // Read the members before the changes. If all members already know a change, the change that is read next includes the
        // time at which it takes effect.
        let members = self.cluster.members();
        let changes = self.cluster.limit_changes();
        let change = changes.get(&rule.name);
        let set = change.filter(|change| change.windows.is_some());
        let configured = self.limiter.configured_rule(&rule.name);
        let mode = rule.mode_in(self.limiter.mode());
        let since = set.map_or(self.reload_stats.loaded_at(), |change| change.at);
        let from = change.and_then(|change| match mode {
            SyncMode::Bounded => change.from.filter(|_| self.is_change_pending(rule, change)),
            // A window that began in bounded mode keeps its limit.
            _ => self.limiter.changes_apply_after(&rule.name, self.now()),
        });
        let unaware = change.map(|change| peers_without_change(&members, &rule.name, change));
        RuleView {
            name: rule.name.clone(),
            by: rule.count_by.to_string(),
            scope: match &rule.scope {
                RuleScope::Everything => None,
                RuleScope::Routes(names) => Some(format!("route {}", names.join(", "))),
                RuleScope::Upstream(name) => Some(format!("upstream {name}")),
            },
            mode,
            windows: window_strings(&rule.windows),
            source: set.map_or(RuleSource::Configuration, |_| RuleSource::Live),
            since: Some(rfc3339(since)),
            from: from.map(rfc3339),
            change: set.map(|change| ChangeView {
                version: change.change_count(),
                by_node: change.by.to_string(),
                configured: configured.map_or_else(Vec::new, |rule| window_strings(&rule.windows)),
            }),
            unaware: unaware.unwrap_or_default(),
            shadow: rule.options.shadow,
            until: set.and_then(|change| change.until.map(rfc3339)),
        }
    }

    /// Returns whether a current window of `rule` started before `change` took effect.
    fn is_change_pending(&self, rule: &Rule, change: &LimitChange) -> bool {
        let now = self.now();
        let mut windows = rule.counted_windows().map(|window| window.period.window_at(now));
        windows.any(|window| change.from.is_none_or(|from| window.start <= from))
    }

    pub(crate) fn find_rule(&self, name: &str) -> Result<(usize, Rule), AdminError> {
        let rules = self.limiter.rules();
        let found = rules.iter().find(|(_, rule)| rule.name == name);
        found.map(|(index, rule)| (index, rule.clone())).ok_or_else(|| {
            let near = closest_name(name, rules.iter().map(|(_, rule)| rule.name.as_str()));
            let hint = near.map_or(
                "; the first argument is the rule name, and `weir limits` lists all rules".to_owned(),
                |near| format!("; did you mean `{near}`?"),
            );
            AdminError::NotFound(format!("rule `{name}` not found{hint}"))
        })
    }

    /// Handles `PUT`, `PATCH` and `DELETE /v1/limits/RULE`.
    pub(crate) async fn change_limits(
        &self,
        name: &str,
        change: LimitsChange,
        until: Option<UnixMillis>,
    ) -> Result<RuleView, AdminError> {
        let has_override = || {
            let changes = self.cluster.limit_changes();
            changes.get(name).is_some_and(|change| change.windows.is_some())
        };
        let rule = match self.find_rule(name) {
            Ok((_, rule)) => rule,
            Err(_) if change == LimitsChange::TakeBack && has_override() => {
                let set = self.cluster.set_limits(name.to_owned(), None).await;
                set.map_err(gossip_unavailable_error)?;
                return Ok(self.unconfigured_rule_view(name, None));
            }
            Err(not_found) => return Err(not_found),
        };
        let windows = self.override_windows(&rule, change)?;
        let set = self.cluster.set_limits_until(name.to_owned(), windows, until);
        match set.await {
            Ok(()) => self.find_rule(name).map(|(_, rule)| self.rule_view(&rule)),
            Err(error @ ClusterError::NotChanged(_)) => Err(AdminError::Conflict(error.to_string())),
            Err(error) => Err(gossip_unavailable_error(error)),
        }
    }

    /// Returns the windows of `rule` after `change`, or `None` if it restores the configured ones.
    fn override_windows(
        &self,
        rule: &Rule,
        change: LimitsChange,
    ) -> Result<Option<WindowLimits>, AdminError> {
        let counts_money = self.money_rule_names().contains(&rule.name);
        let in_hits = |texts: &[String]| {
            let texts = texts.iter().map(|text| MicroDollars::to_hits(text, counts_money));
            texts.collect::<Result<Vec<_>, _>>().map_err(invalid_request)
        };
        Ok(match change {
            LimitsChange::TakeBack => None,
            LimitsChange::Replace(windows) => Some(self.validate_windows(rule, &in_hits(&windows)?)?),
            LimitsChange::Amend(windows) => {
                Some(self.validate_windows(rule, &merge_window_limits(rule, in_hits(&windows)?)?)?)
            }
        })
    }

    /// Returns the windows that the rule `name` would have after `change`.
    pub(crate) fn windows_after_change(
        &self,
        name: &str,
        change: LimitsChange,
    ) -> Result<Vec<WindowLimit>, AdminError> {
        let (_, rule) = self.find_rule(name)?;
        let requested = self.override_windows(&rule, change)?;
        let configured = || self.limiter.configured_rule(name).map(|rule| rule.windows);
        let windows = requested.or_else(configured).unwrap_or_default();
        Ok(windows.into_iter().collect())
    }

    fn validate_windows(&self, rule: &Rule, windows: &[String]) -> Result<WindowLimits, AdminError> {
        let config = self.config.load();
        let checked =
            config.check_limit_change(rule, windows, &self.limiter.live_windows(), self.limiter.mode());
        checked.map_err(AdminError::Invalid)
    }

    /// Returns the number of rules with a runtime override.
    pub(crate) fn overridden_rule_count(&self) -> u64 {
        let changes = self.cluster.limit_changes();
        let changed = changes.iter().filter(|(_, change)| change.windows.is_some());
        changed.count() as u64
    }

    /// Returns the rules with a runtime override, as a JSON array.
    pub(crate) fn overrides_json(&self) -> serde_json::Value {
        let views = self.overridden_rule_views();
        views.map(|rule| serde_json::json!(rule)).collect()
    }

    /// Returns a view of each rule with a runtime override.
    pub(crate) fn overridden_rule_views(&self) -> impl Iterator<Item = RuleView> {
        // Building a view scans all members, and there may be thousands of rules.
        let views = (self.overridden_rule_count() > 0).then(|| self.rule_views());
        views.into_iter().flatten().filter(|rule| rule.change.is_some())
    }
}

/// Returns the IDs of the live peers that have not published `change` of `rule`.
fn peers_without_change(members: &[Member], rule: &str, change: &LimitChange) -> Vec<String> {
    let knows = |member: &Member| {
        let published = member.attributes.limits.as_deref();
        published.is_some_and(|published| published.knows(rule, change))
    };
    let peers = members.iter().filter(|member| member.is_staying_peer());
    let behind = peers.filter(|member| !knows(member));
    behind.map(|member| member.replica.node.to_string()).collect()
}

/// Returns the limits of `rule`, with `windows` merged in. Each entry of `windows` replaces the existing limit of the same
/// kind. A window limit replaces only the limit with the same window length.
fn merge_window_limits(rule: &Rule, windows: Vec<String>) -> Result<Vec<String>, AdminError> {
    let mut merged = window_strings(&rule.windows);
    for text in windows {
        let window: WindowLimit = text.parse().map_err(invalid_request)?;
        match rule.windows.iter().position(|known| known.replaces(window)) {
            Some(index) => merged[index] = text,
            None => merged.push(text),
        }
    }
    Ok(merged)
}

fn invalid_request(error: impl std::fmt::Display) -> AdminError {
    AdminError::Invalid(error.to_string())
}

fn window_strings(windows: &WindowLimits) -> Vec<String> {
    windows.iter().map(ToString::to_string).collect()
}
