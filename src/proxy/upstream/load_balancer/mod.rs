//! Selects the endpoint of a request.
//!
//! - `worker`: one worker's load balancer for one upstream.
//! - `algorithms`: round robin and least request.
//! - `ring_hash`, `hash_key`: consistent hashing.
//! - `tried`: the endpoints that a retry avoids.

pub(crate) mod algorithms;
pub(crate) mod hash_key;
pub(super) mod ring_hash;
pub(super) mod tried;
pub(crate) mod worker;
