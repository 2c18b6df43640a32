//! The key `llm`: a route that reads the requests of an LLM API.

use std::collections::{BTreeMap, BTreeSet};

use super::settings::LLM_INCLUDE_USAGE;
use crate::diagnostics::error::ErrorCollector;
use crate::model::routes::llm::{LlmConfig, check_model_pattern};
use crate::model::routes::route::{Forward, RouteAction, SplitAction, WeightedAction};
use crate::schema::section_reader::{Section, Spanned};
use crate::text::scalars::{BadValue, bool_to_on_off, fail, parse_name, sanitize_for_message};

/// The maximum number of model patterns, which are searched linearly.
const MODELS_MAX: usize = 1000;

impl LlmConfig {
    /// Reads the key `llm` of `route`, and adds its upstreams to the references in `upstreams`.
    pub(crate) fn read(
        route: &mut Section<'_>,
        upstreams: &mut Vec<Spanned<String>>,
        report: &ErrorCollector,
    ) -> Option<Self> {
        let mut section = match route.is_section("llm") {
            true => route.section("llm"),
            false => route
                .value("llm", parse_on_off)?
                .value
                .then(|| route.empty_section("llm"))?,
        };
        section.reject_empty("models", "add a model, or remove the key to allow all models");
        let mut listed = section.section("models");
        let patterns = listed.keys();
        super::reader::check_count(report, &listed.at, patterns.len(), MODELS_MAX, "models");
        if !patterns.is_empty() && (route.has("redirect") || route.has("respond")) {
            let problem = "only valid on routes that forward to an upstream";
            report.error(&listed.at, problem, "remove it");
        }
        let mut models = BTreeMap::new();
        for pattern in patterns {
            if let Err(BadValue { problem, remedy }) = check_model_pattern(pattern) {
                listed.reject(pattern, problem, remedy);
            }
            let upstream = listed.value(pattern, parse_name);
            if let Some(found) = &upstream {
                models.insert(pattern.to_owned(), found.value.clone());
            }
            upstreams.extend(upstream);
        }
        listed.finish();
        let include_usage = section.read(&LLM_INCLUDE_USAGE);
        section.finish();
        Some(Self {
            requests_stream_usage: include_usage,
            upstreams_by_model: models,
        })
    }

    /// Adds each upstream in `models` to `action`, unless it is already there. Added upstreams have weight zero, so they
    /// receive only requests for their models.
    pub(crate) fn add_upstreams(
        &self,
        action: Option<RouteAction>,
        forward: &Forward,
    ) -> Option<RouteAction> {
        let mut missing: BTreeSet<_> = self.upstreams_by_model.values().collect();
        for known in action.iter().flat_map(RouteAction::forwards) {
            missing.remove(&known.upstream);
        }
        let part = |weight, forward| WeightedAction {
            weight,
            action: SplitAction::Forward(forward),
        };
        let mut parts = match action {
            action if missing.is_empty() => return action,
            Some(RouteAction::Forward(only)) => vec![part(1, only)],
            Some(RouteAction::Split(parts)) => parts,
            _ => Vec::new(),
        };
        let to = |upstream: &String| Forward {
            upstream: upstream.clone(),
            ..forward.clone()
        };
        parts.extend(missing.into_iter().map(|upstream| part(0, to(upstream))));
        Some(RouteAction::Split(parts))
    }
}

fn parse_on_off(text: &str) -> Result<bool, BadValue> {
    match bool_to_on_off(text) {
        "on" => Ok(true),
        "off" => Ok(false),
        _ => {
            let shown = sanitize_for_message(text);
            let problem = format!("invalid value `{shown}`: expected `on`, `off` or a mapping");
            fail(problem, "")
        }
    }
}
