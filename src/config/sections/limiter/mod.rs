//! The sections that configure the limiter, apart from rules.
//!
//! - `limits`: settings shared by all rules.
//! - `snapshot`: counter persistence.
//! - `ratelimit`: the rate limit service.
//! - `descriptors`: its domains and descriptors.

pub(crate) mod descriptors;
pub(crate) mod limits;
pub(crate) mod ratelimit;
pub(crate) mod snapshot;
