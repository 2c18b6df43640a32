//! TODO: the job of this folder, and its modules in reading order.

mod accept;
mod listener_manager;
pub(crate) mod proxy;
pub(crate) mod reload;
pub(crate) mod worker_thread;
