//! Reports JWT issuers whose signing keys this node lacks, and delays the node's readiness so that it does not replace a node
//! that has the keys.
//!
//! Only the node's first readiness is delayed, and only while a ready peer has those keys. An issuer's outage therefore stops a
//! rollout, but never leaves the cluster without a ready node.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use weir_auth::JwksCache;
use weir_cluster::ClusterHandle;
use weir_node::Monitor;
use weir_proxy::ProxyMetrics;
use weir_telemetry::problem::Problem;

/// The maximum length of a URL in a problem, short enough to be published to peers without further truncation.
const DISPLAYED_URL_BYTES_MAX: usize = 200;

/// Returns a problem for each key set whose last fetch failed.
pub(super) fn key_fetch_problems(proxy: &ProxyMetrics) -> Vec<Problem> {
    let problem = |keys: &JwksCache| {
        let (url, why) = (truncated_url(keys), keys.last_error()?);
        Some(match keys.has_keys() {
            true => Problem::SigningKeysStale { url, why },
            false => Problem::SigningKeysMissing { url, why },
        })
    };
    let caches = proxy.issuer_keys();
    caches.iter().filter_map(|keys| problem(keys)).collect()
}

fn truncated_url(keys: &JwksCache) -> String {
    let mut url = keys.url().to_string();
    url.truncate(url.floor_char_boundary(DISPLAYED_URL_BYTES_MAX));
    url
}

/// Delays a node's first readiness while a ready peer has JWT signing keys that this node lacks.
#[derive(Default)]
pub(super) struct SigningKeyReadinessGate {
    has_opened: AtomicBool,
}

impl SigningKeyReadinessGate {
    /// Returns whether the node must still wait for signing keys. Call this only when all other readiness conditions are met:
    /// after returning `false` once, it always returns `false`.
    pub(super) fn must_wait(&self, proxy: &ProxyMetrics, cluster: &ClusterHandle, monitor: &Monitor) -> bool {
        if !self.has_opened.load(Relaxed) && !peer_has_keys_we_lack(proxy, cluster, monitor) {
            self.has_opened.store(true, Relaxed);
        }
        !self.has_opened.load(Relaxed)
    }
}

/// Returns whether a ready peer has keys that this node lacks. A peer is assumed to have all keys that it does not report as
/// missing.
fn peer_has_keys_we_lack(proxy: &ProxyMetrics, cluster: &ClusterHandle, monitor: &Monitor) -> bool {
    let keys = proxy.issuer_keys();
    let missing = keys.iter().filter(|keys| !keys.has_keys());
    let missing: Vec<_> = missing.map(|keys| truncated_url(keys)).collect();
    let (members, unready, problems) = (cluster.members(), cluster.missing(), monitor.peer_problems());
    let peers = members.iter().filter(|member| member.is_staying_peer());
    let peers = peers.map(|member| &member.replica);
    let mut ready_peers = peers.filter(|peer| unready.get(peer).is_none_or(Vec::is_empty));
    ready_peers.any(|peer| {
        let lacks = |wanted: &String| {
            let mut reported = problems.get(peer).into_iter().flatten();
            reported
                .any(|problem| matches!(problem, Problem::SigningKeysMissing { url, .. } if url == wanted))
        };
        !missing.iter().all(lacks)
    })
}
