//! Loads the descriptor configuration of envoyproxy/ratelimit, and watches it for changes.
//!
//! - `loader`: validates descriptors and builds the tree.
//! - `yaml`: the file format.
//! - `files`: polls the configuration directory.
//! - `xds`: subscribes to an xDS server.

pub(super) mod files;
pub(super) mod loader;
pub(super) mod xds;
pub(super) mod yaml;
