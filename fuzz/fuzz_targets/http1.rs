//! The HTTP/1 scanners: no bytes make them panic; how bytes are split does not change what passes; and each head
//! that passes is the one head that httparse reads, with the same length; and what Weir then reads of requests are the fields
//! that httparse reads, and ends where the scanner says.
#![no_main]

use bytes::{Buf as _, BytesMut};
use libfuzzer_sys::fuzz_target;
use weir_proxy::http1::{
    Decoder, FieldSpans, Limits, ParsedHead, RequestScanner, ResponseScanner, ScanResult, StopReason,
};

const LIMITS: Limits = Limits {
    request_line_bytes_max: 1024,
    head_bytes_max: 4096,
    fields_max: 32,
    body_bytes_max: 1 << 20,
};

// The first byte says how the others are split.
fuzz_target!(|bytes: &[u8]| {
    let Some((&seed, bytes)) = bytes.split_first() else {
        return;
    };
    let pieces: Vec<&[u8]> = bytes.chunks(usize::from(seed).max(1)).collect();

    let (whole, whole_stop) = request(&[bytes]);
    let (split, split_stop) = request(&pieces);
    match (whole_stop, split_stop) {
        // A body that is bad from the start takes its head along, if that has not passed yet.
        (StopReason::Refused(_), StopReason::Broken(_)) => assert!(split.starts_with(&whole)),
        _ => {
            assert_eq!(whole, split);
            assert_eq!(kind(whole_stop), kind(split_stop));
        }
    }
    assert_reads_alike(&whole);
    assert_is_taken_alike(&whole);

    for is_head in [false, true] {
        let (whole, split) = (response(&[bytes], is_head), response(&pieces, is_head));
        assert_eq!(whole.0, split.0);
        assert_eq!(kind(whole.1), kind(split.1));
        assert_responses_read_alike(&whole.0);
    }
});

fn kind(stop: StopReason) -> std::mem::Discriminant<StopReason> {
    std::mem::discriminant(&stop)
}

fn request(pieces: &[&[u8]]) -> (Vec<u8>, StopReason) {
    let mut scanner = RequestScanner::new(LIMITS);
    passed(|bytes| scanner.scan(bytes), pieces)
}

fn response(pieces: &[&[u8]], is_head: bool) -> (Vec<u8>, StopReason) {
    let mut scanner = ResponseScanner::new(LIMITS);
    scanner.ask(is_head);
    passed(|bytes| scanner.scan(bytes), pieces)
}

fn passed(mut scan: impl FnMut(&[u8]) -> ScanResult, pieces: &[&[u8]]) -> (Vec<u8>, StopReason) {
    let (mut held, mut passed, mut stop) = (Vec::new(), Vec::new(), StopReason::More);
    for piece in pieces {
        held.extend_from_slice(piece);
        let step = scan(&held);
        passed.extend(held.drain(..step.pass));
        assert!(held.len() <= LIMITS.head_bytes_max + piece.len() || step.stop != StopReason::More);
        stop = step.stop;
    }
    (passed, stop)
}

/// The first head is read by httparse as it was by us: all of it, no more fields than lines, and the target that a
/// URI parser takes.
fn assert_reads_alike(passed: &[u8]) {
    let mut scanner = RequestScanner::new(LIMITS);
    let Some(end) = (1..=passed.len()).find(|end| scanner.scan(&passed[..*end]).pass > 0) else {
        return;
    };
    let mut fields = [httparse::EMPTY_HEADER; LIMITS.fields_max];
    let mut request = httparse::Request::new(&mut fields);
    let parsed = request.parse(&passed[..end]);
    assert_eq!(
        parsed,
        Ok(httparse::Status::Complete(end)),
        "{}",
        passed[..end].escape_ascii()
    );
    let target = request.path.expect("a complete request has a target");
    assert!(target.parse::<http::Uri>().is_ok(), "{target}");
}

/// All requests that have passed are taken, and no byte of one for another.
fn assert_is_taken_alike(passed: &[u8]) {
    let (mut unread, mut heads, mut body) = (BytesMut::from(passed), 0, Decoder::Over);
    while body == Decoder::Over && !unread.is_empty() {
        while unread.starts_with(b"\r\n") {
            unread.advance(2);
        }
        let mut fields = [httparse::EMPTY_HEADER; LIMITS.fields_max];
        let mut request = httparse::Request::new(&mut fields);
        request
            .parse(&passed[passed.len() - unread.len()..])
            .expect("it has passed");
        let (mut places, mut map) = (FieldSpans::new(), http::HeaderMap::new());
        let head = ParsedHead::take(&mut unread, &mut places).expect("heads pass whole");
        head.fill(&mut map, 0).expect("it is within the limits");
        assert_eq!(map.len(), request.headers.len());
        for field in request.headers {
            assert!(map.get_all(field.name).iter().any(|value| value == field.value));
        }
        heads += 1;
        body = head.decoder().unwrap_or(Decoder::Over);
        while body.next(&mut unread).expect("it is within the limits").is_some() {}
    }
    let mut scanner = RequestScanner::new(LIMITS);
    scanner.scan(passed);
    assert_eq!(
        (heads, body != Decoder::Over),
        (scanner.heads(), scanner.is_in_body())
    );
}

/// The first head of a response is read by httparse as it was by us, and what delimits the body is not folded.
fn assert_responses_read_alike(passed: &[u8]) {
    let mut scanner = ResponseScanner::new(LIMITS);
    scanner.ask(false);
    let Some(end) = (1..=passed.len()).find(|end| scanner.scan(&passed[..*end]).pass > 0) else {
        return;
    };
    let mut fields = [httparse::EMPTY_HEADER; LIMITS.fields_max];
    let mut response = httparse::Response::new(&mut fields);
    let parsed = httparse::ParserConfig::default()
        .allow_spaces_after_header_name_in_responses(true)
        .allow_obsolete_multiline_headers_in_responses(true)
        .parse_response(&mut response, &passed[..end]);
    let head = passed[..end].escape_ascii();
    assert_eq!(parsed, Ok(httparse::Status::Complete(end)), "{head}");
    for field in response.headers {
        let name = field.name.to_ascii_lowercase();
        let is_framing = ["content-length", "transfer-encoding"].contains(&&*name);
        assert!(!is_framing || !field.value.contains(&b'\n'), "{head}");
    }
}
