//! An authenticated peer that sends an excessive number of rows.

use std::time::Duration;

use rand::Rng;
use rand::rngs::SmallRng;
use weir_core::gossip::codec::{Body, COUNT_MAX, Delta, DeltaRow, Frame, Interval, LOG_VERSION_MAX, encode};
use weir_core::replica::{Generation, ReplicaId};
use weir_core::{KeyHash, RowKey, Rule, UnixMillis, Window};

/// The number of rows in each frame of a flood.
pub(crate) const ROWS_PER_FRAME: u64 = 24;

/// The time between two frames of a flood.
pub(crate) const FRAME_INTERVAL: Duration = Duration::from_millis(5);

/// The kind of forged rows that a flood sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FloodKind {
    /// Random keys in the current window, with low counts.
    Keys,
    /// Random keys in windows far in the future.
    Future,
    /// Random keys at very high log versions, with large gaps.
    Versions,
    /// Random keys with the maximum count.
    Counts,
    /// Random keys in the logs of replicas that do not exist.
    Logs,
    /// Random keys, in rows that the sender claims to have adopted from nonexistent replicas.
    Subjects,
}

impl FloodKind {
    /// Returns frame number `serial` of the flood.
    pub(crate) fn forge_frame(
        self,
        sender: &ReplicaId,
        rule: &Rule,
        wall: UnixMillis,
        serial: u64,
        rng: &mut SmallRng,
    ) -> Vec<u8> {
        let forged = ReplicaId {
            generation: Generation(sender.generation.0 + 1 + serial),
            ..sender.clone()
        };
        let after = match self {
            Self::Versions => LOG_VERSION_MAX / 2 + serial * 1_000_000 + serial * ROWS_PER_FRAME,
            Self::Logs => 0,
            _ => serial * ROWS_PER_FRAME,
        };
        let interval = Interval {
            after,
            to: after + ROWS_PER_FRAME,
        };
        let rows = (interval.after + 1..=interval.to).map(|version| DeltaRow {
            version,
            subject: (self == Self::Subjects).then(|| forged.clone()),
            key: self.forge_row_key(rule, wall, rng),
            count: match self {
                Self::Counts => COUNT_MAX,
                _ => rng.random_range(1..=5),
            },
            grants: Vec::new(),
        });
        let log_owner = if self == Self::Logs { &forged } else { sender };
        let delta = Delta {
            log: log_owner.clone(),
            interval,
            complete_at: interval.to,
            paused: false,
            rows: rows.collect(),
        };
        encode(&Frame {
            sender: sender.clone(),
            sent_at: wall,
            body: Body::Deltas(vec![delta]),
        })
    }

    fn forge_row_key(self, rule: &Rule, wall: UnixMillis, rng: &mut SmallRng) -> RowKey {
        let period = rule.windows.last().map(|limit| limit.period);
        let period = period.expect("a rule has a window");
        let now = period.window_at(wall);
        let length = now.end.0 - now.start.0;
        let window = match self {
            Self::Future => Window {
                start: UnixMillis(now.start.0 + 10 * length),
                end: UnixMillis(now.end.0 + 10 * length),
            },
            _ => now,
        };
        RowKey {
            rule: rule.id(period),
            window,
            // Forged keys are even, and the keys of simulated clients are odd.
            key: KeyHash(rng.random::<u128>() & !1),
        }
    }
}
