//! The tower middleware.
//!
//! - `builder`: collects and validates the options of a layer.
//! - `service`: the layer, its service and its response future.
//! - `charges`: derives the keys, tier and cost of a request.
//! - `rejection`: the response to a rejected request.
//! - `headers`: the rate limit headers.

mod builder;
mod charges;
mod headers;
mod rejection;
mod service;

pub use builder::LayerBuilder;
pub use rejection::Rejection;
pub use service::{OnRejection, RateLimit, RateLimitLayer, ResponseFuture};
