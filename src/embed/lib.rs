//! A rate limiter that enforces one limit across processes, without Redis.
//!
//! Each [`RateLimiter`] is a node of a Weir cluster. It decides requests from counters in memory and replicates the counters
//! over UDP, to other copies of the application and to Weir gateway nodes.
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), weir_embed::Error> {
//! let limiter = weir_embed::RateLimiter::builder("app-1")
//!     .rule("per-user", "header:x-user", ["100/minute"])
//!     .gossip(([127, 0, 0, 1], 0).into())
//!     .start()
//!     .await?;
//!
//! let decision = limiter.check("per-user", "alice").await?;
//! assert!(decision.is_admitted());
//! assert_eq!(decision.remaining(), 99);
//!
//! limiter.shutdown().await
//! # }
//! ```
//!
//! - [`Builder`] sets the rules, peer discovery and the gossip key.
//! - [`RateLimiter::check`] decides one request.
//! - [`RateLimiter::layer`] returns a tower layer for axum, tonic and hyper.
//! - [`RateLimiter::problems`] lists the reasons why limits are not enforced as written.
//! - [`RateLimiter::shutdown`] sends the final counts and leaves the cluster.

mod builder;
mod decision;
mod error;
mod layer;
mod limiter;
mod node;
mod problem;
mod rule;

pub use builder::Builder;
pub use decision::Decision;
pub use error::Error;
pub use layer::{RateLimit, RateLimitLayer, ResponseFuture};
pub use limiter::RateLimiter;
pub use problem::Problem;
