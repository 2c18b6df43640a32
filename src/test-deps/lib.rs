//! An empty crate that depends on the third-party crates of the whole workspace, with all features that any member enables.
//!
//! Cargo selects features for the packages of one command. Each member has this crate as a dev-dependency, so `cargo test -p CRATE`
//! selects the same features as `cargo test --workspace`, and reuses its build. `scripts/suites/crate-graph` checks that.
