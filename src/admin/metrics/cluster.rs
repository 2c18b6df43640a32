//! The metrics of gossip, discovery, replication, bounded mode and the audit.

use std::time::Duration;

use weir_telemetry::metrics::{Metric, counter, gauge, histogram};

use super::Metrics;

pub(super) const GOSSIP_METRICS: &[Metric<Metrics>] = &[
    counter(
        "gossip_datagrams",
        &["direction"],
        "Gossip datagrams sent and received",
        |it, to| {
            let (received, sent) = (it.gossip.datagrams_received, it.gossip.datagrams_sent);
            to.emit_per_label(&[("received", received), ("sent", sent)]);
        },
    ),
    counter(
        "gossip_bytes",
        &["direction"],
        "Gossip bytes sent and received, including encryption overhead",
        |it, to| {
            let stats = &it.gossip;
            to.emit_per_label(&[("received", stats.bytes_received), ("sent", stats.bytes_sent)]);
        },
    ),
    counter(
        "gossip_dropped",
        &["reason"],
        "Gossip datagrams dropped",
        |it, to| to.emit_per_label(&it.gossip.dropped),
    ),
    gauge("peers_live", &[], "Number of live peers", |it, to| {
        to.one(it.peers_live);
    }),
    gauge(
        "peer_clock_offset_seconds",
        &["peer"],
        "Clock offset of a peer relative to this node; positive if the peer is ahead",
        |it, to| {
            for (peer, offset) in &it.peer_clock_offsets_ms {
                to.emit_labeled([peer.as_str()], millis_to_seconds(*offset));
            }
        },
    ),
    gauge(
        "peer_silence_seconds",
        &["peer"],
        "Time since the last message from a live peer; its counts may be stale by this much",
        |it, to| {
            for (peer, silence) in &it.peer_silences_ms {
                to.emit_labeled([peer.as_str()], millis_to_seconds(*silence));
            }
        },
    ),
    gauge(
        "peer_unacknowledged_changes",
        &["peer"],
        "Local counter changes that a live peer has not acknowledged; 0 when in sync",
        |it, to| to.emit_per_label(&it.peer_unacknowledged),
    ),
    gauge(
        "config_mismatch",
        &[],
        "Number of live peers whose configuration digest differs from this node's",
        |it, to| to.one(it.config_mismatches),
    ),
];

pub(super) const DISCOVERY_METRICS: &[Metric<Metrics>] = &[
    gauge(
        "discovery_addresses",
        &[],
        "Number of addresses resolved from seeds and DNS names, including this node's",
        |it, to| to.one(it.discovery.addresses),
    ),
    counter(
        "discovery_lookups",
        &["outcome"],
        "DNS lookups for peer discovery",
        |it, to| to.emit_per_label(&it.discovery.lookups),
    ),
    gauge(
        "discovery_name_failing",
        &["name"],
        "1 if the last DNS lookup of a discovery name returned no address",
        |it, to| {
            for (name, is_failing) in &it.discovery.names_failing {
                to.emit_labeled([name.as_str()], *is_failing);
            }
        },
    ),
    gauge(
        "alone_seconds",
        &[],
        "Time since this node last had a live peer; 0 while it has one",
        |it, to| to.one(it.discovery.alone_seconds),
    ),
];

pub(super) const REPLICATION_METRICS: &[Metric<Metrics>] = &[
    gauge(
        "replication_rows",
        &[],
        "Number of replicated counter rows stored, across all nodes",
        |it, to| to.one(it.replication.rows),
    ),
    counter(
        "replication_frames",
        &["outcome"],
        "Replication frames received and rejected",
        |it, to| {
            let (received, refused) = (it.replication.frames_received, it.replication.frames_refused);
            to.emit_per_label(&[("received", received), ("refused", refused)]);
        },
    ),
    counter(
        "replication_rows_received",
        &["outcome"],
        "Received counter rows that raised a count or were rejected",
        |it, to| {
            let stats = &it.replication;
            to.emit_per_label(&[("raised", stats.rows_merged), ("refused", stats.rows_refused)]);
        },
    ),
    counter(
        "replication_pushes",
        &["cause"],
        "Pushes of local counter rows to peers",
        |it, to| {
            let stats = &it.replication;
            to.emit_per_label(&[("due", stats.pushes_due), ("tick", stats.pushes_tick)]);
        },
    ),
    counter(
        "replication_rows_adopted",
        &[],
        "Counter rows of dead nodes that this node took over replicating",
        |it, to| to.one(it.replication.rows_adopted),
    ),
    gauge(
        "replication_frame_version",
        &[],
        "Version of the frames that carry counts: the highest that all live peers support, at most 3",
        |it, to| to.one(u64::from(it.replication.frame_version)),
    ),
    counter(
        "replication_repairs",
        &[],
        "Repair frames sent to peers that missed updates",
        |it, to| to.one(it.replication.repairs),
    ),
];

pub(super) const ROSTER_METRICS: &[Metric<Metrics>] = &[
    gauge(
        "roster_members",
        &[],
        "Number of nodes in the bounded mode roster, including this one",
        |it, to| to.one(it.roster.members),
    ),
    gauge(
        "roster_members_missing",
        &[],
        "Number of roster members that are dead or do not list this node in their roster",
        |it, to| to.one(it.roster.members_missing),
    ),
    counter(
        "shares_decided",
        &[],
        "Windows for which this node was allocated a share of the allowance",
        |it, to| to.one(it.roster.shares_decided),
    ),
    gauge(
        "shares_blocked",
        &[],
        "Number of current bounded mode windows in which this node has no share",
        |it, to| to.one(it.roster.shares_blocked),
    ),
    gauge(
        "estates_inherited",
        &[],
        "Number of departed nodes whose allowance was handed off to this node",
        |it, to| to.one(it.roster.inherited),
    ),
    counter(
        "records_malformed",
        &[],
        "Malformed roster and handoff records received from peers",
        |it, to| to.one(it.records_malformed),
    ),
];

pub(super) const TOKEN_METRICS: &[Metric<Metrics>] = &[
    counter(
        "rights_asks",
        &[],
        "Allowance requests sent to peers, including retries",
        |it, to| to.one(it.transfers.asks),
    ),
    counter(
        "rights_asks_empty",
        &[],
        "Allowance requests that a peer answered with none left",
        |it, to| to.one(it.transfers.answers_empty),
    ),
    counter(
        "rights_moved",
        &["direction"],
        "Allowance granted to and received from peers, in hits",
        |it, to| {
            let transfers = &it.transfers;
            to.emit_per_label(&[("granted", transfers.granted), ("received", transfers.received)]);
        },
    ),
    gauge(
        "rights_rows",
        &[],
        "Number of counters with allowance transfers or requests",
        |it, to| to.one(it.transfers.rows),
    ),
    gauge(
        "rights_rows_exhausted",
        &[],
        "Number of counters with allowance transfers or requests for which no live node has any left",
        |it, to| to.one(it.transfers.exhausted),
    ),
    counter(
        "rights_waits_started",
        &[],
        "Requests that started waiting for allowance",
        |it, to| to.one(it.waits.started),
    ),
    counter(
        "rights_waits_turned_away",
        &[],
        "Requests that could not wait for allowance because the wait queue was full",
        |it, to| to.one(it.waits.turned_away),
    ),
    counter(
        "rights_waits",
        &["outcome"],
        "Completed waits for allowance",
        |it, to| to.emit_per_label(&it.waits.ended),
    ),
    histogram(
        "rights_wait_seconds",
        &[],
        "Time requests spent waiting for allowance",
        |it, to| to.one(&it.waits.duration),
    ),
    counter(
        "denied_short_of_rights",
        &[],
        "Requests denied because this node had no allowance, although peers may have had some",
        |it, to| to.one(it.waits.denied_short),
    ),
    counter(
        "denied_without_share",
        &[],
        "Requests denied because this node had no share in a bounded mode window",
        |it, to| to.one(it.waits.denied_without_share),
    ),
];

pub(super) const AUDIT_METRICS: &[Metric<Metrics>] = &[
    gauge(
        "window_admitted",
        &["rule", "period", "mode"],
        "Hits admitted cluster-wide in the last completed window",
        |it, to| {
            for sample in &it.audited {
                let mode = sample.mode.to_string();
                to.emit_labeled([sample.rule.as_str(), &sample.period, &mode], sample.admitted);
            }
        },
    ),
    gauge(
        "window_excess_ratio",
        &["rule", "period", "mode"],
        "Highest per-key overshoot in the last completed window, as a fraction of the limit",
        |it, to| {
            for sample in &it.audited {
                let mode = sample.mode.to_string();
                to.emit_labeled([sample.rule.as_str(), &sample.period, &mode], sample.excess_ratio);
            }
        },
    ),
    counter(
        "excess_hits",
        &["rule", "period", "mode"],
        "Hits admitted cluster-wide in excess of limits, in completed windows",
        |it, to| {
            for sample in &it.audited_excess {
                let mode = sample.mode.to_string();
                to.emit_labeled([sample.rule.as_str(), &sample.period, &mode], sample.hits);
            }
        },
    ),
];

/// Converts milliseconds to seconds.
fn millis_to_seconds(millis: i64) -> f64 {
    let seconds = Duration::from_millis(millis.unsigned_abs()).as_secs_f64();
    if millis < 0 { -seconds } else { seconds }
}
