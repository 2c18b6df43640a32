//! The lifecycle of the proxy and of its worker threads.
//!
//! - `proxy`: starts, drains and stops the workers.
//! - `reload`: applies a new configuration.
//! - `worker_thread`: the main loop of one worker.
//! - `listener_manager`: opens and closes a worker's listeners.
//! - `accept`: the accept loop.

mod accept;
mod listener_manager;
pub(crate) mod proxy;
pub(crate) mod reload;
mod worker_thread;
