//! TODO: the job of this folder, and its modules in reading order.

mod json;
pub(super) mod settings;
pub(super) mod timeouts;
pub(crate) mod upstream;
mod values;
