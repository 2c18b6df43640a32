//! Runs one worker: a thread with its own runtime, listeners, connections and upstream pools.

use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::{Builder, LocalOptions};
use tokio::sync::{oneshot, watch};

use super::listener_manager::Reception;
use crate::connection::Signal;
use crate::connection::overload::watch_memory;
use crate::connection::timeouts::Allowed;
use crate::connection::worker::Worker;
use crate::state::generation::{InForce, Plan};

/// An upstream connection idle for this long is closed: under the 60 s after which common servers (nginx
/// 75 s, Apache and Node less) close it themselves, so that few requests meet a closing connection.
const UPSTREAM_IDLE_MAX: Duration = Duration::from_secs(50);
/// The heartbeat is an eighth of the shortest timeout, within these bounds.
const PERIOD_MIN: Duration = Duration::from_millis(10);
const PERIOD_MAX: Duration = Duration::from_secs(1);

/// Tasks that a busy worker runs before it looks at its sockets again. With tokio's 61, the streams of one connection of HTTP/2
/// drift apart, and their responses leave one by one.
const TASKS_PER_LOOK: u32 = 512;

/// Runs until told to stop, then until its connections have drained or the time for that is over.
/// Returns how many connections were cut off.
pub(crate) fn run(
    in_force: Arc<InForce>,
    index: usize,
    open: watch::Receiver<bool>,
    started: impl FnOnce(io::Result<()>),
    stop: oneshot::Receiver<Duration>,
) -> usize {
    let runtime = match Builder::new_current_thread()
        .enable_all()
        .event_interval(TASKS_PER_LOOK)
        .build_local(LocalOptions::default())
    {
        Ok(runtime) => runtime,
        Err(error) => {
            started(Err(error));
            return 0;
        }
    };
    let cut_off = runtime.block_on(async {
        let worker = Rc::new(Worker::new(in_force, index));
        let changes = worker.changes();
        let mut reception = Reception::new(&worker, open);
        let opened = reception.follow();
        let is_open = opened.is_ok();
        started(opened);
        if is_open {
            serve(&worker, reception, changes, stop).await
        } else {
            0
        }
    });
    // A name resolution may hang in its thread for minutes; it holds nothing that matters.
    runtime.shutdown_background();
    cut_off
}

async fn serve(
    worker: &Rc<Worker>,
    mut reception: Reception,
    mut changes: watch::Receiver<()>,
    mut stop: oneshot::Receiver<Duration>,
) -> usize {
    let heart = tokio::task::spawn_local(beat(Rc::clone(worker)));
    let memory_watch = tokio::task::spawn_local(watch_memory(Rc::clone(worker)));
    let mut is_told = false;
    let patience = loop {
        tokio::select! {
            // A proxy that was dropped without a stop ends at once.
            patience = &mut stop => break patience.unwrap_or_default(),
            // Taken up although no request begins: what went before can end then.
            Ok(()) = changes.changed() => {
                if let Err(error) = reception.follow() {
                    weir_telemetry::log::error!(%error, "a worker failed to register a new listener; the other workers accept its connections");
                }
            }
        }
        if worker.winds_down() && !is_told {
            is_told = true;
            worker.signal_all(Signal::WindDown);
        }
    };
    reception.close();
    let cut_off = worker.drain(patience).await;
    heart.abort();
    memory_watch.abort();
    cut_off
}

/// Counts ticks, closes client connections that do not move, and upstream connections that are
/// idle for too long.
async fn beat(worker: Rc<Worker>) {
    let mut rhythm = Rhythm::new(&worker.plan(), PERIOD_MAX);
    loop {
        tokio::time::sleep(rhythm.period).await;
        let plan = worker.plan();
        if plan.generation != rhythm.generation {
            rhythm = Rhythm::new(&plan, rhythm.period);
        }
        worker.beat(&rhythm.allowed);
        let upstreams = plan.upstreams.iter();
        upstreams.for_each(|upstream| upstream.sweep(rhythm.upstream_ticks));
    }
}

/// How often a worker looks at its connections, and what it expects of them then.
struct Rhythm {
    generation: u64,
    period: Duration,
    allowed: Allowed,
    upstream_ticks: u32,
}

impl Rhythm {
    /// What `plan` asks for, with a period of at most `period_max`. It never grows: ages are counted in ticks, and
    /// those of before would stand for more time than has passed.
    fn new(plan: &Plan, period_max: Duration) -> Self {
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
        let period = (shortest / 8).clamp(PERIOD_MIN, period_max);
        let upstream_ticks = UPSTREAM_IDLE_MAX.as_millis().div_ceil(period.as_millis());
        Self {
            generation: plan.generation,
            allowed: Allowed::new(config, period),
            upstream_ticks: u32::try_from(upstream_ticks).unwrap_or(u32::MAX),
            period,
        }
    }
}
