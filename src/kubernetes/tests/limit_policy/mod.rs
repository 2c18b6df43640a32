//! Tests of `LimitPolicy`.

mod counters;
mod crd_definition;
mod targets;
