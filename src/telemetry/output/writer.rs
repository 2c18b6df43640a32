//! The writer thread of a [`QueuedOutput`](super::QueuedOutput).

use std::io::{self, ErrorKind, Write};
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::mpsc::Receiver;
use std::thread::sleep;
use std::time::Duration;

use super::{OutputOptions, SharedState};
use crate::log::{error, warn};

/// The maximum size of a batch of whole lines. A write of up to this size to a pipe is atomic (`PIPE_BUF`, pipe(7)).
pub(super) const BATCH_BYTES: usize = 4096;
/// The first wait for room in a nonblocking pipe. It doubles up to [`RETRY_DELAY_MAX`].
const RETRY_DELAY_MIN: Duration = Duration::from_micros(200);
const RETRY_DELAY_MAX: Duration = Duration::from_millis(50);

type Reopen<W> = Box<dyn Fn() -> Option<io::Result<W>> + Send>;

pub(super) struct Writer<W> {
    options: OutputOptions,
    destination: W,
    open: Reopen<W>,
    state: Arc<SharedState>,
    /// The number of dropped lines that warnings have already reported.
    reported_dropped_lines: u64,
    is_failing: bool,
    /// Whether the last successful write ended in the middle of a line.
    is_mid_line: bool,
}

impl<W: Write> Writer<W> {
    pub(super) fn new(
        options: OutputOptions,
        destination: W,
        open: Reopen<W>,
        state: Arc<SharedState>,
    ) -> Self {
        Self {
            options,
            destination,
            open,
            state,
            reported_dropped_lines: 0,
            is_failing: false,
            is_mid_line: false,
        }
    }

    /// Writes `lines` until their sender is dropped.
    pub(super) fn run(mut self, lines: &Receiver<Vec<u8>>) {
        let mut next = lines.recv().ok();
        while let Some(mut batch) = next.take() {
            let mut count = 1;
            for line in lines.try_iter() {
                if batch.len() + line.len() > BATCH_BYTES {
                    next = Some(line);
                    break;
                }
                batch.extend_from_slice(&line);
                count += 1;
            }
            self.write_batch(&batch);
            next = next.or_else(|| lines.try_recv().ok());
            // Report dropped lines only when the queue is empty, because the warning may go to this same queue. Do so before
            // decrementing `queued_lines`, so that a flush waits for the warning.
            if next.is_none() {
                self.report_dropped_lines();
            }
            self.state.is_stalled.store(false, SeqCst);
            self.state.queued_lines.fetch_sub(count, SeqCst);
            if next.is_none() {
                sleep(self.options.idle_pause);
                next = lines.recv().ok();
            }
        }
    }

    fn write_batch(&mut self, mut rest: &[u8]) {
        self.reopen_if_requested();
        if rest.is_empty() {
            return;
        }
        // Ends a line that a failure has cut short.
        let mut separator: &[u8] = if self.is_mid_line { b"\n" } else { b"" };
        let separated = self.write_all(&mut separator);
        let outcome = separated.and_then(|()| self.write_all(&mut rest));
        if let Err(error) = &outcome {
            let lines = rest.iter().filter(|byte| **byte == b'\n').count();
            self.state.dropped_lines.fetch_add(lines as u64, Relaxed);
            if !self.is_failing {
                warn!(%error, "failed to write {}; dropping lines", self.options.name);
            }
        }
        self.is_failing = outcome.is_err();
    }

    /// Writes `bytes`, and leaves the unwritten part in it.
    fn write_all(&mut self, bytes: &mut &[u8]) -> io::Result<()> {
        let mut delay = RETRY_DELAY_MIN;
        while !bytes.is_empty() {
            match self.destination.write(bytes) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(length) => {
                    let (written, rest) = bytes.split_at(length);
                    self.is_mid_line = !written.ends_with(b"\n");
                    *bytes = rest;
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    sleep(delay);
                    delay = RETRY_DELAY_MAX.min(2 * delay);
                    // A new pipe may have replaced the stalled one.
                    self.reopen_if_requested();
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn reopen_if_requested(&mut self) {
        if !self.state.must_reopen.swap(false, SeqCst) {
            return;
        }
        match (self.open)() {
            Some(Ok(destination)) => self.destination = destination,
            Some(Err(error)) => {
                error!(%error, "failed to reopen {}; keeping the previous file", self.options.name);
            }
            None => {}
        }
    }

    fn report_dropped_lines(&mut self) {
        let dropped = self.state.dropped_lines.load(Relaxed);
        if dropped > self.reported_dropped_lines && !self.is_failing {
            let lines = dropped - self.reported_dropped_lines;
            warn!(lines, "dropped lines of {}", self.options.name);
            self.reported_dropped_lines = dropped;
        }
    }
}
