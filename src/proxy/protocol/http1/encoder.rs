//! Serializes a body with its framing. Pure.

use std::io::Write as _;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, header};
use hyper::body::Frame;

use super::buffer::write::WriteBuffer;
use super::parsed_head::write_field;

/// How a body is delimited (RFC 9112 §6), and how much of it is left.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Encoder {
    /// So many bytes are to come.
    Length(u64),
    /// With the trailers that may follow.
    Chunked(Vec<HeaderName>),
    /// By the end of the connection.
    UntilClose,
    /// All of it is written.
    Done,
}

/// A body is shorter than its head says.
#[derive(Debug)]
pub(crate) struct BodyTooShort;

impl Encoder {
    /// Chunks, and those trailers that `headers` announce.
    pub(crate) fn chunked(headers: &HeaderMap) -> Self {
        let lines = headers.get_all(header::TRAILER).iter();
        let names = lines.flat_map(|line| line.as_bytes().split(|&b| b == b','));
        let names = names.filter_map(|name| HeaderName::from_bytes(name.trim_ascii()).ok());
        Self::Chunked(names.filter(is_allowed_trailer).collect())
    }

    pub(crate) fn is_done(&self) -> bool {
        matches!(self, Self::Done)
    }

    /// Puts the next frame into `unsent`, which has room; nothing: the end.
    pub(crate) fn encode(
        &mut self,
        frame: Option<Frame<Bytes>>,
        is_last: bool,
        output: &mut WriteBuffer,
    ) -> Result<(), BodyTooShort> {
        match (&mut *self, frame.map(Frame::into_data)) {
            (Self::Length(left), Some(Ok(mut data))) => {
                // No byte over what the head says, which would be taken for another message.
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
                // To write to memory never fails.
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

/// Whether a field may stand behind the body: none that says how the message is to be read or taken (RFC 9110 §6.5.1).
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
