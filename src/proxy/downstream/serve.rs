//! Serves one connection: finds out which HTTP it speaks, and has its requests answered.

use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::Poll;

use tokio::net::TcpStream;

use super::http1;
use super::http2::{Ended, Http2};
use super::linger::await_delivery;
use super::passthrough::relay;
use super::preface::read_preface;
use super::transport::{Established, establish};
use crate::connection::worker::Registered;
use crate::connection::{Connection, Signal};
use crate::http1::Limits;
use crate::in_force::Terms;
use weir_settings::config::ProxyConfig;

/// Serves a connection from its first byte to its last.
pub(super) async fn serve(registered: Registered, stream: TcpStream, terms: Rc<Terms>) {
    let connection = &registered.connection;
    let Some(established) = establish(connection, stream, &terms).await else {
        return;
    };
    let Some(_slot) = connection.slot() else {
        connection.worker().shard().connections_refused.add(1);
        return;
    };
    let stream = match established {
        Established::Http(stream) => stream,
        // Boxed, so that other connections carry none of it.
        Established::Passthrough(passthrough) => return Box::pin(relay(connection, *passthrough)).await,
    };
    let Some(io) = read_preface(connection, stream).await else {
        return;
    };
    // Not kept for the life of the connection: what it refers to lives as long.
    let plan = connection.plan();
    let config = &plan.shared.config().proxy;
    if io.is_http2() {
        connection.note_http2();
        let http = Http2::new(connection, io, config);
        drop(plan);
        return drive(connection, http).await;
    }
    let limits = request_limits(config);
    drop(plan);
    // Boxed, so that connections of HTTP/2 carry none of it.
    let mut http = Box::pin(http1::serve(connection, io, limits));
    let ended = poll_fn(|cx| match connection.attend(cx) {
        Signal::Expire => Poll::Ready(Ok(())),
        _ => http.as_mut().poll(cx),
    });
    if let Err(error) = ended.await {
        weir_io::log::debug!(target: "weir::proxy::connection", %error, "connection closed");
    }
}

fn request_limits(config: &ProxyConfig) -> Limits {
    Limits {
        request_line_bytes_max: config.request_line_bytes_max,
        head_bytes_max: config.header_bytes_max,
        fields_max: config.headers_max,
        body_bytes_max: config.body_bytes_max.unwrap_or(u64::MAX),
    }
}

/// Polls `http` to its end, and passes on the worker's signals.
async fn drive(connection: &Connection, mut http: Http2) {
    let mut draining = false;
    let ended = poll_fn(|cx| {
        if connection.ledger().is_cut() {
            return Poll::Ready(Ended::Abruptly);
        }
        // The connection first: a request that has already arrived is in flight.
        if let Poll::Ready(ended) = Pin::new(&mut http).poll(cx) {
            return Poll::Ready(ended);
        }
        match connection.attend(cx) {
            Signal::WindDown | Signal::Drain if !draining => {
                draining = true;
                http.drain();
                Pin::new(&mut http).poll(cx)
            }
            Signal::Expire => Poll::Ready(Ended::Abruptly),
            _ => Poll::Pending,
        }
    });
    if ended.await == Ended::Gracefully
        && let Some(io) = http.into_transport()
    {
        // Boxed, so that open connections do not carry its state.
        Box::pin(await_delivery(connection, io)).await;
        // A shutdown waits for the bodies that were received but not yet forwarded.
        connection.uploads().finished().await;
    }
}
