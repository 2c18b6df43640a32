//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod conditions;
pub(crate) mod events;
pub(crate) mod unenforced;
