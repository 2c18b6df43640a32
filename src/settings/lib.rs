//! What an operator says: one typed, checked configuration, and what requests are recognised by.
//!
//! In reading order:
//!
//! - [`path`]: the normal form of request paths, which routes match and limits count, and what upstreams receive.
//! - [`consumers`]: whom requests prove to be from, and by what.
//! - [`yaml`]: the bounds that every YAML reader applies.
//! - [`config`]: one typed, checked configuration from file, environment and flags.
//! - [`document`]: a configuration that a program writes.
//! - [`kong`]: Kong's declarative configuration to Weir's.
//!
//! Pure: texts come in, a configuration or every error at once goes out.

pub mod config;
pub mod consumers;
pub mod document;
pub mod kong;
pub mod path;
pub mod yaml;
