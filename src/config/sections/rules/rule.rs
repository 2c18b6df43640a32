//! Reads one rule with its scope and tiers. Optional settings have their defaults in [`Rule::new`].

use weir_rules::{Period, Rule, RuleScope, SyncMode};

use super::positions::{Places, Written};
use super::{count_by, hits, options, overrides, selectors, token_costs, windows};
use crate::diagnostics::error::Report;
use crate::maxima;
use crate::model::replication::BoundedConfig;
use crate::model::rules::definition::RuleDefinition;
use crate::schema::section_reader::Section;
use crate::sections::names::{Names, unique_name};
use crate::sections::syntax::{rule_text, sync_mode};
use crate::text::scalars::{Wrong, boolean, plain_name};

/// Reads one rule, with those that override it before it. It is decided by the cluster's mode unless it says otherwise.
pub(crate) fn read(
    mut section: Section<'_>,
    names: &mut Names,
    (cluster_mode, bounded): (SyncMode, &BoundedConfig),
    report: &Report,
) -> Vec<Written> {
    let name = unique_name(&mut section, &mut names.rules, report);
    let by = count_by::read(&mut section, report);
    let scope = read_scope(&mut section, names, report);
    let whom = selectors::read(&mut section, names, report);

    let mode = section.optional_value("mode", sync_mode);
    let modes = (mode.unwrap_or(cluster_mode), bounded);
    let counts_money = token_costs::counts_money(&section);
    let windows = windows::read(&mut section, modes, counts_money, report);
    let hits = hits::read(&mut section, counts_money, report);
    let (reports, report_period) = section.value_or("report", reported, (false, None));
    hits.check(windows.as_deref().unwrap_or_default(), report);
    let options = options::read(&mut section, modes.0, hits.sources.clone());
    options::check_limits(
        &section,
        (&options, hits.all),
        windows.as_deref().unwrap_or_default(),
    );

    let overrides = overrides::read(&mut section, names, (modes, &hits), report);
    let places = Places::of(&section);
    section.finish();
    let Some((name, windows)) = name.zip(windows) else {
        return Vec::new();
    };
    let hits_by_route = hits.route_costs(&scope, names, report);
    let rule = Rule {
        scope,
        only: selectors::released(&whom.only),
        exempt: selectors::released(&whom.exempt),
        deny: selectors::released(&whom.deny),
        one_of: whom.one_of,
        count_by: by.count_by,
        missing: by.missing,
        ipv4_prefix: by.ipv4_prefix,
        ipv6_prefix: by.ipv6_prefix,

        mode,
        hits: hits.all,
        options,

        ..Rule::new(name, windows.into_iter().map(|found| found.value))
    };
    let rule = RuleDefinition {
        only: whom.only,
        exempt: whom.exempt,
        deny: whom.deny,
        hits_by_route,
        holds: hits.unheld.is_none(),
        usage: hits.usage,
        reports,
        report_period,
        ..rule.into()
    };
    let mut all: Vec<_> = overrides.into_iter().map(|one| one.of(&rule, report)).collect();
    if reports
        && report_period.is_none()
        && all
            .iter()
            .map(|one| &one.rule)
            .chain([&rule])
            .all(|it| it.counted_windows().next().is_none())
    {
        report.wrong(
            &places.at_of("report"),
            "applies only to `windows`",
            "add `windows`, or name a period in the file, such as `report: month`",
        );
    }
    if reports && modes.0 == SyncMode::Local {
        report.wrong(
            &places.at_of("report"),
            "requires shared counts",
            "set `mode: gossip` on the rule",
        );
    }
    all.push(Written { rule, places });
    all
}

/// Returns whether usage is reported, and the period if `text` names one.
fn reported(text: &str) -> Result<(bool, Option<Period>), Wrong> {
    if let Ok(reports) = boolean(text) {
        return Ok((reports, None));
    }
    let period = rule_text(text).map_err(|wrong| Wrong {
        remedy: "use `true`, `false` or a period, such as `month`".to_owned(),
        ..wrong
    });
    Ok((true, Some(period?)))
}

/// Reads the keys.
fn read_scope(section: &mut Section<'_>, names: &mut Names, report: &Report) -> RuleScope {
    let routes = section.values_up_to("route", maxima::ROUTES, plain_name);
    let upstream = section.value("upstream", plain_name);
    if let (Some(_), Some(upstream)) = (&routes, &upstream) {
        let problem = "`route` and `upstream` are mutually exclusive";
        report.wrong(&upstream.at, problem, "remove one of them");
    }
    section.reject_empty_list("route", "add a route name, or remove the key");
    let routes = routes.map(|list| list.value);
    names.routes_wanted.extend(routes.iter().flatten().cloned());
    names.upstreams_wanted.extend(upstream.clone());
    match (routes, upstream) {
        (Some(routes), _) => RuleScope::Routes(routes.into_iter().map(|found| found.value).collect()),
        (None, Some(upstream)) => RuleScope::Upstream(upstream.value),
        (None, None) => RuleScope::Everything,
    }
}
