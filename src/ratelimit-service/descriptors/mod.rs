//! Finds the configured limit for the descriptor of a request. Does no I/O.
//!
//! - `tree`: the configured descriptors, and the matching order.
//! - `wildcard`: patterns with `*`.
//! - `matcher`: binds the tree to the active rules.

pub(crate) mod matcher;
pub(crate) mod tree;
mod wildcard;
