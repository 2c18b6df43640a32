//! Renders the header and denial templates of rules. Does no I/O.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::fmt::Write as _;
use std::sync::Arc;

use http::header::RETRY_AFTER;
use http::{HeaderMap, HeaderValue};
use smallvec::SmallVec;
use weir_config::{Config, Placeholder, ResponseTemplate, ResponseTemplates};
use weir_core::clients::parent_rule_name;
use weir_core::decide::{Charge, Decision, HeaderNames, Limiter, Rules, WindowState};
use weir_core::{Algorithm, DenialResponse, Rule, UnixMillis};

/// The rules that have templates.
pub(crate) struct TemplatedRules {
    by_index: Vec<Option<Box<TemplatedRule>>>,
    /// The standard headers of the rules without header templates.
    pub(crate) standard_names: HeaderNames,
}

struct TemplatedRule {
    rule: Rule,
    templates: Arc<ResponseTemplates>,
}

/// The facts of one request that templates read.
#[derive(Clone, Copy)]
pub(crate) struct TemplateInput<'r> {
    pub(crate) decision: &'r Decision,
    pub(crate) request_id: &'r HeaderValue,
    pub(crate) now: UnixMillis,
}

/// Appends a text value in the syntax of its place.
type Escape = fn(&mut String, &str);

impl TemplatedRules {
    /// Returns `None` if no rule has a template, so that responses skip this module.
    pub(crate) fn new(config: &Config, rules: &Rules) -> Option<Box<Self>> {
        let configured = config.limits.rules.iter();
        let by_name: HashMap<_, _> = configured
            .filter_map(|it| Some((&it.name, it.templates.as_ref()?)))
            .collect();
        if by_name.is_empty() {
            return None;
        }
        let mut by_index = Vec::new();
        let mut standard_names = HeaderNames::new(rules);
        for (index, rule) in rules.iter() {
            let Some(templates) = by_name.get(&rule.name) else {
                continue;
            };
            if templates.headers.is_some() {
                standard_names.hide_rule(index);
            }
            by_index.resize_with(by_index.len().max(index + 1), || None);
            by_index[index] = Some(Box::new(TemplatedRule {
                rule: rule.clone(),
                templates: Arc::clone(templates),
            }));
        }
        Some(Box::new(Self {
            by_index,
            standard_names,
        }))
    }

    fn get(&self, index: usize) -> Option<&TemplatedRule> {
        self.by_index.get(index)?.as_deref()
    }

    fn with_headers(&self, index: usize) -> Option<&TemplatedRule> {
        self.get(index).filter(|it| it.templates.headers.is_some())
    }

    /// Adds the limits that header templates describe to a `denial`, which can end before it has checked all of them.
    pub(crate) fn add_unchecked_limits(
        &self,
        denial: &mut Decision,
        charges: &[Charge],
        limiter: &Limiter,
        now: UnixMillis,
    ) {
        let identity = |it: &WindowState| (it.rule, it.period, it.is_window(), it.is_bucket());
        for charge in charges.iter().filter(|it| self.with_headers(it.rule).is_some()) {
            for state in limiter.peek(&[*charge], now).windows {
                if !denial
                    .windows
                    .iter()
                    .any(|known| identity(known) == identity(&state))
                {
                    denial.windows.push(state);
                }
            }
        }
    }

    /// Returns the response of the rule that denied the request, if its body is a template.
    pub(crate) fn denial(&self, input: TemplateInput<'_>) -> Option<DenialResponse> {
        let denier = input.decision.denier()?;
        let found = self.get(denier.rule)?;
        let response = &*found.rule.options.denied;
        let state = described_limits(input.decision)
            .into_iter()
            .find(|it| denier.is_ban() && it.rule == denier.rule)
            .unwrap_or(*denier);
        let escape = escape_for(response.content_type.as_ref()?);
        Some(DenialResponse {
            message: found.render(found.templates.denial.as_ref()?, &state, input, escape)?,
            ..response.clone()
        })
    }

    /// Returns the headers of all rules with header templates. Of several rules with the same header, the one that denied the
    /// request sets it, or else the one with the fewest remaining hits.
    pub(crate) fn headers(&self, input: TemplateInput<'_>) -> HeaderMap {
        let denier = input.decision.denier();
        let mut headers = HeaderMap::new();
        if let Some(denier) = denier
            && let Some(found) = self.with_headers(denier.rule)
        {
            headers.extend(found.rule.options.denied.headers.iter().cloned());
            headers.insert(RETRY_AFTER, denier.reset_seconds.into());
        }
        for state in described_limits(input.decision) {
            let Some(found) = self.get(state.rule) else {
                continue;
            };
            for (name, template) in found.templates.headers.iter().flatten() {
                if !headers.contains_key(name)
                    && let Some(text) = found.render(template, &state, input, String::push_str)
                    && let Ok(value) = HeaderValue::try_from(text.into_bytes())
                {
                    headers.insert(name, value);
                }
            }
        }
        headers
    }
}

impl TemplatedRule {
    /// Renders `template` for the limit `state`. Returns `None` if it has `{retry_after}` and the request was admitted.
    fn render(
        &self,
        template: &ResponseTemplate,
        state: &WindowState,
        input: TemplateInput<'_>,
        escape: Escape,
    ) -> Option<String> {
        let denier = input.decision.denier();
        // An exhausted sliding window admits the next request before or after its end.
        let slides =
            self.rule.options.algorithm == Algorithm::Sliding && state.is_window() && state.remaining == 0;
        // A denial can outlast its limit, for example if it starts a ban. The margin covers the rounding of the seconds.
        let is_extended =
            denier == Some(state) && input.now.0 + state.reset_seconds * 1000 > state.window.end.0 + 2000;
        template.render(|placeholder, text| {
            let mut digits = itoa::Buffer::new();
            let value = match placeholder {
                Placeholder::Limit => digits.format(state.limit),
                Placeholder::Remaining => digits.format(state.remaining),
                Placeholder::Used => digits.format(state.limit.saturating_sub(state.remaining)),
                Placeholder::Reset => digits.format(state.reset_seconds),
                Placeholder::ResetAt if slides || is_extended => {
                    digits.format(input.now.0.div_ceil(1000) + state.reset_seconds)
                }
                Placeholder::ResetAt => digits.format(state.window.end.0.div_ceil(1000)),
                Placeholder::RetryAfter => digits.format(denier?.reset_seconds),
                Placeholder::Rule => parent_rule_name(&self.rule),
                Placeholder::RequestId => input.request_id.to_str().unwrap_or_default(),
            };
            escape(text, value);
            Some(())
        })
    }
}

/// Returns the limits of `decision`, starting with the most relevant. A ban exhausts the limits of its rule until it ends.
fn described_limits(decision: &Decision) -> SmallVec<[WindowState; 4]> {
    let denier = decision.denier();
    let mut states: SmallVec<[_; 4]> = decision
        .windows
        .iter()
        .filter(|it| !it.is_ban())
        .copied()
        .collect();
    // Clients pace themselves by a quota, so a concurrency limit comes last.
    states.sort_by_key(|it| {
        let is_other_rule = denier.is_none_or(|denier| denier.rule != it.rule);
        (
            it.is_concurrency(),
            is_other_rule,
            denier != Some(it),
            it.headroom(),
            Reverse(it.period.nominal()),
        )
    });
    for state in &mut states {
        if let Some(ban) = denier.filter(|it| it.is_ban() && it.rule == state.rule) {
            *state = WindowState {
                limit: state.limit,
                ..*ban
            };
        }
    }
    states
}

/// Returns the escaping for a body. A trusted proxy may pass on a request ID that the client chose.
fn escape_for(content_type: &HeaderValue) -> Escape {
    let media_type = content_type
        .to_str()
        .unwrap_or_default()
        .split(';')
        .next()
        .unwrap_or_default()
        .to_ascii_lowercase();
    if media_type.contains("json") || media_type.contains("script") {
        |text, value| append_escaped(text, value, "\\u", "")
    } else if media_type.contains("html") || media_type.contains("xml") {
        |text, value| append_escaped(text, value, "&#x", ";")
    } else {
        String::push_str
    }
}

/// Writes ASCII punctuation as hexadecimal escapes, so that `value` cannot end a string, an attribute or an element.
fn append_escaped(text: &mut String, value: &str, before: &str, after: &str) {
    for char in value.chars() {
        if !char.is_ascii() || char.is_ascii_alphanumeric() || matches!(char, '-' | '_' | '.') {
            text.push(char);
        } else {
            let _ = write!(text, "{before}{:04x}{after}", u32::from(char));
        }
    }
}
