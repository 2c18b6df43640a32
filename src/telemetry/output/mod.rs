//! Writes lines from a dedicated thread, so that no other thread waits for a disk or a pipe.
//!
//! The log, the access log and standard output each have a [`QueuedOutput`]. If a destination stalls or fails, lines are
//! dropped and counted. Once the destination recovers, a warning reports the number of dropped lines.

#[cfg(test)]
mod tests;
mod writer;

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd as _;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use writer::Writer;

/// The longest wait for the last lines at shutdown.
pub const FINAL_FLUSH_TIMEOUT: Duration = Duration::from_secs(2);
/// The longest wait for a flush on a thread that must stay responsive, as for the "listening" line or a panic message.
pub const BRIEF_FLUSH_TIMEOUT: Duration = Duration::from_millis(250);

/// The output of the log. It is global, like the subscriber that writes to it.
static LOG_OUTPUT: OnceLock<QueuedOutput> = OnceLock::new();

/// A bounded queue of lines, with the thread that writes them. Dropping it does not block, and queued lines are still written.
pub struct QueuedOutput {
    sender: Sender<Vec<u8>>,
    queued_lines_max: usize,
    state: Arc<SharedState>,
}

/// The settings of a [`QueuedOutput`].
#[derive(Clone, Copy, Debug)]
pub struct OutputOptions {
    /// The output's name in warnings, such as `the access log`.
    pub name: &'static str,
    /// The capacity of the queue.
    pub queued_lines_max: usize,
    /// The time that the writer thread sleeps after it empties the queue. Lines that arrive during the sleep do not wake the
    /// thread, and are then written in one system call.
    pub idle_pause: Duration,
}

#[derive(Default)]
struct SharedState {
    /// The number of queued lines, including those being written.
    queued_lines: AtomicUsize,
    dropped_lines: Arc<AtomicU64>,
    must_reopen: AtomicBool,
    /// Whether a flush has timed out, and no write has finished since.
    is_stalled: AtomicBool,
}

impl OutputOptions {
    /// Returns the defaults for the output `name`.
    #[must_use]
    pub const fn new(name: &'static str) -> Self {
        Self {
            name,
            // This many lines take at most some tens of megabytes, and cover seconds of traffic on a busy node.
            queued_lines_max: 65_536,
            idle_pause: Duration::ZERO,
        }
    }
}

impl QueuedOutput {
    /// Starts writing to `destination`, which must not buffer.
    ///
    /// # Errors
    /// The thread cannot be started.
    pub fn start(options: OutputOptions, destination: impl Write + Send + 'static) -> io::Result<Self> {
        Self::start_reopenable(options, destination, || None)
    }

    /// Like [`QueuedOutput::start`], but the destination can be reopened. After [`QueuedOutput::reopen`], the writer thread
    /// calls `open`. If `open` returns a new destination, the thread switches to it.
    ///
    /// # Errors
    /// The thread cannot be started.
    pub fn start_reopenable<W: Write + Send + 'static>(
        options: OutputOptions,
        destination: W,
        open: impl Fn() -> Option<io::Result<W>> + Send + 'static,
    ) -> io::Result<Self> {
        let ((sender, receiver), state) = (channel(), Arc::<SharedState>::default());
        let writer = Writer::new(options, destination, Box::new(open), Arc::clone(&state));
        let builder = thread::Builder::new().name("weir-output".to_owned());
        builder.spawn(move || writer.run(&receiver))?;
        Ok(Self {
            sender,
            queued_lines_max: options.queued_lines_max,
            state,
        })
    }

    /// Queues `line`, which ends with a newline, or drops it if the queue is full.
    pub fn send(&self, line: Vec<u8>) {
        if !self.enqueue(line) {
            self.state.dropped_lines.fetch_add(1, Relaxed);
        }
    }

    /// Makes the writer thread reopen its destination before it writes the next line. If reopening fails, the thread logs an
    /// error and keeps the old destination.
    pub fn reopen(&self) {
        self.state.must_reopen.store(true, SeqCst);
        // An idle thread must release the old file too.
        self.enqueue(Vec::new());
    }

    /// Waits up to `timeout` for the queue to become empty. Returns immediately if an earlier flush timed out and the same
    /// write is still blocked.
    #[expect(clippy::disallowed_methods, reason = "reads the real clock")]
    pub fn flush(&self, timeout: Duration) {
        let start = Instant::now();
        while self.state.queued_lines.load(SeqCst) > 0 && !self.state.is_stalled.load(SeqCst) {
            if start.elapsed() >= timeout {
                self.state.is_stalled.store(true, SeqCst);
                return;
            }
            thread::sleep(Duration::from_millis(1));
        }
    }

    /// Returns the counter of dropped lines.
    #[must_use]
    pub fn dropped_lines(&self) -> &Arc<AtomicU64> {
        &self.state.dropped_lines
    }

    fn enqueue(&self, line: Vec<u8>) -> bool {
        let has_room = self.state.queued_lines.fetch_add(1, SeqCst) < self.queued_lines_max;
        let is_queued = has_room && self.sender.send(line).is_ok();
        if !is_queued {
            self.state.queued_lines.fetch_sub(1, SeqCst);
        }
        is_queued
    }
}

/// Each write is one line.
impl Write for &QueuedOutput {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.send(line.to_vec());
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns the output of the log, which is standard error, and starts it if necessary.
///
/// # Errors
/// The thread cannot be started.
pub fn start_log_output() -> io::Result<&'static QueuedOutput> {
    if let Some(log) = log_output() {
        return Ok(log);
    }
    let output = QueuedOutput::start(OutputOptions::new("the log"), io::stderr())?;
    Ok(LOG_OUTPUT.get_or_init(|| output))
}

/// Returns the output of the log, if it has been started.
#[must_use]
pub fn log_output() -> Option<&'static QueuedOutput> {
    LOG_OUTPUT.get()
}

/// Returns an unbuffered duplicate of standard output. It bypasses the buffer of [`io::stdout`], which the Rust runtime flushes
/// at exit.
///
/// # Errors
/// The process has no free file descriptor.
pub fn duplicate_stdout() -> io::Result<File> {
    Ok(io::stdout().as_fd().try_clone_to_owned()?.into())
}

/// Prints `lines` to standard output in one write. Unless a reader has stalled, they appear after earlier log lines and before
/// later output.
///
/// # Errors
/// The process has no free file descriptor or thread.
pub fn print(lines: String) -> io::Result<()> {
    if let Some(log) = log_output() {
        log.flush(BRIEF_FLUSH_TIMEOUT);
    }
    let output = QueuedOutput::start(OutputOptions::new("standard output"), duplicate_stdout()?)?;
    output.send(lines.into_bytes());
    output.flush(BRIEF_FLUSH_TIMEOUT);
    Ok(())
}
