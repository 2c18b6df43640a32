//! Tests of Ingresses, and of the annotations of ingress-nginx.

mod acme_solvers;
mod config_map;
pub(super) mod nginx;
mod nginx_backends;
mod no_op_settings;
mod protected_paths;
mod snippets;
mod tenants;
mod translation;
