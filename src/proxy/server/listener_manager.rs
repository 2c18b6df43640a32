//! Opens and closes one worker's listeners to match the configuration.

use std::io;
use std::rc::Rc;

use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::{JoinHandle, spawn_local};

use super::accept::{self, Listener};
use crate::connection::Signal;
use crate::connection::listener::Entrance;
use crate::connection::worker::Worker;

/// The open listeners of a worker.
pub(crate) struct Reception {
    worker: Rc<Worker>,
    /// Connections are accepted once this says true.
    open: watch::Receiver<bool>,
    accepting: Vec<Accepting>,
}

struct Accepting {
    listener: Rc<Listener>,
    task: JoinHandle<()>,
}

impl Reception {
    /// Of `worker`, without a listener yet.
    pub(crate) fn new(worker: &Rc<Worker>, open: watch::Receiver<bool>) -> Self {
        Self {
            worker: Rc::clone(worker),
            open,
            accepting: Vec::new(),
        }
    }

    /// Goes over to the listeners that are in force. Connections of those that are gone finish what is in flight, for as long
    /// as at a stop.
    ///
    /// # Errors
    /// The runtime cannot watch a socket. All others are open.
    pub(crate) fn follow(&mut self) -> io::Result<()> {
        let plan = self.worker.plan();
        let entrances = self.worker.entrances();
        let is_gone = |one: &mut Accepting| one.listener.entrance.is_gone();
        for gone in self.accepting.extract_if(.., is_gone) {
            gone.close(&self.worker);
            let entrance = &gone.listener.entrance;
            self.worker.signal_from(entrance, Signal::Drain);
            let patience = plan.shared.config().proxy.drain_timeout;
            let (worker, entrance) = (Rc::clone(&self.worker), Rc::downgrade(entrance));
            spawn_local(async move {
                tokio::time::sleep(patience).await;
                // Nobody else has it once its last connection has ended.
                if let Some(entrance) = entrance.upgrade() {
                    cut(&worker, &entrance);
                }
            });
        }
        let mut outcome = Ok(());
        for entrance in entrances {
            let socket = entrance.listening.take(self.worker.index());
            let opened = socket.map_or(Ok(()), |socket| self.open(socket, entrance));
            outcome = outcome.and(opened);
        }
        outcome
    }

    fn open(&mut self, socket: std::net::TcpListener, entrance: Rc<Entrance>) -> io::Result<()> {
        let socket = TcpListener::from_std(socket)?;
        let listener = Rc::new(Listener { socket, entrance });
        let accepting = accept::accept(Rc::clone(&self.worker), Rc::clone(&listener), self.open.clone());
        let task = spawn_local(accepting);
        self.accepting.push(Accepting { listener, task });
        Ok(())
    }

    /// Accepts nobody any more.
    pub(crate) fn close(self) {
        for accepting in self.accepting {
            accepting.close(&self.worker);
        }
    }
}

impl Accepting {
    /// Accepts what waits, and nothing more.
    fn close(&self, worker: &Rc<Worker>) {
        self.task.abort();
        accept::accept_waiting(worker, &self.listener);
    }
}

fn cut(worker: &Worker, entrance: &Rc<Entrance>) {
    let connections = worker.cut_from(entrance);
    if connections > 0 {
        let address = entrance.listening.address();
        weir_telemetry::log::warn!(
            connections, %address,
            "drain of a removed listener timed out; aborted in-flight requests"
        );
    }
}
