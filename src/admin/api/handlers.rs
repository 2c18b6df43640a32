//! The handlers of the endpoints.

use std::fmt;
use std::sync::Arc;

use http::{Method, StatusCode};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use serde::Deserialize;
use weir_core::clients::OVERRIDES_MAX;
use weir_core::decide::Limiter;
use weir_core::replica::NodeId;

use super::auth::TokenDigest;
use super::request::{
    EndpointCall, LIMITS_MAX, client_in_query, limits_shown, read_body, read_change, read_client, read_count,
    read_json, read_mode,
};
use super::response::{AdminResponse, ApiError, ApiResult, answer, json, ok, refuse};
use crate::audit;
use crate::limits::client_overrides::{self, Change, apply, lift_ban};
use crate::limits::counter_rows::Sweeps;
use crate::limits::peer_state::{Survey, traffic};
use crate::limits::preview::preview;
use crate::limits::ranking::{money_rules, most_used};
use crate::limits::usage_report::Reports;
use crate::limits::{bans, client_lookup};
use crate::metrics::scrape::{CONTENT_TYPE, Scrape, text_of};
use crate::node::{LimitsChange, Node, Refused, admin_of};
use crate::views::{ReadinessView, UnbanView, UnitsView};

/// Answers admin requests on behalf of a [`Node`].
pub(crate) struct Api {
    pub(super) node: Arc<dyn Node>,
    pub(super) token: Option<TokenDigest>,
    sweeps: Sweeps,
    reports: Reports,
}

impl Api {
    pub(crate) fn new(node: Arc<dyn Node>, token: Option<&str>) -> Self {
        Self {
            node,
            token: token.map(|token| TokenDigest::of(token.as_bytes())),
            sweeps: Sweeps::new(),
            reports: Reports::default(),
        }
    }

    pub(super) fn readiness(&self, ready: bool) -> AdminResponse {
        let missing = self.node.missing();
        let status = if ready {
            StatusCode::OK
        } else {
            StatusCode::SERVICE_UNAVAILABLE
        };
        json(status, &ReadinessView { ready, missing })
    }

    pub(super) fn metrics(&self) -> AdminResponse {
        match text_of(Scraped(Arc::clone(&self.node))) {
            Ok(text) => answer(StatusCode::OK, CONTENT_TYPE, text),
            Err(error) => refuse(StatusCode::INTERNAL_SERVER_ERROR, error),
        }
    }

    pub(super) fn units(&self) -> AdminResponse {
        let money_rules = money_rules(&*self.node);
        ok(&UnitsView { money_rules })
    }

    /// On a thread of its own: with a hundred thousand consumers it takes long, and others ask whether the node lives.
    pub(super) async fn config(&self) -> ApiResult {
        let node = Arc::clone(&self.node);
        let answer = tokio::task::spawn_blocking(move || ok(&node.config())).await;
        answer.map_err(|error| ApiError(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))
    }

    pub(super) fn audit(&self) -> AdminResponse {
        ok(&audit::view(&self.node.audit(), self.node.limiter()))
    }

    pub(super) async fn limits(&self, call: EndpointCall) -> ApiResult {
        let (shown, order) = limits_shown(&call.query).map_err(Refused::Invalid)?;
        Ok(ok(&most_used(&self.node, &self.sweeps, shown, order).await))
    }

    /// Every window of the client that the query names.
    pub(super) async fn client(&self, call: EndpointCall) -> ApiResult {
        let mut parameters = form_urlencoded::parse(call.query.as_bytes());
        match (parameters.next(), parameters.next()) {
            (Some((name, client)), None) if name == "name" && !client.is_empty() => {
                Ok(ok(&client_lookup::report(&self.node, &self.sweeps, &client).await))
            }
            _ => Err(ApiError(
                StatusCode::BAD_REQUEST,
                "expected exactly one `name` parameter, for example `/v1/clients?name=203.0.113.7`".into(),
            )),
        }
    }

    pub(super) async fn mode(&self, call: EndpointCall) -> ApiResult {
        if matches!(*call.request.method(), Method::GET | Method::HEAD) {
            return Ok(ok(&self.node.mode()));
        }
        let mode = read_mode(&read_body(call.request.into_body()).await?).map_err(Refused::Invalid)?;
        Ok(ok(&self.node.set_mode(mode).await?))
    }

    /// Shows a rule, or changes its windows.
    pub(super) async fn rule(&self, call: EndpointCall) -> ApiResult {
        let (name, method) = (call.rule, call.request.method().clone());
        let rule = match method {
            Method::GET | Method::HEAD => {
                let rule = self.node.rules().into_iter().find(|rule| rule.name == name);
                rule.ok_or_else(|| Refused::NotFound(format!("rule `{name}` not found")))?
            }
            Method::DELETE => self.node.set_limits(&name, LimitsChange::TakeBack).await?,
            _ => match read_change(call.request).await? {
                (change, None) => self.node.set_limits(&name, change).await?,
                (change, Some(lasting)) => {
                    let until = self.node.now().plus(lasting);
                    self.node.set_limits_until(&name, change, until).await?
                }
            },
        };
        Ok(ok(&rule))
    }

    /// Tells what a change would come to.
    pub(super) async fn preview(&self, EndpointCall { rule, request, .. }: EndpointCall) -> ApiResult {
        let (change, _) = read_change(request).await?;
        let windows = self.node.windows_after(&rule, change)?;
        Ok(ok(&preview(&self.node, &self.sweeps, &rule, windows).await?))
    }

    pub(super) async fn reset(&self, EndpointCall { rule, request, .. }: EndpointCall) -> ApiResult {
        let caller = request.extensions().get().copied();
        let who = read_client(request).await?;
        let mut view = self.node.reset(&rule, who.clone()).await?;
        view.is_counted |= lift_ban(&*self.node, &rule, &who, caller).await?.is_some();
        Ok(ok(&view))
    }

    pub(super) async fn unban(&self, EndpointCall { rule, request, .. }: EndpointCall) -> ApiResult {
        let caller = request.extensions().get().copied();
        let who = read_client(request).await?;
        let lifted = lift_ban(&*self.node, &rule, &who, caller).await;
        let automatic = self.node.unban(&rule, who).await;
        Ok(ok(&match lifted? {
            Some(key) => UnbanView {
                rule,
                key,
                was_banned: true,
            },
            None => automatic?,
        }))
    }

    /// Changes the runtime limits of one client, or bans it.
    pub(super) async fn change_client(&self, call: EndpointCall) -> ApiResult {
        let caller = call.request.extensions().get().copied();
        let (change, example) = match *call.request.method() {
            Method::POST => (Change::Ban, r#"{"client":"acme","seconds":3600}"#),
            Method::DELETE => (Change::Unset, ""),
            Method::PATCH => (Change::Amend, r#"{"client":"acme","windows":["12/month"]}"#),
            _ => (Change::Set, r#"{"client":"acme","windows":["12/month"]}"#),
        };
        let wanted = match change {
            Change::Unset => client_in_query(&call.query)?,
            _ => read_json(call.request.into_body(), example).await?,
        };
        Ok(ok(
            &apply(&*self.node, &call.rule, (change, wanted), caller).await?
        ))
    }

    pub(super) async fn overrides(&self, call: EndpointCall) -> ApiResult {
        let shown = read_count(&call.query, OVERRIDES_MAX)?;
        let list = move |limiter: &Limiter, now| client_overrides::list(limiter, now, shown);
        let (mut view, keys) = self.sweeps.run(&self.node, list).await;
        let mut survey = Survey::default();
        survey.find_names(&self.node, keys.clone()).await;
        for (it, (_, key)) in view.overrides.iter_mut().zip(keys) {
            it.name = it.name.take().or_else(|| survey.name(self.node.limiter(), key));
        }
        Ok(ok(&view))
    }

    pub(super) async fn usage(&self, call: EndpointCall) -> ApiResult {
        Ok(ok(&self
            .reports
            .page(&self.node, &self.sweeps, &call.query)
            .await?))
    }

    pub(super) async fn traffic(&self) -> ApiResult {
        Ok(ok(&traffic(admin_of(&*self.node)?, self.node.now()).await))
    }

    pub(super) async fn bans(&self, call: EndpointCall) -> ApiResult {
        let shown = read_count(&call.query, LIMITS_MAX)?;
        Ok(ok(&bans::list(&self.node, &self.sweeps, shown).await))
    }

    pub(super) async fn roster(&self) -> ApiResult {
        Ok(ok(&self.node.roster().await.map_err(Refused::Unavailable)?))
    }

    pub(super) async fn forget(&self, call: EndpointCall) -> ApiResult {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct ForgetRequest {
            node: NodeId,
        }
        let ForgetRequest { node } = read_json(call.request.into_body(), "{\"node\":\"NODE_ID\"}").await?;
        Ok(ok(&self.node.forget(node).await?))
    }
}

/// A node that is scraped.
struct Scraped(Arc<dyn Node>);

impl fmt::Debug for Scraped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Scraped")
    }
}

impl Collector for Scraped {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut scrape = Scrape(encoder);
        self.0.metrics().add_to(&mut scrape)?;
        self.0.add_metrics(&mut scrape)
    }
}
