//! The handlers of the endpoints.

use std::fmt;
use std::sync::Arc;

use http::{Method, StatusCode};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use serde::{Deserialize, Serialize};
use weir_core::SyncMode;
use weir_core::clients::{CounterQuery, OVERRIDES_MAX};
use weir_core::decide::Limiter;
use weir_core::replica::NodeId;

use super::auth::TokenDigest;
use super::request::{
    EndpointCall, ModeChange, RESPONSE_ROWS_MAX, parse_client_override_query, parse_row_limit_and_sort,
    parse_row_limit_query, parse_sync_mode, read_body, read_json, read_limits_change, read_reset_request,
};
use super::response::{AdminResponse, ApiError, ApiResult, error_response, json_response, ok, respond};
use crate::audit;
use crate::limits::client_overrides::{self, ClientChange, apply_client_change, lift_ban};
use crate::limits::counter_rows::CounterTableScanner;
use crate::limits::history::query::HistoryParams;
use crate::limits::history::{denials, peaks};
use crate::limits::peer_counters::{PeerCounters, unreached_warning};
use crate::limits::peer_state::{Survey, request_counts_by_node};
use crate::limits::preview::preview;
use crate::limits::ranking::{money_rule_names, rank_most_used_limits};
use crate::limits::reset::reset;
use crate::limits::usage_report::ReportCache;
use crate::limits::{bans, client_lookup};
use crate::metrics::scrape::{CONTENT_TYPE, ScrapeEncoder, encode_text};
use crate::node::{AdminError, LimitsChange, Node, require_client_admin};
use crate::views::{
    ClientWithDenials, ModeWithConflicts, ReadinessView, UnbanView, UnitsView, Verdict, WithWarnings,
};

/// Handles the admin API requests for a [`Node`].
pub(crate) struct Api {
    pub(super) node: Arc<dyn Node>,
    pub(super) token: Option<TokenDigest>,
    counter_scanner: CounterTableScanner,
    usage_report_cache: ReportCache,
}

impl Api {
    pub(crate) fn new(node: Arc<dyn Node>, token: Option<&str>) -> Self {
        Self {
            node,
            token: token.map(|token| TokenDigest::new(token.as_bytes())),
            counter_scanner: CounterTableScanner::new(),
            usage_report_cache: ReportCache::default(),
        }
    }

    pub(super) fn readiness(&self, ready: bool) -> AdminResponse {
        let missing = self.node.missing();
        let status = if ready {
            StatusCode::OK
        } else {
            StatusCode::SERVICE_UNAVAILABLE
        };
        json_response(status, &ReadinessView { ready, missing })
    }

    pub(super) fn metrics(&self) -> AdminResponse {
        match encode_text(NodeMetricsCollector(Arc::clone(&self.node))) {
            Ok(text) => respond(StatusCode::OK, CONTENT_TYPE, text),
            Err(error) => error_response(StatusCode::INTERNAL_SERVER_ERROR, error),
        }
    }

    pub(super) fn list_money_rules(&self) -> AdminResponse {
        let money_rules = money_rule_names(&*self.node);
        ok(&UnitsView { money_rules })
    }

    /// Returns the active configuration. Runs on a blocking thread, because with 100,000 consumers it would delay liveness
    /// probes.
    pub(super) async fn get_config(&self) -> ApiResult {
        let node = Arc::clone(&self.node);
        let response = tokio::task::spawn_blocking(move || ok(&node.config())).await;
        response.map_err(|error| ApiError(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))
    }

    pub(super) fn get_over_admission_audit(&self) -> AdminResponse {
        ok(&audit::audit_view(&self.node.audit(), self.node.limiter()))
    }

    pub(super) async fn list_most_used_limits(&self, call: EndpointCall) -> ApiResult {
        let (max_rows, order) = parse_row_limit_and_sort(&call.query).map_err(AdminError::Invalid)?;
        let ranking = rank_most_used_limits(&self.node, &self.counter_scanner, max_rows, order);
        Ok(ok(&ranking.await))
    }

    /// Returns the state of all limits of the client in the `name` parameter, and its recent denials.
    pub(super) async fn client_report(&self, call: EndpointCall) -> ApiResult {
        let mut parameters = form_urlencoded::parse(call.query.as_bytes());
        match (parameters.next(), parameters.next()) {
            (Some((name, client)), None) if name == "name" && !client.is_empty() => {
                let params = HistoryParams {
                    client: Some(client.to_string()),
                    ..HistoryParams::default()
                };
                let report = client_lookup::report(&self.node, &self.counter_scanner, &client);
                let (report, denials) = tokio::join!(report, denials::list(&self.node, &params));
                Ok(ok(&ClientWithDenials {
                    verdict: Some(Verdict::of(&report)),
                    report,
                    denials: denials.ok(),
                }))
            }
            _ => Err(ApiError(
                StatusCode::BAD_REQUEST,
                "expected exactly one `name` parameter, for example `/v1/clients?name=203.0.113.7`".into(),
            )),
        }
    }

    pub(super) async fn list_denials(&self, call: EndpointCall) -> ApiResult {
        Ok(ok(&denials::get(&self.node, &call.query).await?))
    }

    pub(super) async fn list_peaks(&self, call: EndpointCall) -> ApiResult {
        Ok(ok(&peaks::get(&self.node, &call.query).await?))
    }

    pub(super) async fn mode(&self, call: EndpointCall) -> ApiResult {
        if matches!(*call.request.method(), Method::GET | Method::HEAD) {
            let modes = [SyncMode::Local, SyncMode::Gossip, SyncMode::Bounded].into_iter();
            let conflicts = modes.filter_map(|mode| Some((mode.to_string(), self.node.mode_conflict(mode)?)));
            return Ok(ok(&ModeWithConflicts {
                current: self.node.mode(),
                conflicts: conflicts.collect(),
            }));
        }
        let change =
            parse_sync_mode(&read_body(call.request.into_body()).await?).map_err(AdminError::Invalid)?;
        Ok(ok(&match change {
            ModeChange::To(mode) => self.node.set_mode(mode).await?,
            ModeChange::ToGossipNow => self.node.set_gossip_mode_now().await?,
        }))
    }

    /// Returns a rule, or changes its limits.
    pub(super) async fn rule(&self, call: EndpointCall) -> ApiResult {
        let (name, method) = (call.rule, call.request.method().clone());
        let rule = match method {
            Method::GET | Method::HEAD => {
                let rule = self.node.rules().into_iter().find(|rule| rule.name == name);
                rule.ok_or_else(|| AdminError::NotFound(format!("rule `{name}` not found")))?
            }
            Method::DELETE => self.node.set_limits(&name, LimitsChange::TakeBack).await?,
            _ => match read_limits_change(call.request).await? {
                (change, None) => self.node.set_limits(&name, change).await?,
                (change, Some(duration)) => {
                    let until = self.node.now().plus(duration);
                    self.node.set_limits_until(&name, change, until).await?
                }
            },
        };
        Ok(ok(&rule))
    }

    /// Returns the effect that a limit change would have, without applying it.
    pub(super) async fn preview(&self, EndpointCall { rule, request, .. }: EndpointCall) -> ApiResult {
        let (change, _) = read_limits_change(request).await?;
        let windows = self.node.windows_after(&rule, change)?;
        let view = preview(&self.node, &self.counter_scanner, &rule, windows).await?;
        Ok(ok(&view))
    }

    pub(super) async fn reset(&self, EndpointCall { rule, request, .. }: EndpointCall) -> ApiResult {
        let caller = request.extensions().get().copied();
        let client = read_reset_request(request).await?;
        let mut view = reset(&*self.node, &rule, &client).await?;
        view.result.is_counted |= lift_ban(&*self.node, &rule, &client, caller).await?.is_some();
        Ok(ok(&view))
    }

    pub(super) async fn unban(&self, EndpointCall { rule, request, .. }: EndpointCall) -> ApiResult {
        let caller = request.extensions().get().copied();
        let client = read_reset_request(request).await?;
        let lifted = lift_ban(&*self.node, &rule, &client, caller).await;
        let automatic = self.node.unban(&rule, client).await;
        let result = match lifted? {
            Some(key) => UnbanView {
                rule,
                key,
                was_banned: true,
            },
            None => automatic?,
        };
        let peers = PeerCounters::fetch(&*self.node, CounterQuery::Keys(Vec::new())).await;
        let warnings = Vec::from_iter(unreached_warning(&peers.unreached));
        Ok(ok(&WithWarnings { result, warnings }))
    }

    /// Changes the runtime limits of one client, or bans it.
    pub(super) async fn override_or_ban_client(&self, call: EndpointCall) -> ApiResult {
        let caller = call.request.extensions().get().copied();
        let limits_example = r#"{"client":"acme","windows":["12/month"]}"#;
        let (change, example) = match *call.request.method() {
            Method::POST => (ClientChange::Ban, r#"{"client":"acme","seconds":3600}"#),
            Method::DELETE => (ClientChange::Unset, ""),
            Method::PATCH => (ClientChange::MergeLimits, limits_example),
            _ => (ClientChange::SetLimits, limits_example),
        };
        let request = match change {
            ClientChange::Unset => parse_client_override_query(&call.query)?,
            _ => read_json(call.request.into_body(), example).await?,
        };
        let applied = apply_client_change(&*self.node, &call.rule, (change, request), caller).await?;
        Ok(ok(&applied))
    }

    pub(super) async fn list_client_overrides(&self, call: EndpointCall) -> ApiResult {
        let max_rows = parse_row_limit_query(&call.query, OVERRIDES_MAX)?;
        let node = Arc::clone(&self.node);
        let list = move |_: &Limiter, now| client_overrides::list_overrides(&*node, now, max_rows);
        let (mut view, keys) = self.counter_scanner.run(&self.node, list).await;
        let mut survey = Survey::default();
        survey.find_client_names(&self.node, keys.clone()).await;
        for (it, (_, key)) in view.result.overrides.iter_mut().zip(keys) {
            it.name = it.name.take().or_else(|| survey.name(self.node.limiter(), key));
        }
        Ok(ok_list(&view))
    }

    pub(super) async fn get_usage_report(&self, call: EndpointCall) -> ApiResult {
        let cache = &self.usage_report_cache;
        let page = cache.page(&self.node, &self.counter_scanner, &call.query);
        Ok(ok(&page.await?))
    }

    pub(super) async fn get_traffic_stats(&self) -> ApiResult {
        let admin = require_client_admin(&*self.node)?;
        Ok(ok(&request_counts_by_node(admin, self.node.now()).await))
    }

    pub(super) async fn list_bans(&self, call: EndpointCall) -> ApiResult {
        let max_rows = parse_row_limit_query(&call.query, RESPONSE_ROWS_MAX)?;
        Ok(ok_list(
            &bans::list(&self.node, &self.counter_scanner, max_rows).await,
        ))
    }

    pub(super) async fn get_roster(&self) -> ApiResult {
        let result = self.node.roster().await.map_err(AdminError::Unavailable)?;
        let warnings = self.node.roster_warnings(&result);
        Ok(ok(&WithWarnings { result, warnings }))
    }

    pub(super) async fn forget_node(&self, call: EndpointCall) -> ApiResult {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct ForgetNodeRequest {
            #[serde(deserialize_with = "id_or_address")]
            node: NodeId,
        }
        fn id_or_address<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<NodeId, D::Error> {
            NodeId::from_id_or_address(&String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
        }
        let ForgetNodeRequest { node } =
            read_json(call.request.into_body(), "{\"node\":\"NODE_ID\"}").await?;
        Ok(ok(&self.node.forget(node).await?))
    }
}

/// Collects the metrics of a node for a Prometheus scrape.
struct NodeMetricsCollector(Arc<dyn Node>);

impl fmt::Debug for NodeMetricsCollector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Scraped")
    }
}

impl Collector for NodeMetricsCollector {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut scrape = ScrapeEncoder(encoder);
        self.0.metrics().add_to(&mut scrape)?;
        self.0.add_metrics(&mut scrape)
    }
}

/// Returns a list, with the field `warnings` only if there are any.
fn ok_list(list: &WithWarnings<impl Serialize>) -> AdminResponse {
    if list.warnings.is_empty() {
        ok(&list.result)
    } else {
        ok(list)
    }
}
