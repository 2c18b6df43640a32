//! One module for each command, named after it, with a `run` function. The experimental commands are in `weir-experiments`.
//!
//! - [`run`], `ratelimit`: start a node.
//! - [`check`], [`convert`]: validate or convert a configuration.
//! - [`status`], [`mode`], [`limits`], `usage`, [`roster`]: query or change a running cluster through the admin API.
//! - [`keygen`], [`schema`], [`completions`], [`man`]: generate keys and reference files.
//! - `helm_hook`: the Jobs of the Helm chart.

pub mod check;
pub mod completions;
pub mod convert;
#[cfg(feature = "kubernetes")]
pub(crate) mod helm_hook;
pub mod keygen;
pub mod limits;
pub mod man;
pub mod mode;
pub(crate) mod ratelimit;
pub mod roster;
pub mod run;
pub mod schema;
pub mod status;
pub(crate) mod usage;
