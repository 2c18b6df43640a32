//! Writes the head of a response to a client. Pure.

use http::{Method, Request, Response, StatusCode, Version, header};
use hyper::body::Body;
use hyper::ext::ReasonPhrase;

use crate::protocol::headers::hop_by_hop::{accepts_trailers, content_length, says_close, says_keep_alive};
use crate::protocol::http1::{Encoder, has_no_content, write_field};

/// What the form of a response depends on.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Form {
    /// The client speaks HTTP/1.0.
    is_old: bool,
    is_head: bool,
    takes_trailers: bool,
    /// Another request may follow.
    pub(super) goes_on: bool,
}

impl Form {
    pub(super) fn of<B>(request: &Request<B>) -> Self {
        let (is_old, headers) = (request.version() == Version::HTTP_10, request.headers());
        Self {
            is_old,
            is_head: request.method() == Method::HEAD,
            takes_trailers: accepts_trailers(headers),
            goes_on: !says_close(headers) && (!is_old || says_keep_alive(headers)),
        }
    }
}

/// Writes the head of `response` with its `lines`, and says how its body is to be written. What delimits the body is said here alone, whatever
/// its fields say; `form` learns whether the connection goes on.
pub(super) fn write<B: Body>(
    response: &Response<B>,
    lines: &[u8],
    form: &mut Form,
    text: &mut Vec<u8>,
) -> Encoder {
    let (status, headers) = (response.status(), response.headers());
    let (length, encoder) = framing(response, *form);
    let switches = status == StatusCode::SWITCHING_PROTOCOLS;
    let is_closed = says_close(headers);
    form.goes_on &= !is_closed && !switches && encoder != Encoder::Rest;

    text.extend_from_slice(if form.is_old { b"HTTP/1.0 " } else { b"HTTP/1.1 " });
    text.extend_from_slice(status.as_str().as_bytes());
    text.push(b' ');
    let reason = response.extensions().get().map(ReasonPhrase::as_bytes);
    text.extend_from_slice(reason.unwrap_or(status.canonical_reason().unwrap_or_default().as_bytes()));
    text.extend_from_slice(b"\r\n");
    let is_chunked = matches!(encoder, Encoder::Chunked(_));
    for (name, value) in headers {
        match *name {
            header::CONTENT_LENGTH | header::TRANSFER_ENCODING => {}
            header::TRAILER if !is_chunked => {}
            _ => write_field(name, value.as_bytes(), text),
        }
    }
    text.extend_from_slice(lines);
    if let Some(length) = length {
        write_field(
            &header::CONTENT_LENGTH,
            itoa::Buffer::new().format(length).as_bytes(),
            text,
        );
    } else if is_chunked {
        text.extend_from_slice(b"transfer-encoding: chunked\r\n");
    }
    if form.goes_on && form.is_old {
        text.extend_from_slice(b"connection: keep-alive\r\n");
    } else if !form.goes_on && !is_closed && !switches {
        text.extend_from_slice(b"connection: close\r\n");
    }
    text.extend_from_slice(b"\r\n");
    encoder
}

/// The length that the head says, and how the body is written (RFC 9112 §6.3).
fn framing<B: Body>(response: &Response<B>, form: Form) -> (Option<u64>, Encoder) {
    let (status, headers, body) = (response.status(), response.headers(), response.body());
    let said = || content_length(headers);
    // RFC 9110 §8.6: a 304, and the answer to a HEAD, may tell of content that they do not have.
    if has_no_content(status) {
        return (
            said().filter(|_| status == StatusCode::NOT_MODIFIED),
            Encoder::Over,
        );
    }
    let known = if body.is_end_stream() {
        Some(0)
    } else {
        body.size_hint().exact()
    };
    if form.is_head {
        return (said().or(known.filter(|bytes| *bytes > 0)), Encoder::Over);
    }
    let length = known.or_else(said);
    let encoder = match length {
        Some(0) => Encoder::Over,
        Some(bytes) => Encoder::Length(bytes),
        None if form.is_old => Encoder::Rest,
        None if form.takes_trailers => Encoder::chunked(headers),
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

    /// A body of so many bytes, if that is known.
    struct Of(Option<u64>);

    impl Body for Of {
        type Data = Bytes;
        type Error = ();

        fn poll_frame(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, ()>>> {
            Poll::Pending
        }

        fn size_hint(&self) -> SizeHint {
            self.0.map(SizeHint::with_exact).unwrap_or_default()
        }
    }

    /// The fields of the response to `head`, how its body is written, and whether the connection goes on.
    fn answer(head: &str, status: u16, said: Option<u64>, bytes: Option<u64>) -> String {
        let mut reader = RequestReader::new(Limits {
            request_line_bytes_max: 100,
            head_bytes_max: 100,
            fields_max: 1,
            body_bytes_max: 0,
        });
        let mut request = Request::new(());
        let body = reader.read(&mut format!("{head}\r\n\r\n").as_str().into(), &mut request);
        assert!(body.unwrap().unwrap().is_over());
        let mut response = Response::builder().status(status).body(Of(bytes)).unwrap();
        response
            .headers_mut()
            .extend(said.map(|said| (header::CONTENT_LENGTH, said.into())));
        let (mut form, mut text) = (Form::of(&request), Vec::new());
        let encoder = write(&response, &[], &mut form, &mut text);
        let fields: Vec<_> = str::from_utf8(&text).unwrap().lines().skip(1).collect();
        format!("{}{encoder:?} {}", fields.join(", "), form.goes_on)
    }

    #[test]
    fn a_body_is_delimited_as_its_client_can_read_it_whatever_its_fields_say() {
        let (get, old) = ("GET / HTTP/1.1", "GET / HTTP/1.0\r\nConnection: Keep-Alive");
        assert_eq!(
            answer(get, 200, Some(9), Some(2)),
            "content-length: 2, Length(2) true"
        );
        assert_eq!(answer(get, 200, None, Some(0)), "content-length: 0, Over true");
        assert_eq!(
            answer(get, 200, None, None),
            "transfer-encoding: chunked, Chunked([]) true"
        );
        assert_eq!(answer(get, 204, Some(9), Some(9)), "Over true");
        assert_eq!(answer(get, 304, Some(9), Some(0)), "content-length: 9, Over true");
        assert_eq!(
            answer("HEAD / HTTP/1.1", 200, Some(9), Some(0)),
            "content-length: 9, Over true"
        );
        assert_eq!(answer(old, 204, None, None), "connection: keep-alive, Over true");
        assert_eq!(answer(old, 200, None, None), "connection: close, Rest false");
        for last in ["GET / HTTP/1.0", "GET / HTTP/1.1\r\nConnection: te, CLOSE"] {
            assert_eq!(answer(last, 204, None, None), "connection: close, Over false");
        }
    }
}
