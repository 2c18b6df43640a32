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

use super::history::{Admission, Place};
use super::injection::Injuries;
use super::limit_kinds::{self, Clients};
use super::load::Load;
use super::oracle::{Spell, Stall, judge};
use super::plan::{Kind, Round, letter};
use super::recovery::{Recovery, agree, recover};
use super::report::Report;
use super::rules::Subject;
use crate::admin::{json, metric};
use crate::cluster::builder::DISK_PLACE;
use crate::host::clock::{at, now};
use crate::{Cluster, binary};

pub use super::plan::NODES;

/// The furthest that a clock is set, in milliseconds.
const STEP_MAX: u64 = 10_000;
/// A disk that the access log of a round does not fill.
const DISK_BYTES: usize = 4 << 20;
const ACCESS_LOG: &str = "access";
/// How often the first node is asked about windows that are over: some times in each.
const AUDIT_INTERVAL: Duration = Duration::from_millis(900);
/// How long after a window its nodes judge it: `sync.max_clock_skew`, and a moment.
const AUDITED: u64 = 11_000;
/// How long it is remembered that the machine let nobody work, in milliseconds: longer than a round and a window.
const STALLS_KEPT: u64 = 120_000;
/// Rounds from which on memory and open files are compared: it takes some until all has been in use once.
const SETTLED: usize = 12;
/// How much more memory, in kilobytes, and how many more files the first node may hold at the end than it did then.
const GROWTH_MAX: [u64; 2] = [16_384, 32];

/// A cluster in trouble.
#[derive(Debug)]
pub struct Run {
    cluster: Cluster,
    load: Load,
    injuries: Injuries,
    spells: Vec<Spell>,
    stalls: Vec<Stall>,
    /// By window: how far over the limit the first node says that clients of [`Subject::Gossip`] went.
    told: Arc<Mutex<BTreeMap<u64, f64>>>,
    listening: JoinHandle<()>,
    /// The windows of which it has to say so, and by how much.
    over: Vec<(u64, f64)>,
    report: Report,
    /// Holds the clocks.
    _folder: TempDir,
}

impl Run {
    /// Starts the nodes. The wire's choices follow from `seed`.
    ///
    /// # Panics
    /// They do not form a cluster.
    pub async fn start(seed: u64) -> Self {
        Self::start_with(seed, |yaml| yaml).await
    }

    /// Like [`Run::start`], with a configuration that was changed by `change`.
    ///
    /// # Panics
    /// They do not form a cluster.
    pub async fn start_with(seed: u64, change: impl Fn(String) -> String) -> Self {
        let folder = tempfile::tempdir().expect("the temporary directory is writable");
        let injuries = Injuries::new(NODES, folder.path());
        let mut builder = Cluster::with_limit(1)
            .unlimited()
            .nodes(NODES)
            .workers(1)
            .drain_delay("500ms")
            .on_hosts(NODES)
            .disks(DISK_BYTES)
            .wired(seed)
            .config(&change(configuration()));
        let key = String::from_utf8(binary::run(&["keygen"]).stdout).expect("a key is text");
        for (node, clock) in injuries.clocks().iter().enumerate() {
            let mut environment = clock.environment();
            environment.push(("WEIR_GOSSIP_KEY".to_owned(), key.trim_end().to_owned()));
            builder = builder.environment(node, environment);
        }
        let cluster = builder.start().await;
        cluster.wire().record();
        let told = Arc::new(Mutex::new(BTreeMap::new()));
        let listening = tokio::spawn(listen(cluster.nodes[0].admin(), Arc::clone(&told)));
        let mut run = Self {
            load: Load::start(&cluster.nodes, &cluster.upstream),
            cluster,
            injuries,
            spells: Vec::new(),
            stalls: Vec::new(),
            told,
            listening,
            over: Vec::new(),
            report: Report::default(),
            _folder: folder,
        };
        if let Err(why) = recover(&run.cluster).await {
            run.found(&format!("not well before any fault: {why}"), &Round::default());
        }
        run
    }

    /// Carries out the moves of `round`, waits until the cluster has recovered from them, and judges what was admitted.
    pub async fn carry_out(&mut self, round: &Round) {
        self.report.rounds += 1;
        self.load.begin(self.report.rounds);
        let clients = Clients::start(&self.cluster, self.report.rounds, round).await;
        let began = now();
        let begins = round.moves.iter().map(|one| (one.from, true, one.fault));
        let ends = round.moves.iter().map(|one| (one.until, false, one.fault));
        let mut events: Vec<_> = begins.chain(ends).collect();
        events.sort_by_key(|(time, ..)| *time);
        for (time, begins, fault) in events {
            at(began + time).await;
            if begins {
                self.injuries.begin(fault, &mut self.cluster, &self.load).await;
            } else {
                self.injuries.end(fault, &mut self.cluster, &self.load).await;
            }
        }
        if round.moves.is_empty() {
            at(began + 2 * Subject::Gossip.length()).await;
        }
        let recovery = match recover(&self.cluster).await {
            Ok(recovery) => recovery,
            Err(why) => {
                self.found(&format!("needs help: {why}"), round);
                Recovery::new()
            }
        };
        self.remember(round, began);
        let kinds = round.moves.iter().map(|one| one.fault.kind);
        self.report.recovered(kinds, &recovery);
        for violation in clients.finish(&self.cluster, round).await {
            self.found(&violation, round);
        }
        self.question(round, began).await;
    }

    /// What was wrong, and until when: all of it until the cluster had recovered, since the nodes have to find each other again
    /// first.
    fn remember(&mut self, round: &Round, began: u64) {
        let recovered = now();
        for one in &round.moves {
            let fault = one.fault;
            self.spells.push(Spell {
                kind: fault.kind,
                node: fault.node,
                amount: fault.amount,
                from: began + one.from,
                until: recovered,
            });
        }
    }

    /// Asks nodes and clients what became of the round that began at `began`.
    async fn question(&mut self, round: &Round, began: u64) {
        if !self.load.hold().await {
            self.found("requests are never answered", round);
        }
        let client = self.load.client(Subject::Quota);
        let admitted = self.load.ledger().admitted(Subject::Quota, &client);
        let admitted = u64::try_from(admitted).expect("few requests");
        match agree(&self.cluster, &client).await {
            Err(why) => self.found(&format!("the nodes disagree: {why}"), round),
            Ok(total) => {
                // What a node was about to tell when it was killed is lost.
                let is_lossy = round.moves.iter().any(|one| one.fault.kind == Kind::Kill);
                // Nodes name what is counted in the present hour, and their clocks may have been ahead.
                let hour = |instant| Subject::Quota.window(instant);
                let is_one_window = hour(began) == hour(now() + STEP_MAX);
                if total < admitted && is_one_window && !is_lossy {
                    self.found(
                        &format!("the nodes know {total} of {admitted} hits of {client}"),
                        round,
                    );
                }
            }
        }
        // The window that is in progress is judged after the next round.
        self.stalls.retain(|stall| stall.until + STALLS_KEPT > now());
        self.stalls.extend(self.load.take_stalls());
        let (closed, absurd) = {
            let mut ledger = self.load.ledger();
            (ledger.close(now()), std::mem::take(&mut ledger.absurd))
        };
        for what in absurd {
            self.found(&what, round);
        }
        for (place, admissions) in closed {
            self.judge(&place, &admissions, round);
        }
        for node in 0..NODES {
            self.cluster.network().host(node).disk().empty(ACCESS_LOG);
        }
        let process = self.cluster.nodes[0].process();
        let usage = [process.resident_kilobytes(), process.open_files()];
        self.report.usage.push(usage);
    }

    fn judge(&mut self, place: &Place, admissions: &[Admission], round: &Round) {
        let verdict = judge(place, admissions, &self.spells, &self.stalls);
        self.report.judged(place.subject, &verdict);
        let limit = place.subject.limit();
        let Place {
            subject,
            client,
            window,
        } = place;
        if !verdict.is_kept() {
            let (admitted, promised) = (verdict.admitted, verdict.promised);
            let (name, by_node) = (subject.name(), by_node(admissions));
            let what = format!(
                "over: {name} admitted {admitted} to {client} in the window at {window} ({by_node}); promised were {promised}, the limit is {limit}"
            );
            self.found(&what, round);
        }
        // Who was killed, or lived through a window twice, tells the others less than it admitted.
        let tells_less = [Kind::Kill, Kind::Step]
            .iter()
            .any(|kind| verdict.kinds.contains(kind));
        if *subject == Subject::Gossip && verdict.admitted > limit && !tells_less {
            let excess = f64::from(u32::try_from(verdict.admitted - limit).expect("few requests"));
            let limit = f64::from(u32::try_from(limit).expect("a small limit"));
            self.over.push((*window, excess / limit));
        }
    }

    /// Ends the run, and says what came out.
    pub async fn finish(mut self) -> Report {
        self.is_told().await;
        self.listening.abort();
        self.is_flat();
        for node in 0..NODES {
            let log = self.cluster.nodes[node].log();
            if let Some(line) = log.lines().find(|line| line.contains("panicked at")) {
                self.found(line, &Round::default());
            }
        }
        self.injuries.count_datagrams(&self.cluster);
        self.report.happened = self.injuries.happened().clone();
        if !self.report.found.is_empty() {
            self.report.logs = Some(self.cluster.keep_logs());
        }
        self.report
    }

    /// Whether the first node has said of each window that was over how far it was.
    async fn is_told(&mut self) {
        let Some(last) = self.over.iter().map(|(window, _)| *window).max() else {
            return;
        };
        at(last + Subject::Gossip.length() + AUDITED + 1_000).await;
        for (window, excess) in std::mem::take(&mut self.over) {
            let told = self.told.lock().map(|told| told.get(&window).copied());
            let told = told.expect("no holder of this lock panics");
            // It may know of more: hits that were counted and did not reach the upstream.
            if told.is_none_or(|told| told + 0.001 < excess) {
                let what =
                    format!("weir_window_excess_ratio was {told:?} for the window at {window}, not {excess}");
                self.found(&what, &Round::default());
            }
        }
    }

    /// Whether memory and files are no more than they were.
    fn is_flat(&mut self) {
        let usage = &self.report.usage;
        let (Some(&settled), Some(&last)) = (usage.get(SETTLED), usage.last()) else {
            return;
        };
        if (0..2).any(|which| last[which] > settled[which] + GROWTH_MAX[which]) {
            let what = format!("memory in kB and open files grew from {settled:?} to {last:?}");
            self.found(&what, &Round::default());
        }
    }

    /// Says at once what was found, so that a long run can be broken off.
    fn found(&mut self, what: &str, round: &Round) {
        let what = format!("round {}: {what}\n    moves: {round}", self.report.rounds);
        // Not by `eprintln`, which the test harness keeps to itself until the end.
        let _ = writeln!(std::io::stderr(), "{what}");
        self.report.found.push(what);
    }
}

/// How many each node admitted, and in which milliseconds of the clock of the upstream.
fn by_node(admissions: &[Admission]) -> String {
    let mut nodes: BTreeMap<usize, Vec<u64>> = BTreeMap::new();
    for one in admissions {
        nodes.entry(one.node).or_default().push(one.arrived);
    }
    let spans = nodes.iter().map(|(node, arrivals)| {
        let (count, node) = (arrivals.len(), letter(*node));
        let span = arrivals.first().zip(arrivals.last());
        span.map_or_else(String::new, |(first, last)| {
            format!("{node} {count} in {first}..{last}")
        })
    });
    spans.collect::<Vec<_>>().join(", ")
}

/// Gathers what a node says of windows that are over, for ever: by the metric, which does not say of which window it is, and
/// `/v1/audit`, which does.
async fn listen(admin: SocketAddr, told: Arc<Mutex<BTreeMap<u64, f64>>>) {
    loop {
        sleep(AUDIT_INTERVAL).await;
        let ratio = metric(admin, "weir_window_excess_ratio", "rule=\"gossip\"").await;
        let audit = json(admin, "/v1/audit").await;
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
            let mut told = told.lock().expect("no holder of this lock panics");
            let most = told.entry(window).or_default();
            *most = ratio.max(*most);
        }
    }
}

fn configuration() -> String {
    let windows = Subject::ALL.into_iter().map(Subject::yaml);
    let (routes, rules): (String, String) = windows.chain(limit_kinds::yaml()).unzip();
    format!(
        "bounded: {{skew: 500ms, retire_on_restart: true}}\n\
         limits: {{snapshot: {{path: {DISK_PLACE}/counts, interval: 1s}}}}\n\
         access_log: {{format: json, path: {DISK_PLACE}/{ACCESS_LOG}}}\n\
         routes:\n{routes}rules:\n{rules}"
    )
}
