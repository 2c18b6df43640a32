//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod charge;
pub(crate) mod metering;
pub mod usage;
