//! Hashes the request attribute by which consistent hashing selects an endpoint. Does no I/O.

use std::net::IpAddr;

use http::{HeaderMap, Uri, header};
use weir_config::HashBy;
use weir_config::request::path::{EscapedSlashes, normalize};
use weir_core::FormEncoded;

use super::ring_hash::hash_bytes;

/// The request attributes that consistent hashing can use.
pub(crate) struct HashInput<'r> {
    pub(crate) headers: &'r HeaderMap,
    pub(crate) uri: &'r Uri,
    pub(crate) client_ip: IpAddr,
    /// The consumer's name, if the request was authenticated.
    pub(crate) consumer: Option<&'r str>,
}

impl HashInput<'_> {
    /// Returns the hash of the attribute `by`, or `None` if the request lacks it.
    pub(crate) fn hash(&self, by: &HashBy) -> Option<u64> {
        match by {
            HashBy::Ip => Some(match self.client_ip {
                IpAddr::V4(ip) => hash_bytes(&ip.octets()),
                IpAddr::V6(ip) => hash_bytes(&ip.octets()),
            }),
            HashBy::Header(name) => self.headers.get(name).map(|value| hash_bytes(value.as_bytes())),
            HashBy::Cookie(name) => cookie(self.headers, name.as_bytes()).map(hash_bytes),
            HashBy::Path => {
                let path = normalize(self.uri.path(), EscapedSlashes::Pass).ok()?;
                Some(hash_bytes(path.as_bytes()))
            }
            HashBy::Query(name) => {
                let values =
                    FormEncoded::parameters(self.uri.query()?, name).map(|value| value.bytes().collect());
                let mut values: Vec<Vec<u8>> = values.collect();
                // The order of the values must not affect the hash.
                values.sort_unstable();
                (!values.is_empty()).then(|| hash_bytes(&values.join(&b',')))
            }
            HashBy::Consumer => self.consumer.map(|name| hash_bytes(name.as_bytes())),
            HashBy::FirstOf(keys) => keys.iter().find_map(|key| self.hash(key)),
        }
    }
}

/// Returns the value of the cookie `name` (RFC 6265 §5.4). HTTP/2 may send each cookie in a separate header field.
pub(crate) fn cookie<'h>(headers: &'h HeaderMap, name: &[u8]) -> Option<&'h [u8]> {
    let fields = headers.get_all(header::COOKIE).iter();
    let mut pairs = fields.flat_map(|field| field.as_bytes().split(|&b| b == b';'));
    pairs.find_map(|pair| {
        let pair = pair.trim_ascii();
        let (key, value) = pair.split_at(pair.iter().position(|&b| b == b'=')?);
        (key == name).then(|| value.get(1..)).flatten()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cookie_is_found_by_its_whole_name_in_any_field() {
        let mut headers = HeaderMap::new();
        headers.append(header::COOKIE, "xid=1; id=a=b".parse().unwrap());
        headers.append(header::COOKIE, "other=; id=c".parse().unwrap());
        assert_eq!(cookie(&headers, b"id"), Some(&b"a=b"[..]));
        assert_eq!(cookie(&headers, b"other"), Some(&b""[..]));
        assert_eq!(cookie(&headers, b"i"), None);
    }
}
