//! Translates the annotations of ingress-nginx, as [`table`] specifies.

pub(super) mod access;
mod affinity;
pub(crate) mod annotations;
mod canary;
mod config_map;
mod directives;
mod headers;
mod htpasswd;
mod limits;
pub(super) mod locations;
mod routing;
mod snippet;
mod table;
pub(super) mod translate;
mod upstream;

use std::collections::BTreeMap;

use super::settings::annotations::Ways;
use crate::resources::objects::{Name, Objects};
use annotations::Scope;
use config_map::boolean;
use table::{Handling, Row, TABLE};
use weir_settings::config::Origin;

pub(crate) use super::settings::canary::Canary;
pub(crate) use super::settings::external_auth::AuthService;
pub(crate) use super::settings::headers::{Headers, Variables, expand};
pub(crate) use super::settings::proxy_tls::ProxyTls;
pub(crate) use super::settings::session_cookie::Cookie;
pub(crate) use super::settings::snippet_routes::{Location, Reply, Rewrite, SnippetRoutes};
pub use crate::options::NginxConfigMap;
pub(crate) use config_map::{Defaults, nginx_settings};
