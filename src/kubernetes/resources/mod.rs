//! The Kubernetes objects that the translation reads, and the types that all of its steps share.
//!
//! - `kind`: the supported resource kinds.
//! - `manifest`: one object, stored as JSON text.
//! - `objects`: all objects, by kind and name.
//! - `parse`: parses objects into typed specs.
//! - `spec`: the fields that are read.
//! - `problem`: the reason and message of an invalid part.
//! - `hostname`: hostname matching and precedence.
//! - `names`: checks and shortens names.
//! - `reference_grants`: permits references across namespaces.
//! - `certificates`: loads certificates from Secrets and `ConfigMap`s.

mod certificates;
mod hostname;
mod kind;
mod manifest;
mod names;
mod objects;
mod parse;
mod problem;
mod reference_grants;
pub(crate) mod spec;

pub(crate) use certificates::{Certificate, CertificateLoader};
pub(crate) use hostname::Hostname;
pub use kind::{ApiResource, Kind};
pub(crate) use kind::{GATEWAY_API_GROUP, WEIR_GROUP};
pub use manifest::{CanonicalJson, Manifest};
pub(crate) use names::{
    has_only_name_characters, is_alphanumeric_or, matches_wildcard, shorten_to_dns_label, with_hash,
};
pub use objects::{Name, Objects, Overtaken};
pub(crate) use objects::{ObjectKey, origin, origin_key};
pub(crate) use parse::{
    Lenient, Metadata, ObjectReference, ParsedObject, array_items, parse_error_prefix, prefixed_annotations,
    split_list,
};
pub(crate) use problem::{Problem, unsupported};
pub(crate) use reference_grants::ReferenceGrants;
