//! The rules that decisions read.
//!
//! - `active`: the rules in force, each at a stable position.
//! - `compiled`: their precomputed IDs, limits and header names.
//! - `amendment`: runtime changes on top of the configuration.
//! - `networks`: sets of IP networks.

pub(super) mod active;
pub(crate) mod amendment;
pub(crate) mod compiled;
pub(super) mod networks;
pub(super) mod non_window;
