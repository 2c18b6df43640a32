//! The protocol errors of an HTTP/1 message, each with its status and message.

use http::StatusCode;

/// Declares [`Violation`] from a table of its variants and their messages.
macro_rules! violations {
    ($(#[$doc:meta])* pub enum Violation { $($(#[$about:meta])* $variant:ident => $message:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
        pub enum Violation { $($(#[$about])* #[error($message)] $variant,)* }

        impl Violation {
            /// All variants, in the order of their discriminants.
            pub const ALL: [Self; [$($message),*].len()] = [$(Self::$variant),*];

            /// Returns the error message for the sender.
            #[must_use]
            pub fn message(self) -> &'static str {
                match self { $(Self::$variant => $message,)* }
            }
        }
    };
}

violations! {
    /// A rule of RFC 9112 that a message breaks, or a limit that it exceeds.
    pub enum Violation {
        /// A line that does not end in CR LF (RFC 9112 §2.2).
        LineEnd => "line does not end with CRLF",
        /// A request line that is not `method SP target SP version` (RFC 9112 §3).
        RequestLine => "invalid request line",
        /// A status line that is not `version SP status [SP reason]` (RFC 9112 §4).
        StatusLine => "invalid status line",
        /// A version other than 1.0 and 1.1 (RFC 9110 §15.6.6).
        Version => "unsupported HTTP version",
        /// The CONNECT method, which a gateway does not support (RFC 9110 §9.3.6).
        Connect => "method not allowed",
        /// A target that has none of the forms of RFC 9112 §3.2, or has forbidden characters.
        Target => "invalid request target",
        /// The authority of an absolute target is not a host with an optional port (RFC 9112 §3.2.2).
        Authority => "invalid Host header",
        /// The request line is longer than allowed (RFC 9112 §3).
        TargetTooLong => "request target too long",
        /// A field name that is not a token (RFC 9110 §5.1).
        FieldName => "invalid header name",
        /// Whitespace between a field name and its colon (RFC 9112 §5.1).
        SpaceBeforeColon => "whitespace between header name and colon",
        /// A field value with control characters (RFC 9110 §5.5).
        FieldValue => "control character in header value",
        /// A line that starts with whitespace, as a continuation or before the first field (RFC 9112 §5.2, §2.2).
        Folded => "obsolete line folding in header",
        /// More fields than allowed (RFC 6585 §5).
        TooManyFields => "too many request headers",
        /// The start line and headers exceed the size limit (RFC 6585 §5).
        HeadTooLarge => "request headers too large",
        /// Both Content-Length and Transfer-Encoding are present (RFC 9112 §6.1).
        LengthAndCoding => "both Content-Length and Transfer-Encoding are present",
        /// A Content-Length that is not a number (RFC 9110 §8.6).
        Length => "invalid Content-Length",
        /// More than one Content-Length (RFC 9112 §6.3).
        SeveralLengths => "multiple Content-Length values",
        /// A transfer coding that Weir does not forward (RFC 9112 §6.1).
        Coding => "unsupported Transfer-Encoding: only chunked is supported",
        /// `chunked` is not the last coding, or appears more than once (RFC 9112 §6.1, §6.3).
        CodingOrder => "invalid Transfer-Encoding: chunked must appear once, as the final coding",
        /// Transfer-Encoding in HTTP/1.0 (RFC 9112 §6.1).
        CodingInOldVersion => "Transfer-Encoding is not allowed in HTTP/1.0",
        /// A chunk that is not `size [extensions] CR LF data CR LF` (RFC 9112 §7.1).
        Chunk => "invalid chunk in body",
        /// A chunk extension is not `; name [= value]`, or the extensions are too long (RFC 9112 §7.1.1).
        ChunkExtension => "invalid chunk extension",
        /// A trailer section that is malformed or too long (RFC 9112 §7.1.2).
        Trailer => "invalid trailer section",
        /// The body exceeds the size limit (RFC 9110 §15.5.14).
        BodyTooLarge => "request body too large",
        /// The body has stalled, or arrives below the minimum rate (RFC 9110 §15.5.9).
        BodyTooSlow => "request sent too slowly",
        /// An upstream sent bytes that belong to no response (RFC 9112 §9.3.1).
        Unexpected => "unexpected data outside of a response",
    }
}

impl Violation {
    /// Returns the response status for a client that commits this violation.
    #[must_use]
    pub fn status(self) -> StatusCode {
        match self {
            Self::Connect => StatusCode::METHOD_NOT_ALLOWED,
            Self::BodyTooSlow => StatusCode::REQUEST_TIMEOUT,
            Self::BodyTooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            Self::TargetTooLong => StatusCode::URI_TOO_LONG,
            Self::TooManyFields | Self::HeadTooLarge => StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE,
            Self::Coding => StatusCode::NOT_IMPLEMENTED,
            Self::Version => StatusCode::HTTP_VERSION_NOT_SUPPORTED,
            _ => StatusCode::BAD_REQUEST,
        }
    }
}

impl From<Violation> for std::io::Error {
    fn from(violation: Violation) -> Self {
        Self::new(std::io::ErrorKind::InvalidData, violation)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_has_every_violation_at_the_place_of_its_discriminant() {
        for (place, violation) in Violation::ALL.into_iter().enumerate() {
            assert_eq!(violation as usize, place, "{violation:?}");
        }
        assert_eq!(Violation::Unexpected as usize + 1, Violation::ALL.len());
    }
}
