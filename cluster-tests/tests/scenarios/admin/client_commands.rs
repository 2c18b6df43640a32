//! The commands about single clients give the same, true answers on every node.

use std::path::Path;

use cluster_tests::clients::raw_connection::RawConnection;
use cluster_tests::{Cluster, DEADLINE, Node, binary, wait_until};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use serde_json::Value;

/// Tokens of the subject `ann` with the plans `free` and `pro`.
const JWTS_BY_PLAN: [&str; 2] = [
    "eyJhbGciOiJIUzI1NiJ9.eyJpc3MiOiJpZCIsImF1ZCI6ImFwaSIsImV4cCI6NDEwMjQ0NDgwMCwic3ViIjoiYW5uIiwicGxhbiI6ImZyZWUifQ.vrz2EtbCeVKC0hA7gebk6EWXCdztS_Kwh4zqGVhVVsM",
    "eyJhbGciOiJIUzI1NiJ9.eyJpc3MiOiJpZCIsImF1ZCI6ImFwaSIsImV4cCI6NDEwMjQ0NDgwMCwic3ViIjoiYW5uIiwicGxhbiI6InBybyJ9.w7UisOPKDm4-EoIIROZDR8i7yE1YDrFaeqfa3xalRTg",
];

/// The consumer configuration. Each consumer's API key equals its name.
pub(super) const CONSUMERS_YAML: &str = "
consumers:
- {name: acme, keys: 'sha256:822b33ad87c148a0a20a5ba7cd5ebcaa68d36a18e7aad165554903f52ca82757', groups: [red, paid]}
- {name: globex, keys: 'sha256:5bc1a08d28e40fe79ca3ecb077b3bd14ff00df9bad0c4a0d74ecd0805ecf0b1f', groups: blue}
- {name: app, tokens: [{issuer: id, audience: api, secret: 0123456789abcdef0123456789abcdef}]}
all_routes: {auth: {from: [jwt, 'header:x-client']}}
";

/// The rules under test. Each rule applies to a route with the same name.
const RULES: [(&str, &str); 12] = [
    (
        "tiers",
        "by: consumer, windows: 2/year, overrides: [{name: paid, for: 'group:paid', windows: 4/year}]",
    ),
    (
        "claims",
        "by: 'claim:sub', windows: 2/year, overrides: [{name: pro, for: 'claim:plan=pro', windows: 4/year}]",
    ),
    (
        "shared",
        "by: 'claim:sub', windows: 2/year, overrides: [{name: pro, for: 'claim:plan=pro', windows: 4/year, counters: shared}]",
    ),
    ("group", "by: group, windows: 3/year"),
    ("credential", "by: credential, windows: 3/year"),
    ("pair", "by: consumer+path, windows: 2/year"),
    ("query", "by: 'query:user', windows: 3/year, algorithm: sliding"),
    ("address", "by: ip, windows: 5/year, hits: 2"),
    ("bucket", "by: consumer, rate: 1/day, burst: 3"),
    (
        "banning",
        "by: consumer, windows: 1/year, ban: {after: 2/year, for: 1h}",
    ),
    (
        "responses",
        "by: consumer, windows: 3/year, hits: {statuses: 2xx}",
    ),
    ("everyone", "by: all, windows: 4/year"),
];

async fn start_cluster(rules: &[(&str, &str)], snapshots: Option<&Path>) -> Cluster {
    let routes = rules
        .iter()
        .map(|(name, _)| format!("- {{name: {name}, path: /{name}, respond: {{body: ok}}}}\n"));
    let routes: String = routes.collect();
    let rules = rules
        .iter()
        .map(|(name, keys)| format!("- {{name: {name}, route: {name}, {keys}}}\n"));
    let config = format!(
        "{CONSUMERS_YAML}routes:\n{routes}rules:\n{}",
        rules.collect::<String>()
    );
    let key = String::from_utf8(binary::run_weir(&["keygen"]).stdout).expect("a key is text");
    let mut builder = Cluster::with_limit(1).without_rate_limit().config_yaml(&config);
    for index in 0..3 {
        let snapshot = snapshots.map(|folder| {
            (
                "WEIR_SNAPSHOT".to_owned(),
                format!("{}/{index}", folder.display()),
            )
        });
        let key = ("WEIR_GOSSIP_KEY".to_owned(), key.trim().to_owned());
        builder = builder.environment(index, snapshot.into_iter().chain([key]).collect());
    }
    builder.start().await
}

/// Runs `weir` against `node`. Returns its output, or its error message.
pub(super) async fn run_weir(node: &Node, args: &[&str]) -> Result<String, String> {
    let output = binary::run_weir_with_admin(node.admin_address(), args).await;
    let text = |bytes| String::from_utf8(bytes).expect("the output is text");
    output
        .status
        .success()
        .then(|| text(output.stdout))
        .ok_or_else(|| text(output.stderr))
}

pub(super) async fn send_request(node: &Node, target: &str, api_key: &str, headers: &str) -> u16 {
    let mut connection = RawConnection::open(node.proxy_address())
        .await
        .expect("the node listens");
    connection
        .get(target, api_key, headers)
        .await
        .expect("the node answers")
}

pub(super) async fn restart_all(cluster: &mut Cluster) {
    for at in 0..cluster.nodes.len() {
        cluster.nodes[at].terminate();
        assert!(cluster.nodes[at].await_exit().await.success());
        cluster.nodes[at].start();
        cluster.await_formed().await;
    }
}

/// One client of one rule.
struct RuleClient {
    rule: &'static str,
    consumer: &'static str,
    /// The index in [`JWTS_BY_PLAN`] of the token that the client sent in its last request.
    plan_index: usize,
}

impl RuleClient {
    /// Returns the name by which an operator looks up this client.
    fn lookup_name(&self) -> &'static str {
        match (self.rule, self.consumer) {
            ("claims" | "shared", _) => "ann",
            ("group", "acme") => "red",
            ("group", _) => "blue",
            ("address", _) => "127.0.0.1",
            (_, consumer) => consumer,
        }
    }

    /// Returns the name by which an operator overrides this client's limits.
    fn override_client_name(&self) -> String {
        match self.rule {
            "pair" => format!("consumer {} + /pair", self.consumer),
            "everyone" => "all".to_owned(),
            _ => self.lookup_name().to_owned(),
        }
    }

    async fn send_request(&self, node: &Node) -> u16 {
        let token = format!("authorization: Bearer {}\r\n", JWTS_BY_PLAN[self.plan_index]);
        let headers = if self.lookup_name() == "ann" { &token } else { "" };
        send_request(
            node,
            &format!("{}?user={}", self.rule, self.consumer),
            self.consumer,
            headers,
        )
        .await
    }

    fn matches_row_rule(&self, row: &Value) -> bool {
        row["rule"]
            .as_str()
            .is_some_and(|rule| rule.split('/').next() == Some(self.rule))
    }

    /// Returns whether the lookup on `node` predicts a denial. Fails unless the ranking and the list of bans agree with it.
    async fn is_denial_predicted(&self, node: &Node) -> Result<bool, String> {
        let rows = |view: Value, list: &str| -> Vec<Value> {
            view[list]
                .as_array()
                .into_iter()
                .flatten()
                .filter(|row| self.matches_row_rule(row))
                .cloned()
                .collect()
        };
        let shown = rows(
            node.fetch_admin_json(&format!("/v1/clients?name={}", self.lookup_name()))
                .await?,
            "windows",
        );
        let is_own = |row: &&Value| {
            row["name"]
                .as_str()
                .is_some_and(|name| name.contains(&self.override_client_name()))
        };
        let top = rows(node.fetch_admin_json("/v1/limits?sort=share").await?, "limits");
        let bans = rows(node.fetch_admin_json("/v1/bans").await?, "bans");
        let is_limited = shown.iter().any(|row| row["admits"] == false);
        let is_ranked = top.iter().filter(is_own).any(|row| row["remaining"] == 0);
        let is_banned = shown.iter().any(|row| row["period"] == "ban");
        if is_ranked != is_limited || is_banned != (bans.iter().filter(is_own).count() > 0) {
            return Err(format!(
                "node {}: show {shown:?}, top {top:?}, bans {bans:?}",
                node.id()
            ));
        }
        Ok(is_limited)
    }

    /// Sends a request to `node` once all nodes make the same prediction, and checks it. Returns whether it was denied.
    async fn verify_denial_prediction(&self, cluster: &Cluster, node: &Node, history: &[String]) -> bool {
        let is_limited = wait_until("all nodes predict the same", DEADLINE, async || {
            let mut all = Vec::new();
            for node in &cluster.nodes {
                all.push(
                    self.is_denial_predicted(node)
                        .await
                        .map_err(|error| format!("{error} after {history:?}"))?,
                );
            }
            all.iter()
                .all(|it| *it == all[0])
                .then_some(all[0])
                .ok_or_else(|| format!("{all:?} after {history:?}"))
        })
        .await;
        let expected = if is_limited { 429 } else { 200 };
        assert_eq!(
            self.send_request(node).await,
            expected,
            "{} of {} after {history:?}",
            self.override_client_name(),
            self.rule
        );
        is_limited
    }
}

#[tokio::test]
async fn show_top_and_bans_predict_the_next_decision_on_every_node() {
    let seed = std::env::var("WEIR_SEED").map_or(1, |seed| seed.parse().unwrap());
    println!("WEIR_SEED={seed}");
    let (mut random, mut cluster) = (StdRng::seed_from_u64(seed), start_cluster(&RULES, None).await);
    let (mut subjects, mut denials) = (Vec::new(), 0);
    for (rule, _) in RULES {
        let consumer = ["acme", "globex"][random.random_range(0..2)];
        let (mut subject, mut history) = (
            RuleClient {
                rule,
                consumer,
                plan_index: 0,
            },
            Vec::new(),
        );
        for _ in 0..9 {
            let (key, node) = (
                subject.override_client_name(),
                &cluster.nodes[random.random_range(0..3)],
            );
            let limit = match rule {
                "bucket" => format!("1/day burst {}", random.random_range(2..6)),
                _ => format!("{}/year", random.random_range(2..7)),
            };
            let command = match random.random_range(0..14) {
                0 => vec!["reset", rule, &key],
                1 => vec!["set", rule, &limit, "--client", &key],
                2 => vec!["unset", rule, "--client", &key],
                3 => vec!["ban", rule, &key, "--for", "1h"],
                4 | 5 => vec!["unban", rule, &key],
                _ => Vec::new(),
            };
            if !command.is_empty() {
                let result = run_weir(node, &[&["limits"], &command[..]].concat()).await;
                assert!(
                    result.is_ok() || !["set", "ban"].contains(&command[0]),
                    "{command:?}: {result:?}"
                );
                history.push(format!("{command:?} on {}: {result:?}", node.id()));
            } else if subject.lookup_name() == "ann" && random.random_bool(0.4) {
                // A node learns of a new plan from the first request that has it.
                subject.plan_index = 1 - subject.plan_index;
                history.push(format!(
                    "plan {}: {}",
                    subject.plan_index,
                    subject.send_request(node).await
                ));
            }
            let node = &cluster.nodes[random.random_range(0..3)];
            let is_denied = subject.verify_denial_prediction(&cluster, node, &history).await;
            history.push(format!("denied on {}: {is_denied}", node.id()));
            denials += usize::from(is_denied);
        }
        subjects.push((subject, history));
    }
    assert!(
        (20..90).contains(&denials),
        "{denials} of 108 requests were denied"
    );
    restart_all(&mut cluster).await;
    for (subject, history) in subjects {
        subject
            .verify_denial_prediction(&cluster, &cluster.nodes[random.random_range(0..3)], &history)
            .await;
    }
}

#[tokio::test]
async fn runtime_limits_bans_and_reports_outlive_a_rollout_and_the_loss_of_all_nodes() {
    let folder = tempfile::tempdir().unwrap();
    let rules = [
        ("plan", "by: 'query:user', windows: 1000/year, report: true"),
        ("keys", "by: 'header:x-client', windows: 1000/year, report: true"),
        ("other", "by: consumer, windows: 1000000/year"),
    ];
    let mut cluster = start_cluster(&rules, Some(folder.path())).await;
    for (at, user) in ["ann", "%3Dbob", "ann", "eve", "ann"].into_iter().enumerate() {
        assert_eq!(
            send_request(&cluster.nodes[at % 3], &format!("plan?user={user}"), "acme", "").await,
            200
        );
    }
    assert_eq!(send_request(&cluster.nodes[1], "keys", "globex", "").await, 200);
    assert_eq!(send_request(&cluster.nodes[1], "other", "globex", "").await, 200);
    let [a, b, c] = &cluster.nodes[..] else {
        panic!("a cluster of three")
    };
    let set = run_weir(a, &["limits", "set", "plan", "4/year", "--client", "ann"]).await;
    assert_eq!(set.unwrap(), "plan: ann has 4/year\n");
    run_weir(b, &["limits", "ban", "plan", "eve", "--for", "1h"])
        .await
        .unwrap();
    assert_eq!(
        send_request(c, "plan?user=eve", "acme", "").await,
        429,
        "the command returns once all nodes have the ban"
    );
    wait_until("the change is logged", DEADLINE, async || {
        let log = a.read_log();
        let line = log
            .lines()
            .find(|line| line.contains("client limits changed"))
            .ok_or("no line")?;
        let has_all = ["127.0.0.1:", "plan", "ann", "none", "4/year"]
            .iter()
            .all(|part| line.contains(part));
        has_all.then_some(()).ok_or_else(|| line.to_owned())
    })
    .await;
    for (command, problem) in [
        (&["limits", "reset", "plan", "nobody"][..], "nothing changed"),
        (&["limits", "unset", "plan"], "nothing changed"),
        (&["limits", "unset", "plan", "--client", "eve"], "no client limit"),
        (
            &["limits", "unban", "plan", "ann"],
            "has no `ban` for this client",
        ),
        (
            &["limits", "set", "plan", "4/day", "--client", "ann"],
            "same kind and period",
        ),
        (
            &["limits", "ban", "other", "acmee", "--for", "1h"],
            "consumer `acmee` not found",
        ),
        (&["usage", "--rule", "other"], "set `report: true`"),
    ] {
        let error = run_weir(c, command).await.unwrap_err();
        assert!(error.contains(problem), "{command:?}: {error}");
    }
    wait_until("a small count of a long window arrives", DEADLINE, async || {
        let shown = run_weir(a, &["limits", "top"]).await?;
        shown.contains(" 1 of 1000000/year").then_some(()).ok_or(shown)
    })
    .await;
    wait_until("the node knows of the hit", DEADLINE, async || {
        run_weir(c, &["limits", "reset", "plan", "=bob"]).await
    })
    .await;
    assert_eq!(send_request(c, "plan?user=%3Dbob", "acme", "").await, 200);

    restart_all(&mut cluster).await;
    cluster.nodes.iter().for_each(Node::terminate);
    for node in &mut cluster.nodes {
        node.await_exit().await;
    }
    cluster.nodes.iter_mut().for_each(Node::start);
    cluster.await_formed().await;

    for node in &cluster.nodes {
        let report = run_weir(node, &["usage", "--rule", "plan"]).await.unwrap();
        let fields = |line: &str| [1, 6, 7].map(|at| line.split(',').nth(at).unwrap()).join(" ");
        let mut rows: Vec<_> = report.lines().map(fields).collect();
        rows.sort();
        assert_eq!(
            rows,
            ["\"'=bob\" 2 1000", "ann 3 4", "client used limit", "eve 1 1000"]
        );
        let report = run_weir(node, &["usage", "--rule", "keys", "--format", "json"])
            .await
            .unwrap();
        assert!(
            report.contains("\"client\":\"key:") && !report.contains("globex"),
            "{report}"
        );
        assert_eq!(send_request(node, "plan?user=eve", "acme", "").await, 429);
    }
    let (mut cursor, mut clients) = (String::new(), Vec::new());
    for node in &cluster.nodes {
        let page = node
            .fetch_admin_json(&format!("/v1/usage?rule=plan&limit=1{cursor}"))
            .await
            .unwrap();
        cursor = page["next"]
            .as_str()
            .map_or_else(String::new, |next| format!("&cursor={next}"));
        clients.push(page["usage"][0]["client"].to_string());
    }
    clients.sort();
    assert_eq!(
        (clients.join(" ").as_str(), cursor.as_str()),
        (r#""=bob" "ann" "eve""#, ""),
        "any node continues a report"
    );
    assert_eq!(
        send_request(&cluster.nodes[0], "plan?user=ann", "acme", "").await,
        200
    );
    assert_eq!(
        send_request(&cluster.nodes[0], "plan?user=ann", "acme", "").await,
        429
    );
}

#[tokio::test]
async fn an_export_has_the_served_hits_whatever_the_limits() {
    let paid = "overrides: [{name: paid, for: 'group:paid', rate: 1/day, burst: 9}]";
    let cost = "windows: 9/year, shadow: true, report: true, hits: {request_header: x-cost";
    // Each case has a rule's name and YAML fields, and the expected tier, usage and limit after four requests.
    let cases = [
        (
            "shadow",
            "windows: 2/year, shadow: true, report: true".to_owned(),
            ",4,2",
        ),
        ("denied", "windows: 3/year, report: true".to_owned(), ",3,3"),
        (
            "tier",
            format!("windows: 1/year, report: true, {paid}"),
            "paid,4,0",
        ),
        ("slots", "concurrent: 9, report: year".to_owned(), ",4,0"),
        ("changed", "windows: 1/year, report: true".to_owned(), ",4,0"),
        ("capped", format!("{cost}}}"), ",200,9"),
        (
            "unheld",
            "windows: 2/year, shadow: true, report: true, hits: {statuses: 2xx, hold: false}".to_owned(),
            ",4,2",
        ),
        ("settled", format!("{cost}, statuses: 2xx}}"), ",200,9"),
    ];
    let rules = cases
        .each_ref()
        .map(|(name, keys, _)| (*name, format!("by: consumer, {keys}")));
    let cluster = start_cluster(&rules.each_ref().map(|(name, keys)| (*name, &**keys)), None).await;
    run_weir(&cluster.nodes[0], &["limits", "set", "changed", "99/day"])
        .await
        .unwrap();
    for (name, _, expected) in cases {
        for node in cluster.nodes.iter().cycle().take(4) {
            send_request(node, name, "acme", "x-cost: 50\r\n").await;
        }
        wait_until(name, DEADLINE, async || {
            let csv = run_weir(&cluster.nodes[1], &["usage", "--rule", name, "--period", "year"]).await?;
            let fields = |line: &str| [2, 6, 7].map(|at| line.split(',').nth(at).unwrap()).join(",");
            let rows: Vec<_> = csv.lines().skip(1).map(fields).collect();
            (rows == [expected]).then_some(()).ok_or(csv)
        })
        .await;
    }
}

#[tokio::test]
async fn an_export_tells_long_names_apart_and_an_exempt_client_cannot_be_banned() {
    let rules = [
        ("plan", "by: 'query:user', windows: 1000/year, report: true"),
        ("address", "by: ip, windows: 5/year, exempt: 127.0.0.0/8"),
    ];
    let cluster = start_cluster(&rules, None).await;
    let node = &cluster.nodes[0];
    let start = "x".repeat(127);
    for end in ["", "ya", "yb"] {
        assert_eq!(
            send_request(node, &format!("plan?user={start}{end}"), "acme", "").await,
            200
        );
    }
    let export = run_weir(node, &["usage", "--rule", "plan", "--format", "csv"])
        .await
        .unwrap();
    let clients = export.lines().skip(1).filter_map(|line| line.split(',').nth(1));
    let mut clients: Vec<_> = clients.collect();
    clients.sort_unstable();
    clients.dedup();
    assert!(clients.len() == 3 && clients[0] == start, "{export}");
    let key = clients[1].split_once(" (key:").unwrap().1.trim_end_matches(')');
    run_weir(node, &["limits", "ban", "plan", "--key", key, "--for", "1h"])
        .await
        .unwrap();
    let mut statuses = Vec::new();
    for end in ["ya", "yb"] {
        statuses.push(send_request(node, &format!("plan?user={start}{end}"), "acme", "").await);
    }
    statuses.sort_unstable();
    assert_eq!(statuses, [200, 429]);

    let ban = run_weir(node, &["limits", "ban", "address", "127.0.0.1", "--for", "1h"]).await;
    assert!(ban.unwrap_err().contains("exempts `127.0.0.1`"));
}
