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

pub mod answer;
mod attachment;
mod backends;
mod certificates;
mod check;
mod conditions;
pub mod endpoints;
mod enforcement;
mod events;
mod filters;
mod gateways;
mod grants;
mod hostname;
mod ingress;
mod isolation;
mod judge;
mod kong;
mod limit_schema;
mod limits;
mod listener_sets;
mod manifest;
mod matches;
pub mod objects;
mod policies;
mod references;
mod routes;
mod rule;
mod salvage;
mod services;
mod statuses;
mod table;
mod tenancy;
#[cfg(test)]
mod tests;
mod types;
mod unenforced;

pub use answer::{Answer, Options as ControllerOptions, Status, answer};
pub use check::{CheckedObject, MANIFEST_BYTES_MAX, ManifestReport, Manifests, Verdict};
pub use endpoints::{endpoints, endpoints_with};
pub use events::Event;
pub use ingress::NginxConfigMap;
pub use isolation::ReservedNames;
pub use manifest::{Json, Manifest};
pub use objects::{Kind, Name, Objects};
pub use references::references;
pub use unenforced::Unenforced;
