//! The key `hits`: the cost of a request.

use std::collections::BTreeMap;
use std::sync::Arc;

use http::{HeaderName, Method};
use serde_json::{Value, json};
use weir_rules::{
    Hits, LimitKind, MicroDollars, RequestCostSources, RuleScope, StatusRange, TokenCost, WindowLimit,
};

use super::{settings as keys, token_costs};
use crate::diagnostics::error::{ErrorCollector, Location};
use crate::schema::section_reader::{Section, Spanned};
use crate::sections::names::NameRegistry;
use crate::sections::routes::values::{parse_matched_header_name, parse_method};
use crate::sections::syntax::{parse_hits, parse_rule_value};
use crate::text::scalars::BadValue;

/// The parsed key `hits` of a rule, which sets the cost of its requests.
pub(crate) struct HitsConfig {
    /// The cost of a request unless another source sets it.
    pub(crate) default_cost: Hits,
    pub(crate) cost_sources: RequestCostSources,
    pub(crate) llm_token_cost: Option<Arc<TokenCost>>,
    /// The location of `hold: false`, if set.
    pub(crate) hold_disabled_location: Option<Location>,
    /// Every configured cost, for checking against the limits.
    costs: Vec<Spanned<Hits>>,
    costs_by_route: Vec<(String, Spanned<Hits>)>,
}

/// Reads the default cost of a request and the other sources of its cost.
pub(crate) fn read(section: &mut Section<'_>, counts_money: bool, report: &ErrorCollector) -> HitsConfig {
    let hits = token_costs::allow_dollar_amounts(counts_money, parse_hits);
    if !section.is_section("hits") {
        return HitsConfig::new(section.value("hits", hits), RequestCostSources::default());
    }
    let mut section = section.section("hits");
    let all = section.value("all", hits);
    let by_method = read_costs_by_method(section.section("by_method"), hits);
    let by_route = read_costs_by_route(section.section("by_route"), hits);
    let remedy = "add at least one status, or remove the key to count all responses";
    section.reject_empty_list("statuses", remedy);
    let statuses = section.values("statuses", parse_rule_value);
    let methods = by_method.iter();
    let mut sources = RequestCostSources {
        by_method: methods
            .map(|(method, found)| (method.clone(), found.value))
            .collect(),
        request_header: read_header_name(&mut section, "request_header"),
        response_header: read_header_name(&mut section, "response_header"),
        hides_response_header: section.read(&keys::HIDE_COST_RESPONSE_HEADER),
        statuses: statuses.map_or_else(Vec::new, Spanned::into_values),
    };
    if sources.hides_response_header && sources.response_header.is_none() {
        let remedy = "set `response_header`, or remove this key";
        section.reject("hide_response_header", "requires `response_header`", remedy);
    }
    let usage = token_costs::read(&mut section, report);
    if usage.is_some() {
        sources.statuses = vec![StatusRange::ALL];
    }
    let hold = section.read_optional_spanned(&keys::HOLD_COST_UNTIL_RESPONSE);
    let no_hold_at = hold.filter(|found| !found.value).map(|found| found.at);
    if let Some(at) = &no_hold_at
        && (usage.is_some() || !sources.is_known_later())
    {
        let problem = "applies only to `statuses` and `response_header`";
        report.error(at, problem, "remove this key");
    }
    section.finish();
    let mut config = HitsConfig::new(all, sources);
    config.hold_disabled_location = no_hold_at;
    config.llm_token_cost = usage;
    config.costs.extend(by_method.into_iter().map(|(_, found)| found));
    let route_costs = by_route.iter().map(|(_, found)| found.clone());
    config.costs.extend(route_costs);
    config.costs_by_route = by_route;
    config
}

impl HitsConfig {
    fn new(all: Option<Spanned<Hits>>, sources: RequestCostSources) -> Self {
        Self {
            default_cost: all.as_ref().map_or(Hits::ONE, |found| found.value),
            cost_sources: sources,
            llm_token_cost: None,
            hold_disabled_location: None,
            costs: all.into_iter().collect(),
            costs_by_route: Vec::new(),
        }
    }

    /// Returns the costs in `hits.by_route` by route name. Reports routes outside `scope`, and records the other routes in
    /// `names` to check later that they exist.
    pub(crate) fn route_costs(
        &self,
        scope: &RuleScope,
        names: &mut NameRegistry,
        report: &ErrorCollector,
    ) -> BTreeMap<String, Hits> {
        for (route, found) in &self.costs_by_route {
            if matches!(scope, RuleScope::Routes(routes) if !routes.contains(route)) {
                let problem = format!("the rule does not apply to route `{route}`");
                let remedy = "add it to the rule's `route`, or remove this key";
                report.error(&found.at, problem, remedy);
            } else {
                names.route_refs.push(Spanned {
                    value: route.clone(),
                    at: found.at.clone(),
                });
            }
        }
        let costs = self.costs_by_route.iter();
        costs.map(|(route, found)| (route.clone(), found.value)).collect()
    }

    /// Reports costs that exceed a limit in `windows`, and `hold: false` with a token bucket or concurrency limit.
    pub(crate) fn check_against_limits(&self, windows: &[Spanned<WindowLimit>], report: &ErrorCollector) {
        let is_pool = |found: &Spanned<WindowLimit>| {
            let kind = found.value.kind();
            matches!(kind, LimitKind::Bucket { .. } | LimitKind::Concurrency)
        };
        if let Some(at) = &self.hold_disabled_location
            && windows.iter().any(is_pool)
        {
            let problem = "cannot be combined with `rate` or `concurrent`";
            report.error(at, problem, "use `windows`, or remove this key");
        }
        let Some(limit) = windows.iter().filter_map(|found| found.value.cost_max()).min() else {
            return;
        };
        let exceeds_limit = |hits: &&Spanned<Hits>| u64::from(hits.value.get()) > limit;
        for hits in self.costs.iter().filter(exceeds_limit) {
            let [cost, limit] =
                [hits.value.get().into(), limit].map(|hits| match self.llm_token_cost.as_deref() {
                    Some(TokenCost::PricedByModel(_)) => MicroDollars(hits).to_string(),
                    _ => hits.to_string(),
                });
            let problem = format!("a cost of {cost} per request exceeds the limit of {limit}");
            report.error(&hits.at, problem, "lower the cost or raise the limit");
        }
    }
}

fn read_costs_by_method(
    mut section: Section<'_>,
    hits: impl Fn(&str) -> Result<Hits, BadValue> + Copy,
) -> Vec<(Method, Spanned<Hits>)> {
    let parse_cost = |text: &str| {
        hits(text).map_err(|mut error| {
            if text == "0" {
                error.remedy +=
                    "; to let clients read their quota for free, add a route with `respond: {quota: true}`";
            }
            error
        })
    };
    let mut methods = Vec::new();
    for key in section.keys() {
        let found = section.value(key, parse_cost);
        match parse_method(key) {
            Ok(method) => methods.extend(found.map(|found| (method, found))),
            Err(BadValue { problem, remedy }) => section.reject(key, problem, remedy),
        }
    }
    section.finish();
    methods.sort_by(|(a, _), (b, _)| a.as_str().cmp(b.as_str()));
    methods
}

fn read_costs_by_route(
    mut section: Section<'_>,
    hits: impl Fn(&str) -> Result<Hits, BadValue> + Copy,
) -> Vec<(String, Spanned<Hits>)> {
    let keys = section.keys().into_iter();
    let routes = keys
        .filter_map(|key| Some((key.to_owned(), section.value(key, hits)?)))
        .collect();
    section.finish();
    routes
}

fn read_header_name(section: &mut Section<'_>, key: &'static str) -> Option<HeaderName> {
    section.optional_value(key, parse_matched_header_name)
}

/// Serializes the costs in the format of the file, as a plain number if there is only a default cost.
pub(crate) fn to_json(all: Hits, sources: &RequestCostSources) -> Value {
    if *sources == RequestCostSources::default() {
        return all.get().into();
    }
    let name = |name: &Option<HeaderName>| name.as_ref().map(|name| name.as_str().to_owned());
    let methods = sources.by_method.iter();
    let methods = methods.map(|(method, hits)| (method.to_string(), Value::from(hits.get())));
    let statuses: Vec<_> = sources.statuses.iter().map(ToString::to_string).collect();
    json!({
        "all": all.get(),
        "by_method": Value::Object(methods.collect()),
        "request_header": name(&sources.request_header),
        "response_header": name(&sources.response_header),
        "hide_response_header": sources.hides_response_header,
        "statuses": sources.has_status_filter().then_some(statuses),
    })
}
