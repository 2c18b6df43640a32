//! Tests the service and its decisions over real sockets.

mod burst;
mod check;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut as _, Bytes, BytesMut};
use http_body_util::{BodyExt as _, Full};
use hyper_util::rt::{TokioExecutor, TokioIo};
use proptest::prelude::*;
use prost::Message as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use weir_config::Config;
use weir_core::decide::Limiter;
use weir_node::admission::{FlushFuture, GossipWaker};

use super::*;
use crate::decision::state::Evaluator;
use crate::protocol::messages::{
    Code, Entry, RateLimitDescriptor, RateLimitOverride, RateLimitRequest, RateLimitResponse, UInt64Value,
    Unit,
};

const DOMAIN_YAML: &str = "
ratelimit:
  listen: 127.0.0.1:0
  domains:
    - domain: edge
      descriptors:
        - {key: address, windows: [3/month, 5/year], name: per address}
        - {key: address, value: 192.0.2.1, rate_limit: {unlimited: true}}
        - {key: address, value: 10.*, rate_limit: {unit: YEAR, requests_per_unit: 1}}
        - {key: address, value: 192.0.2.9, rate_limit: {unit: day, requests_per_unit: 0}}
        - {key: all, rate_limit: {unit: year, requests_per_unit: 4}}
        - {key: watched, shadow_mode: true, windows: [1/year]}
        - key: path
          value: /login
          descriptors:
            - {key: address, windows: [2/year]}
";

/// A running service on a single node.
struct TestService {
    service: RatelimitService,
    limiter: Arc<Limiter>,
    /// Receives one message each time that replication is woken.
    gossip_wakeups: mpsc::UnboundedReceiver<()>,
}

impl TestService {
    fn start(yaml: &str) -> Self {
        let yaml = format!("node_id: a\nproxy: {{workers: 1}}\n{yaml}");
        let config = Config::from_yaml("w.yaml", &yaml).unwrap_or_else(|errors| panic!("{errors}"));
        let limits = &config.limits;
        let significance = config.sync.significance;
        let limiter = Limiter::new(
            config.limiter_rules(),
            config.sync.mode,
            significance,
            limits.max_keys,
        );
        let limiter = Arc::new(limiter);
        let (wake, wakeups) = mpsc::unbounded_channel();
        let on_due: GossipWaker = Arc::new(move || {
            // Sending fails only after the test has ended, so the error is ignored.
            let _ = wake.send(());
            Box::pin(std::future::ready(())) as FlushFuture
        });
        let service = RatelimitService::start(&config, Arc::clone(&limiter), on_due, Arc::new(|| true));
        Self {
            service: service.unwrap().unwrap(),
            limiter,
            gossip_wakeups: wakeups,
        }
    }

    async fn call_grpc(
        &self,
        path: &str,
        message: Vec<u8>,
        token: Option<&str>,
    ) -> (HashMap<String, String>, Bytes) {
        let stream = TcpStream::connect(self.service.address()).await.unwrap();
        let io = TokioIo::new(stream);
        let (mut sender, connection) = hyper::client::conn::http2::handshake(TokioExecutor::new(), io)
            .await
            .unwrap();
        tokio::spawn(connection);
        let mut framed = BytesMut::new();
        framed.put_u8(0);
        framed.put_u32(u32::try_from(message.len()).unwrap());
        framed.extend_from_slice(&message);
        let mut request = http::Request::post(format!("http://weir{path}"))
            .header("content-type", "application/grpc")
            .header("te", "trailers");
        if let Some(token) = token {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        let request = request.body(Full::new(framed.freeze())).unwrap();
        let response = sender.send_request(request).await.unwrap();
        let mut fields = response.headers().clone();
        let body = response.into_body().collect().await.unwrap();
        fields.extend(body.trailers().cloned().unwrap_or_default());
        let named = fields
            .iter()
            .map(|(name, value)| (name.to_string(), value.to_str().unwrap().to_owned()));
        let bytes = body.to_bytes();
        (named.collect(), bytes.slice(bytes.len().min(5)..))
    }

    async fn should_rate_limit(&self, request: &RateLimitRequest) -> RateLimitResponse {
        let (fields, body) = self
            .call_grpc(crate::api::grpc::SHOULD_RATE_LIMIT, request.encode_to_vec(), None)
            .await;
        assert_eq!(fields["grpc-status"], "0", "{fields:?}");
        RateLimitResponse::decode(body).unwrap()
    }

    /// Makes a call that is expected to fail, and returns its gRPC status and message.
    async fn call_expecting_error(&self, request: &RateLimitRequest) -> (String, String) {
        let (mut fields, _) = self
            .call_grpc(crate::api::grpc::SHOULD_RATE_LIMIT, request.encode_to_vec(), None)
            .await;
        (
            fields.remove("grpc-status").unwrap(),
            fields.remove("grpc-message").unwrap_or_default(),
        )
    }

    /// Sends a plain HTTP request, and returns the head and the body of the response.
    async fn send_http(&self, head: &str, body: &str) -> (String, String) {
        self.send_http_with_host("w", head, body).await
    }

    async fn send_http_with_host(&self, host: &str, head: &str, body: &str) -> (String, String) {
        let mut stream = TcpStream::connect(self.service.address()).await.unwrap();
        let length = body.len();
        let request =
            format!("{head}\r\nHost: {host}\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        (head.to_owned(), body.to_owned())
    }

    /// Sends a GET request, and returns the status and the JSON body.
    async fn get_json(&self, target: &str) -> (u16, serde_json::Value) {
        let (head, body) = self.send_http(&format!("GET {target} HTTP/1.1"), "").await;
        (head[9..12].parse().unwrap(), serde_json::from_str(&body).unwrap())
    }

    fn outcome_counts(&self, api: Api) -> [u64; 5] {
        self.service.metrics().snapshot().requests[api as usize]
    }
}

fn descriptor(entries: &[(&str, &str)]) -> RateLimitDescriptor {
    let entry = |(key, value): &(&str, &str)| Entry {
        key: (*key).to_owned(),
        value: (*value).to_owned(),
    };
    RateLimitDescriptor {
        entries: entries.iter().map(entry).collect(),
        ..RateLimitDescriptor::default()
    }
}

fn request_for(descriptors: &[RateLimitDescriptor]) -> RateLimitRequest {
    RateLimitRequest {
        domain: "edge".to_owned(),
        descriptors: descriptors.to_vec(),
        hits_addend: 0,
    }
}

/// Returns the overall code, and the code, limit and remaining hits of each descriptor.
fn summarize(response: &RateLimitResponse) -> (Code, Vec<(Code, u32, u32)>) {
    let statuses = response.statuses.iter().map(|status| {
        let limit = status
            .current_limit
            .as_ref()
            .map_or(0, |limit| limit.requests_per_unit);
        (status.code(), limit, status.limit_remaining)
    });
    (response.overall_code(), statuses.collect())
}

#[tokio::test]
async fn a_descriptor_is_limited_by_the_values_of_its_entries_in_all_windows() {
    let service = TestService::start(DOMAIN_YAML);
    for left in [2, 1, 0] {
        let response = service
            .should_rate_limit(&request_for(&[descriptor(&[("address", "192.0.2.7")])]))
            .await;
        assert_eq!(summarize(&response), (Code::Ok, vec![(Code::Ok, 3, left)]));
        let limit = response.statuses[0].current_limit.clone().unwrap();
        assert_eq!((limit.unit(), limit.name.as_str()), (Unit::Month, "per address"));
    }
    let denied = service
        .should_rate_limit(&request_for(&[descriptor(&[("address", "192.0.2.7")])]))
        .await;
    assert_eq!(
        summarize(&denied),
        (Code::OverLimit, vec![(Code::OverLimit, 3, 0)])
    );
    assert!(denied.statuses[0].duration_until_reset.unwrap().seconds >= 1);
    let headers: HashMap<_, _> = denied
        .response_headers_to_add
        .iter()
        .map(|header| (header.key.as_str(), header.value.as_str()))
        .collect();
    assert_eq!(
        (
            headers["x-ratelimit-limit-month"],
            headers["x-ratelimit-remaining-year"]
        ),
        ("3", "1")
    );
    assert!(headers.contains_key("retry-after"));
    let other = service
        .should_rate_limit(&request_for(&[descriptor(&[("address", "192.0.2.8")])]))
        .await;
    assert_eq!(summarize(&other), (Code::Ok, vec![(Code::Ok, 3, 2)]));
    assert_eq!(service.outcome_counts(Api::Envoy), [4, 0, 1, 0, 0]);
}

#[tokio::test]
async fn the_most_specific_descriptor_decides_and_unknown_ones_pass() {
    let service = TestService::start(DOMAIN_YAML);
    let unlimited = service
        .should_rate_limit(&request_for(&[descriptor(&[("address", "192.0.2.1")])]))
        .await;
    assert_eq!(summarize(&unlimited), (Code::Ok, vec![(Code::Ok, 0, u32::MAX)]));
    let nothing = service
        .should_rate_limit(&request_for(&[descriptor(&[("address", "192.0.2.9")])]))
        .await;
    assert_eq!(
        summarize(&nothing),
        (Code::OverLimit, vec![(Code::OverLimit, 0, 0)])
    );
    // The addresses match by prefix, and each address has a separate counter.
    for (address, code) in [
        ("10.0.0.1", Code::Ok),
        ("10.0.0.1", Code::OverLimit),
        ("10.0.0.2", Code::Ok),
    ] {
        assert_eq!(
            service
                .should_rate_limit(&request_for(&[descriptor(&[("address", address)])]))
                .await
                .overall_code(),
            code
        );
    }
    for entries in [
        &[("unknown", "x")][..],
        // These descriptors have more or fewer entries than the configured ones.
        &[("all", ""), ("more", "")],
        &[("path", "/login")],
        &[("path", "/other"), ("address", "a")],
    ] {
        let response = service
            .should_rate_limit(&request_for(&[descriptor(entries)]))
            .await;
        assert_eq!(
            summarize(&response),
            (Code::Ok, vec![(Code::Ok, 0, 0)]),
            "{entries:?}"
        );
    }
    let elsewhere = RateLimitRequest {
        domain: "other".to_owned(),
        ..request_for(&[descriptor(&[("all", "")])])
    };
    assert_eq!(
        service.should_rate_limit(&elsewhere).await.overall_code(),
        Code::Ok
    );
    let nested = request_for(&[descriptor(&[("path", "/login"), ("address", "a")])]);
    assert_eq!(
        summarize(&service.should_rate_limit(&nested).await),
        (Code::Ok, vec![(Code::Ok, 2, 1)])
    );
}

#[tokio::test]
async fn each_descriptor_counts_even_when_another_is_over() {
    let service = TestService::start(DOMAIN_YAML);
    let both = request_for(&[
        descriptor(&[("all", "")]),
        descriptor(&[("path", "/login"), ("address", "a")]),
    ]);
    for left in [(3, 1), (2, 0)] {
        let response = service.should_rate_limit(&both).await;
        assert_eq!(
            summarize(&response).1,
            [(Code::Ok, 4, left.0), (Code::Ok, 2, left.1)]
        );
    }
    for left in [1, 0] {
        let response = service.should_rate_limit(&both).await;
        assert_eq!(
            summarize(&response),
            (
                Code::OverLimit,
                vec![(Code::Ok, 4, left), (Code::OverLimit, 2, 0)]
            )
        );
    }
}

#[tokio::test]
async fn wildcards_options_and_limits_in_the_request_apply() {
    let service = TestService::start(&format!(
        "{DOMAIN_YAML}        - {{key: url, value: /api/*/export, share_threshold: true, name: export, windows: [2/year]}}\n        \
         - {{key: vip, rate_limit: {{unit: week, requests_per_unit: 9, replaces: [{{name: export}}]}}}}\n"
    ));
    let export = |id: &str| descriptor(&[("url", &format!("/api/{id}/export"))]);
    for (id, code) in [("1", Code::Ok), ("2", Code::Ok), ("3", Code::OverLimit)] {
        assert_eq!(
            service
                .should_rate_limit(&request_for(&[export(id)]))
                .await
                .overall_code(),
            code
        );
    }
    let replaced = service
        .should_rate_limit(&request_for(&[export("4"), descriptor(&[("vip", "")])]))
        .await;
    assert_eq!(
        summarize(&replaced),
        (Code::Ok, vec![(Code::Ok, 0, 0), (Code::Ok, 9, 8)])
    );
    assert_eq!(replaced.statuses[1].current_limit.as_ref().unwrap().unit, 7);
    for key in ["all", "address", "unconfigured"] {
        let limit = Some(RateLimitOverride {
            requests_per_unit: 2,
            unit: Unit::Year.into(),
        });
        let request = request_for(&[RateLimitDescriptor {
            limit,
            ..descriptor(&[(key, "")])
        }]);
        for expected in [(Code::Ok, 2, 1), (Code::Ok, 2, 0), (Code::OverLimit, 2, 0)] {
            assert_eq!(
                summarize(&service.should_rate_limit(&request).await).1,
                [expected],
                "{key}"
            );
        }
    }
}

#[tokio::test]
async fn a_value_that_is_not_utf8_is_limited() {
    let service = TestService::start(DOMAIN_YAML);
    let mut message = request_for(&[descriptor(&[("address", "10.~")])]).encode_to_vec();
    *message.last_mut().unwrap() = 0xff;
    for code in [Code::Ok, Code::OverLimit] {
        let (_, body) = service
            .call_grpc(crate::api::grpc::SHOULD_RATE_LIMIT, message.clone(), None)
            .await;
        assert_eq!(RateLimitResponse::decode(body).unwrap().overall_code(), code);
    }
}

#[tokio::test]
async fn hits_come_from_the_request_or_descriptor_and_zero_only_checks() {
    let service = TestService::start(DOMAIN_YAML);
    let all = |hits: Option<u64>| RateLimitDescriptor {
        hits_addend: hits.map(|value| UInt64Value { value }),
        ..descriptor(&[("all", "")])
    };
    let of_question = RateLimitRequest {
        hits_addend: 2,
        ..request_for(&[all(None)])
    };
    assert_eq!(
        summarize(&service.should_rate_limit(&of_question).await).1,
        [(Code::Ok, 4, 2)]
    );
    for _ in 0..2 {
        assert_eq!(
            summarize(&service.should_rate_limit(&request_for(&[all(Some(0))])).await).1,
            [(Code::Ok, 4, 2)]
        );
    }
    let overriding = RateLimitRequest {
        hits_addend: 9,
        ..request_for(&[all(Some(2))])
    };
    assert_eq!(
        summarize(&service.should_rate_limit(&overriding).await).1,
        [(Code::Ok, 4, 0)]
    );
    // A call with zero hits passes when the count equals the limit. It fails once hits beyond the limit have been counted.
    for (hits, code) in [(0, Code::Ok), (6_000, Code::OverLimit), (0, Code::OverLimit)] {
        assert_eq!(
            summarize(&service.should_rate_limit(&request_for(&[all(Some(hits))])).await).1,
            [(code, 4, 0)]
        );
    }
}

#[tokio::test]
async fn a_shadow_limit_counts_but_never_denies() {
    let service = TestService::start(DOMAIN_YAML);
    for left in [0, 0, 0] {
        let response = service
            .should_rate_limit(&request_for(&[descriptor(&[("watched", "x")])]))
            .await;
        assert_eq!(summarize(&response), (Code::Ok, vec![(Code::Ok, 1, left)]));
    }
    assert_eq!(service.service.metrics().snapshot().shadow_denied, 2);
    // A descriptor is counted even if another descriptor denies the call.
    let denied = request_for(&[
        descriptor(&[("watched", "y")]),
        descriptor(&[("address", "192.0.2.9")]),
    ]);
    assert_eq!(
        summarize(&service.should_rate_limit(&denied).await).1,
        [(Code::Ok, 1, 0), (Code::OverLimit, 0, 0)]
    );
}

#[tokio::test]
async fn an_invalid_call_is_rejected_with_a_reason_and_not_counted() {
    let service = TestService::start(DOMAIN_YAML);
    let all = descriptor(&[("all", "")]);
    let no_domain = RateLimitRequest {
        domain: String::new(),
        ..request_for(std::slice::from_ref(&all))
    };
    for (request, words) in [
        (no_domain, "missing domain"),
        (request_for(&[]), "missing descriptors"),
        (
            request_for(&vec![all.clone(); 4097]),
            "too many descriptors: got 4097",
        ),
    ] {
        let (status, message) = service.call_expecting_error(&request).await;
        let message = message.replace("%20", " ");
        assert!(status == "3" && message.contains(words), "{status} {message}");
    }
    let (fields, _) = service
        .call_grpc(crate::api::grpc::SHOULD_RATE_LIMIT, vec![0xff; 40], None)
        .await;
    assert_ne!(fields["grpc-status"], "0");
    assert_eq!(service.outcome_counts(Api::Envoy), [0, 0, 0, 4, 0]);
    assert_eq!(
        summarize(&service.should_rate_limit(&request_for(&[all])).await).1,
        [(Code::Ok, 4, 3)]
    );
}

#[tokio::test]
async fn a_call_without_local_tokens_waits_for_them() {
    let yaml =
        format!("sync: {{mode: bounded}}\nbounded: {{wait: 10s, allow_long_windows: true}}\n{DOMAIN_YAML}");
    let mut service = TestService::start(&yaml);
    let asking = request_for(&[descriptor(&[("all", "")])]);
    let granting = async {
        let short = loop {
            if let Some(short) = service.limiter.counters().take_wanted() {
                break short;
            }
            service.gossip_wakeups.recv().await.unwrap();
        };
        service.limiter.counters().raise_allowance(short.row, 1);
        service.limiter.waiting().rights_came(short.row, 1);
    };
    let address = service.service.address();
    let caller = tokio::spawn(async move {
        let mut stream = TcpStream::connect(address).await.unwrap();
        let head = "GET /v1/check?domain=edge&entry=all: HTTP/1.0\r\n\r\n";
        stream.write_all(head.as_bytes()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        answer
    });
    granting.await;
    let answer = caller.await.unwrap();
    assert!(
        answer.starts_with("HTTP/1.0 200") && answer.contains("\"remaining\":3"),
        "{answer}"
    );
    // Simulate peers that reply that no tokens are left in the cluster.
    let limiter = Arc::clone(&service.limiter);
    let denying = async {
        let short = loop {
            if let Some(short) = limiter.counters().take_wanted() {
                break short;
            }
            tokio::task::yield_now().await;
        };
        limiter.waiting().exhausted(short.row);
    };
    let (response, ()) = tokio::join!(service.should_rate_limit(&asking), denying);
    assert_eq!(response.overall_code(), Code::OverLimit);
    let snapshot = service.service.metrics().snapshot();
    assert_eq!(
        (snapshot.waits_started, snapshot.waits.iter().sum::<u64>()),
        (2, 2)
    );
    assert_eq!(
        (
            snapshot.denied_without_share,
            snapshot.wait_time.iter().sum::<u64>()
        ),
        (1, 2)
    );
}

#[tokio::test]
async fn only_health_checks_succeed_without_the_token() {
    let service = TestService::start(
        &DOMAIN_YAML.replace("listen: 127.0.0.1:0", "listen: 127.0.0.1:0\n  token: secret"),
    );
    let message = request_for(&[descriptor(&[("all", "")])]).encode_to_vec();
    for (token, status) in [(None, "16"), (Some("secre"), "16"), (Some("secret"), "0")] {
        let (fields, _) = service
            .call_grpc(crate::api::grpc::SHOULD_RATE_LIMIT, message.clone(), token)
            .await;
        assert_eq!(fields["grpc-status"], status, "{token:?}");
    }
    assert_eq!(service.get_json("/v1/check?domain=edge&entry=all:").await.0, 401);
    let authorized = "GET /v1/check?domain=edge&entry=all: HTTP/1.1\r\nAuthorization: Bearer secret";
    assert!(
        service
            .send_http(authorized, "")
            .await
            .0
            .starts_with("HTTP/1.1 200")
    );
    let (fields, health) = service
        .call_grpc(crate::api::grpc::HEALTH_CHECK_PATH, Vec::new(), None)
        .await;
    assert_eq!((fields["grpc-status"].as_str(), &health[..]), ("0", &[8, 1][..]));
    assert_eq!(
        (
            service.outcome_counts(Api::Envoy)[4],
            service.outcome_counts(Api::Check)[4]
        ),
        (2, 1)
    );
}

#[tokio::test]
async fn a_reload_applies_the_new_configuration_and_preserves_counts() {
    let service = TestService::start(DOMAIN_YAML);
    let all = request_for(&[descriptor(&[("all", "")])]);
    assert_eq!(
        summarize(&service.should_rate_limit(&all).await).1,
        [(Code::Ok, 4, 3)]
    );
    let yaml = "node_id: a\nratelimit:\n  listen: 127.0.0.1:0\n  domains:\n    - domain: edge\n      descriptors:\n        \
                - {key: new, windows: [1/year]}\n        - {key: all, windows: [2/year]}\n";
    let config = Config::from_yaml("w.yaml", yaml).unwrap();
    service
        .limiter
        .set_rules(config.limiter_rules(), weir_telemetry::clock::wall_clock());
    service.service.reload(&config);
    assert_eq!(
        summarize(&service.should_rate_limit(&all).await).1,
        [(Code::Ok, 2, 0)]
    );
    assert_eq!(
        service.should_rate_limit(&all).await.overall_code(),
        Code::OverLimit
    );
    let new = request_for(&[descriptor(&[("new", "")])]);
    assert_eq!(
        summarize(&service.should_rate_limit(&new).await).1,
        [(Code::Ok, 1, 0)]
    );
    let gone = request_for(&[descriptor(&[("address", "192.0.2.9")])]);
    assert_eq!(service.should_rate_limit(&gone).await.overall_code(), Code::Ok);
}

proptest! {
    #[test]
    fn no_bytes_of_a_caller_make_a_reader_panic(bytes in prop::collection::vec(any::<u8>(), 0..512)) {
        if let Ok(request) = RateLimitRequest::decode(&bytes[..]) {
            prop_assert_eq!(RateLimitRequest::decode(&request.encode_to_vec()[..]), Ok(request));
        }
        let _ = CheckRequest::from_json(&bytes);
        let query = String::from_utf8_lossy(&bytes);
        let _ = CheckRequest::from_query(&query, &http::HeaderMap::new());
    }
}

#[tokio::test]
async fn of_two_descriptors_of_one_rule_a_denial_is_counted_for_the_one_that_is_over() {
    let service = TestService::start(DOMAIN_YAML);
    let [fresh, full] = ["192.0.2.6", "192.0.2.7"].map(|address| descriptor(&[("address", address)]));
    for _ in 0..4 {
        service
            .should_rate_limit(&request_for(std::slice::from_ref(&full)))
            .await;
    }
    service.should_rate_limit(&request_for(&[fresh, full])).await;
    let denied = service.limiter.denied_keys().read(weir_core::UnixMillis(0));
    assert_eq!((denied.len(), denied[0].count), (1, 2), "{denied:?}");
    let name = service.limiter.names().name(denied[0].key).unwrap();
    assert!(name.contains("192.0.2.7"), "{name}");
}

#[tokio::test]
async fn replication_takes_in_small_counts_in_small_batches() {
    let service = TestService::start(&DOMAIN_YAML.replace("[3/month, 5/year]", "[1000000/year]"));
    for call in 0..crate::decision::envoy_counting::DESCRIPTORS_PER_GOSSIP_WAKE / 2 {
        let client = |host| descriptor(&[("address", &format!("172.16.{call}.{host}"))]);
        service
            .should_rate_limit(&request_for(&[1, 2, 3, 4].map(client)))
            .await;
    }
    assert_eq!(service.gossip_wakeups.len(), 2);
}
