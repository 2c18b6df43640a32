//! Serves one connection: detects its HTTP version, and runs that protocol.

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::Poll;

use tokio::net::TcpStream;
use weir_config::ProxyConfig;

use super::handshake::{EstablishedStream, establish_stream};
use super::http1::Http1Connection;
use super::http2::{Http2Connection, Shutdown};
use super::linger::wait_for_response_delivery;
use super::preface::{PrefixedStream, read_preface};
use super::tls_passthrough::relay;
use crate::connection::worker::ConnectionGuard;
use crate::connection::{Connection, Signal};
use crate::protocol::http1::Limits;
use crate::runtime::deferred::boxed;
use crate::state::connection_limit::ClientPermit;
use crate::state::generation::ListenerOptions;

/// Serves a connection from its first byte to its last.
///
/// The future holds only the state that each HTTP/1 request uses. Everything else is boxed.
pub(crate) fn serve(
    guard: ConnectionGuard,
    stream: TcpStream,
    options: Rc<ListenerOptions>,
) -> impl Future<Output = ()> {
    let opening = Box::pin(open_http1_or_serve(Rc::clone(&guard.connection), stream, options));
    async move {
        let connection = &guard.connection;
        let Some((client, _slot)) = opening.await else {
            return;
        };
        let mut http = pin!(client.serve());
        let ended = poll_fn(|cx| match connection.poll_signal(cx) {
            Signal::Close => Poll::Ready(Ok(())),
            _ => http.as_mut().poll(cx),
        });
        if let Err(error) = ended.await {
            log_failure(&error);
        }
    }
}

#[cold]
fn log_failure(error: &io::Error) {
    weir_telemetry::log::debug!(target: "weir::proxy::connection", %error, "connection closed");
}

/// Establishes a connection, and returns it if it uses HTTP/1. A connection with any other protocol is served to its end by
/// this function.
async fn open_http1_or_serve(
    connection: Rc<Connection>,
    stream: TcpStream,
    options: Rc<ListenerOptions>,
) -> Option<(Http1Connection, Option<ClientPermit>)> {
    let established = establish_stream(&connection, stream, &options).await?;
    let Some(slot) = connection.acquire_client_permit() else {
        connection.worker().metrics_shard().connections_rejected.add(1);
        return None;
    };
    let stream = match established {
        EstablishedStream::Http(stream) => stream,
        EstablishedStream::Passthrough(passthrough) => {
            boxed(relay(&connection, *passthrough)).await;
            return None;
        }
    };
    let io = read_preface(&connection, stream).await?;
    // The connection must not keep `plan`, because that would keep the configuration in memory after a reload.
    let plan = connection.config();
    let config = &plan.shared.config().proxy;
    if !io.is_http2() {
        let http = Http1Connection::new(&connection, io, request_limits(config));
        return Some((http, slot));
    }
    connection.set_http2();
    let http = Http2Connection::new(&connection, io, config);
    drop(plan);
    serve_http2(&connection, http).await;
    None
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
async fn serve_http2(connection: &Connection, mut http: Http2Connection) {
    let mut draining = false;
    let ended = poll_fn(|cx| {
        if connection.io_state().is_aborted() {
            return Poll::Ready(Shutdown::Abrupt);
        }
        // Poll the connection before the signal, so that a request that has already arrived counts as in flight.
        if let Poll::Ready(ended) = Pin::new(&mut http).poll(cx) {
            return Poll::Ready(ended);
        }
        match connection.poll_signal(cx) {
            Signal::DiscourageReuse | Signal::Evict | Signal::Drain if !draining => {
                draining = true;
                http.drain();
                Pin::new(&mut http).poll(cx)
            }
            Signal::Close => Poll::Ready(Shutdown::Abrupt),
            _ => Poll::Pending,
        }
    });
    let ended = ended.await;
    let undelivered_bytes: fn(&PrefixedStream) -> u64 = match http.are_responses_delivered() {
        true => |_| 0,
        false => PrefixedStream::unacked_bytes,
    };
    if ended == Shutdown::Graceful
        && let Some(io) = http.into_transport()
    {
        boxed(wait_for_response_delivery(connection, io, undelivered_bytes)).await;
        // A shutdown waits for the bodies that were received but not yet forwarded.
        connection.uploads().wait_idle().await;
    }
}
