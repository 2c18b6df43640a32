//! The names, labels and help texts of the proxy's metrics, and how a scrape reads each.

use weir_auth::TokenRejection;
use weir_node::admission::WaitOutcome;
use weir_telemetry::metrics::{Metric, counter, gauge, histogram};

use super::labels::{AccessOutcome, CacheResult};
use super::registry::ProxyMetrics;
use crate::telemetry::missing_client_ip::ClientIpOutcome;

impl ProxyMetrics {
    /// The metrics that a scrape exports in addition to [`ProxyMetrics::snapshot`]. To add one, add an entry such as
    /// `weir_telemetry::metrics::counter("connections_accepted", &[], "…", |it, to| to.one(it.sum(|shard| &shard.accepted)))`.
    pub const METRICS: &[Metric<Self>] = &[
        histogram(
            "confirmation_wait_seconds",
            &[],
            "Time requests spent waiting for a lease (burst protection)",
            |it, to| to.one(&it.decision_counts().waits().leases().histogram()),
        ),
        counter(
            "confirmation_waits_overdue",
            &[],
            "Requests decided without burst protection because the wait for a lease timed out",
            |it, to| to.one(it.decision_counts().waits().leases().overdue()),
        ),
        counter(
            "queue_waits",
            &["outcome"],
            "Requests that left a rule's queue: served, timed_out (denied) or client_gone",
            |it, to| {
                use WaitOutcome::{ClientGone, Served, TimedOut};
                let counts = it.decision_counts().waits().queues().outcomes();
                for end in [Served, TimedOut, ClientGone] {
                    to.emit_labeled([end.label()], counts[end as usize]);
                }
            },
        ),
        histogram(
            "queue_wait_seconds",
            &[],
            "Time requests spent in a rule's queue",
            |it, to| to.one(&it.decision_counts().waits().queues().histogram()),
        ),
        gauge(
            "memory_budget_bytes",
            &[],
            "Memory budget (`proxy.memory_bytes_max`)",
            |it, to| to.one(it.memory().bytes_max()),
        ),
        gauge(
            "memory_used_bytes",
            &[],
            "Resident anonymous memory, which counts toward the budget",
            |it, to| to.one(it.memory().used_bytes()),
        ),
        gauge(
            "memory_upload_bytes",
            &[],
            "HTTP/2 request body bytes waiting for upstreams",
            |it, to| to.one(it.memory().buffered_upload_bytes()),
        ),
        counter(
            "memory_rejected_requests",
            &[],
            "Requests rejected with 503 near the memory budget",
            |it, to| to.one(it.sum(|shard| &shard.requests_shed)),
        ),
        counter(
            "memory_closed_connections",
            &[],
            "Client connections closed because the memory budget was exceeded",
            |it, to| to.one(it.sum(|shard| &shard.connections_shed)),
        ),
        counter(
            "tokens_rejected",
            &["reason"],
            "JWTs rejected, including those of requests that continued as anonymous",
            |it, to| {
                for reason in TokenRejection::ALL {
                    let count = it.sum(|shard| &shard.jwts_rejected[*reason as usize]);
                    to.emit_labeled([reason.label()], count);
                }
            },
        ),
        counter(
            "external_auth_requests",
            &["outcome"],
            "Subrequests to external authentication services: allowed, denied or failed",
            |it, to| {
                for (index, outcome) in AccessOutcome::LABELS.into_iter().enumerate() {
                    to.emit_labeled([outcome], it.sum(|shard| &shard.external_auth[index]));
                }
            },
        ),
        counter(
            "external_auth_cache",
            &["result"],
            "Requests on routes that cache external authentication: hit, miss or stale",
            |it, to| {
                for result in CacheResult::ALL {
                    to.emit_labeled(
                        [result.label()],
                        it.sum(|shard| &shard.external_auth_cache[result as usize]),
                    );
                }
            },
        ),
        counter(
            "tls_passthrough_connections",
            &["outcome"],
            "TLS passthrough connections: allowed, denied by address, or failed to reach the upstream",
            |it, to| {
                for (index, outcome) in AccessOutcome::LABELS.into_iter().enumerate() {
                    to.emit_labeled([outcome], it.sum(|shard| &shard.tls_passthrough[index]));
                }
            },
        ),
        counter(
            "untrusted_forwarded_requests",
            &[],
            "Requests whose forwarding header was ignored, because their source is not a [trusted proxy](client-ip.md)",
            |it, to| to.one(it.sum(|shard| &shard.untrusted_forwarded_requests)),
        ),
        counter(
            "client_ip_lookups",
            &["outcome"],
            "Requests from [trusted proxies](client-ip.md) whose client address was `found`, `unusable` or `absent`, if a rule uses addresses",
            |it, to| {
                for (outcome, total) in ClientIpOutcome::LABELS.into_iter().zip(it.client_ip_lookups()) {
                    to.emit_labeled([outcome], total);
                }
            },
        ),
        counter("mirrored_requests", &[], "Requests mirrored", |it, to| {
            to.one(it.sum(|shard| &shard.requests_mirrored));
        }),
        counter(
            "mirrored_requests_refused",
            &[],
            "Requests not mirrored because too many were in flight, or the body was too large or incomplete",
            |it, to| to.one(it.sum(|shard| &shard.mirrors_skipped)),
        ),
        counter(
            "rule_cost",
            &["rule"],
            "Hits charged by a rule with `hits.usage` or `hits.response_header`, such as [tokens or money](llm.md)",
            |it, to| to.emit_per_label(&it.costs.total_cost_by_rule()),
        ),
        counter(
            "rule_cost_estimates",
            &["rule", "reason"],
            "Requests [charged an estimate](llm.md#estimates) because their cost could not be read",
            |it, to| {
                for (rule, reason, count) in it.costs.estimate_counts() {
                    to.emit_labeled([rule.as_str(), reason], count);
                }
            },
        ),
        counter(
            "rule_price_fallbacks",
            &["rule"],
            "Requests whose model had [no price of its own](llm.md#prices)",
            |it, to| to.emit_per_label(&it.costs.price_fallbacks()),
        ),
        counter(
            "requests_rate_limited",
            &["route", "upstream"],
            "Requests denied by a rate limit (status 429 unless the rule sets another)",
            |it, to| {
                let routes = it.routes.map_shards_per_key(|name, shards| {
                    let denied = shards.map(|shard| shard.rate_limited.get());
                    (name.clone(), denied.sum::<u64>())
                });
                for ((route, upstream), denied) in &routes {
                    to.emit_labeled([route.as_str(), upstream.as_str()], *denied);
                }
            },
        ),
        gauge(
            "certificate_not_before_seconds",
            &["file"],
            "Start of the validity of an active certificate, in Unix seconds",
            |it, to| {
                for (path, validity) in it.certificate_validities() {
                    to.emit_labeled([path.display().to_string().as_str()], validity.start);
                }
            },
        ),
    ];
}
