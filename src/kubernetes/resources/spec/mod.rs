//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod core;
pub(crate) mod gateway;
pub(crate) mod ingress;
pub(crate) mod kong;
pub(crate) mod limit_policy;
pub(crate) mod route;
