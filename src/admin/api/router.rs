//! The table of endpoints. Dispatches each request to its handler within a timeout, and logs changes.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::{Body, Incoming};

use super::auth::check_access;
use super::handlers::Api;
use super::request::{EndpointCall, RequestBody};
use super::response::{
    AdminResponse, ApiError, ApiResult, error_response, json_response, ok, status_page_response, wrong_method,
};
use Handler::{Async, Immediate};

/// The path, the allowed methods and the handler of each endpoint.
pub(super) static ENDPOINTS: [(&str, &str, Handler); 25] = [
    ("/", READ_METHODS, Immediate(|_| status_page_response())),
    (
        "/livez",
        READ_METHODS,
        Immediate(|_| ok(&serde_json::json!({"alive": true}))),
    ),
    (
        "/readyz",
        READ_METHODS,
        Immediate(|api| api.readiness(api.node.missing().is_empty())),
    ),
    (
        "/servingz",
        READ_METHODS,
        Immediate(|api| api.readiness(api.node.serves())),
    ),
    ("/metrics", READ_METHODS, Immediate(Api::metrics)),
    (
        "/v1/status",
        READ_METHODS,
        Immediate(|api| ok(&api.node.status())),
    ),
    ("/v1/peers", READ_METHODS, Immediate(|api| ok(&api.node.peers()))),
    (
        "/v1/limits",
        READ_METHODS,
        Async(|api, call| Box::pin(api.list_most_used_limits(call))),
    ),
    (
        RULE_PATH,
        "GET, HEAD, PUT, PATCH, DELETE",
        Async(|api, call| Box::pin(api.rule(call))),
    ),
    (RESET_PATH, "POST", Async(|api, call| Box::pin(api.reset(call)))),
    (UNBAN_PATH, "POST", Async(|api, call| Box::pin(api.unban(call)))),
    (
        BAN_PATH,
        "POST",
        Async(|api, call| Box::pin(api.override_or_ban_client(call))),
    ),
    (
        CLIENT_OVERRIDE_PATH,
        "PUT, PATCH, DELETE",
        Async(|api, call| Box::pin(api.override_or_ban_client(call))),
    ),
    (
        "/v1/overrides",
        READ_METHODS,
        Async(|api, call| Box::pin(api.list_client_overrides(call))),
    ),
    (
        "/v1/usage",
        READ_METHODS,
        Async(|api, call| Box::pin(api.get_usage_report(call))),
    ),
    ("/v1/units", READ_METHODS, Immediate(Api::list_money_rules)),
    (
        "/v1/traffic",
        READ_METHODS,
        Async(|api, _| Box::pin(api.get_traffic_stats())),
    ),
    (
        "/v1/bans",
        READ_METHODS,
        Async(|api, call| Box::pin(api.list_bans(call))),
    ),
    (
        LIMIT_PREVIEW_PATH,
        "PUT, PATCH",
        Async(|api, call| Box::pin(api.preview(call))),
    ),
    (
        "/v1/clients",
        READ_METHODS,
        Async(|api, call| Box::pin(api.client_report(call))),
    ),
    (
        "/v1/config",
        READ_METHODS,
        Async(|api, _| Box::pin(api.get_config())),
    ),
    (
        "/v1/audit",
        READ_METHODS,
        Immediate(Api::get_over_admission_audit),
    ),
    (
        "/v1/mode",
        "GET, HEAD, PUT",
        Async(|api, call| Box::pin(api.mode(call))),
    ),
    (
        "/v1/roster",
        READ_METHODS,
        Async(|api, _| Box::pin(api.get_roster())),
    ),
    (
        "/v1/roster/forget",
        "POST",
        Async(|api, call| Box::pin(api.forget_node(call))),
    ),
];

const READ_METHODS: &str = "GET, HEAD";

pub(super) enum Handler {
    /// A synchronous handler that needs only the node's local state.
    Immediate(fn(&Api) -> AdminResponse),
    /// An asynchronous handler that may read the request or wait for other threads or nodes.
    Async(for<'a> fn(&'a Api, EndpointCall) -> ResponseFuture<'a>),
}

type ResponseFuture<'a> = Pin<Box<dyn Future<Output = ApiResult> + Send + 'a>>;

/// Templates for the paths of a rule. The actual paths contain its percent-encoded name.
const RULE_PATH: &str = "/v1/limits/RULE";
pub(super) const RESET_PATH: &str = "/v1/limits/RULE/reset";
const UNBAN_PATH: &str = "/v1/limits/RULE/unban";
const BAN_PATH: &str = "/v1/limits/RULE/ban";
const CLIENT_OVERRIDE_PATH: &str = "/v1/limits/RULE/client";
const LIMIT_PREVIEW_PATH: &str = "/v1/limits/RULE/preview";

impl Api {
    /// Handles one request, and logs it with the address of its `caller` if it changed something.
    pub(crate) async fn handle_and_log(
        &self,
        mut request: Request<Incoming>,
        caller: SocketAddr,
    ) -> AdminResponse {
        let (method, uri) = (request.method().clone(), request.uri().clone());
        request.extensions_mut().insert(caller);
        let response = self.handle(request).await;
        // Skip previews and changes for a single client. The handlers for single clients log their changes themselves.
        let is_quiet = parse_rule_path(uri.path())
            .is_some_and(|(path, _)| [LIMIT_PREVIEW_PATH, BAN_PATH, CLIENT_OVERRIDE_PATH].contains(&path));
        if !method.is_safe() && !is_quiet && response.status().is_success() {
            weir_telemetry::log::info!(%caller, %method, path = uri.path(), "change made through the admin API");
        }
        response
    }

    /// Handles one request within [`REQUEST_TIMEOUT`].
    pub(crate) async fn handle<B>(&self, request: Request<B>) -> AdminResponse
    where
        B: Body<Data = Bytes> + Send + 'static,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let timed_out = || error_response(StatusCode::SERVICE_UNAVAILABLE, "admin request timed out");
        let request = request.map(|body| body.map_err(io::Error::other).boxed_unsync());
        let response = tokio::time::timeout(REQUEST_TIMEOUT, self.dispatch(request)).await;
        response.unwrap_or_else(|_| timed_out())
    }

    async fn dispatch(&self, request: Request<RequestBody>) -> AdminResponse {
        let path = request.uri().path();
        if path.starts_with("/v1/")
            && let Some(rejection) = check_access(self.token.as_ref(), request.headers())
        {
            return rejection;
        }
        let (path, rule) = parse_rule_path(path).unwrap_or((path, String::new()));
        let Some((_, allowed, handler)) = ENDPOINTS.iter().find(|(known, ..)| *known == path) else {
            return not_found();
        };
        let method = request.method().as_str();
        if !allowed.split(", ").any(|allowed| allowed == method) {
            return wrong_method(request.method(), allowed);
        }
        match handler {
            Immediate(handle) => handle(self),
            Async(handle) => {
                let query = request.uri().query().unwrap_or_default().to_owned();
                let result = handle(self, EndpointCall { rule, query, request }).await;
                result.unwrap_or_else(|ApiError(status, message)| error_response(status, message))
            }
        }
    }
}

/// Returns the endpoint template and the decoded rule name for a `path` below `/v1/limits/`.
pub(super) fn parse_rule_path(path: &str) -> Option<(&'static str, String)> {
    let rest = path.strip_prefix("/v1/limits/").filter(|rest| !rest.is_empty())?;
    let (endpoint, name) = match rest.split_once('/') {
        None => (RULE_PATH, rest),
        Some((name, "reset")) => (RESET_PATH, name),
        Some((name, "unban")) => (UNBAN_PATH, name),
        Some((name, "ban")) => (BAN_PATH, name),
        Some((name, "client")) => (CLIENT_OVERRIDE_PATH, name),
        Some((name, "preview")) => (LIMIT_PREVIEW_PATH, name),
        Some(_) => return None,
    };
    // The form decoder reads `+` as a space, but in a path it is literal.
    let pair = format!("={}", name.replace('+', "%2B"));
    let (_, name) = form_urlencoded::parse(pair.as_bytes()).next()?;
    Some((endpoint, name.into_owned()))
}

fn not_found() -> AdminResponse {
    let paths = ENDPOINTS.each_ref().map(|(path, ..)| *path);
    let body = serde_json::json!({"message": "path not found", "paths": paths});
    json_response(StatusCode::NOT_FOUND, &body)
}

/// The maximum time for handling an admin request.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
