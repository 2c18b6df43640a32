//! TODO: the job of this folder, and its modules in reading order.

pub(super) mod files;
pub(super) mod loader;
pub(super) mod xds;
pub(super) mod yaml;
