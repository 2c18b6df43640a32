//! Rate limits: `admission`, `keys`, `kinds`, `rule_options`, `plans`, `quota` and `bounded_mode`; costs in `deferred_cost`,
//! `metering` and `llm`; conditions in `matches`; responses in `templates`.

mod admission;
mod bounded_mode;
mod deferred_cost;
mod keys;
mod kinds;
mod llm;
mod matches;
mod metering;
mod plans;
mod quota;
mod rule_options;
mod templates;
