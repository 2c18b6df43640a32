//! The status and statistics of replication, for operators and tests.

use std::net::SocketAddr;
use std::time::Duration;

use weir_rules::Now;

use super::codec::Version;
use super::log::replica_logs::ReplicaLogs;
use super::log::version_log::OriginIndex;
use super::rows::origin::{LOCAL, Origin, Origins};
use super::rows::store::RowStore;
use crate::bounded::transfer::TokenTransfers;
use crate::counters::Counters;
use crate::replica::ReplicaId;
use crate::table::RowRef;

/// What one peer looks like from here.
#[derive(Clone, Debug, PartialEq)]
pub struct PeerStatus {
    /// The peer.
    pub replica: ReplicaId,
    /// Where it is reached; `None` once membership says it is dead.
    pub address: Option<SocketAddr>,
    /// Membership says it is alive.
    pub live: bool,
    /// Time since the last frame from it; `None` if there was none.
    pub last_heard: Option<Duration>,
    /// Estimated offset of its wall clock against ours, in milliseconds (positive: its clock is ahead).
    pub clock_offset_ms: Option<i64>,
    /// Rows that carry a count of it.
    pub rows: usize,
    /// Rows of it that were refused: table full, or a window outside the tolerated skew.
    pub refused: u64,
    /// Up to where its log is held.
    pub held: Version,
    /// Up to where it says it holds our log.
    pub acknowledged: Version,
    /// Changes of ours beyond that.
    pub unacknowledged: u64,
}

/// Totals since start, for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicationStats {
    /// Frames handled.
    pub frames_received: u64,
    /// Frames refused by the decoder or by a bound.
    pub frames_refused: u64,
    /// Rows merged that raised a count.
    pub rows_merged: u64,
    /// Rows refused: table full, or a window outside the tolerated skew.
    pub rows_refused: u64,
    /// Rows given a version and pushed.
    pub rows_released: u64,
    /// Rows of dead replicas that were put into our own log, because nobody else may pass them on.
    pub rows_adopted: u64,
    /// Pushes made because a row was due.
    pub pushes_due: u64,
    /// Pushes made by the tick.
    pub pushes_tick: u64,
    /// Frames sent to repair what a peer lacked.
    pub repairs: u64,
    /// Digests sent.
    pub digests: u64,
    /// Rows held now, of all replicas.
    pub rows: u64,
    /// The version of the frames sent: the newest that every live peer takes in.
    pub frame_version: u8,
}

/// What a replica claims to hold of one log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogClaim {
    /// Whose log.
    pub log: ReplicaId,
    /// Everything up to here is held; of our own log, the newest version given.
    pub confirmed: Version,
    /// Up to here it is passed on, whole, to whoever lacks it.
    pub given: Version,
    /// Rows stand in the log up to there.
    pub has_places: bool,
    /// The lowest version known to be lost here.
    pub hole: Option<Version>,
    /// Rows that carry a count of the log's owner.
    pub rows: usize,
}

/// How much a core keeps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StateSizes {
    /// Rows known.
    pub rows: usize,
    /// Windows that rows are listed under.
    pub windows: usize,
    /// Rows listed under a window, vacant places included.
    pub listed: usize,
    /// Replicas known, this one included.
    pub origins: usize,
    /// Of them, those of which a row carries a count, or in whose log one stands.
    pub origins_with_rows: usize,
    /// Entries of the longest version log.
    pub log_entries: usize,
    /// Rows of one log that wait beyond its claim, at most.
    pub pending: usize,
    /// Stretches of one log received beyond its claim, at most.
    pub received: usize,
    /// Rows without a place in a log, or that wait for one in ours.
    pub unplaced: usize,
    /// Rows that wait to be pushed.
    pub unsent: usize,
    /// Frames that wait to be sent.
    pub outbox: usize,
}

/// The parts of a core, to be read.
#[derive(Clone, Copy)]
pub(crate) struct StateView<'a> {
    pub(crate) counters: &'a Counters,
    pub(crate) rows: &'a RowStore,
    pub(crate) origins: &'a Origins,
    pub(crate) logs: &'a ReplicaLogs,
    pub(crate) transfers: &'a TokenTransfers,
}

impl StateView<'_> {
    /// The peers among `replicas` as seen from here, live first.
    pub(crate) fn peers(self, replicas: impl Iterator<Item = OriginIndex>, now: Now) -> Vec<PeerStatus> {
        let newest = self.logs.get(LOCAL).confirmed();
        let peer = |(index, origin): (OriginIndex, &Origin)| PeerStatus {
            replica: origin.id().clone(),
            address: origin.address(),
            live: origin.is_live(),
            last_heard: origin.last_heard().map(|at| now.monotonic.saturating_sub(at)),
            clock_offset_ms: origin.clock_offset_ms(),
            rows: origin.row_count(),
            refused: origin.rejected_rows(),
            held: self.logs.get(index).confirmed(),
            acknowledged: origin.acknowledged(),
            unacknowledged: newest.saturating_sub(origin.acknowledged()),
        };
        let others = replicas.filter(|index| *index != LOCAL);
        let others = others.filter_map(|index| Some((index, self.origins.get(index)?)));
        let mut peers: Vec<_> = others.map(peer).collect();
        peers.sort_by_key(|peer| !peer.live);
        peers
    }

    /// The counts of `row` by replica: ours as counted so far, and each peer's as heard.
    pub(crate) fn counts(self, row: RowRef) -> Vec<(ReplicaId, u64)> {
        let view = self.counters.view(row);
        let own = view.map(|view| (self.origins.me().clone(), view.own));
        let peers = self.rows.get(row).into_iter().flat_map(|state| state.peers());
        let peers =
            peers.filter_map(|peer| Some((self.origins.get(peer.origin())?.id().clone(), peer.count())));
        own.into_iter()
            .chain(peers)
            .filter(|(_, count)| *count > 0)
            .collect()
    }

    /// What each replica is known to have granted of `row`.
    pub(crate) fn granted(self, row: RowRef) -> Vec<(ReplicaId, u64)> {
        let granted = |(index, origin): (OriginIndex, &Origin)| {
            let grants = self.transfers.grants_of(row, index);
            let hits = grants.iter().map(|grant| grant.hits);
            (origin.id().clone(), hits.fold(0, u64::saturating_add))
        };
        let all = self.origins.sorted().map(granted);
        all.filter(|(_, hits)| *hits > 0).collect()
    }

    /// What this replica claims of every log, its own first.
    pub(crate) fn claims(self) -> Vec<LogClaim> {
        let claim = |(index, origin): (OriginIndex, &Origin)| {
            let log = self.logs.get(index);
            let given = log.claimable_to(origin.is_live());
            LogClaim {
                log: origin.id().clone(),
                confirmed: log.confirmed(),
                given,
                has_places: log.has_entries_up_to(given),
                hole: log.hole_at(),
                rows: origin.row_count(),
            }
        };
        let others = self.origins.sorted().filter(|(index, _)| *index != LOCAL);
        let all = std::iter::once((LOCAL, self.origins.local())).chain(others);
        all.map(claim).collect()
    }

    /// How much this replica keeps of rows, logs and other replicas.
    pub(crate) fn sizes(self) -> StateSizes {
        let (windows, listed) = self.rows.window_sizes();
        let mut sizes = StateSizes {
            rows: self.rows.row_count(),
            windows,
            listed,
            ..StateSizes::default()
        };
        for (index, origin) in self.origins.sorted() {
            let log = self.logs.get(index).sizes();
            sizes.origins += 1;
            let carries_rows = origin.row_count() > 0 || self.logs.get(index).has_live_rows();
            sizes.origins_with_rows += usize::from(carries_rows);
            sizes.log_entries = sizes.log_entries.max(log.entries);
            sizes.pending = sizes.pending.max(log.pending);
            sizes.received = sizes.received.max(log.ranges);
            sizes.unplaced += log.unlogged;
        }
        sizes
    }
}
