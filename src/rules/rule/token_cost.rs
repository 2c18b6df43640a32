//! Converts the token usage of an LLM response into hits. Pure.

use std::collections::BTreeMap;

use serde::Serialize;

/// The tokens of one request. No token is in two fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Tokens {
    /// Input that was neither read from nor written to the prompt cache.
    pub input: u64,
    /// Input that was read from the prompt cache.
    pub cache_read: u64,
    /// Input that was written to the prompt cache.
    pub cache_write: u64,
    /// Output, including reasoning.
    pub output: u64,
}

/// The meaning of `hits.usage`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TokenCost {
    /// One hit for each token, except for cache reads.
    Count,
    /// One hit for each millionth of the currency. The keys are prefixes of model names.
    Priced(BTreeMap<String, Price>),
}

/// The prices of one model for a million tokens, in millionths of the currency.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "the fields of `Tokens`")]
pub struct Price {
    pub input: u64,
    pub cache_read: u64,
    pub cache_write: u64,
    pub output: u64,
}

impl TokenCost {
    /// The length of a model name that is compared and logged. Real names have up to about 70 bytes.
    pub const MODEL_BYTES_MAX: usize = 96;

    /// Returns the hits for the `tokens` of `model`. A model without a price pays the highest price of each kind.
    #[must_use]
    pub fn hits(&self, tokens: Tokens, model: &str) -> u64 {
        let Self::Priced(prices) = self else {
            return (tokens.input.saturating_add(tokens.cache_write)).saturating_add(tokens.output);
        };
        let mut prefixes = (1..=model.len()).rev().filter_map(|end| model.get(..end));
        let known = prefixes.find_map(|prefix| prices.get(prefix).copied());
        let price = known.unwrap_or_else(|| prices.values().fold(Price::default(), Price::highest));
        price.of(tokens)
    }
}

impl Price {
    /// A price of one unit of the currency.
    pub const UNIT: u64 = 1_000_000;

    fn highest(self, other: &Self) -> Self {
        Self {
            input: self.input.max(other.input),
            cache_read: self.cache_read.max(other.cache_read),
            cache_write: self.cache_write.max(other.cache_write),
            output: self.output.max(other.output),
        }
    }

    /// Rounds up once, so that no request with a price is free.
    fn of(self, tokens: Tokens) -> u64 {
        let parts = [
            (tokens.input, self.input),
            (tokens.cache_read, self.cache_read),
            (tokens.cache_write, self.cache_write),
            (tokens.output, self.output),
        ];
        let parts = parts.map(|(tokens, price)| u128::from(tokens) * u128::from(price));
        let total = parts.into_iter().fold(0, u128::saturating_add);
        u64::try_from(total.div_ceil(Self::UNIT.into())).unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tokens([input, cache_read, cache_write, output]: [u64; 4]) -> Tokens {
        Tokens {
            input,
            cache_read,
            cache_write,
            output,
        }
    }

    /// Prices are in thousandths of the currency.
    fn priced(models: &[(&str, [u64; 4])]) -> TokenCost {
        let price = |[input, cache_read, cache_write, output]: [u64; 4]| Price {
            input,
            cache_read,
            cache_write,
            output,
        };
        let entry =
            |(name, prices): &(&str, [u64; 4])| (name.to_string(), price(prices.map(|one| one * 1000)));
        TokenCost::Priced(models.iter().map(entry).collect())
    }

    #[test]
    fn a_count_of_tokens_excludes_cache_reads() {
        assert_eq!(TokenCost::Count.hits(tokens([1, 20, 300, 4000]), ""), 4301);
    }

    #[test]
    fn the_longest_prefix_selects_the_price_and_other_models_pay_the_highest_of_each_kind() {
        let cost = priced(&[("a", [2000, 200, 2500, 10_000]), ("a-é", [500, 500, 500, 20_000])]);
        let hits =
            ["a", "a-", "a-è", "a-é-1", "b", ""].map(|model| cost.hits(tokens([1000, 100, 10, 1]), model));
        assert_eq!(hits, [2055, 2055, 2055, 575, 2095, 2095]);
    }

    #[test]
    fn a_cost_is_rounded_up_once_and_does_not_overflow() {
        let cost = priced(&[("a", [250; 4]), ("b", [1_000_000_000; 4])]);
        let hits = [[0; 4], [1, 0, 0, 0], [1; 4], [2, 1, 1, 1]].map(|used| cost.hits(tokens(used), "a"));
        assert_eq!(hits, [0, 1, 1, 2]);
        assert_eq!(cost.hits(tokens([u64::MAX; 4]), "b"), u64::MAX);
    }
}
