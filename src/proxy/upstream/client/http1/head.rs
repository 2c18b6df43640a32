//! Serializes the head of a request, and parses the head of a response.

use bytes::BytesMut;
use http::header::{CONNECTION, Entry};
use http::{HeaderMap, HeaderName, HeaderValue, Request, Response, Version};
use hyper::ext::ReasonPhrase;

use crate::protocol::headers::writer::{ADDED_HEADERS_CAPACITY_BYTES, HeaderLines, is_inspected_header};
use crate::protocol::http1::buffer::spare::take_header_buffer;
use crate::protocol::http1::{
    BodyReader, HeadScanner, HeaderDestination, ParsedHead, Violation, has_no_content, write_field,
};
use crate::upstream::client::message::RESPONSE_HEAD_LIMITS;

/// The spare capacity for headers that Weir adds to a response, so that its map need not grow.
const EXTRA_HEADER_CAPACITY: usize = 12;
/// Bytes of a status line before the reason phrase: `HTTP/1.1 200 `.
const REASON_PHRASE_OFFSET: usize = 13;

/// Writes the head of `request`, except for the final empty line and any headers named `omitted`.
pub(super) fn write_request_head<B>(request: &Request<B>, omitted: &HeaderName, text: &mut Vec<u8>) {
    let (method, target) = (request.method().as_str(), request.uri());
    text.extend_from_slice(method.as_bytes());
    text.push(b' ');
    text.extend_from_slice(target.path().as_bytes());
    if let Some(query) = target.query() {
        text.push(b'?');
        text.extend_from_slice(query.as_bytes());
    }
    text.extend_from_slice(b" HTTP/1.1\r\n");
    for (name, value) in request.headers() {
        if name != omitted {
            write_field(name, value.as_bytes(), text);
        }
    }
}

/// Removes a response head from `unread`, and returns it with the reader for its body. Returns `None` if the head is
/// incomplete. `is_head` is true for the response to a HEAD request. Headers that Weir does not inspect are stored in `lines`,
/// if it is given.
///
/// # Errors
/// The head is invalid or too large.
pub(super) fn take_response_head(
    scanner: &mut HeadScanner,
    unread: &mut BytesMut,
    is_head: bool,
    lines: Option<&mut HeaderLines>,
) -> Result<Option<(Response<()>, BodyReader)>, Violation> {
    let Some(head) = scanner.take_head(unread, &RESPONSE_HEAD_LIMITS)? else {
        return Ok(None);
    };
    let mut response = Response::new(());
    if head.is_http10() {
        *response.version_mut() = Version::HTTP_10;
    }
    let status = head.status()?;
    *response.status_mut() = status;
    let reason = head.start_line().get(REASON_PHRASE_OFFSET..);
    keep_reason_phrase(&mut response, reason.unwrap_or_default());
    let is_bodiless = is_head || has_no_content(status);
    match lines.filter(|_| !status.is_informational()) {
        Some(lines) => split_parsed_and_raw_headers(&head, is_bodiless, response.headers_mut(), lines)?,
        None => {
            head.fill(response.headers_mut(), EXTRA_HEADER_CAPACITY)?;
            remove_keep_alive(response.headers_mut());
        }
    }
    let body = head.response_body(is_head, &RESPONSE_HEAD_LIMITS);
    scanner.free_field_spans();
    Ok(Some((response, body)))
}

/// Distributes the headers of `head` between `map` and the raw `lines`. For most responses the map stays empty.
fn split_parsed_and_raw_headers(
    head: &ParsedHead<'_>,
    is_bodiless: bool,
    map: &mut HeaderMap,
    lines: &mut HeaderLines,
) -> Result<(), Violation> {
    *lines = take_header_buffer(head.size_bytes() + ADDED_HEADERS_CAPACITY_BYTES);
    let is_split = head.partition_headers(map, lines, |name, value| match name {
        // Framing headers are discarded, because the connection to the client adds its own framing.
        b"content-length" | b"transfer-encoding" if !is_bodiless => Some(HeaderDestination::Discard),
        // Any other value may name a hop-by-hop header, which must then be removed.
        b"connection" if value.eq_ignore_ascii_case(b"keep-alive") => Some(HeaderDestination::Discard),
        b"connection" => None,
        _ if is_inspected_header(name) => Some(HeaderDestination::HeaderMap),
        _ => Some(HeaderDestination::SerializedLines),
    })?;
    if is_split {
        return Ok(());
    }
    lines.clear();
    map.clear();
    head.fill(map, 0)
}

/// Removes the usual `Connection: keep-alive`, so that later steps find no hop-by-hop header to examine.
fn remove_keep_alive(headers: &mut HeaderMap) {
    let is_keep_alive = |line: &HeaderValue| line.as_bytes().eq_ignore_ascii_case(b"keep-alive");
    if let Entry::Occupied(lines) = headers.entry(CONNECTION)
        && lines.iter().all(is_keep_alive)
    {
        lines.remove();
    }
}

/// Preserves the server's `reason` phrase for the client, if it differs from the canonical one.
fn keep_reason_phrase(response: &mut Response<()>, reason: &[u8]) {
    let usual = response.status().canonical_reason().map(str::as_bytes);
    if usual != Some(reason)
        && let Ok(reason) = ReasonPhrase::try_from(if reason.is_ascii() { reason } else { b"" })
    {
        response.extensions_mut().insert(reason);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use weir_core::decide::headers::HeaderSink as _;

    use super::*;
    use crate::protocol::headers::hop_by_hop::remove_hop_by_hop;
    use crate::protocol::headers::writer::HeaderWriter;

    #[test]
    fn a_head_is_taken_once_it_has_ended_and_what_follows_stays() {
        let head =
            b"HTTP/1.1 404 Gone Fishing\r\nServer: a\r\nSet-Cookie:b=1\r\nX-Odd : \t c \r\nset-cookie: b=2\n\
            X-Folded:\r\n one;\r\n\t two \r\n \r\nX-Empty:\r\n\r\n";
        for cut in 0..head.len() {
            let mut unread = BytesMut::from(&head[..cut]);
            assert!(
                take_response_head(&mut HeadScanner::for_responses(), &mut unread, false, None)
                    .unwrap()
                    .is_none(),
                "{cut}"
            );
            assert_eq!(unread.len(), cut);
        }
        let mut unread = BytesMut::from(&[head, &b"body"[..]].concat()[..]);
        let (response, _) = take_response_head(&mut HeadScanner::for_responses(), &mut unread, false, None)
            .unwrap()
            .unwrap();
        assert_eq!(unread, "body");
        assert_eq!(
            (response.status().as_u16(), response.version()),
            (404, Version::HTTP_11)
        );
        let reason = response.extensions().get::<ReasonPhrase>().unwrap();
        assert_eq!(reason.as_bytes(), b"Gone Fishing");
        let headers = response.headers();
        let cookies: Vec<_> = headers.get_all("set-cookie").iter().collect();
        assert_eq!(cookies, ["b=1", "b=2"]);
        for (name, value) in [
            ("server", "a"),
            ("x-odd", "c"),
            ("x-folded", "one; two"),
            ("x-empty", ""),
        ] {
            assert_eq!(headers[name], value, "{name}");
        }
    }

    #[test]
    fn a_status_without_a_reason_is_one() {
        for (line, version, has_reason) in [
            ("HTTP/1.0 200 OK", Version::HTTP_10, false),
            ("HTTP/1.1 200", Version::HTTP_11, true),
            ("HTTP/1.1 200 ", Version::HTTP_11, true),
        ] {
            let mut unread = BytesMut::from(format!("{line}\r\n\r\n").as_str());
            let (response, _) =
                take_response_head(&mut HeadScanner::for_responses(), &mut unread, false, None)
                    .unwrap()
                    .unwrap();
            assert_eq!(
                (response.status().as_u16(), response.version()),
                (200, version),
                "{line}"
            );
            let reason = response.extensions().get::<ReasonPhrase>();
            assert_eq!(reason.is_some(), has_reason, "{line}");
        }
    }

    const SAMPLE_HEADER_LINES: [&str; 14] = [
        "Server: a",
        "Set-Cookie:b=1",
        "set-cookie : b=2 ",
        "X-Folded: a\r\n b",
        "Via: 1.1 far",
        "Connection: Keep-Alive",
        "Connection: server",
        "Keep-Alive: timeout=5",
        "Upgrade: x",
        "X-Request-Id: theirs",
        "RateLimit-Limit: 1",
        "X-RateLimit-Limit-10: 1",
        "X-Weir-Node: far",
        "Retry-After: 1",
    ];

    /// Returns the headers of `head` that a client receives, by name.
    fn forwarded_headers(head: &str, mut lines: Option<HeaderLines>) -> Vec<String> {
        let (mut response, _) = take_response_head(
            &mut HeadScanner::for_responses(),
            &mut head.into(),
            false,
            lines.as_mut(),
        )
        .unwrap()
        .unwrap();
        remove_hop_by_hop(response.headers_mut());
        let mut fields = HeaderWriter::new(response.headers_mut(), lines.as_mut());
        fields.append(
            &http::header::VIA,
            &crate::protocol::headers::hop_by_hop::via(Version::HTTP_11),
        );
        for own in "x-request-id ratelimit-limit x-ratelimit-limit-10 x-weir-node retry-after".split(' ') {
            fields.set_number(&own.parse().unwrap(), 7);
        }
        let mut text = Vec::new();
        for (name, value) in response.headers() {
            write_field(name, value.as_bytes(), &mut text);
        }
        text.extend(lines.unwrap_or_default());
        let mut forwarded_headers: Vec<_> = str::from_utf8(&text)
            .unwrap()
            .lines()
            .map(str::to_owned)
            .collect();
        forwarded_headers.sort_by_key(|line| line.split(':').next().map(str::to_owned));
        forwarded_headers
    }

    proptest! {
        #[test]
        fn a_client_gets_the_same_fields_by_lines_as_by_a_map(fields in prop::collection::vec(prop::sample::select(&SAMPLE_HEADER_LINES[..]), 1..8)) {
            let head = format!("HTTP/1.1 200 OK\r\n{}\r\n\r\n", fields.join("\r\n"));
            prop_assert_eq!(forwarded_headers(&head, Some(HeaderLines::new())), forwarded_headers(&head, None));
        }
    }
}
