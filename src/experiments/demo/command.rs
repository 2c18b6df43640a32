//! Runs `weir demo`: validates the limit, starts the cluster, and runs each scenario within one window.

use std::io::{self, Stdout};
use std::time::Duration;

use anyhow::{bail, ensure};
use http::StatusCode;
use weir_core::SyncMode;
use weir_telemetry::clock::wall_clock;

use crate::args::DemoArgs;
use crate::demo::client::{NodeAnswer, RoundRobin};
use crate::demo::report::{ModeResult, Report};
use crate::demo::scenario::{MODES, Pattern, Scene, config};
use crate::local_cluster::{Cluster, Gossip, Node, Processes, Setup, Upstream, interruption};

/// Longest the demo takes, whatever happens.
const TIME_MAX: Duration = Duration::from_secs(45);

/// Most requests per mode: at several times what one takes, they fit into the ten seconds of the shortest window that
/// is chosen here.
pub(super) const SENT_MAX: u64 = 4_000;

/// A machine that stalls can still carry a run over the end of a window; then it is done again.
const ATTEMPTS_MAX: usize = 3;

/// Runs the demo to its end, or until it is interrupted or its terminal is gone.
///
/// # Errors
/// The limit cannot be shown in time, a child or a request failed, or the demo was interrupted. In every case all
/// children are gone when this returns.
pub async fn run(args: &DemoArgs) -> anyhow::Result<()> {
    let plan = DemoPlan::new(args)?;
    let mut report = Report::new(io::stdout(), args.json);
    let mut processes = Processes::default();
    let outcome = tokio::select! {
        outcome = tokio::time::timeout(TIME_MAX, plan.show(&mut processes, &mut report)) => {
            outcome.unwrap_or_else(|_| Err(anyhow::anyhow!("the demo timed out after {TIME_MAX:?}")))
        }
        interrupted = interruption() => Err(interrupted),
    };
    processes.kill().await;
    outcome
}

/// What is going to be shown.
#[derive(Clone, Debug)]
pub(super) struct DemoPlan {
    nodes: u16,
    /// In the order in which they are shown.
    scenes: Vec<Scene>,
}

impl DemoPlan {
    fn new(args: &DemoArgs) -> anyhow::Result<Self> {
        let (nodes, limit) = (args.nodes, args.limit);
        ensure!(
            limit.is_window(),
            "the demo shows only windows, not `{limit}`: use a --limit such as `5/minute`, or run `weir compare` \
             for a token bucket or concurrency limit"
        );
        let scenes = [Pattern::Sequential, Pattern::Burst]
            .map(|pattern| MODES.map(|mode| Scene::new(mode, pattern, nodes, limit)))
            .concat();
        for scene in &scenes {
            ensure!(
                scene.sent <= SENT_MAX,
                "a limit of {} on {nodes} nodes requires {} requests per mode, but the demo sends at most \
                 {SENT_MAX} to finish within {TIME_MAX:?}: use a smaller limit",
                scene.limit.limit.hits(),
                scene.sent
            );
            ensure!(
                scene.time_needed() <= scene.limit.period.nominal(),
                "{} requests may take {:?}, which is longer than the window of `{}`: use a longer window \
                 or a smaller limit",
                scene.sent,
                scene.time_needed(),
                scene.limit
            );
        }
        Ok(Self { nodes, scenes })
    }

    async fn show(&self, processes: &mut Processes, report: &mut Report<Stdout>) -> anyhow::Result<()> {
        let upstream = Upstream::start(processes).await?;
        let setup = Setup {
            config: &config(&self.scenes, &upstream.address, self.nodes),
            flags: &[],
            gossip: Gossip::on_free_ports(self.nodes)?,
        };
        let cluster = Cluster::start(processes, setup).await?;
        report.cluster(&upstream, &cluster)?;
        let mut runs = Vec::new();
        for scene in &self.scenes {
            report.begin(scene)?;
            let admitted = scene.run((&upstream, &cluster), processes, report).await?;
            let run = ModeResult::new(scene, self.nodes, admitted);
            report.end(&run)?;
            runs.push(run);
        }
        report.finish(&runs)?;
        Ok(())
    }
}

impl Scene {
    /// Sends all requests within one window, as a client that no node has counted yet, and gives how many were
    /// admitted.
    async fn run(
        self,
        (upstream, cluster): (&Upstream, &Cluster),
        processes: &mut Processes,
        report: &mut Report<Stdout>,
    ) -> anyhow::Result<u64> {
        for attempt in 1..=ATTEMPTS_MAX {
            if self.mode == SyncMode::Bounded {
                cluster.shares(processes).await?;
            }
            tokio::time::sleep(self.time_to_wait(wall_clock())).await;
            if self.mode == SyncMode::Bounded {
                cluster.shares(processes).await?;
            }
            let identity = format!("{}-{attempt}", self.name());
            let before = upstream.requests().await?;
            let answers = match self.pattern {
                Pattern::Sequential => self.one_by_one(&identity, &cluster.nodes, report).await?,
                Pattern::Burst => {
                    RoundRobin::new(
                        &identity,
                        &cluster.nodes,
                        &self.name(),
                        usize::try_from(self.sent)?,
                    )?
                    .burst()
                    .await?
                }
            };
            let received = upstream.requests().await? - before;
            if answers.iter().any(|answer| answer.window != answers[0].window) {
                report.straddled()?;
                continue;
            }
            let admitted = answers.iter().filter(|answer| answer.status == StatusCode::OK);
            let admitted = u64::try_from(admitted.count())?;
            ensure!(
                received == admitted,
                "count mismatch: {admitted} requests returned 200, but the upstream received {received}"
            );
            return Ok(admitted);
        }
        bail!(
            "in all {ATTEMPTS_MAX} attempts, the window of `{}` ended before {} requests were sent: use a \
             longer window",
            self.limit,
            self.sent
        )
    }

    async fn one_by_one(
        self,
        identity: &str,
        nodes: &[Node],
        report: &mut Report<Stdout>,
    ) -> anyhow::Result<Vec<NodeAnswer>> {
        let mut client = RoundRobin::new(identity, nodes, &self.name(), nodes.len())?;
        let mut answers: Vec<NodeAnswer> = Vec::new();
        for number in 1..=self.sent {
            let answer = client.send().await?;
            report.answer(number, &answer)?;
            let same_window = answers.first().is_none_or(|first| first.window == answer.window);
            answers.push(answer);
            if !same_window {
                break;
            }
        }
        Ok(answers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(nodes: u16, limit: &str) -> anyhow::Result<DemoPlan> {
        DemoPlan::new(&DemoArgs {
            nodes,
            limit: limit.parse().unwrap(),
            json: false,
        })
    }

    #[test]
    fn a_limit_that_does_not_fit_into_the_time_or_the_window_is_refused() {
        assert_eq!(plan(3, "1000/hour").unwrap().scenes[0].sent, SENT_MAX);
        assert!(plan(3, "1001/hour").is_err());
        assert!(plan(3, "5/second").is_ok());
        assert!(plan(3, "500/second").is_err());
    }

    #[test]
    fn limits_other_than_windows_are_refused() {
        for limit in [
            "5/minute burst 5",
            "5 concurrent",
            "queue 5 for 1m",
            "ban 1m after 5/minute",
        ] {
            let error = plan(3, limit).unwrap_err().to_string();
            assert!(error.contains("only windows"), "{error}");
        }
    }
}
