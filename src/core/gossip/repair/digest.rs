//! Builds digests of the log versions that this node holds, and finds the ranges that a peer lacks from the peer's digest
//! (Scuttlebutt, van Renesse et al. 2008; delta-CRDT intervals, Almeida et al. 2018).
//!
//! A *range page* covers all logs between two IDs, and implies that unlisted logs are not held. A *list page* covers only the
//! logs that it lists.

use std::time::Duration;

use crate::gossip::codec::{self, Digest, DigestEntry, Interval, Version};
use crate::gossip::config::ReplicationConfig;
use crate::gossip::log::replica_logs::ReplicaLogs;
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::{LOCAL, Origin, Origins};
use crate::replica::ReplicaId;

/// Received ranges shorter than this are resent instead of skipped, because an extra frame costs more than the rows of a few
/// versions.
const SKIPPABLE_RANGE_VERSIONS_MIN: Version = 32;

/// The interval between digests for nodes that hold the same versions.
const IDLE_DIGEST_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum number of former replicas for which a tick's digest still covers all logs. Above it, each tick lists the active
/// logs, and the logs of former replicas are covered round robin.
const FORMER_REPLICAS_LISTED_MAX: usize = 16;

/// Builds the pages of digests. Each page fits in one frame.
#[derive(Debug, Default)]
pub(crate) struct DigestWriter {
    /// The bytes available for the entries of a page.
    page_bytes: usize,
    /// The maximum number of pages that a tick sends.
    pages_per_tick: usize,
    /// The next digest begins after the log of this replica.
    cursor: Option<ReplicaId>,
    /// The cursor of [`DigestWriter::next_inactive_logs_page`].
    inactive_logs_cursor: Option<ReplicaId>,
    /// The time at which the last page for the logs of former replicas was built.
    inactive_page_sent_at: Duration,
    /// The pages of the last tick.
    last_pages: Vec<Digest>,
    /// The time at which the pages of a tick last changed.
    unchanged_since: Duration,
}

impl DigestWriter {
    pub(crate) fn new(me: &ReplicaId, config: &ReplicationConfig) -> Self {
        Self {
            page_bytes: config.frame_bytes_max.saturating_sub(codec::digest_bytes(me)),
            pages_per_tick: config.digest_pages,
            ..Self::default()
        }
    }

    /// Returns the range pages of all logs.
    pub(crate) fn all_pages(&self, origins: &Origins, logs: &ReplicaLogs) -> Vec<Digest> {
        self.range_pages((origins, logs), (None, None), usize::MAX)
    }

    /// Returns the pages that cover the same logs as the `page` of a peer.
    pub(crate) fn reply_to(&self, page: &Digest, origins: &Origins, logs: &ReplicaLogs) -> Vec<Digest> {
        if !is_list_page(page) {
            let range = (page.above.as_ref(), page.up_to.as_ref());
            return self.range_pages((origins, logs), range, usize::MAX);
        }
        let entries = page.entries.iter().map(|entry| {
            let known = origins.index_of(&entry.log);
            let known = known.and_then(|index| Some(logs.get(index).to_digest_entry(origins.get(index)?)));
            known.unwrap_or_else(|| DigestEntry {
                log: entry.log.clone(),
                confirmed: 0,
                received: Vec::new(),
            })
        });
        let (pages, _) = self.paginate(entries, usize::MAX);
        pages.into_iter().map(build_list_page).collect()
    }

    /// Returns one range page that begins with `log`.
    pub(crate) fn page_from(&self, log: &ReplicaId, origins: &Origins, logs: &ReplicaLogs) -> Vec<Digest> {
        self.range_pages((origins, logs), (origins.previous_id(log), None), 1)
    }

    /// Returns the pages of this tick. The next tick continues after them.
    pub(crate) fn next_pages(&mut self, origins: &Origins, logs: &ReplicaLogs, now: Duration) -> Vec<Digest> {
        let pages = if origins.inactive_count() <= FORMER_REPLICAS_LISTED_MAX {
            let pages = self.range_pages((origins, logs), (self.cursor.as_ref(), None), self.pages_per_tick);
            self.cursor = pages.last().and_then(|page| page.up_to.clone());
            pages
        } else {
            self.next_active_log_pages(origins, logs)
        };
        if pages != self.last_pages {
            (self.last_pages, self.unchanged_since) = (pages.clone(), now);
        }
        pages
    }

    fn next_active_log_pages(&mut self, origins: &Origins, logs: &ReplicaLogs) -> Vec<Digest> {
        let active = origins.active_replicas();
        let remaining = active.filter(|(_, origin)| Some(origin.id()) > self.cursor.as_ref());
        let entries = remaining.filter_map(|(index, origin)| {
            if index == LOCAL || origin.is_live() {
                Some(logs.get(index).to_digest_entry(origin))
            } else {
                logs.get(index).digest_entry(origin)
            }
        });
        let (pages, is_truncated) = self.paginate(entries, self.pages_per_tick);
        let last = pages.iter().flatten().last().filter(|_| is_truncated);
        self.cursor = last.map(|entry| entry.log.clone());
        pages.into_iter().map(build_list_page).collect()
    }

    /// Returns the next digest page for the logs of former replicas, if [`DigestWriter::next_pages`] omits those logs. A page
    /// is returned on every tick, or once per [`IDLE_DIGEST_INTERVAL`] while the digest is unchanged.
    pub(crate) fn next_inactive_logs_page(
        &mut self,
        origins: &Origins,
        logs: &ReplicaLogs,
        now: Duration,
    ) -> Vec<Digest> {
        if origins.inactive_count() <= FORMER_REPLICAS_LISTED_MAX
            || self.is_idle(now) && now < self.inactive_page_sent_at + IDLE_DIGEST_INTERVAL
        {
            return Vec::new();
        }
        let pages = self.range_pages((origins, logs), (self.inactive_logs_cursor.as_ref(), None), 1);
        self.inactive_logs_cursor = pages.last().and_then(|page| page.up_to.clone());
        self.inactive_page_sent_at = now;
        pages
    }

    /// Returns whether the `digest` of a peer equals this node's last digest.
    pub(crate) fn matches_local_digest(&self, digest: &Digest) -> bool {
        self.last_pages == std::slice::from_ref(digest)
    }

    /// Returns whether this tick's digest can be skipped for `peer`. That requires three conditions: the local digest has not
    /// changed for a while, the peer has since sent an identical digest, and the peer was sent a digest recently. A new count
    /// on either node changes that node's digest, so digests resume.
    pub(crate) fn can_skip_digest(&self, peer: &Origin, now: Duration) -> bool {
        let matched_at = peer.digest_matched_at();
        let agrees = matched_at.is_some_and(|at| at > self.unchanged_since);
        let sent_at = peer.digest_sent_at();
        let was_sent = sent_at.is_some_and(|at| now < at + IDLE_DIGEST_INTERVAL);
        self.is_idle(now) && agrees && was_sent
    }

    /// Returns whether this node's digest has not changed for [`IDLE_DIGEST_INTERVAL`].
    pub(crate) fn is_idle(&self, now: Duration) -> bool {
        now >= self.unchanged_since + IDLE_DIGEST_INTERVAL
    }

    /// Returns the first `max` pages that cover the logs in `(above, up_to]`.
    fn range_pages(
        &self,
        (origins, logs): (&Origins, &ReplicaLogs),
        (above, up_to): (Option<&ReplicaId>, Option<&ReplicaId>),
        max: usize,
    ) -> Vec<Digest> {
        let entries = origins_in_range(origins, above, up_to)
            .filter_map(|(index, origin)| logs.get(index).digest_entry(origin));
        let (mut pages, is_truncated) = self.paginate(entries, max);
        if pages.is_empty() {
            pages.push(Vec::new());
        }
        let (mut above, count) = (above.cloned(), pages.len());
        let page = |(number, entries): (usize, Vec<DigestEntry>)| {
            let last = entries.last().map(|entry| &entry.log);
            let has_next = number < count || is_truncated;
            let up_to = if has_next { last } else { up_to }.cloned();
            Digest {
                wants_reply: false,
                above: std::mem::replace(&mut above, up_to.clone()),
                up_to,
                entries,
            }
        };
        (1..).zip(pages).map(page).collect()
    }

    /// Splits `entries` into at most `max` nonempty pages, and returns whether entries were left over.
    fn paginate(
        &self,
        entries: impl Iterator<Item = DigestEntry>,
        max: usize,
    ) -> (Vec<Vec<DigestEntry>>, bool) {
        let mut pages: Vec<Vec<DigestEntry>> = Vec::new();
        let mut bytes = 0;
        for entry in entries {
            let cost = codec::digest_entry_bytes(&entry);
            let count = pages.len();
            match pages.last_mut() {
                Some(page) if bytes + cost <= self.page_bytes => page.push(entry),
                Some(_) if count >= max => return (pages, true),
                _ => {
                    pages.push(vec![entry]);
                    bytes = 0;
                }
            }
            bytes += cost;
        }
        (pages, false)
    }
}

/// Builds a digest that covers only the logs in `entries`, which must be sorted and not empty.
pub(crate) fn build_list_page(entries: Vec<DigestEntry>) -> Digest {
    let first = entries.first().map(|entry| entry.log.clone());
    Digest {
        wants_reply: false,
        above: first.clone(),
        up_to: first,
        entries,
    }
}

/// Returns whether `page` covers only the logs that it lists.
pub(crate) fn is_list_page(page: &Digest) -> bool {
    page.above.is_some() && page.above == page.up_to
}

/// Returns the ranges that `peer` lacks according to its `page`, and that this node can supply.
pub(crate) fn missing_ranges<'a>(
    peer: OriginIndex,
    page: &'a Digest,
    origins: &'a Origins,
    logs: &'a ReplicaLogs,
) -> impl Iterator<Item = (OriginIndex, Interval)> + 'a {
    let (listed, ranged) = if is_list_page(page) {
        let entries = page.entries.iter();
        let known = entries.filter_map(|entry| origins.index_of(&entry.log));
        let listed = known.filter_map(|index| Some((index, origins.get(index)?)));
        (Some(listed), None)
    } else {
        let ranged = origins_in_range(origins, page.above.as_ref(), page.up_to.as_ref());
        (None, Some(ranged))
    };
    let covered = listed.into_iter().flatten().chain(ranged.into_iter().flatten());
    covered
        .filter(move |(index, _)| *index != peer)
        .flat_map(|(index, origin)| {
            let relayable = logs.get(index).relayable_version(origin.is_live());
            let gaps = find_gaps(relayable, entry_of(page, origin.id()));
            gaps.into_iter().map(move |gap| (index, gap))
        })
}

fn origins_in_range<'a>(
    origins: &'a Origins,
    above: Option<&'a ReplicaId>,
    up_to: Option<&'a ReplicaId>,
) -> impl Iterator<Item = (OriginIndex, &'a Origin)> {
    let is_within = move |(_, origin): &(_, &Origin)| up_to.is_none_or(|up_to| origin.id() <= up_to);
    origins.iter_after(above).take_while(is_within)
}

/// Returns whether this node lacks any version of `log` up to `claimed`.
pub(crate) fn lacks_versions(
    log: &ReplicaId,
    claimed: Version,
    origins: &Origins,
    logs: &ReplicaLogs,
) -> bool {
    match origins.index_of(log) {
        Some(LOCAL) => false,
        Some(index) => logs.get(index).confirmed_version() < claimed,
        None => claimed > 0,
    }
}

/// Returns the version up to which `digest` claims the log of `owner`.
pub(crate) fn claimed_version(digest: &Digest, owner: &ReplicaId) -> Version {
    entry_of(digest, owner).map_or(0, |entry| entry.confirmed)
}

/// Returns whether `digest` has an entry for the log of `owner`.
pub(crate) fn has_entry(digest: &Digest, owner: &ReplicaId) -> bool {
    entry_of(digest, owner).is_some()
}

fn entry_of<'a>(digest: &'a Digest, owner: &ReplicaId) -> Option<&'a DigestEntry> {
    // The codec rejects digests that are not sorted.
    let at = digest.entries.binary_search_by(|entry| entry.log.cmp(owner));
    digest.entries.get(at.ok()?)
}

/// Returns the ranges up to version `relayable` that a peer lacks according to its digest `entry`. A range that the peer has
/// already received is omitted only if this node can supply all versions up to the range's `complete_at`. The peer needs those
/// versions to confirm the range.
fn find_gaps(relayable: Version, entry: Option<&DigestEntry>) -> Vec<Interval> {
    let mut after = entry.map_or(0, |entry| entry.confirmed);
    let mut missing = Vec::new();
    for received in entry.into_iter().flat_map(|entry| &entry.received) {
        let interval = received.interval;
        if received.complete_at > relayable || interval.to - interval.after < SKIPPABLE_RANGE_VERSIONS_MIN {
            continue;
        }
        if after < interval.after {
            let to = interval.after;
            missing.push(Interval { after, to });
        }
        after = after.max(interval.to);
    }
    if after < relayable {
        missing.push(Interval { after, to: relayable });
    }
    missing
}
