//! The discrete-event simulation of a cluster.
//!
//! - `config`, `event`, `state`: the settings, the events, and `World` itself.
//! - `event_loop`, `turns`: process events, also under the CPU model.
//! - `admission`, `exchanges`: requests before and after their admission.
//! - `start`: readiness, and client records.
//! - `faults`: fault injection.
//! - `membership`, `operator`, `sabotage`: membership gossip, operator actions and deliberate defects in bounded mode.
//! - `deployment`: listed nodes, differing settings and restarts in bounded mode.
//! - `convergence`, `repair_checks`, `token_checks`: checks across nodes.

pub(crate) mod admission;
pub(crate) mod config;
mod convergence;
pub(crate) mod deployment;
mod event;
mod event_loop;
mod exchanges;
mod faults;
pub(crate) mod membership;
mod operator;
mod repair_checks;
pub(crate) mod sabotage;
mod start;
pub(crate) mod state;
pub(crate) mod token_checks;
pub(crate) mod turns;
