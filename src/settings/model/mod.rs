//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod routes;
pub(crate) mod upstreams;
pub(crate) mod rules;
pub(crate) mod counter_names;
pub(crate) mod extensions;
pub(crate) mod proxy;

