//! Compares each claim of the `weir limits` commands with what clients sent and received, for every key source.

use std::net::SocketAddr;
use std::sync::Arc;

use cluster_tests::http_client::tls_client;
use cluster_tests::{Cluster, DEADLINE, Node, binary, wait_until};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{Rng as _, SeedableRng as _};
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;

use super::client_commands::{CONSUMERS_YAML, run_weir};

const LIMIT: u64 = 2;
const USERS: [&str; 2] = ["acme", "globex"];
/// Tokens whose subjects are [`USERS`].
const TOKENS: [&str; 2] = [
    "eyJhbGciOiJIUzI1NiJ9.eyJpc3MiOiJpZCIsImF1ZCI6ImFwaSIsImV4cCI6NDEwMjQ0NDgwMCwic3ViIjoiYWNtZSJ9.KXACbj1Ng4T3TM5i11uv9fK38azYayvDFeEKm8ktTB8",
    "eyJhbGciOiJIUzI1NiJ9.eyJpc3MiOiJpZCIsImF1ZCI6ImFwaSIsImV4cCI6NDEwMjQ0NDgwMCwic3ViIjoiZ2xvYmV4In0.6L8Z2ML1l0GC2LDgEFMfcQPUm5bAr37E4rCQK5qzNps",
];
/// Stands for a limit that comes with a call of `/v1/check`.
const NAMED: &str = "named";

/// A rule's name and key, and the names that an operator types for its clients.
const SOURCES: [(&str, &str, &[&str]); 21] = [
    ("ip", "ip", &["192.0.2.1", "2001:db8::1"]),
    ("header", "header:x-user", &USERS),
    ("missing", "header:x-absent", &["192.0.2.1", "2001:db8::1"]),
    ("cookie", "cookie:user", &USERS),
    ("query", "query:user", &["acme +%", "globex +%"]),
    (
        "path",
        "path",
        &["/path/acme/chat/completions", "/path/./globex/chat/completions"],
    ),
    ("method", "method", &["POST", "PUT"]),
    ("route", "route", &["route-acme", "route-globex"]),
    ("upstream", "upstream", &["default"]),
    ("consumer", "consumer", &USERS),
    ("credential", "credential", &USERS),
    ("group", "group", &["red", "blue"]),
    ("claim", "claim:sub", &USERS),
    ("certificate", "client_cert", &["CN=acme", "CN=globex"]),
    ("model", "model", &["ACME", "globex"]),
    ("capture", "capture:user", &USERS),
    (
        "body",
        "body:account.email",
        &["ACME@example.com", "globex@example.com"],
    ),
    (
        "pair",
        "ip+consumer",
        &["192.0.2.1 + acme", "globex + 2001:db8::1"],
    ),
    (
        "values",
        "header:x-user+body:account.email",
        &["acme + acme@example.com", "globex@example.com + globex"],
    ),
    ("all", "all", &["all"]),
    (NAMED, "", &USERS),
];

/// What one client sent and received, and what operators did to it.
#[derive(Clone, Debug, Default)]
struct Truth {
    /// The key that `show` reported.
    key: Value,
    admitted: u64,
    admitted_since_reset: u64,
    denied_by_limit: u64,
    denied_by_ban: u64,
    is_banned: bool,
}

impl Truth {
    fn is_denied(&self) -> bool {
        self.is_banned || self.admitted_since_reset >= LIMIT
    }

    fn demand(&self) -> u64 {
        self.admitted + self.denied_by_limit + self.denied_by_ban
    }
}

struct Setup {
    cluster: Cluster,
    connectors: [TlsConnector; 2],
}

impl Setup {
    async fn start() -> anyhow::Result<Self> {
        let server = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
        let mut roots = RootCertStore::empty();
        roots.add(server.cert.der().clone())?;
        let mut client_ca = String::new();
        let [first, second] = USERS.map(|user| {
            let key = rcgen::KeyPair::generate()?;
            let mut params = rcgen::CertificateParams::default();
            params.distinguished_name.push(rcgen::DnType::CommonName, user);
            let certificate = params.self_signed(&key)?;
            client_ca += &certificate.pem();
            let config = tls_client(roots.clone());
            let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
            anyhow::Ok(Arc::new(config.with_client_auth_cert(vec![certificate.into()], key)?).into())
        });
        let tls = json!({"certificates": [{"cert": server.cert.pem(), "key": server.signing_key.serialize_pem()}], "client_ca": client_ca});
        let mut routes = Vec::new();
        let mut rules = Vec::new();
        for (rule, by, _) in SOURCES.into_iter().filter(|it| it.0 != NAMED) {
            let names = USERS.map(|user| format!("{rule}-{user}"));
            for (name, user) in names.iter().zip(USERS) {
                let mut route = json!({"name": name, "path_regex": format!("/{rule}/(?<user>{user})/.*"), "upstream": "default"});
                if by.contains("body:") {
                    route["read_body"] = "4KiB".into();
                } else if by == "model" {
                    route["llm"] = "on".into();
                }
                routes.push(route);
            }
            rules.push(json!({"name": rule, "by": by, "route": names, "windows": format!("{LIMIT}/year")}));
        }
        let config = format!(
            "listen: [{{address: '127.0.0.1:0', tls: {tls}}}]\nroutes: {}\nrules: {}",
            json!(routes),
            json!(rules)
        );
        Ok(Self {
            cluster: start_cluster(&config).await,
            connectors: [first?, second?],
        })
    }

    /// Sends a request of `client` that has a value for every key source. Returns its status and body.
    async fn send(&self, node: &Node, rule: &str, client: usize) -> anyhow::Result<(u16, Value)> {
        let user = USERS[client];
        if rule == NAMED {
            return check(node, NAMED, user, &format!("{LIMIT}/366d")).await;
        }
        let method = if rule == "method" && client == 1 {
            "PUT"
        } else {
            "POST"
        };
        let credential = match rule {
            "claim" => format!("authorization: Bearer {}", TOKENS[client]),
            _ => format!("x-client: {user}"),
        };
        let address = ["192.0.2.1", "2001:db8::2"][client];
        let head = format!(
            "{method} /{rule}/{user}/chat/completions?user={user}+%2B%25 HTTP/1.1\r\n{credential}\r\nx-user: {user}\r\n\
             cookie: user={user}\r\nx-forwarded-for: {address}"
        );
        let stream = TcpStream::connect(bound_address(node, "/listen/0/address").await).await?;
        stream.set_nodelay(true)?;
        let stream = self.connectors[client]
            .connect("localhost".try_into()?, stream)
            .await?;
        exchange(
            stream,
            &head,
            &json!({"model": user, "account": {"email": format!(" {user}@Example.com")}}),
        )
        .await
    }

    /// Waits until `show` and `top` on every node agree with `truth`. A reset reaches the peers asynchronously.
    async fn verify_lookup(&self, rule: &str, name: &str, truth: &mut Truth) {
        let path = format!(
            "/v1/clients?name={}",
            String::from_iter(form_urlencoded::byte_serialize(name.as_bytes()))
        );
        for node in &self.cluster.nodes {
            wait_until(
                &format!("node {} shows {truth:?}", node.id()),
                DEADLINE,
                async || {
                    let report = node.fetch_admin_json(&path).await?;
                    let shown = rows(&report["windows"], |it| it["rule"] == rule);
                    // A lookup also lists the exhausted counters that clients share.
                    let shown: Vec<_> = shown
                        .into_iter()
                        .filter(|it| match truth.key.is_null() {
                            true => it["admits"] == true,
                            false => it["key"] == truth.key,
                        })
                        .collect();
                    let window = shown.iter().find(|it| it["period"] != "ban");
                    let is_hidden = rule == "all" && !truth.is_denied() || truth.admitted_since_reset == 0;
                    let is_right = shown.iter().any(|it| it["admits"] == false) == truth.is_denied()
                        && shown.iter().any(|it| it["period"] == "ban") == truth.is_banned
                        && window.map_or(is_hidden || truth.is_banned, |it| {
                            it["total"] == truth.admitted_since_reset && it["limit"] == LIMIT
                        });
                    let top = node.fetch_admin_json("/v1/limits?sort=share&limit=200").await?;
                    let ranked = rows(&top["limits"], |it| it["rule"] == rule);
                    if truth.key.is_null() {
                        truth.key = window
                            .or(ranked.first().filter(|_| rule == "all"))
                            .map_or(Value::Null, |it| it["key"].clone());
                    }
                    let is_ranked_right = ranked
                        .iter()
                        .any(|it| it["key"] == truth.key && it["remaining"] == 0)
                        == truth.is_denied();
                    (is_right && is_ranked_right && !truth.key.is_null())
                        .then_some(())
                        .ok_or_else(|| format!("{report} and {ranked:?}"))
                },
            )
            .await;
        }
    }
}

async fn start_cluster(config: &str) -> Cluster {
    let key = String::from_utf8(binary::run_weir(&["keygen"]).stdout).expect("a key is text");
    let mut builder = Cluster::with_limit(1)
        .without_rate_limit()
        .listen_from_config()
        .worker_threads(1);
    for index in 0..3 {
        builder = builder.environment(index, vec![("WEIR_GOSSIP_KEY".to_owned(), key.trim().to_owned())]);
    }
    builder.config_yaml(&complete_config(config)).start().await
}

fn complete_config(config: &str) -> String {
    format!(
        "{CONSUMERS_YAML}proxy: {{trusted_proxies: [127.0.0.1]}}\nratelimit: {{listen: '127.0.0.1:0'}}\n{config}"
    )
}

pub(super) async fn bound_address(node: &Node, pointer: &str) -> SocketAddr {
    let config = node
        .fetch_admin_json("/v1/config")
        .await
        .expect("the admin API answers");
    config
        .pointer(pointer)
        .and_then(|it| it.as_str()?.parse().ok())
        .expect("an address")
}

pub(super) async fn exchange(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    head: &str,
    body: &Value,
) -> anyhow::Result<(u16, Value)> {
    let length = body.to_string().len();
    let request = format!(
        "{head}\r\nhost: localhost\r\nconnection: close\r\ncontent-type: application/json\r\ncontent-length: {length}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    let body = response
        .split_once("\r\n\r\n")
        .and_then(|(_, body)| body.parse().ok());
    Ok((response[9..12].parse()?, body.unwrap_or_default()))
}

async fn check(node: &Node, name: &str, key: &str, limit: &str) -> anyhow::Result<(u16, Value)> {
    let stream = TcpStream::connect(bound_address(node, "/ratelimit/listen").await).await?;
    exchange(
        stream,
        "POST /v1/check HTTP/1.1",
        &json!({"name": name, "key": key, "limit": limit}),
    )
    .await
}

pub(super) fn rows(list: &Value, is_wanted: impl Fn(&Value) -> bool) -> Vec<&Value> {
    list.as_array()
        .expect("a list")
        .iter()
        .filter(|it| is_wanted(it))
        .collect()
}

pub(super) async fn limits_json(node: &Node, args: &[&str]) -> Value {
    let output = run_weir(node, &[&["limits", "--json"], args].concat()).await;
    output
        .expect("the command succeeds")
        .parse()
        .expect("the output is JSON")
}

async fn verify_denials(node: &Node, rule: &str, name: &str, truth: &Truth) {
    let view = limits_json(node, &["denials", name, "--rule", rule]).await;
    for (reason, count) in [("limit", truth.denied_by_limit), ("ban", truth.denied_by_ban)] {
        let own = rows(&view["denials"], |it| {
            it["rule"] == rule && it["key"] == truth.key && it["reason"] == reason
        });
        assert_eq!(
            own.iter().filter_map(|it| it["count"].as_u64()).sum::<u64>(),
            count,
            "{truth:?}: {view}"
        );
    }
    assert!(
        rows(&view["denials"], |it| it["key"] != truth.key).is_empty(),
        "{view}"
    );
}

async fn verify_peaks_and_dry_run(node: &Node, rule: &str, truths: &[Truth], limit: u64) {
    let view = limits_json(node, &["peaks", rule]).await;
    let peaks = rows(&view["limits"][0]["clients"], |_| true);
    assert_eq!(peaks.len(), truths.len(), "{view}");
    for truth in truths {
        assert!(
            peaks
                .iter()
                .any(|it| it["key"] == truth.key && it["demand"] == truth.demand()),
            "{truth:?}: {view}"
        );
    }
    let view = limits_json(node, &["set", rule, &format!("{limit}/year"), "--dry-run"]).await;
    let denied = truths
        .iter()
        .filter(|it| it.demand() > limit || it.admitted_since_reset >= limit);
    assert_eq!(
        view["changed"][0]["would_be_denied"],
        denied.count(),
        "{truths:?}: {view}"
    );
}

#[tokio::test]
async fn every_command_agrees_with_the_traffic_of_every_key_source() {
    let seed = std::env::var("WEIR_SEED").map_or(1, |seed| seed.parse().unwrap());
    println!("WEIR_SEED={seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let setup = Setup::start().await.unwrap();
    let nodes = &setup.cluster.nodes;
    let mut all = Vec::new();
    for (rule, _, names) in SOURCES {
        let mut truths = vec![Truth::default(); names.len()];
        let mut actions = vec!["send", "send", "send", "send", "send", "reset"];
        actions.extend(["ban", "unban"].into_iter().filter(|_| rule != NAMED));
        actions.shuffle(&mut random);
        let steps: Vec<_> = actions
            .into_iter()
            .map(|it| (it, random.random_range(0..names.len())))
            .collect();
        for (action, client) in (0..names.len()).map(|client| ("send", client)).chain(steps) {
            let name = names[client];
            let truth = &mut truths[client];
            let node = nodes.choose(&mut random).unwrap();
            println!("{action} {rule} {name} on {}", node.id());
            if action != "send" {
                let mut args = vec!["limits", action, rule, name];
                args.extend((action == "ban").then_some("--for=1h"));
                let result = run_weir(node, &args).await;
                assert_eq!(result.is_ok(), action != "unban" || truth.is_banned, "{result:?}");
                truth.is_banned = action == "ban";
                if action == "reset" {
                    truth.admitted_since_reset = 0;
                }
                setup.verify_lookup(rule, name, truth).await;
            }
            let (status, body) = setup
                .send(nodes.choose(&mut random).unwrap(), rule, client)
                .await
                .unwrap();
            assert_eq!(
                status,
                if truth.is_denied() { 429 } else { 200 },
                "{truth:?}: {body}"
            );
            if status == 200 {
                truth.admitted += 1;
                truth.admitted_since_reset += 1;
            } else if truth.is_banned {
                truth.denied_by_ban += 1;
            } else {
                truth.denied_by_limit += 1;
            }
            if status == 200 {
                setup.verify_lookup(rule, name, truth).await;
            } else if rule != NAMED {
                let path = format!("/v1/denials?request={}", body["request_id"].as_str().unwrap());
                let view = node.fetch_admin_json(&path).await.unwrap();
                let denial = &view["denials"][0];
                assert!(denial["rule"] == rule && denial["key"] == truth.key, "{view}");
                assert_eq!(denial["reason"] == "ban", truth.is_banned, "{view}");
            }
        }
        for (name, truth) in names.iter().zip(&truths) {
            verify_denials(nodes.choose(&mut random).unwrap(), rule, name, truth).await;
        }
        if rule == "path" {
            assert_output(
                &nodes[0],
                &format!("ban, path, {}, --for=1h", names[0]),
                0,
                "is banned",
            )
            .await;
            assert_eq!(setup.send(&nodes[0], rule, 0).await.unwrap().0, 429);
            truths[0].denied_by_ban += 1;
            assert_output(&nodes[1], "show, idle", 0, "denies some requests of all clients").await;
        }
        if rule != NAMED {
            verify_peaks_and_dry_run(
                nodes.choose(&mut random).unwrap(),
                rule,
                &truths,
                random.random_range(1..7),
            )
            .await;
        }
        all.extend(truths);
    }
    assert!(
        all.iter().filter(|it| it.denied_by_limit > 0).count() >= 10,
        "{all:?}"
    );
}

/// Runs `weir limits` with the comma-separated `args`. Checks its exit code, and that it prints `expected`.
async fn assert_output(node: &Node, args: &str, code: i32, expected: &str) -> String {
    let args: Vec<_> = ["limits"].into_iter().chain(args.split(", ")).collect();
    let output = binary::run_weir_with_admin(node.admin_address(), &args).await;
    let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("the output is text");
    assert!(
        output.status.code() == Some(code) && text.contains(expected),
        "{args:?}: {text}"
    );
    text
}

#[tokio::test]
async fn commands_and_reloads_state_the_limits_of_their_effect() {
    let config = "listen: 127.0.0.1:0
rules:
- {name: account, by: 'body:email', windows: 9/year}
- {name: address, windows: 9/year}
- {name: network, ipv4_prefix: 24, windows: 9/year, for: 'path:/a'}
- {name: plan, by: consumer, windows: [5/day, 9/year]}
- {name: pair, by: 'route+header:x-user', windows: 9/year}
- {name: total, by: all, windows: 9/year}";
    let mut cluster = start_cluster(config).await;
    let node = &cluster.nodes[0];
    for (args, code, expected) in [
        ("show, acme", 0, "No limit below is known to deny"),
        (
            "show, acme",
            0,
            "address (by ip), network (by ip), pair (by header:x-user+route).",
        ),
        (
            "ban, address, 203.0.113.0/24, --for=1h",
            1,
            "counts each /32 separately",
        ),
        ("ban, account, \u{ff25}ve, --for=1h", 0, "is banned"),
        ("show, eve", 0, "is banned by rule \"account\""),
        ("reset, address, 2001:db8::/48", 1, "`ipv6_prefix: 48`"),
        ("ban, network, 203.0.113.0/24, --for=1h", 0, "applies to (`for`)"),
        ("show, 203.0.113.9", 0, "\"network\" denies only the requests"),
        (
            "ban, plan, 192.0.2.2, --for=1h",
            0,
            "never matches a request that has a `consumer`",
        ),
        (
            "ban, pair, ann + typo, --for=1h",
            0,
            "`route typo` can never match",
        ),
        ("ban, pair, ann + typo, --for=1h", 0, "header:x-user = `ann`"),
        ("ban, total, ann, --for=1h", 0, "applies to every client"),
    ] {
        assert_output(node, args, code, expected).await;
    }
    let plain = assert_output(node, "ban, address, 192.0.2.1/32, --for=1h", 0, "is banned").await;
    assert!(!plain.contains("warning"), "{plain}");

    cluster.write_config(&complete_config(
        "listen: 127.0.0.1:0\nrules: [{name: plan, by: consumer, windows: 8/year}]",
    ));
    node.reload();
    node.await_log("configuration reloaded").await;
    let log = node.read_log();
    let is_logged = |parts: &[&str]| log.lines().any(|line| parts.iter().all(|it| line.contains(it)));
    assert!(
        is_logged(&["rule changed", "plan", "windows"]) && is_logged(&["rule removed", "pair"]),
        "{log}"
    );
    assert!(is_logged(&["lost its counters", "plan", "\"5/day\""]), "{log}");
    assert!(
        is_logged(&["lost its bans", "address"]) && !is_logged(&["lost its bans", "plan"]),
        "{log}"
    );
    assert_output(node, "show, acme", 0, "will be admitted.").await;

    cluster.nodes[1].terminate();
    cluster.nodes[1].await_exit().await;
    cluster.nodes[2].kill();
    let node = &cluster.nodes[0];
    cluster_tests::cluster::await_peers(node, &[] as &[&str]).await;
    assert_output(node, "show, acme", 0, "request from acme.\nNo answer from c:").await;
    for args in [
        "ban, plan, acme, --for=1h",
        "unban, plan, acme",
        "reset, plan, 192.0.2.2",
    ] {
        assert_output(node, args, 0, "could not reach c.").await;
    }
}

#[tokio::test]
async fn another_node_reports_a_named_limit_or_says_that_it_is_unknown() {
    let mut cluster = start_cluster("listen: 127.0.0.1:0").await;
    let [a, b, c] = &mut cluster.nodes[..] else {
        panic!("a cluster of three")
    };
    // A count this small is not replicated at once.
    assert_eq!(check(a, "export", "ann", "1000000/year").await.unwrap().0, 200);
    assert_output(b, "show, ann", 0, "1 of 1000000/year").await;
    assert_output(
        c,
        "reset, export, ann",
        0,
        "export: reset; 1000000 of 1000000/year",
    )
    .await;
    assert_output(a, "reset, export, eve", 1, "nothing changed").await;
    for (node, limit) in [(&*a, "3/366d"), (b, "4/366d")] {
        assert_eq!(check(node, "export", "bob", limit).await.unwrap().0, 200);
    }
    assert_output(a, "show, bob", 0, "recent calls had 3 to 4").await;
    for at in 0..3 {
        cluster.nodes[at].restart_gracefully().await;
        cluster.await_formed().await;
    }
    let node = &cluster.nodes[2];
    let shown = assert_output(
        node,
        "show, bob",
        0,
        "\"export\" comes with each call, and no running node",
    )
    .await;
    assert!(
        shown.contains("2 per 366d") && !shown.contains("will be admitted"),
        "{shown}"
    );
    assert_eq!(check(node, "export", "bob", "2/366d").await.unwrap().0, 429);
}
