//! Tests of `LimitPolicy`.

mod counters;
mod crd_definition;
mod file_parity;
mod targets;
