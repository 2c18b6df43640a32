//! Measures how long after the last fault the cluster enforces its limits again, without intervention.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use hyper::StatusCode;
use serde_json::Value;
use tokio::time::sleep;

use super::rules::TestRule;
use crate::Cluster;
use crate::host::clock::{Window, now_unix_ms};
use crate::http_client::fetch;

/// The maximum recovery time, in milliseconds. Bounded mode needs several windows.
const RECOVERY_TIMEOUT_MS: u64 = 40_000;
/// The pause between two polls, each of which costs every node a few milliseconds.
const POLL_INTERVAL: Duration = Duration::from_millis(150);

/// The time until each rule was enforced normally again, in milliseconds.
pub type RecoveryMillisByRule = BTreeMap<TestRule, u64>;

/// Waits until all nodes are ready (local mode), see each other (gossip mode) and have a share (bounded mode).
///
/// # Errors
/// The deadline has passed; the message describes the unmet condition.
pub async fn await_recovery(cluster: &Cluster) -> Result<RecoveryMillisByRule, String> {
    let since = now_unix_ms();
    let mut recovery = RecoveryMillisByRule::new();
    loop {
        let mut missing = None;
        for rule in [TestRule::Local, TestRule::Gossip, TestRule::Bounded] {
            if recovery.contains_key(&rule) {
                continue;
            }
            match check_recovered(rule, cluster).await {
                Ok(()) => drop(recovery.insert(rule, now_unix_ms() - since)),
                Err(why) => missing = Some(format!("{}: {why}", rule.name())),
            }
        }
        let Some(missing) = missing else {
            return Ok(recovery);
        };
        if now_unix_ms() - since > RECOVERY_TIMEOUT_MS {
            return Err(missing);
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn check_recovered(rule: TestRule, cluster: &Cluster) -> Result<(), String> {
    for node in &cluster.nodes {
        let why = |why: String| format!("node {}: {why}", node.id());
        match rule {
            TestRule::Local => {
                let response = fetch(node.admin_address(), "/readyz").await;
                let response = response.map_err(|error| why(format!("{error:#}")))?;
                if response.status != StatusCode::OK {
                    return Err(why(String::from_utf8_lossy(&response.body).into_owned()));
                }
            }
            TestRule::Gossip | TestRule::HourlyQuota => {
                let live = node.peer_ids_in_state("live").await.map_err(why)?;
                if live.len() + 1 != cluster.nodes.len() {
                    return Err(why(format!("sees only {live:?}")));
                }
            }
            TestRule::Bounded => {
                let length = Duration::from_millis(rule.window_ms());
                node.check_has_token_share(Window::current(length))
                    .await
                    .map_err(why)?;
            }
        }
    }
    Ok(())
}

/// Waits until all nodes report the same total for each replicated counter, and returns the total of `client` under
/// [`TestRule::HourlyQuota`].
///
/// # Errors
/// The deadline has passed; the message describes the difference.
pub async fn await_equal_hit_totals(cluster: &Cluster, client: &str) -> Result<u64, String> {
    eventually(async || check_equal_hit_totals(cluster, client).await).await
}

/// Retries `probe` until it succeeds, for as long as replicated state can take to converge after the nodes reconnect.
pub(super) async fn eventually<T>(probe: impl AsyncFn() -> Result<T, String>) -> Result<T, String> {
    let since = now_unix_ms();
    loop {
        match probe().await {
            Err(_) if now_unix_ms() - since <= RECOVERY_TIMEOUT_MS / 4 => sleep(POLL_INTERVAL).await,
            result => return result,
        }
    }
}

async fn check_equal_hit_totals(cluster: &Cluster, client: &str) -> Result<u64, String> {
    type HitTotalsByCounter = HashMap<(String, String, String), u64>;
    let mut views: Vec<HitTotalsByCounter> = Vec::new();
    let mut key = None;
    for node in &cluster.nodes {
        let view = node.fetch_admin_json("/v1/limits?limit=1000").await?;
        let limits = view["limits"].as_array().ok_or("/v1/limits: no list")?;
        let text = |limit: &Value, field: &str| limit[field].as_str().unwrap_or_default().to_owned();
        let rules = [TestRule::Gossip, TestRule::Bounded, TestRule::HourlyQuota].map(TestRule::name);
        let shared = limits
            .iter()
            .filter(|limit| rules.iter().any(|rule| limit["rule"] == *rule));
        let counter_key = |limit| {
            (
                text(limit, "rule"),
                text(limit, "window_start"),
                text(limit, "key"),
            )
        };
        // A node that learned of a client through gossip knows only its hash.
        let named = shared.clone().find(|limit| limit["name"] == client);
        key = key.or(named.map(counter_key));
        views.push(
            shared
                .filter_map(|limit| Some((counter_key(limit), limit["total"].as_u64()?)))
                .collect(),
        );
    }
    let Some((first, others)) = views.split_first() else {
        return Ok(0);
    };
    for (node, other) in cluster.nodes[1..].iter().zip(others) {
        for counter in first.keys().chain(other.keys()) {
            let known = [first, other].map(|view| view.get(counter));
            if known[0] != known[1] {
                let id = node.id();
                return Err(format!(
                    "{counter:?}: node a knows {:?}, node {id} {:?}",
                    known[0], known[1]
                ));
            }
        }
    }
    Ok(key.and_then(|key| first.get(&key).copied()).unwrap_or(0))
}
