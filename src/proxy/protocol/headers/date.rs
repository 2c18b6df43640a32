//! The `Date` header of responses (RFC 9110 §6.6.1). Does no I/O: the time is an argument.

use std::cell::RefCell;

use http::HeaderValue;
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimePrinter;
use weir_core::UnixMillis;

/// Caches the `Date` value, so that it is formatted once per second. A clock that is set back takes effect immediately.
pub(crate) struct DateCache(RefCell<(u64, HeaderValue)>);

impl Default for DateCache {
    fn default() -> Self {
        Self(RefCell::new((0, format_date(0))))
    }
}

impl DateCache {
    /// Returns the `Date` value for `now`.
    pub(crate) fn value_at(&self, now: UnixMillis) -> HeaderValue {
        let second = now.0 / 1000;
        let mut last = self.0.borrow_mut();
        if last.0 != second {
            *last = (second, format_date(second));
        }
        last.1.clone()
    }
}

fn format_date(second: u64) -> HeaderValue {
    let timestamp = i64::try_from(second).ok();
    let timestamp = timestamp.and_then(|second| Timestamp::from_second(second).ok());
    let text = DateTimePrinter::new().timestamp_to_rfc9110_string(&timestamp.unwrap_or(Timestamp::MAX));
    let value = text.ok().and_then(|text| HeaderValue::try_from(text).ok());
    value.unwrap_or(HeaderValue::from_static("Thu, 01 Jan 1970 00:00:00 GMT"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_date_is_that_of_the_clock_also_after_it_was_put_back() {
        let dates = DateCache::default();
        for (now, expected) in [
            (784_111_777_999, "Sun, 06 Nov 1994 08:49:37 GMT"),
            (784_111_778_000, "Sun, 06 Nov 1994 08:49:38 GMT"),
            (784_108_178_000, "Sun, 06 Nov 1994 07:49:38 GMT"),
            (0, "Thu, 01 Jan 1970 00:00:00 GMT"),
        ] {
            assert_eq!(dates.value_at(UnixMillis(now)), expected);
        }
    }
}
