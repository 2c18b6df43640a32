//! TODO: the job of this folder, and its modules in reading order.

mod health_checks;
mod options;
pub(crate) mod services;
