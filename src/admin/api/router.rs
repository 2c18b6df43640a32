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
pub(super) static ENDPOINTS: [Endpoint; 27] = [
    read_endpoint("/", |_| status_page_response()),
    read_endpoint("/livez", |_| ok(&serde_json::json!({"alive": true}))),
    read_endpoint("/readyz", |api| api.readiness(api.node.missing().is_empty())),
    read_endpoint("/servingz", |api| api.readiness(api.node.serves())),
    read_endpoint("/metrics", Api::metrics),
    read_endpoint("/v1/status", |api| ok(&api.node.status())),
    read_endpoint("/v1/peers", |api| ok(&api.node.peers())),
    async_read_endpoint("/v1/limits", |api, call| {
        Box::pin(api.list_most_used_limits(call))
    }),
    async_endpoint(RULE_PATH, "GET, HEAD, PUT, PATCH, DELETE", |api, call| {
        Box::pin(api.rule(call))
    }),
    async_endpoint(RESET_PATH, "POST", |api, call| Box::pin(api.reset(call))),
    async_endpoint(UNBAN_PATH, "POST", |api, call| Box::pin(api.unban(call))),
    async_endpoint(BAN_PATH, "POST", |api, call| {
        Box::pin(api.override_or_ban_client(call))
    }),
    async_endpoint(CLIENT_OVERRIDE_PATH, "PUT, PATCH, DELETE", |api, call| {
        Box::pin(api.override_or_ban_client(call))
    }),
    async_read_endpoint("/v1/overrides", |api, call| {
        Box::pin(api.list_client_overrides(call))
    }),
    async_read_endpoint("/v1/usage", |api, call| Box::pin(api.get_usage_report(call))),
    read_endpoint("/v1/units", Api::list_money_rules),
    async_read_endpoint("/v1/traffic", |api, _| Box::pin(api.get_traffic_stats())),
    async_read_endpoint("/v1/bans", |api, call| Box::pin(api.list_bans(call))),
    async_endpoint(LIMIT_PREVIEW_PATH, "PUT, PATCH", |api, call| {
        Box::pin(api.preview(call))
    }),
    async_read_endpoint("/v1/clients", |api, call| Box::pin(api.client_report(call))),
    async_read_endpoint("/v1/denials", |api, call| Box::pin(api.list_denials(call))),
    async_read_endpoint("/v1/peaks", |api, call| Box::pin(api.list_peaks(call))),
    async_read_endpoint("/v1/config", |api, _| Box::pin(api.get_config())),
    read_endpoint("/v1/audit", Api::get_over_admission_audit),
    async_endpoint("/v1/mode", "GET, HEAD, PUT", |api, call| Box::pin(api.mode(call))),
    async_read_endpoint("/v1/roster", |api, _| Box::pin(api.get_roster())),
    async_endpoint("/v1/roster/forget", "POST", |api, call| {
        Box::pin(api.forget_node(call))
    }),
];

const READ_METHODS: &str = "GET, HEAD";

pub(super) enum Handler {
    /// A synchronous handler that needs only the node's local state.
    Immediate(fn(&Api) -> AdminResponse),
    /// An asynchronous handler that may read the request or wait for other threads or nodes.
    Async(AsyncHandler),
}

type ResponseFuture<'a> = Pin<Box<dyn Future<Output = ApiResult> + Send + 'a>>;
type AsyncHandler = for<'a> fn(&'a Api, EndpointCall) -> ResponseFuture<'a>;

/// The path, allowed methods and handler of an endpoint.
type Endpoint = (&'static str, &'static str, Handler);

/// Returns a read-only endpoint that responds immediately.
const fn read_endpoint(path: &'static str, handler: fn(&Api) -> AdminResponse) -> Endpoint {
    (path, READ_METHODS, Immediate(handler))
}

/// Returns a read-only endpoint with an asynchronous handler.
const fn async_read_endpoint(path: &'static str, handler: AsyncHandler) -> Endpoint {
    async_endpoint(path, READ_METHODS, handler)
}

/// Returns an endpoint with an asynchronous handler.
const fn async_endpoint(path: &'static str, methods: &'static str, handler: AsyncHandler) -> Endpoint {
    (path, methods, Async(handler))
}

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
