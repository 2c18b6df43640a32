//! Warns about placeholders that are sent as text, and about templates that are not sent as written.

use std::sync::LazyLock;

use regex::Regex;

use super::Warnings;
use super::rules::indexed_rules;
use crate::Config;
use crate::diagnostics::error::did_you_mean;
use crate::model::rules::template::{Placeholder, ResponseTemplate};

/// A single word in braces, which neither JSON nor CSS contains.
static WORD_IN_BRACES: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"\{\{[a-z_]{1,32}\}\}|\{ ?[A-Za-z_-]{1,32} ?\}").expect("a valid pattern"));

pub(super) fn check(config: &Config, warnings: &mut Warnings<'_>) {
    let names = Placeholder::ALL.map(|(name, _)| name);
    for (index, rule) in indexed_rules(config).filter(|(_, rule)| rule.overrides.is_none()) {
        let mut warn = |key: &str, problem: &str, remedy: &str| {
            warnings.add(&format!("rules[{index}].{key}"), problem, remedy);
        };
        let denied = &rule.options.denied;
        let values = denied.headers.iter().filter_map(|(_, value)| value.to_str().ok());
        for text in values.chain([&*denied.message]) {
            if let Some(name) = names.iter().find(|name| text.contains(**name)) {
                warn(
                    "denied",
                    &format!("`{name}` is sent as text"),
                    "use it in `denied.template` or in the rule's `headers`",
                );
            }
        }
        let Some(templates) = &rule.templates else {
            continue;
        };
        let is_json = denied
            .content_type
            .iter()
            .flat_map(|value| value.to_str())
            .any(|text| text.contains("json"));
        if is_json && !templates.denial.iter().all(renders_json) {
            warn(
                "denied",
                "the template is not valid JSON",
                "check its syntax, and put `{rule}` and `{request_id}` in quotes",
            );
        }
        let headers = templates
            .headers
            .iter()
            .flatten()
            .map(|(_, value)| ("headers", value));
        for (key, template) in headers.chain(templates.denial.iter().map(|body| ("denied", body))) {
            let words = WORD_IN_BRACES
                .find_iter(&template.source)
                .map(|word| word.as_str());
            for word in words.filter(|word| !names.contains(word)) {
                // A script in a page can contain any word in braces.
                if word.starts_with("{{") && names.iter().any(|name| word.contains(name)) {
                    warn(
                        key,
                        &format!("the outer braces of `{word}` are sent as text"),
                        "use single braces",
                    );
                } else if key == "headers" || !did_you_mean(word, names).is_empty() {
                    warn(
                        key,
                        &format!("`{word}` is not a placeholder"),
                        &format!("use one of {}", names.join(", ")),
                    );
                }
            }
            if key == "headers" && config.limits.headers.hidden {
                warn(
                    key,
                    "has no effect with `limits.hide_headers`",
                    "use `limits.headers: none` instead",
                );
            }
            if config.ratelimit.listen.is_some() {
                warn(
                    key,
                    "templates do not apply to `/v1/check`, which sends the standard headers",
                    "build the response in its caller",
                );
            }
        }
    }
}

fn renders_json(template: &ResponseTemplate) -> bool {
    let sample = template.render(|placeholder, text| {
        text.push(
            if matches!(placeholder, Placeholder::Rule | Placeholder::RequestId) {
                'a'
            } else {
                '1'
            },
        );
        Some(())
    });
    sample.is_some_and(|text| serde_json::from_str::<serde_json::Value>(&text).is_ok())
}
