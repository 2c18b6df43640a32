//! The size limits of an HTTP/1 message.

/// What a message may have at most.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Bytes of a request line, without its end.
    pub request_line_bytes_max: usize,
    /// Bytes of a head; a trailer section may have as many.
    pub head_bytes_max: usize,
    /// Fields of a head; a trailer section may have as many.
    pub fields_max: usize,
    /// Bytes of a request's body that has no Content-Length.
    pub body_bytes_max: u64,
}
