//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod context;
pub(crate) mod document;
mod routes;
mod rules;
mod unsupported;
