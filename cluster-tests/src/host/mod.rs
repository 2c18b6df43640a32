//! The operating system resources of a node.
//!
//! - [`ports`]: reserves ports.
//! - [`process`]: resource usage and limits.
//! - [`clock`]: the test's clock, and skewed clocks for nodes.
//! - [`namespace`]: anonymous Linux namespaces.
//! - [`network`]: hosts in network namespaces.
//! - [`disk`]: a small disk that can be filled.

pub mod clock;
pub mod disk;
pub mod namespace;
pub mod network;
pub mod ports;
pub mod process;
