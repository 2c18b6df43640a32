//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod forms;
pub(crate) mod values;
pub(crate) mod setting;
pub(crate) mod section_reader;

