//! The locations in a request that can carry a JWT.

use std::borrow::Cow;
use std::fmt;

use http::header::{AUTHORIZATION, COOKIE};
use http::{HeaderMap, HeaderName, HeaderValue};
use weir_rules::FormEncoded;

use crate::credential_source::{single_header, strip_scheme};

/// A location in a request that can carry a JWT.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum TokenLocation {
    /// In this header, as `Bearer TOKEN`. Only `Authorization` requires the scheme.
    Header(HeaderName),
    /// In this cookie.
    Cookie(String),
    /// In the query parameter with this decoded name.
    Query(String),
}

impl TokenLocation {
    /// Returns the token at this location in `headers` or `query`. A duplicated header yields `None`.
    pub(crate) fn extract_token<'r>(&self, headers: &'r HeaderMap, query: &'r str) -> Option<Cow<'r, str>> {
        let token = match self {
            Self::Header(name) => {
                let value = single_header(headers, name).ok().flatten()?;
                let is_bare = *name != AUTHORIZATION && value.contains(&b'.') && !value.contains(&b' ');
                let token = strip_scheme(value, b"bearer").or(is_bare.then_some(value))?;
                Cow::Borrowed(std::str::from_utf8(token).ok()?)
            }
            Self::Cookie(name) => {
                let value = cookies(headers).find_map(|cookie| cookie_value(cookie, name))?;
                cookie_token(std::str::from_utf8(value).ok()?)
            }
            Self::Query(name) => FormEncoded::parameter(query, name)?.to_string().into(),
        };
        Some(token).filter(|token| !token.is_empty())
    }

    /// Removes the token from the headers that are sent upstream. Does nothing for a query parameter.
    pub(crate) fn strip_token(&self, headers: &mut HeaderMap) {
        match self {
            Self::Header(name) => drop(headers.remove(name)),
            Self::Cookie(name) => {
                let others: Vec<_> = cookies(headers)
                    .filter(|cookie| cookie_value(cookie, name).is_none())
                    .collect();
                let others = others.join(&b"; "[..]);
                headers.remove(COOKIE);
                if let Ok(value) = HeaderValue::from_bytes(&others)
                    && !others.is_empty()
                {
                    headers.insert(COOKIE, value);
                }
            }
            Self::Query(_) => {}
        }
    }
}

/// All `name=value` pairs (RFC 6265 §4.2.1; HTTP/2 may send a line for each). They stay bytes, because browsers send
/// other cookies in any encoding.
fn cookies(headers: &HeaderMap) -> impl Iterator<Item = &[u8]> {
    let lines = headers.get_all(COOKIE).iter();
    let pairs = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    pairs.map(<[u8]>::trim_ascii).filter(|pair| !pair.is_empty())
}

fn cookie_value<'c>(cookie: &'c [u8], name: &str) -> Option<&'c [u8]> {
    cookie.strip_prefix(name.as_bytes())?.strip_prefix(b"=")
}

/// Removes the percent-encoding, quotes and `Bearer` prefix that web frameworks add to cookie values.
fn cookie_token(value: &str) -> Cow<'_, str> {
    fn unwrap_token(value: &str) -> &str {
        let unquoted = value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        let value = unquoted.unwrap_or(value);
        match value.split_once(' ') {
            Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => token,
            _ => value,
        }
    }
    if !value.contains(['%', '+']) || value.contains('&') {
        return unwrap_token(value).into();
    }
    let decoded = FormEncoded::parameter(&format!("t={value}"), "t").map(|text| text.to_string());
    unwrap_token(&decoded.unwrap_or_default()).to_owned().into()
}

impl fmt::Display for TokenLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Header(name) if *name == AUTHORIZATION => f.write_str("jwt"),
            Self::Header(name) => write!(f, "jwt:header:{name}"),
            Self::Cookie(name) => write!(f, "jwt:cookie:{name}"),
            Self::Query(name) => write!(f, "jwt:query:{name}"),
        }
    }
}

impl TokenLocation {
    /// Parses the part of a credential source that follows `jwt`.
    pub(crate) fn parse(rest: &str) -> Option<Self> {
        if rest.is_empty() {
            return Some(Self::Header(AUTHORIZATION));
        }
        let (kind, name) = rest.strip_prefix(':')?.split_once(':')?;
        let name = Some(name).filter(|name| !name.is_empty())?;
        match kind {
            "header" => name.parse().ok().map(Self::Header),
            // Cookie names have the same syntax as header names (RFC 6265 §4.1.1).
            "cookie" if name.parse::<HeaderName>().is_ok() => Some(Self::Cookie(name.to_owned())),
            "query" => Some(Self::Query(name.to_owned())),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header_map(fields: &[(&'static str, &'static str)]) -> HeaderMap {
        let field = |(name, value): &(&'static str, &'static str)| {
            (HeaderName::from_static(name), HeaderValue::from_static(value))
        };
        fields.iter().map(field).collect()
    }

    #[test]
    fn tokens_are_found_as_proxies_and_frameworks_encode_them() {
        for (place, name, value, expected) in [
            (":header:x-assertion", "x-assertion", "a.b.c", Some("a.b.c")),
            (":header:x-assertion", "x-assertion", "Basic a.b.c", None),
            (":header:x-assertion", "x-assertion", "an-api-key", None),
            ("", "authorization", "a.b.c", None),
            (":cookie:s", "cookie", "s=\"a.b.c\"", Some("a.b.c")),
            (":cookie:s", "cookie", "s=\"Bearer a.b.c\"", Some("a.b.c")),
            (":cookie:s", "cookie", "s=Bearer%20a.b.c%3D", Some("a.b.c=")),
            (":cookie:s", "cookie", "s=bearer+a.b.c", Some("a.b.c")),
            (":cookie:s", "cookie", "s=%22a.b.c%22", Some("a.b.c")),
            (":cookie:s", "cookie", "city=Köln; ss=x; s=a.b.c", Some("a.b.c")),
        ] {
            let value = HeaderValue::from_bytes(value.as_bytes()).unwrap();
            let headers = HeaderMap::from_iter([(HeaderName::from_static(name), value)]);
            let token = TokenLocation::parse(place).unwrap().extract_token(&headers, "");
            assert_eq!(token.as_deref(), expected, "{headers:?}");
        }
    }

    #[test]
    fn hiding_a_cookie_keeps_others_that_are_not_ascii() {
        let value = HeaderValue::from_bytes("city=Köln; s=t; flag".as_bytes()).unwrap();
        let mut headers = HeaderMap::from_iter([(COOKIE, value)]);
        TokenLocation::Cookie("s".to_owned()).strip_token(&mut headers);
        assert_eq!(headers[COOKIE].as_bytes(), "city=Köln; flag".as_bytes());
    }

    #[test]
    fn a_token_is_found_in_each_place_and_hidden_there() {
        for (place, fields, query, left) in [
            ("jwt", &[("authorization", "bearer  t")][..], "", ""),
            ("jwt:header:x-token", &[("x-token", "Bearer t")], "", ""),
            ("jwt:cookie:s", &[("cookie", "a=1; s=t;b=2")], "", "a=1; b=2"),
            ("jwt:cookie:s", &[("cookie", "s=t")], "", ""),
            ("jwt:query:jwt", &[], "a=1&jw%74=%74", ""),
        ] {
            let rest = place.strip_prefix("jwt").unwrap();
            let found = TokenLocation::parse(rest).unwrap();
            assert_eq!(found.to_string(), place);
            let mut headers = header_map(fields);
            assert_eq!(
                found.extract_token(&headers, query).as_deref(),
                Some("t"),
                "{place}"
            );
            found.strip_token(&mut headers);
            let cookies = headers.get(COOKIE).map_or("", |value| value.to_str().unwrap());
            assert_eq!(
                (cookies, headers.len()),
                (left, usize::from(!left.is_empty())),
                "{place}"
            );
        }
        for text in [":", ":header:", ":header:a b", ":cookie:a=b", ":body:a", "s"] {
            assert_eq!(TokenLocation::parse(text), None, "{text}");
        }
    }
}
