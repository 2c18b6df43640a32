//! Runs all steps of the translation.
//!
//! - `pipeline`: the steps in order.
//! - `protection`: keeps the requests of invalid protected rules from other routes.
//! - `overtaken`: finds the routes to close while others apply ahead of a stalled namespace.
//! - `outcomes`: the result for each route, for `weir check`.

mod outcomes;
mod overtaken;
pub(crate) mod pipeline;
mod protection;

pub(crate) use outcomes::RouteOutcomes;
pub(crate) use pipeline::translate_with_outcomes;
pub use pipeline::{Translation, translate};
