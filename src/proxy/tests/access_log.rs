//! Tests of the access log's content.

use std::sync::mpsc::{Receiver, channel};

use weir_config::AccessLogFormat;
use weir_telemetry::output::{OutputOptions, QueuedOutput};

use super::*;
use crate::telemetry::access_log::{AccessLog, OUTPUT_OPTIONS};

/// A writer that sends each line to the test.
struct LineSink(std::sync::mpsc::Sender<Vec<u8>>);

impl std::io::Write for LineSink {
    fn write(&mut self, batch: &[u8]) -> std::io::Result<usize> {
        for line in batch.split_inclusive(|byte| *byte == b'\n') {
            let _ = self.0.send(line.to_vec());
        }
        Ok(batch.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

pub(super) fn start_with_access_log(upstream: SocketAddr, more: &str) -> (Gateway, Receiver<Vec<u8>>) {
    let upstream = format!("upstreams:\n  - name: up\n    targets: [http://{upstream}]\n");
    start_logged_from_yaml(&add_default_settings(&format!("{upstream}{more}")))
}

/// Runs a complete configuration, and returns a receiver of the logged lines.
pub(super) fn start_logged_from_yaml(yaml: &str) -> (Gateway, Receiver<Vec<u8>>) {
    let (lines, written) = channel();
    let shared = build_proxy_shared(yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    let config = &shared.config().access_log;
    let output = Arc::new(QueuedOutput::start(OUTPUT_OPTIONS, LineSink(lines)).unwrap());
    let log = AccessLog::new(output, AccessLogFormat::Json, config);
    (
        Gateway::start_from_shared(shared.with_access_log(Some(log))),
        written,
    )
}

pub(super) fn next_log_line(lines: &Receiver<Vec<u8>>) -> serde_json::Value {
    let line = lines.recv_timeout(TEST_TIMEOUT).expect("a line is written");
    serde_json::from_slice(&line).unwrap()
}

#[tokio::test]
async fn no_key_is_logged_and_a_refused_head_is_named_as_far_as_it_can_be_read() {
    let upstream = MockUpstream::spawn_echo().await;
    let more = "routes: [{name: api, path_prefix: /a, upstream: up, auth: {from: 'query:apikey'}}]\n";
    let (gateway, lines) = start_with_access_log(upstream.address, more);
    for (path, status) in [("/a", 401), ("/b", 404), ("/a%2Fb", 400)] {
        let request = format!(
            "GET {path}?x=1&apikey=secret HTTP/1.1\r\nHost: a\r\nReferer: http://a/zoë?apikey=secret&y=2\r\n\r\n"
        );
        assert_eq!(
            with_timeout(gateway.send_request(&request)).await.status(),
            status
        );
        let line = next_log_line(&lines);
        assert_eq!(line["path"], format!("{path}?x=1"));
        assert_eq!(line["referer"], "http://a/zoë?y=2");
    }
    with_timeout(async {
        let mut client = gateway.connect().await;
        client
            .send("HEAD /x?apikey=secret HTTP/1.1\r\nHost: h.test\r\nBad Name: x\r\n\r\n")
            .await;
        assert_eq!(client.read_head().await.unwrap().status(), 400);
        assert!(client.is_at_eof().await, "a HEAD has no body");
    })
    .await;
    let line = next_log_line(&lines);
    assert_eq!(
        (&line["method"], &line["host"], &line["path"], &line["status"]),
        (&"HEAD".into(), &"h.test".into(), &"/x".into(), &400.into())
    );
}

#[tokio::test]
async fn every_request_has_one_line_that_says_what_became_of_it() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        while let Some(request) = peer.read_head().await {
            let answer = match request.head.contains("/broken") {
                true => "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf",
                false => "HTTP/1.1 201 Created\r\nContent-Length: 5\r\n\r\nhello",
            };
            peer.send(answer).await;
            if request.head.contains("/broken") {
                return;
            }
        }
    })
    .await;
    let rules =
        "routes: [{name: api, path_prefix: /a, upstream: up}]\nrules: [{name: few, windows: [2/year]}]\n";
    let (gateway, lines) = start_with_access_log(upstream.address, rules);
    with_timeout(async {
        let mut client = gateway.connect().await;
        client
            .send("GET /a?b=%22c HTTP/1.1\r\nHost: h.test\r\nX-Forwarded-For: 192.0.2.9\r\nUser-Agent: t\"1\r\n\r\n")
            .await;
        assert_eq!(client.read_message().await.status(), 201);
    })
    .await;
    let line = next_log_line(&lines);
    for (field, value) in [
        ("client", "127.0.0.1".into()),
        ("method", "GET".into()),
        ("host", "h.test".into()),
        ("protocol", "HTTP/1.1".into()),
        ("status", 201.into()),
        ("bytes", 5.into()),
        ("complete", true.into()),
        ("route", "api".into()),
        ("limit", "admitted".into()),
        ("user_agent", "t\"1".into()),
        ("refusal", serde_json::Value::Null),
    ] {
        assert_eq!(line[field], value, "{field} of {line}");
    }
    assert!(line["upstream_ms"].as_f64() <= line["duration_ms"].as_f64());

    // An upstream that breaks off, a denial, and a request without a route.
    let ask = async |path: &str| {
        let mut client = gateway.connect().await;
        client
            .send(&format!("GET {path} HTTP/1.1\r\nHost: a\r\n\r\n"))
            .await;
        let head = client.read_head().await.map(|head| head.status());
        while head == Some(200) && client.fill_read_buffer().await {}
        head
    };
    let table = [
        (
            "/a/broken",
            200,
            false,
            "admitted".into(),
            serde_json::Value::Null,
        ),
        ("/a", 429, true, "denied".into(), "few".into()),
        ("/b", 404, true, serde_json::Value::Null, serde_json::Value::Null),
    ];
    for (path, status, complete, limit, rule) in table {
        assert_eq!(with_timeout(ask(path)).await, Some(status));
        let line = next_log_line(&lines);
        assert_eq!(
            (&line["status"], &line["complete"]),
            (&status.into(), &complete.into()),
            "{line}"
        );
        assert_eq!((&line["limit"], &line["rule"]), (&limit, &rule), "{line}");
        assert_eq!(line["refusal"].is_null(), status == 200, "{line}");
    }
    gateway.proxy.stop(Duration::ZERO).await;
    drop(gateway.shared);
    assert!(
        lines.recv_timeout(TEST_TIMEOUT).is_err(),
        "one line for each request"
    );
}

#[tokio::test]
async fn what_clients_choose_is_written_as_far_as_the_configuration_says() {
    let upstream = MockUpstream::spawn_echo().await;
    let request =
        "GET /0123456789 HTTP/1.1\r\nHost: a.test\r\nUser-Agent: 0123456\r\nReferer: 01234567\r\n\r\n";
    for (text_bytes, expected) in [
        (
            "7",
            [
                Some("a.test"),
                Some("/012345…"),
                Some("0123456"),
                Some("0123456…"),
            ],
        ),
        ("0", [None; 4]),
    ] {
        let (gateway, lines) = start_with_access_log(
            upstream.address,
            &format!("access_log: {{text_bytes: {text_bytes}}}\n"),
        );
        assert_eq!(with_timeout(gateway.send_request(request)).await.status(), 200);
        let line = next_log_line(&lines);
        let texts = ["host", "path", "user_agent", "referer"].map(|field| line[field].as_str());
        assert_eq!(texts, expected, "{line}");
        assert_eq!(line["method"], "GET");
        assert!(line["request_id"].is_string(), "{line}");
    }
}

/// A writer that blocks until the test releases it.
struct BlockedWriter(Receiver<()>);

impl std::io::Write for BlockedWriter {
    fn write(&mut self, line: &[u8]) -> std::io::Result<usize> {
        let _ = self.0.recv();
        Ok(line.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[tokio::test]
async fn requests_do_not_wait_for_a_log_that_cannot_be_written() {
    let upstream = MockUpstream::spawn_echo().await;
    let (go, waits) = channel();
    let upstreams = format!(
        "upstreams:\n  - name: up\n    targets: [http://{}]\n",
        upstream.address
    );
    let shared = build_proxy_shared(
        &add_default_settings(&upstreams),
        Arc::new(|| Box::pin(std::future::ready(()))),
    );
    let config = &shared.config().access_log;
    let options = OutputOptions {
        queued_lines_max: 10,
        ..OUTPUT_OPTIONS
    };
    let output = Arc::new(QueuedOutput::start(options, BlockedWriter(waits)).unwrap());
    let log = AccessLog::new(output, AccessLogFormat::Text, config);
    let gateway = Gateway::start_from_shared(shared.with_access_log(Some(log)));
    with_timeout(async {
        for _ in 0..100 {
            let response = gateway.send_request("GET / HTTP/1.1\r\nHost: a\r\n\r\n").await;
            assert_eq!(response.status(), 200);
        }
    })
    .await;
    // The line of the last request may still be missing.
    let dropped = gateway.metrics().access_log_dropped;
    assert!((89..=90).contains(&dropped), "{dropped}");
    drop(go);
}

#[tokio::test]
async fn the_example_writes_every_second_request_to_its_file() {
    const EXAMPLE: &str = include_str!("../../../docs/examples/access-log.yaml");
    let upstream = MockUpstream::spawn_echo().await;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("access.json");
    let yaml = EXAMPLE
        .replace("127.0.0.1:8000", "127.0.0.1:0")
        .replace("127.0.0.1:9000", &upstream.address.to_string())
        .replace("/var/log/weir/access.json", path.to_str().unwrap());
    let shared = build_proxy_shared(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    let log = AccessLog::open(&shared.config().access_log).unwrap();
    let gateway = Gateway::start_from_shared(shared.with_access_log(log));
    with_timeout(async {
        let mut client = gateway.connect().await;
        for number in 0..100 {
            client
                .send(&format!("GET /{number} HTTP/1.1\r\nHost: shop.test\r\n\r\n"))
                .await;
            assert_eq!(client.read_message().await.status(), 200);
        }
    })
    .await;
    gateway.proxy.stop(Duration::ZERO).await;
    let text = std::fs::read_to_string(&path).unwrap();
    let lines: Vec<serde_json::Value> = text
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    // With 50% sampling, the chance that all or none of 100 requests are logged is about 1 in 10^29.
    assert!((1..100).contains(&lines.len()), "{} lines", lines.len());
    for line in lines {
        assert_eq!(
            (&line["route"], &line["host"]),
            (&"site".into(), &"shop.test".into()),
            "{line}"
        );
        assert_eq!(
            (&line["status"], &line["limit"]),
            (&200.into(), &"admitted".into()),
            "{line}"
        );
    }
}
