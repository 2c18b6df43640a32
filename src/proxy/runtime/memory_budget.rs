//! The node's memory budget (docs/internals/adr/0037): measures usage, and turns it into a pressure level.
//!
//! The request path only loads the level. `connection::overload` samples it and closes connections.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::Mutex;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU8, AtomicU64};
use std::time::Instant;

use tokio::sync::watch;
use weir_core::KeyHash;
use weir_node::memory::usage::{MemoryUsageReader, default_budget_bytes};

use super::shedding::Shedding;

/// The number of concurrent requests that a node admits at any memory pressure. This reserve keeps it serving when something
/// other than traffic has used up its memory.
pub(crate) const RESERVE_REQUESTS_MAX: u64 = 32;
/// Percentages of the budget at which each level above `Normal` starts.
const PRESSURE_THRESHOLD_PERCENTS: [u64; 3] = [70, 85, 100];
/// The hysteresis of the pressure level, in percent of the budget. A level ends only when usage falls this far below its
/// threshold, so that the level does not change with every sample.
const HYSTERESIS_PERCENT: u64 = 3;
/// The cap on the total bytes of buffered HTTP/2 uploads. Upload windows stop growing when the total reaches this cap or a
/// quarter of the memory budget. Buffering more would only hide a stalled upstream.
const BUFFERED_UPLOAD_BYTES_MAX: u64 = 128 << 20;
/// The cap on one client's buffered bodies that are not being forwarded yet. They are also limited to an eighth of the budget.
const WAITING_BODY_BYTES_MAX: u64 = 128 << 20;
/// The size of a small body, such as a login. A streamed body can buffer this much too.
pub(crate) const SMALL_BODY_BYTES_MAX: usize = 128 << 10;
/// The memory that a waiting request takes besides its body, mostly for its headers and its read buffer.
pub(crate) const WAITING_REQUEST_BYTES: usize = 16 << 10;
/// The number of counters in each of the two rows that count waiting bodies by client. Two clients share both of their counters
/// with a probability of one in four million.
const CLIENT_COUNTERS: usize = 2048;

/// The positions of a client's two counters. The lower count is the best estimate, as in a count-min sketch, which needs no lock.
#[derive(Clone, Copy)]
pub(crate) struct ClientCounters([usize; 2]);

/// The memory pressure: how close the node is to its memory budget. Each level also applies the countermeasures of the lower
/// levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Pressure {
    Normal,
    /// Upload windows stop growing, and request bodies are not kept for retries.
    High,
    /// New requests get 503.
    Critical,
    /// Connections with the largest buffers are closed.
    Exhausted,
}

/// The node's memory budget and pressure level, shared by all workers.
pub(crate) struct MemoryBudget {
    usage: MemoryUsageReader,
    /// The budget in bytes if `proxy.memory_bytes_max` is not set.
    default_bytes_max: u64,
    bytes_max: AtomicU64,
    pressure: AtomicU8,
    /// The time of the last sample. A worker holds the lock while it samples.
    pub(crate) sampled_at: Mutex<Option<Instant>>,
    /// Held by the one worker that samples on a timer.
    pub(crate) timer_role: tokio::sync::Mutex<()>,
    pub(crate) shedding: watch::Sender<Shedding>,
    /// The number of requests in flight that were admitted at critical pressure, excluding tunnels.
    reserve_request_count: AtomicU64,
    buffered_upload_bytes: AtomicU64,
    waiting_body_bytes: AtomicU64,
    /// The part of `waiting_body_bytes` that connections have read ahead for queued requests. It counts like one client.
    queued_body_bytes: AtomicU64,
    /// The other part, which routes have read, by client.
    client_body_bytes: Box<[AtomicU64]>,
    client_hasher: RandomState,
    /// A simulated memory usage for tests, which share one process and so cannot use the real measurement. Zero disables the
    /// simulation.
    #[cfg(test)]
    pub(crate) simulated_used_bytes: AtomicU64,
    #[cfg(test)]
    pub(crate) sample_count: AtomicU64,
}

impl Pressure {
    const ALL: [Self; 4] = [Self::Normal, Self::High, Self::Critical, Self::Exhausted];

    /// Returns the new pressure level, given the current level `self` and a usage of `used` out of `budget` bytes.
    fn level_for_usage(self, used: u64, budget: u64) -> Self {
        let percent = used.saturating_mul(100) / budget.max(1);
        let levels = Self::ALL.into_iter().skip(1).zip(PRESSURE_THRESHOLD_PERCENTS);
        let mut reached = levels.filter(|(level, start)| {
            let margin = if *level <= self { HYSTERESIS_PERCENT } else { 0 };
            percent >= start - margin
        });
        reached.next_back().map_or(Self::Normal, |(level, _)| level)
    }

    fn from_index(index: u8) -> Self {
        Self::ALL.get(usize::from(index)).copied().unwrap_or(Self::Normal)
    }
}

impl MemoryBudget {
    pub(crate) fn new() -> Self {
        let default_bytes_max = default_budget_bytes();
        Self {
            usage: MemoryUsageReader::open(),
            default_bytes_max,
            bytes_max: AtomicU64::new(default_bytes_max),
            pressure: AtomicU8::new(Pressure::Normal as u8),
            sampled_at: Mutex::default(),
            timer_role: tokio::sync::Mutex::default(),
            shedding: watch::Sender::default(),
            reserve_request_count: AtomicU64::new(0),
            buffered_upload_bytes: AtomicU64::new(0),
            waiting_body_bytes: AtomicU64::new(0),
            queued_body_bytes: AtomicU64::new(0),
            client_body_bytes: (0..2 * CLIENT_COUNTERS).map(|_| AtomicU64::new(0)).collect(),
            client_hasher: RandomState::new(),
            #[cfg(test)]
            simulated_used_bytes: AtomicU64::new(0),
            #[cfg(test)]
            sample_count: AtomicU64::new(0),
        }
    }

    /// Applies `proxy.memory_bytes_max`.
    pub(crate) fn configure(&self, bytes_max: Option<u64>) {
        self.bytes_max
            .store(bytes_max.unwrap_or(self.default_bytes_max), Relaxed);
    }

    pub(crate) fn bytes_max(&self) -> u64 {
        self.bytes_max.load(Relaxed)
    }

    /// Measures the memory in use; zero if the system does not report it.
    pub(crate) fn used_bytes(&self) -> u64 {
        #[cfg(test)]
        if let simulated @ 1.. = self.simulated_used_bytes.load(Relaxed) {
            return simulated;
        }
        self.usage.bytes().unwrap_or(0)
    }

    /// The level at the last sample.
    pub(crate) fn pressure(&self) -> Pressure {
        Pressure::from_index(self.pressure.load(Relaxed))
    }

    /// Updates the level, and returns the memory in use.
    pub(crate) fn sample_used_bytes(&self) -> u64 {
        #[cfg(test)]
        self.sample_count.fetch_add(1, Relaxed);
        let (used_bytes, budget_bytes) = (self.used_bytes(), self.bytes_max());
        let pressure = self.pressure().level_for_usage(used_bytes, budget_bytes);
        let before = Pressure::from_index(self.pressure.swap(pressure as u8, Relaxed));
        match (before >= Pressure::Critical, pressure >= Pressure::Critical) {
            (false, true) => weir_telemetry::log::warn!(
                used_bytes,
                budget_bytes,
                "memory usage is near the budget; rejecting new requests with 503"
            ),
            (true, false) => {
                weir_telemetry::log::info!(
                    used_bytes,
                    budget_bytes,
                    "memory usage has dropped; accepting all requests"
                );
            }
            _ => {}
        }
        used_bytes
    }

    /// Counts a request toward the reserve for critical pressure. Returns false if the reserve is used up.
    pub(crate) fn try_enter_reserve(&self) -> bool {
        let increment = |count| (count < RESERVE_REQUESTS_MAX).then_some(count + 1);
        self.reserve_request_count
            .try_update(Relaxed, Relaxed, increment)
            .is_ok()
    }

    pub(crate) fn leave_reserve(&self) {
        self.reserve_request_count.fetch_sub(1, Relaxed);
    }

    /// Whether HTTP/2 clients may get upload windows beyond the initial size.
    pub(crate) fn may_grow_upload_window(&self) -> bool {
        self.buffered_upload_bytes() < BUFFERED_UPLOAD_BYTES_MAX.min(self.bytes_max() / 4)
    }

    /// Bytes of HTTP/2 request bodies that wait for their upstreams.
    pub(crate) fn buffered_upload_bytes(&self) -> u64 {
        self.buffered_upload_bytes.load(Relaxed)
    }

    /// Records that one connection's buffered uploads changed from `before` to `after` bytes.
    pub(crate) fn update_buffered_upload_bytes(&self, before: usize, after: usize) {
        adjust_total(&self.buffered_upload_bytes, before, after);
    }

    /// Whether more may be read ahead for requests that are not being forwarded yet.
    pub(crate) fn may_buffer_waiting_body(&self) -> bool {
        self.pressure() == Pressure::Normal && self.is_fair_share(self.queued_body_bytes.load(Relaxed), 0)
    }

    /// Whether `client` may keep the bodies that routes have read for it.
    pub(crate) fn may_keep_client_bodies(&self, client: ClientCounters) -> bool {
        let [one, other] = client.0.map(|at| self.client_body_bytes[at].load(Relaxed));
        // One request is free, so that a body of the maximum size fits.
        self.is_fair_share(one.min(other), WAITING_REQUEST_BYTES as u64)
    }

    /// Whether a client may hold `own` of the waiting bytes, if `exempt` of them do not count. It must leave as much as it holds
    /// (Choudhury and Hahne, "Dynamic queue length thresholds for shared-memory packet switches", 1998). The last quarter is
    /// reserved for clients that hold little, so that a few addresses cannot keep logins out either.
    fn is_fair_share(&self, own: u64, exempt: u64) -> bool {
        let [own, total] = [own, self.waiting_body_bytes()].map(|bytes| bytes.saturating_sub(exempt));
        let total_max = 2 * self.waiting_bytes_max();
        let reserve = if own > SMALL_BODY_BYTES_MAX as u64 {
            total_max / 4
        } else {
            0
        };
        total + own.max(reserve) <= total_max
    }

    pub(crate) fn client_counters(&self, client: KeyHash) -> ClientCounters {
        let hash = self.client_hasher.hash_one(client);
        ClientCounters([
            hash as usize % CLIENT_COUNTERS,
            CLIENT_COUNTERS + (hash >> 32) as usize % CLIENT_COUNTERS,
        ])
    }

    /// Records that a body of `client` changed from `before` to `after` bytes.
    pub(crate) fn update_client_body_bytes(&self, client: ClientCounters, before: usize, after: usize) {
        adjust_total(&self.waiting_body_bytes, before, after);
        for at in client.0 {
            adjust_total(&self.client_body_bytes[at], before, after);
        }
    }

    /// Returns the limit on one client's bodies that are not being forwarded yet. All clients together get twice as much.
    pub(crate) fn waiting_bytes_max(&self) -> u64 {
        WAITING_BODY_BYTES_MAX.min(self.bytes_max() / 8)
    }

    /// Returns the bytes buffered for requests that are not being forwarded yet, over any HTTP version.
    pub(crate) fn waiting_body_bytes(&self) -> u64 {
        self.waiting_body_bytes.load(Relaxed)
    }

    /// Records that one connection's share of [`Self::waiting_body_bytes`] changed from `before` to `after`.
    pub(crate) fn update_waiting_body_bytes(&self, before: usize, after: usize) {
        adjust_total(&self.waiting_body_bytes, before, after);
        adjust_total(&self.queued_body_bytes, before, after);
    }
}

fn adjust_total(total: &AtomicU64, before: usize, after: usize) {
    if before != after {
        // The addition wraps, which subtracts for a decrease.
        total.fetch_add((after as u64).wrapping_sub(before as u64), Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::Pressure::{Critical, Exhausted, High, Normal};
    use super::*;

    #[test]
    fn clients_that_take_all_they_can_leave_room_for_small_bodies() {
        let memory = MemoryBudget::new();
        memory.configure(Some(512 << 20));
        let fill = |number| {
            let (client, mut bytes) = (memory.client_counters(KeyHash(number)), 0);
            loop {
                memory.update_client_body_bytes(client, 0, 64 << 10);
                if !memory.may_keep_client_bodies(client) {
                    memory.update_client_body_bytes(client, 64 << 10, 0);
                    return bytes;
                }
                bytes += 64 << 10;
            }
        };
        assert_eq!(fill(0), 64 << 20);
        assert!(memory.may_buffer_waiting_body());
        assert_eq!(fill(1), 32 << 20);
        assert!((2..200).map(fill).filter(|bytes| *bytes == 128 << 10).count() > 190);
        assert_eq!((200..1000).map(fill).min(), Some(0));
        assert!(memory.waiting_body_bytes() <= 128 << 20);
    }

    #[test]
    fn a_level_starts_at_its_threshold_and_ends_a_little_below() {
        let mut pressure = Normal;
        let rising = [
            (699, Normal),
            (700, High),
            (849, High),
            (850, Critical),
            (999, Critical),
            (1000, Exhausted),
        ];
        let falling = [
            (970, Exhausted),
            (969, Critical),
            (820, Critical),
            (819, High),
            (670, High),
            (669, Normal),
        ];
        for (used, expected) in rising
            .into_iter()
            .chain(falling)
            .chain([(5000, Exhausted), (0, Normal)])
        {
            pressure = pressure.level_for_usage(used, 1000);
            assert_eq!(pressure, expected, "{used}");
        }
    }
}
