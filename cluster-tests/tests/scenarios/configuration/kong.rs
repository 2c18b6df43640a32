//! The migration in `docs/from-kong.md`: a Kong file runs on three nodes.

use std::net::SocketAddr;

use cluster_tests::http_client::fetch;
use cluster_tests::{Cluster, DEADLINE, HttpResponse, binary, wait_until};
use hyper::StatusCode;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

const KONG_EXAMPLE_YAML: &str = include_str!("../../../../docs/examples/kong.yml");
const CONVERTED_KONG_YAML: &str = include_str!("../../../../docs/examples/from-kong.yaml");

/// Returns the tutorial's file with limits per year, so that no window ends during a test.
fn yearly_example() -> String {
    KONG_EXAMPLE_YAML.replace("minute: 5", "year: 5")
}

/// Sends `count` requests for `path` round robin over the nodes. If `rule` is given, waits after each request until every node
/// has counted the admitted requests under that rule.
async fn get_round_robin(
    cluster: &Cluster,
    path: &str,
    count: usize,
    rule: Option<&str>,
) -> Vec<HttpResponse> {
    let mut answers = Vec::new();
    let mut admitted = 0;
    for turn in 0..count {
        let node = &cluster.nodes[turn % cluster.nodes.len()];
        let answer = fetch(node.proxy_address(), path).await.expect("an answer comes");
        admitted += u64::from(answer.status == StatusCode::OK);
        answers.push(answer);
        if let Some(rule) = rule {
            await_hits_on_all_nodes(cluster, rule, admitted).await;
        }
    }
    answers
}

async fn await_hits_on_all_nodes(cluster: &Cluster, rule: &str, admitted: u64) {
    wait_until(
        &format!("every node knows {admitted} hits"),
        DEADLINE,
        async || {
            for node in &cluster.nodes {
                let view = node.fetch_admin_json("/v1/limits?limit=1000").await?;
                let limits = view["limits"].as_array().ok_or("no limits")?;
                let of_rule = limits.iter().filter(|limit| limit["rule"] == rule);
                let totals: Vec<_> = of_rule.map(|limit| limit["total"].as_u64()).collect();
                if totals != [Some(admitted)] {
                    return Err(format!("node {} knows {totals:?}", node.id()));
                }
            }
            Ok(())
        },
    )
    .await;
}

fn admitted_count(answers: &[HttpResponse]) -> usize {
    answers
        .iter()
        .filter(|answer| answer.status == StatusCode::OK)
        .count()
}

fn header_value<'a>(answer: &'a HttpResponse, name: &str) -> Option<&'a str> {
    answer.headers.get(name)?.to_str().ok()
}

#[tokio::test]
async fn kongs_tutorial_lets_15_through_by_local_policy_and_5_where_it_had_redis() {
    let cluster = Cluster::with_kong_config(&yearly_example()).start().await;

    let local = get_round_robin(&cluster, "/foo/headers", 20, None).await;
    assert_eq!(admitted_count(&local), 15, "5 on each node");

    let shared = get_round_robin(&cluster, "/foo-redis/headers", 20, Some("foo-redis")).await;
    assert_eq!(admitted_count(&shared), 5, "5 on all of them");

    let (first, last) = (&shared[0], &shared[19]);
    for (name, value) in [
        ("x-ratelimit-limit-year", "5"),
        ("x-ratelimit-remaining-year", "4"),
        ("ratelimit-limit", "5"),
        ("ratelimit-remaining", "4"),
        ("demo", "injected-by-kong"),
        ("via", "1.1 weir"),
    ] {
        assert_eq!(header_value(first, name), Some(value), "{name}");
    }
    assert!(
        header_value(first, "x-weir-upstream-latency").is_some()
            && header_value(first, "x-weir-proxy-latency").is_some()
    );

    assert_eq!(last.status, StatusCode::TOO_MANY_REQUESTS);
    assert_eq!(header_value(last, "x-ratelimit-remaining-year"), Some("0"));
    assert_eq!(
        header_value(last, "retry-after"),
        header_value(last, "ratelimit-reset")
    );
    assert_eq!(
        header_value(last, "demo"),
        Some("injected-by-kong"),
        "as Kong has it on its own answers"
    );
    let body = String::from_utf8_lossy(&last.body);
    assert!(
        body.starts_with("{\"message\":\"API rate limit exceeded\","),
        "{body}"
    );

    let written = fetch_raw_response(cluster.nodes[0].proxy_address(), "/foo").await;
    for line in [
        "X-RateLimit-Limit-Year: 5",
        "RateLimit-Remaining: 0",
        "Retry-After: ",
        "demo: injected-by-kong",
    ] {
        assert!(written.contains(&format!("\r\n{line}")), "{line}: {written}");
    }
}

/// Sends `GET path` and returns the unparsed response.
async fn fetch_raw_response(address: SocketAddr, path: &str) -> String {
    let mut stream = TcpStream::connect(address).await.expect("the node listens");
    let request = format!("GET {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.expect("it is sent");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.expect("it is answered");
    answer
}

#[test]
fn the_tutorials_file_is_converted_to_the_documented_one_which_passes_the_check() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("weir.yaml");
    let converted = path.to_str().expect("a name in UTF-8");
    let kong = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/examples/kong.yml");
    for args in [
        &["convert", "kong", kong, "--output", converted][..],
        &["check", "--config", converted],
    ] {
        let ended = binary::run_weir(args);
        assert!(ended.status.success(), "{args:?}: {ended:?}");
    }
    assert_eq!(
        std::fs::read_to_string(&path).expect("it was written"),
        CONVERTED_KONG_YAML
    );
}

#[test]
fn a_converted_file_refers_to_secrets_and_escapes_literal_text() {
    let file = tempfile::NamedTempFile::new().expect("the temporary directory is writable");
    let kong = "_format_version: '3.0'\nservices: [{name: s, url: 'http://h', routes: [{name: r}]}]\n\
        plugins: [{name: request-transformer, config: {add: {headers: ['x-a:{vault://env/token}', 'x-b:${file:/a}']}}}]";
    std::fs::write(file.path(), kong).expect("the file is writable");
    let mut command = std::process::Command::new(binary::weir_path());
    command
        .args(["convert", "kong"])
        .arg(file.path())
        .env("TOKEN", "hush");
    let ended = command.output().expect("the binary runs");
    let converted = String::from_utf8_lossy(&ended.stdout);
    let expected = "{x-a: '${env:TOKEN}', x-b: '$${file:/a}'}";
    assert!(converted.contains(expected), "{ended:?}");
}

#[tokio::test]
async fn the_flag_replaces_the_policy_and_a_changed_file_is_taken_up() {
    let mut cluster = Cluster::with_kong_config(&yearly_example())
        .args(&["--sync-mode", "gossip"])
        .start()
        .await;
    let shared = get_round_robin(&cluster, "/foo", 9, Some("foo")).await;
    assert_eq!(admitted_count(&shared), 5);

    cluster.write_kong_config(&yearly_example().replace("paths: [/foo]", "paths: [/bar]"));
    let node = &mut cluster.nodes[0];
    node.reload();
    wait_until("the new path is served", DEADLINE, async || {
        let status = fetch(node.proxy_address(), "/bar")
            .await
            .map_err(|error| format!("{error:#}"))?
            .status;
        // Counts survive the reload, so the limit is still used up.
        if status == StatusCode::TOO_MANY_REQUESTS {
            Ok(())
        } else {
            Err(status.to_string())
        }
    })
    .await;
    assert_eq!(
        fetch(node.proxy_address(), "/foo").await.unwrap().status,
        StatusCode::NOT_FOUND
    );
}
