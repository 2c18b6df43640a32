//! A fake Kubernetes API server. It stores objects, paginates lists and serves watches like the real one, and injects faults.
//!
//! - `resource`: the resource types.
//! - `store`: objects, events, faults and recorded calls.
//! - `server`: the listener, and the methods that tests call.
//! - `handlers`: discovery, list, watch and write requests.
//! - `watch`: the event stream of one watch.
//! - `responses`: response bodies and selectors.

#![expect(
    clippy::missing_panics_doc,
    clippy::unwrap_used,
    reason = "a test ends where it asks for what is not there"
)]

mod handlers;
mod resource;
mod responses;
mod server;
mod store;
mod watch;

pub use resource::Name;
pub use server::{Server, kubeconfig};
pub use store::{ApiCall, Fault};
