//! The algorithm, shadow mode, response headers and failure policy of a rule.

use std::sync::Arc;

use serde_json::{Map, Value, json};
use weir_rules::{
    Algorithm, Hits, RequestCostSources, Rule, RuleOptions, SyncFailurePolicy, SyncMode, WindowLimit,
};

use super::{denied, hits, settings as keys, templates};
use crate::diagnostics::suggestions;
use crate::model::limits::RuleFiles;
use crate::model::rules::template::ResponseTemplates;
use crate::schema::section_reader::{Section, Spanned};
use crate::sections::replication::bounded::parse_no_share_policy;
use crate::sections::syntax::{parse_overflow_policy, parse_rule_value};
use crate::text::scalars::BadValue;

/// Reads the options and templates of a rule whose effective sync mode is `mode`.
pub(crate) fn read(
    section: &mut Section<'_>,
    mode: SyncMode,
    hits: RequestCostSources,
    files: &RuleFiles,
) -> (RuleOptions, Option<Arc<ResponseTemplates>>) {
    let mut templates = ResponseTemplates::default();
    let options = RuleOptions {
        algorithm: section.value_or("algorithm", parse_algorithm, Algorithm::Fixed),
        hits,
        shadow: section.read(&keys::SHADOW_MODE),
        denied: denied::read(section, files, &mut templates).into(),
        headers: templates::read_headers(section, &mut templates),
        fails: SyncFailurePolicy {
            overflow: section.optional_value("overflow", parse_overflow_policy),
            without_share: section.optional_value("when_without_share", parse_no_share_policy),
        },
    };
    if let Some((key, conflict)) = options.objection_to(mode) {
        section.reject(key, conflict, "set `mode: gossip` on the rule");
    }
    (
        options,
        (templates != ResponseTemplates::default()).then(|| templates.into()),
    )
}

fn parse_algorithm(text: &str) -> Result<Algorithm, BadValue> {
    parse_rule_value(text).map_err(|wrong| BadValue {
        remedy: suggestions::algorithm_hint(text).to_owned(),
        ..wrong
    })
}

/// Reports the options that would have no effect on these `limits`.
pub(crate) fn check_options_against_limits(
    section: &Section<'_>,
    (options, hits): (&RuleOptions, Hits),
    limits: &[Spanned<WindowLimit>],
) {
    // Overrides can have limits that the rule lacks.
    if limits.is_empty() || section.has("overrides") {
        return;
    }
    if options.algorithm == Algorithm::Sliding && limits.iter().all(|found| !found.value.is_window()) {
        section.reject("algorithm", "applies only to `windows`", "remove this key");
    }
    let has_costs = options.hits != RequestCostSources::default() || hits != Hits::ONE;
    if has_costs && limits.iter().all(|found| found.value.cost_max().is_none()) {
        let problem = "a request takes one `concurrent` slot whatever its cost";
        section.reject("hits", problem, "remove this key, or add `windows` or `rate`");
    }
}

/// Adds the options of `rule` to `json`, in the format of the file.
pub(crate) fn add_options_json(rule: &Rule, json: &mut Value) {
    let options = &rule.options;
    json["hits"] = hits::to_json(rule.hits, &options.hits);
    let fields = json!({
        "algorithm": Some(options.algorithm).filter(|algorithm| *algorithm != Algorithm::Fixed).map(|algorithm| algorithm.to_string()),
        "shadow": options.shadow.then_some(true),
        "denied": denied::to_json(&options.denied),
        "headers": options.headers.map(|style| style.to_string()),
        "overflow": options.fails.overflow,
        "when_without_share": options.fails.without_share.map(|fallback| fallback.to_string()),
    });
    let fields = fields.as_object().map_or_else(Map::new, Clone::clone);
    for (key, value) in fields.into_iter().filter(|(_, value)| !value.is_null()) {
        json[key] = value;
    }
}
