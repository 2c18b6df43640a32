//! The limits of a rule besides its windows, as a decision reads them: bucket, concurrency, queue and ban.

use std::num::NonZeroU64;
use std::time::Duration;

use smallvec::SmallVec;
use weir_rules::{
    CompanionKind, KeyHash, LimitKind, Period, Rule, RuleId, RuleIdHasher, SyncMode, UnixMillis,
};

use super::window::CompiledWindow;
use crate::counters::Counters;
use crate::decide::decision::{Charge, DenialReason, NonWindowKind, WindowState};
use crate::decide::window_check::seconds_until;
use crate::gossip::codec::COUNT_MAX;
use crate::lease::bucket::balance::PoolShape;
use crate::lease::bucket::shape::{Bucket, bucket_id, bucket_shape, client_shape};
use crate::lease::pool::{PoolKey, PoolLimit, PoolRef, PoolStatus, QueueLimit};
use crate::table::register::Registers;
use crate::table::schedule::{PolicySchedule, RowRole, WindowPolicy};

/// The `Retry-After` for a concurrency limit. The end of a request in flight cannot be predicted.
const CONCURRENCY_RETRY_AFTER: Duration = Duration::from_secs(1);
/// The limits of the queue in which requests wait for earlier responses to refund their holds. Used by rules that count only
/// some response statuses. The queue fits the requests of several page loads, and times out before common client timeouts.
const REFUND_WAIT_QUEUE_LIMIT: QueueLimit = QueueLimit {
    wait_max: Duration::from_secs(10),
    requests_max: 1_024,
};

/// The limits of a rule other than its windows: token bucket, concurrency limit, queue and ban.
pub(crate) struct NonWindowLimits {
    pub(crate) pools: SmallVec<[PoolEntry; 2]>,
    pub(crate) queue: Option<QueueLimit>,
    /// The queue for requests that would fit if the outstanding holds were refunded. Set if most of the rule's holds are
    /// refunded.
    pub(crate) refund_wait_queue: Option<QueueLimit>,
    pub(crate) ban: Option<BanEntry>,
    /// Whether a response can cost more than its request held.
    has_response_costs: bool,
    /// The rule's family ID, if clients can have runtime limits.
    override_family: Option<RuleId>,
    /// The ID of the one-slot pool that orders the requests queued for a window.
    queue_head_pool_id: RuleId,
    /// The sync mode. Never bounded: a ban on a bounded rule is replicated by gossip.
    mode: SyncMode,
}

/// A token bucket or a concurrency limit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PoolEntry {
    pub(crate) id: RuleId,
    /// An ID that is the same on all nodes. In contrast, `id` differs between nodes whose buckets use different units.
    pub(crate) stable_id: RuleId,
    pub(crate) shape: PoolShape,
    /// Whether many clients share the same key.
    pub(crate) has_shared_key: bool,
    /// Whether the cost of a request is known only with its response.
    has_holds: bool,
    mode: SyncMode,
}

pub(crate) struct BanEntry {
    pub(crate) id: RuleId,
    pub(crate) duration: Duration,
    /// The window that counts denials toward the ban.
    pub(crate) denial_counting_window: CompiledWindow,
}

impl NonWindowLimits {
    /// Returns the extra limits of `rule` in `mode`; `None` if windows alone decide its requests.
    pub(crate) fn for_rule(rule: &Rule, mode: SyncMode, override_family: Option<RuleId>) -> Option<Self> {
        let counts_statuses = rule.options.hits.has_status_filter();
        if rule.has_only_windows() && !counts_statuses {
            return None;
        }
        let (mode, ids) = (mode.min(SyncMode::Gossip), RuleIdHasher::for_rule(rule));
        let mut extra = Self {
            pools: SmallVec::new(),
            queue: None,
            refund_wait_queue: None,
            ban: None,
            has_response_costs: rule.options.hits.response_header.is_some(),
            override_family,
            queue_head_pool_id: ids.id("queue"),
            mode,
        };
        for limit in &rule.windows {
            let (hits, period) = (limit.limit.hits(), limit.period);
            let mut add_pool = |id, shape: PoolShape| {
                extra.pools.push(PoolEntry {
                    id,
                    stable_id: if shape.is_bucket() { ids.id("rate") } else { id },
                    shape,
                    has_shared_key: weir_rules::has_non_client_key(rule),
                    has_holds: rule.options.hits.is_known_later(),
                    mode,
                });
            };
            match limit.kind() {
                LimitKind::Bucket { burst } => add_pool(bucket_id(ids, period), bucket_shape(*limit, burst)),
                LimitKind::Concurrency => add_pool(ids.id("concurrent"), PoolShape::slots(hits)),
                LimitKind::Queue => {
                    extra.queue = Some(QueueLimit {
                        wait_max: period.nominal(),
                        requests_max: hits,
                    });
                }
                LimitKind::Ban { duration } => {
                    // The bans of a dry run must not apply once the rule is enforced.
                    let id = ids.id(if rule.options.shadow { "shadow-ban" } else { "ban" });
                    let mut schedule = PolicySchedule::from(WindowPolicy { limit: hits, mode });
                    schedule.row_role = RowRole::CompanionRowOf(id);
                    let denials = CompiledWindow::new(id.companion(CompanionKind::Denials), period, schedule);
                    extra.ban = Some(BanEntry {
                        id,
                        duration,
                        denial_counting_window: denials,
                    });
                }
                // Windows are not extra limits.
                _ => {}
            }
        }
        let own = extra.queue.unwrap_or(REFUND_WAIT_QUEUE_LIMIT);
        extra.refund_wait_queue = counts_statuses.then_some(QueueLimit {
            wait_max: own.wait_max.max(REFUND_WAIT_QUEUE_LIMIT.wait_max),
            requests_max: own.requests_max.max(REFUND_WAIT_QUEUE_LIMIT.requests_max),
        });
        Some(extra)
    }

    pub(crate) fn bucket(&self) -> Option<PoolEntry> {
        self.pools.iter().copied().find(|pool| pool.shape.is_bucket())
    }

    /// Returns the pools, with the runtime limits of the client `key` applied.
    pub(crate) fn pools_of<'a>(
        &'a self,
        counters: &'a Counters,
        key: KeyHash,
        now: UnixMillis,
    ) -> impl Iterator<Item = PoolEntry> + 'a {
        self.pools.iter().map(move |pool| PoolEntry {
            shape: client_shape(pool.shape, self.override_family, counters, key, now),
            ..*pool
        })
    }

    /// Returns the bucket among [`NonWindowLimits::pools_of`].
    pub(crate) fn bucket_of(&self, counters: &Counters, key: KeyHash, now: UnixMillis) -> Option<PoolEntry> {
        self.pools_of(counters, key, now)
            .find(|pool| pool.shape.is_bucket())
    }

    /// Returns the rule's bucket, without the runtime limits of any client.
    pub(crate) fn bucket_definition(&self) -> Option<Bucket> {
        self.bucket().map(|pool| Bucket {
            id: pool.id,
            shape: pool.shape,
            mode: pool.mode,
            family_id: self.override_family,
        })
    }

    /// Returns the policy schedule of each companion row. The schedule determines whether the row is replicated.
    pub(crate) fn schedules(&self) -> impl Iterator<Item = (RuleId, PolicySchedule)> {
        let levels = self
            .pools
            .iter()
            .map(|pool| (pool.id, CompanionKind::BucketLevel, 1));
        // The registers of a level read the rule's rate and its largest debt from the limits of the labels.
        let labels = self.bucket().into_iter().flat_map(|bucket| {
            [
                (
                    bucket.id,
                    CompanionKind::BucketRate,
                    bucket.shape.tokens_per_period,
                ),
                (
                    bucket.id,
                    CompanionKind::BucketDebt,
                    if self.has_response_costs { COUNT_MAX } else { 0 },
                ),
            ]
        });
        let bans = self.ban.iter().flat_map(|ban| {
            [CompanionKind::Denials, CompanionKind::Ban, CompanionKind::Unban].map(|kind| (ban.id, kind, 1))
        });
        levels.chain(labels).chain(bans).map(|(id, kind, limit)| {
            let mode = self.mode;
            let mut schedule = PolicySchedule::from(WindowPolicy { limit, mode });
            schedule.row_role = RowRole::CompanionRowOf(id);
            (id.companion(kind), schedule)
        })
    }

    /// Returns the local one-slot pool that the request at the head of the rule's queue holds.
    pub(crate) fn queue_head_pool(&self, key: KeyHash) -> PoolRef {
        let rule = self.queue_head_pool_id;
        PoolRef {
            key: PoolKey { rule, key },
            shape: PoolShape::slots(1),
            mode: SyncMode::Local,
            has_holds: false,
        }
    }

    /// Returns the ID and the parameters of each pool.
    pub(crate) fn pool_limits(&self) -> impl Iterator<Item = (RuleId, PoolLimit)> {
        let pools = self.pools.iter().map(|pool| {
            let limit = PoolLimit {
                shape: pool.shape,
                mode: pool.mode,
                family_id: self.override_family,
            };
            (pool.id, limit)
        });
        let head = PoolLimit {
            shape: PoolShape::slots(1),
            mode: SyncMode::Local,
            family_id: None,
        };
        let queue = self.queue.or(self.refund_wait_queue);
        pools.chain(queue.map(|_| (self.queue_head_pool_id, head)))
    }

    pub(crate) fn queue_head_rule_id(&self) -> RuleId {
        self.queue_head_pool_id
    }

    /// Returns the ban registers of `key`, if the rule bans.
    pub(crate) fn ban_registers<'a>(&self, counters: &'a Counters, key: KeyHash) -> Option<Registers<'a>> {
        Some(Registers {
            counters,
            rule: self.ban.as_ref()?.id,
            key,
            mode: self.mode,
            is_sent_by_rescan: false,
        })
    }

    /// If the key of `charge` is banned, returns the window state that describes the ban.
    pub(crate) fn active_ban(
        &self,
        counters: &Counters,
        charge: &Charge,
        now: UnixMillis,
    ) -> Option<WindowState> {
        let until = self.ban_registers(counters, charge.key)?.banned_until(now)?;
        Some(ban_state(charge.rule, self.ban.as_ref()?.duration, until, now))
    }
}

impl PoolEntry {
    pub(crate) fn for_key(self, key: KeyHash) -> PoolRef {
        PoolRef {
            key: PoolKey { rule: self.id, key },
            shape: self.shape,
            mode: self.mode,
            has_holds: self.has_holds,
        }
    }

    /// Returns the amount that `charge` takes from the pool: its hits from a bucket, or one concurrency slot.
    pub(crate) fn cost(self, charge: &Charge) -> u64 {
        if self.shape.is_bucket() {
            charge.hits.get().into()
        } else {
            1
        }
    }

    pub(crate) fn denial_reason(self) -> DenialReason {
        if self.shape.is_bucket() {
            DenialReason::Limit
        } else {
            DenialReason::InFlight
        }
    }

    /// Returns the pool's state for response headers. `rule` is the rule index.
    pub(crate) fn to_window_state(
        self,
        rule: usize,
        status: PoolStatus,
        is_denied: bool,
        now: UnixMillis,
    ) -> WindowState {
        let (kind, period, reset) = match (self.shape.is_bucket(), is_denied) {
            (true, true) => (NonWindowKind::Bucket, self.shape.fill_time(), status.cost_fits_at),
            (true, false) => (NonWindowKind::Bucket, self.shape.fill_time(), status.full_at),
            (false, _) => (
                NonWindowKind::Concurrency,
                CONCURRENCY_RETRY_AFTER,
                now.plus(CONCURRENCY_RETRY_AFTER),
            ),
        };
        WindowState {
            rule,
            period: period_of(period),
            window: kind.encode(reset.max(now)),
            limit: self.shape.capacity,
            remaining: if is_denied { 0 } else { status.available_capacity },
            reset_seconds: seconds_until(reset, now),
        }
    }
}

/// Returns the state of a ban. `rule` is the rule index.
pub(crate) fn ban_state(rule: usize, duration: Duration, until: UnixMillis, now: UnixMillis) -> WindowState {
    WindowState {
        rule,
        period: period_of(duration),
        window: NonWindowKind::Ban.encode(until),
        limit: 0,
        remaining: 0,
        reset_seconds: seconds_until(until, now),
    }
}

fn period_of(length: Duration) -> Period {
    let millis = NonZeroU64::new(u64::try_from(length.as_millis()).unwrap_or(u64::MAX));
    Period::try_every(length).unwrap_or(Period::Every(millis.unwrap_or(NonZeroU64::MIN)))
}
