//! The body of a request on its way from the client to an upstream: streamed frame by frame, trailers included.
//!
//! [`RequestBody::new`] builds the chain that watches it. [`Inbound`] is what the client's connection has. [`ClientBody`] is
//! the client's side: how much comes, how fast, and what is left of it. [`RequestBody`] is the upstream's: how far it has
//! come, and whether it can be sent again. Nothing is collected but what may have to be, and the [`Buffered`] body of an
//! LLM request.

#![expect(
    clippy::disallowed_methods,
    reason = "a shell: bodies are timed by a real clock"
)]

mod copy;
pub(crate) mod discard;
pub(crate) mod error;
mod inbound;
pub(crate) mod min_rate;
mod replay;
pub(crate) mod request;
pub(crate) mod upload;

use std::cell::Cell;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use thiserror::Error;
use tokio::time::Instant;

use super::headers::sanitize::drop_untrusted_trailers;
pub(crate) use crate::exchange::llm::buffered_body::Buffered;
pub(crate) use discard::{DISCARDED_BYTES_MAX, LAST_PATIENCE, SILENCE_MAX, discard};
pub(crate) use inbound::{BodySource, Inbound, MessageBody, StreamBody};
pub(crate) use min_rate::Rate;
pub(crate) use replay::{Kept, Replay};
pub(crate) use upload::{ClientBody, Motion, Uploads};
