//! The reasons why a request body cannot be read.

use crate::protocol::headers::sanitize::drop_untrusted_trailers;
use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use std::cell::Cell;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use thiserror::Error;
use tokio::time::Instant;

/// Why the body of a request broke off.
#[derive(Debug, Error)]
pub(crate) enum BodyError {
    #[error(transparent)]
    Message(#[from] std::io::Error),
    #[error(transparent)]
    Stream(#[from] h2::Error),
    #[error("request body was taken over by a retry")]
    Superseded,
    #[error("request body too large")]
    TooLarge,
    #[error("request body sent too slowly")]
    TooSlow,
}
