//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod body_timeout;
pub(crate) mod http1;
pub(super) mod http2;
pub(super) mod late_upload;
pub(super) mod socket;
