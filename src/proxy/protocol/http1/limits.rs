//! The size limits of an HTTP/1 message.

/// The size limits of an HTTP/1 message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum bytes in a request line, excluding the line end.
    pub request_line_bytes_max: usize,
    /// The maximum bytes in the start line and headers. It also applies to a trailer section.
    pub head_bytes_max: usize,
    /// The maximum number of headers. It also applies to trailers.
    pub fields_max: usize,
    /// The maximum bytes in a request body that has no `Content-Length`.
    pub body_bytes_max: u64,
}
