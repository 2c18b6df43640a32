//! Reads query parameters in place, decoding them byte by byte without a copy.
//!
//! The encoding is `application/x-www-form-urlencoded` from the URL Standard: `+` is a space, and `%61` is `a`. A client
//! therefore cannot change its identity by encoding a parameter differently.
//!
//! The tests compare the results with the `form_urlencoded` crate. That crate is unsuitable here: it replaces invalid UTF-8,
//! which would merge the clients `%FE` and `%FF`, and it allocates for each value with an escape.

use std::fmt;
use std::iter::from_fn;

/// A form-encoded name or value from a query string, decoded on demand.
#[derive(Clone, Copy, Debug)]
pub struct FormEncoded<'a>(&'a [u8]);

impl<'a> FormEncoded<'a> {
    /// Wraps one encoded name or value.
    #[doc(hidden)]
    #[must_use]
    pub fn new(encoded: &'a [u8]) -> Self {
        Self(encoded)
    }

    /// Returns the values of all parameters called `name` in `query`. A parameter without a value yields an empty one.
    pub fn parameters(query: &'a str, name: &'a str) -> impl Iterator<Item = Self> {
        let named = parse_parameters(query).filter(|(found, _)| found.bytes().eq(name.bytes()));
        named.map(|(_, value)| value)
    }

    /// Returns the value of the first parameter called `name` in `query`.
    #[must_use]
    pub fn parameter(query: &'a str, name: &'a str) -> Option<Self> {
        Self::parameters(query, name).next()
    }

    /// Returns the decoded bytes. An invalid escape is left unchanged.
    pub fn bytes(self) -> impl Iterator<Item = u8> + 'a {
        let mut rest = self.0;
        from_fn(move || {
            let (first, tail) = rest.split_first()?;
            rest = tail;
            Some(match (first, tail) {
                (b'+', _) => b' ',
                (b'%', [high, low, after @ ..]) => match (hex_digit_value(*high), hex_digit_value(*low)) {
                    (Some(high), Some(low)) => {
                        rest = after;
                        high << 4 | low
                    }
                    _ => b'%',
                },
                _ => *first,
            })
        })
    }
}

/// Compares the decoded bytes.
impl PartialEq for FormEncoded<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.bytes().eq(other.bytes())
    }
}

impl Eq for FormEncoded<'_> {}

impl fmt::Display for FormEncoded<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bytes: Vec<u8> = self.bytes().collect();
        f.write_str(&String::from_utf8_lossy(&bytes))
    }
}

/// Returns `query` without the parameters called `name`. The others are unchanged.
#[must_use]
pub fn without_parameter(query: &str, name: &str) -> String {
    let pairs = query.split('&');
    let others = pairs.filter(|pair| !split_name_value(pair).0.bytes().eq(name.bytes()));
    others.collect::<Vec<_>>().join("&")
}

fn parse_parameters(query: &str) -> impl Iterator<Item = (FormEncoded<'_>, FormEncoded<'_>)> {
    let pairs = query.split('&').filter(|pair| !pair.is_empty());
    pairs.map(split_name_value)
}

fn split_name_value(pair: &str) -> (FormEncoded<'_>, FormEncoded<'_>) {
    let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
    (FormEncoded(name.as_bytes()), FormEncoded(value.as_bytes()))
}

fn hex_digit_value(digit: u8) -> Option<u8> {
    char::from(digit).to_digit(16)?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_first_parameter_of_a_name_counts_however_it_is_written() {
        let value = |query, name| FormEncoded::parameter(query, name).map(|text| text.to_string());
        assert_eq!(
            value("a=1&us%65r=b%6Fb+x&user=eve", "user").as_deref(),
            Some("bob x")
        );
        assert_eq!(value("user", "user").as_deref(), Some(""));
        assert_eq!(value("&&=x&users=1", "user"), None);
        assert_eq!(value("user=100%&x", "user").as_deref(), Some("100%"));
        assert_eq!(without_parameter("a=1&k%65y=2&b&key=3", "key"), "a=1&b");
        assert_eq!(without_parameter("key=3", "key"), "");
    }

    proptest! {
        #[test]
        fn reads_every_query_as_the_url_standard_does(query in "[a-c=&%+0-9é]{0,24}", name in "[a-c ]{0,2}") {
            let expected = form_urlencoded::parse(query.as_bytes()).find(|(found, _)| *found == name);
            let found = FormEncoded::parameter(&query, &name);
            prop_assert_eq!(found.map(|text| text.to_string()), expected.map(|(_, value)| value.into_owned()));
        }
    }
}
