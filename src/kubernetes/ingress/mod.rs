//! Translates Ingresses. Each path becomes a route of one Gateway that all Ingresses share.
//!
//! Ingresses of ingress-nginx and Kong are adopted with their annotations. An unsupported annotation causes an Event, and closes the
//! Ingress if it may restrict access.
//!
//! - `classes`: selects the adopted `IngressClass`es.
//! - `resource`: one parsed Ingress.
//! - `ingresses`: the entry point: all Ingresses, with their routes, limits and statuses.
//! - `settings`: the settings that annotations produce.
//! - `nginx`: reads the annotations of ingress-nginx.
//! - `foreign_annotations`: reports the access controls and limits of other controllers.
//! - `kong`: reads Kong's path annotations.
//! - `hosts`: settings that the Ingresses of one host share.
//! - `passthrough`: decides whether TLS passthrough applies.
//! - `tls`: selects the certificates.
//! - `routes`: translates paths to routes.
//! - `conflicts`: resolves overlapping paths.
//! - `review`: facts for `weir check`.
//! - `differences`: the known differences from ingress-nginx.

mod classes;
mod conflicts;
pub(crate) mod differences;
mod foreign_annotations;
mod hosts;
mod ingresses;
mod kong;
mod nginx;
mod passthrough;
mod resource;
mod review;
mod routes;
mod settings;
mod tls;

pub(crate) use classes::{DEFAULT_CLASS_ANNOTATION, ManagedIngressClasses, REPLACEABLE_CONTROLLERS};
pub(crate) use ingresses::Ingresses;
pub(crate) use nginx::{PREFIX as NGINX_PREFIX, settings_backup_json};
pub(crate) use review::{IngressReview, review_ingresses};
