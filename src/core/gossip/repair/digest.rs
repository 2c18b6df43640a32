//! Digests: the log versions that this node holds, and the ranges that a peer lacks by its own digest (Scuttlebutt,
//! van Renesse et al. 2008; delta-CRDT intervals, Almeida et al. 2018).
//!
//! A *range page* covers all logs between two IDs, and implies that unlisted logs are not held. A *list page* covers only
//! the logs that it lists.

use std::time::Duration;

use crate::gossip::codec::{self, Digest, DigestEntry, Interval, Received, Version};
use crate::gossip::config::ReplicationConfig;
use crate::gossip::log::replica_logs::HeldLogs;
use crate::gossip::log::version_log::OriginIndex;
use crate::gossip::rows::origin::{OWN, Origin, Origins};
use crate::replica::ReplicaId;

/// Received stretches shorter than this are sent again rather than sent around: another frame costs more
/// than the rows of a few versions.
const WORTH_SKIPPING: Version = 32;

/// Nodes that hold the same tell each other so this often.
const REST: Duration = Duration::from_secs(1);

/// With more former replicas than this, ticks list the active logs and cover the others in turn.
const SHORT_HISTORY_MAX: usize = 16;

/// Writes digests, a page a frame.
#[derive(Debug)]
pub(crate) struct Digests {
    /// Bytes of a page for its entries.
    room: usize,
    /// Most pages that a tick sends.
    pages_a_tick: usize,
    /// Where the next digest begins: above the log of this replica.
    cursor: Option<ReplicaId>,
    /// As `cursor`, for [`Digests::next_history_page`].
    history_cursor: Option<ReplicaId>,
    /// When the last page of history was written.
    history_sent: Duration,
    /// What the last tick had to send.
    last: Vec<Digest>,
    /// Since when ticks have had the same.
    same_since: Duration,
}

impl Digests {
    pub(crate) fn new(me: &ReplicaId, config: &ReplicationConfig) -> Self {
        Self {
            room: config.frame_bytes_max.saturating_sub(codec::digest_bytes(me)),
            pages_a_tick: config.digest_pages,
            cursor: None,
            history_cursor: None,
            history_sent: Duration::ZERO,
            last: Vec::new(),
            same_since: Duration::ZERO,
        }
    }

    /// Returns the range pages of all logs.
    pub(crate) fn whole(&self, origins: &Origins, logs: &HeldLogs) -> Vec<Digest> {
        self.range_pages((origins, logs), (None, None), usize::MAX)
    }

    /// Returns the pages that cover the same logs as the `page` of a peer.
    pub(crate) fn reply_to(&self, page: &Digest, origins: &Origins, logs: &HeldLogs) -> Vec<Digest> {
        if !is_list(page) {
            let range = (page.above.as_ref(), page.up_to.as_ref());
            return self.range_pages((origins, logs), range, usize::MAX);
        }
        let entries = page.entries.iter().map(|entry| {
            let known = origins.index_of(&entry.log);
            let known = known.and_then(|index| Some(logs.of(index).describe(origins.get(index)?)));
            known.unwrap_or_else(|| DigestEntry {
                log: entry.log.clone(),
                confirmed: 0,
                received: Vec::new(),
            })
        });
        self.paginate(entries, usize::MAX)
            .0
            .into_iter()
            .map(list_page)
            .collect()
    }

    /// Returns one range page that begins with `log`.
    pub(crate) fn page_from(&self, log: &ReplicaId, origins: &Origins, logs: &HeldLogs) -> Vec<Digest> {
        self.range_pages((origins, logs), (origins.before(log), None), 1)
    }

    /// Returns the pages of this tick. The next tick continues after them.
    pub(crate) fn next_part(&mut self, origins: &Origins, logs: &HeldLogs, now: Duration) -> Vec<Digest> {
        let pages = if origins.inactive() <= SHORT_HISTORY_MAX {
            let pages = self.range_pages((origins, logs), (self.cursor.as_ref(), None), self.pages_a_tick);
            self.cursor = pages.last().and_then(|page| page.up_to.clone());
            pages
        } else {
            self.next_active_pages(origins, logs)
        };
        if pages != self.last {
            (self.last, self.same_since) = (pages.clone(), now);
        }
        pages
    }

    fn next_active_pages(&mut self, origins: &Origins, logs: &HeldLogs) -> Vec<Digest> {
        let remaining = origins
            .active()
            .filter(|(_, origin)| Some(origin.id()) > self.cursor.as_ref());
        let entries = remaining.filter_map(|(index, origin)| {
            if index == OWN || origin.is_live() {
                Some(logs.of(index).describe(origin))
            } else {
                logs.of(index).digest_entry(origin)
            }
        });
        let (pages, is_truncated) = self.paginate(entries, self.pages_a_tick);
        let last = pages.iter().flatten().last().filter(|_| is_truncated);
        self.cursor = last.map(|entry| entry.log.clone());
        pages.into_iter().map(list_page).collect()
    }

    /// Returns the next range page, if [`Digests::next_part`] omits the logs of former replicas: one per tick, or one per
    /// [`REST`] while nothing changes.
    pub(crate) fn next_history_page(
        &mut self,
        origins: &Origins,
        logs: &HeldLogs,
        now: Duration,
    ) -> Vec<Digest> {
        if origins.inactive() <= SHORT_HISTORY_MAX || self.rests(now) && now < self.history_sent + REST {
            return Vec::new();
        }
        let pages = self.range_pages((origins, logs), (self.history_cursor.as_ref(), None), 1);
        self.history_cursor = pages.last().and_then(|page| page.up_to.clone());
        self.history_sent = now;
        pages
    }

    /// Whether the `digest` of a peer says just what this node's does.
    pub(crate) fn is_own(&self, digest: &Digest) -> bool {
        self.last == std::slice::from_ref(digest)
    }

    /// Whether this tick's digest would tell `peer` nothing: it has been the same for a while, the peer has said the same
    /// since, and was told lately. Whatever either of them then counts or learns changes its digest, and ends that.
    pub(crate) fn is_needless(&self, peer: &Origin, now: Duration) -> bool {
        let agrees = peer.agreed().is_some_and(|at| at > self.same_since);
        let is_told = peer.digest_sent().is_some_and(|at| now < at + REST);
        self.rests(now) && agrees && is_told
    }

    /// Whether what this node holds has been the same for a while.
    pub(crate) fn rests(&self, now: Duration) -> bool {
        now >= self.same_since + REST
    }

    /// Returns at most `most` pages that cover the logs in `(above, up_to]` from the beginning.
    fn range_pages(
        &self,
        (origins, logs): (&Origins, &HeldLogs),
        (above, up_to): (Option<&ReplicaId>, Option<&ReplicaId>),
        most: usize,
    ) -> Vec<Digest> {
        let entries =
            in_range(origins, above, up_to).filter_map(|(index, origin)| logs.of(index).digest_entry(origin));
        let (mut pages, is_truncated) = self.paginate(entries, most);
        if pages.is_empty() {
            pages.push(Vec::new());
        }
        let (mut above, count) = (above.cloned(), pages.len());
        let page = |(number, entries): (usize, Vec<DigestEntry>)| {
            let last = entries.last().map(|entry| &entry.log);
            let up_to = if number < count || is_truncated {
                last
            } else {
                up_to
            }
            .cloned();
            Digest {
                wants_reply: false,
                above: std::mem::replace(&mut above, up_to.clone()),
                up_to,
                entries,
            }
        };
        (1..).zip(pages).map(page).collect()
    }

    /// Splits `entries` into at most `most` nonempty pages, and returns whether entries were left over.
    fn paginate(
        &self,
        entries: impl Iterator<Item = DigestEntry>,
        most: usize,
    ) -> (Vec<Vec<DigestEntry>>, bool) {
        let mut pages: Vec<Vec<DigestEntry>> = Vec::new();
        let mut bytes = 0;
        for entry in entries {
            let cost = codec::entry_bytes(&entry);
            let count = pages.len();
            match pages.last_mut() {
                Some(page) if bytes + cost <= self.room => page.push(entry),
                Some(_) if count >= most => return (pages, true),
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

/// Returns the list page of `entries`, which must be sorted and not empty.
pub(crate) fn list_page(entries: Vec<DigestEntry>) -> Digest {
    let first = entries.first().map(|entry| entry.log.clone());
    Digest {
        wants_reply: false,
        above: first.clone(),
        up_to: first,
        entries,
    }
}

/// Returns whether `page` covers only the logs that it lists.
pub(crate) fn is_list(page: &Digest) -> bool {
    page.above.is_some() && page.above == page.up_to
}

/// Returns the ranges that `peer` lacks by its `page` and that this node can supply.
pub(crate) fn missing_ranges<'a>(
    peer: OriginIndex,
    page: &'a Digest,
    origins: &'a Origins,
    logs: &'a HeldLogs,
) -> impl Iterator<Item = (OriginIndex, Interval)> + 'a {
    let (listed, ranged) = if is_list(page) {
        let known = page
            .entries
            .iter()
            .filter_map(|entry| origins.index_of(&entry.log));
        (
            Some(known.filter_map(|index| Some((index, origins.get(index)?)))),
            None,
        )
    } else {
        (
            None,
            Some(in_range(origins, page.above.as_ref(), page.up_to.as_ref())),
        )
    };
    let covered = listed.into_iter().flatten().chain(ranged.into_iter().flatten());
    covered
        .filter(move |(index, _)| *index != peer)
        .flat_map(|(index, origin)| {
            let given = logs.of(index).relayable(origin.is_live());
            let gaps = stretches_missing(given, entry_of(page, origin.id()));
            gaps.into_iter().map(move |gap| (index, gap))
        })
}

fn in_range<'a>(
    origins: &'a Origins,
    above: Option<&'a ReplicaId>,
    up_to: Option<&'a ReplicaId>,
) -> impl Iterator<Item = (OriginIndex, &'a Origin)> {
    let is_within = move |(_, origin): &(_, &Origin)| up_to.is_none_or(|up_to| origin.id() <= up_to);
    origins.above(above).take_while(is_within)
}

/// Whether this node lacks something of a log that somebody holds up to `claimed`.
pub(crate) fn lacks(log: &ReplicaId, claimed: Version, origins: &Origins, logs: &HeldLogs) -> bool {
    match origins.index_of(log) {
        Some(OWN) => false,
        Some(index) => logs.of(index).held() < claimed,
        None => claimed > 0,
    }
}

/// Up to where a digest says that the log of `owner` is held.
pub(crate) fn claimed_of(digest: &Digest, owner: &ReplicaId) -> Version {
    entry_of(digest, owner).map_or(0, |entry| entry.confirmed)
}

/// Whether a digest says that something of the log of `owner` is held.
pub(crate) fn lists(digest: &Digest, owner: &ReplicaId) -> bool {
    entry_of(digest, owner).is_some()
}

fn entry_of<'a>(digest: &'a Digest, owner: &ReplicaId) -> Option<&'a DigestEntry> {
    // The codec refuses digests that are not sorted.
    let at = digest
        .entries
        .binary_search_by(|entry| entry.log.cmp(owner))
        .ok()?;
    digest.entries.get(at)
}

/// The stretches of a log up to `given` that a peer lacks by its digest. What it received beyond its claim
/// is skipped if all that the stretch waits for can be given from here; otherwise it would wait in vain.
fn stretches_missing(given: Version, entry: Option<&DigestEntry>) -> Vec<Interval> {
    let mut after = entry.map_or(0, |entry| entry.confirmed);
    let mut missing = Vec::new();
    for Received {
        interval,
        complete_at,
    } in entry.into_iter().flat_map(|entry| &entry.received)
    {
        if *complete_at > given || interval.to - interval.after < WORTH_SKIPPING {
            continue;
        }
        if after < interval.after {
            missing.push(Interval {
                after,
                to: interval.after,
            });
        }
        after = after.max(interval.to);
    }
    if after < given {
        missing.push(Interval { after, to: given });
    }
    missing
}
