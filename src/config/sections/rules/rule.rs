//! Reads one rule with its scope and tiers. Optional settings have their defaults in [`Rule::new`].

use weir_rules::{Period, Rule, RuleScope, SyncMode};

use super::positions::{ParsedRule, RuleLocations};
use super::{count_by, hits, matches, options, overrides, selectors, token_costs, windows};
use crate::diagnostics::error::ErrorCollector;
use crate::maxima;
use crate::model::replication::BoundedConfig;
use crate::model::routes::route::RoutingConfig;
use crate::model::rules::definition::RuleDefinition;
use crate::schema::section_reader::Section;
use crate::sections::names::{NameRegistry, read_unique_name};
use crate::sections::syntax::{parse_rule_value, parse_sync_mode};
use crate::text::scalars::{BadValue, parse_boolean, parse_name};

/// Reads one rule, and returns its tiers followed by the rule. The rule uses the cluster's sync mode unless it sets its own.
pub(crate) fn read(
    mut section: Section<'_>,
    names: &mut NameRegistry,
    (cluster_mode, bounded): (SyncMode, &BoundedConfig),
    routing: RoutingConfig,
    report: &ErrorCollector,
) -> Vec<ParsedRule> {
    let name = read_unique_name(&mut section, &mut names.rule_locations, report);
    let by = count_by::read(&mut section, report);
    let scope = read_scope(&mut section, names, report);
    let lists = selectors::read(&mut section, names, report);
    let matches = matches::read(&mut section, names, routing, report);

    let mode = section.optional_value("mode", parse_sync_mode);
    let modes = (mode.unwrap_or(cluster_mode), bounded);
    let counts_money = token_costs::has_dollar_limits(&section);
    let windows = windows::read(&mut section, modes, counts_money, report);
    let hits = hits::read(&mut section, counts_money, report);
    let (reports, report_period) = section.value_or("report", parse_usage_report, (false, None));
    let limits = windows.as_deref().unwrap_or_default();
    hits.check_against_limits(limits, report);
    let (options, templates) = options::read(&mut section, modes.0, hits.cost_sources.clone(), &names.files);
    options::check_options_against_limits(&section, (&options, hits.default_cost), limits);

    let overrides = overrides::read(&mut section, names, (modes, &hits), routing, report);
    let locations = RuleLocations::new(&section);
    section.finish();
    let Some((name, windows)) = name.zip(windows) else {
        return Vec::new();
    };
    let hits_by_route = hits.route_costs(&scope, names, report);
    let rule = Rule {
        scope,
        only: selectors::basic_selectors(&lists.applies_to),
        exempt: selectors::basic_selectors(&lists.exempt),
        deny: selectors::basic_selectors(&lists.deny),
        one_of: lists.exclusive_group,
        count_by: by.count_by,
        missing: by.missing_key_policy,
        ipv4_prefix: by.ipv4_prefix_len,
        ipv6_prefix: by.ipv6_prefix_len,

        mode,
        hits: hits.default_cost,
        options,

        ..Rule::new(name, windows.into_iter().map(|found| found.value))
    };
    let rule = RuleDefinition {
        only: lists.applies_to,
        exempt_selectors: lists.exempt,
        deny_selectors: lists.deny,
        matches,
        templates,
        cost_by_route: hits_by_route,
        holds_hits: hits.hold_disabled_location.is_none(),
        llm_token_cost: hits.llm_token_cost,
        reports_usage: reports,
        report_period,
        ..rule.into()
    };
    let tiers = overrides.into_iter().map(|one| one.into_rule(&rule, report));
    let mut all: Vec<_> = tiers.collect();
    let has_windows = |it: &RuleDefinition| it.counted_windows().next().is_some();
    let is_windowed = has_windows(&rule) || all.iter().any(|one| has_windows(&one.rule));
    if reports && report_period.is_none() && !is_windowed {
        let remedy = "add `windows`, or name a period in the file, such as `report: month`";
        report.error(&locations.locate("report"), "applies only to `windows`", remedy);
    }
    if reports && modes.0 == SyncMode::Local {
        let at = locations.locate("report");
        report.error(&at, "requires shared counts", "set `mode: gossip` on the rule");
    }
    all.push(ParsedRule { rule, locations });
    all
}

/// Returns whether usage is reported, and the period if `text` names one.
fn parse_usage_report(text: &str) -> Result<(bool, Option<Period>), BadValue> {
    if let Ok(reports) = parse_boolean(text) {
        return Ok((reports, None));
    }
    let period = parse_rule_value(text).map_err(|wrong| BadValue {
        remedy: "use `true`, `false` or a period, such as `month`".to_owned(),
        ..wrong
    });
    Ok((true, Some(period?)))
}

/// Reads the scope of a rule from `route` or `upstream`.
fn read_scope(section: &mut Section<'_>, names: &mut NameRegistry, report: &ErrorCollector) -> RuleScope {
    let routes = section.read_spanned_values_up_to("route", maxima::ROUTES_MAX, parse_name);
    let upstream = section.value("upstream", parse_name);
    if let (Some(_), Some(upstream)) = (&routes, &upstream) {
        let problem = "`route` and `upstream` are mutually exclusive";
        report.error(&upstream.at, problem, "remove one of them");
    }
    section.reject_empty_list("route", "add a route name, or remove the key");
    let routes = routes.map(|list| list.value);
    names.route_refs.extend(routes.iter().flatten().cloned());
    names.upstream_refs.extend(upstream.clone());
    match (routes, upstream) {
        (Some(routes), _) => RuleScope::Routes(routes.into_iter().map(|found| found.value).collect()),
        (None, Some(upstream)) => RuleScope::Upstream(upstream.value),
        (None, None) => RuleScope::Everything,
    }
}
