//! Translates Kubernetes objects into a configuration, Services, statuses and Events.
//!
//! This crate does no I/O and reads no clock. `weir-controller` supplies the objects and writes the results. An invalid object
//! affects only itself. Start at [`translate()`], which runs all steps.
//!
//! Each module depends only on those before it:
//!
//! - `resources`: the objects, and the fields that are read.
//! - `document`: shorthands for the configuration document.
//! - `options`: the other inputs.
//! - `report`: statuses, conditions and Events.
//! - `backend`: Services as upstreams, and their pod addresses.
//! - `validation`: confines each configuration error to its object.
//! - `route_model`: the intermediate form of all routes.
//! - `kong`: Kong's plugins, consumers and annotations.
//! - `gateway_api`: Gateways, listeners, `HTTPRoute`s and `GRPCRoute`s.
//! - `route_table`: orders the attached routes into the proxy's route table.
//! - `policy`: the targets, statuses and schemas of Weir's policies.
//! - `route_policy`: `RoutePolicy` objects as route settings.
//! - `limit_policy`: `LimitPolicy` objects as rate limit rules.
//! - `ingress`: Ingresses, with the annotations of ingress-nginx.
//! - `dependencies`: the objects that the routes of several namespaces share.
//! - `changed_requests`: the requests that changes of routes affect.
//! - `translate`: runs these steps in order.
//! - `references`: lists the Secrets and `ConfigMap`s to load.
//! - `changes`: selects the changes that must keep their order.
//! - `check`: runs the translation on manifest files.

mod backend;
mod changed_requests;
mod changes;
mod check;
mod dependencies;
mod document;
mod gateway_api;
mod ingress;
mod kong;
mod limit_policy;
mod options;
mod policy;
mod references;
mod report;
mod resources;
mod route_model;
mod route_policy;
mod route_table;
#[cfg(test)]
mod tests;
mod translate;
mod validation;

pub use backend::endpoints_with;
pub use changed_requests::{ChangedRequests, Cutoff, RouteMatches, Wait};
pub use changes::{adds_required_policy, is_managed, waits_for_routes};
pub use check::{CheckResult, CheckedObject, MANIFEST_BYTES_MAX, ManifestReport, Manifests};
pub use dependencies::{
    Dependencies, changes_client_validation, controlled_objects, may_expose_routes, may_reattach_routes,
    shared_objects,
};
pub use gateway_api::services::gateway_of_service;
pub use options::{NginxConfigMap, Options as ControllerOptions, ReservedConfigNames};
pub use references::references;
pub use report::{Event, StatusUpdate, UnenforcedObject};
pub use resources::{ApiResource, CanonicalJson, Kind, Manifest, Name, Objects, Overtaken};
pub use translate::{Translation, translate};
