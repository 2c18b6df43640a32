//! Gives a well-known method its usual case. Does no I/O.
//!
//! Methods are case-sensitive (RFC 9110 §9.1), but Django, Flask and others serve `post` as POST. Routes and limits must then see
//! POST too, and the upstream must get the method that they saw.

use http::Method;

/// The methods of RFC 9110, RFC 5789 and WebDAV (RFC 4918), and two that caches use. HEAD is absent: see [`is_misspelled_head`].
const KNOWN_METHODS: [&str; 17] = [
    "GET",
    "POST",
    "PUT",
    "DELETE",
    "CONNECT",
    "OPTIONS",
    "TRACE",
    "PATCH",
    "PROPFIND",
    "PROPPATCH",
    "MKCOL",
    "COPY",
    "MOVE",
    "LOCK",
    "UNLOCK",
    "PURGE",
    "QUERY",
];

#[inline]
pub(super) fn normalize_case(method: &mut Method) {
    if method.as_str().bytes().any(|byte| byte.is_ascii_lowercase())
        && let Some(known) = KNOWN_METHODS
            .iter()
            .find(|known| known.eq_ignore_ascii_case(method.as_str()))
    {
        *method = known.parse().expect("a known method is valid");
    }
}

/// Returns whether `method` is HEAD in another case. It must be rejected, because the client, the upstream and any proxy between
/// them could disagree on whether the response has a body.
pub(super) fn is_misspelled_head(method: &Method) -> bool {
    method != Method::HEAD && method.as_str().eq_ignore_ascii_case("HEAD")
}
