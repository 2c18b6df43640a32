//! Reads the heads of requests. Does no I/O.

use bytes::{Bytes, BytesMut};
use http::header::{self, HeaderName, HeaderValue};
use http::{Method, Request, Uri, Version};

use super::body::BodyReader;
use super::head::HeadScanner;
use super::limits::Limits;
use super::target;
use super::violation::Violation;

/// Spare capacity for the headers that Weir adds to a request, so that its map need not grow.
const EXTRA_HEADER_CAPACITY: usize = 6;
/// The length of ` HTTP/1.1`, which follows the target in a request line.
const VERSION_SUFFIX_BYTES: usize = 9;

/// The maximum bytes of an invalid request's target that are copied for the log.
const LOGGED_TARGET_BYTES_MAX: usize = 1024;
const LOGGED_VALUE_BYTES_MAX: usize = 4096;
const SALVAGED_HEADERS_MAX: usize = 100;
/// Fields that identify the client or select the format of the error response.
const SALVAGED_HEADERS: [HeaderName; 5] = [
    HeaderName::from_static("x-forwarded-for"),
    header::FORWARDED,
    header::USER_AGENT,
    header::REFERER,
    header::ACCEPT,
];

/// Reads the requests of one connection.
pub(crate) struct RequestReader {
    scanner: HeadScanner,
    limits: Limits,
}

impl RequestReader {
    pub(crate) fn new(limits: Limits) -> Self {
        Self {
            scanner: HeadScanner::for_requests().with_target_encoding(),
            limits,
        }
    }

    /// Parses the next request head from `unread` into the empty `request`, and returns the reader of its body. Returns `None`
    /// while the head is incomplete. Until it is complete, the caller may only append to `unread`.
    ///
    /// # Errors
    /// The head, or the part of the body that arrived with it, is invalid. `request` then holds the details needed for the
    /// error response and the log, and must not be forwarded. No further request can be read.
    pub(crate) fn read_head<B>(
        &mut self,
        unread: &mut BytesMut,
        request: &mut Request<B>,
    ) -> Result<Option<BodyReader>, Violation> {
        let taken = self.scanner.take_head(unread, &self.limits);
        let Some(head) = taken.inspect_err(|_| salvage_invalid_head(unread, request))? else {
            return Ok(None);
        };
        let line = head.start_line();
        let (line, _) = line.split_at(line.len().saturating_sub(VERSION_SUFFIX_BYTES));
        let mut words = line.splitn(2, |&byte| byte == b' ');
        let (method, target) = words.next().zip(words.next()).ok_or(Violation::RequestLine)?;
        *request.method_mut() = Method::from_bytes(method).map_err(|_| Violation::RequestLine)?;
        let encode = || target::percent_encode_target(target);
        let encoded = head.needs_percent_encoding().then(encode).flatten();
        let target = encoded.map_or_else(|| head.slice_ref(target), Bytes::from);
        *request.uri_mut() = Uri::from_maybe_shared(target).map_err(|_| Violation::TargetTooLong)?;
        if head.is_http10() {
            *request.version_mut() = Version::HTTP_10;
        }
        head.fill(request.headers_mut(), EXTRA_HEADER_CAPACITY)?;
        let mut body = head.request_body(&self.limits);
        self.scanner.free_field_spans();
        body.ends_within(unread)?;
        Ok(Some(body))
    }
}

/// Copies the unambiguous parts of an invalid `head` into `request`, so that a HEAD request is answered without a body and the
/// log identifies the client.
#[cold]
fn salvage_invalid_head<B>(head: &[u8], request: &mut Request<B>) {
    let mut lines = head.split(|&byte| byte == b'\n').map(<[u8]>::trim_ascii_end);
    let start = lines.find(|line| !line.is_empty()).unwrap_or_default();
    let mut words = start.split(|&byte| byte == b' ');
    if let Some(Ok(method)) = words.next().map(Method::from_bytes) {
        *request.method_mut() = method;
    }
    let is_path = |target: &&[u8]| {
        target.len() <= LOGGED_TARGET_BYTES_MAX && target::check_relative(b"GET", target).is_ok()
    };
    if let Some(Ok(uri)) = words.next().filter(is_path).map(Uri::try_from) {
        *request.uri_mut() = uri;
    }
    let headers = request.headers_mut();
    for (name, value) in lines.take_while(|line| !line.is_empty()).filter_map(parse_field) {
        let is_copied = match name {
            header::HOST => !headers.contains_key(&name) && target::authority_is_valid(value.as_bytes()),
            _ => SALVAGED_HEADERS.contains(&name) && value.len() <= LOGGED_VALUE_BYTES_MAX,
        };
        if is_copied && headers.len() < SALVAGED_HEADERS_MAX {
            headers.append(name, value);
        }
    }
}

/// Parses a field line that has an ASCII value.
fn parse_field(line: &[u8]) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = line.split_at(memchr::memchr(b':', line)?);
    let value = Some(value.get(1..)?.trim_ascii()).filter(|value| value.is_ascii())?;
    let name = HeaderName::from_bytes(name).ok()?;
    Some((name, HeaderValue::from_bytes(value).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: Limits = Limits {
        request_line_bytes_max: 64,
        head_bytes_max: 512,
        fields_max: 8,
        body_bytes_max: 100,
    };

    /// Summarizes the requests in `text`, which arrives in pieces of `size` bytes.
    fn summarize_requests(text: &str, size: usize) -> Vec<String> {
        let (mut reader, mut unread, mut found) = (RequestReader::new(LIMITS), BytesMut::new(), Vec::new());
        for piece in text.as_bytes().chunks(size) {
            unread.extend_from_slice(piece);
            loop {
                let mut request = Request::new(());
                let Some(outcome) = reader.read_head(&mut unread, &mut request).transpose() else {
                    break;
                };
                let (method, uri, headers) = (request.method(), request.uri(), request.headers());
                let summary = format!("{method} {uri} {headers:?}");
                if let Err(violation) = outcome {
                    found.push(format!("{violation:?}: {summary}"));
                    return found;
                }
                found.push(summary);
            }
        }
        found
    }

    #[test]
    fn requests_are_the_same_however_they_are_split() {
        let text =
            "GET /{a}?\" HTTP/1.1\r\nA: 1\r\nB:\t2 \r\n\r\n\r\nPUT /b?{ HTTP/1.0\r\nC:\r\n\r\nGET /partial";
        for size in 1..=text.len() {
            let expected = [
                r#"GET /%7Ba%7D?%22 {"a": "1", "b": "2"}"#,
                r#"PUT /b?{ {"c": ""}"#,
            ];
            assert_eq!(summarize_requests(text, size), expected, "{size}");
        }
    }

    #[test]
    fn a_rejected_request_is_described_by_its_unambiguous_parts() {
        let head = "HEAD /a?b HTTP/1.1\r\nBad Name: x\r\nhost: a.test\r\nHost: b.test\r\nX-Forwarded-For: 192.0.2.1\r\n\
                    Content-Length: 5\r\nUser-Agent: curl\x01\r\n\r\nAccept: text/html\r\n";
        let expected = r#"SpaceBeforeColon: HEAD /a?b {"host": "a.test", "x-forwarded-for": "192.0.2.1"}"#;
        assert_eq!(summarize_requests(head, head.len()), [expected]);
        for head in ["\r\n\r\n\r\n", "G@T a HTTP/1.1\r\nHost: a/b\r\n", "\x16\x03\x01"] {
            assert_eq!(
                summarize_requests(head, head.len()),
                ["RequestLine: GET / {}"],
                "{head:?}"
            );
        }
    }

    #[test]
    fn an_invalid_body_that_arrives_with_its_head_rejects_the_request() {
        let text = "POST /a HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\n";
        let expected = r#"Trailer: POST /a {"transfer-encoding": "chunked"}"#;
        assert_eq!(summarize_requests(text, text.len()), [expected]);
    }
}
