//! Samples the node's memory for one worker, and closes connections when usage keeps growing beyond the budget.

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
/// The sampling interval of a worker with little I/O.
const IDLE_SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
/// Each round of load shedding frees the excess memory plus a margin of `budget / SHED_MARGIN_DIVISOR`.
const SHED_MARGIN_DIVISOR: u64 = 20;
/// Memory usage must grow by `budget / SHED_AGAIN_GROWTH_DIVISOR` before another round of load shedding starts. The allocator
/// reuses freed memory instead of returning it at once, so constant usage means that the last round was enough.
const SHED_AGAIN_GROWTH_DIVISOR: u64 = 100;

/// The state of one worker's memory sampling.
#[derive(Default)]
pub(crate) struct MemorySampler {
    io_step_count: Cell<u32>,
    sampled_at: Cell<Option<Instant>>,
    /// The memory usage at which the next round of shedding starts.
    shed_threshold_bytes: Cell<u64>,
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
        let (used, budget) = (memory.sample_used_bytes(), memory.bytes_max());
        let grown = used.saturating_add(budget / SHED_AGAIN_GROWTH_DIVISOR);
        if used >= self.shed_threshold_bytes.get().max(budget) {
            self.shed_threshold_bytes.set(grown);
            let workers = worker.config().shared.config().proxy.workers.max(1) as u64;
            shed_connections(worker, (used - budget + budget / SHED_MARGIN_DIVISOR) / workers);
        } else {
            self.shed_threshold_bytes.update(|bytes| bytes.min(grown));
        }
        self.sampled_at.set(Some(Instant::now()));
    }
}

/// Samples the memory usage for the life of `worker`, and sleeps while it has no connections.
pub(crate) async fn watch_memory(worker: Rc<Worker>) {
    loop {
        if worker.memory().pressure() == Pressure::Normal {
            worker.wait_for_connection().await;
        }
        tokio::time::sleep(IDLE_SAMPLE_INTERVAL).await;
        worker.memory_sampler.sample(&worker);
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
