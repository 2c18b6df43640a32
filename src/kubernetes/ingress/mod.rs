//! Translates Ingresses. Each path becomes a route of one Gateway that all Ingresses share.
//!
//! Ingresses of ingress-nginx and Kong are adopted with their annotations. An unsupported annotation causes an Event, and closes the
//! Ingress if it may restrict access.

pub(crate) mod classes;
mod conflicts;
pub(crate) mod differences;
mod hosts;
pub(crate) mod ingresses;
mod kong;
pub(crate) mod nginx;
mod passthrough;
mod resource;
mod review;
mod routes;
mod settings;
mod tls;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::backend::resolver::Backends;
use crate::gateway_api::services::Entrance;
use crate::gateway_api::tenancy::Tenancy;
use crate::kong::Restrictions;
use crate::limit_policy::policies::Limits;
use crate::options::{CLASS, Options};
use crate::report::diagnostics::Told;
use crate::report::status::Status;
use crate::report::unenforced::Gaps;
use crate::resources::hostname::Hostname;
use crate::resources::kind::{GATEWAY_API, Kind};
use crate::resources::objects::{Name, ObjectKey, Objects, origin};
use crate::resources::parse;
use crate::resources::parse::Object;
use crate::resources::spec::ingress::{IngressClassSpec, IngressPath, IngressSpec};
use crate::resources::spec::route::ParentRef;
use crate::route_model::route::{Route, judge_rules};
use classes::Classes;
use conflicts::draft::Draft;
use conflicts::precedence::Claim;
use hosts::Hosts;
use routes::paths::PathOf;
use routes::paths::Role;
use serde_json::{Value, json};
use settings::annotations::Ways;
use weir_settings::config::Origin;
use weir_settings::document::Item;

pub(crate) use crate::backend::ingress_ports::backends;
pub use nginx::NginxConfigMap;
pub(crate) use nginx::annotations::PREFIX as NGINX_PREFIX;
pub(crate) use nginx::nginx_settings;
pub(crate) use review::{Review, review};
