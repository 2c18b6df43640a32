//! Rate limits: `admission`, `keys`, `kinds`, `rule_options`, `plans`, `quota` and `bounded_mode`; costs in `deferred_cost`,
//! `metering` and `llm`; key sources in `captures` and `body_fields`; conditions in `matches`; responses in `templates`;
//! the cost of reading bodies in `unread_bodies`.

mod admission;
mod body_fields;
mod bounded_mode;
mod captures;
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
mod unread_bodies;
