//! Provokes a finding of `weir status`, does what its remedy says, and checks that it clears.
//!
//! A [`Case`] is one row of a table. Its [`Step`]s are the actions of operators, clients and faults.

mod backend;
mod site;
mod step;

use std::time::{Duration, Instant};

use serde_json::Value;

use self::site::Site;
pub use self::step::Step;
use crate::wait_until;

/// The pause between two rounds of a case's traffic.
const ROUND_INTERVAL: Duration = Duration::from_millis(100);
/// The longest time for which a cleared finding is watched. It exceeds the 20 s that a restarted node takes to report a seed.
const WATCH_TIME_MAX: Duration = Duration::from_secs(30);
/// The notes that a busy test machine can cause at any time.
const LOAD_NOTES: [&str; 4] = [
    "burst-protection-timeouts",
    "burst-protection-stalled",
    "burst-protection-lagging",
    "burst-protection-takeover",
];

/// One cause of a finding, with one remedy.
#[derive(Clone, Copy, Debug)]
pub struct Case {
    /// The code of the finding, which node `a` must report.
    pub code: &'static str,
    /// Its urgency in `/v1/status`.
    pub urgency: &'static str,
    /// The number of nodes, which are named `a`, `b` and `c`.
    pub nodes: usize,
    /// Whether the nodes are replicas of `weir ratelimit`.
    pub is_ratelimit_service: bool,
    /// The configuration file of each node. A gateway gets defaults for `listen`, `upstreams` and `cluster` if it lacks them.
    pub config: &'static str,
    /// The steps before the nodes start.
    pub prepare: &'static [Step],
    /// The steps that cause the finding.
    pub provoke: &'static [Step],
    /// The steps that are repeated before and after the remedy, so that a useless remedy brings the finding back.
    pub traffic: &'static [Step],
    /// The words of the finding's remedy that the case follows.
    pub says: &'static [&'static str],
    /// The steps that those words ask for.
    pub remedy: &'static [Step],
    /// The codes of other findings that may remain.
    pub leaves: &'static [&'static str],
    /// The longest wait for the finding to appear, and to clear.
    pub deadline: Duration,
}

impl Case {
    /// The defaults for one gateway and an urgent finding.
    pub const ONE: Self = Self {
        code: "",
        urgency: "now",
        nodes: 1,
        is_ratelimit_service: false,
        config: "",
        prepare: &[],
        provoke: &[],
        traffic: &[],
        says: &[],
        remedy: &[],
        leaves: &[],
        deadline: Duration::from_secs(90),
    };

    /// Runs the case.
    ///
    /// # Panics
    /// The finding does not appear, has another text or urgency, does not clear, or returns.
    pub async fn run(self) {
        assert!(!self.says.is_empty(), "a case quotes its remedy");
        if self.steps().any(Step::changes_clocks) {
            crate::require!(FakeTime);
        }
        let mut site = Site::new(self).await;
        site.apply(self.prepare).await;
        site.start().await;
        site.apply(self.provoke).await;

        let provoked_at = Instant::now();
        let finding = wait_until("the finding appears", self.deadline, async || {
            site.apply(self.traffic).await;
            let findings = site.findings(0).await?;
            match findings.iter().find(|it| self.is_expected(it)) {
                Some(finding) => Ok(finding.clone()),
                None => retry_later(&findings).await,
            }
        });
        println!("{:#}", finding.await);
        let delay = provoked_at.elapsed();

        site.close_connections();
        site.apply(self.remedy).await;
        wait_until("all findings clear", self.deadline, async || {
            site.apply(self.traffic).await;
            site.check_healthy(self.leaves).await
        })
        .await;

        // A restart clears any finding, so watch for as long as this one took to appear.
        let end = Instant::now() + delay.min(WATCH_TIME_MAX);
        while Instant::now() < end {
            tokio::time::sleep(ROUND_INTERVAL).await;
            site.apply(self.traffic).await;
            let findings = site.findings(0).await.expect("node a answers");
            let has_returned = findings.iter().any(|it| it["code"] == self.code);
            assert!(!has_returned || LOAD_NOTES.contains(&self.code), "{findings:?}");
        }
    }

    fn steps(&self) -> impl Iterator<Item = &'static Step> {
        [self.prepare, self.provoke, self.traffic, self.remedy]
            .into_iter()
            .flatten()
    }

    fn is_expected(&self, finding: &Value) -> bool {
        let remedy = finding["remedy"].as_str().unwrap_or_default();
        finding["code"] == self.code
            && finding["urgency"] == self.urgency
            && self.says.iter().all(|words| remedy.contains(words))
    }
}

/// Fails one attempt of a wait, after a pause. A status is too expensive for the usual polling interval.
async fn retry_later<T>(findings: &[Value]) -> Result<T, String> {
    tokio::time::sleep(ROUND_INTERVAL).await;
    Err(format!("{:#}", Value::from(findings)))
}
