//! What Kubernetes' objects ask of the gateway: they become a configuration, and statuses that say what became of each.
//!
//! Pure: it gets all objects as they are, and knows neither the API server nor the time. `src/apiserver` brings the objects,
//! and carries out what is answered. One bad object harms itself alone.
//!
//! In reading order:
//!
//! - [`objects`]: the objects by kind and name, each a `manifest`; `types`: what is read of them.
//! - [`answer`](mod@answer): what all of them come to, step by step.
//! - `gateways`: listeners that can be served, with their `certificates` and `listener_sets`; `services`: by which clients reach them.
//! - `routes`, of which each `rule` has `matches`, `filters` and `backends`; the configuration's own readers `judge` them.
//! - `ingress`: the same of Ingresses, with the annotations of others.
//! - `attachment`: which listener takes which route; `table`: which rule takes which request, as the proxy's configuration.
//! - `tenancy`: which namespace may use which host.
//! - `kong`: what plugins say of routes; `limits`: who may ask for how much of it, by a policy that fits `limit_schema`.
//! - `isolation`: confines any remaining error to one element; `salvage`: keeps the valid parts of a rule; `unenforced`: reports
//!   the limits and access rules that are not enforced as written.
//! - `statuses`, made of `conditions`; `events`: the same for who looks at an object.
//! - `check`: the same translation for manifests without a cluster, with a verdict for each object.
//! - [`references`]: the Secrets and `ConfigMap`s that have to be loaded.
//! - [`endpoints`](mod@endpoints): the pods behind backends, which are no configuration.

pub mod answer;
mod attachment;
mod backends;
mod certificates;
mod check;
mod conditions;
pub mod endpoints;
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
mod released;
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
pub use released::Options;
pub use unenforced::Unenforced;
