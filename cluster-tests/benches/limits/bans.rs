//! The time until a ban is active on all nodes.

use std::time::Duration;

use cluster_tests::clients::probes;
use cluster_tests::clients::raw_connection::RawConnection;
use cluster_tests::{Cluster, DEADLINE};
use futures_util::future::{join, join_all};
use tokio::time::{Instant, sleep};

use crate::ResultColumn;

const MEASURED_BAN_COUNT: usize = 10;
const PROBE_INTERVAL: Duration = Duration::from_millis(5);

/// Measures from sending the request that causes a ban to receiving a denial from the last node.
pub(crate) async fn measure_ban_propagation(cluster: &Cluster) -> ResultColumn {
    let (nodes, mut times) = (cluster.proxy_addresses(), Vec::new());
    for number in 0..MEASURED_BAN_COUNT {
        let (identity, mut connections) = (format!("banned-{number}"), Vec::new());
        for &node in &nodes {
            let first = probes::send_request(node, "ban", &identity, "").await;
            let (status, connection) = first.expect("the node responds");
            assert_eq!(status, 200);
            connections.push(connection);
        }
        let began = Instant::now();
        let denials = connections
            .into_iter()
            .map(async |mut connection: RawConnection| {
                while connection
                    .get("ban", &identity, "")
                    .await
                    .expect("the node responds")
                    != 429
                {
                    assert!(began.elapsed() < DEADLINE, "a node never enforces the ban");
                    sleep(PROBE_INTERVAL).await;
                }
                began.elapsed()
            });
        let ban = probes::trigger_ban(nodes[number % nodes.len()], "ban", &identity);
        let (banned, denials) = join(ban, join_all(denials)).await;
        banned.expect("the client is banned");
        times.extend(denials.into_iter().max());
    }
    times.sort_unstable();
    let (median, worst) = (
        times[MEASURED_BAN_COUNT / 2].as_millis(),
        times[MEASURED_BAN_COUNT - 1].as_millis(),
    );
    vec![(
        format!("Ban active on all nodes: median, worst of {MEASURED_BAN_COUNT}"),
        format!("{median} ms, {worst} ms"),
    )]
}
