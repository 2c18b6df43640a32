//! The metrics of the node itself: version, readiness, sync mode, counter table, certificates and reloads.

use std::sync::atomic::Ordering::Relaxed;

use weir_core::SyncMode;
use weir_telemetry::metrics::{Metric, counter, gauge};

use super::Metrics;

const SYNC_MODES: [SyncMode; 3] = [SyncMode::Local, SyncMode::Gossip, SyncMode::Bounded];

pub(super) const NODE_METRICS: &[Metric<Metrics>] = &[
    gauge(
        "build_info",
        &["version"],
        "Weir version; the value is always 1",
        |_, to| to.emit_labeled([env!("CARGO_PKG_VERSION")], 1),
    ),
    gauge(
        "ready",
        &[],
        "1 if the node is ready to receive traffic",
        |it, to| to.one(it.ready),
    ),
    gauge(
        "sync_mode",
        &["mode"],
        "1 for the active cluster-wide sync mode, 0 for the others",
        |it, to| {
            for mode in SYNC_MODES {
                to.emit_labeled([mode.to_string().as_str()], mode == it.mode);
            }
        },
    ),
    counter(
        "log_dropped",
        &[],
        "Log lines dropped because standard error was [stalled or closed](operations.md#blocked-output)",
        |_, to| {
            to.one(weir_telemetry::output::log_output().map_or(0, |log| log.dropped_lines().load(Relaxed)));
        },
    ),
];

pub(super) const TRANSPORT_METRICS: &[Metric<Metrics>] = &[
    counter(
        "connections_refused",
        &[],
        "Client connections rejected by the per-client connection limit",
        |it, to| to.one(it.connections_refused),
    ),
    counter(
        "tls_handshakes",
        &[],
        "Completed TLS handshakes with clients",
        |it, to| to.one(it.tls_handshakes),
    ),
    counter(
        "transport_failures",
        &["reason"],
        "Client connections that failed during the PROXY protocol header or TLS handshake",
        |it, to| to.emit_per_label(&it.transport_failures),
    ),
    counter(
        "certificate_reloads",
        &["outcome"],
        "Reloads of changed certificate files",
        |it, to| to.emit_per_label(&it.certificate_reloads),
    ),
    gauge(
        "certificates_refused",
        &[],
        "Number of listeners and upstreams that use their previous certificates because the current \
         files are invalid",
        |it, to| to.one(it.certificates_refused),
    ),
    counter(
        "config_reloads",
        &["outcome"],
        "Configuration reloads",
        |it, to| to.emit_per_label(&it.config_reloads),
    ),
    gauge(
        "config_last_reload_successful",
        &[],
        "1 if the last configuration reload succeeded, 0 if it was rejected",
        |it, to| to.one(!it.config_is_refused),
    ),
    gauge(
        "client_resets",
        &[],
        "Number of current windows in which a client's counter was reset",
        |it, to| to.one(it.client_resets),
    ),
    gauge(
        "limits_changed",
        &[],
        "Number of rules with a runtime change",
        |it, to| to.one(it.limits_changed),
    ),
    counter(
        "snapshots",
        &["outcome"],
        "Attempts to write a snapshot of long-window counters",
        |it: &Metrics, to| {
            let snapshots = it.snapshots.unwrap_or_default();
            to.emit_per_label(&[("written", snapshots.written), ("failed", snapshots.failed)]);
        },
    )
    .only_where(has_snapshots),
    gauge(
        "snapshot_counts",
        &[],
        "Number of counters in the last snapshot",
        |it: &Metrics, to| to.one(it.snapshots.unwrap_or_default().rows),
    )
    .only_where(has_snapshots),
    gauge(
        "snapshot_timestamp_seconds",
        &[],
        "Start time of the last snapshot, in Unix seconds",
        |it: &Metrics, to| to.one(it.snapshots.unwrap_or_default().written_at.0 / 1_000),
    )
    .only_where(has_snapshots),
    gauge(
        "certificate_not_after_seconds",
        &["file"],
        "Expiry time of an active certificate, in Unix seconds",
        |it, to| to.emit_per_label(&it.certificate_ends),
    ),
];

pub(super) const KEY_METRICS: &[Metric<Metrics>] = &[
    gauge(
        "keys_live",
        &[],
        "Number of counters in the counter table",
        |it, to| to.one(it.keys_live),
    ),
    counter(
        "keys_evicted",
        &[],
        "Counters evicted from the counter table to free space",
        |it, to| to.one(it.keys_evicted),
    ),
    counter(
        "keys_refused",
        &[],
        "Counters not created because the counter table was full",
        |it, to| to.one(it.keys_refused),
    ),
    counter(
        "keys_overflowed",
        &[],
        "Requests under bounded mode rules that could not be counted because the counter table was full",
        |it, to| to.one(it.keys_overflowed),
    ),
];

fn has_snapshots(it: &Metrics) -> bool {
    it.snapshots.is_some()
}
