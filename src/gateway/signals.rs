//! The Unix signals that stop a node, reload it or reopen its access log.

use std::io;

use anyhow::Context as _;
use tokio::runtime;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// A signal that stops a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopSignal {
    /// SIGTERM, from a supervisor. The node waits for the drain delay, so that clients are not affected.
    Terminate,
    /// SIGINT, from a user at a terminal. The node skips the drain delay.
    Interrupt,
}

impl StopSignal {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Terminate => "SIGTERM",
            Self::Interrupt => "SIGINT",
        }
    }
}

/// The listeners for SIGTERM and SIGINT.
pub(crate) struct StopSignals {
    terminate: Signal,
    interrupt: Signal,
}

impl StopSignals {
    pub(crate) fn install() -> anyhow::Result<Self> {
        let handler = |kind| signal(kind).context("failed to install signal handlers");
        Ok(Self {
            terminate: handler(SignalKind::terminate())?,
            interrupt: handler(SignalKind::interrupt())?,
        })
    }

    /// Waits for the next stop signal.
    pub(crate) async fn next(&mut self) -> StopSignal {
        tokio::select! {
            _ = self.terminate.recv() => StopSignal::Terminate,
            _ = self.interrupt.recv() => StopSignal::Interrupt,
        }
    }
}

/// The signals that must not end a node: SIGHUP reloads it, SIGUSR1 reopens its access log, and SIGUSR2 is ignored.
pub struct ControlSignals {
    pub(super) reload: Signal,
    pub(super) reopen: Signal,
}

impl ControlSignals {
    /// Installs the signal handlers for the life of the process. Signals that arrive from now on are not lost.
    ///
    /// # Errors
    /// The process has no free file descriptor.
    pub fn heeded() -> io::Result<Self> {
        let runtime = runtime::Builder::new_current_thread().enable_io().build()?;
        let _entered = runtime.enter();
        drop(signal(SignalKind::user_defined2())?);
        Ok(Self {
            reload: signal(SignalKind::hangup())?,
            reopen: signal(SignalKind::user_defined1())?,
        })
    }
}
