//! Buffers denials on the request path until they are collected, once a second.
//!
//! Each thread has its own buffer, so a flood of denials causes no contention between workers.

use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::net::IpAddr;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, PoisonError};

use foldhash::fast::RandomState;
use foldhash::quality::FixedState;
use smallvec::SmallVec;
use weir_core::decide::{DenialReason, WindowState};
use weir_core::{KeyHash, UnixMillis};

use crate::counts::sharded::Sharded;

/// The number of buffers. Further threads share them.
const SHARDS: usize = 64;
/// The batches of one buffer after which only rules below [`RESERVED_BATCHES_PER_RULE`] can tell more clients apart.
const BATCHES_MAX: usize = 2_048;
/// The batches that a rule gets despite a flood under another rule.
const RESERVED_BATCHES_PER_RULE: usize = 128;
/// The size at which a buffer that is not collected stops growing.
const UNCOLLECTED_BATCHES_MAX: usize = 4 * BATCHES_MAX;
/// The request IDs kept for one client and cause.
pub(super) const REQUEST_IDS_MAX: usize = 64;

/// The attributes of a request that are remembered if it is denied.
#[derive(Clone, Copy, Debug, Default)]
pub struct RequestDetails<'a> {
    /// The request ID; empty if there is none.
    pub id: &'a [u8],
    /// The authenticated consumer.
    pub consumer: Option<&'a str>,
    /// Whether a denial adds nothing to the client's demand, because the request only reads, or its hits are counted anyway.
    pub adds_no_demand: bool,
}

/// One denied request.
#[derive(Clone, Copy)]
pub(crate) struct Denial<'a> {
    pub(crate) rule: &'a str,
    pub(crate) client: DeniedClient,
    pub(crate) limit: Option<&'a WindowState>,
    /// `None` for a shadow rule's deny list or missing key, which rule selection does not tell apart.
    pub(crate) reason: Option<DenialReason>,
    pub(crate) is_shadow: bool,
    pub(crate) hits: u64,
    pub(crate) request: RequestDetails<'a>,
}

/// The identity of a denied client.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum DeniedClient {
    Key(KeyHash),
    /// A client that was rejected before it had a key.
    Address(IpAddr),
    Unknown,
    /// Any client that did not fit the buffer.
    Overflow,
}

/// The equal denials of one second. Windows start on whole seconds, so a batch belongs to one window of each period.
pub(super) struct Batch {
    pub(super) rule: String,
    pub(super) client: DeniedClient,
    pub(super) consumer: Option<String>,
    pub(super) limit: Option<WindowState>,
    pub(super) reason: Option<DenialReason>,
    pub(super) is_shadow: bool,
    pub(super) first_at: UnixMillis,
    pub(super) last_at: UnixMillis,
    pub(super) count: u64,
    pub(super) hits: u64,
    /// A ring of the hashes of the last request IDs. Once it is full, the oldest is at `count % REQUEST_IDS_MAX`.
    pub(super) request_ids: SmallVec<[u64; 2]>,
}

/// The buffers of one entry point.
pub(crate) struct DenialBuffers(Sharded<Mutex<Buffer>>);

#[derive(Default)]
struct Buffer {
    /// The batches by a randomly seeded hash of their second and cause.
    batches: HashMap<u64, Batch, RandomState>,
    /// The number of batches by the hash of their rule's name.
    batches_by_rule: HashMap<u64, usize, RandomState>,
}

impl Default for DenialBuffers {
    fn default() -> Self {
        Self(Sharded::new(SHARDS))
    }
}

impl DenialBuffers {
    pub(crate) fn record(&self, denial: &Denial<'_>, now: UnixMillis) {
        static THREADS: AtomicUsize = AtomicUsize::new(0);
        thread_local!(static THREAD: usize = THREADS.fetch_add(1, Relaxed));
        // The window may have ended since the decision.
        let window = denial.limit.filter(|it| it.window.end <= now && it.is_window());
        let at = window.map_or(now, |it| UnixMillis(it.window.end.0.saturating_sub(1)));
        if let Some(buffer) = self.0.shard(THREAD.with(|index| *index)) {
            buffer
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .record(denial, at);
        }
    }

    /// Empties the buffers.
    pub(super) fn take(&self) -> impl Iterator<Item = Batch> {
        self.0.shards().flat_map(|buffer| {
            let mut buffer = buffer.lock().unwrap_or_else(PoisonError::into_inner);
            std::mem::take(&mut *buffer).batches.into_values()
        })
    }
}

impl Buffer {
    fn record(&mut self, denial: &Denial<'_>, at: UnixMillis) {
        let limit = denial.limit.map(|it| (it.limit, it.window.start, it.period));
        let cause = (
            denial.rule,
            denial.reason.map_or(u8::MAX, |it| it as u8),
            denial.is_shadow,
            limit,
        );
        let client = (denial.client, denial.request.consumer);
        let id = self.batches.hasher().hash_one((cause, client, at.0 / 1_000));
        match self.batches.get_mut(&id) {
            Some(batch) => batch.add(denial, at),
            None => self.insert(id, denial, at),
        }
    }

    #[cold]
    fn insert(&mut self, id: u64, denial: &Denial<'_>, at: UnixMillis) {
        if self.batches.len() >= UNCOLLECTED_BATCHES_MAX {
            return;
        }
        let rule = self.batches.hasher().hash_one(denial.rule);
        let of_rule = self.batches_by_rule.entry(rule).or_default();
        let is_reserved = *of_rule < RESERVED_BATCHES_PER_RULE && self.batches.len() < 2 * BATCHES_MAX;
        if self.batches.len() >= BATCHES_MAX && !is_reserved && denial.client != DeniedClient::Overflow {
            let mut anonymous = *denial;
            anonymous.client = DeniedClient::Overflow;
            anonymous.request.consumer = None;
            return self.record(&anonymous, at);
        }
        *of_rule += 1;
        let batch = self.batches.entry(id).or_insert_with(|| Batch {
            rule: denial.rule.to_owned(),
            client: denial.client,
            consumer: denial.request.consumer.map(str::to_owned),
            limit: denial.limit.copied(),
            reason: denial.reason,
            is_shadow: denial.is_shadow,
            first_at: at,
            last_at: at,
            count: 0,
            hits: 0,
            request_ids: SmallVec::new(),
        });
        batch.add(denial, at);
    }
}

impl Batch {
    #[inline]
    fn add(&mut self, denial: &Denial<'_>, at: UnixMillis) {
        let id = hash_request_id(denial.request.id);
        match self.request_ids.get_mut(self.count as usize % REQUEST_IDS_MAX) {
            Some(oldest) => *oldest = id,
            None => self.request_ids.push(id),
        }
        self.count += 1;
        self.hits += denial.hits;
        self.last_at = at;
    }

    /// Returns the hashes of the last request IDs, oldest first.
    pub(super) fn ordered_request_ids(&self) -> impl Iterator<Item = u64> {
        let (newer, older) = self.request_ids.split_at(self.count as usize % REQUEST_IDS_MAX);
        older.iter().chain(newer).copied()
    }
}

/// Returns the form in which a request ID is stored. It never leaves this process.
#[inline]
pub(super) fn hash_request_id(id: &[u8]) -> u64 {
    FixedState::default().hash_one(id)
}
