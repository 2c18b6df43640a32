//! The accept loop of one listener on one worker.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, watch};
use weir_io::sockets::{EXHAUSTED_PAUSE, is_of_one_connection};

use crate::connection::listener::Entrance;
use crate::connection::worker::Worker;
use crate::downstream::serve::serve;

/// One worker's part of a listener.
pub(crate) struct Listener {
    pub(crate) socket: TcpListener,
    pub(crate) entrance: Rc<Entrance>,
}

/// Accepts connections for as long as it is polled, once `open` says true or is dropped. At the connection cap it stops
/// accepting. Whoever is not accepted waits in the kernel's backlog.
pub(crate) async fn accept(worker: Rc<Worker>, listener: Rc<Listener>, mut open: watch::Receiver<bool>) {
    let _ = open.wait_for(|is_open| *is_open).await;
    let mut is_exhausted = false;
    loop {
        match listener.socket.accept().await {
            Ok((stream, peer)) => {
                is_exhausted = false;
                let slots = Arc::clone(worker.connection_slots());
                let Ok(permit) = slots.acquire_owned().await else {
                    return;
                };
                start(&worker, stream, &listener, peer, permit);
            }
            Err(error) if is_of_one_connection(&error) => {}
            Err(error) => {
                // It goes on until something is closed, and is one thing to know.
                if !std::mem::replace(&mut is_exhausted, true) {
                    weir_telemetry::log::warn!(%error, "failed to accept connections");
                }
                tokio::time::sleep(EXHAUSTED_PAUSE).await;
            }
        }
    }
}

/// Accepts what waits in the backlog and no more: closing a listener resets the connections in it.
pub(crate) fn accept_waiting(worker: &Rc<Worker>, listener: &Listener) {
    let mut cx = Context::from_waker(Waker::noop());
    while let Poll::Ready(Ok((stream, peer))) = listener.socket.poll_accept(&mut cx) {
        let slots = Arc::clone(worker.connection_slots());
        let Ok(permit) = slots.try_acquire_owned() else {
            return;
        };
        start(worker, stream, listener, peer, permit);
    }
}

fn start(
    worker: &Rc<Worker>,
    stream: TcpStream,
    listener: &Listener,
    peer: SocketAddr,
    permit: OwnedSemaphorePermit,
) {
    let registered = worker.register(&listener.entrance, peer.ip(), permit);
    let plan = registered.connection.plan();
    let Some(terms) = plan.terms.get(listener.entrance.place()).cloned() else {
        return;
    };
    tokio::task::spawn_local(serve(registered, stream, terms));
}
