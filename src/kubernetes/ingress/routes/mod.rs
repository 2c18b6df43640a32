//! TODO: the job of this folder, and its modules in reading order.

pub(super) mod builder;
pub(super) mod encoding;
mod matching;
pub(super) mod paths;
mod redirects;
mod rewrites;
mod snippets;
