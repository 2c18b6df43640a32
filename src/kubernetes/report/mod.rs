//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod conditions;
pub(crate) mod diagnostics;
pub(crate) mod events;
pub(crate) mod status;
pub(crate) mod unenforced;
