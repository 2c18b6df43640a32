//! Translates the resources of the Gateway API, and computes their statuses.
//!
//! - `gateways`: selects Weir's classes and Gateways.
//! - `listeners`: validates listeners.
//! - `listener_sets`: adds the listeners of `ListenerSet`s.
//! - `services`: derives the Service of each Gateway.
//! - `routes`: reads `HTTPRoute`s and `GRPCRoute`s.
//! - `actions`: translates the backends and filters of a rule.
//! - `filters`: translates each type of filter.
//! - `attachment`: attaches routes to listeners.
//! - `tenancy`: decides which namespaces may use a host.
//! - `gateway_status`: the statuses of classes, Gateways and `ListenerSet`s.
//! - `route_status`: the statuses of routes.
//! - `tls_policy_status`: the statuses of `BackendTLSPolicy` objects.

mod actions;
pub(crate) mod attachment;
mod filters;
mod gateway_status;
pub(crate) mod gateways;
pub(crate) mod listener_sets;
mod listeners;
mod route_status;
pub(crate) mod routes;
pub(crate) mod services;
pub(crate) mod tenancy;
mod tls_policy_status;

pub(crate) use attachment::{Attachment, attached_listeners};
pub(crate) use gateway_status::{class_status, gateway_statuses};
pub(crate) use gateways::{Gateway, INGRESS_GATEWAY};
pub(crate) use listeners::{AllowedNamespaces, Listener};
pub(crate) use route_status::route_status;
pub(crate) use services::{NGINX_SETTINGS_ANNOTATION, ServiceState};
pub(crate) use tenancy::{HostOwners, HostSharingPolicy};
