//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod diagnostics;
pub(crate) mod files;
pub(crate) mod placeholders;
pub(crate) mod record;
pub(crate) mod substitutions;
