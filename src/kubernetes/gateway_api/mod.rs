//! TODO: the job of this folder, and its modules in reading order.

mod actions;
pub(crate) mod attachment;
pub(crate) mod filters;
pub(crate) mod gateways;
pub(crate) mod listener_sets;
pub(crate) mod listeners;
pub(crate) mod route_status;
pub(crate) mod routes;
pub(crate) mod services;
pub(crate) mod status;
pub(crate) mod tenancy;
pub(crate) mod tls_policy_status;
