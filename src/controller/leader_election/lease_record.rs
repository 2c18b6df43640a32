//! The rules for acquiring, renewing and releasing a Lease. It does no I/O.
//!
//! As in client-go's `tools/leaderelection`, the clocks of different nodes are never compared. A node may acquire a Lease that has
//! not changed for its duration, by the node's own clock. The holder stops writing earlier than that.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;

/// The maximum duration honored for another node's Lease, so that a mistyped value cannot stop all writes.
const LEASE_DURATION_MAX: Duration = Duration::from_secs(300);

/// One node's view of the leader election Lease.
#[derive(Debug)]
pub(crate) struct Election {
    identity: String,
    lease_duration: Duration,
    /// The last observed `spec` of the Lease, and when this node first saw it.
    observed_spec: Option<(Value, Instant)>,
}

impl Election {
    /// Creates the view of the node `identity`, whose name must be unique among all processes.
    pub(crate) fn new(identity: String, duration: Duration) -> Self {
        Self {
            identity,
            lease_duration: duration,
            observed_spec: None,
        }
    }

    /// Returns whether this node may acquire or renew `lease` at `now`.
    pub(crate) fn can_acquire(&mut self, lease: &Value, now: Instant) -> bool {
        let spec = &lease["spec"];
        let since = match &self.observed_spec {
            Some((seen, since)) if seen == spec => *since,
            _ => now,
        };
        self.observed_spec = Some((spec.clone(), since));
        let seconds = spec["leaseDurationSeconds"].as_u64().unwrap_or_default();
        let duration = Duration::from_secs(seconds).min(LEASE_DURATION_MAX);
        self.is_holder(lease) || holder(lease).is_none() || now.duration_since(since) >= duration
    }

    /// Returns whether this node is the holder of `lease`.
    pub(crate) fn is_holder(&self, lease: &Value) -> bool {
        holder(lease) == Some(&self.identity)
    }

    /// Returns `lease` with this node as its holder, renewed at `time`.
    pub(crate) fn acquire(&self, mut lease: Value, time: &str) -> Value {
        let spec = &lease["spec"];
        let transitions = spec["leaseTransitions"].as_u64().unwrap_or_default();
        let (acquired, transitions) = match &spec["acquireTime"] {
            Value::String(acquired) if self.is_holder(&lease) => (acquired.clone(), transitions),
            _ => (time.to_owned(), transitions + 1),
        };
        lease["spec"] = json!({
            "holderIdentity": self.identity,
            "leaseDurationSeconds": self.lease_duration.as_secs().max(1),
            "acquireTime": acquired,
            "renewTime": time,
            "leaseTransitions": transitions,
        });
        lease
    }

    /// Returns `lease` without a holder, so that the next node need not wait for it to expire.
    pub(crate) fn release(mut lease: Value, time: &str) -> Value {
        lease["spec"] = json!({
            "leaseDurationSeconds": 1,
            "acquireTime": time,
            "renewTime": time,
            "leaseTransitions": lease["spec"]["leaseTransitions"],
        });
        lease
    }
}

/// Returns the holder identity of `lease`, if it has one.
fn holder(lease: &Value) -> Option<&str> {
    lease["spec"]["holderIdentity"]
        .as_str()
        .filter(|holder| !holder.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::now;

    const LEASE_DURATION: Duration = Duration::from_secs(15);

    fn new_election(identity: &str) -> Election {
        Election::new(identity.to_owned(), LEASE_DURATION)
    }

    #[test]
    fn a_lease_is_taken_when_it_has_not_changed_for_its_duration() {
        let (a, mut b) = (new_election("a"), new_election("b"));
        let start = now();
        let lease = a.acquire(json!({}), "1");
        assert!(!b.can_acquire(&lease, start));
        assert!(!b.can_acquire(&lease, start + LEASE_DURATION - Duration::from_millis(1)));
        // A renewed lease is new to each observer, regardless of its timestamps.
        let lease = a.acquire(lease, "2");
        assert!(!b.can_acquire(&lease, start + LEASE_DURATION));
        assert!(!b.can_acquire(&lease, start + LEASE_DURATION * 2 - Duration::from_millis(1)));
        assert!(b.can_acquire(&lease, start + LEASE_DURATION * 2));
    }

    #[test]
    fn a_lease_that_was_given_up_is_free_at_once() {
        let (a, mut b) = (new_election("a"), new_election("b"));
        let lease = a.acquire(json!({"metadata": {"resourceVersion": "7"}}), "1");
        assert!(!b.can_acquire(&lease, now()));
        let lease = Election::release(lease, "2");
        assert!(b.can_acquire(&lease, now()));
        assert_eq!(lease["metadata"]["resourceVersion"], "7");
    }

    #[test]
    fn who_renews_a_lease_does_not_acquire_it_again() {
        let (mut a, b) = (new_election("a"), new_election("b"));
        let lease = a.acquire(json!({}), "1");
        assert!(a.can_acquire(&lease, now()));
        let lease = a.acquire(lease, "2");
        assert_eq!(lease["spec"]["acquireTime"], "1");
        assert_eq!(lease["spec"]["renewTime"], "2");
        assert_eq!(lease["spec"]["leaseTransitions"], 1);
        let lease = b.acquire(lease, "3");
        assert_eq!(lease["spec"]["acquireTime"], "3");
        assert_eq!(lease["spec"]["leaseTransitions"], 2);
    }

    #[test]
    fn a_lease_for_ever_is_not_respected_for_ever() {
        let mut b = new_election("b");
        let lease = json!({"spec": {"holderIdentity": "a", "leaseDurationSeconds": 1_000_000_000}});
        let start = now();
        assert!(!b.can_acquire(&lease, start));
        assert!(b.can_acquire(&lease, start + LEASE_DURATION_MAX));
    }
}
