//! No usage export exceeds the upstream's count, and any shortfall lies within its gaps. Only a fault or a request in progress
//! may make an export incomplete.
//!
//! Each seed mixes plan edits, runtime changes, reloads, restarts, bounded mode, a full table and period ends under continuous
//! traffic on three nodes. Odd seeds add a partition, crashes and stops of all nodes. `WEIR_SEED` selects the first seed, and
//! `WEIR_SCHEDULES` the number of seeds.
//!
//! A header, the path or the query selects each plan, and requests are spelled so that their readings select several. The same goes
//! for the rules of a `one_of` group, whose `hits` differ. Some clients disconnect before the response.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cluster_tests::clients::raw_connection::RawConnection;
use cluster_tests::cluster::await_peers;
use cluster_tests::host::clock;
use cluster_tests::upstream::{REQUEST_ID_HEADER, RESPONSE_DELAY_HEADER, RequestArrivalTimes};
use cluster_tests::{Cluster, DEADLINE, Node, Window, binary, wait_until};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{Rng as _, SeedableRng as _};
use serde_json::Value;

const WINDOW_LENGTH: Duration = Duration::from_secs(6);
/// The time after the end of a window during which its report may be marked incomplete, in milliseconds.
const REPORT_INCOMPLETE_GRACE_MS: u64 = 2_000;
const CLIENTS: [&str; 5] = ["ann", "bob", "cy", "dee", "eve"];
const PLANS: [&str; 3] = ["free", "pro", "top"];
/// The settings of every reported rule. All of them therefore apply to the same requests.
const REPORTED: &str = "by: 'header:x-client', report: true, exempt: 'header:x-plan=visitor'";
const MAX_KEYS: usize = 1_024;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    EditPlans,
    Reload,
    OverrideRuleLimits,
    OverrideClientLimits,
    Restart,
    EndPeriod,
    UseBoundedMode,
    FillTable,
    Partition,
    Crash,
    StopAll,
    CrashAll,
}

/// A request, with its times in Unix milliseconds. A node counts it between `sent_at_ms` and `upstream_arrival_ms`.
struct Request {
    client: &'static str,
    node: String,
    sent_at_ms: u64,
    /// The time at which the request reached the upstream, if it did.
    upstream_arrival_ms: Option<u64>,
    ended_at_ms: Option<u64>,
    /// False while the request is in flight, and if its node crashed, possibly between admitting and forwarding it.
    is_answered: bool,
    /// Whether the client disconnects long before the upstream would respond.
    is_abandoned: bool,
}

impl Request {
    fn is_within(&self, gap: &Value) -> bool {
        (gap["node"].is_null() || gap["node"] == self.node)
            && self.sent_at_ms <= unix_ms(&gap["to"])
            && self.ended_at_ms.is_none_or(|at| at >= unix_ms(&gap["from"]))
    }
}

fn unix_ms(time: &Value) -> u64 {
    let time: jiff::Timestamp = time.as_str().unwrap_or_default().parse().expect("a time");
    time.as_millisecond().unsigned_abs()
}

type Requests = Arc<Mutex<Vec<Request>>>;

/// Sends requests to one node for as long as it is polled.
async fn send_requests_forever(
    node: String,
    address: SocketAddr,
    arrivals: RequestArrivalTimes,
    requests: Requests,
    mut random: StdRng,
) {
    static NEXT_REQUEST_ID: AtomicU64 = AtomicU64::new(0);
    loop {
        tokio::time::sleep(Duration::from_millis(random.random_range(10..120))).await;
        let (at, number) = (
            random.random_range(0..CLIENTS.len()),
            NEXT_REQUEST_ID.fetch_add(1, Relaxed),
        );
        let plan = PLANS[(at + usize::from(random.random_bool(0.2))) % PLANS.len()];
        let Ok(mut connection) = RawConnection::open(address).await else {
            continue;
        };
        let is_abandoned = random.random_bool(0.05);
        let index = {
            let mut requests = requests.lock().expect("no holder panics");
            let (client, sent) = (CLIENTS[at], clock::now_unix_ms());
            requests.push(Request {
                client,
                sent_at_ms: sent,
                upstream_arrival_ms: None,
                node: node.clone(),
                ended_at_ms: None,
                is_answered: false,
                is_abandoned,
            });
            requests.len() - 1
        };
        let delay = match is_abandoned {
            true => 3_600_000,
            false if random.random_bool(0.01) => 3_000,
            false => 0,
        };
        let headers = format!(
            "{REQUEST_ID_HEADER}: {number}\r\nx-plan: {plan}\r\n{RESPONSE_DELAY_HEADER}: {delay}\r\n"
        );
        let target = random_target(&mut random, plan);
        let mut arrival_ms = None;
        let arrival = async {
            while arrival_ms.is_none() {
                tokio::time::sleep(Duration::from_millis(5)).await;
                arrival_ms = arrivals.take_arrival_ms(number);
            }
        };
        let is_answered = tokio::select! {
            status = connection.get(&target, CLIENTS[at], &headers) => status.is_ok(),
            () = arrival, if is_abandoned => {
                // The node closes the connection after it has settled the request.
                connection.abandon().await;
                false
            }
        };
        let request = &mut requests.lock().expect("no holder panics")[index];
        request.upstream_arrival_ms = arrival_ms.or(arrivals.take_arrival_ms(number));
        request.ended_at_ms = Some(clock::now_unix_ms());
        request.is_answered = is_answered;
    }
}

/// Returns a path and a query that some upstream reads as naming `plan`.
fn random_target(random: &mut StdRng, plan: &str) -> String {
    let other = PLANS[random.random_range(0..PLANS.len())];
    let path = ["v1/PLAN", "v1/PLAN/", "V1/PLAN", "v1/PLAN;a", "v1%2FPLAN"][random.random_range(0..5)];
    let query = ["plan=PLAN", "plan=PLAN&plan=OTHER", "plan=OTHER&plan=PLAN"][random.random_range(0..3)];
    format!("{path}?{query}")
        .replace("PLAN", plan)
        .replace("OTHER", other)
}

/// Returns a setting that selects the requests of `plan`.
fn random_selector(random: &mut StdRng, plan: &str) -> String {
    match random.random_range(0..4) {
        0 => format!("for: 'header:x-plan={plan}'"),
        1 => format!("for: 'path:/v1/{plan}'"),
        2 => format!("matches: [{{path_regex: '/v[0-9]/{plan}'}}]"),
        _ => format!("matches: [{{query: {{plan: {plan}}}}}]"),
    }
}

/// Returns a configuration whose rule `plan` has random limits and tiers.
fn random_plans_config(random: &mut StdRng, has_snapshots: bool) -> String {
    let mut tiers = Vec::new();
    for plan in &PLANS[1..] {
        let limit = random.random_range(5..60);
        let limits = match random.random_range(0..6) {
            0 => continue,
            1 => format!("rate: {limit}/second"),
            2 => format!("windows: {limit}/6s, counters: shared"),
            3 => format!("windows: {limit}/second"),
            _ => format!("windows: {limit}/6s"),
        };
        let suffix = ["", "-2"][random.random_range(0..2)];
        let selector = random_selector(random, plan);
        tiers.push(format!("{{name: {plan}{suffix}, {selector}, {limits}}}"));
    }
    let [pro, top] = ["pro", "top"].map(|plan| random_selector(random, plan));
    // Each of these costs 1 for a response of the upstream, and nothing without one.
    let [first, second] = [(); 2].map(|()| {
        let hits = [
            "statuses: 2xx",
            "statuses: 200, by_method: {POST: 5}",
            "statuses: 2xx, response_header: x-cost",
        ];
        format!("{{{}}}", hits[random.random_range(0..hits.len())])
    });
    format!(
        "
routing: {{tolerant_upstreams: true}}
rules:
  - {{name: plan, {REPORTED}, mode: gossip, windows: {}/6s, shadow: {}{}}}
  - {{name: held, {REPORTED}, mode: gossip, windows: 9000/6s, hits: {{statuses: 2xx}}, overrides: [
      {{name: pro, {pro}, windows: 8000/6s, counters: shared}},
      {{name: top, {top}, windows: 8000/6s}}]}}
  - {{name: first, one_of: group, {REPORTED}, mode: gossip, windows: 9000/6s, {pro}, hits: {first}}}
  - {{name: second, one_of: group, {REPORTED}, mode: gossip, windows: 9000/6s, hits: {second}}}
  - {{name: switched, {REPORTED}, windows: 9000/6s}}
  - {{name: monthly, {REPORTED}, mode: gossip, windows: 900000/month, overrides: [
      {{name: pro, {pro}, windows: 900000/month-from-10}},
      {{name: top, {top}, rate: 9000/second}}]}}
  - {{name: visitors, by: 'header:x-client', for: 'header:x-plan=visitor', mode: gossip, windows: 9/year}}
bounded: {{skew: 500ms, retire_on_restart: true}}
limits: {{max_keys: {MAX_KEYS}{}}}
",
        random.random_range(5..60),
        random.random_bool(0.25),
        if tiers.is_empty() {
            String::new()
        } else {
            format!(", overrides: [{}]", tiers.join(", "))
        },
        if has_snapshots {
            ", snapshot: {interval: 2s}"
        } else {
            ""
        },
    )
}

struct Run {
    cluster: Cluster,
    random: StdRng,
    has_snapshots: bool,
    requests: Requests,
    /// Reports may be marked incomplete for windows that began at or before this time, in Unix milliseconds.
    reports_incomplete_until_ms: u64,
    step_log: Vec<String>,
    /// The numbers of complete exports, of complete exports of a finished window, and of incomplete exports.
    export_counts_by_outcome: [u32; 3],
}

impl Run {
    async fn apply(&mut self, step: Step) {
        let (at, limit) = (self.random.random_range(0..3), self.random.random_range(3..80));
        let client = CLIENTS[self.random.random_range(0..CLIENTS.len())];
        self.step_log
            .push(format!("{} {step:?} on {at}", clock::now_unix_ms()));
        match step {
            Step::EditPlans => {
                let plans = random_plans_config(&mut self.random, self.has_snapshots);
                self.cluster.write_config(&plans);
                self.step_log.push(plans);
                // The other nodes follow with their next reload or restart.
                self.cluster.nodes[at].reload();
            }
            Step::Reload => self.cluster.nodes.iter().for_each(Node::reload),
            Step::OverrideRuleLimits => {
                let commands = [
                    format!("set plan {limit}/6s"),
                    format!("set plan {limit}/second --for 3s"),
                    format!("set plan {limit}/minute"),
                    "unset plan".to_owned(),
                ];
                self.run_random_limit_command(at, &commands).await;
            }
            Step::OverrideClientLimits => {
                let commands = [
                    format!("set plan {limit}/6s --client {client}"),
                    format!("unset plan --client {client}"),
                    format!("ban plan {client} --for 2s"),
                    format!("reset plan {client}"),
                ];
                self.run_random_limit_command(at, &commands).await;
            }
            Step::EndPeriod => {
                clock::wait_until_ms(
                    Window::current(WINDOW_LENGTH).next().start_ms + REPORT_INCOMPLETE_GRACE_MS,
                )
                .await;
            }
            Step::UseBoundedMode => self.use_bounded_mode(at).await,
            Step::FillTable => self.fill_table(at).await,
            Step::Partition => self.partition(at).await,
            Step::Restart => self.restart(&[at], false).await,
            Step::Crash => self.restart(&[at], true).await,
            Step::StopAll => self.restart(&[0, 1, 2], false).await,
            Step::CrashAll => self.restart(&[0, 1, 2], true).await,
        }
        let is_fault = matches!(
            step,
            Step::Partition | Step::Crash | Step::StopAll | Step::CrashAll
        );
        if is_fault {
            self.reports_incomplete_until_ms = u64::MAX;
        }
        self.check_all_exports().await;
        if is_fault {
            self.reports_incomplete_until_ms = clock::now_unix_ms();
        }
    }

    /// Spends part of a window in bounded mode, in which the node `at` hands off its allowance and restarts.
    async fn use_bounded_mode(&mut self, at: usize) {
        for mode in ["bounded", "gossip"] {
            let output =
                binary::run_weir_with_admin(self.cluster.nodes[at].admin_address(), &["mode", mode]).await;
            assert!(output.status.success(), "{output:?}");
            if mode == "bounded" {
                self.cluster
                    .await_window_shares(WINDOW_LENGTH, 4)
                    .await
                    .await_start()
                    .await;
            }
            self.check_all_exports().await;
            self.restart(&[at], false).await;
        }
    }

    async fn fill_table(&self, at: usize) {
        let node = &self.cluster.nodes[at];
        let mut connection = RawConnection::open(node.proxy_address())
            .await
            .expect("the node listens");
        for visitor in 0..MAX_KEYS * 5 / 4 {
            connection
                .get("", &visitor.to_string(), "x-plan: visitor\r\n")
                .await
                .expect("it answers");
        }
        node.await_log("table-full").await;
    }

    /// Isolates the node `at` into the next window. It then crashes or returns.
    async fn partition(&mut self, at: usize) {
        let [isolated, one, other] = [0, 1, 2].map(|step| &self.cluster.nodes[(at + step) % 3]);
        self.cluster.proxy().partition(&[isolated.gossip_address()]);
        await_peers(one, &[other.id()]).await;
        clock::wait_until_ms(Window::current(WINDOW_LENGTH).next().start_ms + REPORT_INCOMPLETE_GRACE_MS)
            .await;
        self.reports_incomplete_until_ms = u64::MAX;
        self.check_all_exports().await;
        if self.random.random_bool(0.5) {
            self.cluster.nodes[at].kill();
            self.cluster.nodes[at].start();
        }
        self.cluster.proxy().partition(&[]);
        self.cluster.await_formed().await;
    }

    async fn check_all_exports(&mut self) {
        for at in 0..3 {
            for rule in ["plan", "held", "switched"] {
                self.check_usage_export(at, rule, "current").await;
                self.check_usage_export(at, rule, "previous").await;
            }
            self.check_group_exports(at).await;
            // The bills of all billing days together have each request once. None of them starts within a day.
            let began = clock::now_unix_ms();
            let page = self.cluster.nodes[at]
                .fetch_admin_json("/v1/usage?rule=monthly")
                .await
                .expect("an export");
            let today = Window::current(Duration::from_secs(86_400)).start_ms;
            self.assert_usage("monthly", &page, today..began, 0..u64::MAX);
        }
    }

    /// Compares the sum of the exports of the group's rules with the upstream's count.
    async fn check_group_exports(&self, at: usize) {
        let (mut page, window, began) = self.fetch_export(at, "first", "current").await;
        let (other, other_window, _) = self.fetch_export(at, "second", "current").await;
        if other_window.start_ms == window.start_ms {
            for list in ["usage", "gaps"] {
                let both = [&page, &other].into_iter().filter_map(|it| it[list].as_array());
                page[list] = both.flatten().cloned().collect();
            }
            page["complete"] = (page["complete"] == true && other["complete"] == true).into();
            let end = window.next().start_ms;
            self.assert_usage(
                "group",
                &page,
                window.start_ms..end.min(began),
                window.start_ms..end,
            );
        }
    }

    /// Runs one of `commands`. The current plans can make it invalid.
    async fn run_random_limit_command(&mut self, at: usize, commands: &[String]) {
        let command = commands.choose(&mut self.random).expect("there are commands");
        let args: Vec<_> = ["limits"].into_iter().chain(command.split(' ')).collect();
        let output = binary::run_weir_with_admin(self.cluster.nodes[at].admin_address(), &args).await;
        self.step_log.push(format!("{command}: {}", output.status));
    }

    async fn restart(&mut self, nodes: &[usize], is_crash: bool) {
        for &at in nodes {
            match is_crash {
                true => self.cluster.nodes[at].kill(),
                false => self.cluster.nodes[at].terminate(),
            }
        }
        for &at in nodes.iter().filter(|_| !is_crash) {
            assert!(self.cluster.nodes[at].await_exit().await.success());
        }
        nodes.iter().for_each(|&at| self.cluster.nodes[at].start());
        self.cluster.await_formed().await;
    }

    /// Returns an export of the node `at`, its window, and the time at which it was requested.
    async fn fetch_export(&self, at: usize, rule: &str, which: &str) -> (Value, Window, u64) {
        let node = &self.cluster.nodes[at];
        wait_until("an export has the peers' counts", DEADLINE, async || {
            let (began, mut window) = (clock::now_unix_ms(), Window::current(WINDOW_LENGTH));
            let page = node
                .fetch_admin_json(&format!("/v1/usage?rule={rule}&period=6s&window={which}"))
                .await?;
            // Retry if the window ended during the export, or if a peer answered too late on a busy machine.
            if window.remaining_ms() == 0 || page["warnings"].to_string().contains("have not arrived") {
                return Err(page.to_string());
            }
            window.start_ms -= if which == "previous" { window.length_ms } else { 0 };
            Ok((page, window, began))
        })
        .await
    }

    /// Compares an export of the node `at` with the upstream's count.
    async fn check_usage_export(&mut self, at: usize, rule: &str, which: &str) {
        let (page, window, began) = self.fetch_export(at, rule, which).await;
        let end = window.next().start_ms;
        self.assert_usage(rule, &page, window.start_ms..end.min(began), window.start_ms..end);
        if page["complete"] == true {
            self.export_counts_by_outcome[0] += 1;
            self.export_counts_by_outcome[1] += u32::from(which == "previous");
            return;
        }
        let is_settling = which == "previous" && began < end + REPORT_INCOMPLETE_GRACE_MS;
        let requests = self.requests.lock().expect("no holder panics");
        let is_open_hold = |gap: &Value| {
            let mut open = requests
                .iter()
                .filter(|it| it.ended_at_ms.is_none_or(|at| at >= began));
            rule == "held" && open.any(|it| gap["node"] == it.node && it.sent_at_ms < end)
        };
        let mut gaps = page["gaps"].as_array().expect("a list").iter();
        let is_explained = gaps.all(|gap| gap["cause"] == "pending" && (is_settling || is_open_hold(gap)));
        assert!(
            is_explained || window.start_ms <= self.reports_incomplete_until_ms,
            "marked without a fault on {at} at {began}: {page}\n{}",
            self.step_log.join("\n")
        );
        self.export_counts_by_outcome[2] += u32::from(!is_explained);
    }

    /// Asserts that `page` has all requests that were served within the `required` time and outside its gaps, and only requests
    /// that touch the `allowed` time.
    fn assert_usage(&self, rule: &str, page: &Value, required: Range<u64>, allowed: Range<u64>) {
        let gaps = page["gaps"].as_array().expect("a list");
        assert_eq!(page["complete"], gaps.is_empty());
        let mut exported = BTreeMap::<&str, u64>::new();
        for row in page["usage"].as_array().into_iter().flatten() {
            *exported
                .entry(row["client"].as_str().unwrap_or_default())
                .or_default() += row["used"].as_u64().unwrap_or_default();
        }
        let requests = self.requests.lock().expect("no holder panics");
        let bills_only_successes = ["held", "group"].contains(&rule);
        for client in CLIENTS {
            let mut least = 0;
            let mut most = 0;
            for it in requests
                .iter()
                .filter(|it| it.client == client && it.sent_at_ms < allowed.end)
                .filter(|it| !(it.is_abandoned && bills_only_successes))
            {
                let is_required = it.sent_at_ms >= required.start
                    && it.upstream_arrival_ms.is_some_and(|at| at < required.end);
                least += u64::from(is_required && !gaps.iter().any(|gap| it.is_within(gap)));
                let unanswered_until = (!it.is_answered).then(|| it.ended_at_ms.unwrap_or(u64::MAX));
                most += u64::from(
                    it.upstream_arrival_ms
                        .or(unanswered_until)
                        .is_some_and(|at| at >= allowed.start),
                );
            }
            let used = exported.remove(client).unwrap_or(0);
            assert!(
                (least..=most).contains(&used),
                "{client} has {used} under {rule}, but got {least} to {most} in {required:?}: {page}\n{}",
                self.step_log.join("\n")
            );
        }
        assert!(exported.is_empty(), "unknown clients: {page}");
    }
}

async fn run_random_scenario(seed: u64) {
    let (mut random, has_snapshots) = (StdRng::seed_from_u64(seed), seed % 4 < 2);
    let (folder, key) = (
        tempfile::tempdir().expect("a directory"),
        binary::run_weir(&["keygen"]).stdout,
    );
    let mut builder = Cluster::with_limit(1)
        .without_rate_limit()
        .worker_threads(1)
        .with_gossip_proxy(seed)
        .config_yaml(&random_plans_config(&mut random, has_snapshots));
    for at in 0..3 {
        let key = (
            "WEIR_GOSSIP_KEY".to_owned(),
            String::from_utf8_lossy(&key).trim().to_owned(),
        );
        let snapshot = (
            "WEIR_SNAPSHOT".to_owned(),
            format!("{}/{at}", folder.path().display()),
        );
        builder = builder.environment(
            at,
            [key]
                .into_iter()
                .chain(has_snapshots.then_some(snapshot))
                .collect(),
        );
    }
    let (cluster, requests) = (builder.start().await, Requests::default());
    let mut senders = tokio::task::JoinSet::new();
    for node in &cluster.nodes {
        let random = StdRng::seed_from_u64(random.random());
        senders.spawn(send_requests_forever(
            node.id().to_owned(),
            node.proxy_address(),
            cluster.upstream.arrivals(),
            Arc::clone(&requests),
            random,
        ));
    }
    let mut steps = [
        Step::EditPlans,
        Step::Reload,
        Step::OverrideRuleLimits,
        Step::OverrideClientLimits,
        Step::Restart,
    ]
    .repeat(4);
    steps.extend([
        Step::EndPeriod,
        Step::EndPeriod,
        Step::UseBoundedMode,
        Step::FillTable,
    ]);
    if seed % 2 == 1 {
        steps.extend([
            Step::Partition,
            Step::Crash,
            [Step::StopAll, Step::CrashAll][random.random_range(0..2)],
        ]);
    }
    steps.shuffle(&mut random);
    let mut run = Run {
        cluster,
        random,
        has_snapshots,
        requests,
        // A node cannot distinguish its first start from a restart without snapshots.
        reports_incomplete_until_ms: clock::now_unix_ms(),
        step_log: vec![format!("WEIR_SEED={seed}")],
        export_counts_by_outcome: [0; 3],
    };
    for step in [Step::EndPeriod]
        .into_iter()
        .chain(steps)
        .chain([Step::EndPeriod; 2])
    {
        run.apply(step).await;
    }
    let [complete, finished, marked] = run.export_counts_by_outcome;
    let served = CLIENTS.map(|client| run.cluster.upstream.request_count(client));
    println!(
        "seed {seed}: {complete} complete exports, {finished} of finished windows, {marked} marked; served {served:?}"
    );
    assert!(finished > 0 && (marked > 0 || seed.is_multiple_of(2)) && served.iter().all(|count| *count > 0));
}

#[tokio::test]
async fn an_export_never_exceeds_the_upstreams_count_and_lacks_only_its_gaps() {
    let variable = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let count = if std::env::var_os("WEIR_ALL_SEEDS").is_some() {
        8
    } else {
        1
    };
    let (first, count) = (variable("WEIR_SEED", 1), variable("WEIR_SCHEDULES", count));
    // A run mostly waits for the clock, but its nodes stall if too many share the machine.
    for seeds in Vec::from_iter(first..first + count).chunks(2) {
        futures_util::future::join_all(seeds.iter().map(|seed| run_random_scenario(*seed))).await;
    }
}
