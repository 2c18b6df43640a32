//! The cost of a request, which is known on arrival or only with the response. Does no I/O.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use http::{HeaderMap, HeaderName, Method, StatusCode};

use super::error::RuleError;
use super::limit::Hits;

/// The sources of a request's cost, besides the rule's fixed number of hits.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestCostSources {
    /// The cost of requests with these methods, which replaces the rule's cost.
    pub by_method: Vec<(Method, Hits)>,
    /// A request header that specifies the cost. It can only raise the cost, because clients can set it.
    pub request_header: Option<HeaderName>,
    /// A response header that reports the cost of the request.
    pub response_header: Option<HeaderName>,
    /// Whether `response_header` is removed from the response to the client.
    pub hides_response_header: bool,
    /// The response statuses for which a request counts; all statuses if empty.
    pub statuses: Vec<StatusRange>,
}

/// Response statuses: one (`401`), a class (`4xx`) or a range (`400-404`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatusRange(RangeInclusive<u16>);

impl RequestCostSources {
    /// Whether the cost is known only with the response.
    #[must_use]
    pub fn is_known_later(&self) -> bool {
        self.response_header.is_some() || !self.statuses.is_empty()
    }

    /// Returns whether responses with some statuses are free.
    #[doc(hidden)]
    #[must_use]
    pub fn has_status_filter(&self) -> bool {
        !self.statuses.is_empty() && !self.statuses.contains(&StatusRange::ALL)
    }

    /// Returns the cost in `response_header`, if `headers` have it and it is a whole number.
    #[doc(hidden)]
    #[must_use]
    pub fn response_header_cost(&self, headers: &HeaderMap) -> Option<u64> {
        parse_header_number(headers, self.response_header.as_ref()?)
    }

    /// Returns the response header to remove from the response to the client, if any.
    #[must_use]
    pub fn hidden(&self) -> Option<&HeaderName> {
        let header = self.response_header.as_ref();
        header.filter(|_| self.hides_response_header)
    }

    /// Returns the cost of a request on arrival, capped at `max`. The cost is `rule`, unless the method or the request header
    /// changes it.
    ///
    /// If the header has several values, the largest applies, because the upstream could read any of them. A value that is not
    /// a number costs `max`.
    #[must_use]
    pub fn by_request(&self, rule: Hits, max: Hits, method: &Method, headers: &HeaderMap) -> Hits {
        let by_method = self.by_method.iter().find(|(known, _)| known == method);
        let min = by_method.map_or(rule, |(_, hits)| *hits);
        let lines = self.request_header.iter().flat_map(|name| headers.get_all(name));
        let parts = lines.flat_map(|line| line.as_bytes().split(|&byte| byte == b','));
        let declared = parts.map(|part| parse_integer(part).unwrap_or(u64::MAX)).max();
        // A value that is too large saturates.
        let declared =
            declared.map(|declared| u32::try_from(declared).unwrap_or(u32::MAX).clamp(1, Hits::MAX));
        let declared = declared.and_then(Hits::try_new).unwrap_or(min);
        declared.max(min).min(max)
    }

    /// Like [`RequestCostSources::by_request`] without a limit. Returns `None` if the header is not a number.
    #[doc(hidden)]
    #[must_use]
    pub fn uncapped_cost(&self, rule: Hits, method: &Method, headers: &HeaderMap) -> Option<Hits> {
        let lines = self.request_header.iter().flat_map(|name| headers.get_all(name));
        let mut parts = lines.flat_map(|line| line.as_bytes().split(|&byte| byte == b','));
        let max = Hits::try_new(Hits::MAX).filter(|_| parts.all(|part| parse_integer(part).is_some()))?;
        Some(self.by_request(rule, max, method, headers))
    }

    /// Returns the actual cost of a request, based on the response's `status` and `headers`. `hits` is the cost that was
    /// charged on admission.
    #[must_use]
    pub fn by_response(&self, hits: Hits, status: StatusCode, headers: &HeaderMap) -> u64 {
        let has_status = |range: &StatusRange| range.0.contains(&status.as_u16());
        if !self.statuses.is_empty() && !self.statuses.iter().any(has_status) {
            return 0;
        }
        self.response_header_cost(headers).unwrap_or(hits.get().into())
    }
}

/// Returns the integer in the last header called `name`, or `None` if it is not a number. A value beyond 64 bits saturates.
fn parse_header_number(headers: &HeaderMap, name: &HeaderName) -> Option<u64> {
    parse_integer(headers.get_all(name).iter().next_back()?.as_bytes())
}

fn parse_integer(text: &[u8]) -> Option<u64> {
    let text = text.trim_ascii();
    let is_number = !text.is_empty() && text.iter().all(u8::is_ascii_digit);
    is_number.then(|| {
        let digits = text.iter().map(|byte| u64::from(byte - b'0'));
        digits.fold(0u64, |number, digit| {
            number.saturating_mul(10).saturating_add(digit)
        })
    })
}

impl StatusRange {
    /// The range of all statuses. Rules with `hits.usage` use it, so that the actual cost replaces the provisional charge for
    /// every response.
    #[doc(hidden)]
    pub const ALL: Self = Self(100..=999);
}

impl FromStr for StatusRange {
    type Err = RuleError;

    fn from_str(text: &str) -> Result<Self, RuleError> {
        let status = |text: &str| {
            let is_status = text.len() == 3 && text.bytes().all(|byte| byte.is_ascii_digit());
            let status = is_status.then(|| text.parse().ok()).flatten();
            status.filter(|status| (200..600).contains(status))
        };
        let range = match (text.strip_suffix("xx"), text.split_once('-')) {
            (Some(class), _) => status(&format!("{class}00")).map(|first| first..=first + 99),
            (None, Some((first, last))) => status(first).zip(status(last)).map(|(first, last)| first..=last),
            (None, None) => status(text).map(|status| status..=status),
        };
        range.filter(|range| !range.is_empty()).map(Self).ok_or_else(|| {
            RuleError(format!(
                "invalid status `{text}`: expected a code, class or range from 200 to 599, such as `401`, \
                 `4xx` or `400-404`"
            ))
        })
    }
}

impl fmt::Display for StatusRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (first, last) = (self.0.start(), self.0.end());
        if first == last {
            write!(f, "{first}")
        } else if first % 100 == 0 && *last == first + 99 {
            write!(f, "{}xx", first / 100)
        } else {
            write!(f, "{first}-{last}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn make_hits(hits: u32) -> Hits {
        Hits::try_new(hits).unwrap()
    }

    fn parse_headers(lines: &[&str]) -> HeaderMap {
        let name = HeaderName::from_static("x-cost");
        lines
            .iter()
            .map(|line| (name.clone(), line.parse().unwrap()))
            .collect()
    }

    #[test]
    fn a_request_costs_what_its_method_and_header_say_within_bounds() {
        let hits_of = RequestCostSources {
            by_method: vec![(Method::POST, make_hits(5))],
            request_header: Some(HeaderName::from_static("x-cost")),
            ..RequestCostSources::default()
        };
        let of = |method, lines: &[&str]| {
            hits_of
                .by_request(make_hits(2), make_hits(50), &method, &parse_headers(lines))
                .get()
        };
        assert_eq!([of(Method::GET, &[]), of(Method::POST, &[])], [2, 5]);
        // A client cannot lower the cost by sending a small number, a number that only the upstream can parse, or several
        // values.
        let declared = ["1", "0", "7", " 7 ", "50", "51", "99999999999999999999999"];
        let costs = declared.map(|declared| of(Method::POST, &[declared]));
        assert_eq!(costs, [5, 5, 7, 7, 50, 50, 50]);
        for odd in ["+7", "7.0", "7e0", "-3", "x", "", "7,"] {
            assert_eq!(of(Method::POST, &[odd]), 50, "{odd}");
        }
        assert_eq!(
            [of(Method::GET, &["9", "3"]), of(Method::GET, &["3, 9,4"])],
            [9, 9]
        );
    }

    #[test]
    fn a_response_costs_what_it_says_if_its_status_counts() {
        let hits_of = RequestCostSources {
            response_header: Some(HeaderName::from_static("x-cost")),
            statuses: vec!["401".parse().unwrap(), "5xx".parse().unwrap()],
            ..RequestCostSources::default()
        };
        let of = |status: u16, lines: &[&str]| {
            hits_of.by_response(
                make_hits(3),
                StatusCode::from_u16(status).unwrap(),
                &parse_headers(lines),
            )
        };
        let statuses = [200, 400, 401, 402, 499, 500, 599, 600].map(|status| of(status, &[]));
        assert_eq!(statuses, [0, 0, 3, 0, 0, 3, 3, 0]);
        assert_eq!(
            [of(401, &["70000"]), of(401, &["0"]), of(200, &["70000"])],
            [70_000, 0, 0]
        );
        let any = RequestCostSources {
            statuses: vec![],
            ..hits_of.clone()
        };
        assert_eq!(
            any.by_response(make_hits(3), StatusCode::OK, &HeaderMap::new()),
            3
        );
    }

    #[test]
    fn statuses_read_back_from_their_text_and_nonsense_is_refused() {
        for text in ["401", "4xx", "400-404", "599"] {
            assert_eq!(text.parse::<StatusRange>().unwrap().to_string(), text);
        }
        for text in [
            "", "xx", "1xx", "199", "600", "6xx", "404-400", "4x", "+40", "40", "400-", "4xx-5xx",
        ] {
            text.parse::<StatusRange>().expect_err(text);
        }
    }
}
