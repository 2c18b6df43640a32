//! The state of simulated requests.
//!
//! - `request`: a request, and the report of its waits.
//! - `waiting`: the requests that wait for a lease or for tokens.
//! - `slots`: admitted requests that have concurrency slots or holds.

pub(crate) mod request;
pub(crate) mod slots;
pub(crate) mod waiting;
