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
mod error;
mod inbound;
mod min_rate;
mod replay;
pub(crate) mod request;
mod upload;

pub(crate) use discard::{CLOSING_DISCARD_TIMEOUT, DISCARDED_BYTES_MAX, LINGER_TIMEOUT, discard};
pub(crate) use error::BodyError;
pub(crate) use inbound::{BodySource, Http1Body, Http2Body, InboundBody};
pub(crate) use min_rate::MinByteRateCheck;
pub(crate) use replay::{ReplayBody, ReplayBuffer};
pub(crate) use request::{BodyProgress, RequestBody};
pub(crate) use upload::{ActiveUploads, ClientBody, UploadMonitor};
