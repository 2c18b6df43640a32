//! The endpoints: which there are, who may call them, and what they answer.

use std::fmt::Display;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use self::Handler::{Later, Now};
use crate::limits::client_overrides::Change;
use crate::limits::counter_rows::Sweeps;
use crate::limits::peer_state::Survey;
use crate::limits::preview::preview;
use crate::limits::ranking::{Order, money_rules, most_used};
use crate::limits::usage_report::Reports;
use crate::limits::{client_overrides, peer_state};
use crate::metrics::{Metrics, Scrape};
use crate::views::{
    ErrorView, ForgetView, ModeView, OverrideRequest, PeersView, ReadinessView, ResetRequest, ResetView,
    RosterView, RuleView, StatusView, UnbanView, UnitsView, WindowsRequest,
};
use crate::{LimitsChange, Node, Refused, TIMEOUT};
use async_trait::async_trait;
use bytes::Bytes;
use http::header::{
    ALLOW, AUTHORIZATION, CACHE_CONTROL, CONTENT_TYPE, HeaderMap, HeaderValue, WWW_AUTHENTICATE,
};
use http::{Method, Request, Response, StatusCode};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::{Body, Incoming};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use weir_core::limit::clients::OVERRIDES_MAX;
use weir_core::limit::{KeyHash, Limiter, RowRef, SyncMode, UnixMillis, WindowLimit};
use weir_core::readings::RowCounts;
use weir_core::replica::NodeId;
use weir_core::replication::AuditReading;
use weir_core::text::plain_json;
use weir_io::pages;

/// Largest body; the longest sensible one names a client by a header's value or a path.
const BODY_BYTES_MAX: usize = 16 << 10;

/// The default and the maximum number of keys in `/v1/limits`.
const LIMITS_DEFAULT: usize = 100;
const LIMITS_MAX: usize = 1000;

/// For how long a change may hold that ends by itself: what lasts longer belongs into the configuration.
const SECONDS_MAX: u64 = 30 * 86_400;

/// Every endpoint: its path, the methods that it allows, and what answers it.
static ENDPOINTS: [(&str, &str, Handler); 25] = [
    ("/", GET, Now(|_| page())),
    ("/livez", GET, Now(Api::liveness)),
    (
        "/readyz",
        GET,
        Now(|api| api.readiness(api.node.missing().is_empty())),
    ),
    ("/servingz", GET, Now(|api| api.readiness(api.node.serves()))),
    ("/metrics", GET, Now(Api::metrics)),
    (
        "/v1/status",
        GET,
        Now(|api| json(StatusCode::OK, &api.node.status())),
    ),
    ("/v1/peers", GET, Now(Api::peers)),
    ("/v1/limits", GET, Later(|api, call| Box::pin(api.limits(call)))),
    (
        RULE,
        "GET, HEAD, PUT, PATCH, DELETE",
        Later(|api, call| Box::pin(api.rule(call))),
    ),
    (RESET, "POST", Later(|api, call| Box::pin(api.reset(call)))),
    (UNBAN, "POST", Later(|api, call| Box::pin(api.unban(call)))),
    (BAN, "POST", Later(|api, call| Box::pin(api.change_client(call)))),
    (
        CLIENT,
        "PUT, PATCH, DELETE",
        Later(|api, call| Box::pin(api.change_client(call))),
    ),
    (
        "/v1/overrides",
        GET,
        Later(|api, call| Box::pin(api.overrides(call))),
    ),
    ("/v1/usage", GET, Later(|api, call| Box::pin(api.usage(call)))),
    ("/v1/units", GET, Now(Api::units)),
    ("/v1/traffic", GET, Later(|api, _| Box::pin(api.traffic()))),
    ("/v1/bans", GET, Later(|api, call| Box::pin(api.bans(call)))),
    (
        PREVIEW,
        "PUT, PATCH",
        Later(|api, call| Box::pin(api.preview(call))),
    ),
    ("/v1/clients", GET, Later(|api, call| Box::pin(api.client(call)))),
    ("/v1/config", GET, Later(|api, _| Box::pin(api.config()))),
    ("/v1/audit", GET, Now(Api::audit)),
    (
        "/v1/mode",
        "GET, HEAD, PUT",
        Later(|api, call| Box::pin(api.mode(call))),
    ),
    ("/v1/roster", GET, Later(|api, _| Box::pin(api.roster()))),
    (
        "/v1/roster/forget",
        "POST",
        Later(|api, call| Box::pin(api.forget(call))),
    ),
];

const GET: &str = "GET, HEAD";

enum Handler {
    /// From what the node knows by itself.
    Now(fn(&Api) -> AdminResponse),
    /// By what was asked, or by what others say.
    Later(for<'a> fn(&'a Api, EndpointCall) -> ResponseFuture<'a>),
}

type ResponseFuture<'a> = Pin<Box<dyn Future<Output = AdminResponse> + Send + 'a>>;

/// Templates for the paths of a rule. The actual paths contain its percent-encoded name.
const RULE: &str = "/v1/limits/RULE";
const RESET: &str = "/v1/limits/RULE/reset";
const UNBAN: &str = "/v1/limits/RULE/unban";
const BAN: &str = "/v1/limits/RULE/ban";
const CLIENT: &str = "/v1/limits/RULE/client";
const PREVIEW: &str = "/v1/limits/RULE/preview";

/// A request to an endpoint.
struct EndpointCall {
    /// The rule that the path names, if it does.
    rule: String,
    request: Request<RequestBody>,
}

type RequestBody = UnsyncBoxBody<Bytes, io::Error>;

/// Answers admin requests on behalf of a [`Node`].
pub(crate) struct Api {
    node: Arc<dyn Node>,
    token: Option<TokenDigest>,
    sweeps: Sweeps,
    reports: Reports,
}

/// A digest that is compared instead of the token. A caller cannot choose the digest of a guess, so the duration of a
/// comparison reveals neither the token nor its length.
#[derive(PartialEq, Eq)]
struct TokenDigest([u8; 32]);

impl TokenDigest {
    fn of(token: &[u8]) -> Self {
        Self(Sha256::digest(token).into())
    }
}

type AdminResponse = Response<Full<Bytes>>;

impl Api {
    pub(crate) fn new(node: Arc<dyn Node>, token: Option<&str>) -> Self {
        Self {
            node,
            token: token.map(|token| TokenDigest::of(token.as_bytes())),
            sweeps: Sweeps::new(),
            reports: Reports::default(),
        }
    }

    /// Answers one request, and logs it with the address of its `caller` if it changed something.
    pub(crate) async fn handle_logged(
        &self,
        mut request: Request<Incoming>,
        caller: SocketAddr,
    ) -> AdminResponse {
        let (method, uri) = (request.method().clone(), request.uri().clone());
        request.extensions_mut().insert(caller);
        let response = self.handle(request).await;
        // Changes for one client log their own line.
        let is_quiet = rule_of(uri.path()).is_some_and(|(path, _)| [PREVIEW, BAN, CLIENT].contains(&path));
        if !method.is_safe() && !is_quiet && response.status().is_success() {
            weir_io::log::info!(%caller, %method, path = uri.path(), "change made through the admin API");
        }
        response
    }

    /// Answers one request, within [`TIMEOUT`].
    pub(crate) async fn handle<B>(&self, request: Request<B>) -> AdminResponse
    where
        B: Body<Data = Bytes> + Send + 'static,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let late = || refuse(StatusCode::SERVICE_UNAVAILABLE, "admin request timed out");
        let request = request.map(|body| body.map_err(io::Error::other).boxed_unsync());
        let answer = tokio::time::timeout(TIMEOUT, self.dispatch(request)).await;
        answer.unwrap_or_else(|_| late())
    }

    async fn dispatch(&self, request: Request<RequestBody>) -> AdminResponse {
        let path = request.uri().path();
        if path.starts_with("/v1/")
            && let Some(refusal) = self.refusal(&request)
        {
            return refusal;
        }
        let (path, rule) = rule_of(path).unwrap_or((path, String::new()));
        let Some((_, allowed, handler)) = ENDPOINTS.iter().find(|(known, ..)| *known == path) else {
            return not_found();
        };
        let method = request.method().as_str();
        if !allowed.split(", ").any(|allowed| allowed == method) {
            return wrong_method(request.method(), allowed);
        }
        match handler {
            Now(answer) => answer(self),
            Later(answer) => answer(self, EndpointCall { rule, request }).await,
        }
    }

    /// Why this caller may not use `/v1/`.
    fn refusal<B>(&self, request: &Request<B>) -> Option<AdminResponse> {
        match &self.token {
            Some(token) => (!carries(request.headers(), token)).then(unauthorized),
            None if is_foreign(request.headers()) => Some(refuse(
                StatusCode::FORBIDDEN,
                "cross-origin browser requests require a token: set `admin.token`, or use the `weir` CLI or curl",
            )),
            // Without a token it listens on loopback.
            None => (!pages::names_loopback(request.headers())).then(|| {
                let message = "invalid Host header: use an IP address or `localhost`, or set `admin.token`";
                refuse(StatusCode::MISDIRECTED_REQUEST, message)
            }),
        }
    }

    fn liveness(&self) -> AdminResponse {
        json(StatusCode::OK, &serde_json::json!({"alive": true}))
    }

    fn readiness(&self, ready: bool) -> AdminResponse {
        let missing = self.node.missing();
        let status = if ready {
            StatusCode::OK
        } else {
            StatusCode::SERVICE_UNAVAILABLE
        };
        json(status, &ReadinessView { ready, missing })
    }

    fn metrics(&self) -> AdminResponse {
        match crate::metrics::scrape(&self.node) {
            Ok(text) => answer(StatusCode::OK, crate::metrics::CONTENT_TYPE, text),
            Err(error) => refuse(StatusCode::INTERNAL_SERVER_ERROR, error),
        }
    }

    fn units(&self) -> AdminResponse {
        let money_rules = money_rules(&*self.node);
        json(StatusCode::OK, &UnitsView { money_rules })
    }

    fn peers(&self) -> AdminResponse {
        json(StatusCode::OK, &self.node.peers())
    }

    /// On a thread of its own: with a hundred thousand consumers it takes long, and others ask whether the node lives.
    async fn config(&self) -> AdminResponse {
        let node = Arc::clone(&self.node);
        let written = tokio::task::spawn_blocking(move || json(StatusCode::OK, &node.config()));
        let answer = written.await;
        answer.unwrap_or_else(|error| refuse(StatusCode::INTERNAL_SERVER_ERROR, error))
    }

    fn audit(&self) -> AdminResponse {
        let view = crate::audit::view(&self.node.audit(), self.node.limiter());
        json(StatusCode::OK, &view)
    }

    async fn limits(&self, call: EndpointCall) -> AdminResponse {
        match limits_shown(call.request.uri().query().unwrap_or_default()) {
            Ok((shown, order)) => {
                let limits = most_used(&self.node, &self.sweeps, shown, order).await;
                json(StatusCode::OK, &limits)
            }
            Err(message) => refuse(StatusCode::BAD_REQUEST, message),
        }
    }

    /// Every window of the client that the query names.
    async fn client(&self, call: EndpointCall) -> AdminResponse {
        let query = call.request.uri().query().unwrap_or_default();
        let mut parameters = form_urlencoded::parse(query.as_bytes());
        match (parameters.next(), parameters.next()) {
            (Some((name, client)), None) if name == "name" && !client.is_empty() => json(
                StatusCode::OK,
                &crate::limits::client_lookup::report(&self.node, &self.sweeps, &client).await,
            ),
            _ => refuse(
                StatusCode::BAD_REQUEST,
                "expected exactly one `name` parameter, for example `/v1/clients?name=203.0.113.7`",
            ),
        }
    }

    async fn mode(&self, call: EndpointCall) -> AdminResponse {
        if matches!(*call.request.method(), Method::GET | Method::HEAD) {
            return json(StatusCode::OK, &self.node.mode());
        }
        let body = match read_body(call.request.into_body()).await {
            Ok(body) => body,
            Err(refusal) => return refusal,
        };
        let mode = match read_mode(&body) {
            Ok(mode) => mode,
            Err(message) => return refuse(StatusCode::BAD_REQUEST, message),
        };
        outcome(self.node.set_mode(mode).await)
    }

    /// Shows a rule, or changes its windows.
    async fn rule(&self, EndpointCall { rule: name, request }: EndpointCall) -> AdminResponse {
        let method = request.method().clone();
        if matches!(method, Method::GET | Method::HEAD) {
            let rule = self.node.rules().into_iter().find(|rule| rule.name == name);
            return outcome(rule.ok_or_else(|| Refused::NotFound(format!("rule `{name}` not found"))));
        }
        if method == Method::DELETE {
            return outcome(self.node.set_limits(&name, LimitsChange::TakeBack).await);
        }
        match read_change(request).await {
            Ok((change, None)) => outcome(self.node.set_limits(&name, change).await),
            Ok((change, Some(lasting))) => {
                let until = self.node.now().plus(lasting);
                outcome(self.node.set_limits_until(&name, change, until).await)
            }
            Err(refusal) => refusal,
        }
    }

    /// Tells what a change would come to.
    async fn preview(&self, EndpointCall { rule, request }: EndpointCall) -> AdminResponse {
        let change = match read_change(request).await {
            Ok((change, _)) => change,
            Err(refusal) => return refusal,
        };
        match self.node.windows_after(&rule, change) {
            Ok(windows) => outcome(preview(&self.node, &self.sweeps, &rule, windows).await),
            Err(refused) => outcome(Err::<(), _>(refused)),
        }
    }

    async fn reset(&self, EndpointCall { rule, request }: EndpointCall) -> AdminResponse {
        let caller = request.extensions().get().copied();
        let who = match read_client(request).await {
            Ok(who) => who,
            Err(refusal) => return refusal,
        };
        let mut reset = self.node.reset(&rule, who.clone()).await;
        if let Ok(view) = &mut reset {
            match client_overrides::lift_ban(&*self.node, &rule, &who, caller).await {
                Ok(lifted) => view.is_counted |= lifted.is_some(),
                Err(refused) => return refusal(refused),
            }
        }
        outcome(reset)
    }

    async fn unban(&self, EndpointCall { rule, request }: EndpointCall) -> AdminResponse {
        let caller = request.extensions().get().copied();
        let who = match read_client(request).await {
            Ok(who) => who,
            Err(refusal) => return refusal,
        };
        let lifted = client_overrides::lift_ban(&*self.node, &rule, &who, caller).await;
        let automatic = self.node.unban(&rule, who).await;
        outcome(match lifted {
            Ok(Some(key)) => Ok(UnbanView {
                rule,
                key,
                was_banned: true,
            }),
            Ok(None) => automatic,
            Err(refused) => Err(refused),
        })
    }

    /// Changes the runtime limits of one client, or bans it.
    async fn change_client(&self, EndpointCall { rule, request }: EndpointCall) -> AdminResponse {
        let caller = request.extensions().get().copied();
        let (change, example) = match *request.method() {
            Method::POST => (Change::Ban, r#"{"client":"acme","seconds":3600}"#),
            Method::DELETE => (Change::Unset, ""),
            Method::PATCH => (Change::Amend, r#"{"client":"acme","windows":["12/month"]}"#),
            _ => (Change::Set, r#"{"client":"acme","windows":["12/month"]}"#),
        };
        let wanted = match change {
            Change::Unset => client_in_query(request.uri().query().unwrap_or_default()).map_err(refusal),
            _ => read_json(request.into_body(), example).await,
        };
        match wanted {
            Ok(wanted) => {
                outcome(client_overrides::apply(&*self.node, &rule, (change, wanted), caller).await)
            }
            Err(refusal) => refusal,
        }
    }

    async fn overrides(&self, call: EndpointCall) -> AdminResponse {
        let shown = match read_count(&call.request, OVERRIDES_MAX) {
            Ok(shown) => shown,
            Err(refused) => return refusal(refused),
        };
        let listed = self.sweeps.run(&self.node, move |limiter, now| {
            client_overrides::list(limiter, now, shown)
        });
        let ((mut view, keys), mut survey) = (listed.await, Survey::default());
        survey.find_names(&self.node, keys.clone()).await;
        for (it, (_, key)) in view
            .overrides
            .iter_mut()
            .zip(keys)
            .filter(|(it, _)| it.name.is_none())
        {
            it.name = survey.name(self.node.limiter(), key);
        }
        json(StatusCode::OK, &view)
    }

    async fn usage(&self, call: EndpointCall) -> AdminResponse {
        let query = call.request.uri().query().unwrap_or_default().to_owned();
        outcome(self.reports.page(&self.node, &self.sweeps, &query).await)
    }

    async fn traffic(&self) -> AdminResponse {
        match crate::node::admin_of(&*self.node) {
            Ok(admin) => json(StatusCode::OK, &peer_state::traffic(admin, self.node.now()).await),
            Err(refused) => refusal(refused),
        }
    }

    async fn bans(&self, call: EndpointCall) -> AdminResponse {
        match read_count(&call.request, LIMITS_MAX) {
            Ok(shown) => json(
                StatusCode::OK,
                &crate::limits::bans::list(&self.node, &self.sweeps, shown).await,
            ),
            Err(refused) => refusal(refused),
        }
    }

    async fn roster(&self) -> AdminResponse {
        match self.node.roster().await {
            Ok(roster) => json(StatusCode::OK, &roster),
            Err(message) => refuse(StatusCode::SERVICE_UNAVAILABLE, message),
        }
    }

    async fn forget(&self, call: EndpointCall) -> AdminResponse {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct ForgetRequest {
            node: NodeId,
        }
        let node = match read_json::<ForgetRequest>(call.request.into_body(), "{\"node\":\"NODE_ID\"}").await
        {
            Ok(request) => request.node,
            Err(refusal) => return refusal,
        };
        outcome(self.node.forget(node).await)
    }
}

/// The answer to what an operator asked for.
fn outcome(outcome: Result<impl Serialize, Refused>) -> AdminResponse {
    outcome.map_or_else(refusal, |done| json(StatusCode::OK, &done))
}

fn refusal(refused: Refused) -> AdminResponse {
    match refused {
        Refused::Invalid(message) => refuse(StatusCode::BAD_REQUEST, message),
        Refused::NotFound(message) => refuse(StatusCode::NOT_FOUND, message),
        Refused::Conflict(message) => refuse(StatusCode::CONFLICT, message),
        Refused::Unavailable(message) => refuse(StatusCode::SERVICE_UNAVAILABLE, message),
    }
}

/// Whether a browser sends the request for a page of somebody else.
fn is_foreign(headers: &HeaderMap) -> bool {
    pages::is_from_page(headers) && !pages::is_followed_link(headers) && !pages::is_from_own_page(headers)
}

fn page() -> AdminResponse {
    let mut answer = answer(
        StatusCode::OK,
        crate::page::CONTENT_TYPE,
        crate::page::PAGE.to_owned(),
    );
    crate::page::guard(answer.headers_mut());
    answer
}

/// The endpoint below `/v1/limits/` that `path` names, and the rule in it.
fn rule_of(path: &str) -> Option<(&'static str, String)> {
    let rest = path.strip_prefix("/v1/limits/").filter(|rest| !rest.is_empty())?;
    let (endpoint, name) = match rest.split_once('/') {
        None => (RULE, rest),
        Some((name, "reset")) => (RESET, name),
        Some((name, "unban")) => (UNBAN, name),
        Some((name, "ban")) => (BAN, name),
        Some((name, "client")) => (CLIENT, name),
        Some((name, "preview")) => (PREVIEW, name),
        Some(_) => return None,
    };
    // The decoder of forms takes `+` for a space, and a path does not.
    let pair = format!("={}", name.replace('+', "%2B"));
    let (_, name) = form_urlencoded::parse(pair.as_bytes()).next()?;
    Some((endpoint, name.into_owned()))
}

/// Reads what `PUT` or `PATCH` wants of a rule, and for how long.
async fn read_change(
    request: Request<RequestBody>,
) -> Result<(LimitsChange, Option<Duration>), AdminResponse> {
    let amends = request.method() == Method::PATCH;
    let expected = "{\"windows\":[\"5/minute\"]}";
    let WindowsRequest { windows, seconds } = read_json(request.into_body(), expected).await?;
    if seconds.is_some_and(|seconds| !(1..=SECONDS_MAX).contains(&seconds)) {
        let message = format!("`seconds` must be between 1 and {SECONDS_MAX}");
        return Err(refuse(StatusCode::BAD_REQUEST, message));
    }
    let change = if amends {
        LimitsChange::Amend(windows)
    } else {
        LimitsChange::Replace(windows)
    };
    Ok((change, seconds.map(Duration::from_secs)))
}

/// Reads `client=NAME` or `key=HEX`.
fn client_in_query(query: &str) -> Result<OverrideRequest, Refused> {
    let mut request = OverrideRequest::default();
    for (name, value) in form_urlencoded::parse(query.as_bytes()) {
        match &*name {
            "client" => request.client = Some(value.into_owned()),
            "key" => request.key = Some(value.into_owned()),
            _ => {
                return Err(Refused::Invalid(format!(
                    "unknown parameter `{name}`: expected `client` or `key`"
                )));
            }
        }
    }
    Ok(request)
}

async fn read_client(request: Request<RequestBody>) -> Result<ResetRequest, AdminResponse> {
    read_json(request.into_body(), "{\"client\":\"203.0.113.7\"}").await
}

async fn read_json<T: DeserializeOwned>(body: RequestBody, expected: &str) -> Result<T, AdminResponse> {
    let body = read_body(body).await?;
    serde_json::from_slice(&body).map_err(|error| {
        refuse(
            StatusCode::BAD_REQUEST,
            format!("invalid request body: {error}; example: {expected}"),
        )
    })
}

async fn read_body(body: RequestBody) -> Result<Bytes, AdminResponse> {
    match Limited::new(body, BODY_BYTES_MAX).collect().await {
        Ok(body) => Ok(body.to_bytes()),
        Err(error) if error.is::<http_body_util::LengthLimitError>() => Err(refuse(
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("request body exceeds {BODY_BYTES_MAX} bytes"),
        )),
        Err(error) => Err(refuse(StatusCode::BAD_REQUEST, error)),
    }
}

fn carries(headers: &HeaderMap, token: &TokenDigest) -> bool {
    let credentials = headers.get(AUTHORIZATION).map(HeaderValue::as_bytes);
    let bearer = credentials.and_then(|value| value.split_at_checked("Bearer ".len()));
    bearer.is_some_and(|(scheme, given)| {
        // RFC 9110 section 11.1: the scheme is case-insensitive.
        scheme.eq_ignore_ascii_case(b"Bearer ") && TokenDigest::of(given) == *token
    })
}

/// Reads `limit=N` and `sort=share`; every other parameter is an error, since a mistyped one would go unnoticed.
fn limits_shown(query: &str) -> Result<(usize, Order), String> {
    let (mut shown, mut order) = (LIMITS_DEFAULT, Order::Total);
    for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
        if let Some(sort) = parameter.strip_prefix("sort=") {
            order = match sort {
                "total" => Order::Total,
                "share" => Order::Share,
                _ => return Err("`sort` must be `total` or `share`".to_owned()),
            };
            continue;
        }
        let number = parameter.strip_prefix("limit=");
        let number = number.ok_or_else(|| {
            format!("unknown parameter `{parameter}`: supported parameters are `limit=N` and `sort=share`")
        })?;
        shown = read_limit(number, LIMITS_MAX)?;
    }
    Ok((shown, order))
}

/// Reads a query whose only parameter is an optional `limit=N`.
fn read_count<B>(request: &Request<B>, most: usize) -> Result<usize, Refused> {
    let count = match request.uri().query().unwrap_or_default() {
        "" => Ok(LIMITS_DEFAULT),
        query => match query.strip_prefix("limit=") {
            Some(number) => read_limit(number, most),
            None => Err("the only supported parameter is `limit=N`".to_owned()),
        },
    };
    count.map_err(Refused::Invalid)
}

fn read_limit(text: &str, most: usize) -> Result<usize, String> {
    let number = text.parse().ok().filter(|number| (1..=most).contains(number));
    number.ok_or_else(|| format!("`limit` must be between 1 and {most}"))
}

/// Reads `{"mode":"local"}`, or `local` as plain text.
fn read_mode(body: &[u8]) -> Result<SyncMode, String> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct ModeRequest {
        mode: String,
    }
    let text = std::str::from_utf8(body)
        .map_err(|_| "request body is not valid UTF-8".to_owned())?
        .trim();
    let name = match text.starts_with('{') {
        false => text.to_owned(),
        true => serde_json::from_str::<ModeRequest>(text)
            .map_err(|error| {
                format!(
                    "invalid request body: {error}; expected {{\"mode\":\"local\"}}, `gossip` or `bounded`"
                )
            })?
            .mode,
    };
    name.parse()
        .map_err(|error: weir_core::limit::RuleError| error.to_string())
}

fn unauthorized() -> AdminResponse {
    let mut answer = refuse(
        StatusCode::UNAUTHORIZED,
        "missing or invalid admin token: send `Authorization: Bearer TOKEN`, or set WEIR_ADMIN_TOKEN \
         for the `weir` CLI",
    );
    answer
        .headers_mut()
        .insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    answer
}

fn not_found() -> AdminResponse {
    let paths = ENDPOINTS.each_ref().map(|(path, ..)| *path);
    let body = serde_json::json!({"message": "path not found", "paths": paths});
    json(StatusCode::NOT_FOUND, &body)
}

fn wrong_method(method: &Method, allowed: &'static str) -> AdminResponse {
    let mut answer = refuse(
        StatusCode::METHOD_NOT_ALLOWED,
        format!("method {method} not allowed: use {allowed}"),
    );
    answer
        .headers_mut()
        .insert(ALLOW, HeaderValue::from_static(allowed));
    answer
}

fn refuse(status: StatusCode, message: impl Display) -> AdminResponse {
    json(
        status,
        &ErrorView {
            message: message.to_string(),
        },
    )
}

fn json(status: StatusCode, body: &impl Serialize) -> AdminResponse {
    match serde_json::to_string(body) {
        // People read it on terminals.
        Ok(text) => answer(status, "application/json", plain_json(&text).into_owned()),
        Err(error) => answer(StatusCode::INTERNAL_SERVER_ERROR, "text/plain", error.to_string()),
    }
}

fn answer(status: StatusCode, content_type: &'static str, mut body: String) -> AdminResponse {
    // A terminal shows the next prompt on a line of its own.
    if !body.ends_with('\n') {
        body.push('\n');
    }
    let mut answer = Response::new(Full::new(Bytes::from(body)));
    *answer.status_mut() = status;
    let headers = answer.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    answer
}

/// Longest wait for a request's answer.
pub const TIMEOUT: Duration = Duration::from_secs(10);
