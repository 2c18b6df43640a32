//! Serializes a body with its framing. Does no I/O.

use std::io::Write as _;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, header};
use hyper::body::Frame;

use super::buffer::write::WriteBuffer;
use super::parsed_head::write_field;

/// A body encoder, whose state is the framing of the body (RFC 9112 §6) and the position in it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Encoder {
    /// This many bytes of a fixed-length body remain.
    Length(u64),
    /// A chunked body, with the names of the announced trailers.
    Chunked(Vec<HeaderName>),
    /// The body ends when the connection closes.
    UntilClose,
    /// The whole body has been written.
    Done,
}

/// The error for a body that is shorter than its `Content-Length`.
#[derive(Debug)]
pub(crate) struct BodyTooShort;

impl Encoder {
    /// Creates a chunked encoder that forwards the trailers announced in `headers`.
    pub(crate) fn chunked(headers: &HeaderMap) -> Self {
        let lines = headers.get_all(header::TRAILER).iter();
        let names = lines.flat_map(|line| line.as_bytes().split(|&b| b == b','));
        let names = names.filter_map(|name| HeaderName::from_bytes(name.trim_ascii()).ok());
        Self::Chunked(names.filter(is_allowed_trailer).collect())
    }

    pub(crate) fn is_done(&self) -> bool {
        matches!(self, Self::Done)
    }

    /// Appends `frame` to `output`, which must have capacity. `None` ends the body.
    pub(crate) fn encode(
        &mut self,
        frame: Option<Frame<Bytes>>,
        is_last: bool,
        output: &mut WriteBuffer,
    ) -> Result<(), BodyTooShort> {
        match (&mut *self, frame.map(Frame::into_data)) {
            (Self::Length(left), Some(Ok(mut data))) => {
                // Bytes beyond the declared length would be read as another message.
                data.truncate(usize::try_from(*left).unwrap_or(usize::MAX));
                *left -= data.len() as u64;
                output.put(data, b"");
                if *left == 0 {
                    *self = Self::Done;
                }
            }
            (Self::Length(_), Some(Err(_))) | (Self::Done, _) => {}
            (Self::Length(_), None) => return Err(BodyTooShort),
            (Self::UntilClose, Some(Ok(data))) => output.put(data, b""),
            (Self::UntilClose, _) => *self = Self::Done,
            (Self::Chunked(_), Some(Ok(data))) if data.is_empty() => {}
            (Self::Chunked(_), Some(Ok(data))) => {
                // Writing to memory never fails.
                let _ = write!(output.buffer_mut(), "{:X}\r\n", data.len());
                if is_last {
                    output.put(data, b"\r\n0\r\n\r\n");
                    *self = Self::Done;
                } else {
                    output.put(data, b"\r\n");
                }
            }
            (Self::Chunked(announced), frame) => {
                let trailers = frame.and_then(|frame| frame.err()?.into_trailers().ok());
                let text = output.buffer_mut();
                text.extend_from_slice(b"0\r\n");
                for (name, value) in trailers.iter().flatten() {
                    if announced.contains(name) {
                        write_field(name, value.as_bytes(), text);
                    }
                }
                text.extend_from_slice(b"\r\n");
                *self = Self::Done;
            }
        }
        Ok(())
    }
}

/// Returns whether `name` may be a trailer. Headers that control how a message is framed or processed may not (RFC 9110
/// §6.5.1).
fn is_allowed_trailer(name: &HeaderName) -> bool {
    !matches!(
        *name,
        header::AUTHORIZATION
            | header::CACHE_CONTROL
            | header::CONTENT_ENCODING
            | header::CONTENT_LENGTH
            | header::CONTENT_RANGE
            | header::CONTENT_TYPE
            | header::HOST
            | header::MAX_FORWARDS
            | header::SET_COOKIE
            | header::TRAILER
            | header::TRANSFER_ENCODING
            | header::TE
    )
}
