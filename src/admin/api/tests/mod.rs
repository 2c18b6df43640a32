//! Tests the endpoints against a fake node.
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use bytes::Bytes;
use http::header::{ALLOW, AUTHORIZATION, HOST, HeaderValue, ORIGIN, WWW_AUTHENTICATE};
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use weir_core::decide::{Adjustment, Charge, Limiter};
use weir_core::gossip::AuditReport;
use weir_core::readings::{RowCount, RowCounts};
use weir_core::replica::{Generation, NodeId, ReplicaId};
use weir_core::table::RowRef;
use weir_core::{GossipSendThresholds, Hits, KeyHash, Rule, SyncMode, UnixMillis};
use weir_telemetry::metrics::{Metric, gauge};

use super::handlers::Api;
use super::request::{BODY_BYTES_MAX, RESPONSE_ROWS_DEFAULT, RESPONSE_ROWS_MAX, parse_row_limit_and_sort};
use super::response::AdminResponse;
use super::router::{ENDPOINTS, RESET_PATH, parse_rule_path};
use crate::limits::ranking::SortOrder;
use crate::metrics::{Metrics, ScrapeEncoder};
use crate::views::{
    ForgetView, LimitsView, ModeView, NodeState, NodeView, PeersView, ResetRequest, ResetView, RosterView,
    RuleSource, RuleView, SelfView,
};
use crate::{AdminError, LimitsChange, Node};

mod usage_rows;

const FAKE_NOW: UnixMillis = UnixMillis(1_700_000_000_000);

struct FakeNode {
    admin_address: Option<String>,
    /// The generation of the replica that has all counts. That of the node itself is 1.
    counting_generation: Generation,
    unready_reasons: Vec<String>,
    limiter: Limiter,
    requested_sync_modes: Mutex<Vec<SyncMode>>,
    /// The number of calls of `now`.
    clock_read_count: AtomicUsize,
    /// Blocks `now` while it is locked.
    clock_lock: Mutex<()>,
}

const FAKE_METRICS: &[Metric<FakeNode>] = &[gauge(
    "missing",
    &[],
    "What keeps it from being ready",
    |it, to| {
        to.one(it.unready_reasons.len() as u64);
    },
)];

impl FakeNode {
    fn new() -> Self {
        let rule = Rule {
            count_by: weir_core::CountBy::All,
            ..Rule::new(
                "per-client",
                ["5/minute".parse().unwrap(), "100/hour".parse().unwrap()],
            )
        };
        Self {
            admin_address: None,
            counting_generation: Generation(7),
            unready_reasons: Vec::new(),
            limiter: Limiter::new(
                vec![rule],
                SyncMode::Gossip,
                GossipSendThresholds::default(),
                1024,
            ),
            requested_sync_modes: Mutex::default(),
            clock_read_count: AtomicUsize::new(0),
            clock_lock: Mutex::default(),
        }
    }

    fn charge_one_hit(&self, client: u128) {
        let charge = Charge {
            rule: 0,
            key: KeyHash(client),
            hits: Hits::ONE,
        };
        let _ = self.limiter.check(&[charge], FAKE_NOW);
    }
}

#[async_trait]
impl Node for FakeNode {
    fn now(&self) -> UnixMillis {
        self.clock_read_count.fetch_add(1, SeqCst);
        drop(self.clock_lock.lock().unwrap());
        FAKE_NOW
    }

    fn limiter(&self) -> &Limiter {
        &self.limiter
    }

    fn missing(&self) -> Vec<String> {
        self.unready_reasons.clone()
    }

    fn serves(&self) -> bool {
        self.unready_reasons.iter().all(|missing| missing == "stopping")
    }

    fn peers(&self) -> PeersView {
        let node = NodeView {
            node_id: "a".into(),
            generation: 1,
            gossip_address: None,
            admin_address: self.admin_address.clone(),
            listen_address: None,
            state: NodeState::Live,
            last_row_age_ms: None,
            clock_offset_ms: None,
            config_digest: None,
            config_matches: true,
            version: None,
            mode: Some(SyncMode::Gossip),
        };
        PeersView {
            this: SelfView {
                node,
                ready: true,
                gossip_key: None,
                gossip_keys: 0,
                frame_version: 2,
            },
            peers: Vec::new(),
            names: Vec::new(),
        }
    }

    fn audit(&self) -> Arc<AuditReport> {
        Arc::default()
    }

    fn config(&self) -> serde_json::Value {
        serde_json::json!({})
    }

    fn metrics(&self) -> Metrics {
        Metrics::default()
    }

    fn add_metrics(&self, scrape: &mut ScrapeEncoder<'_>) -> std::fmt::Result {
        scrape.add(FAKE_METRICS, self)
    }

    async fn row_counts(&self, rows: Vec<RowRef>) -> Vec<RowCounts> {
        let replica = ReplicaId {
            node: "a".parse().unwrap(),
            generation: self.counting_generation,
        };
        let own = |row| RowCount {
            replica: replica.clone(),
            is_own: true,
            admitted: self.limiter.counters().view(row).unwrap().own,
            granted: 0,
        };
        rows.into_iter().map(|row| vec![own(row)]).collect()
    }

    async fn set_mode(&self, mode: SyncMode) -> Result<ModeView, AdminError> {
        let mut modes = self.requested_sync_modes.lock().unwrap();
        modes.push(mode);
        Ok(ModeView {
            mode,
            version: modes.len() as u64,
            from: None,
        })
    }

    fn rules(&self) -> Vec<RuleView> {
        let rule = |(_, rule): (usize, &Rule)| RuleView {
            name: rule.name.clone(),
            by: rule.count_by.to_string(),
            scope: None,
            mode: SyncMode::Gossip,
            windows: rule.windows.iter().map(ToString::to_string).collect(),
            source: RuleSource::Configuration,
            since: None,
            from: None,
            change: None,
            unaware: Vec::new(),
            shadow: false,
            until: None,
        };
        self.limiter.rules().iter().map(rule).collect()
    }

    async fn set_limits(&self, rule: &str, change: LimitsChange) -> Result<RuleView, AdminError> {
        let windows = match change {
            LimitsChange::TakeBack => Vec::new(),
            LimitsChange::Replace(windows) => windows,
            LimitsChange::Amend(_) => return Err(AdminError::Invalid("no".to_owned())),
        };
        let known = self.rules().into_iter().find(|known| known.name == rule);
        let known = known.ok_or_else(|| AdminError::NotFound(rule.to_owned()))?;
        Ok(RuleView { windows, ..known })
    }

    async fn reset(&self, rule: &str, client: ResetRequest) -> Result<ResetView, AdminError> {
        let key = KeyHash(client.client.unwrap_or_default().len() as u128);
        self.limiter.reset(0, key, FAKE_NOW).unwrap();
        Ok(ResetView {
            rule: rule.to_owned(),
            key: key.to_string(),
            is_counted: true,
            windows: Vec::new(),
        })
    }

    async fn roster(&self) -> Result<RosterView, String> {
        Ok(RosterView {
            bounded: true,
            members: Vec::new(),
            shares: Vec::new(),
            inherited: vec!["b/7".to_owned()],
            wills: Vec::new(),
        })
    }

    async fn forget(&self, node: NodeId) -> Result<ForgetView, AdminError> {
        match node.as_str() {
            "b" => Ok(ForgetView {
                forgotten: vec!["b/7".to_owned()],
            }),
            "x" => Err(AdminError::NotFound("no such node".to_owned())),
            "stopped" => Err(AdminError::Unavailable("it is stopping".to_owned())),
            _ => Err(AdminError::Conflict("this node is alive".to_owned())),
        }
    }
}

/// Sends one request to a node with the given admin `token`, and returns the status, the response and its body.
fn send_admin_request(
    node: &Arc<FakeNode>,
    token: Option<&str>,
    request: Request<&'static str>,
) -> (StatusCode, AdminResponse, String) {
    let api = Api::new(Arc::clone(node) as Arc<dyn Node>, token);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build()
        .unwrap();
    runtime.block_on(async {
        let answer = api.handle(request.map(|body| Full::new(Bytes::from(body)))).await;
        let (head, body) = answer.into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        let text = String::from_utf8(body.to_vec()).unwrap();
        (head.status, Response::from_parts(head, Full::default()), text)
    })
}

fn build_get_request(path: &str) -> Request<&'static str> {
    Request::get(path).body("").unwrap()
}

fn build_put_mode_request(body: &'static str) -> Request<&'static str> {
    Request::put("/v1/mode").body(body).unwrap()
}

#[test]
fn a_token_is_asked_for_below_v1_and_nowhere_else() {
    let node = Arc::new(FakeNode::new());
    for path in ["/livez", "/readyz", "/metrics"] {
        assert_eq!(
            send_admin_request(&node, Some("secret"), build_get_request(path)).0,
            StatusCode::OK,
            "{path}"
        );
    }
    for (authorization, expected) in [
        (None, StatusCode::UNAUTHORIZED),
        (Some("secret"), StatusCode::UNAUTHORIZED),
        (Some("Basic secret"), StatusCode::UNAUTHORIZED),
        (Some("Bearer secre"), StatusCode::UNAUTHORIZED),
        (Some("Bearer secret2"), StatusCode::UNAUTHORIZED),
        (Some("Bearer secret"), StatusCode::OK),
        (Some("bearer secret"), StatusCode::OK),
    ] {
        let mut request = build_get_request("/v1/peers");
        if let Some(value) = authorization {
            request
                .headers_mut()
                .insert(AUTHORIZATION, HeaderValue::from_static(value));
        }
        let (status, answer, _) = send_admin_request(&node, Some("secret"), request);
        assert_eq!(status, expected, "{authorization:?}");
        let challenged = answer.headers().get(WWW_AUTHENTICATE).is_some();
        assert_eq!(
            challenged,
            expected == StatusCode::UNAUTHORIZED,
            "{authorization:?}"
        );
    }
}

#[test]
fn without_a_token_a_request_under_a_foreign_host_name_is_refused() {
    let node = Arc::new(FakeNode::new());
    for (host, expected) in [
        ("127.0.0.1:8001", StatusCode::OK),
        ("[::1]:8001", StatusCode::OK),
        ("localhost:8001", StatusCode::OK),
        ("rebound.example:8001", StatusCode::MISDIRECTED_REQUEST),
        ("127.0.0.1.example", StatusCode::MISDIRECTED_REQUEST),
    ] {
        let mut request = build_get_request("/v1/peers");
        request.headers_mut().insert(HOST, HeaderValue::from_static(host));
        assert_eq!(send_admin_request(&node, None, request).0, expected, "{host}");
    }
}

#[test]
fn without_a_token_no_web_page_can_change_anything() {
    let node = Arc::new(FakeNode::new());
    for (token, expected) in [(None, StatusCode::FORBIDDEN), (Some("secret"), StatusCode::OK)] {
        let mut request = build_put_mode_request(r#"{"mode":"local"}"#);
        let headers = request.headers_mut();
        headers.insert(HOST, HeaderValue::from_static("127.0.0.1:8001"));
        headers.insert(ORIGIN, HeaderValue::from_static("http://evil.example"));
        headers.insert(AUTHORIZATION, HeaderValue::from_static("Bearer secret"));
        assert_eq!(send_admin_request(&node, token, request).0, expected, "{token:?}");
    }
}

#[test]
fn the_page_of_the_node_itself_may_change_the_mode_and_a_rebound_one_may_not() {
    let node = Arc::new(FakeNode::new());
    for (host, origin, site, expected) in [
        (
            "127.0.0.1:8001",
            "http://127.0.0.1:8001",
            "same-origin",
            StatusCode::OK,
        ),
        (
            "localhost:8001",
            "http://localhost:8001",
            "same-origin",
            StatusCode::OK,
        ),
        (
            "127.0.0.1:8001",
            "http://127.0.0.1:8000",
            "same-site",
            StatusCode::FORBIDDEN,
        ),
        (
            "127.0.0.1:8001",
            "http://127.0.0.1:8001",
            "cross-site",
            StatusCode::FORBIDDEN,
        ),
        ("127.0.0.1:8001", "null", "same-origin", StatusCode::FORBIDDEN),
        (
            "rebound.example:8001",
            "http://rebound.example:8001",
            "same-origin",
            StatusCode::MISDIRECTED_REQUEST,
        ),
    ] {
        let mut request = build_put_mode_request(r#"{"mode":"local"}"#);
        let headers = request.headers_mut();
        headers.insert(HOST, HeaderValue::from_static(host));
        headers.insert(ORIGIN, HeaderValue::from_static(origin));
        headers.insert("sec-fetch-site", HeaderValue::from_static(site));
        assert_eq!(
            send_admin_request(&node, None, request).0,
            expected,
            "{host} {origin} {site}"
        );
    }
}

#[test]
fn the_page_is_for_everybody_and_runs_nothing_but_its_own_script() {
    let node = Arc::new(FakeNode::new());
    let (status, answer, text) = send_admin_request(&node, Some("secret"), build_get_request("/"));
    assert_eq!(status, StatusCode::OK);
    assert!(text.starts_with("<!doctype html>"));
    let policy = answer.headers()["content-security-policy"].to_str().unwrap();
    assert!(
        policy.contains("default-src 'none'") && policy.contains("frame-ancestors 'none'"),
        "{policy}"
    );
}

#[test]
fn without_a_token_a_web_page_cannot_read_the_api() {
    let node = Arc::new(FakeNode::new());
    for (site, expected) in [
        ("cross-site", StatusCode::FORBIDDEN),
        ("same-site", StatusCode::FORBIDDEN),
        ("none", StatusCode::OK),
    ] {
        for path in ["/v1/limits", "/v1/config"] {
            let mut request = build_get_request(path);
            let headers = request.headers_mut();
            headers.insert("sec-fetch-site", HeaderValue::from_static(site));
            assert_eq!(
                send_admin_request(&node, None, request).0,
                expected,
                "{site} {path}"
            );
            // Simulate a browser navigation, as when a user follows a link.
            let mut request = build_get_request(path);
            let headers = request.headers_mut();
            headers.insert("sec-fetch-site", HeaderValue::from_static(site));
            headers.insert("sec-fetch-dest", HeaderValue::from_static("document"));
            assert_eq!(
                send_admin_request(&node, None, request).0,
                StatusCode::OK,
                "{site} {path}"
            );
        }
    }
}

#[test]
fn readiness_is_503_with_every_reason_until_nothing_is_missing() {
    let mut node = FakeNode::new();
    node.unready_reasons = vec!["joining the cluster".into(), "draining".into()];
    let (status, _, body) = send_admin_request(&Arc::new(node), None, build_get_request("/readyz"));
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
    let expected = serde_json::json!({"ready": false, "missing": ["joining the cluster", "draining"]});
    assert_eq!(
        serde_json::from_str::<serde_json::Value>(&body).unwrap(),
        expected
    );
    assert_eq!(
        send_admin_request(&Arc::new(FakeNode::new()), None, build_get_request("/readyz")).0,
        StatusCode::OK
    );
    // A draining node is not ready, but still reports that it is serving.
    let mut node = FakeNode::new();
    node.unready_reasons = vec!["stopping".into()];
    let node = Arc::new(node);
    let of = |path| send_admin_request(&node, None, build_get_request(path)).0;
    assert_eq!(
        [of("/readyz"), of("/servingz")],
        [StatusCode::SERVICE_UNAVAILABLE, StatusCode::OK]
    );
}

#[test]
fn an_unknown_path_lists_the_known_ones_and_a_wrong_method_names_the_right_ones() {
    let node = Arc::new(FakeNode::new());
    let (status, _, body) = send_admin_request(&node, None, build_get_request("/v1/limit"));
    assert_eq!(status, StatusCode::NOT_FOUND);
    for (path, ..) in &ENDPOINTS {
        assert!(body.contains(path), "{path} is not in {body}");
    }
    for (request, allowed) in [
        (Request::post("/v1/mode").body("").unwrap(), "GET, HEAD, PUT"),
        (Request::post("/v1/peers").body("").unwrap(), "GET, HEAD"),
    ] {
        let (status, answer, _) = send_admin_request(&node, None, request);
        assert_eq!(
            (status, &answer.headers()[ALLOW]),
            (StatusCode::METHOD_NOT_ALLOWED, &HeaderValue::from_static(allowed))
        );
    }
}

#[test]
fn a_mode_is_read_from_json_or_text_and_nothing_else_changes_it() {
    let node = Arc::new(FakeNode::new());
    let long: &'static str = Box::leak(" ".repeat(BODY_BYTES_MAX + 1).into_boxed_str());
    for (body, expected) in [
        ("{\"mode\":\"local\"}", StatusCode::OK),
        ("gossip\n", StatusCode::OK),
        ("", StatusCode::BAD_REQUEST),
        ("global", StatusCode::BAD_REQUEST),
        ("{\"mode\":\"global\"}", StatusCode::BAD_REQUEST),
        ("{\"mood\":\"local\"}", StatusCode::BAD_REQUEST),
        (long, StatusCode::PAYLOAD_TOO_LARGE),
    ] {
        let (status, _, answer) = send_admin_request(&node, None, build_put_mode_request(body));
        assert_eq!(status, expected, "{body}: {answer}");
        if expected == StatusCode::BAD_REQUEST {
            assert!(
                answer.contains("local") && answer.contains("gossip"),
                "{body}: {answer}"
            );
        }
    }
    assert_eq!(
        *node.requested_sync_modes.lock().unwrap(),
        [SyncMode::Local, SyncMode::Gossip]
    );
}

#[test]
fn limits_show_the_most_used_keys_first_with_their_counts_by_replica() {
    let node = Arc::new(FakeNode::new());
    for (client, requests) in [(1, 2), (2, 4), (3, 1)] {
        (0..requests).for_each(|_| node.charge_one_hit(client));
    }
    let (status, _, body) = send_admin_request(&node, None, build_get_request("/v1/limits?limit=3"));
    assert_eq!(status, StatusCode::OK, "{body}");
    let view: LimitsView = serde_json::from_str(&body).unwrap();
    assert_eq!(view.live_keys, 6);
    let totals: Vec<u64> = view.limits.iter().map(|limit| limit.total).collect();
    assert_eq!(totals, [4, 4, 2]);
    let minute = view.limits.iter().find(|limit| limit.limit == Some(5)).unwrap();
    assert_eq!(minute.rule.as_deref(), Some("per-client"));
    assert_eq!(minute.key, format!("{:032x}", 2));
    assert_eq!((minute.own, minute.peers, minute.remaining), (4, 0, Some(1)));
    assert_eq!(
        (&minute.window_start[..], &minute.window_end[..]),
        ("2023-11-14T22:13:00Z", "2023-11-14T22:14:00Z")
    );
    assert_eq!(minute.replicas["a/7"].admitted, 4);
}

#[test]
fn limits_are_looked_up_one_request_at_a_time_while_probes_are_answered() {
    let node = Arc::new(FakeNode::new());
    let api = Api::new(Arc::clone(&node) as Arc<dyn Node>, None);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build();
    runtime.unwrap().block_on(async {
        let send = async |path| {
            api.handle(build_get_request(path).map(|_| Full::<Bytes>::default()))
                .await
                .status()
        };
        let held = node.clock_lock.lock().unwrap();
        let probes = async {
            while node.clock_read_count.load(SeqCst) == 0 {
                tokio::task::yield_now().await;
            }
            for _ in 0..10 {
                assert_eq!(send("/readyz").await, StatusCode::OK);
            }
            assert_eq!(
                node.clock_read_count.load(SeqCst),
                1,
                "the second waits for the first"
            );
            drop(held);
        };
        let (one, other, ()) = tokio::join!(send("/v1/limits"), send("/v1/limits"), probes);
        assert_eq!([one, other], [StatusCode::OK; 2]);
    });
}

#[test]
fn the_number_of_limits_shown_is_bounded_on_both_sides() {
    assert_eq!(
        parse_row_limit_and_sort(""),
        Ok((RESPONSE_ROWS_DEFAULT, SortOrder::Hits))
    );
    assert_eq!(parse_row_limit_and_sort("limit=1"), Ok((1, SortOrder::Hits)));
    assert_eq!(
        parse_row_limit_and_sort("sort=share&limit=1000"),
        Ok((RESPONSE_ROWS_MAX, SortOrder::UsedFraction))
    );
    for wrong in [
        "sort=name",
        "limit=0",
        "limit=1001",
        "limit=x",
        "limit=",
        "limits=1",
        "limit=99999999999999999999",
    ] {
        assert!(parse_row_limit_and_sort(wrong).is_err(), "{wrong} was accepted");
    }
}

#[test]
fn the_roster_is_shown_and_a_node_forgotten_only_by_a_request_that_names_it() {
    let node = Arc::new(FakeNode::new());
    let (status, _, text) = send_admin_request(&node, None, build_get_request("/v1/roster"));
    let roster: RosterView = serde_json::from_str(&text).unwrap();
    assert_eq!(
        (status, roster.inherited),
        (StatusCode::OK, vec!["b/7".to_owned()])
    );
    let forget = |body| {
        let request = Request::post("/v1/roster/forget").body(body).unwrap();
        let (status, _, text) = send_admin_request(&node, None, request);
        (status.as_u16(), text)
    };
    assert_eq!(
        forget("{\"node\":\"b\"}"),
        (200, "{\"forgotten\":[\"b/7\"]}\n".to_owned())
    );
    for (body, status, part) in [
        ("{\"node\":\"a\"}", 409, "alive"),
        ("{\"node\":\"x\"}", 404, "no such node"),
        ("{\"node\":\"stopped\"}", 503, "stopping"),
        ("{\"node\":\"no such name!\"}", 400, "invalid node ID"),
        ("{\"nodes\":\"b\"}", 400, "expected"),
        ("", 400, "example: "),
    ] {
        let (refused, text) = forget(body);
        assert!(
            refused == status && text.contains(part),
            "{body}: {refused} {text}"
        );
    }
    let (status, ..) = send_admin_request(&node, None, build_get_request("/v1/roster/forget"));
    assert_eq!(status, StatusCode::METHOD_NOT_ALLOWED);
    let request = Request::post("/v1/roster/forget")
        .body("{\"node\":\"b\"}")
        .unwrap();
    assert_eq!(
        send_admin_request(&node, Some("secret"), request).0,
        StatusCode::UNAUTHORIZED
    );
}

#[test]
fn a_client_that_was_reset_is_listed_once_under_its_own_key_with_what_it_used_since() {
    let node = Arc::new(FakeNode::new());
    (0..4).for_each(|_| node.charge_one_hit(7));
    for _ in 0..2 {
        let request = Request::post("/v1/limits/per-client/reset")
            .body("{\"client\":\"seven77\"}")
            .unwrap();
        assert_eq!(send_admin_request(&node, None, request).0, StatusCode::OK);
    }
    let listed = || {
        let (_, _, body) = send_admin_request(&node, None, build_get_request("/v1/limits"));
        serde_json::from_str::<LimitsView>(&body).unwrap().limits
    };
    assert_eq!(listed(), []);
    node.charge_one_hit(7);
    let limits = listed();
    assert_eq!(limits.len(), 2);
    for limit in limits {
        assert_eq!(
            (limit.key, limit.total, limit.resets),
            (format!("{:032x}", 7), 1, 2)
        );
    }
}

#[test]
fn a_rule_is_found_by_its_encoded_name_and_changed_by_three_methods() {
    let node = Arc::new(FakeNode::new());
    let send = |method: Method, path: &str, body: &'static str| {
        let request = Request::builder().method(method).uri(path).body(body).unwrap();
        let (status, _, text) = send_admin_request(&node, None, request);
        (status.as_u16(), text)
    };
    let (status, text) = send(Method::GET, "/v1/limits/per%2Dclient", "");
    assert!(status == 200 && text.contains("5/minute"), "{text}");
    let windows = "{\"windows\":[\"9/day\"]}";
    let (status, text) = send(Method::PUT, "/v1/limits/per-client", windows);
    assert!(
        status == 200 && text.contains("\"windows\":[\"9/day\"]"),
        "{text}"
    );
    assert_eq!(send(Method::DELETE, "/v1/limits/per-client", "").0, 200);
    for (method, path, body, expected) in [
        (Method::PATCH, "/v1/limits/per-client", windows, 400),
        (Method::PUT, "/v1/limits/other", windows, 404),
        (Method::GET, "/v1/limits/other", "", 404),
        (Method::PUT, "/v1/limits/per-client", "{\"limits\":[]}", 400),
        (Method::PUT, "/v1/limits/per-client/reset", "{}", 405),
        (Method::POST, "/v1/limits/per-client", "{}", 405),
        (Method::POST, "/v1/limits/per-client/reset", "{\"who\":1}", 400),
        (Method::GET, "/v1/limits/a/b", "", 404),
    ] {
        let (status, text) = send(method.clone(), path, body);
        assert_eq!(status, expected, "{method} {path}: {text}");
    }
    assert_eq!(
        parse_rule_path("/v1/limits/a%20b%2Fc%25+/reset"),
        Some((RESET_PATH, "a b/c%+".to_owned()))
    );
}

#[test]
fn component_metrics_come_last_in_a_scrape() {
    let (_, _, text) = send_admin_request(&Arc::new(FakeNode::new()), None, build_get_request("/metrics"));
    let own = "# HELP weir_missing What keeps it from being ready\n# TYPE weir_missing gauge\nweir_missing 0\n# EOF\n";
    assert!(
        text.starts_with("# HELP weir_build_info ") && text.ends_with(own),
        "{text}"
    );
}

#[test]
fn refunded_hits_are_not_shown_as_usage() {
    let rule = Rule {
        count_by: weir_core::CountBy::Descriptor,
        ..Rule::new("r", ["100/minute".parse().unwrap()])
    };
    let node = Arc::new(FakeNode {
        limiter: Limiter::new(
            vec![rule],
            SyncMode::Gossip,
            GossipSendThresholds::default(),
            1024,
        ),
        ..FakeNode::new()
    });
    for (key, change) in [
        (1, Adjustment::Count(100)),
        (1, Adjustment::Refund(93)),
        (2, Adjustment::Count(20)),
    ] {
        let _ = node.limiter.adjust(0, KeyHash(key), change, FAKE_NOW);
    }
    for path in ["/v1/limits", "/v1/limits?sort=share"] {
        let view: LimitsView =
            serde_json::from_str(&send_admin_request(&node, None, build_get_request(path)).2).unwrap();
        let usage: Vec<_> = view
            .limits
            .iter()
            .map(|limit| (limit.total, limit.remaining))
            .collect();
        assert_eq!(
            (view.live_keys, usage),
            (2, vec![(20, Some(80)), (7, Some(93))]),
            "{path}"
        );
    }
}

#[test]
fn the_routes_for_bans_require_the_token_and_reject_unknown_parameters() {
    let node = Arc::new(FakeNode::new());
    for request in [
        build_get_request("/v1/bans"),
        Request::post("/v1/limits/r/unban").body("{}").unwrap(),
    ] {
        assert_eq!(
            send_admin_request(&node, Some("secret"), request).0,
            StatusCode::UNAUTHORIZED
        );
    }
    for path in ["/v1/bans?limit=0", "/v1/bans?limit=1001", "/v1/bans?sort=share"] {
        assert_eq!(
            send_admin_request(&node, None, build_get_request(path)).0,
            StatusCode::BAD_REQUEST,
            "{path}"
        );
    }
    assert_eq!(
        send_admin_request(&node, None, build_get_request("/v1/limits/r/unban")).0,
        StatusCode::METHOD_NOT_ALLOWED
    );
    assert_eq!(
        send_admin_request(&node, None, build_get_request("/v1/bans?limit=5")).2,
        "{\"total\":0,\"bans\":[]}\n"
    );
}
