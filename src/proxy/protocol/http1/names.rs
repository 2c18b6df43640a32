//! Parses header names. Does no I/O.

use http::HeaderName;

macro_rules! known_names {
    ($($name:literal)*) => {
        /// Returns a static `HeaderName` if `name` is a header that browsers or load balancers add to most requests. This
        /// avoids an allocation: the `http` crate has static names only for long-established headers.
        fn known(name: &[u8]) -> Option<HeaderName> {
            $(if name.len() == $name.len() && name.eq_ignore_ascii_case($name.as_bytes()) {
                return Some(const { HeaderName::from_static($name) });
            })*
            None
        }

        #[cfg(test)]
        const KNOWN: &[&str] = &[$($name),*];
    };
}

known_names! {
    "priority" "sec-ch-ua" "sec-ch-ua-mobile" "sec-ch-ua-platform" "sec-fetch-dest" "sec-fetch-mode" "sec-fetch-site"
    "sec-fetch-user" "traceparent" "x-api-key" "x-forwarded-for" "x-forwarded-host" "x-forwarded-port" "x-forwarded-proto"
    "x-real-ip" "x-request-id"
}

/// Parses a header name. Returns `None` if `name` is not an HTTP token or is too long.
pub(super) fn parse_header_name(name: &[u8]) -> Option<HeaderName> {
    let first = name.first();
    let may_be_known = first.is_some_and(|first| matches!(first | 0x20, b'p' | b's' | b't' | b'x'));
    let known = may_be_known.then(|| known(name)).flatten();
    known.or_else(|| HeaderName::from_bytes(name).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_names_and_their_neighbors_parse_as_in_the_http_crate() {
        for name in KNOWN {
            for (at, byte) in (0..name.len()).flat_map(|at| (0..=u8::MAX).map(move |byte| (at, byte))) {
                let mut name = name.as_bytes().to_vec();
                name[at] = byte;
                assert_eq!(parse_header_name(&name), HeaderName::from_bytes(&name).ok());
            }
        }
    }
}
