//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod forms;
pub(crate) mod section_reader;
pub(crate) mod setting;
pub(crate) mod values;

mod from_text;
