//! Translates the annotations and the `ConfigMap` of ingress-nginx, as [`table`] specifies.
//!
//! - `table`: every annotation, and how it is handled.
//! - `translate`: applies that table to an Ingress.
//! - `annotations`: looks up annotation values.
//! - `config_map`: the controller's defaults.
//! - `access`: source address lists and `auth-url`.
//! - `htpasswd`: basic authentication.
//! - `limits`: rate, concurrency and body size limits.
//! - `routing`: redirects, rewrites, aliases and CORS.
//! - `canary`: canary Ingresses.
//! - `affinity`: session affinity.
//! - `upstream`: backend protocol and timeouts.
//! - `headers`: header changes.
//! - `directives`: parses and classifies nginx directives.
//! - `snippet`: applies the supported parts of a snippet.
//! - `locations`: the `rewrite` and `location` directives of a snippet.

mod access;
mod affinity;
mod annotations;
mod canary;
mod config_map;
mod directives;
mod headers;
mod htpasswd;
mod limits;
mod locations;
mod routing;
mod snippet;
mod table;
mod translate;
mod upstream;

pub(crate) use annotations::PREFIX;
pub(super) use config_map::ControllerDefaults;
pub(crate) use config_map::settings_backup_json;
pub(super) use translate::translate_annotations;
