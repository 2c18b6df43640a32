//! `RateLimit` and `RateLimit-Policy`, the structured fields (RFC 9651) of draft-ietf-httpapi-ratelimit-headers-12.
//!
//! Each window is a separate policy, named by its rule and period. `"per-client-minute";q=5;w=60` states its quota, and
//! `"per-client-minute";a=4;w=48` the available hits and the seconds until more become available.

use std::fmt::Write as _;

use http::header::{HeaderName, HeaderValue};

use super::{HeaderNames, HeaderSink};
use crate::decide::decision::WindowState;

const RATELIMIT: HeaderName = HeaderName::from_static("ratelimit");
const RATELIMIT_POLICY: HeaderName = HeaderName::from_static("ratelimit-policy");

/// Sets `RateLimit` and `RateLimit-Policy` for `windows`.
pub(crate) fn write_structured_headers<'w>(
    windows: impl Iterator<Item = &'w WindowState>,
    names: &HeaderNames,
    headers: &mut impl HeaderSink,
) {
    let (mut available, mut policies) = (String::new(), String::new());
    for window in windows {
        let separator = if available.is_empty() { "" } else { ", " };
        let name = format!("{}-{}", names.rule_name(window.rule), window.label());
        let name = quote(&name);
        let length = window.period.nominal().as_millis().div_ceil(1000);
        let (limit, remaining, reset) = (window.limit, window.remaining, window.reset_seconds);
        // Writing to a string does not fail.
        let _ = write!(available, "{separator}{name};a={remaining};w={reset}");
        let _ = if window.is_concurrency() {
            write!(policies, "{separator}{name};q={limit};qu=\"concurrent-requests\"")
        } else {
            write!(policies, "{separator}{name};q={limit};w={length}")
        };
    }
    for (name, text) in [(RATELIMIT, available), (RATELIMIT_POLICY, policies)] {
        let value = HeaderValue::try_from(text).expect("names are written in visible ASCII");
        headers.set(&name, &value);
    }
}

/// Returns `text` as an RFC 9651 String (section 3.3.3), which can contain only visible ASCII and spaces.
pub(crate) fn quote(text: &str) -> String {
    let mut quoted = String::with_capacity(text.len() + 2);
    quoted.push('"');
    for char in text.chars() {
        match char {
            '"' | '\\' => quoted.extend(['\\', char]),
            ' '..='~' => quoted.push(char),
            _ => quoted.push('?'),
        }
    }
    quoted.push('"');
    quoted
}

#[cfg(test)]
mod tests {
    use http::HeaderMap;
    use weir_rules::{GossipSendThresholds, HeaderSettings, HeaderStyle, Rule, SyncMode};

    use crate::decide::headers;
    use crate::decide::limiter::Limiter;
    use crate::decide::tests::{NOW, charge_for_rule};

    /// Returns both headers after `requests` requests under a rule with this `name`.
    fn header_values_after_requests(name: &str, windows: &[&str], requests: usize) -> [String; 2] {
        let windows = windows.iter().map(|text| text.parse().unwrap());
        let rules = vec![Rule::new(name, windows)];
        let limiter = Limiter::new(rules, SyncMode::Gossip, GossipSendThresholds::default(), 64);
        let decisions = (0..requests).map(|_| limiter.check(&[charge_for_rule(0)], NOW));
        let decision = decisions.last().unwrap();
        let settings = HeaderSettings {
            style: HeaderStyle::Ietf,
            ..HeaderSettings::default()
        };
        let mut map = HeaderMap::new();
        headers::apply(&decision, &limiter.header_names(), settings, &mut map);
        assert!(!map.contains_key("ratelimit-limit") && map.contains_key("retry-after") == (requests > 5));
        ["ratelimit", "ratelimit-policy"].map(|name| map[name].to_str().unwrap().to_owned())
    }

    #[test]
    fn the_fields_have_the_form_of_the_drafts_examples() {
        // Appendix A.3.1 of draft 12: `"hour";q=1000;w=3600, "day";q=5000;w=86400` and `"day";a=100;w=36000`.
        let [available, policy] = header_values_after_requests("r", &["5/minute", "50/hour"], 3);
        assert_eq!(available, r#""r-minute";a=2;w=28, "r-hour";a=47;w=2788"#);
        assert_eq!(policy, r#""r-minute";q=5;w=60, "r-hour";q=50;w=3600"#);
    }

    /// Parses a field with another implementation of RFC 9651, and returns its names with their parameters.
    fn parse_field(field: &str) -> Vec<(String, Vec<(String, i64)>)> {
        let list: sfv::List = sfv::Parser::new(field)
            .parse()
            .expect("a list of structured items");
        let member = |entry: sfv::ListEntry| {
            let sfv::ListEntry::Item(item) = entry else {
                panic!("an inner list")
            };
            let sfv::BareItem::String(name) = item.bare_item else {
                panic!("no string")
            };
            let number = |value| match value {
                sfv::BareItem::Integer(number) => i64::from(number),
                other => panic!("{other:?} is no integer"),
            };
            let parameters = item.params.into_iter();
            let parameters = parameters.map(|(key, value)| (key.as_str().to_owned(), number(value)));
            (name.as_str().to_owned(), parameters.collect())
        };
        list.into_iter().map(member).collect()
    }

    #[test]
    fn another_reader_of_structured_fields_finds_the_same_in_them() {
        let [available, policy] = header_values_after_requests("a\"b\\c", &["5/minute", "50/hour"], 3);
        let parameter = |key: &str, value| (key.to_owned(), value);
        let expected = |name: &str, parameters: [(&str, i64); 2]| {
            let parameters = parameters.map(|(key, value)| parameter(key, value));
            (format!("a\"b\\c-{name}"), parameters.to_vec())
        };
        let windows = [
            ("minute", [("q", 5), ("w", 60)]),
            ("hour", [("q", 50), ("w", 3600)]),
        ];
        assert_eq!(
            parse_field(&policy),
            windows.map(|(name, parameters)| expected(name, parameters))
        );
        assert_eq!(parse_field(&available).len(), 2);
        // The draft's own examples are of the same form.
        assert_eq!(
            parse_field(r#""hour";q=1000;w=3600, "day";q=5000;w=86400"#).len(),
            2
        );
    }

    #[test]
    fn no_name_of_a_rule_ends_its_string() {
        let [_, policy] = header_values_after_requests("a\"b\\c\u{7f}ü", &["5/100ms"], 1);
        assert_eq!(policy, r#""a\"b\\c??-100ms";q=5;w=1"#);
    }
}
