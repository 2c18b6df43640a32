//! TODO: the job of this module.

use super::auth::TokenDigest;
use super::request::{
    EndpointCall, LIMITS_MAX, client_in_query, limits_shown, read_body, read_change, read_client, read_count,
    read_json, read_mode,
};
use super::response::{AdminResponse, answer, json, refusal, refuse};
use crate::limits::client_overrides::Change;
use crate::limits::counter_rows::Sweeps;
use crate::limits::peer_state::Survey;
use crate::limits::preview::preview;
use crate::limits::ranking::{money_rules, most_used};
use crate::limits::usage_report::Reports;
use crate::limits::{client_overrides, peer_state};
use crate::metrics::scrape::text_of;
use crate::metrics::{Metrics, Scrape};
use crate::views::{
    ForgetView, ModeView, PeersView, ReadinessView, ResetView, RosterView, RuleView, StatusView, UnbanView,
    UnitsView,
};
use crate::{LimitsChange, Node, Refused};
use async_trait::async_trait;
use http::{Method, StatusCode};
use http_body_util::BodyExt as _;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
use serde::{Deserialize, Serialize};
use sha2::Digest as _;
use std::fmt;
use std::fmt::Display;
use std::sync::Arc;
use weir_core::bounded::EscrowReading;
use weir_core::limit::clients::OVERRIDES_MAX;
use weir_core::limit::{KeyHash, Limiter, RowRef, SyncMode, UnixMillis, WindowLimit};
use weir_core::readings::{RowCounts, SnapshotReading};
use weir_core::replica::NodeId;
use weir_core::replication::{AuditReading, ReplicationStats, TransferStats};
use weir_io::metrics::Metric;

/// Answers admin requests on behalf of a [`Node`].
pub(crate) struct Api {
    node: Arc<dyn Node>,
    token: Option<TokenDigest>,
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
        match scrape(&self.node) {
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

/// Everything that `node` measures, as OpenMetrics text.
pub(crate) fn scrape(node: &Arc<dyn Node>) -> Result<String, fmt::Error> {
    text_of(Scraped(Arc::clone(node)))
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
