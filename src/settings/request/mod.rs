//! TODO: the job of this folder, and its modules in reading order.

pub mod client_ip;
pub mod path;
