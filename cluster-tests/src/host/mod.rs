//! TODO: the job of this folder, and its modules in reading order.

pub mod clock;
pub mod disk;
pub mod namespace;
pub mod network;
pub mod ports;
pub mod process;
