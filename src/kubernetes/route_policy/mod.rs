//! Translates `RoutePolicy` objects into the route settings `auth`, `external_auth`, `llm` and `read_body`.
//!
//! Every policy on a request's path applies. A route on which one cannot be enforced rejects all requests.
//!
//! - `schema`: the CRD schema.
//! - `policies`: reads and validates the policies, and reports on them.
//! - `filter_refs`: resolves the `ExtensionRef` filters that require a policy.
//! - `merge`: combines a setting with that of a less specific policy.
//! - `attach`: applies the policies to the route table.
//! - `recorded_targets`: protects their targets on a node that cannot list the policies.
//! - `open_listeners`: reports rules that are protected on only some of their listeners.
//! - `open_rules`: warns about open rules that take requests from protected ones.
//! - `file_defaults`: reports routes that lack the access controls of the file's `all_routes`.

mod attach;
mod file_defaults;
mod filter_refs;
mod merge;
mod open_listeners;
mod open_rules;
mod policies;
mod recorded_targets;
pub(crate) mod schema;

pub(crate) use policies::{RoutePolicies, protected_ingresses};
