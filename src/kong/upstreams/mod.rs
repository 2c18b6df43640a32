//! TODO: the job of this folder, and its modules in reading order.

mod health_checks;
pub(crate) mod services;
