//! What one decision costs with a million live keys, beside `governor` and a dashmap of atomics.
//!
//! One thread, keys in random order, which is not the order they were made in, so nearly every access
//! misses the caches: what a gateway with a million clients sees. `hot key` is the other end. Processor time of
//! the thread.
//!
//! `under gossip` is the time of single decisions while another thread takes in what peers counted, as fast as it can:
//! there the slowest matter, and wall time.

#![expect(
    clippy::unwrap_used,
    reason = "a benchmark that cannot start has nothing to report"
)]

use std::hint::black_box;
use std::net::{IpAddr, Ipv4Addr};
use std::num::NonZeroU32;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::thread;
use std::time::{Duration, Instant};

use cpu_time::CpuTime;
use criterion::{Criterion, criterion_group, criterion_main};
use dashmap::DashMap;
use governor::{Quota, RateLimiter};
use weir_core::bounded::Shares;
use weir_core::decide::{Charge, Limiter, Outcome};
use weir_core::{
    GossipSendThresholds, Hits, Identity, IdentityHasher, KeyHash, Period, RowKey, Rule, SyncMode,
    UnixMillis, Window,
};

#[path = "support/cpu_time.rs"]
mod cpu_time;

const KEYS: u32 = 1_000_000;
const NOW: UnixMillis = UnixMillis(1_700_000_000_000);
const LIMIT: u32 = 1_000_000_000;

/// The clients in an order that no prefetcher guesses: a full-period walk over the addresses.
fn clients() -> impl Iterator<Item = IpAddr> {
    // A linear congruential generator modulo 2^20 visits all values; the rest is skipped.
    std::iter::successors(Some(1u32), |n| {
        Some((n.wrapping_mul(0x5_9E5D).wrapping_add(0x3_C6EF)) & 0xf_ffff)
    })
    .filter(|n| *n < KEYS)
    .take(KEYS as usize)
    .map(|n| IpAddr::V4(Ipv4Addr::from(0x0a00_0000 | n)))
}

/// A third of each limit: what one of three nodes holds.
struct Third;

impl Shares for Third {
    fn share(&self, limit: u64, _key: KeyHash, _window: Window) -> u64 {
        limit / 3
    }

    fn is_decided(&self, _start: UnixMillis) -> bool {
        true
    }
}

fn limiter(windows: &[&str]) -> Limiter {
    limiter_in(SyncMode::Gossip, windows)
}

fn limiter_in(mode: SyncMode, windows: &[&str]) -> Limiter {
    let rule = Rule::new("per-client", windows.iter().map(|text| text.parse().unwrap()));
    let rows = KEYS * u32::try_from(windows.len()).unwrap() + KEYS / 10;
    let limiter = Limiter::new(vec![rule], mode, GossipSendThresholds::default(), rows);
    limiter.set_replicas(3);
    limiter.counters().set_shares(Box::new(Third));
    limiter
}

fn admit(limiter: &Limiter, key: KeyHash) {
    admit_at(limiter, key, NOW);
}

fn admit_at(limiter: &Limiter, key: KeyHash, now: UnixMillis) {
    let charge = Charge {
        rule: 0,
        key,
        hits: Hits::ONE,
    };
    let decision = limiter.check(black_box(&[charge]), now);
    assert_eq!(decision.outcome, Outcome::Admitted);
    black_box(&decision);
}

/// What the gateway does: it asks for the counters as soon as it knows the client, and decides later.
fn prefetch(limiter: &Limiter, key: KeyHash) {
    let charge = Charge {
        rule: 0,
        key,
        hits: Hits::ONE,
    };
    limiter.prefetch(black_box(&[charge]), NOW);
}

fn decisions(c: &mut Criterion<CpuTime>) {
    let hasher = IdentityHasher::new([7; 16]);
    let addresses: Vec<IpAddr> = clients().collect();
    let made: Vec<IpAddr> = (0..KEYS)
        .map(|n| IpAddr::V4(Ipv4Addr::from(0x0a00_0000 | n)))
        .collect();
    let hash = |address: &IpAddr| hasher.hash(&Identity::Ip(*address));
    let hashes: Vec<KeyHash> = addresses.iter().map(hash).collect();

    let mut group = c.benchmark_group("a million keys");
    {
        let weir = limiter(&["1000000000/hour"]);
        // The first window after the start, while the table grew.
        let first = UnixMillis(NOW.0 - 3_600_000);
        made.iter()
            .for_each(|address| admit_at(&weir, hash(address), first));
        let mut keys = hashes.iter().cycle();
        group.bench_function("weir, first window after the start", |b| {
            b.iter(|| admit_at(&weir, *keys.next().unwrap(), first));
        });
        // Any later one: the rows of the first are forgotten.
        assert_eq!(weir.counters().sweep_ended(NOW, u32::MAX), KEYS);
        made.iter().for_each(|address| admit(&weir, hash(address)));
        assert_eq!(weir.counters().live_rows(), KEYS);
        let mut keys = hashes.iter().cycle();
        group.bench_function("weir", |b| {
            b.iter(|| admit(&weir, *keys.next().unwrap()));
        });
        // The other work is the decision before, whose counters came likewise.
        let mut next = hashes[0];
        group.bench_function("weir, prefetched one decision ahead", |b| {
            b.iter(|| {
                let key = std::mem::replace(&mut next, *keys.next().unwrap());
                prefetch(&weir, next);
                admit(&weir, key);
            });
        });
        group.bench_function("weir, prefetch alone", |b| {
            b.iter(|| prefetch(&weir, *keys.next().unwrap()));
        });
        let mut clients = addresses.iter().cycle();
        group.bench_function("weir, address to decision", |b| {
            b.iter(|| admit(&weir, hash(clients.next().unwrap())));
        });
        // As when replication has taken every row: each decision puts its row back in the list.
        while weir.counters().take_changed().is_some() {}
        group.bench_function("weir, each row newly changed", |b| {
            b.iter(|| {
                admit(&weir, *keys.next().unwrap());
                black_box(weir.counters().take_changed())
            });
        });
        group.bench_function("weir, one hot key", |b| {
            b.iter(|| admit(&weir, hashes[0]));
        });
    }
    {
        let weir = limiter(&["100000000/minute", "1000000000/hour", "10000000000/day"]);
        made.iter().for_each(|address| admit(&weir, hash(address)));
        let mut keys = hashes.iter().cycle();
        group.bench_function("weir, three windows", |b| {
            b.iter(|| admit(&weir, *keys.next().unwrap()));
        });
        group.bench_function("weir, three windows, one hot key", |b| {
            b.iter(|| admit(&weir, hashes[0]));
        });
    }
    // A limiter of its own beside one of gossip that is as old, so that the two can be compared.
    for mode in [SyncMode::Gossip, SyncMode::Bounded] {
        let weir = limiter_in(mode, &["1000000000/hour"]);
        made.iter().for_each(|address| admit(&weir, hash(address)));
        let mut keys = hashes.iter().cycle();
        group.bench_function(format!("weir, {mode}"), |b| {
            b.iter(|| admit(&weir, *keys.next().unwrap()));
        });
        group.bench_function(format!("weir, {mode}, one hot key"), |b| {
            b.iter(|| admit(&weir, hashes[0]));
        });
    }
    {
        let map: DashMap<u128, AtomicU64> = made
            .iter()
            .map(|address| (hash(address).0, AtomicU64::new(0)))
            .collect();
        let mut keys = hashes.iter().cycle();
        group.bench_function("dashmap of atomics", |b| {
            b.iter(|| {
                let count = map.get(&keys.next().unwrap().0).unwrap();
                let taken = count.try_update(Relaxed, Relaxed, |n| (n < u64::from(LIMIT)).then(|| n + 1));
                black_box(taken).unwrap();
            });
        });
    }
    let quota = Quota::per_second(NonZeroU32::new(LIMIT).unwrap());
    {
        let governor = RateLimiter::keyed(quota);
        #[expect(
            clippy::cast_possible_truncation,
            reason = "governor by a 64-bit key, as its users have it"
        )]
        let short: Vec<u64> = hashes.iter().map(|key| key.0 as u64).collect();
        #[expect(clippy::cast_possible_truncation, reason = "as above")]
        made.iter()
            .for_each(|address| governor.check_key(&(hash(address).0 as u64)).unwrap());
        let mut keys = short.iter().cycle();
        group.bench_function("governor by u64", |b| {
            b.iter(|| governor.check_key(keys.next().unwrap()).unwrap());
        });
    }
    {
        let governor = RateLimiter::keyed(quota);
        made.iter().for_each(|key| governor.check_key(key).unwrap());
        let mut keys = addresses.iter().cycle();
        group.bench_function("governor by address", |b| {
            b.iter(|| governor.check_key(keys.next().unwrap()).unwrap());
        });
    }
    group.finish();
}

/// Counts that a request thread and the gossip thread share.
trait Shared: Sync {
    /// Admits a request of `key`.
    fn admit(&self, key: KeyHash);
    /// Peers have admitted `sum` requests of `key`.
    fn hear(&self, key: KeyHash, sum: u64);
    /// The window of `key` is over.
    fn forget(&self, key: KeyHash);
    /// Reads one count that changed, to tell peers of it.
    fn tell(&self);
}

struct Weir(Limiter);

impl Weir {
    fn row_key(&self, key: KeyHash) -> RowKey {
        RowKey {
            rule: self.0.rules()[0].id(Period::Hour),
            window: Period::Hour.window_at(NOW),
            key,
        }
    }
}

impl Shared for Weir {
    fn admit(&self, key: KeyHash) {
        admit(&self.0, key);
    }

    fn hear(&self, key: KeyHash, sum: u64) {
        let counters = self.0.counters();
        let row = counters.find_or_insert(&self.row_key(key), NOW).unwrap();
        counters.store_peers(row, sum);
    }

    fn forget(&self, key: KeyHash) {
        let counters = self.0.counters();
        counters
            .find(&self.row_key(key))
            .into_iter()
            .for_each(|row| counters.forget(row));
    }

    fn tell(&self) {
        let counters = self.0.counters();
        if let Some(row) = counters.take_changed()
            && let Some(view) = counters.view(row)
        {
            counters.store_published(row, view.own);
        }
    }
}

#[derive(Default)]
struct OwnAndPeers {
    own: AtomicU64,
    peers: AtomicU64,
}

impl Shared for DashMap<u128, OwnAndPeers> {
    fn admit(&self, key: KeyHash) {
        let count = self.get(&key.0).unwrap();
        let room = u64::from(LIMIT) - count.peers.load(Relaxed);
        let taken = count
            .own
            .try_update(Relaxed, Relaxed, |own| (own < room).then(|| own + 1));
        black_box(taken).unwrap();
    }

    fn hear(&self, key: KeyHash, sum: u64) {
        if let Some(count) = self.get(&key.0) {
            count.peers.fetch_max(sum, Relaxed);
            return;
        }
        self.entry(key.0).or_default().peers.fetch_max(sum, Relaxed);
    }

    fn forget(&self, key: KeyHash) {
        self.remove(&key.0);
    }

    /// It has no list of what changed: that costs it nothing here.
    fn tell(&self) {}
}

/// Prints how long single decisions take while gossip is heard without a pause: of every two rows one is of a client
/// that is known here, and one of a new client, for whom an older one goes.
fn under_gossip<T: Shared>(name: &str, table: &T, clients: &[KeyHash]) {
    const DECISIONS: usize = 5_000_000;
    const NEWCOMERS: u128 = 50_000;
    let newcomer = |n: u128| KeyHash(n.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835));
    let is_over = AtomicBool::new(false);
    let (mut times, heard) = thread::scope(|scope| {
        let gossip = scope.spawn(|| {
            let mut heard = 0;
            for (n, client) in (1..).zip(clients.iter().rev().cycle()) {
                if is_over.load(Relaxed) {
                    break;
                }
                table.hear(*client, 1);
                table.hear(newcomer(n), 1);
                if n > NEWCOMERS {
                    table.forget(newcomer(n - NEWCOMERS));
                }
                table.tell();
                heard += 2;
            }
            heard
        });
        let time = |client: &KeyHash| {
            #[expect(clippy::disallowed_methods, reason = "a benchmark takes time")]
            let start = Instant::now();
            table.admit(*client);
            start.elapsed()
        };
        let times: Vec<Duration> = clients.iter().cycle().take(DECISIONS).map(time).collect();
        is_over.store(true, Relaxed);
        (times, gossip.join().unwrap())
    });
    let total: Duration = times.iter().sum();
    times.sort_unstable();
    let quantile = |permille: usize| times[times.len() * permille / 1000].as_nanos();
    println!(
        "under gossip, {name}: p50 {} ns, p99 {} ns, p99.9 {} ns; {:.1} million rows/s heard meanwhile",
        quantile(500),
        quantile(990),
        quantile(999),
        f64::from(heard) / total.as_secs_f64() / 1e6,
    );
}

fn tails(_: &mut Criterion<CpuTime>) {
    // Only `cargo bench` says so; `cargo test --benches` wants to know that this compiles.
    if !std::env::args().any(|argument| argument == "--bench") {
        return;
    }
    let hasher = IdentityHasher::new([7; 16]);
    let hash = |address: IpAddr| hasher.hash(&Identity::Ip(address));
    let hashes: Vec<KeyHash> = clients().map(hash).collect();
    for _ in 0..3 {
        let weir = Weir(limiter(&["1000000000/hour"]));
        hashes.iter().for_each(|key| weir.admit(*key));
        under_gossip("weir", &weir, &hashes);
        let map: DashMap<u128, OwnAndPeers> =
            hashes.iter().map(|key| (key.0, OwnAndPeers::default())).collect();
        under_gossip("dashmap of atomics", &map, &hashes);
    }
}

criterion_group! {
    name = benches;
    config = Criterion::default()
        .with_measurement(CpuTime)
        .sample_size(20)
        .warm_up_time(Duration::from_millis(500))
        .measurement_time(Duration::from_secs(3));
    targets = decisions, tails
}
criterion_main!(benches);
