//! The findings about bursts that can exceed a limit.

use cluster_tests::remedies::Case;
use cluster_tests::remedies::Step::{
    AwaitFinding, AwaitHealthy, Edit, Latency, PathMtu, Pause, Restart, Resume, Send,
};

use super::{A, B, BOTH};

const TWO: Case = Case {
    nodes: 2,
    config: "sync: {mode: gossip}\nrules: [{name: r, by: path, windows: 2/hour}]",
    ..Case::ONE
};
const PINNED_FRAMES: Case = Case {
    prepare: &[Edit(B, "mode: gossip", "frame_version: 4")],
    says: &["remove `sync.frame_version` from all nodes and restart them"],
    remedy: &[Edit(B, "sync: {frame_version: 4}", ""), Restart(B)],
    ..TWO
};
/// The pause of a node that its peer asks for leases. It has ended when the remedy is applied.
const PAUSED_PEER: Case = Case {
    urgency: "note",
    provoke: &[
        AwaitHealthy,
        Pause(1),
        Send(A, 20, ""),
        AwaitFinding("burst-protection-takeover"),
        Resume(1),
    ],
    ..TWO
};

cases!({
    a_pinned_frame_version_is_removed: Case {
        code: "burst-protection-old-frame-version",
        urgency: "note",
        ..PINNED_FRAMES
    },
    a_pinned_frame_version_that_splits_token_buckets_is_removed: Case {
        code: "burst-protection-limits-not-shared",
        config: "sync: {mode: gossip}\nrules: [{name: r, by: all, rate: 10/second}]",
        ..PINNED_FRAMES
    },
} slow: {
    datagrams_are_made_smaller: Case {
        code: "burst-protection-large-datagrams-dropped",
        provoke: &[AwaitHealthy, PathMtu(1_000)],
        says: &["lower `sync.datagram_bytes` on all nodes and restart them"],
        remedy: &[Edit(BOTH, "mode: gossip", "datagram_bytes: 900"), Restart(BOTH)],
        ..TWO
    },
    a_short_wait_is_removed: Case {
        code: "burst-protection-wait-too-short",
        urgency: "soon",
        prepare: &[Edit(BOTH, "mode: gossip", "confirmation_wait: 50ms"), Latency(80)],
        says: &["remove the setting or raise it, and restart"],
        remedy: &[Edit(BOTH, "sync: {confirmation_wait: 50ms}", ""), Restart(BOTH)],
        ..TWO
    },
    distant_nodes_that_serve_envoy_use_bounded_mode: Case {
        code: "burst-protection-service-wait-too-short",
        urgency: "soon",
        config: "sync: {mode: gossip}\n\
                 ratelimit: {listen: '127.0.0.1:0', domains: [{domain: d, descriptors: [{key: k, windows: 5/minute}]}]}",
        prepare: &[Latency(40)],
        says: &["use bounded mode"],
        remedy: &[Edit(BOTH, "gossip", "bounded"), Restart(BOTH)],
        ..TWO
    },
    timeouts_end_a_minute_after_a_delay: Case {
        code: "burst-protection-timeouts",
        prepare: &[Edit(BOTH, "mode: gossip", "confirmation_wait: 100ms")],
        provoke: &[AwaitHealthy, Latency(150), Send(A, 10, ""), Send(A, 10, ""), Latency(0)],
        says: &["check for packet loss and CPU throttling"],
        ..PAUSED_PEER
    },
    a_stall_ends_a_minute_after_a_pause: Case {
        code: "burst-protection-stalled",
        says: &["virtual machine pauses"],
        ..PAUSED_PEER
    },
    a_takeover_ends_a_minute_after_a_pause: Case {
        code: "burst-protection-takeover",
        says: &["if that node has not crashed or stalled"],
        ..PAUSED_PEER
    },
});
