//! Runs all steps of the translation.
//!
//! - `pipeline`: the steps in order.
//! - `outcomes`: the result for each route, for `weir check`.

mod outcomes;
pub(crate) mod pipeline;

pub(crate) use outcomes::RouteOutcomes;
pub(crate) use pipeline::translate_with_outcomes;
pub use pipeline::{Translation, translate};
