//! Runs one worker: a thread with its own runtime, listeners, connections and upstream pools.

use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::{Builder, LocalOptions};
use tokio::sync::{oneshot, watch};

use super::accept::make_room_on_demand;
use super::listener_manager::ListenerManager;
use crate::connection::Signal;
use crate::connection::overload::watch_memory;
use crate::connection::timeouts::TimeoutTicks;
use crate::connection::worker::Worker;
use crate::state::generation::{ActiveConfig, WorkerConfig};

/// The idle timeout of upstream connections. It is below the 60 s after which common servers close them (nginx 75 s, Apache and
/// Node less), so that few requests race with a closing connection.
const UPSTREAM_IDLE_MAX: Duration = Duration::from_secs(50);
/// The bounds of the tick period, which is an eighth of the shortest timeout.
const TICK_PERIOD_MIN: Duration = Duration::from_millis(10);
const TICK_PERIOD_MAX: Duration = Duration::from_secs(1);

/// The number of tasks that a busy worker runs between polls for I/O. With tokio's default of 61, the streams of an HTTP/2
/// connection drift apart, and their responses are written one by one.
const TASKS_PER_IO_POLL: u32 = 512;

/// Runs a worker until `stop` fires, and then until its connections have drained or the drain times out. Returns the number of
/// aborted connections.
pub(crate) fn run_worker(
    active: Arc<ActiveConfig>,
    index: usize,
    open: watch::Receiver<bool>,
    started: impl FnOnce(io::Result<()>),
    stop: oneshot::Receiver<Duration>,
) -> usize {
    let mut builder = Builder::new_current_thread();
    builder.enable_all().event_interval(TASKS_PER_IO_POLL);
    let runtime = match builder.build_local(LocalOptions::default()) {
        Ok(runtime) => runtime,
        Err(error) => {
            started(Err(error));
            return 0;
        }
    };
    let aborted = runtime.block_on(async {
        let worker = Rc::new(Worker::new(active, index));
        let changes = worker.config_changes();
        let mut listeners = ListenerManager::new(&worker, open);
        let opened = listeners.reconcile();
        let is_open = opened.is_ok();
        started(opened);
        if !is_open {
            return 0;
        }
        serve(&worker, listeners, changes, stop).await
    });
    // A DNS lookup may block its thread for minutes, and holds nothing that needs cleanup.
    runtime.shutdown_background();
    aborted
}

async fn serve(
    worker: &Rc<Worker>,
    mut listeners: ListenerManager,
    mut changes: watch::Receiver<()>,
    mut stop: oneshot::Receiver<Duration>,
) -> usize {
    let ticker = tokio::task::spawn_local(run_ticker(Rc::clone(worker)));
    let memory_watch = tokio::task::spawn_local(watch_memory(Rc::clone(worker)));
    let eviction = tokio::task::spawn_local(make_room_on_demand(Rc::clone(worker)));
    let mut is_signaled = false;
    let drain_timeout = loop {
        tokio::select! {
            // A proxy that was dropped without a stop ends at once.
            drain_timeout = &mut stop => break drain_timeout.unwrap_or_default(),
            // Apply a reload even if no request arrives, so that the previous configuration can be released.
            Ok(()) = changes.changed() => {
                if let Err(error) = listeners.reconcile() {
                    weir_telemetry::log::error!(%error, "a worker failed to register a new listener; the other workers accept its connections");
                }
            }
        }
        if worker.is_discouraging_reuse() && !is_signaled {
            is_signaled = true;
            worker.signal_all(Signal::DiscourageReuse);
        }
    };
    listeners.close();
    eviction.abort();
    let aborted = worker.drain(drain_timeout).await;
    ticker.abort();
    memory_watch.abort();
    aborted
}

/// Advances the tick clock, and closes stalled client connections and idle upstream connections.
async fn run_ticker(worker: Rc<Worker>) {
    let mut schedule = TickSchedule::new(&worker.config(), TICK_PERIOD_MAX);
    loop {
        tokio::time::sleep(schedule.period).await;
        let plan = worker.config();
        if plan.generation != schedule.generation {
            schedule = TickSchedule::new(&plan, schedule.period);
        }
        worker.tick(&schedule.timeouts);
        let upstreams = plan.upstreams.iter();
        upstreams.for_each(|upstream| upstream.close_idle_connections(schedule.upstream_idle_ticks));
    }
}

/// The period of a worker's ticks, and its connection timeouts in ticks.
struct TickSchedule {
    generation: u64,
    period: Duration,
    timeouts: TimeoutTicks,
    upstream_idle_ticks: u32,
}

impl TickSchedule {
    /// Computes the schedule for `plan`, with a tick period of at most `period_max`. The period must never grow. Connection
    /// ages are counted in ticks, so a longer period would make connections appear older than they are.
    fn new(plan: &WorkerConfig, period_max: Duration) -> Self {
        let config = &plan.shared.config().proxy;
        let shortest = [
            config.header_read_timeout,
            config.body_timeout,
            config.discard_timeout,
            config.send_timeout,
            config.keep_alive_timeout,
            config.tunnel_timeout,
        ];
        let shortest = shortest.into_iter().min().unwrap_or_default();
        let period = (shortest / 8).clamp(TICK_PERIOD_MIN, period_max);
        let upstream_idle_ticks = UPSTREAM_IDLE_MAX.as_millis().div_ceil(period.as_millis());
        Self {
            generation: plan.generation,
            timeouts: TimeoutTicks::new(config, period),
            upstream_idle_ticks: u32::try_from(upstream_idle_ticks).unwrap_or(u32::MAX),
            period,
        }
    }
}
