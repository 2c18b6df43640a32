//! TODO: the job of this folder, and its modules in reading order.

pub(super) mod active;
pub(crate) mod amendment;
pub(crate) mod compiled;
pub(super) mod networks;
