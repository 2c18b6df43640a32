//! Writes the head of a response to a client. Does no I/O.

use http::{Method, Request, Response, StatusCode, Version, header};
use hyper::body::Body;
use hyper::ext::ReasonPhrase;

use crate::protocol::headers::hop_by_hop::{
    accepts_trailers, content_length, has_connection_close, requests_keep_alive,
};
use crate::protocol::http1::{Encoder, has_no_content, write_field};

/// The properties of a request that determine how its response is framed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ResponseOptions {
    /// Whether the client uses HTTP/1.0.
    is_http10: bool,
    is_head: bool,
    accepts_trailers: bool,
    /// Whether another request may follow on the connection.
    pub(super) keep_alive: bool,
}

impl ResponseOptions {
    pub(super) fn new<B>(request: &Request<B>) -> Self {
        let (is_http10, headers) = (request.version() == Version::HTTP_10, request.headers());
        Self {
            is_http10,
            is_head: request.method() == Method::HEAD,
            accepts_trailers: accepts_trailers(headers),
            keep_alive: !has_connection_close(headers) && (!is_http10 || requests_keep_alive(headers)),
        }
    }
}

/// Writes the head of `response` with its preformatted header `lines`, and returns the encoder for its body. The framing
/// headers are generated here, replacing those of the response. Updates `keep_alive` in `options`.
pub(super) fn write_response_head<B: Body>(
    response: &Response<B>,
    lines: &[u8],
    options: &mut ResponseOptions,
    out: &mut Vec<u8>,
) -> Encoder {
    let (status, headers) = (response.status(), response.headers());
    let (length, encoder) = choose_body_framing(response, *options);
    let is_upgrade = status == StatusCode::SWITCHING_PROTOCOLS;
    let has_close = has_connection_close(headers);
    options.keep_alive &= !has_close && !is_upgrade && encoder != Encoder::UntilClose;

    let version = if options.is_http10 {
        b"HTTP/1.0 "
    } else {
        b"HTTP/1.1 "
    };
    out.extend_from_slice(version);
    out.extend_from_slice(status.as_str().as_bytes());
    out.push(b' ');
    let reason = response.extensions().get().map(ReasonPhrase::as_bytes);
    out.extend_from_slice(reason.unwrap_or(status.canonical_reason().unwrap_or_default().as_bytes()));
    out.extend_from_slice(b"\r\n");
    let is_chunked = matches!(encoder, Encoder::Chunked(_));
    for (name, value) in headers {
        match *name {
            header::CONTENT_LENGTH | header::TRANSFER_ENCODING => {}
            header::TRAILER if !is_chunked => {}
            _ => write_field(name, value.as_bytes(), out),
        }
    }
    out.extend_from_slice(lines);
    if let Some(length) = length {
        let mut digits = itoa::Buffer::new();
        write_field(&header::CONTENT_LENGTH, digits.format(length).as_bytes(), out);
    } else if is_chunked {
        out.extend_from_slice(b"transfer-encoding: chunked\r\n");
    }
    if options.keep_alive && options.is_http10 {
        out.extend_from_slice(b"connection: keep-alive\r\n");
    } else if !options.keep_alive && !has_close && !is_upgrade {
        out.extend_from_slice(b"connection: close\r\n");
    }
    out.extend_from_slice(b"\r\n");
    encoder
}

/// Returns the `Content-Length` to send, if any, and the encoder for the body (RFC 9112 §6.3).
fn choose_body_framing<B: Body>(response: &Response<B>, options: ResponseOptions) -> (Option<u64>, Encoder) {
    let (status, headers, body) = (response.status(), response.headers(), response.body());
    let declared = || content_length(headers);
    // RFC 9110 §8.6: a 304, and the response to a HEAD, may declare the length of a body that they omit.
    if has_no_content(status) {
        let length = declared().filter(|_| status == StatusCode::NOT_MODIFIED);
        return (length, Encoder::Done);
    }
    let known = body.is_end_stream().then_some(0);
    let known = known.or_else(|| body.size_hint().exact());
    if options.is_head {
        return (declared().or(known.filter(|bytes| *bytes > 0)), Encoder::Done);
    }
    let length = known.or_else(declared);
    let encoder = match length {
        Some(0) => Encoder::Done,
        Some(bytes) => Encoder::Length(bytes),
        None if options.is_http10 => Encoder::UntilClose,
        None if options.accepts_trailers => Encoder::chunked(headers),
        None => Encoder::Chunked(Vec::new()),
    };
    (length, encoder)
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::task::{Context, Poll};

    use bytes::Bytes;
    use hyper::body::{Frame, SizeHint};

    use super::*;
    use crate::protocol::http1::{Limits, RequestReader};

    /// A body with an optional known length.
    struct SizedBody(Option<u64>);

    impl Body for SizedBody {
        type Data = Bytes;
        type Error = ();

        fn poll_frame(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, ()>>> {
            Poll::Pending
        }

        fn size_hint(&self) -> SizeHint {
            self.0.map(SizeHint::with_exact).unwrap_or_default()
        }
    }

    /// Returns the headers of the response to `head`, its body encoding, and whether the connection is kept alive.
    fn render_response_head(head: &str, status: u16, declared: Option<u64>, bytes: Option<u64>) -> String {
        let mut reader = RequestReader::new(Limits {
            request_line_bytes_max: 100,
            head_bytes_max: 100,
            fields_max: 1,
            body_bytes_max: 0,
        });
        let mut request = Request::new(());
        let body = reader.read_head(&mut format!("{head}\r\n\r\n").as_str().into(), &mut request);
        assert!(body.unwrap().unwrap().is_done());
        let mut response = Response::builder().status(status).body(SizedBody(bytes)).unwrap();
        response
            .headers_mut()
            .extend(declared.map(|declared| (header::CONTENT_LENGTH, declared.into())));
        let (mut options, mut out) = (ResponseOptions::new(&request), Vec::new());
        let encoder = write_response_head(&response, &[], &mut options, &mut out);
        let fields: Vec<_> = str::from_utf8(&out).unwrap().lines().skip(1).collect();
        format!("{}{encoder:?} {}", fields.join(", "), options.keep_alive)
    }

    #[test]
    fn a_body_is_delimited_as_its_client_can_read_it_whatever_its_fields_say() {
        let (get, old) = ("GET / HTTP/1.1", "GET / HTTP/1.0\r\nConnection: Keep-Alive");
        assert_eq!(
            render_response_head(get, 200, Some(9), Some(2)),
            "content-length: 2, Length(2) true"
        );
        assert_eq!(
            render_response_head(get, 200, None, Some(0)),
            "content-length: 0, Done true"
        );
        assert_eq!(
            render_response_head(get, 200, None, None),
            "transfer-encoding: chunked, Chunked([]) true"
        );
        assert_eq!(render_response_head(get, 204, Some(9), Some(9)), "Done true");
        assert_eq!(
            render_response_head(get, 304, Some(9), Some(0)),
            "content-length: 9, Done true"
        );
        assert_eq!(
            render_response_head("HEAD / HTTP/1.1", 200, Some(9), Some(0)),
            "content-length: 9, Done true"
        );
        assert_eq!(
            render_response_head(old, 204, None, None),
            "connection: keep-alive, Done true"
        );
        assert_eq!(
            render_response_head(old, 200, None, None),
            "connection: close, UntilClose false"
        );
        for last in ["GET / HTTP/1.0", "GET / HTTP/1.1\r\nConnection: te, CLOSE"] {
            assert_eq!(
                render_response_head(last, 204, None, None),
                "connection: close, Done false"
            );
        }
    }
}
