//! The reasons why a request body cannot be read.

use thiserror::Error;

/// An error that occurs while a request body is read.
#[derive(Debug, Error)]
pub(crate) enum BodyError {
    #[error(transparent)]
    Http1(#[from] std::io::Error),
    #[error(transparent)]
    Http2(#[from] h2::Error),
    #[error("request body was taken over by a retry")]
    SupersededByRetry,
    #[error("request body too large")]
    TooLarge,
    #[error("request body sent too slowly")]
    TooSlow,
}
