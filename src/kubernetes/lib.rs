//! Translates Kubernetes objects into a configuration, Services, statuses and Events.
//!
//! This crate does no I/O and reads no clock. `weir-apiserver` supplies the objects and writes the results. An invalid object affects
//! only itself.
//!
//! Start at [`answer`](mod@answer), which runs these steps in order:
//!
//! - [`objects`] indexes the objects by kind and name, and `types` declares the fields that are read.
//! - `gateways` validates listeners, with their `certificates` and `listener_sets`. `services` derives their Services.
//! - `routes` translates each `rule` with its `matches`, `filters` and `backends`, and `judge` validates the result.
//! - `ingress` does the same for Ingresses and their annotations.
//! - `attachment` binds routes to listeners, and `table` orders them into the proxy's route table.
//! - `kong` translates Kong plugins, and `limits` translates rate limit policies.
//! - `tenancy` keeps namespaces from affecting each other, and `enforcement` recognizes settings that protect nothing.
//! - `isolation` confines any remaining error to one element, `salvage` keeps the valid parts of a rule, and `unenforced` reports
//!   limits and access rules that are not enforced as written.
//! - `statuses`, `conditions` and `events` report the outcome.
//!
//! `check` runs the same translation on manifest files. [`references`] lists the Secrets and `ConfigMap`s to load, and
//! [`endpoints`](mod@endpoints) finds the addresses of backends.

mod backend;
mod check;
mod gateway_api;
mod ingress;
mod kong;
mod limit_policy;
mod options;
mod references;
mod report;
mod resources;
mod route_model;
mod route_table;
#[cfg(test)]
mod tests;
mod translate;
mod validation;

pub use backend::endpoints::{endpoints, endpoints_with};
pub use check::MANIFEST_BYTES_MAX;
pub use check::manifests::Manifests;
pub use check::report::{CheckedObject, ManifestReport, Verdict};
pub use ingress::NginxConfigMap;
pub use options::{Options as ControllerOptions, ReservedNames};
pub use references::references;
pub use report::events::Event;
pub use report::status::Status;
pub use report::unenforced::Unenforced;
pub use resources::kind::Kind;
pub use resources::manifest::{Json, Manifest};
pub use resources::objects::{Name, Objects};
pub use translate::pipeline::{Answer, answer};
