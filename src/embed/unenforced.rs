//! Reports concurrency limits that `weir limits set` adds to the rules that the application uses.
//!
//! An embedded node does not see the end of a request, so it cannot hold a slot for it.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use serde_json::{Value, json};
use weir_cluster::ClusterHandle;
use weir_core::limit::Limiter;

const REPORT_INTERVAL: Duration = Duration::from_millis(500);
/// Most rules that peers are told of, because the report travels with membership.
const REPORTED_MAX: usize = 3;

/// The rules that the application has used. It can have all rules of a gateway, and use only a few.
pub(crate) struct UsedRules {
    limiter: Arc<Limiter>,
    /// By place.
    is_used: Box<[AtomicBool]>,
}

impl UsedRules {
    pub(crate) fn new(limiter: Arc<Limiter>) -> Self {
        let is_used = limiter.rules().iter().map(|_| AtomicBool::new(false)).collect();
        Self { limiter, is_used }
    }

    pub(crate) fn insert(&self, place: usize) {
        // Written once, so that threads share the cache line.
        if let Some(is_used) = self.is_used.get(place).filter(|is_used| !is_used.load(Relaxed)) {
            is_used.store(true, Relaxed);
        }
    }

    /// Returns the names of those that have a concurrency limit.
    pub(crate) fn unenforced(&self) -> Vec<String> {
        let rules = self.limiter.rules();
        let is_used = |place: usize| {
            self.is_used
                .get(place)
                .is_some_and(|is_used| is_used.load(Relaxed))
        };
        let unenforced = rules
            .iter()
            .filter(|(place, rule)| is_used(*place) && rule.has_concurrency_limit());
        unenforced.map(|(_, rule)| rule.name.clone()).collect()
    }
}

/// Logs every change of the unenforced rules and tells the peers of it, until the node stops.
pub(crate) async fn report(used: Arc<UsedRules>, cluster: Arc<ClusterHandle>) {
    let mut reported = Vec::new();
    loop {
        tokio::time::sleep(REPORT_INTERVAL).await;
        let unenforced = used.unenforced();
        if unenforced == reported {
            continue;
        }
        // The format is that of `Trouble` in `weir-admin`, which this crate does not build.
        let mut troubles = Vec::new();
        if !unenforced.is_empty() {
            weir_io::log::warn!(
                rules = unenforced.join(", "),
                "requests on this embedded node do not count toward concurrency limits; remove them with `weir limits`"
            );
            let rules = unenforced[..unenforced.len().min(REPORTED_MAX)].join(", ");
            troubles.push(json!({"is": "concurrency-not-enforced", "rules": rules}));
        }
        if cluster
            .set_troubles(Value::from(troubles).to_string())
            .await
            .is_err()
        {
            return;
        }
        reported = unenforced;
    }
}
