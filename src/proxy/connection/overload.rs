//! Samples the node's memory, and closes connections when usage keeps growing beyond the budget.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::cell::Cell;
use std::cmp::Reverse;
use std::rc::Rc;
use std::time::{Duration, Instant};

use super::worker::Worker;
use crate::runtime::memory_budget::Pressure;

/// The sampling interval of a busy worker. At 1 GB/s it allocates 10 MB in this time. A sample is one read from `/proc`.
const BUSY_SAMPLE_INTERVAL: Duration = Duration::from_millis(10);
/// The number of I/O steps between two reads of the clock. Each step buffers about 64 KiB at most.
const IO_STEPS_PER_CLOCK_READ: u32 = 32;
/// The sampling interval of a node with little I/O.
const IDLE_SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
/// The minimum time between two samples of a node, however many of its workers are busy.
const SAMPLE_INTERVAL_MIN: Duration = Duration::from_millis(1);

/// The state of one worker's memory sampling.
#[derive(Default)]
pub(crate) struct MemorySampler {
    io_step_count: Cell<u32>,
    sampled_at: Cell<Option<Instant>>,
}

impl MemorySampler {
    /// Counts an I/O step that may buffer data, and samples the memory usage if the sampling interval has passed.
    ///
    /// A timer alone would sample too late. Its task runs after all ready connections, and thousands of connections can exhaust
    /// the memory budget before then.
    pub(crate) fn count_io_step(&self, worker: &Worker) {
        let steps = self.io_step_count.get().wrapping_add(1);
        self.io_step_count.set(steps);
        let is_stale = |at: Instant| at.elapsed() >= BUSY_SAMPLE_INTERVAL;
        if steps.is_multiple_of(IO_STEPS_PER_CLOCK_READ) && self.sampled_at.get().is_none_or(is_stale) {
            self.sample(worker);
        }
    }

    #[cold]
    fn sample(&self, worker: &Worker) {
        let memory = worker.memory();
        let now = Instant::now();
        if let Ok(mut sampled_at) = memory.sampled_at.try_lock()
            && sampled_at.is_none_or(|at| now >= at + SAMPLE_INTERVAL_MIN)
        {
            *sampled_at = Some(now);
            let used = memory.sample_used_bytes();
            memory
                .shedding
                .send_if_modified(|shedding| shedding.record_sample(used, memory.bytes_max()));
        }
        if memory.pressure() == Pressure::Exhausted {
            take_part_in_shedding(worker);
        }
        self.sampled_at.set(Some(Instant::now()));
    }
}

/// Samples the memory usage and sheds load for the life of `worker`.
pub(crate) async fn watch_memory(worker: Rc<Worker>) {
    let mut changes = worker.memory().shedding.subscribe();
    let shedding = async {
        while changes.changed().await.is_ok() {
            take_part_in_shedding(&worker);
        }
    };
    tokio::join!(sample_on_timer(&worker), shedding);
}

/// Samples while `worker` has connections or memory is short, unless another worker does.
async fn sample_on_timer(worker: &Worker) {
    loop {
        worker.wait_for_connection().await;
        let _role = worker.memory().timer_role.lock().await;
        loop {
            tokio::time::sleep(IDLE_SAMPLE_INTERVAL).await;
            worker.memory_sampler.sample(worker);
            if !worker.has_connections() && worker.memory().pressure() == Pressure::Normal {
                break;
            }
        }
    }
}

/// Reports the connections of `worker` to the current round of load shedding, and frees its part of the excess.
fn take_part_in_shedding(worker: &Worker) {
    let workers = worker.config().shared.config().proxy.workers;
    let sizes = || {
        worker
            .connections()
            .iter()
            .map(|it| it.reclaimable_bytes())
            .collect()
    };
    let mut quota = None;
    worker.memory().shedding.send_if_modified(|shedding| {
        let has_new_quotas = shedding.report(worker.index(), workers, sizes);
        quota = shedding.take_quota(worker.index());
        has_new_quotas
    });
    if let Some(bytes) = quota {
        shed_connections(worker, bytes);
    }
}

/// Closes the connections with the largest buffers until about `bytes` are freed.
fn shed_connections(worker: &Worker, mut bytes: u64) {
    let mut connections = worker.connections();
    connections.retain(|connection| connection.reclaimable_bytes() > 0);
    connections.sort_by_cached_key(|connection| Reverse(connection.reclaimable_bytes()));
    let mut closed = 0;
    for connection in connections {
        if bytes == 0 {
            break;
        }
        bytes = bytes.saturating_sub(connection.reclaimable_bytes());
        connection.abort();
        closed += 1;
    }
    if closed > 0 {
        worker.metrics_shard().connections_shed.add(closed);
        weir_telemetry::log::warn!(
            connections = closed,
            "memory budget exceeded; closed the connections with the largest buffers"
        );
    }
}
