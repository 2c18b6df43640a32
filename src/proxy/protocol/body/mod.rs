//! The body of a request, streamed frame by frame from the client to an upstream, trailers included. It is kept in memory
//! only for retries and mirrors.
//!
//! - `inbound`: the body as the client's connection provides it.
//! - `upload`, `min_rate`: enforce its size limit and minimum rate.
//! - `request`: the body as the upstream connection reads it.
//! - `replay`, `copy`: keep it for retries and mirrors.
//! - `discard`: drains an unwanted body.
//! - `error`: the reasons why reading fails.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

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
