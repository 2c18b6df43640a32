//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod admission;
mod convergence;
mod exchanges;
pub(crate) mod membership;
mod operator;
mod repair_checks;
pub(crate) mod sabotage;
pub(crate) mod state;
mod token_checks;
pub(crate) mod turns;
