//! The proxy's HTTP/1 parser against hyper: every message that it accepts, hyper reads alike and ends at the same byte. How input
//! is split changes nothing. The parser is stricter than hyper, so rejected messages are not compared.
#![no_main]

#[expect(
    dead_code,
    unused_imports,
    reason = "the proxy uses the rest of this private module"
)]
#[path = "../../src/proxy/protocol/http1/mod.rs"]
mod http1;
#[path = "http1_hyper/reference.rs"]
mod reference;

use bytes::{Bytes, BytesMut};
use http::{HeaderMap, Request, StatusCode, Version, header};
use http1::{BodyReader, HeadScanner, Limits, RequestReader, Violation};
use hyper::body::Frame;
use libfuzzer_sys::fuzz_target;

const LIMITS: Limits = Limits {
    request_line_bytes_max: 1024,
    head_bytes_max: 4096,
    fields_max: 32,
    body_bytes_max: 1 << 20,
};
const NEXT_REQUEST: &[u8] = b"GET /next HTTP/1.1\r\n\r\n";

// The first byte is the size of a read.
fuzz_target!(|bytes: &[u8]| {
    let Some((&size, bytes)) = bytes.split_first() else {
        return;
    };
    let (mut whole, mut split) = (Input::new(bytes, usize::MAX), Input::new(bytes, size.into()));
    let mut readers = [LIMITS; 2].map(RequestReader::new);
    loop {
        let start = whole.position();
        let request = whole.request(&mut readers[0]);
        assert_eq!(request, split.request(&mut readers[1]));
        let Ok(request) = request else { break };
        assert_eq!(whole.position(), split.position());
        compare_request(&bytes[start..whole.position()], &request);
    }
    for is_head in [false, true] {
        let (mut whole, mut split) = (Input::new(bytes, usize::MAX), Input::new(bytes, size.into()));
        let response = whole.response(is_head);
        assert_eq!(response, split.response(is_head));
        if let Ok(response) = response {
            assert_eq!(whole.position(), split.position());
            compare_response(&bytes[..whole.position()], is_head, response);
        }
    }
});

#[derive(Debug, Default, PartialEq)]
struct Message {
    /// The method and target, or the status.
    start: String,
    version: Version,
    headers: HeaderMap,
    body: Vec<u8>,
    trailers: HeaderMap,
}

impl Message {
    fn new(start: String, version: Version, headers: HeaderMap) -> Self {
        Self {
            start,
            version,
            headers,
            ..Self::default()
        }
    }

    fn add(&mut self, frame: Frame<Bytes>) {
        match frame.into_data() {
            Ok(data) => self.body.extend_from_slice(&data),
            Err(frame) => self.trailers = frame.into_trailers().expect("a frame has data or trailers"),
        }
    }
}

fn compare_request(text: &[u8], request: &Message) {
    // hyper gets the target as the proxy would forward it.
    let mut words: Vec<_> = text.splitn(3, |&byte| byte == b' ').map(<[u8]>::to_vec).collect();
    words[1] = http1::target::percent_encode_target(&words[1]).unwrap_or(words[1].clone());
    let found = reference::requests(&[&words.join(&b' '), NEXT_REQUEST].concat());
    let text = text.escape_ascii();
    assert_eq!(found.first(), Some(request), "{text}");
    let may_close = request.version == Version::HTTP_10 || request.headers.contains_key(header::CONNECTION);
    let rest: Vec<_> = found[1..].iter().map(|next| &next.start).collect();
    assert!(
        rest == ["GET /next"] || (may_close && rest.is_empty()),
        "{text}: {rest:?}"
    );
}

fn compare_response(text: &[u8], is_head: bool, mut response: Message) {
    let mut found = reference::response(text, is_head)
        .unwrap_or_else(|error| panic!("{error:?}: {}", text.escape_ascii()));
    // Recipients may replace a line fold by any number of spaces (RFC 9112 §5.2).
    for value in found.headers.values_mut().chain(response.headers.values_mut()) {
        let words = value
            .as_bytes()
            .split(u8::is_ascii_whitespace)
            .filter(|word| !word.is_empty());
        *value = words
            .collect::<Vec<_>>()
            .join(&b' ')
            .try_into()
            .expect("it was valid");
    }
    assert_eq!(found, response, "{}", text.escape_ascii());
}

/// Why there is no message. Which of several violations is reported may depend on the split.
#[derive(Debug, PartialEq)]
enum NoMessage {
    Incomplete,
    Invalid,
}

impl From<Violation> for NoMessage {
    fn from(_: Violation) -> Self {
        Self::Invalid
    }
}

/// A connection that delivers its bytes in reads of one size.
struct Input<'a> {
    pieces: std::slice::Chunks<'a, u8>,
    delivered: usize,
    unread: BytesMut,
}

impl<'a> Input<'a> {
    fn new(bytes: &'a [u8], size: usize) -> Self {
        Self {
            pieces: bytes.chunks(size.max(1)),
            delivered: 0,
            unread: BytesMut::new(),
        }
    }

    fn position(&self) -> usize {
        self.delivered - self.unread.len()
    }

    fn fill(&mut self) -> Result<(), NoMessage> {
        assert!(self.unread.len() <= LIMITS.head_bytes_max, "buffering is bounded");
        let piece = self.pieces.next().ok_or(NoMessage::Incomplete)?;
        self.delivered += piece.len();
        self.unread.extend_from_slice(piece);
        Ok(())
    }

    fn request(&mut self, reader: &mut RequestReader) -> Result<Message, NoMessage> {
        let mut request = Request::new(());
        loop {
            if let Some(body) = reader.read_head(&mut self.unread, &mut request)? {
                let head = request.into_parts().0;
                let start = format!("{} {}", head.method, head.uri);
                return self.body(body, Message::new(start, head.version, head.headers));
            }
            self.fill()?;
        }
    }

    /// The final response, after any interim ones.
    fn response(&mut self, is_head: bool) -> Result<Message, NoMessage> {
        let mut scanner = HeadScanner::for_responses();
        loop {
            let Some(head) = scanner.take_head(&mut self.unread, &LIMITS)? else {
                self.fill()?;
                continue;
            };
            let (status, mut headers) = (head.status()?, HeaderMap::new());
            head.fill(&mut headers, 0).expect("a valid head fits a map");
            if !status.is_informational() || status == StatusCode::SWITCHING_PROTOCOLS {
                let version = if head.is_http10() {
                    Version::HTTP_10
                } else {
                    Version::HTTP_11
                };
                let message = Message::new(status.to_string(), version, headers);
                return self.body(head.response_body(is_head, &LIMITS), message);
            }
        }
    }

    fn body(&mut self, mut body: BodyReader, mut message: Message) -> Result<Message, NoMessage> {
        loop {
            let predicted = body.ends_within(&self.unread);
            while let Some(frame) = body
                .next(&mut self.unread)
                .inspect_err(|_| assert!(predicted.is_err()))?
            {
                message.add(frame);
            }
            assert_eq!(predicted, Ok(body.is_done()));
            if body.is_done() {
                return Ok(message);
            }
            if let Err(end) = self.fill() {
                return matches!(body, BodyReader::UntilClose)
                    .then_some(message)
                    .ok_or(end);
            }
        }
    }
}
