//! The export of a finished period is the same on every node, whatever happens afterward.
//!
//! Three nodes serve January, with a crash in odd seeds. In February, each seed mixes restarts, crashes, a crash loop and stops
//! below the minimum. `WEIR_SEED` selects the first seed, `WEIR_SCHEDULES` the number of seeds, and `WEIR_CRASHES` the length of
//! the crash loop.

use cluster_tests::clients::raw_connection::RawConnection;
use cluster_tests::host::clock::{self, SettableClock};
use cluster_tests::{Cluster, DEADLINE, Node, binary, wait_until};
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{Rng as _, SeedableRng as _};
use serde_json::{Value, json};

const CONFIG: &str = "sync: {min_replicas: 3}\nrules: [{name: plan, by: 'header:x-client', windows: 1000/month, report: true}]\n";
const CLIENT: &str = "acme";

#[derive(Clone, Copy, Debug)]
enum Event {
    Restart,
    Crash,
    /// One node keeps crashing as soon as it has met its peers.
    CrashLoop,
    /// Each node crashes as soon as the previous one is ready again.
    RollingCrash,
    /// One node stops, and another restarts without it.
    RestartBelowMinimum,
    /// With snapshots, all nodes stop, and one returns long before the others.
    RestartAlone,
    /// A node with an empty disk crashes before its first snapshot.
    CrashOnNewDisk,
}

struct Run {
    cluster: Cluster,
    clock: SettableClock,
    folder: tempfile::TempDir,
    /// The usage and the gaps of January.
    expected: Value,
    log: Vec<String>,
}

fn variable(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
}

async fn fetch_export(node: &Node, window: &str) -> Result<Value, String> {
    node.fetch_admin_json(&format!("/v1/usage?rule=plan&window={window}"))
        .await
}

fn usage_and_gaps(page: &Value) -> Value {
    json!({"used": page["usage"][0]["used"], "gaps": page["gaps"]})
}

fn set_date(clock: &SettableClock, date: &str) {
    let time: jiff::Timestamp = format!("{date}T12:00:00Z").parse().expect("a date");
    clock.set_offset_ms(time.as_millisecond() - i64::try_from(clock::now_unix_ms()).expect("a time"));
}

impl Run {
    /// Moves all clocks to `date`, and replaces the processes that have seen the jump.
    async fn advance_to(&mut self, date: &str) {
        let count_jumps = |node: &Node| node.read_log().matches("system clock jumped forward").count();
        let earlier_jumps = Vec::from_iter(self.cluster.nodes.iter().map(count_jumps));
        set_date(&self.clock, date);
        for (node, earlier) in self.cluster.nodes.iter().zip(earlier_jumps) {
            wait_until("the clock jumps", DEADLINE, async || {
                (count_jumps(node) > earlier).then_some(()).ok_or(node.read_log())
            })
            .await;
        }
        for at in 0..3 {
            self.stop(at).await;
            self.cluster.nodes[at].start();
            self.cluster.await_formed().await;
        }
    }

    async fn stop(&mut self, at: usize) {
        self.cluster.nodes[at].terminate();
        assert!(self.cluster.nodes[at].await_exit().await.success());
    }

    async fn start(&mut self, at: usize) {
        self.cluster.nodes[at].start();
        self.cluster.nodes[at].await_ready().await;
    }

    async fn await_current_gap(&self, at: usize, text: &str) {
        wait_until(text, DEADLINE, async || {
            let page = fetch_export(&self.cluster.nodes[at], "current")
                .await?
                .to_string();
            page.contains(text).then_some(()).ok_or(page)
        })
        .await;
    }

    async fn apply(&mut self, event: Event, at: usize) {
        self.log.push(format!("{event:?} on {at}"));
        let next = (at + 1) % 3;
        match event {
            Event::Restart => self.stop(at).await,
            Event::Crash => self.cluster.nodes[at].kill(),
            Event::CrashLoop => self.crash_repeatedly(at).await,
            Event::RollingCrash => {
                for at in [at, next, (at + 2) % 3] {
                    self.cluster.nodes[at].kill();
                    self.start(at).await;
                }
            }
            Event::RestartBelowMinimum => {
                self.stop(at).await;
                self.stop(next).await;
                self.start(next).await;
                self.await_current_gap(next, "no node answers").await;
            }
            Event::CrashOnNewDisk => {
                self.stop(at).await;
                let path = self.folder.path().join("new-disk").display().to_string();
                self.cluster.nodes[at].set_env_var("WEIR_SNAPSHOT", Some(path));
                self.start(at).await;
                self.cluster.nodes[at].kill();
            }
            Event::RestartAlone => {
                for at in [next, (at + 2) % 3, at] {
                    self.stop(at).await;
                }
                self.start(at).await;
                self.await_current_gap(at, "no live peers").await;
            }
        }
        self.assert_january_unchanged().await;
        let stopped = self.cluster.nodes.iter_mut().filter(|node| !node.is_started());
        stopped.for_each(Node::start);
        self.cluster.await_formed().await;
        self.assert_january_unchanged().await;
    }

    async fn crash_repeatedly(&mut self, at: usize) {
        let node = &mut self.cluster.nodes[at];
        // A history lists 64 gaps.
        for _ in 0..variable("WEIR_CRASHES", 75) {
            node.kill();
            node.start();
            wait_until("the node has met its peers", DEADLINE, async || {
                let live = node.peer_ids_in_state("live").await?;
                (!live.is_empty()).then_some(()).ok_or(String::new())
            })
            .await;
        }
        self.cluster.await_formed().await;
    }

    async fn assert_january_unchanged(&self) {
        let running = Vec::from_iter(self.cluster.nodes.iter().filter(|node| node.is_started()));
        for node in &running {
            let page = wait_until(
                "an export has the counts of the running nodes",
                DEADLINE,
                async || {
                    let page = fetch_export(node, "previous").await?;
                    // On a busy machine, a running peer can answer too late.
                    let is_late = |peer: &&Node| {
                        page["warnings"]
                            .to_string()
                            .contains(&format!("counts of {}", peer.id()))
                    };
                    if running.iter().any(is_late) {
                        Err(page.to_string())
                    } else {
                        Ok(page)
                    }
                },
            )
            .await;
            assert_eq!(
                usage_and_gaps(&page),
                self.expected,
                "on {}: {page}\n{:#?}",
                node.id(),
                self.log
            );
        }
    }
}

async fn run_random_scenario(seed: u64) {
    let (mut random, has_snapshots, has_gap) = (StdRng::seed_from_u64(seed), seed % 4 < 2, seed % 2 == 1);
    let folder = tempfile::tempdir().expect("a directory");
    let clock = SettableClock::new(folder.path().join("clock"));
    set_date(&clock, "2030-12-31");
    let key = String::from_utf8_lossy(&binary::run_weir(&["keygen"]).stdout)
        .trim()
        .to_owned();
    let mut builder = Cluster::with_limit(1)
        .without_rate_limit()
        .worker_threads(1)
        .config_yaml(CONFIG);
    for at in 0..3 {
        let mut variables = clock.faketime_env_vars();
        variables.push(("WEIR_GOSSIP_KEY".to_owned(), key.clone()));
        let snapshot = format!("{}/{at}", folder.path().display());
        variables.extend(has_snapshots.then(|| ("WEIR_SNAPSHOT".to_owned(), snapshot)));
        builder = builder.environment(at, variables);
    }
    let mut run = Run {
        cluster: builder.start().await,
        clock,
        folder,
        expected: Value::Null,
        log: vec![format!("WEIR_SEED={seed}")],
    };
    run.advance_to("2031-01-10").await;
    if has_gap {
        run.cluster.nodes[0].kill();
        run.start(0).await;
        run.await_current_gap(1, "hits of node a").await;
    }
    for node in run.cluster.nodes.iter().cycle().take(random.random_range(10..40)) {
        let mut connection = RawConnection::open(node.proxy_address())
            .await
            .expect("the node listens");
        connection.get("", CLIENT, "").await.expect("the node responds");
    }
    run.advance_to("2031-02-10").await;
    run.expected = wait_until("January is settled", DEADLINE, async || {
        let page = usage_and_gaps(&fetch_export(&run.cluster.nodes[0], "previous").await?);
        let is_settled = page["gaps"]
            .as_array()
            .is_some_and(|gaps| gaps.len() == usize::from(has_gap));
        if is_settled {
            Ok(page)
        } else {
            Err(page.to_string())
        }
    })
    .await;
    assert_eq!(run.expected["used"], run.cluster.upstream.request_count(CLIENT));
    let mut events = vec![
        Event::Restart,
        Event::Crash,
        Event::CrashLoop,
        Event::RollingCrash,
        Event::RestartBelowMinimum,
    ];
    if has_snapshots {
        events.extend([Event::RestartAlone, Event::CrashOnNewDisk]);
    }
    events.shuffle(&mut random);
    for event in events {
        run.apply(event, random.random_range(0..3)).await;
    }
    for at in 0..3 {
        run.await_current_gap(at, "nodes crashed too often").await;
    }
}

#[tokio::test]
async fn no_later_event_changes_the_export_of_a_finished_period() {
    cluster_tests::require!(FakeTime);
    let first = variable("WEIR_SEED", 1);
    for seed in first..first + variable("WEIR_SCHEDULES", 1) {
        run_random_scenario(seed).await;
    }
}

#[tokio::test]
async fn a_node_that_has_just_started_reports_a_listed_node_that_it_has_never_seen() {
    let builder = Cluster::with_limit(1).without_rate_limit().config_yaml(CONFIG);
    let mut cluster = builder.start_without_waiting().await;
    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.nodes[..2].iter_mut().for_each(Node::start);
    cluster.nodes[0].await_ready().await;
    let page = fetch_export(&cluster.nodes[0], "current")
        .await
        .unwrap()
        .to_string();
    assert!(page.contains("no node answers at"), "{page}");
}
