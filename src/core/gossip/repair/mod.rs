//! TODO: the job of this folder, and its modules in reading order.

pub(super) mod catch_up;
pub(super) mod digest;
pub(super) mod flow_control;
