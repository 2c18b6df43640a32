//! The values of a header that routes, `matches` and selectors compare. They do not depend on the HTTP version.

use http::header::{COOKIE, HOST};
use http::{HeaderMap, HeaderName};

use super::host::normalize_host_selector;

/// Returns the values of all lines of the header `name`. The host is read through [`RequestHost`](super::RequestHost) instead.
#[inline]
pub fn header_values<'h>(headers: &'h HeaderMap, name: &'h HeaderName) -> impl Iterator<Item = &'h [u8]> {
    let lines = headers.get_all(name).iter();
    lines.flat_map(move |line| values_of_line(name, line.as_bytes()))
}

/// Returns `line`, and each cookie in a `Cookie` line, because HTTP/2 may send one line per cookie (RFC 9113 §8.2.3).
#[inline]
pub fn values_of_line<'h>(name: &HeaderName, line: &'h [u8]) -> impl Iterator<Item = &'h [u8]> + use<'h> {
    let cookies = (name == COOKIE).then(|| line.split(|byte| *byte == b';').map(<[u8]>::trim_ascii));
    std::iter::once(line).chain(cookies.into_iter().flatten())
}

/// Returns the `value` of a selector for the header `name` in the form that requests are compared with.
#[must_use]
pub fn normalize_selector_value(name: &HeaderName, value: &str) -> String {
    match name == HOST {
        true => normalize_host_selector(value),
        false => value.to_owned(),
    }
}
