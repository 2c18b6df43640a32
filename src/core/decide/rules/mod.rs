//! The rules that decisions read.
//!
//! - `active`: the active rules, each at a stable index.
//! - `compiled`: their precomputed IDs, limits and header names.
//! - `window`, `non_window`: one window of a rule; its bucket, concurrency limit, queue and ban.
//! - `amendment`: runtime changes on top of the configuration.

pub(super) mod active;
pub(crate) mod amendment;
pub(crate) mod compiled;
pub(super) mod non_window;
pub(crate) mod window;
