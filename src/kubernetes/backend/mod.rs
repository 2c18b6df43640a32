//! TODO: the job of this folder, and its modules in reading order.

pub mod endpoints;
pub(crate) mod ingress_ports;
pub(crate) mod kong_annotations;
pub(crate) mod resolver;
pub(crate) mod timeouts;
pub(crate) mod tls_policy;
pub(crate) mod upstream;
