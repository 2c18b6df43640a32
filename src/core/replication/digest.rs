//! What this node says that it holds, and what a peer lacks by its own word (Scuttlebutt, van Renesse et al. 2008;
//! delta-CRDT intervals, Almeida et al. 2018).

use std::time::Duration;

use crate::replica::ReplicaId;

use super::codec::{self, Digest, DigestEntry, Interval, Received, Version};
use super::config::ReplicationConfig;
use super::held_log::HeldLogs;
use super::log::OriginIndex;
use super::origin::{OWN, Origin, Origins};

/// Received stretches shorter than this are sent again rather than sent around: another frame costs more
/// than the rows of a few versions.
const WORTH_SKIPPING: Version = 32;

/// Nodes that hold the same tell each other so this often.
const REST: Duration = Duration::from_secs(1);

/// Writes digests, a page a frame.
#[derive(Debug)]
pub(super) struct Digests {
    /// Bytes of a page for its entries.
    room: usize,
    /// Most pages that a tick sends.
    pages_a_tick: usize,
    /// Where the next digest begins: above the log of this replica.
    cursor: Option<ReplicaId>,
    /// What the last tick had to send.
    last: Vec<Digest>,
    /// Since when ticks have had the same.
    same_since: Duration,
}

impl Digests {
    pub(super) fn new(me: &ReplicaId, config: &ReplicationConfig) -> Self {
        Self {
            room: config.frame_bytes_max.saturating_sub(codec::digest_bytes(me)),
            pages_a_tick: config.digest_pages,
            cursor: None,
            last: Vec::new(),
            same_since: Duration::ZERO,
        }
    }

    /// What we hold of every log, in as many pages as it takes.
    pub(super) fn whole(&self, origins: &Origins, logs: &HeldLogs, wants_reply: bool) -> Vec<Digest> {
        self.pages((origins, logs), None, wants_reply, usize::MAX)
    }

    /// The part that this tick sends; the next goes on behind it.
    pub(super) fn next_part(&mut self, origins: &Origins, logs: &HeldLogs, now: Duration) -> Vec<Digest> {
        let pages = self.pages((origins, logs), self.cursor.as_ref(), false, self.pages_a_tick);
        self.cursor = pages.last().and_then(|page| page.up_to.clone());
        if pages != self.last {
            (self.last, self.same_since) = (pages.clone(), now);
        }
        pages
    }

    /// Whether the `digest` of a peer says just what this node's does.
    pub(super) fn is_own(&self, digest: &Digest) -> bool {
        self.last == std::slice::from_ref(digest)
    }

    /// Whether this tick's digest would tell `peer` nothing: it has been the same for a while, the peer has said the same
    /// since, and was told lately. Whatever either of them then counts or learns changes its digest, and ends that.
    pub(super) fn is_needless(&self, peer: &Origin, now: Duration) -> bool {
        let agrees = peer.agreed().is_some_and(|at| at > self.same_since);
        let is_told = peer.digest_sent().is_some_and(|at| now < at + REST);
        self.rests(now) && agrees && is_told
    }

    /// Whether what this node holds has been the same for a while.
    pub(super) fn rests(&self, now: Duration) -> bool {
        now >= self.same_since + REST
    }

    /// What we hold from the log above `above` on, in at most `most` pages.
    fn pages(
        &self,
        (origins, logs): (&Origins, &HeldLogs),
        above: Option<&ReplicaId>,
        wants_reply: bool,
        most: usize,
    ) -> Vec<Digest> {
        let mut bytes = 0;
        let entries = origins
            .above(above)
            .filter_map(|(index, origin)| logs.of(index).digest_entry(origin));
        let page = |above| Digest {
            wants_reply,
            above,
            ..Digest::default()
        };
        let mut pages = vec![page(above.cloned())];
        for entry in entries {
            let cost = codec::entry_bytes(&entry);
            let count = pages.len();
            if let Some(full) = pages
                .last_mut()
                .filter(|page| bytes + cost > self.room && !page.entries.is_empty())
            {
                let last = full.entries.last().map(|entry| entry.log.clone());
                full.up_to.clone_from(&last);
                if count >= most {
                    break;
                }
                pages.push(page(last));
                bytes = 0;
            }
            bytes += cost;
            if let Some(page) = pages.last_mut() {
                page.entries.push(entry);
            }
        }
        pages
    }
}

/// The digest of a single log, which asks its owner for what is missing.
pub(super) fn of_one(entry: DigestEntry) -> Digest {
    let only = Some(entry.log.clone());
    Digest {
        wants_reply: false,
        above: only.clone(),
        up_to: only,
        entries: vec![entry],
    }
}

/// What `peer` lacks by its digest and this node can give.
pub(super) fn stretches_for(
    peer: OriginIndex,
    digest: &Digest,
    origins: &Origins,
    logs: &HeldLogs,
) -> Vec<(OriginIndex, Interval)> {
    let spoken_of = if digest.above.is_some() && digest.above == digest.up_to {
        listed(digest, origins)
    } else {
        on_page(digest, origins)
    };
    let others = spoken_of.into_iter().filter(|(index, ..)| *index != peer);
    let missing = others.flat_map(|(index, origin, entry)| {
        let given = logs.of(index).relayable(origin.is_live());
        let gaps = stretches_missing(given, entry);
        gaps.into_iter().map(move |gap| (index, gap))
    });
    missing.collect()
}

/// Whether this node lacks something of a log that somebody holds up to `claimed`.
pub(super) fn lacks(log: &ReplicaId, claimed: Version, origins: &Origins, logs: &HeldLogs) -> bool {
    match origins.index_of(log) {
        Some(OWN) => false,
        Some(index) => logs.of(index).held() < claimed,
        None => claimed > 0,
    }
}

/// Up to where a digest says that the log of `owner` is held.
pub(super) fn claimed_of(digest: &Digest, owner: &ReplicaId) -> Version {
    entry_of(digest, owner).map_or(0, |entry| entry.confirmed)
}

/// Whether a page of a digest says how far the log of `owner` is held, if only by leaving it out.
pub(super) fn speaks_of(page: &Digest, owner: &ReplicaId) -> bool {
    let is_above = page.above.as_ref().is_none_or(|above| owner > above);
    is_above && page.up_to.as_ref().is_none_or(|up_to| owner <= up_to)
}

/// Whether a digest says that something of the log of `owner` is held.
pub(super) fn lists(digest: &Digest, owner: &ReplicaId) -> bool {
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

/// A log that a digest speaks of, and what it says.
type SpokenOf<'a> = (OriginIndex, &'a Origin, Option<&'a DigestEntry>);

/// The logs that a digest lists.
fn listed<'a>(digest: &'a Digest, origins: &'a Origins) -> Vec<SpokenOf<'a>> {
    let listed = digest.entries.iter().filter_map(|entry| {
        let index = origins.index_of(&entry.log)?;
        Some((index, origins.get(index)?, Some(entry)))
    });
    listed.collect()
}

/// Every log in the range of a page, listed or not: one pass over two sorted lists.
fn on_page<'a>(digest: &'a Digest, origins: &'a Origins) -> Vec<SpokenOf<'a>> {
    let mut entries = digest.entries.iter().peekable();
    let up_to = digest.up_to.as_ref();
    origins
        .above(digest.above.as_ref())
        .take_while(|(_, origin)| up_to.is_none_or(|up_to| origin.id() <= up_to))
        .map(|(index, origin)| {
            while entries.next_if(|entry| entry.log < *origin.id()).is_some() {}
            (index, origin, entries.next_if(|entry| entry.log == *origin.id()))
        })
        .collect()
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
