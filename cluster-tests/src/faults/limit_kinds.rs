//! Token buckets, queues, concurrency limits and bans under faults.
//!
//! In each round, clients overload a bucket, a queue and a concurrency limit on every node, and disconnect at random. The
//! first node, which no fault hits, holds some slots and issues a ban. After the recovery, the admitted requests must
//! match the rate, exactly the other slots must be free, and every node must enforce the bans.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::plan::{FaultKind, Round};
use super::recovery::eventually;
use crate::Cluster;
use crate::clients::probes;
use crate::clients::raw_connection::RawConnection;
use crate::upstream::RESPONSE_DELAY_HEADER;

/// The refill rate of both buckets, in tokens per second.
const REFILL_TOKENS_PER_SECOND: f64 = 4.0;
const BUCKET_SIZE: f64 = 5.0;
const CONCURRENCY_SLOTS: usize = 6;
/// The slots that the first node holds throughout a round.
const HELD_SLOT_COUNT: usize = 2;
/// The pause between two requests of a client. It is short enough that each node alone receives more than `REFILL_TOKENS_PER_SECOND`.
const REQUEST_PAUSE: Duration = Duration::from_millis(150);
const DISCONNECT_CHANCE: f64 = 0.2;

/// Returns the YAML of the route and the rule for each kind of limit.
pub(super) fn routes_and_rules_yaml() -> [(String, String); 4] {
    let bucket = format!("rate: {REFILL_TOKENS_PER_SECOND}/second, burst: {BUCKET_SIZE}");
    [
        probes::route_and_rule_yaml("bucket", &bucket),
        probes::route_and_rule_yaml("queue", &format!("{bucket}, queue: {{wait: 1s}}")),
        probes::route_and_rule_yaml("slots", &format!("concurrent: {CONCURRENCY_SLOTS}")),
        probes::route_and_rule_yaml("ban", probes::BAN_RULE),
    ]
}

/// The clients of one round.
#[derive(Debug)]
pub(super) struct RoundClients {
    round_number: usize,
    started_at: Instant,
    tasks: JoinSet<()>,
    held_slots: Result<Vec<RawConnection>, String>,
    ban_task: JoinSet<Result<(), String>>,
}

impl RoundClients {
    /// Starts the clients of `round`, which has the given `number`.
    pub(super) async fn start(cluster: &Cluster, number: usize, round: &Round) -> Self {
        let (nodes, began) = (cluster.proxy_addresses(), Instant::now());
        let held = probes::take_concurrency_slots(
            &nodes[..1],
            "slots",
            &round_client_identity("slots", number),
            HELD_SLOT_COUNT,
        )
        .await;
        let (mut tasks, mut seeds) = (JoinSet::new(), StdRng::seed_from_u64(number as u64));
        for &node in &nodes {
            for route in ["bucket", "queue", "slots"] {
                let rng = StdRng::from_rng(&mut seeds);
                tasks.spawn(send_requests(
                    node,
                    route,
                    round_client_identity(route, number),
                    rng,
                ));
            }
        }
        let during_fault = round
            .faults
            .first()
            .map_or(0, |one| one.start_ms.midpoint(one.end_ms));
        let mut ban_task = JoinSet::new();
        ban_task.spawn(async move {
            sleep(Duration::from_millis(during_fault)).await;
            let identity = round_client_identity("ban", number);
            if probes::is_banned(nodes[0], "ban", &identity).await? {
                return Err(format!("{identity} is denied before its ban"));
            }
            probes::trigger_ban(nodes[0], "ban", &identity).await
        });
        Self {
            round_number: number,
            started_at: began,
            tasks,
            held_slots: held,
            ban_task,
        }
    }

    /// Stops the clients after the cluster has recovered from `round`, and returns the violations.
    pub(super) async fn finish_and_list_violations(
        mut self,
        cluster: &Cluster,
        round: &Round,
    ) -> Vec<String> {
        self.tasks.shutdown().await;
        let (nodes, mut violations) = (cluster.proxy_addresses(), Vec::new());
        for route in ["bucket", "queue"] {
            let admitted = cluster
                .upstream
                .request_count(&round_client_identity(route, self.round_number));
            let seconds = self.started_at.elapsed().as_secs_f64();
            let (least, most) = (
                REFILL_TOKENS_PER_SECOND * seconds / 2.0,
                bucket_admissions_max(round, seconds),
            );
            if !(least..=most).contains(&(admitted as f64)) {
                let side = if (admitted as f64) < least {
                    "under"
                } else {
                    "over"
                };
                violations.push(format!(
                    "{side}: {route} admitted {admitted} in {seconds:.1} s, not {least:.0} to {most:.0}"
                ));
            }
        }
        let client = round_client_identity("slots", self.round_number);
        let slots = match &self.held_slots {
            Ok(_) => {
                eventually(async || {
                    probes::take_exact_slots(&nodes, "slots", &client, CONCURRENCY_SLOTS - HELD_SLOT_COUNT)
                        .await
                })
                .await
            }
            Err(why) => Err(why.clone()),
        };
        violations.extend(slots.err().map(|why| format!("slots: {why}")));
        let mut bans = self.ban_task.join_all().await;
        // Also check the ban from the first round, which must have survived all faults since then.
        for client in [1, self.round_number].map(|round| round_client_identity("ban", round)) {
            bans.push(eventually(async || probes::check_banned_on_all(&nodes, "ban", &client).await).await);
        }
        violations.extend(
            bans.into_iter()
                .filter_map(|ban| Some(format!("ban: {}", ban.err()?))),
        );
        violations
    }
}

fn round_client_identity(route: &str, round: usize) -> String {
    format!("{route}-{round}")
}

/// Returns the maximum number of requests that a token bucket may admit in a round of `seconds`.
///
/// The bound includes one extra bucket of tokens for stalls of the machine. It adds two more per fault, because a fault can
/// create a new bucket when it begins and when it ends. If nodes can miss each other's messages, two arbiters may each refill a
/// bucket, so the base amount doubles.
fn bucket_admissions_max(round: &Round, seconds: f64) -> f64 {
    let splits = |kind| {
        matches!(
            kind,
            FaultKind::Partition | FaultKind::PacketLoss | FaultKind::Delay | FaultKind::Pause
        )
    };
    let is_split = round.faults.iter().any(|one| splits(one.fault.kind));
    let sides = if is_split { 2.0 } else { 1.0 };
    sides * (REFILL_TOKENS_PER_SECOND * seconds + 2.0 * BUCKET_SIZE)
        + 2.0 * BUCKET_SIZE * round.faults.len() as f64
}

/// Sends requests to `node` until it is cancelled.
async fn send_requests(node: SocketAddr, route: &'static str, identity: String, mut rng: StdRng) {
    loop {
        let wait_max = if rng.random_bool(DISCONNECT_CHANCE) {
            Duration::from_millis(rng.random_range(0..200))
        } else {
            Duration::from_secs(2)
        };
        let delay = if route == "slots" { 800 } else { 0 };
        let headers = format!("{RESPONSE_DELAY_HEADER}: {delay}\r\n");
        // The upstream counts the admitted requests, and faults break connections.
        let _ = timeout(wait_max, probes::send_request(node, route, &identity, &headers)).await;
        sleep(REQUEST_PAUSE).await;
    }
}
