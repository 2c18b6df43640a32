//! Request conformance cases, each with the RFC section that defines its handling.

use bytes::Bytes;
use http::Request;
use http_body_util::{BodyExt, Full};
use http_desync_guardian::RequestSafetyTier;
use http_desync_guardian::request_analyzer::HttpRequestData;

use super::*;
use ExpectedConnectionState::{Closed, Open};

/// The expected state of the connection after the responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ExpectedConnectionState {
    /// The connection serves another request correctly.
    Open,
    /// The connection is closed, without further data.
    Closed,
}

/// A test case with these fields, in order: the RFC section, the bytes that the client sends, the expected statuses, the
/// connection's final state, and the substrings that the upstream must receive. A substring that starts with `!` must not be
/// received. If there are no substrings, nothing may reach the upstream.
type RequestCase = (
    &'static str,
    &'static [u8],
    &'static [u16],
    ExpectedConnectionState,
    &'static [&'static str],
);

#[rustfmt::skip]
const FRAMING_CASES: &[RequestCase] = &[
    ("9112 6.1", b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 6.1", b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\nContent-Length: 5\r\n\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 6.1", b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\nContent-Length: 0\r\n\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 6.1", b"GET / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\nTransfer-Encoding: identity\r\n\r\n", &[400], Closed, &[]),
    ("9112 6.1", b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked, chunked\r\n\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 6.1", b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 6.1", b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n", &[501], Closed, &[]),
    ("9112 6.1", b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: gzip\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", &[501], Closed, &[]),
    ("9112 6.1", b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: identity, chunked\r\n\r\n0\r\n\r\n", &[501], Closed, &[]),
    ("9112 6.3", b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: identity\r\n\r\n", &[400], Closed, &[]),
    ("9112 6.3", b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: identity, identity\r\n\r\n", &[400], Closed, &[]),
    ("9112 6.3", b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: identity\r\nTransfer-Encoding: identity\r\n\r\n", &[400], Closed, &[]),
    ("9112 6.3", b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked, identity\r\n\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 6.3", b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked, gzip\r\n\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 6.3", b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: gzip\r\n\r\n", &[400], Closed, &[]),
    ("9112 6.3", b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: xchunked\r\n\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 6.3", b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked;q=1\r\n\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 6.3", b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: \"chunked\"\r\n\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 6.3", b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding:\r\n\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 6.3", b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked,\r\n\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9110 5.5", b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: \x0bchunked\r\n\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 5.1", b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding : chunked\r\n\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 5.2", b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding:\r\n chunked\r\n\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 6.1", b"POST / HTTP/1.0\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7", b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: CHUNKED\r\n\r\n2\r\nhi\r\n0\r\n\r\n", &[200], Open, &["\r\n2\r\nhi\r\n0\r\n"]),
    ("9112 6.3", b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\nContent-Length: 2\r\n\r\nhi", &[400], Closed, &[]),
    ("9112 6.3", b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\nhi!", &[400], Closed, &[]),
    ("9112 6.3", b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 2, 2\r\n\r\nhi", &[400], Closed, &[]),
    ("9110 8.6", b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: +2\r\n\r\nhi", &[400], Closed, &[]),
    ("9110 8.6", b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: -2\r\n\r\nhi", &[400], Closed, &[]),
    ("9110 8.6", b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 0x2\r\n\r\nhi", &[400], Closed, &[]),
    ("9110 8.6", b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 2x\r\n\r\nhi", &[400], Closed, &[]),
    ("9110 8.6", b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 2 2\r\n\r\nhi", &[400], Closed, &[]),
    ("9110 8.6", b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 2.0\r\n\r\nhi", &[400], Closed, &[]),
    ("9110 8.6", b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length:\r\n\r\nhi", &[400], Closed, &[]),
    ("9110 8.6", b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 99999999999999999999\r\n\r\nhi", &[400], Closed, &[]),
    ("9110 8.6", b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 18446744073709551618\r\n\r\nhi", &[400], Closed, &[]),
    ("9110 8.6", b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: \xef\xbc\x92\r\n\r\nhi", &[400], Closed, &[]),
    ("9110 5.5", b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: \t2 \t\r\n\r\nhi", &[200], Open, &["content-length: 2\r\n", "\r\n\r\nhi"]),
    ("9112 6.3", b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 37\r\n\r\nGET /smuggled HTTP/1.1\r\nHost: a\r\nX:\r\n", &[200], Open, &["\r\n\r\nGET /smuggled"]),
    ("9110 6.5", b"GET / HTTP/1.1\r\nHost: a\r\nContent_Length: 5\r\nTransfer_Encoding: chunked\r\n\r\n", &[200], Open, &["get / http/1.1", "!content_length", "!transfer_encoding"]),
    ("9110 6.5", b"GET / HTTP/1.1\r\nHost: a\r\nContent.Length: 5\r\nX_Forwarded_Ssl: on\r\n\r\n", &[200], Open, &["get / http/1.1", "!content.length", "!ssl"]),
    ("9110 8.6", b"GET / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n", &[200], Open, &["get / http/1.1", "!content-length"]),
    ("9112 9.3", b"GET /1 HTTP/1.1\r\nHost: a\r\n\r\nGET /2 HTTP/1.1\r\nHost: a\r\n\r\n", &[200, 200], Open, &["get /1 ", "get /2 "]),
    ("9112 9.3", b"GET /1 HTTP/1.1\r\nHost: a\r\n\r\nGET /2 HTTP/1.1\nHost: a\r\n\r\nGET /3 HTTP/1.1\r\nHost: a\r\n\r\n", &[200, 400], Closed, &["get /1 ", "!/2", "!/3"]),
    ("9112 9.6", b"GET /1 HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\nGET /2 HTTP/1.1\r\nHost: a\r\n\r\n", &[200], Closed, &["get /1 ", "!/2"]),
];

#[rustfmt::skip]
const CHUNK_CASES: &[RequestCase] = &[
    ("9112 7.1.1", b"5;\r\nhello\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1", b"5 \r\nhello\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1", b"5\t\r\nhello\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1", b" 5\r\nhello\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1", b"0x5\r\nhello\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1", b"+5\r\nhello\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1", b"-5\r\nhello\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1", b"\r\nhello\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1", b"g\r\nhello\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1", b"5\nhello\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1", b"5\rhello\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1", b"5\r\nhello\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1", b"5\r\nhello!\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1", b"4\r\nhello\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1", b"10000000000000005\r\nhello\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1.1", b"5;\x01\r\nhello\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1.1", b"5;a=\x7f\r\nhello\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1.1", b"5;a=\"\x00\"\r\nhello\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1.1", b"5;a\nhello\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1.1", b"5;a\rb\r\nhello\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1.1", b"5;a=\"b\r\nhello\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1.1", b"5;=b\r\nhello\r\n0\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1.2", b"5\r\nhello\r\n0\r\n\n", &[400], Closed, &[]),
    ("9112 7.1.2", b"5\r\nhello\r\n0\r\nX: 1\n\r\n", &[400], Closed, &[]),
    ("9112 7.1.2", b"5\r\nhello\r\n0\r\nX : 1\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1.2", b"5\r\nhello\r\n0\r\nX: 1\r\n 2\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1.2", b"5\r\nhello\r\n0\r\nX: \x00\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1.2", b"5\r\nhello\r\n0\r\nGET / HTTP/1.1\r\n\r\n", &[400], Closed, &[]),
    ("9112 7.1.1", b"5;a=b;c;d=\"e f\"\r\nhello\r\n0\r\n\r\n", &[200], Open, &["\r\n5\r\nhello\r\n", "!;a"]),
    ("9112 7.1.1", b"5 ; a\r\nhello\r\n0\r\n\r\n", &[200], Open, &["\r\n5\r\nhello\r\n"]),
    ("9112 7.1", b"0005\r\nhello\r\n0000\r\n\r\n", &[200], Open, &["\r\n5\r\nhello\r\n"]),
    ("9112 7.1", b"A\r\n0123456789\r\n0\r\n\r\n", &[200], Open, &["0123456789"]),
    ("9110 6.5.1", b"5\r\nhello\r\n0\r\nX-Sum: 42\r\nX-Forwarded-For: 6.6.6.6\r\nForwarded: for=6.6.6.6\r\nX_Real_IP: 6.6.6.6\r\nHost: b\r\n\r\n", &[200], Open, &["x-sum: 42", "!6.6.6.6", "!host: b"]),
];

#[rustfmt::skip]
const REQUEST_LINE_CASES: &[RequestCase] = &[
    ("9112 2.2", b"GET / HTTP/1.1\nHost: a\n\n", &[400], Closed, &[]),
    ("9112 2.2", b"GET / HTTP/1.1\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9112 2.2", b"GET / HTTP/1.1\r\nHost: a\n\r\n", &[400], Closed, &[]),
    ("9112 2.2", b"GET / HTTP/1.1\r\nHost: a\r\n\n", &[400], Closed, &[]),
    ("9112 2.2", b"GET / HTTP/1.1\rHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9112 2.2", b"GET / HTTP/1.1\r\nHost: a\r\nX: 1\rY: 2\r\n\r\n", &[400], Closed, &[]),
    ("9112 2.2", b"GET / HTTP/1.1\r\nHost: a\r\r\n\r\n", &[400], Closed, &[]),
    ("9112 2.2", b"\nGET / HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9112 2.2", b"\r\n\r\n\r\nGET / HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9112 2.2", b"\r\nGET / HTTP/1.1\r\nHost: a\r\n\r\n", &[200], Open, &["get / "]),
    ("9110 5.5", b"GET / HTTP/1.1\r\nHost: a\r\nX: a\x00b\r\n\r\n", &[400], Closed, &[]),
    ("9110 5.5", b"GET / HTTP/1.1\r\nHost: a\r\nX: a\x01b\r\n\r\n", &[400], Closed, &[]),
    ("9110 5.5", b"GET / HTTP/1.1\r\nHost: a\r\nX: a\x0bb\r\n\r\n", &[400], Closed, &[]),
    ("9110 5.5", b"GET / HTTP/1.1\r\nHost: a\r\nX: a\x7fb\r\n\r\n", &[400], Closed, &[]),
    ("9110 5.5", b"GET / HTTP/1.1\r\nHost: a\r\nX: a\tb \xe9\r\n\r\n", &[200], Open, &["x: a\tb"]),
    ("9110 5.1", b"GET / HTTP/1.1\r\nHost: a\r\nX\x00: 1\r\n\r\n", &[400], Closed, &[]),
    ("9110 5.1", b"GET / HTTP/1.1\r\nHost: a\r\nX Y: 1\r\n\r\n", &[400], Closed, &[]),
    ("9110 5.1", b"GET / HTTP/1.1\r\nHost: a\r\nX(: 1\r\n\r\n", &[400], Closed, &[]),
    ("9110 5.1", b"GET / HTTP/1.1\r\nHost: a\r\nX/: 1\r\n\r\n", &[400], Closed, &[]),
    ("9110 5.1", b"GET / HTTP/1.1\r\nHost: a\r\nX\xe9: 1\r\n\r\n", &[400], Closed, &[]),
    ("9110 5.1", b"GET / HTTP/1.1\r\nHost: a\r\n: 1\r\n\r\n", &[400], Closed, &[]),
    ("9112 5", b"GET / HTTP/1.1\r\nHost: a\r\nX\r\n\r\n", &[400], Closed, &[]),
    ("9112 5.1", b"GET / HTTP/1.1\r\nHost : a\r\n\r\n", &[400], Closed, &[]),
    ("9112 5.1", b"GET / HTTP/1.1\r\nHost\t: a\r\n\r\n", &[400], Closed, &[]),
    ("9112 5.2", b"GET / HTTP/1.1\r\nHost: a\r\nX: 1\r\n 2\r\n\r\n", &[400], Closed, &[]),
    ("9112 5.2", b"GET / HTTP/1.1\r\nHost: a\r\nX: 1\r\n\t2\r\n\r\n", &[400], Closed, &[]),
    ("9112 2.2", b"GET / HTTP/1.1\r\n Host: a\r\n\r\n", &[400], Closed, &[]),
    ("9112 2.2", b"GET / HTTP/1.1\r\n\tX: 1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9112 3", b"GET  / HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9112 3", b"GET /  HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9112 3", b"GET\t/\tHTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9112 3", b"GET / HTTP/1.1 \r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9112 3", b" GET / HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9112 3", b"GET /\r\n\r\n", &[400], Closed, &[]),
    ("9112 3", b"GET\r\n\r\n", &[400], Closed, &[]),
    ("9112 3", b"GET / HTTP/1.1 x\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9110 9.1", b"GE(T / HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9110 9.1", b"G\xe9T / HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9112 2.3", b"GET / HTTP/2.0\r\nHost: a\r\n\r\n", &[505], Closed, &[]),
    ("9112 2.3", b"GET / HTTP/1.2\r\nHost: a\r\n\r\n", &[505], Closed, &[]),
    ("9112 2.3", b"GET / HTTP/0.9\r\nHost: a\r\n\r\n", &[505], Closed, &[]),
    ("9112 2.3", b"GET / HTTP/1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9112 2.3", b"GET / HTTP/1.10\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9112 2.3", b"GET / http/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9112 2.3", b"GET / HTTP/+1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9112 2.3", b"GET / HTTPS/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9112 3", b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", &[400], Closed, &[]),
];

#[rustfmt::skip]
const REQUEST_TARGET_CASES: &[RequestCase] = &[
    ("9112 3.2", b"GET foo HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9112 3.2.3", b"GET a:80 HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9112 3.2.4", b"GET * HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9110 9.3.7", b"OPTIONS * HTTP/1.1\r\nHost: a\r\n\r\n", &[200], Open, &[]),
    ("9112 3.2", b"GET /a#b HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("3986 2", b"GET /\xc3\xa9 HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("3629 3", b"GET /\xc0\xaf HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("3629 3", b"GET /%c0%af HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("3629 3", b"GET /%e0%80%af HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("3629 3", b"GET /%F0%80%80%AF HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("3629 3", b"GET /%c3%a9 HTTP/1.1\r\nHost: a\r\n\r\n", &[200], Open, &["get /%c3%a9 "]),
    ("3986 2", b"GET /?\xc3\xa9 HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("3986 2", b"GET /?q={\"a\":\"<b>\"} HTTP/1.1\r\nHost: a\r\n\r\n", &[200], Open, &["get /?q={%22a%22:%22%3cb%3e%22} "]),
    ("3986 2", b"\r\nGET /{a}/`?b HTTP/1.1\r\nHost: a\r\n\r\nGET /{b} HTTP/1.1\r\nHost: a\r\n\r\n", &[200, 200], Open, &["get /%7ba%7d/%60?b ", "get /%7bb%7d "]),
    ("3986 2", b"POST http://b.test/?<> HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nhi", &[200], Open, &["post /?%3c%3e ", "host: b.test\r\n", "\r\n\r\nhi"]),
    ("3986 2", b"GET http://{a}/ HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("3986 2", b"GET /{a}#b HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("3986 2", b"GET /a?\" x HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("3986 2", b"GET /a<b HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("3986 2", b"GET /a\"b HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("3986 2", b"GET /a\\b HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("3986 2", b"GET /a\x00b HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("3986 2", b"GET /a\x7fb HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9110 4.2.1", b"GET http:// HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9110 4.2.1", b"GET http:///x HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9110 4.2.4", b"GET http://u@a/ HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9110 4.2.4", b"GET http://u:p@a/ HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("3986 3.2.3", b"GET http://a:99999/ HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9110 4.2", b"GET ftp://a/ HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9110 4.2", b"GET http:a HTTP/1.1\r\nHost: a\r\n\r\n", &[400], Closed, &[]),
    ("9112 3.2.2", b"GET http://b.test/x HTTP/1.1\r\nHost: a\r\n\r\n", &[200], Open, &["get /x ", "host: b.test\r\n", "!host: a\r\n"]),
    ("9112 3.2.2", b"GET HTTP://b.test HTTP/1.1\r\nHost: b.test\r\n\r\n", &[200], Open, &["get / ", "host: b.test\r\n"]),
    ("9112 3.2", b"GET http://b.test/ HTTP/1.1\r\n\r\n", &[400], Open, &[]),
    ("9112 3.2", b"GET http://b.test/ HTTP/1.1\r\nHost: u@a\r\n\r\n", &[400], Open, &[]),
    ("9110 9.3.6", b"CONNECT a:80 HTTP/1.1\r\nHost: a:80\r\n\r\n", &[405], Closed, &[]),
    ("9110 9.3.6", b"CONNECT / HTTP/1.1\r\nHost: a\r\n\r\n", &[405], Closed, &[]),
    ("9110 9.3.8", b"TRACE / HTTP/1.1\r\nHost: a\r\n\r\n", &[405], Open, &[]),
    ("9112 3.2", b"GET / HTTP/1.1\r\n\r\n", &[400], Open, &[]),
    ("9112 3.2", b"GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n", &[400], Open, &[]),
    ("9112 3.2", b"GET / HTTP/1.1\r\nHost: a\r\nHost: a\r\n\r\n", &[400], Open, &[]),
    ("9112 3.2", b"GET / HTTP/1.1\r\nHost:\r\n\r\n", &[400], Open, &[]),
    ("9110 7.2", b"GET / HTTP/1.1\r\nHost: a b\r\n\r\n", &[400], Open, &[]),
    ("9110 7.2", b"GET / HTTP/1.1\r\nHost: a/b\r\n\r\n", &[400], Open, &[]),
    ("9110 7.2", b"GET / HTTP/1.1\r\nHost: u@a\r\n\r\n", &[400], Open, &[]),
    ("9110 7.2", b"GET / HTTP/1.1\r\nHost: a, b\r\n\r\n", &[400], Open, &[]),
    ("9110 7.2", b"GET / HTTP/1.1\r\nHost: a:b\r\n\r\n", &[400], Open, &[]),
    ("9110 7.2", b"GET / HTTP/1.1\r\nHost: a:80:80\r\n\r\n", &[400], Open, &[]),
    ("9110 7.2", b"GET / HTTP/1.1\r\nHost: http://a\r\n\r\n", &[400], Open, &[]),
    ("9110 7.2", b"GET / HTTP/1.1\r\nHost: a?b\r\n\r\n", &[400], Open, &[]),
    ("9110 7.2", b"GET / HTTP/1.1\r\nHost: a%00\r\n\r\n", &[400], Open, &[]),
    ("9110 7.2", b"GET / HTTP/1.1\r\nHost: \xc3\xa9\r\n\r\n", &[400], Open, &[]),
    ("9110 7.2", b"GET / HTTP/1.1\r\nHost: [::1\r\n\r\n", &[400], Open, &[]),
    ("9110 7.2", b"GET / HTTP/1.1\r\nHost: [::1]:80\r\n\r\n", &[200], Open, &["host: [::1]:80\r\n"]),
    ("9112 3.2", b"GET / HTTP/1.0\r\n\r\n", &[200], Closed, &["get / http/1.1\r\n", "host: 127.0.0.1"]),
];

#[rustfmt::skip]
const HEADER_CASES: &[RequestCase] = &[
    ("9110 10.1.1", b"GET / HTTP/1.1\r\nHost: a\r\nExpect: foo\r\n\r\n", &[417], Open, &[]),
    ("9110 10.1.1", b"GET / HTTP/1.1\r\nHost: a\r\nExpect: 100-continue, foo\r\n\r\n", &[417], Open, &[]),
    ("9110 10.1.1", b"POST / HTTP/1.1\r\nHost: a\r\nExpect: foo\r\nContent-Length: 2\r\n\r\nhi", &[417], Open, &[]),
    ("9110 10.1.1", b"POST / HTTP/1.1\r\nHost: a\r\nExpect: 100-Continue, foo\r\nContent-Length: 2\r\n\r\n", &[417], Closed, &[]),
    ("9110 10.1.1", b"GET / HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\n\r\n", &[200], Open, &["!expect"]),
    ("9110 10.1.1", b"GET / HTTP/1.0\r\nHost: a\r\nExpect: foo\r\n\r\n", &[200], Closed, &["!expect"]),
    ("httpoxy", b"GET / HTTP/1.1\r\nHost: a\r\nProxy: http://evil.test\r\n\r\n", &[200], Open, &["!evil"]),
    ("twins", b"GET / HTTP/1.1\r\nHost: a\r\nX_Forwarded_For: 6.6.6.6\r\nX-Forwarded_Proto: 6.6.6.6\r\nX_Real-IP: 6.6.6.6\r\n\r\n", &[200], Open, &["!6.6.6.6", "x-forwarded-for: 127.0.0.1"]),
    ("twins", b"GET / HTTP/1.1\r\nHost: a\r\nMy_Field: kept\r\n\r\n", &[200], Open, &["kept"]),
    ("9110 7.6.1", b"GET / HTTP/1.1\r\nHost: a\r\nConnection: X-Forwarded-For, Host, X-Mine\r\nX-Mine: gone\r\n\r\n", &[200], Open, &["!gone", "x-forwarded-for: 127.0.0.1", "host: a\r\n"]),
    ("6455 4.1", b"GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nContent-Length: 2\r\n\r\nhi", &[400], Open, &[]),
    ("9110 7.8", b"GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nGET /next HTTP/1.1\r\nHost: a\r\n\r\n", &[200, 200], Open, &["upgrade: websocket", "get /next "]),
    ("9110 7.8", b"GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n\x81\x05hello", &[200, 400], Closed, &["!hello"]),
    ("9113 3.1", b"GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABk\r\n\r\n", &[200], Open, &["!upgrade", "!http2-settings"]),
];

#[tokio::test]
async fn each_request_has_its_status_and_nothing_ambiguous_reaches_the_upstream() {
    let recorder = RecordingUpstream::new().await;
    let gateway = Gateway::start(recorder.upstream.address, "");
    let chunked = |(section, body, statuses, after, seen): &RequestCase| {
        let head: &[u8] =
            b"POST / HTTP/1.1\r\nHost: a\r\nTrailer: X-Sum, X-Forwarded-For, X_Real_IP, Forwarded\r\n\
            Transfer-Encoding: chunked\r\n\r\n";
        (*section, [head, body].concat(), *statuses, *after, *seen)
    };
    let plain = |(section, bytes, statuses, after, seen): &RequestCase| {
        (*section, bytes.to_vec(), *statuses, *after, *seen)
    };
    let cases: Vec<_> = CHUNK_CASES
        .iter()
        .map(chunked)
        .chain(
            [
                FRAMING_CASES,
                REQUEST_LINE_CASES,
                REQUEST_TARGET_CASES,
                HEADER_CASES,
            ]
            .concat()
            .iter()
            .map(plain),
        )
        .collect();
    assert!(cases.len() >= 120, "{}", cases.len());
    let mut failures = Vec::new();
    for (section, bytes, statuses, after, seen) in cases {
        let played = run_case(&gateway, &recorder, &bytes, statuses, after);
        let judged = match tokio::time::timeout(Duration::from_secs(10), played).await {
            Ok(Ok(upstream)) => check_forwarded_requests(&upstream, seen),
            Ok(Err(failure)) => Err(failure),
            Err(_) => Err("it hangs".to_owned()),
        };
        if let Err(failure) = judged {
            failures.push(format!("RFC {section}: {}: {failure}", bytes.escape_ascii()));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Sends `bytes`, and returns the bytes that reached the upstream, or a description of the mismatch.
async fn run_case(
    gateway: &Gateway,
    recorder: &RecordingUpstream,
    bytes: &[u8],
    statuses: &[u16],
    after: ExpectedConnectionState,
) -> Result<Vec<u8>, String> {
    let mut client = gateway.connect().await;
    client.stream.write_all(bytes).await.unwrap();
    for expected in statuses {
        let status = read_response_status(&mut client).await;
        if status != Some(*expected) {
            return Err(format!("{status:?} for {expected}"));
        }
    }
    let mut upstream = recorder.take_received_bytes();
    match after {
        Closed if !client.is_at_eof().await => return Err(format!("open: {:?}", client.read_buffer)),
        Closed => {}
        Open => {
            client.send("GET /in-step HTTP/1.1\r\nHost: a\r\n\r\n").await;
            let status = read_response_status(&mut client).await;
            if status != Some(200) {
                return Err(format!("{status:?} for the next request"));
            }
            upstream.extend(recorder.take_received_bytes());
        }
    }
    // Any delayed bytes would reach the upstream before this final request.
    let last = gateway
        .send_request("GET /after HTTP/1.1\r\nHost: a\r\n\r\n")
        .await;
    assert_eq!(last.status(), 200);
    upstream.extend(recorder.take_received_bytes());
    Ok(upstream)
}

/// The status of the next response, which is read to its end.
async fn read_response_status(client: &mut RawConnection) -> Option<u16> {
    let head = client.read_head().await?;
    if let Some(length) = head.header("content-length") {
        client.read_exact(length.parse().unwrap()).await;
    }
    Some(head.status())
}

/// Checks that each request in `upstream` is compliant according to an independent parser, and has the expected substrings.
pub(super) fn check_forwarded_requests(mut upstream: &[u8], expected: &[&str]) -> Result<(), String> {
    let mut texts = Vec::new();
    while let Some(length) = first_request_length(upstream) {
        let (message, rest) = upstream.split_at(length);
        let head = message.windows(4).position(|end| end == b"\r\n\r\n").unwrap() + 4;
        let result = HttpRequestData::analyze_raw_request(&message[..head]);
        // RFC 9110 §5.5 allows non-ASCII bytes in header values, but the independent parser does not.
        if result.tier != RequestSafetyTier::Compliant && message.is_ascii() {
            return Err(format!("{:?} in {}", result.message, message.escape_ascii()));
        }
        texts.push(String::from_utf8_lossy(message).to_string());
        upstream = rest;
    }
    if !upstream.is_empty() {
        return Err(format!("part of a request: {}", upstream.escape_ascii()));
    }
    texts.retain(|text| !text.starts_with("GET /in-step ") && !text.starts_with("GET /after "));
    let text = texts.concat();
    if text.is_empty() != expected.is_empty() {
        return Err(format!("upstream got {text:?}"));
    }
    let lower = text.to_ascii_lowercase();
    let is_wrong = |part: &&&str| match part.strip_prefix('!') {
        Some(part) => lower.contains(part),
        None => !text.contains(**part) && !lower.contains(**part),
    };
    match expected.iter().find(is_wrong) {
        Some(part) => Err(format!("{part:?} does not hold of {text:?}")),
        None => Ok(()),
    }
}

#[tokio::test]
async fn a_body_that_breaks_off_after_its_head_went_on_is_never_completed_upstream() {
    let recorder = RecordingUpstream::new().await;
    let gateway = Gateway::start(recorder.upstream.address, "");
    with_timeout(async {
        let mut client = gateway.connect().await;
        client
            .send("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n3\r\none\r\n")
            .await;
        while !String::from_utf8_lossy(&recorder.received_bytes.lock().unwrap()).contains("one") {
            tokio::task::yield_now().await;
        }
        client
            .send("5;\r\nhello\r\n0\r\n\r\nGET /smuggled HTTP/1.1\r\nHost: a\r\n\r\n")
            .await;
        let response = client.read_message().await;
        assert_eq!(response.status(), 400, "{}", response.head);
        assert_eq!(response.body_json()["message"], "invalid chunk extension");
        assert!(client.is_at_eof().await);
    })
    .await;
    let upstream = String::from_utf8(recorder.take_received_bytes()).unwrap();
    assert!(
        !upstream.contains("hello") && !upstream.contains("\r\n0\r\n"),
        "{upstream}"
    );
}

#[tokio::test]
async fn requests_over_the_limits_are_told_so() {
    let recorder = RecordingUpstream::new().await;
    let yaml = format!(
        "proxy:\n  request_line_bytes_max: 1024\n  header_bytes_max: 8192\n  headers_max: 8\n  body_bytes_max: 10\n\
         upstreams:\n  - name: up\n    targets: [http://{}]\n",
        recorder.upstream.address
    );
    let gateway = Gateway::start_with_defaults(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    let post = "POST / HTTP/1.1\r\nHost: a\r\n";
    let chunked = format!("{post}Transfer-Encoding: chunked\r\n\r\n");
    let long = "x".repeat(1024);
    let table = [
        (format!("GET /{long} HTTP/1.1\r\nHost: a\r\n\r\n"), 414),
        // Percent-encoding turns each character of the query into three for the upstream.
        (
            format!("GET /?{} HTTP/1.1\r\nHost: a\r\n\r\n", "<".repeat(300)),
            200,
        ),
        (
            format!("GET /?{} HTTP/1.1\r\nHost: a\r\n\r\n", "<".repeat(400)),
            414,
        ),
        (
            format!("GET / HTTP/1.1\r\nHost: a\r\n{}\r\n", "X: 1\r\n".repeat(8)),
            431,
        ),
        (
            format!("GET / HTTP/1.1\r\nHost: a\r\nX: {}\r\n\r\n", long.repeat(8)),
            431,
        ),
        (format!("{post}Content-Length: 10\r\n\r\n0123456789"), 200),
        (format!("{post}Content-Length: 11\r\n\r\n0123456789x"), 413),
        (format!("{chunked}a\r\n0123456789\r\n0\r\n\r\n"), 200),
        (format!("{chunked}9\r\n012345678\r\n2\r\n9x\r\n0\r\n\r\n"), 413),
    ];
    with_timeout(async {
        for (request, status) in table {
            let response = gateway.send_request(&request).await;
            assert_eq!(response.status(), status, "{}", &request[..80.min(request.len())]);
            let upstream = recorder.take_received_bytes();
            assert_eq!(upstream.is_empty(), status != 200);
        }
        let mut sender = gateway.connect_http2().await;
        for (path, fields, status) in [(long.as_str(), 0, 414), ("", 9, 431), ("", 2, 200)] {
            let mut request = Request::get(format!("http://a/{path}"));
            for number in 0..fields {
                request = request.header(format!("x-{number}"), "1");
            }
            let request = request.body(Full::<Bytes>::default()).unwrap();
            let response = sender.send_request(request).await.unwrap();
            assert_eq!(response.status(), status, "{fields} fields over HTTP/2");
        }
        for (length, status) in [(6_000, 200), (9_000, 431)] {
            let request = Request::get("http://a/").header("x", "x".repeat(length));
            let request = request.body(Full::<Bytes>::default()).unwrap();
            let response = sender.send_request(request).await.unwrap();
            assert_eq!(response.status(), status, "a field of {length} bytes over HTTP/2");
            let body = response.into_body().collect().await.unwrap().to_bytes();
            let says_why = String::from_utf8_lossy(&body).contains("request headers too large");
            assert_eq!(says_why, status == 431, "{body:?}");
        }
    })
    .await;
}

#[tokio::test]
async fn cookies_over_http2_are_one_field_of_all_their_bytes() {
    let recorder = RecordingUpstream::new().await;
    let yaml = format!(
        "proxy:\n  header_bytes_max: 8192\n  headers_max: 8\nupstreams:\n  - name: up\n    targets: [http://{}]\n",
        recorder.upstream.address
    );
    let gateway = Gateway::start_with_defaults(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    with_timeout(async {
        let mut sender = gateway.connect_http2().await;
        for (cookies, bytes, others, status) in [(150, 1, 7, 200), (150, 1, 8, 431), (150, 50, 0, 431)] {
            let mut request = Request::get("http://a/");
            for number in 0..others {
                request = request.header(format!("x-{number}"), "1");
            }
            for number in 0..cookies {
                request = request.header("cookie", format!("c{number}={}", "x".repeat(bytes)));
            }
            let request = request.body(Full::<Bytes>::default()).unwrap();
            let response = sender.send_request(request).await.unwrap();
            assert_eq!(
                response.status(),
                status,
                "{cookies} cookies of {bytes} bytes, and {others} fields"
            );
        }
    })
    .await;
    let upstream = String::from_utf8(recorder.take_received_bytes()).unwrap();
    assert_eq!(upstream.matches("cookie: ").count(), 1, "{upstream}");
    assert!(upstream.contains("; c149=x\r\n"), "{upstream}");
}

#[tokio::test]
async fn the_example_of_the_documentation_runs_with_its_limits() {
    let recorder = RecordingUpstream::new().await;
    let yaml = include_str!("../../../../docs/examples/http.yaml")
        .replace("127.0.0.1:8000", "127.0.0.1:0")
        .replace("127.0.0.1:9000", &recorder.upstream.address.to_string());
    let gateway = Gateway::start_from_yaml(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    let post = |length: usize| format!("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: {length}\r\n\r\n");
    with_timeout(async {
        let whole = format!("{}{}", post(1 << 20), "x".repeat(1 << 20));
        assert_eq!(gateway.send_request(&whole).await.status(), 200);
        assert_eq!(gateway.send_request(&post((1 << 20) + 1)).await.status(), 413);
        let long = format!("GET /{} HTTP/1.1\r\nHost: a\r\n\r\n", "x".repeat(4096));
        assert_eq!(gateway.send_request(&long).await.status(), 414);
    })
    .await;
}
