//! Every kind of limit, and the options of a request, on local limiters and across nodes.

use std::pin::pin;

use cluster_tests::{DEADLINE, wait_until};
use futures_util::FutureExt as _;
use weir_embed::{Denial, Error, RateLimiter};

use crate::cluster::start_cluster;

pub(crate) async fn start_local_limiter(limits: &[&str]) -> RateLimiter {
    let builder = RateLimiter::local().rule("r", "consumer", limits.iter().copied());
    builder.start().await.unwrap()
}

async fn check_and_get_denial(limiter: &RateLimiter, cost: u32) -> Option<Denial> {
    let decision = limiter.request("r", "alice").cost(cost).check().await;
    decision.unwrap().denial()
}

fn peek_remaining(limiter: &RateLimiter) -> u64 {
    limiter.request("r", "alice").peek().unwrap().remaining()
}

#[tokio::test]
async fn a_cost_is_counted_whole_or_not_at_all_and_a_peek_counts_nothing() {
    for limit in ["10/year", "1/day burst 10"] {
        let limiter = start_local_limiter(&[limit]).await;
        let request = limiter.request("r", "alice");
        assert_eq!(
            check_and_get_denial(&limiter, 11).await,
            Some(Denial::CostTooHigh),
            "{limit}"
        );
        assert_eq!(check_and_get_denial(&limiter, 7).await, None, "{limit}");
        assert_eq!(
            check_and_get_denial(&limiter, 4).await,
            Some(Denial::Limit),
            "{limit}"
        );
        assert!(!request.cost(4).peek().unwrap().is_admitted(), "{limit}");
        assert!(request.cost(3).peek().unwrap().is_admitted(), "{limit}");
        assert_eq!(peek_remaining(&limiter), 3, "{limit}");
        assert_eq!(check_and_get_denial(&limiter, 3).await, None, "{limit}");
        assert!(matches!(
            request.cost(0).check().await,
            Err(Error::UnsupportedRule { .. })
        ));
        let counts = limiter.counts();
        assert_eq!((counts.admitted(), counts.denied()), (2, 2), "{limit}");
        assert_eq!(limiter.counts_of("r").unwrap(), counts, "{limit}");
    }
}

#[tokio::test]
async fn a_permit_holds_its_slot_until_it_is_dropped_and_a_queued_request_gets_it() {
    let limiter = start_local_limiter(&["1 concurrent", "queue 1 for 5m"]).await;
    let request = limiter.request("r", "alice");
    let permit = request.acquire().await.unwrap().unwrap();
    let mut queued = pin!(request.acquire());
    assert!((&mut queued).now_or_never().is_none());
    let beyond_queue = request.acquire().await.unwrap().unwrap_err();
    assert_eq!(beyond_queue.denial(), Some(Denial::Concurrency));
    assert!(limiter.request("r", "bob").acquire().await.unwrap().is_ok());
    drop(permit);
    assert!(
        tokio::time::timeout(DEADLINE, queued)
            .await
            .unwrap()
            .unwrap()
            .is_ok()
    );
    assert_eq!(limiter.problems(), []);

    let error = request.check().await.unwrap_err().to_string();
    assert!(error.contains("use `acquire`"), "{error}");
}

#[tokio::test]
async fn a_queue_paces_requests_instead_of_denying_them() {
    let limiter = start_local_limiter(&["20/second burst 1", "queue 10 for 1m"]).await;
    for _ in 0..4 {
        assert_eq!(check_and_get_denial(&limiter, 1).await, None);
    }
}

#[tokio::test]
async fn repeated_denials_ban_a_key() {
    let limiter = start_local_limiter(&["1/year", "ban 1h after 2/day"]).await;
    let mut denials = Vec::new();
    for _ in 0..4 {
        denials.push(check_and_get_denial(&limiter, 1).await);
    }
    assert_eq!(
        denials,
        [
            None,
            Some(Denial::Limit),
            Some(Denial::Limit),
            Some(Denial::Banned)
        ]
    );
    assert!(crate::admits(&limiter, "r", "bob").await);
}

#[tokio::test]
async fn a_tier_replaces_the_limits_of_its_rule() {
    let builder = RateLimiter::local().rule("r", "consumer", ["1/year"]);
    let builder = builder
        .tier("r", "pro", ["3/year"])
        .tier("r", "max", ["1/day burst 9"]);
    let limiter = builder.start().await.unwrap();
    let request = limiter.request("r", "alice");
    for (tier, limit) in [(None, 1), (Some("pro"), 3), (Some("max"), 9)] {
        let decision = request.tier(tier).check().await.unwrap();
        assert_eq!((decision.limit(), decision.remaining()), (limit, limit - 1));
    }
    assert_eq!(limiter.counts_of("r").unwrap().admitted(), 3);
    assert!(matches!(request.tier("por").peek(), Err(Error::UnknownRule(name)) if name == "r/por"));

    let error = RateLimiter::local().tier("s", "pro", ["3/year"]).start().await;
    assert!(
        error
            .unwrap_err()
            .to_string()
            .contains("Builder::tier: unknown rule `s`")
    );
}

#[tokio::test]
async fn a_permit_corrects_its_cost_in_a_bucket_and_in_refundable_windows() {
    let windows = RateLimiter::local()
        .rule("r", "consumer", ["10/year"])
        .refundable("r");
    for limiter in [
        windows.start().await.unwrap(),
        start_local_limiter(&["1/day burst 10"]).await,
    ] {
        let acquire = async || {
            limiter
                .request("r", "alice")
                .cost(4)
                .acquire()
                .await
                .unwrap()
                .unwrap()
        };
        let permit = acquire().await;
        assert_eq!(peek_remaining(&limiter), 6);
        permit.refund().unwrap();
        assert_eq!(peek_remaining(&limiter), 10);
        acquire().await.settle(1).unwrap();
        assert_eq!(peek_remaining(&limiter), 9);
        drop(acquire().await);
        assert_eq!(peek_remaining(&limiter), 5);
        acquire().await.settle(5).unwrap();
        assert_eq!(check_and_get_denial(&limiter, 1).await, Some(Denial::Limit));
    }

    let plain = start_local_limiter(&["10/year"]).await;
    let permit = plain.request("r", "alice").acquire().await.unwrap().unwrap();
    assert!(
        permit
            .refund()
            .unwrap_err()
            .to_string()
            .contains("Builder::refundable")
    );
    assert_eq!(peek_remaining(&plain), 9);
}

#[tokio::test]
async fn slots_and_refunds_are_shared_by_all_nodes() {
    for limit in ["2 concurrent", "2/year", "1/day burst 2"] {
        let nodes = start_cluster(3, |builder| match limit {
            "2/year" => builder.rule("r", "consumer", [limit]).refundable("r"),
            _ => builder.rule("r", "consumer", [limit]),
        })
        .await;
        // A released slot or a refund takes a moment to reach the arbiter.
        let acquire = async |node: usize| {
            wait_until(limit, DEADLINE, async || {
                let permit = nodes[node].request("r", "alice").acquire().await.unwrap();
                permit.map_err(|denial| format!("{denial:?}"))
            })
            .await
        };
        let (first, _second) = (acquire(0).await, acquire(1).await);
        let third = nodes[2].request("r", "alice").acquire().await.unwrap();
        let timeouts: u64 = nodes.iter().map(RateLimiter::lease_timeouts).sum();
        assert!(third.is_err() || timeouts > 0, "{limit}");
        drop(third);
        first.refund().unwrap();
        drop(acquire(2).await);
    }
}
