//! TODO: the job of this folder, and its modules in reading order.

mod counters;
mod crd_definition;
mod targets;
