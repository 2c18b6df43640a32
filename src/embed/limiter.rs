//! The handle that an application holds.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use http::request::Parts;
use weir_telemetry::clock::wall_clock;

use crate::node::Node;
use crate::{Counts, Decision, Error, Problem, RateLimitLayer};

/// A running node of a rate limiting cluster. Clones share the node.
///
/// Call [`RateLimiter::shutdown`] before the process exits. Dropping the last clone and layer stops the node abruptly, and peers
/// report it as unreachable.
#[derive(Clone)]
pub struct RateLimiter {
    pub(crate) node: Arc<Node>,
}

impl RateLimiter {
    /// Decides one request under `rule`, and counts it if it is admitted.
    ///
    /// `key` is the value that the rule counts by: an IP address, a header, cookie or claim value, or a consumer name. A rule that
    /// counts by `all` ignores it.
    ///
    /// Far from the limit, this does not wait. Near the limit, it can wait for a peer, so that simultaneous requests on several
    /// nodes do not exceed the limit together. It also waits in the rule's queue. Dropping the future cancels the wait.
    ///
    /// For a cost, a tier, a concurrency limit, a refund or a peek, use [`RateLimiter::request`].
    ///
    /// # Errors
    /// [`Error::UnknownRule`], [`Error::UnsupportedRule`], [`Error::InvalidKey`] or [`Error::Stopped`].
    pub async fn check(&self, rule: &str, key: &str) -> Result<Decision, Error> {
        self.request(rule, key).check().await
    }

    /// Returns a tower layer that counts each request under all of `rules` or, if one denies it, under none.
    ///
    /// The rules may count by `ip`, `header:NAME` or `all`. `client_ip` returns the client address, which each framework stores in
    /// its own request extension. It is also called for a request that lacks the header of a rule.
    /// [`RateLimiter::layer_builder`] has more options.
    ///
    /// # Errors
    /// [`Error::NoRules`], [`Error::UnknownRule`] or [`Error::UnsupportedRule`].
    pub fn layer(
        &self,
        rules: impl IntoIterator<Item: AsRef<str>>,
        client_ip: impl Fn(&Parts) -> Option<IpAddr> + Send + Sync + 'static,
    ) -> Result<RateLimitLayer, Error> {
        self.layer_builder(rules).client_ip(client_ip).build()
    }

    /// Returns the decisions of this node. Requests that a layer exempts count as admitted.
    #[must_use]
    pub fn counts(&self) -> Counts {
        let totals = self.node.decision_counts.totals();
        Counts {
            admitted: totals.admitted,
            denied: totals.denied,
        }
    }

    /// Returns the decisions of this node under `rule` and its tiers. A denial counts only for the rule that caused it.
    ///
    /// # Errors
    /// [`Error::UnknownRule`] or [`Error::UnsupportedRule`].
    pub fn counts_of(&self, rule: &str) -> Result<Counts, Error> {
        let rule = self.node.rules.get(rule)?;
        let stats = self.node.cluster_node.monitor().rule_stats();
        let tiers = rule.tiers.values().chain([&rule.base_tier]);
        let mut counts = Counts::default();
        for rule_stats in tiers.filter_map(|tier| stats.get(&tier.rule.name)) {
            counts.admitted += rule_stats.admitted.unwrap_or(0);
            counts.denied += rule_stats.denied.values().sum::<u64>();
        }
        Ok(counts)
    }

    /// Returns the gossip address that is advertised to peers, with the actual port if port 0 was configured. It is `0.0.0.0:0`
    /// for a [local](RateLimiter::local) limiter.
    #[must_use]
    pub fn gossip_address(&self) -> SocketAddr {
        self.node.cluster_node.cluster().gossip_address()
    }

    /// Returns the number of reachable peers. With none, this node enforces the whole limit on its own.
    #[must_use]
    pub fn live_peers(&self) -> usize {
        let members = self.node.cluster_node.cluster().members();
        members.iter().filter(|member| member.is_staying_peer()).count()
    }

    /// Returns the number of requests that were decided without burst protection because a peer did not answer in time.
    #[must_use]
    pub fn lease_timeouts(&self) -> u64 {
        self.node.decision_counts.waits().leases().overdue()
    }

    /// Returns the current reasons why limits are not enforced as written, for a health check or a metric. Each is also logged as
    /// a `tracing` warning.
    #[must_use]
    pub fn problems(&self) -> Vec<Problem> {
        let (counts, member) = (&self.node.decision_counts, &self.node.cluster_node);
        let unenforced = || counts.unenforced_rules(&member.limiter().rules(), wall_clock());
        Problem::from_detected(member.monitor().problems(), unenforced)
    }

    /// Sends the final counts, waits up to three seconds for peers to acknowledge them, and leaves the cluster.
    ///
    /// Call it after in-flight requests have finished. Later checks fail with [`Error::Stopped`], and layers return 503.
    ///
    /// # Errors
    /// [`Error::ShutdownTimedOut`] if a peer did not acknowledge, or [`Error::Stopped`] if the node had already stopped.
    pub async fn shutdown(&self) -> Result<(), Error> {
        self.node.leave_cluster().await
    }
}

impl fmt::Debug for RateLimiter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RateLimiter")
            .field("node_id", &self.node.config.node_id)
            .finish_non_exhaustive()
    }
}
