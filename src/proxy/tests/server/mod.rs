//! TODO: the job of this folder, and its modules in reading order.

mod listeners;
mod reload;
mod shutdown;
