//! The wall-clock time of each peer's last frame. It is converted from the monotonic clock once, so that a later step of the wall
//! clock cannot move the gap of a crash.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use weir_core::UnixMillis;
use weir_core::membership::Member;
use weir_core::replica::ReplicaId;

/// The variation between two readings of the arrival of one frame.
const READING_JITTER: Duration = Duration::from_secs(1);

/// The arrival of the last frame of each member, by both clocks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LastFrames(BTreeMap<ReplicaId, (Instant, UnixMillis)>);

impl LastFrames {
    /// Records the new frames of `members`, given the time since the last one of each, and forgets other processes.
    pub(crate) fn update(
        &mut self,
        members: &[Member],
        silence_of: impl Fn(&Member) -> Option<Duration>,
        (monotonic, wall): (Instant, UnixMillis),
    ) {
        let last_frames = members.iter().filter_map(|member| {
            let read = silence_of(member).and_then(|it| Some((monotonic.checked_sub(it)?, wall.minus(it))));
            let known = self.0.get(&member.replica).copied();
            let new = read
                .filter(|read| known.is_none_or(|known| member.live && read.0 > known.0 + READING_JITTER));
            Some((member.replica.clone(), new.or(known)?))
        });
        self.0 = last_frames.collect();
    }

    /// Returns whether a frame of `replica` has been recorded.
    pub(crate) fn contains(&self, replica: &ReplicaId) -> bool {
        self.0.contains_key(replica)
    }

    /// Returns the time of the last frame of `replica`, or its start time if no frame has arrived.
    pub(crate) fn time_of(&self, replica: &ReplicaId) -> UnixMillis {
        self.0
            .get(replica)
            .map_or(super::started_at(replica), |(_, wall)| *wall)
    }
}
