//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod socket;
pub(crate) mod stream;
pub(crate) mod tls;
pub(crate) mod write_through;
