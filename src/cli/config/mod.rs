//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod host_checks;
pub(crate) mod kong;
pub(crate) mod load;
pub(crate) mod secrets;
pub(crate) mod text_file;
pub(crate) mod unknown_variables;
