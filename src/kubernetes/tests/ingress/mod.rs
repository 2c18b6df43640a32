//! TODO: the job of this folder, and its modules in reading order.

mod acme_solvers;
mod config_map;
pub(super) mod nginx;
mod nginx_backends;
mod no_op_settings;
mod protected_paths;
mod snippets;
mod tenants;
mod translation;
