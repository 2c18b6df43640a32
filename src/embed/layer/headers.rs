//! Adds the rate limit headers to a response.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use http::{HeaderMap, HeaderName, HeaderValue};
use weir_core::HeaderSettings;
use weir_core::decide::headers::{self, HeaderSink};
use weir_core::decide::{Decision, HeaderNames};

use super::charges::LayerRule;
use crate::node::Node;

/// The header names of the rules, and the values that are the same in every response.
pub(super) struct HeaderWriter {
    names: Arc<HeaderNames>,
    settings: HeaderSettings,
    /// The configured limits of the layer's rules.
    limit_values: Vec<(u64, HeaderValue)>,
}

struct HeaderMapSink<'a> {
    limits: &'a [(u64, HeaderValue)],
    map: &'a mut HeaderMap,
}

impl HeaderWriter {
    pub(super) fn new(node: &Node, rules: &[LayerRule]) -> Self {
        let limits = rules.iter().flat_map(|rule| &rule.rule.base_tier.rule.windows);
        let limits = limits.filter_map(|limit| limit.cost_max());
        Self {
            names: node.limiter().header_names(),
            settings: node.config.limits.headers,
            limit_values: limits.map(|limit| (limit, interned_limit_value(limit))).collect(),
        }
    }

    pub(super) fn add_rate_limit_headers(&self, decision: &Decision, map: &mut HeaderMap) {
        let limits = &self.limit_values;
        let mut sink = HeaderMapSink { limits, map };
        headers::write_headers(decision, &self.names, self.settings, &mut sink);
    }
}

impl HeaderSink for HeaderMapSink<'_> {
    fn set(&mut self, name: &HeaderName, value: &HeaderValue) {
        self.map.set(name, value);
    }

    fn set_number(&mut self, name: &HeaderName, number: u64) {
        match self.limits.iter().find(|(limit, _)| *limit == number) {
            Some((_, value)) => self.map.set(name, value),
            None => self.map.set_number(name, number),
        }
    }
}

/// Returns `limit` as a static header value, which can be cloned without allocation or reference counting. The text of each
/// configured limit is leaked once per process.
fn interned_limit_value(limit: u64) -> HeaderValue {
    static INTERNED_LIMIT_TEXTS: Mutex<BTreeMap<u64, &str>> = Mutex::new(BTreeMap::new());
    let texts = INTERNED_LIMIT_TEXTS.lock();
    let mut texts = texts.unwrap_or_else(PoisonError::into_inner);
    HeaderValue::from_static(texts.entry(limit).or_insert_with(|| limit.to_string().leak()))
}
