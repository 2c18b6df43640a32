//! TODO: the job of this folder, and its modules in reading order.

pub(super) mod annotations;
pub(super) mod canary;
pub(super) mod external_auth;
pub(super) mod headers;
pub(super) mod proxy_tls;
pub(super) mod session_cookie;
pub(super) mod snippet_routes;
