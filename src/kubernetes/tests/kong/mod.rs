//! TODO: the job of this folder, and its modules in reading order.

mod annotations;
mod consumers;
mod plugins;
