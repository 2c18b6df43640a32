//! The value types that the configuration and the limiter share. This crate has no counters and does no I/O.
//!
//! Start at [`Rule`]. The folders, in reading order:
//!
//! - `rule`: rules, their limits, selectors and costs.
//! - `time`: instants, periods and windows.
//! - `key`: identities, and the keys of counters.
//! - `cluster`: node IDs, sync modes and protocol parameters.
//! - [`text`]: escaping of untrusted text for logs and terminals.
//!
//! `weir-core` re-exports these types. Crates that need no limiter import them from here, so that a change of the limiter does not
//! recompile them.

mod cluster;
mod key;
mod rule;
pub mod text;
mod time;

pub use cluster::*;
pub use key::*;
pub use rule::*;
pub use time::*;
