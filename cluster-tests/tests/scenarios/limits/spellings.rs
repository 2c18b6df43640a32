//! Equivalent spellings of a request get the same route, counter and verdict over HTTP/1.1, HTTP/2, forward auth and the calls of
//! the rate limit service. The expected results follow from the request before it is spelled.
//!
//! `WEIR_SEED` selects the first seed, and `WEIR_ALL_SEEDS` runs more of them.

use std::collections::HashMap;
use std::net::SocketAddr;

use bytes::Bytes;
use cluster_tests::{Cluster, binary};
use http::{Request, Response, Version};
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{Rng as _, SeedableRng as _};
use tokio::net::TcpStream;

const LIMIT: u64 = 1_000;
const REQUESTS_PER_RULE: usize = 80;
const AUTHORIZATION: &str = "Bearer a-token-for-this-test";
/// Each route answers with its own status.
const CONFIG: &str = "
listen: [127.0.0.1:0, {address: 127.0.0.1:0, forward_auth: true}]
proxy: {trusted_proxies: [127.0.0.1]}
ratelimit:
  listen: 127.0.0.1:0
  token: a-token-for-this-test
  domains: [{domain: d, descriptors: [{key: k, windows: 1000/year}]}]
routes:
  - {name: admin, hosts: [admin.test], respond: {status: 201}}
  - {name: write, path: /a/b, methods: [POST], query: {q: x y}, respond: {status: 202}}
  - {name: beta, headers: {cookie: beta=1}, respond: {status: 203}}
  - {name: other, respond: {status: 200}}
";

/// What a request means, however it is spelled.
#[derive(Debug)]
struct Meaning {
    host: &'static str,
    port: u16,
    method: &'static str,
    path: &'static str,
    query: &'static str,
    cookies: &'static [&'static str],
}

enum Verdict {
    Denied,
    NotCounted,
    CountedAs(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Transport {
    Http1,
    AbsoluteTarget,
    Http2,
    ForwardAuth,
    /// `/v1/check`, whose key is the host.
    Check,
}

/// The settings of a rule, global settings, and the verdict that the manual promises.
type Case = (&'static str, &'static str, fn(&Meaning) -> Verdict);

const BY_HOST: &str = "by: 'header:host'";
const CASES: [Case; 11] = [
    (BY_HOST, "", |it| count_if(true, it.host)),
    (BY_HOST, "limits: {deny: 'header:host=admin.test'}", |it| {
        deny_if(it.host == "admin.test", it.host)
    }),
    ("by: 'header:host', deny: 'header:host=Admin.Test.'", "", |it| {
        deny_if(it.host == "admin.test", it.host)
    }),
    ("by: 'header:host', for: 'header:host=[::1]'", "", |it| {
        count_if(it.host == "[::1]", it.host)
    }),
    (
        "by: 'header:host', exempt: 'header:host=admin.test:8443'",
        "",
        |it| count_if((it.host, it.port) != ("admin.test", 8443), it.host),
    ),
    ("by: all, deny: 'header:host=shop.test:80'", "", |it| {
        deny_if((it.host, it.port) == ("shop.test", 80), "")
    }),
    ("by: 'cookie:id'", "", |it| count_if(true, it.cookies[0])),
    ("by: 'header:cookie'", "", |it| {
        count_if(true, &it.cookies.concat())
    }),
    ("by: all, deny: ['header:cookie=beta=1', 'path:/a/b']", "", |it| {
        deny_if(it.cookies.contains(&"beta=1") || it.path == "/a/b", "")
    }),
    ("by: 'path+method+query:q'", "", |it| {
        count_if(true, &[it.path, it.method, it.query].concat())
    }),
    (
        "by: all, matches: [{methods: [POST], path: /a/b, query: {q: x y}}, {headers: {cookie: 'id=ann; beta=1'}}]",
        "",
        |it| count_if(it.is_write() || it.cookies == ["id=ann", "beta=1"], ""),
    ),
];

fn count_if(is_counted: bool, key: &str) -> Verdict {
    match is_counted {
        true => Verdict::CountedAs(key.to_owned()),
        false => Verdict::NotCounted,
    }
}

fn deny_if(is_denied: bool, key: &str) -> Verdict {
    match is_denied {
        true => Verdict::Denied,
        false => Verdict::CountedAs(key.to_owned()),
    }
}

fn pick<T: Copy>(random: &mut StdRng, choices: &[T]) -> T {
    *choices.choose(random).expect("there are choices")
}

fn random_case(random: &mut StdRng, text: &str) -> String {
    let change = |letter: char| match random.random_range(0..8) {
        0 => letter.to_ascii_uppercase(),
        1 => letter.to_ascii_lowercase(),
        _ => letter,
    };
    text.chars().map(change).collect()
}

/// Percent-encodes some letters of `text`, and spells each space as in a form.
fn random_escapes(random: &mut StdRng, text: &str) -> String {
    let escape = |letter: char| match letter {
        ' ' => pick(random, &["+", "%20"]).to_owned(),
        'a'..='z' if random.random_bool(0.3) => format!("%{:x}", u32::from(letter)),
        _ => letter.to_string(),
    };
    text.chars().map(escape).collect()
}

impl Meaning {
    fn random(random: &mut StdRng) -> Self {
        Self {
            host: pick(random, &["admin.test", "shop.test", "[::1]"]),
            port: pick(random, &[80, 443, 8443]),
            method: pick(random, &["GET", "POST"]),
            path: pick(random, &["/a/b", "/a/c"]),
            query: pick(random, &["x y", "z"]),
            cookies: pick(
                random,
                &[
                    &["id=ann"][..],
                    &["id=ann", "beta=1"],
                    &["id=bob", "beta=1"],
                    &["id=bob", "a=b"],
                ],
            ),
        }
    }

    fn is_write(&self) -> bool {
        (self.method, self.path, self.query) == ("POST", "/a/b", "x y")
    }

    fn route_status(&self) -> u16 {
        match self.host {
            "admin.test" => 201,
            _ if self.is_write() => 202,
            _ if self.cookies.contains(&"beta=1") => 203,
            _ => 200,
        }
    }

    fn spell(&self, transport: Transport, random: &mut StdRng) -> Request<Full<Bytes>> {
        let dot = if self.host.ends_with(']') {
            ""
        } else {
            pick(random, &["", "."])
        };
        let port = match self.port {
            80 if random.random() => String::new(),
            port => format!(":{}{port}", pick(random, &["", "0"])),
        };
        let host = format!("{}{dot}{port}", random_case(random, self.host));
        let path = format!("{}{}", pick(random, &["", "/.", "/x/.."]), self.path);
        let target = random_escapes(
            random,
            &format!("{path}?{}q={}", ["", "other=1&"][host.len() % 2], self.query),
        );
        let method = random_case(random, self.method);
        let original = Request::builder().method(method.as_str());
        let mut request = match transport {
            Transport::Http1 => original.uri(target).header("host", host),
            // The target takes precedence over the header (RFC 9112 §3.2.2).
            Transport::AbsoluteTarget => original
                .uri(format!("http://{host}{target}"))
                .header("host", "admin.test"),
            Transport::Http2 => original
                .uri(format!("http://{host}{target}"))
                .version(Version::HTTP_2),
            Transport::ForwardAuth => Request::get("/")
                .header("host", "weir")
                .header("x-forwarded-for", "192.0.2.1")
                .header("x-forwarded-method", method)
                .header("x-forwarded-host", host)
                .header("x-forwarded-uri", target),
            Transport::Check => check("rule=r").header("x-weir-key", host),
        };
        let joined = self.cookies.join("; ");
        let is_split = matches!(transport, Transport::Http2 | Transport::ForwardAuth) && random.random();
        for line in if is_split {
            self.cookies.to_vec()
        } else {
            vec![joined.as_str()]
        } {
            request = request.header("cookie", line);
        }
        request.body(Full::default()).expect("the request is valid")
    }
}

fn check(query: &str) -> http::request::Builder {
    let request = Request::get(format!("/v1/check?{query}"));
    request
        .header("host", "weir")
        .header("authorization", AUTHORIZATION)
}

/// Returns a node, and the addresses of its gateway, its forward auth listener and its rate limit service.
async fn start_node(rule: &str, more: &str) -> (Cluster, [SocketAddr; 3]) {
    let config = format!("{CONFIG}{more}\nrules: [{{name: r, windows: {LIMIT}/year, {rule}}}]");
    let builder = Cluster::with_limit(1).without_rate_limit().listen_from_config();
    let cluster = builder
        .node_count(1)
        .worker_threads(1)
        .config_yaml(&config)
        .start()
        .await;
    let addresses = super::entry_points::fetch_entry_point_addresses(&cluster.nodes[0]).await;
    (cluster, addresses)
}

async fn send(address: SocketAddr, request: Request<Full<Bytes>>) -> anyhow::Result<Response<Bytes>> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let response = if request.version() == Version::HTTP_2 {
        let (mut sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        sender.send_request(request).await?
    } else {
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        sender.send_request(request).await?
    };
    let (head, body) = response.into_parts();
    Ok(Response::from_parts(head, body.collect().await?.to_bytes()))
}

fn status_and_remaining(response: &Response<Bytes>) -> (u16, Option<u64>) {
    let remaining = response.headers().get("ratelimit-remaining");
    (
        response.status().as_u16(),
        remaining.and_then(|it| it.to_str().ok()?.parse().ok()),
    )
}

async fn run_case(seed: u64, (rule, more, verdict_of): Case) {
    let (_cluster, [gateway, forward_auth, service]) = start_node(rule, more).await;
    let (random, mut counts) = (&mut StdRng::seed_from_u64(seed), HashMap::<String, u64>::new());
    let transports = [
        (Transport::Http1, gateway),
        (Transport::AbsoluteTarget, gateway),
        (Transport::Http2, gateway),
        (Transport::ForwardAuth, forward_auth),
        (Transport::Check, service),
    ];
    // A check knows only its key.
    let transports = &transports[..if rule.starts_with(BY_HOST) { 5 } else { 4 }];
    for _ in 0..REQUESTS_PER_RULE {
        let (meaning, (transport, address)) = (Meaning::random(random), pick(random, transports));
        let admitted = if transport == Transport::Check {
            200
        } else {
            meaning.route_status()
        };
        let expected = match verdict_of(&meaning) {
            Verdict::Denied => (403, None),
            Verdict::NotCounted => (admitted, None),
            Verdict::CountedAs(key) => {
                let count = counts.entry(key).or_default();
                *count += 1;
                (admitted, Some(LIMIT - *count))
            }
        };
        let request = meaning.spell(transport, random);
        let context = format!("WEIR_SEED={seed}, {rule} {more}: {request:?}");
        let response = send(address, request).await.expect("the node answers");
        assert_eq!(status_and_remaining(&response), expected, "{context}");
    }
}

#[tokio::test]
async fn every_spelling_gets_the_route_counter_and_verdict_of_its_meaning() {
    let first = std::env::var("WEIR_SEED").map_or(1, |text| text.parse().unwrap());
    let count = if std::env::var_os("WEIR_ALL_SEEDS").is_some() {
        10
    } else {
        1
    };
    for seed in first..first + count {
        for case in CASES {
            run_case(seed, case).await;
        }
    }
}

/// Encodes a length-delimited field of a protobuf message. `content` must be shorter than 128 bytes.
fn protobuf_field(number: u8, content: &[u8]) -> Vec<u8> {
    [&[number << 3 | 2, content.len() as u8], content].concat()
}

/// A descriptor has no host, path or query, so only the encoding of a call can differ.
#[tokio::test]
async fn a_call_of_envoy_and_every_spelling_of_its_check_share_a_counter() {
    let (_cluster, [.., service]) = start_node(BY_HOST, "").await;
    let random = &mut StdRng::seed_from_u64(1);
    for round in 1..=5 {
        for value in ["admin.test", "Admin.test:80", "x y"] {
            let entry = [protobuf_field(1, b"k"), protobuf_field(2, value.as_bytes())].concat();
            let call = [
                protobuf_field(1, b"d"),
                protobuf_field(2, &protobuf_field(1, &entry)),
            ]
            .concat();
            let call =
                Request::post("http://weir/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit")
                    .version(Version::HTTP_2)
                    .header("content-type", "application/grpc")
                    .header("authorization", AUTHORIZATION)
                    .body(Full::from([&[0, 0, 0, 0, call.len() as u8], &call[..]].concat()));
            let reply = send(service, call.unwrap()).await.unwrap();
            // After the gRPC prefix comes `overall_code: OK`.
            assert_eq!(reply.body().get(5..7), Some(&[8, 1][..]), "{reply:?}");
            let request = check(&format!("domain=d&entry=k:{}", random_escapes(random, value)));
            let response = send(service, request.body(Full::default()).unwrap())
                .await
                .unwrap();
            assert_eq!(
                status_and_remaining(&response),
                (200, Some(LIMIT - 2 * round)),
                "{value}"
            );
        }
    }
}

async fn run_limits_command(cluster: &Cluster, command: &str) -> String {
    let args = Vec::from_iter(["limits"].into_iter().chain(command.split(' ')));
    let output = binary::run_weir_with_admin(cluster.nodes[0].admin_address(), &args).await;
    assert!(output.status.success(), "{command}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

async fn check_key(service: SocketAddr, rule: &str, key: &str) -> (u16, Option<u64>) {
    let request = check(&format!("rule={rule}"))
        .header("x-weir-key", key)
        .body(Full::default());
    let response = send(service, request.expect("the request is valid")).await;
    status_and_remaining(&response.expect("the service answers"))
}

#[tokio::test]
async fn commands_find_a_host_by_any_spelling() {
    let (cluster, [.., service]) = start_node(BY_HOST, "").await;
    assert_eq!(
        check_key(service, "r", "Shop.test:8443").await,
        (200, Some(LIMIT - 1))
    );
    run_limits_command(&cluster, "set r 5/year --client Shop.test:8443").await;
    assert_eq!(check_key(service, "r", "shop.test").await, (200, Some(3)));
    run_limits_command(&cluster, "reset r SHOP.test").await;
    assert_eq!(check_key(service, "r", "Shop.test:8443").await, (200, Some(4)));
    run_limits_command(&cluster, "ban r shop.test:443 --for 1d").await;
    assert_eq!(check_key(service, "r", "shop.test.").await, (429, Some(0)));
    let shown = run_limits_command(&cluster, "show Shop.test:8443").await;
    assert!(shown.contains("banned"), "{shown}");
}

/// Version 0.8.0 stored a record under the host as it was given, which is still the key of any other header's value.
#[tokio::test]
async fn a_stored_ban_or_limit_for_one_spelling_of_a_host_applies_to_checks_with_that_spelling() {
    let rules = format!("{BY_HOST}}}, {{name: other, by: 'header:x-other', windows: 9/year");
    let (cluster, [.., service]) = start_node(&rules, "").await;
    for (host, command) in [
        ("Admin.test:8443", "ban r --for 1d"),
        ("old.test", "ban r --for 1d"),
        ("Shop.test", "set r 5/year"),
    ] {
        check_key(service, "other", host).await;
        let found = cluster.nodes[0]
            .fetch_admin_json(&format!("/v1/clients?name={host}"))
            .await
            .unwrap();
        let mut windows = found["windows"].as_array().unwrap().iter();
        let key = &windows.find(|it| it["rule"] == "other").unwrap()["key"];
        run_limits_command(&cluster, &format!("{command} --key {}", key.as_str().unwrap())).await;
    }
    for (host, expected) in [
        ("Admin.test:8443", (429, Some(0))),
        ("admin.test", (200, Some(LIMIT - 1))),
        ("Old.test:1", (429, Some(0))),
        ("Shop.test", (200, Some(4))),
    ] {
        assert_eq!(check_key(service, "r", host).await, expected, "{host}");
    }
    run_limits_command(&cluster, "unban r Admin.test:8443").await;
    assert_eq!(
        check_key(service, "r", "Admin.test:8443").await,
        (200, Some(LIMIT - 2))
    );
}
