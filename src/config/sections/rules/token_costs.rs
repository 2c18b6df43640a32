//! `hits.usage` and `hits.prices`: costs that follow from the token usage of LLM responses.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};
use weir_rules::{MicroDollars, Price, RuleError, TokenCost};

use super::settings::MODEL_PRICE_MAX;
use crate::diagnostics::error::ErrorCollector;
use crate::model::routes::llm::check_model_pattern;
use crate::schema::section_reader::Section;
use crate::text::scalars::{BadValue, bool_to_on_off, fail, invalid, sanitize_for_message};

/// The maximum number of models with prices, more than the largest providers offer.
const MODELS_MAX: usize = 10_000;

/// Returns whether `rule` has `hits.usage: cost`, without marking the key as read.
pub(crate) fn has_dollar_limits(rule: &Section<'_>) -> bool {
    let hits = rule.peek("hits");
    let usage = hits.and_then(|hits| hits.get("usage")?.node.as_text());
    usage.is_some_and(|text| parse_usage_is_priced(text) == Ok(true))
}

/// Wraps the parser `read` so that it also accepts dollar amounts if the rule counts money.
pub(crate) fn allow_dollar_amounts<T>(
    counts_money: bool,
    read: impl Fn(&str) -> Result<T, BadValue> + Copy,
) -> impl Fn(&str) -> Result<T, BadValue> + Copy {
    move |text| {
        read(&MicroDollars::to_hits(text, counts_money).or_else(|RuleError(problem)| fail(problem, ""))?)
    }
}

/// Reads `usage` and `prices` in the section `hits`.
pub(crate) fn read(hits: &mut Section<'_>, report: &ErrorCollector) -> Option<Arc<TokenCost>> {
    let is_priced = hits.value("usage", parse_usage_is_priced);
    let prices = read_model_prices(hits.section("prices"), report);
    if is_priced.as_ref().is_some_and(|found| found.value) {
        let remedy = "add the prices per million tokens, such as `prices: {MODEL: {input: 2, output: 10}}`";
        hits.require("prices", remedy);
        hits.reject_empty("prices", remedy);
    } else if hits.has("prices") {
        let remedy = "set `usage: cost`, or remove this key";
        report.error(&hits.locate("prices"), "requires `usage: cost`", remedy);
    }
    let is_priced = is_priced?.value;
    let remedy = "set the hits to hold until the response ends, such as the cost of a typical request";
    hits.require("all", remedy);
    let conflicting = ["response_header", "statuses"];
    for key in conflicting.into_iter().filter(|key| hits.has(key)) {
        let at = hits.locate(key);
        report.error(&at, "cannot be combined with `usage`", "remove one of them");
    }
    Some(Arc::new(match is_priced {
        true => TokenCost::PricedByModel(prices),
        false => TokenCost::OneHitPerToken,
    }))
}

fn parse_usage_is_priced(text: &str) -> Result<bool, BadValue> {
    let problem = || format!("unknown usage `{}`", sanitize_for_message(text));
    match bool_to_on_off(text) {
        "tokens" => Ok(false),
        "cost" => Ok(true),
        _ => fail(problem(), "use `tokens` or `cost`"),
    }
}

fn read_model_prices(mut section: Section<'_>, report: &ErrorCollector) -> BTreeMap<String, Price> {
    let models = section.keys();
    if models.len() > MODELS_MAX {
        let problem = format!("too many models ({})", models.len());
        report.error(&section.at, problem, format!("the maximum is {MODELS_MAX}"));
        return BTreeMap::new();
    }
    let read_model = |model| {
        let mut prices = section.section(model);
        if model.len() > TokenCost::MODEL_NAME_BYTES_MAX
            || model.is_empty()
            || model.contains('*') && check_model_pattern(model).is_err()
        {
            let remedy = format!(
                "write the first 1 to {} bytes of the model's name, with an optional `*` at the end",
                TokenCost::MODEL_NAME_BYTES_MAX
            );
            report.error(&prices.at, "invalid model prefix", remedy);
        }
        prices.require("input", "set the price of a million input tokens");
        let remedy = "set the price of a million output tokens, or 0 for an embedding model";
        prices.require("output", remedy);
        let input = prices.value_or("input", parse_price_millionths, 0);
        let price = Price {
            input,
            cache_read: prices.value_or("cache_read", parse_price_millionths, input),
            cache_write: prices.value_or("cache_write", parse_price_millionths, input),
            output: prices.value_or("output", parse_price_millionths, 0),
        };
        prices.finish();
        (model.to_owned(), price)
    };
    models.into_iter().map(read_model).collect()
}

/// Reads a price as millionths. Up to [`MODEL_PRICE_MAX`], an `f64` represents six decimal places without loss.
fn parse_price_millionths(text: &str) -> Result<u64, BadValue> {
    let number = text.strip_prefix('$').unwrap_or(text).parse::<f64>().ok();
    let number = number.filter(|number| (0.0..=f64::from(MODEL_PRICE_MAX)).contains(number));
    let millionths = number.map(|number: f64| (number * Price::UNIT as f64).round() as u64);
    if let Some(millionths) = millionths.filter(|millionths| Some(from_millionths(*millionths)) == number) {
        return Ok(millionths);
    }
    let remedy = format!(
        "write the price of a million tokens as a number from 0 to {MODEL_PRICE_MAX} with up to 6 decimal places, such as `2.5`"
    );
    invalid("price", text, remedy)
}

fn from_millionths(millionths: u64) -> f64 {
    millionths as f64 / Price::UNIT as f64
}

/// Returns the values of `usage` and `prices`.
pub(crate) fn to_json(cost: &TokenCost) -> (Value, Value) {
    let TokenCost::PricedByModel(prices) = cost else {
        return ("tokens".into(), Value::Null);
    };
    let entry = |(model, price): (&String, &Price)| {
        let prices = json!({
            "input": from_millionths(price.input),
            "cache_read": from_millionths(price.cache_read),
            "cache_write": from_millionths(price.cache_write),
            "output": from_millionths(price.output),
        });
        (model.clone(), prices)
    };
    ("cost".into(), prices.iter().map(entry).collect())
}

#[cfg(test)]
mod tests {
    use weir_rules::{LlmTokens, SyncMode};

    use crate::Config;

    fn read(hits: &str, more: &str) -> Result<Config, String> {
        let rule = format!("{{name: r, windows: 1M/day, hits: {{{hits}}}{more}}}");
        let text = format!("node_id: a\nupstreams: [{{name: u, targets: ['http://a']}}]\nrules: [{rule}]");
        Config::from_yaml("test", &text).map_err(|errors| errors.to_string())
    }

    fn config_with_prices(prices: &str) -> String {
        format!("usage: cost, all: 5, prices: {{{prices}}}")
    }

    #[test]
    fn prices_are_exact_apply_to_tiers_and_survive_a_round_trip() {
        let hits = config_with_prices("gpt-4.1: {input: 0.075, cache_read: 0.000001, output: 999999.999999}");
        let config = read(&hits, ", overrides: [{name: t, for: 10.0.0.0/8, windows: 9/day}]").unwrap();
        let million = LlmTokens {
            input: 1_000_000,
            cache_read: 1_000_000,
            cache_write: 1_000_000,
            output: 1_000_000,
        };
        for rule in &config.limits.rules {
            assert_eq!(
                rule.llm_token_cost
                    .as_ref()
                    .unwrap()
                    .hits_and_unpriced_model(&[(String::new(), million)])
                    .0,
                1_000_000_150_000
            );
            assert!(rule.options.hits.is_known_later() && !rule.options.hits.has_status_filter());
        }
        assert_eq!(
            Config::from_yaml("json", &config.to_json().to_string()).unwrap(),
            config
        );
    }

    #[test]
    fn dollars_are_millionths_and_need_a_rule_that_counts_money() {
        let load = |usage: &str, [budget, rate, burst, hold, price]: [&str; 5]| {
            let limits = format!("windows: {budget}/month, rate: {rate}/minute, burst: {burst}");
            let hits = format!(
                "{{all: {hold}, by_method: {{PUT: {hold}}}, by_route: {{default: {hold}}}, {}}}",
                usage.replace("PRICE", price)
            );
            let rule = format!(
                "{{name: r, {limits}, hits: {hits}, overrides: [{{name: t, for: private, {limits}}}]}}"
            );
            Config::from_yaml(
                "test",
                &format!("node_id: a\nupstreams: [{{name: u, targets: ['http://a']}}]\nrules: [{rule}]"),
            )
        };
        let (cost, dollars) = (
            "usage: cost, prices: {'a*': {input: PRICE, output: 1}}",
            ["$200", "$1.5", "$3", "$0.05", "$2"],
        );
        let millionths = load(cost, ["200M", "1500000", "3000000", "50000", "2"]).unwrap();
        assert_eq!(load(cost, dollars).unwrap(), millionths);
        let errors = load("usage: tokens", dollars).unwrap_err();
        assert_eq!(
            errors.to_string().matches("`hits.usage: cost`").count(),
            9,
            "{errors}"
        );
    }

    #[test]
    fn nodes_with_different_costs_have_different_digests() {
        let all = [
            "usage: tokens, all: 5".to_owned(),
            config_with_prices("a: {input: 1, output: 1}"),
            config_with_prices("a: {input: 1, output: 2}"),
        ];
        let [a, b, c] = all.map(|hits| read(&hits, "").unwrap().digest());
        assert!(a != b && b != c && a != c);
    }

    #[test]
    fn bounded_mode_is_rejected_at_startup_and_at_runtime() {
        let hits = "usage: tokens, all: 5";
        assert!(
            read(hits, ", mode: bounded")
                .unwrap_err()
                .contains("known only after")
        );
        let config = read(hits, "").unwrap();
        assert!(config.describe_sync_mode_conflict(SyncMode::Bounded).is_some());
        let set = |limit: &str| {
            config.check_rule_windows(&config.limits.rules[0], &[limit.to_owned()], SyncMode::Gossip)
        };
        assert!(set("5/day").is_ok() && set("4/day").is_err());
    }

    #[test]
    fn each_mistake_is_reported_at_its_key() {
        for (hits, expected) in [
            ("usage: tokens".to_owned(), "hits.all: missing"),
            (
                "usage: money, all: 1".to_owned(),
                "hits.usage: unknown usage `money`",
            ),
            ("usage: cost, all: 1".to_owned(), "hits.prices: missing"),
            (config_with_prices(""), "hits.prices: must not be empty"),
            (
                "usage: tokens, all: 1, prices: {}".to_owned(),
                "hits.prices: requires `usage: cost`",
            ),
            (
                "usage: tokens, all: 1, statuses: 2xx".to_owned(),
                "hits.statuses: cannot be combined",
            ),
            (
                "usage: tokens, all: 1, response_header: a".to_owned(),
                "hits.response_header: cannot be combined",
            ),
            (
                config_with_prices("a: {input: 1}"),
                "hits.prices.a.output: missing",
            ),
            (
                config_with_prices("'a-*-b': {input: 1, output: 1}"),
                "invalid model prefix",
            ),
            (
                config_with_prices("a: {input: 2$, output: 1}"),
                "hits.prices.a.input: invalid price",
            ),
            (
                config_with_prices("a: {input: 1.5e-7, output: 1}"),
                "hits.prices.a.input: invalid price",
            ),
            (
                config_with_prices("a: {input: NaN, output: 1}"),
                "hits.prices.a.input: invalid price",
            ),
        ] {
            let errors = read(&hits, "").unwrap_err();
            assert!(errors.contains(expected), "{hits}: {errors}");
        }
    }
}
