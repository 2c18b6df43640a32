//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod certificates;
pub(crate) mod hostname;
pub(crate) mod manifest;
pub mod objects;
pub(crate) mod parse;
pub(crate) mod reference_grants;
pub(crate) mod spec;
