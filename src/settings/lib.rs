//! Parses and validates the configuration, and recognizes the paths and credentials of requests.
//!
//! This crate does no I/O: it takes text, and returns a configuration or all errors at once. Start at [`config`], which merges the file,
//! the environment and the flags.
//!
//! - [`path`] normalizes request paths for routes, limits and upstreams.
//! - [`client_ip`] determines the client address behind trusted proxies.
//! - [`consumers`] authenticates requests.
//! - [`document`] builds a configuration in code.
//! - [`yaml`] bounds the size, depth and aliases of YAML input.
//!
//! Without the Cargo feature `gateway`, the same configurations are accepted, but password hashes, JWT keys and log filters are not
//! parsed, and no password or token can be verified.

#![cfg_attr(
    not(feature = "gateway"),
    allow(
        dead_code,
        unused_imports,
        reason = "helpers of the modules that are left out"
    )
)]

pub mod client_ip;
pub mod config;
pub mod consumers;
pub mod document;
pub mod path;
pub mod yaml;
