//! What is read in place of a request that was refused. Pure.
//!
//! Only requests are answered, counted and logged, so there has to be one. It says of the refused one what can be read of it
//! without doubt, so that a HEAD is answered without a body, and the log names who asked for what.

use http::Method;

use crate::http1::TOKEN;
use crate::http1::{authority_is_valid, target};

/// Longest target that is taken over; a longer one is no help in a log.
const TARGET_BYTES_MAX: usize = 1024;
/// Most bytes of the fields that are taken over.
const FIELDS_BYTES_MAX: usize = 4096;
/// Fields that say who asks, and how to answer.
const KEPT: [&[u8]; 5] = [
    b"x-forwarded-for",
    b"forwarded",
    b"user-agent",
    b"referer",
    b"accept",
];

/// A request that stands for the one whose `head`, or its beginning, was refused. It is well-formed, has no body, and is
/// the last of its connection.
pub(super) fn stand_in(head: &[u8], bytes_max: usize) -> Vec<u8> {
    let request = Refused::read(head).write();
    if request.len() < bytes_max {
        return request;
    }
    Refused::default().write()
}

/// What was read of a request.
#[derive(Default)]
struct Refused<'h> {
    method: Option<Method>,
    target: Option<&'h [u8]>,
    host: Option<&'h [u8]>,
    fields: Vec<(&'h [u8], &'h [u8])>,
}

impl<'h> Refused<'h> {
    fn read(head: &'h [u8]) -> Self {
        let mut lines = head.split(|&byte| byte == b'\n').map(<[u8]>::trim_ascii_end);
        let start = lines.find(|line| !line.is_empty()).unwrap_or_default();
        let mut words = start.split(|&byte| byte == b' ');
        let is_served = |method: &Method| !matches!(*method, Method::CONNECT | Method::TRACE);
        let method = words
            .next()
            .and_then(|word| Method::from_bytes(word).ok())
            .filter(is_served);
        let is_path = |target: &&[u8]| {
            let is_short = target.starts_with(b"/") && target.len() <= TARGET_BYTES_MAX;
            is_short && target::check(b"GET", target).is_ok()
        };
        let mut refused = Self {
            method,
            target: words.next().filter(is_path),
            ..Self::default()
        };
        let mut room = FIELDS_BYTES_MAX;
        for line in lines.take_while(|line| !line.is_empty()) {
            let Some((name, value)) = field(line) else {
                continue;
            };
            if name.eq_ignore_ascii_case(b"host") {
                refused.host = refused
                    .host
                    .or(Some(value).filter(|value| authority_is_valid(value)));
            } else if KEPT.iter().any(|kept| name.eq_ignore_ascii_case(kept)) && value.len() < room {
                room -= value.len();
                refused.fields.push((name, value));
            }
        }
        refused
    }

    fn write(&self) -> Vec<u8> {
        let method = self.method.as_ref().map_or("GET", Method::as_str);
        let mut request = Vec::new();
        let mut put = |parts: [&[u8]; 4]| parts.iter().for_each(|part| request.extend_from_slice(part));
        put([
            method.as_bytes(),
            b" ",
            self.target.unwrap_or(b"/"),
            b" HTTP/1.1\r\n",
        ]);
        put([b"Host: ", self.host.unwrap_or(b"refused"), b"\r\n", b""]);
        for (name, value) in &self.fields {
            put([name, b": ", value, b"\r\n"]);
        }
        put([b"Connection: close\r\n", b"\r\n", b"", b""]);
        request
    }
}

/// Name and value of a field line, if it is one.
fn field(line: &[u8]) -> Option<(&[u8], &[u8])> {
    let (name, value) = line.split_at(memchr::memchr(b':', line)?);
    let value = value.get(1..)?.trim_ascii();
    let is_name = !name.is_empty() && name.iter().all(|&byte| TOKEN[usize::from(byte)]);
    (is_name && value.iter().all(|byte| (b' '..=b'~').contains(byte))).then_some((name, value))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::http1::{Limits, RequestScanner, Stop};

    fn text(head: &str) -> String {
        String::from_utf8(stand_in(head.as_bytes(), 8192)).unwrap()
    }

    #[test]
    fn it_says_what_can_be_read_of_the_refused_request_and_nothing_else() {
        assert_eq!(
            text(
                "HEAD /a?b HTTP/1.1\r\nBad Name: x\r\nhost: a.test\r\nHost: b.test\r\nX-Forwarded-For: 192.0.2.1\r\n\
                  Content-Length: 5\r\nUser-Agent: curl\x01\r\n\r\nAccept: text/html\r\n"
            ),
            "HEAD /a?b HTTP/1.1\r\nHost: a.test\r\nX-Forwarded-For: 192.0.2.1\r\nConnection: close\r\n\r\n"
        );
        let least = "GET / HTTP/1.1\r\nHost: refused\r\nConnection: close\r\n\r\n";
        for head in [
            "",
            "\r\n\r\n",
            "CONNECT a:1 HTTP/1.1\r\n\r\n",
            "G@T a HTTP/1.1\r\nHost: a/b\r\n",
            "\x16\x03\x01",
        ] {
            assert_eq!(text(head), least, "{head:?}");
        }
        let long = format!(
            "GET /{} HTTP/1.1\r\nAccept: {}\r\n",
            "a".repeat(900),
            "b".repeat(3000)
        );
        assert!(text(&long).len() > 3900);
        assert_eq!(stand_in(long.as_bytes(), 2000), least.as_bytes());
    }

    proptest! {
        #[test]
        fn whatever_was_refused_it_is_one_whole_request(head in "(GET|POST|HEAD|x\u{0}) [ -~]{0,9}( HTTP/1.1)?(\r?\n[A-Za-z:]{0,9}: ?[ -~]{0,9}){0,4}") {
            let request = stand_in(head.as_bytes(), 8192);
            let limits = Limits { request_line_bytes_max: 4096, head_bytes_max: 16384, fields_max: 100, body_bytes_max: 0 };
            let mut scanner = RequestScanner::new(limits);
            let step = scanner.scan(&request);
            prop_assert_eq!((step.pass, step.stop, scanner.heads()), (request.len(), Stop::More, 1));
        }
    }
}
