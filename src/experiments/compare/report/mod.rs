//! TODO: the job of this folder, and its modules in reading order.

mod charts;
pub(super) mod html;
pub(super) mod summary;
