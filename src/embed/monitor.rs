//! Detects and reports each [`Problem`], because an embedded node has no admin API.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use serde_json::{Value, json};
use weir_cluster::ClusterHandle;
use weir_core::limit::{Limiter, SyncMode};
use weir_io::clock::wall_clock;

use crate::Problem;

const REPORT_INTERVAL: Duration = Duration::from_millis(500);
/// [`Problem::TableFull`] is reported for this long after the last loss.
const TABLE_FULL_DURATION: Duration = Duration::from_secs(300);
/// Most rules that peers are told of, because the report travels with membership.
const REPORTED_MAX: usize = 3;

/// The state from which problems are derived.
pub(crate) struct Monitor {
    limiter: Arc<Limiter>,
    cluster: Arc<ClusterHandle>,
    /// By place. The application can have all rules of a gateway, and use only a few.
    is_used: Box<[AtomicBool]>,
    /// In Unix milliseconds.
    table_full_until: AtomicU64,
}

impl Monitor {
    pub(crate) fn new(limiter: Arc<Limiter>, cluster: Arc<ClusterHandle>) -> Self {
        Self {
            is_used: limiter.rules().iter().map(|_| AtomicBool::new(false)).collect(),
            limiter,
            cluster,
            table_full_until: AtomicU64::new(0),
        }
    }

    /// Records that the application uses the rule at `place`.
    pub(crate) fn mark_used(&self, place: usize) {
        // Written once, so that threads share the cache line.
        if let Some(is_used) = self.is_used.get(place).filter(|is_used| !is_used.load(Relaxed)) {
            is_used.store(true, Relaxed);
        }
    }

    pub(crate) fn problems(&self) -> Vec<Problem> {
        let mut problems = Vec::new();
        let (rules, mode) = (self.limiter.rules(), self.limiter.mode());
        if rules
            .iter()
            .any(|(_, rule)| rule.mode_in(mode) != SyncMode::Local)
        {
            problems.extend(self.cluster_problem());
        }
        let is_used = |place: usize| {
            self.is_used
                .get(place)
                .is_some_and(|is_used| is_used.load(Relaxed))
        };
        let unenforced: Vec<_> = rules
            .iter()
            .filter(|(place, rule)| is_used(*place) && rule.has_concurrency_limit())
            .map(|(_, rule)| rule.name.clone())
            .collect();
        if !unenforced.is_empty() {
            problems.push(Problem::ConcurrencyNotEnforced(unenforced));
        }
        if wall_clock().0 < self.table_full_until.load(Relaxed) {
            problems.push(Problem::TableFull);
        }
        problems
    }

    /// The reason why this node does not share all of its counts.
    fn cluster_problem(&self) -> Option<Problem> {
        if self.cluster.superseded() {
            return Some(Problem::DuplicateNodeId);
        }
        let members = self.cluster.members();
        let own = &members
            .iter()
            .find(|member| member.is_self)?
            .attributes
            .config_digest;
        let mut peers = members
            .iter()
            .filter(|member| member.live && !member.is_self)
            .peekable();
        if peers.peek().is_none() {
            return (self.cluster.status().discovery.addresses > 1).then_some(Problem::NoPeers);
        }
        // The digest is empty until the peer's attributes have arrived.
        let different: Vec<_> = peers
            .filter(|peer| !["", own].contains(&&*peer.attributes.config_digest))
            .map(|peer| peer.replica.node.to_string())
            .collect();
        (!different.is_empty()).then_some(Problem::ConfigurationDiffers(different))
    }

    /// The number of entries that were dropped for lack of room since the start.
    fn losses(&self) -> u64 {
        let counters = self.limiter.counters();
        let stats = counters.stats();
        stats.evicted
            + stats.refused
            + stats.overflowed
            + counters.bucket_levels_dropped()
            + self.limiter.ban_stats().dropped
    }

    /// Logs each problem when it appears or changes, and tells the peers of unenforced limits, until the node stops.
    pub(crate) async fn run(self: Arc<Self>) {
        let (mut reported, mut losses) = (Vec::new(), 0);
        loop {
            tokio::time::sleep(REPORT_INTERVAL).await;
            let previous = std::mem::replace(&mut losses, self.losses());
            if losses > previous {
                self.table_full_until
                    .store(wall_clock().plus(TABLE_FULL_DURATION).0, Relaxed);
            }
            let problems = self.problems();
            if problems == reported {
                continue;
            }
            for problem in problems.iter().filter(|problem| !reported.contains(*problem)) {
                weir_io::log::warn!(%problem, "limits are not enforced as written");
            }
            if problems.is_empty() {
                weir_io::log::info!("limits are enforced as written again");
            }
            let troubles: Value = problems.iter().filter_map(trouble).collect();
            if self.cluster.set_troubles(troubles.to_string()).await.is_err() {
                return;
            }
            reported = problems;
        }
    }
}

/// Returns `problem` in the format of `Trouble` in `weir-admin`, which this crate does not build.
fn trouble(problem: &Problem) -> Option<Value> {
    let Problem::ConcurrencyNotEnforced(rules) = problem else {
        return None;
    };
    let rules = rules[..rules.len().min(REPORTED_MAX)].join(", ");
    Some(json!({"is": "concurrency-not-enforced", "rules": rules}))
}
