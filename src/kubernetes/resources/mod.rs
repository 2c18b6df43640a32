//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod certificates;
pub(crate) mod hostname;
pub(crate) mod kind;
pub(crate) mod manifest;
pub(crate) mod names;
pub mod objects;
pub(crate) mod parse;
pub(crate) mod problem;
pub(crate) mod reference_grants;
pub(crate) mod spec;
