//! Builds and queues outgoing frames.
//!
//! - `compose`: cuts logs into deltas, and packs them into frames.
//! - `outbox`: the frames that wait to be sent.
//! - `pacer`: a rate limit for messages.

pub(super) mod compose;
pub(crate) mod outbox;
pub(crate) mod pacer;
