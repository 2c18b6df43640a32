//! One run: rounds of faults, each followed by a check of the guarantees.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use jiff::Timestamp;
use tempfile::TempDir;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::history::{Admission, WindowKey};
use super::injection::FaultInjector;
use super::limit_kinds::{self, RoundClients};
use super::load::LoadGenerator;
use super::oracle::{FaultSpan, MachineStall, check_window};
use super::plan::{FaultKind, Round, node_letter};
use super::recovery::{RecoveryMillisByRule, await_equal_hit_totals, await_recovery};
use super::report::Report;
use super::rules::TestRule;
use crate::admin::{fetch_json, fetch_metric};
use crate::cluster::builder::DISK_PATH_PLACEHOLDER;
use crate::host::clock::{now_unix_ms, wait_until_ms};
use crate::{Cluster, binary};

pub use super::plan::NODE_COUNT;

/// The upper bound of an injected clock offset, in milliseconds.
const SKEW_MAX_MS: u64 = 10_000;
/// The size of each host's disk, large enough for the access log of one round.
const DISK_BYTES: usize = 4 << 20;
const ACCESS_LOG: &str = "access";
/// The interval for polling the first node's audit of completed windows: several times per window.
const AUDIT_INTERVAL: Duration = Duration::from_millis(900);
/// The time from the end of a window until the nodes audit it, in milliseconds: `sync.max_clock_skew` plus a margin.
const AUDIT_DELAY_MS: u64 = 11_000;
/// The time for which stalls are retained, in milliseconds: longer than a round plus a window.
const STALL_RETENTION_MS: u64 = 120_000;
/// The number of rounds before the baseline for memory and open files is taken, so that everything has been used once.
const WARMUP_ROUNDS: usize = 12;
/// The allowed growth of the first node over the baseline: memory in kilobytes, and open files.
const MEMORY_KB_AND_FD_GROWTH_MAX: [u64; 2] = [16_384, 32];

/// A cluster under load into which rounds of faults are injected.
#[derive(Debug)]
pub struct FaultRun {
    cluster: Cluster,
    load: LoadGenerator,
    injector: FaultInjector,
    fault_spans: Vec<FaultSpan>,
    stalls: Vec<MachineStall>,
    /// The excess ratio of [`TestRule::Gossip`] that the first node reported, by window start.
    reported_over_admission_ratios: Arc<Mutex<BTreeMap<u64, f64>>>,
    audit_task: JoinHandle<()>,
    /// The start and the excess ratio of each window that the first node must report as over the limit.
    expected_over_admission_ratios: Vec<(u64, f64)>,
    report: Report,
    /// The temporary directory that holds the clock files.
    _clock_dir: TempDir,
}

impl FaultRun {
    /// Starts the nodes. The gossip proxy's random choices are derived from `seed`.
    ///
    /// # Panics
    /// The nodes do not form a cluster.
    pub async fn start(seed: u64) -> Self {
        Self::start_with_config_edit(seed, |yaml| yaml).await
    }

    /// Like [`FaultRun::start`], but applies `change` to the YAML configuration first.
    ///
    /// # Panics
    /// The nodes do not form a cluster.
    pub async fn start_with_config_edit(seed: u64, change: impl Fn(String) -> String) -> Self {
        let folder = tempfile::tempdir().expect("the temporary directory is writable");
        let injector = FaultInjector::new(NODE_COUNT, folder.path());
        let mut builder = Cluster::with_limit(1)
            .without_rate_limit()
            .node_count(NODE_COUNT)
            .worker_threads(1)
            .drain_delay("500ms")
            .on_hosts(NODE_COUNT)
            .disk_bytes(DISK_BYTES)
            .with_gossip_proxy(seed)
            .config_yaml(&change(config_yaml()));
        let key = String::from_utf8(binary::run_weir(&["keygen"]).stdout).expect("a key is text");
        for (node, clock) in injector.clocks().iter().enumerate() {
            let mut environment = clock.faketime_env_vars();
            environment.push(("WEIR_GOSSIP_KEY".to_owned(), key.trim_end().to_owned()));
            builder = builder.environment(node, environment);
        }
        let cluster = builder.start().await;
        cluster.proxy().start_recording();
        let reported = Arc::new(Mutex::new(BTreeMap::new()));
        let audit_task = tokio::spawn(poll_audit(
            cluster.nodes[0].admin_address(),
            Arc::clone(&reported),
        ));
        let mut run = Self {
            load: LoadGenerator::start(&cluster.nodes, &cluster.upstream),
            cluster,
            injector,
            fault_spans: Vec::new(),
            stalls: Vec::new(),
            reported_over_admission_ratios: reported,
            audit_task,
            expected_over_admission_ratios: Vec::new(),
            report: Report::default(),
            _clock_dir: folder,
        };
        if let Err(why) = await_recovery(&run.cluster).await {
            run.add_violation(&format!("not well before any fault: {why}"), &Round::default());
        }
        run
    }

    /// Injects the faults of `round`, waits until the cluster has recovered, and checks the admitted requests.
    pub async fn run_round(&mut self, round: &Round) {
        self.report.round_count += 1;
        self.load.begin_round(self.report.round_count);
        let clients = RoundClients::start(&self.cluster, self.report.round_count, round).await;
        let began = now_unix_ms();
        let begins = round.faults.iter().map(|one| (one.start_ms, true, one.fault));
        let ends = round.faults.iter().map(|one| (one.end_ms, false, one.fault));
        let mut events: Vec<_> = begins.chain(ends).collect();
        events.sort_by_key(|(time, ..)| *time);
        for (time, begins, fault) in events {
            wait_until_ms(began + time).await;
            if begins {
                self.injector.begin(fault, &mut self.cluster, &self.load).await;
            } else {
                self.injector.end(fault, &mut self.cluster, &self.load).await;
            }
        }
        if round.faults.is_empty() {
            wait_until_ms(began + 2 * TestRule::Gossip.window_ms()).await;
        }
        let recovery = match await_recovery(&self.cluster).await {
            Ok(recovery) => recovery,
            Err(why) => {
                self.add_violation(&format!("needs help: {why}"), round);
                RecoveryMillisByRule::new()
            }
        };
        self.record_fault_spans(round, began);
        let kinds = round.faults.iter().map(|one| one.fault.kind);
        self.report.record_recovery(kinds, &recovery);
        for violation in clients.finish_and_list_violations(&self.cluster, round).await {
            self.add_violation(&violation, round);
        }
        self.check_round(round, began).await;
    }

    /// Records the time span of each fault of `round`. All spans last until the cluster has recovered, because the nodes must
    /// first reconnect.
    fn record_fault_spans(&mut self, round: &Round, began: u64) {
        let recovered = now_unix_ms();
        for one in &round.faults {
            let fault = one.fault;
            self.fault_spans.push(FaultSpan {
                kind: fault.kind,
                node_index: fault.node_index,
                magnitude: fault.magnitude,
                start_ms: began + one.start_ms,
                end_ms: recovered,
            });
        }
    }

    /// Checks the nodes' counts and the clients' history after the round that started at `began`.
    async fn check_round(&mut self, round: &Round, began: u64) {
        if !self.load.drain().await {
            self.add_violation("requests are never answered", round);
        }
        let client = self.load.client_identity(TestRule::HourlyQuota);
        let admitted = self.load.history().admitted_count(TestRule::HourlyQuota, &client);
        let admitted = u64::try_from(admitted).expect("few requests");
        match await_equal_hit_totals(&self.cluster, &client).await {
            Err(why) => self.add_violation(&format!("the nodes disagree: {why}"), round),
            Ok(total) => {
                // A killed node loses the counts that it had not sent yet.
                let is_lossy = round.faults.iter().any(|one| one.fault.kind == FaultKind::Kill);
                // Nodes report the counts of the current hour, and their clocks may have been ahead.
                let hour = |instant| TestRule::HourlyQuota.window_start(instant);
                let is_one_window = hour(began) == hour(now_unix_ms() + SKEW_MAX_MS);
                if total < admitted && is_one_window && !is_lossy {
                    self.add_violation(
                        &format!("the nodes know {total} of {admitted} hits of {client}"),
                        round,
                    );
                }
            }
        }
        // The current window is checked after the next round.
        self.stalls
            .retain(|stall| stall.end_ms + STALL_RETENTION_MS > now_unix_ms());
        self.stalls.extend(self.load.take_stalls());
        let (closed, contradictions) = {
            let mut history = self.load.history();
            (
                history.take_completed_windows(now_unix_ms()),
                std::mem::take(&mut history.impossible_outcomes),
            )
        };
        for message in contradictions {
            self.add_violation(&message, round);
        }
        for (key, admissions) in closed {
            self.check_window(&key, &admissions, round);
        }
        for node in 0..NODE_COUNT {
            self.cluster.network().host(node).disk().truncate(ACCESS_LOG);
        }
        let process = self.cluster.nodes[0].process();
        let usage = [process.resident_kilobytes(), process.open_file_count()];
        self.report.memory_kb_and_open_files.push(usage);
    }

    fn check_window(&mut self, key: &WindowKey, admissions: &[Admission], round: &Round) {
        let result = check_window(key, admissions, &self.fault_spans, &self.stalls);
        self.report.record_window(key.rule, &result);
        let limit = key.rule.limit();
        let WindowKey {
            rule,
            client,
            start_ms: window,
        } = key;
        if !result.is_within_guarantee() {
            let (admitted, promised) = (result.admitted_hits, result.allowed_hits);
            let (name, by_node) = (rule.name(), format_admissions_per_node(admissions));
            let message = format!(
                "over: {name} admitted {admitted} to {client} in the window at {window} ({by_node}); promised were {promised}, the limit is {limit}"
            );
            self.add_violation(&message, round);
        }
        // A node that was killed, or repeated a window after a clock step, reports fewer hits than it admitted.
        let underreports = [FaultKind::Kill, FaultKind::LargeClockSkew]
            .iter()
            .any(|kind| result.fault_kinds.contains(kind));
        if *rule == TestRule::Gossip && result.admitted_hits > limit && !underreports {
            let excess = f64::from(u32::try_from(result.admitted_hits - limit).expect("few requests"));
            let limit = f64::from(u32::try_from(limit).expect("a small limit"));
            self.expected_over_admission_ratios
                .push((*window, excess / limit));
        }
    }

    /// Ends the run and returns its report.
    pub async fn finish(mut self) -> Report {
        self.check_over_admission_audit().await;
        self.audit_task.abort();
        self.check_resource_leaks();
        for node in 0..NODE_COUNT {
            let log = self.cluster.nodes[node].read_log();
            if let Some(line) = log.lines().find(|line| line.contains("panicked at")) {
                self.add_violation(line, &Round::default());
            }
        }
        self.injector.confirm_network_faults(&self.cluster);
        self.report.confirmed_fault_counts = self.injector.confirmed_fault_counts().clone();
        if !self.report.violations.is_empty() {
            self.report.log_directory = Some(self.cluster.keep_logs());
        }
        self.report
    }

    /// Checks that the first node has reported the excess of each window that exceeded the limit.
    async fn check_over_admission_audit(&mut self) {
        let Some(last) = self
            .expected_over_admission_ratios
            .iter()
            .map(|(window, _)| *window)
            .max()
        else {
            return;
        };
        wait_until_ms(last + TestRule::Gossip.window_ms() + AUDIT_DELAY_MS + 1_000).await;
        for (window, excess) in std::mem::take(&mut self.expected_over_admission_ratios) {
            let reported = self
                .reported_over_admission_ratios
                .lock()
                .map(|reported| reported.get(&window).copied());
            let reported = reported.expect("no holder of this lock panics");
            // The node may report more, because some counted hits may not have reached the upstream.
            if reported.is_none_or(|reported| reported + 0.001 < excess) {
                let message = format!(
                    "weir_window_excess_ratio was {reported:?} for the window at {window}, not {excess}"
                );
                self.add_violation(&message, &Round::default());
            }
        }
    }

    /// Checks that memory and open files have not grown by more than `MEMORY_KB_AND_FD_GROWTH_MAX`.
    fn check_resource_leaks(&mut self) {
        let usage = &self.report.memory_kb_and_open_files;
        let (Some(&settled), Some(&last)) = (usage.get(WARMUP_ROUNDS), usage.last()) else {
            return;
        };
        if (0..2).any(|which| last[which] > settled[which] + MEMORY_KB_AND_FD_GROWTH_MAX[which]) {
            let message = format!("memory in kB and open files grew from {settled:?} to {last:?}");
            self.add_violation(&message, &Round::default());
        }
    }

    /// Records a violation and prints it immediately, so that a long run can be aborted.
    fn add_violation(&mut self, message: &str, round: &Round) {
        let message = format!("round {}: {message}\n    moves: {round}", self.report.round_count);
        // The test harness would capture `eprintln` until the test ends.
        let _ = writeln!(std::io::stderr(), "{message}");
        self.report.violations.push(message);
    }
}

/// Describes how many requests each node admitted, and the range of their arrival times at the upstream.
fn format_admissions_per_node(admissions: &[Admission]) -> String {
    let mut nodes: BTreeMap<usize, Vec<u64>> = BTreeMap::new();
    for one in admissions {
        nodes
            .entry(one.node_index)
            .or_default()
            .push(one.upstream_arrival_ms);
    }
    let spans = nodes.iter().map(|(node, arrivals)| {
        let (count, node) = (arrivals.len(), node_letter(*node));
        let span = arrivals.first().zip(arrivals.last());
        span.map_or_else(String::new, |(first, last)| {
            format!("{node} {count} in {first}..{last}")
        })
    });
    spans.collect::<Vec<_>>().join(", ")
}

/// Polls a node's over-admission ratios forever, and stores them in `reported` by window start. The ratio comes from a metric.
/// That metric has no window label, so the window is looked up in `/v1/audit`.
async fn poll_audit(admin: SocketAddr, reported: Arc<Mutex<BTreeMap<u64, f64>>>) {
    loop {
        sleep(AUDIT_INTERVAL).await;
        let ratio = fetch_metric(admin, "weir_window_excess_ratio", "rule=\"gossip\"").await;
        let audit = fetch_json(admin, "/v1/audit").await;
        let (Ok(ratio), Ok(audit)) = (ratio, audit) else {
            continue;
        };
        let windows = audit["windows"].as_array().into_iter().flatten();
        let window = windows
            .filter(|window| window["rule"] == "gossip")
            .find_map(|window| {
                let start = window["window_start"].as_str()?.parse::<Timestamp>().ok()?;
                let is_same = (window["excess_ratio"].as_f64()? - ratio).abs() < 0.001;
                is_same.then(|| u64::try_from(start.as_millisecond()).ok())?
            });
        if let Some(window) = window {
            let mut reported = reported.lock().expect("no holder of this lock panics");
            let most = reported.entry(window).or_default();
            *most = ratio.max(*most);
        }
    }
}

fn config_yaml() -> String {
    let windows = TestRule::ALL.into_iter().map(TestRule::route_and_rule_yaml);
    let (routes, rules): (String, String) = windows.chain(limit_kinds::routes_and_rules_yaml()).unzip();
    format!(
        "bounded: {{skew: 500ms, retire_on_restart: true}}\n\
         limits: {{snapshot: {{path: {DISK_PATH_PLACEHOLDER}/counts, interval: 1s}}}}\n\
         access_log: {{format: json, path: {DISK_PATH_PLACEHOLDER}/{ACCESS_LOG}}}\n\
         routes:\n{routes}rules:\n{rules}"
    )
}
