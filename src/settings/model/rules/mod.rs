//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod definition;
pub(crate) mod headers;
pub(crate) mod selection;
pub(crate) mod selector;
