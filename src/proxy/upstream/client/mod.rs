//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod body_timeout;
pub(super) mod connection_count;
pub(crate) mod http1;
pub(super) mod http2;
pub(super) mod late_upload;
pub(crate) mod message;
pub(super) mod pending_queue;
pub(super) mod socket;
