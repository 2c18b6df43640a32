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
//! - [`Builder`] sets the rules, peer discovery and the gossip key. [`RateLimiter::local`] needs only rules.
//! - [`RateLimiter::check`] decides one request. [`RateLimiter::request`] adds a cost, a tier, a peek, concurrency slots and refunds.
//! - [`RateLimiter::layer`] and [`RateLimiter::layer_builder`] return a tower layer for axum, tonic and hyper.
//! - [`RateLimiter::counts`] returns the numbers of admitted and denied requests.
//! - [`RateLimiter::problems`] lists the reasons why limits are not enforced as written.
//! - [`RateLimiter::shutdown`] sends the final counts and leaves the cluster.
//!
//! The default feature `dns` adds SRV records and `dns.servers` to peer discovery. Without it, the C library resolves names.

// The modules, in reading order:
// - `builder`: collects and validates the settings.
// - `limiter`: the handle that an application holds.
// - `request`: one request and its permit.
// - `decision`, `counts`, `problem` and `error`: the public results.
// - `layer`: the tower middleware.
// - `rule`: turns a rule and a key into a charge.
// - `node`: the cluster member that decides charges.
mod builder;
mod counts;
mod decision;
mod error;
mod layer;
mod limiter;
mod node;
mod problem;
mod request;
mod rule;

pub use builder::Builder;
pub use counts::Counts;
pub use decision::{Decision, Denial};
pub use error::Error;
pub use layer::{LayerBuilder, OnRejection, RateLimit, RateLimitLayer, Rejection, ResponseFuture};
pub use limiter::RateLimiter;
pub use problem::Problem;
pub use request::{Permit, Request};
