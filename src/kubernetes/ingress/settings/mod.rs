//! The settings that the annotations of an Ingress produce, for any controller.
//!
//! - `ingress_options`: all settings of one Ingress.
//! - `canary`: canary selection.
//! - `external_auth`: the external authentication service.
//! - `headers`: request and response header changes.
//! - `proxy_tls`: TLS to the backend.
//! - `session_cookie`: the affinity cookie.
//! - `snippet_routes`: rewrites and locations from snippets.

mod canary;
mod external_auth;
mod headers;
mod ingress_options;
mod proxy_tls;
mod session_cookie;
mod snippet_routes;

pub(super) use canary::{Canary, CanaryCondition};
pub(super) use external_auth::AuthService;
pub(super) use headers::{
    BUILT_IN_HEADERS, HeaderChange, HeaderChanges, NginxVariableValues, expand_variables,
    is_constant_per_path,
};
pub(super) use ingress_options::IngressOptions;
pub(super) use proxy_tls::ProxyTls;
pub(super) use session_cookie::SessionCookie;
pub(super) use snippet_routes::{Location, LocationResponse, Rewrite, SnippetRoutes};
