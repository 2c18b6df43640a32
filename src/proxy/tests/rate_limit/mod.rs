//! TODO: the job of this folder, and its modules in reading order.

mod admission;
mod bounded_mode;
mod deferred_cost;
mod keys;
mod kinds;
mod llm;
mod metering;
mod plans;
mod quota;
mod rule_options;
