//! TODO: the job of this folder, and its modules in reading order.

pub(super) mod timeouts;
mod json;
mod values;
pub(crate) mod upstream;
pub(super) mod settings;

