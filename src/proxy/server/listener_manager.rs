//! Opens and closes one worker's listeners to match the configuration.

use std::io;
use std::rc::Rc;

use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::{JoinHandle, spawn_local};

use super::accept::{self, ListenerSocket};
use crate::connection::Signal;
use crate::connection::listener::WorkerListener;
use crate::connection::worker::Worker;

/// The open listeners of a worker.
pub(crate) struct ListenerManager {
    worker: Rc<Worker>,
    /// Connections are accepted once this becomes true.
    open: watch::Receiver<bool>,
    accept_loops: Vec<AcceptLoop>,
}

struct AcceptLoop {
    listener: Rc<ListenerSocket>,
    task: JoinHandle<()>,
}

impl ListenerManager {
    /// Creates the manager for `worker`, with no listeners.
    pub(crate) fn new(worker: &Rc<Worker>, open: watch::Receiver<bool>) -> Self {
        Self {
            worker: Rc::clone(worker),
            open,
            accept_loops: Vec::new(),
        }
    }

    /// Opens and closes listeners to match the active configuration. Connections of removed listeners drain for up to
    /// `drain_timeout`.
    ///
    /// # Errors
    /// A socket cannot be registered with the runtime. All other listeners are still opened.
    pub(crate) fn reconcile(&mut self) -> io::Result<()> {
        let plan = self.worker.config();
        let states = self.worker.listeners();
        let is_removed = |one: &mut AcceptLoop| one.listener.state.is_removed();
        for removed in self.accept_loops.extract_if(.., is_removed) {
            removed.close(&self.worker);
            let state = &removed.listener.state;
            self.worker.signal_listener_connections(state, Signal::Drain);
            let timeout = plan.shared.config().proxy.drain_timeout;
            let (worker, state) = (Rc::clone(&self.worker), Rc::downgrade(state));
            spawn_local(async move {
                tokio::time::sleep(timeout).await;
                // The weak reference cannot be upgraded once the listener's last connection has ended.
                if let Some(state) = state.upgrade() {
                    abort_connections(&worker, &state);
                }
            });
        }
        let mut result = Ok(());
        for state in states {
            let socket = state.bound_listener.take_socket(self.worker.index());
            let opened = socket.map_or(Ok(()), |socket| self.open(socket, state));
            result = result.and(opened);
        }
        result
    }

    fn open(&mut self, socket: std::net::TcpListener, state: Rc<WorkerListener>) -> io::Result<()> {
        let socket = TcpListener::from_std(socket)?;
        let listener = Rc::new(ListenerSocket { socket, state });
        let accepting =
            accept::run_accept_loop(Rc::clone(&self.worker), Rc::clone(&listener), self.open.clone());
        let task = spawn_local(accepting);
        self.accept_loops.push(AcceptLoop { listener, task });
        Ok(())
    }

    /// Stops accepting on all listeners.
    pub(crate) fn close(self) {
        for accepting in self.accept_loops {
            accepting.close(&self.worker);
        }
    }
}

impl AcceptLoop {
    /// Stops the accept loop, and accepts the connections that remain in the backlog.
    fn close(&self, worker: &Rc<Worker>) {
        self.task.abort();
        accept::accept_backlog(worker, &self.listener);
    }
}

fn abort_connections(worker: &Worker, state: &Rc<WorkerListener>) {
    let connections = worker.abort_listener_connections(state);
    if connections > 0 {
        let address = state.bound_listener.address();
        weir_telemetry::log::warn!(
            connections, %address,
            "drain of a removed listener timed out; aborted in-flight requests"
        );
    }
}
