//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod arguments;
pub(crate) mod consumers_file;
pub(crate) mod layer;
pub(crate) mod resolve;
pub(crate) mod secrets;
mod yaml_errors;
pub(crate) mod yaml_parser;
