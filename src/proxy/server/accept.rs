//! The accept loop of one listener on one worker, and its wait at the connection limit.

use std::net::SocketAddr;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures_util::FutureExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::task::unconstrained;
use tokio::time::Instant;
use weir_io::sockets::{FD_EXHAUSTION_PAUSE, is_connection_error};

use crate::connection::listener::WorkerListener;
use crate::connection::worker::Worker;
use crate::downstream::serve::serve;
use crate::state::connection_slots::Urgency;

/// How often a waiting client asks for room again. A connection that was chosen for it may have received a request instead.
/// The demand becomes overdue when clients have waited for this long without a break.
const DEMAND_INTERVAL: Duration = Duration::from_secs(1);
/// The time until a worker without idle connections looks for them again.
const EVICTION_PAUSE: Duration = Duration::from_millis(250);

/// One worker's socket and state for a listener.
pub(crate) struct ListenerSocket {
    pub(crate) socket: TcpListener,
    pub(crate) state: Rc<WorkerListener>,
}

/// Runs the accept loop once `open` becomes true or its sender is dropped. At the connection limit it stops accepting, and new
/// clients wait in the kernel's backlog.
#[expect(clippy::disallowed_methods, reason = "reads the real clock")]
pub(crate) async fn run_accept_loop(
    worker: Rc<Worker>,
    listener: Rc<ListenerSocket>,
    mut open: watch::Receiver<bool>,
) {
    let _ = open.wait_for(|is_open| *is_open).await;
    let mut is_exhausted = false;
    let mut waiting_since = None;
    loop {
        // Without `unconstrained`, the end of this task's turn would look like an empty backlog.
        let queued = waiting_since.and_then(|_| unconstrained(listener.socket.accept()).now_or_never());
        let accepted = match queued {
            Some(accepted) => accepted,
            None => {
                waiting_since = None;
                listener.socket.accept().await
            }
        };
        match accepted {
            Ok((stream, peer)) => {
                is_exhausted = false;
                let permit = match worker.connection_slots().try_acquire() {
                    Some(permit) => permit,
                    None => wait_for_slot(&worker, *waiting_since.get_or_insert_with(Instant::now)).await,
                };
                spawn_connection(&worker, stream, &listener, peer, permit);
            }
            Err(error) if is_connection_error(&error) => {}
            Err(error) => {
                // The error repeats until a connection closes, so it is logged only once.
                if !std::mem::replace(&mut is_exhausted, true) {
                    weir_telemetry::log::warn!(%error, "failed to accept connections");
                }
                tokio::time::sleep(FD_EXHAUSTION_PAUSE).await;
            }
        }
    }
}

/// Waits for a slot. The listener's backlog has not been empty since `waiting_since`.
async fn wait_for_slot(worker: &Worker, waiting_since: Instant) -> OwnedSemaphorePermit {
    let slots = worker.connection_slots();
    let mut acquiring = pin!(slots.acquire());
    // Join the queue before asking for room, or another worker's new client may take the slot that is freed.
    if let Some(permit) = acquiring.as_mut().now_or_never() {
        return permit;
    }
    loop {
        worker.metrics_shard().connection_limit_waits.add(1);
        let _demand = slots.demand_room(match waiting_since.elapsed() < DEMAND_INTERVAL {
            true => Urgency::Normal,
            false => Urgency::Overdue,
        });
        if let Ok(permit) = tokio::time::timeout(DEMAND_INTERVAL, acquiring.as_mut()).await {
            return permit;
        }
    }
}

/// Closes idle connections of `worker` whenever a new client of any worker finds the node at its connection limit.
pub(crate) async fn make_room_on_demand(worker: Rc<Worker>) {
    loop {
        worker.connection_slots().wait_for_demand().await;
        if !worker.evict_idle_connections() {
            tokio::time::sleep(EVICTION_PAUSE).await;
        }
    }
}

/// Accepts the connections that are already in the backlog, because closing a listener would reset them.
pub(crate) fn accept_backlog(worker: &Rc<Worker>, listener: &ListenerSocket) {
    let mut cx = Context::from_waker(Waker::noop());
    while let Poll::Ready(Ok((stream, peer))) = listener.socket.poll_accept(&mut cx) {
        let Some(permit) = worker.connection_slots().try_acquire() else {
            return;
        };
        spawn_connection(worker, stream, listener, peer, permit);
    }
}

fn spawn_connection(
    worker: &Rc<Worker>,
    stream: TcpStream,
    listener: &ListenerSocket,
    peer: SocketAddr,
    permit: OwnedSemaphorePermit,
) {
    let registered = worker.register_connection(&listener.state, peer.ip(), permit);
    let plan = registered.connection.config();
    let Some(settings) = plan.listener_options.get(listener.state.index()).cloned() else {
        return;
    };
    tokio::task::spawn_local(serve(registered, stream, settings));
}
