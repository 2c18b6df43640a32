//! A client's HTTP/2 connection: accepts its streams, and detects a dead client with pings.
//!
//! It uses h2 directly, because hyper's server does not expose the means to send `100 Continue` (docs/internals/adr/0026).
//!
//! - `stream`: the task of one request.
//! - `send_timeout`: the timeout of one response.
//! - `upload_window`: sizes the connection's receive window.
//! - `frame_guard`, `frame_meter`, `open_streams`: flood protection and frame validation.
//! - `cork`: coalesces writes.

mod cork;
mod frame_guard;
mod frame_meter;
mod open_streams;
mod send_timeout;
mod stream;
mod upload_window;

use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use h2::server::{Builder, Handshake};
use h2::{Ping, PingPong, Reason};
use tokio::time::{Sleep, sleep};
use weir_config::ProxyConfig;

use super::preface::PrefixedStream;
use crate::connection::io_state::ConnectionIo;
use crate::connection::{Connection, Signal};
use crate::protocol::http2::{
    BUFFERED_DATA_FRAME_BUDGET, BudgetedIo, ConnectionRecvBodies, RESET_STREAMS_MAX, SEND_BUFFER_BYTES,
};
use cork::CorkedIo;
use frame_guard::FrameGuard;
use upload_window::UploadWindow;

/// The maximum number of concurrent streams per connection: the minimum that RFC 9113 §6.5.2 recommends.
const STREAMS_MAX: u32 = 100;
/// The stream window in bytes, which bounds the request body data that waits for the upstream. It allows 5 MB/s at 50 ms.
const UPLOAD_WINDOW_BYTES: u32 = 256 << 10;
/// The number of unanswered streams at which a connection is closed gracefully. A client that cancels this many requests can
/// finish its other streams and reconnect. The limit protects against both Rapid Reset (CVE-2023-44487) and MadeYouReset
/// (CVE-2025-8671).
const UNANSWERED_STREAMS_SOFT_MAX: u32 = 300;
/// The number of unanswered streams at which a client is disconnected, because it has ignored the GOAWAY.
const UNANSWERED_STREAMS_MAX: u32 = 600;
/// The maximum number of stream errors in the life of a connection. It bounds the resets that h2 queues for a client that does
/// not read. The count includes streams that were refused before the client received the SETTINGS.
const STREAM_ERRORS_MAX: usize = 1000;
/// The idle time after which a client is pinged. `PING_TIMEOUT` is the time that it has to reply.
const PING_INTERVAL: Duration = Duration::from_secs(60);
const PING_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a client without open streams has to acknowledge a graceful shutdown; some clients do not read while idle. This
/// exceeds a round trip, so requests that were already sent are served (RFC 9113 §6.8).
const GOAWAY_GRACE: Duration = Duration::from_secs(1);

type Io = BudgetedIo<FrameGuard<CorkedIo<PrefixedStream>>>;

/// How a connection ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shutdown {
    /// All responses were written.
    Graceful,
    Abrupt,
}

/// A future that serves an HTTP/2 connection until it ends.
pub(crate) struct Http2Connection {
    connection: Rc<Connection>,
    state: State,
    cork: CorkedIo<PrefixedStream>,
    request_bodies: Rc<ConnectionRecvBodies>,
    upload_window: UploadWindow,
    /// While draining, the deadline after which a connection without open streams is closed.
    drain_timer: Option<Pin<Box<Sleep>>>,
    /// Whether the client's TCP is known to have acknowledged every response. It is checked before a PING or a GOAWAY, which a
    /// client that has vanished never acknowledges.
    are_responses_delivered: bool,
}

enum State {
    Handshaking(Box<Handshake<Io, Bytes>>),
    Open(Box<h2::server::Connection<Io, Bytes>>, Option<KeepAlive>),
}

impl Http2Connection {
    /// Creates a server for `connection` on `io`. It keeps the limits of `config` for its lifetime.
    pub(crate) fn new(connection: &Rc<Connection>, io: PrefixedStream, config: &ProxyConfig) -> Self {
        let cork = CorkedIo::new(io);
        let io = FrameGuard::new(cork.clone(), Arc::clone(connection.io_state()));
        let inflows = Rc::<ConnectionRecvBodies>::default();
        let window = UploadWindow::new(connection);
        let handshake = Builder::new()
            .initial_window_size(UPLOAD_WINDOW_BYTES)
            .initial_connection_window_size(window.bytes())
            .max_concurrent_streams(STREAMS_MAX)
            .max_header_list_size(header_list_bytes_max(config))
            .max_local_error_reset_streams(Some(STREAM_ERRORS_MAX))
            .max_pending_accept_reset_streams(UNANSWERED_STREAMS_MAX as usize)
            .max_concurrent_reset_streams(RESET_STREAMS_MAX)
            .data_frame_budget(BUFFERED_DATA_FRAME_BUDGET)
            .max_send_buffer_size(SEND_BUFFER_BYTES)
            .handshake(BudgetedIo::new(io, &inflows));
        Self {
            connection: Rc::clone(connection),
            state: State::Handshaking(Box::new(handshake)),
            cork,
            request_bodies: inflows,
            upload_window: window,
            drain_timer: None,
            are_responses_delivered: false,
        }
    }

    /// Starts a graceful shutdown, which ends the connection once the open streams are complete. The first of two GOAWAYs warns
    /// the client in advance (RFC 9113 §6.8), so that no request in transit is lost.
    pub(crate) fn drain(&mut self) {
        self.drain_timer = Some(Box::pin(sleep(GOAWAY_GRACE)));
        if let State::Open(http, _) = &mut self.state {
            self.are_responses_delivered |= is_all_delivered(http, &self.cork);
            http.graceful_shutdown();
        }
    }

    /// Whether any output that the client has not acknowledged consists only of control frames.
    pub(crate) fn are_responses_delivered(&self) -> bool {
        self.are_responses_delivered
    }

    /// Releases the state of h2, and returns the transport.
    pub(crate) fn into_transport(self) -> Option<PrefixedStream> {
        drop(self.state);
        self.cork.into_inner()
    }
}

/// Returns whether no stream is open, and the client's TCP has acknowledged all output.
fn is_all_delivered(http: &h2::server::Connection<Io, Bytes>, cork: &CorkedIo<PrefixedStream>) -> bool {
    !http.has_streams() && cork.is_flushed_and(|io| io.unacked_bytes() == 0)
}

/// Returns the header list size limit to configure in h2, which is twice Weir's own limit.
///
/// h2 rejects an oversized list without an error message, log entry or metric. With the higher limit, Weir itself rejects lists
/// between the two limits, with the same response as over HTTP/1.
fn header_list_bytes_max(config: &ProxyConfig) -> u32 {
    u32::try_from(config.header_bytes_max.saturating_mul(2)).unwrap_or(u32::MAX)
}

impl Future for Http2Connection {
    type Output = Shutdown;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Shutdown> {
        // Resize twice: before h2 returns flow control credit for forwarded data, and again after h2 has buffered more data.
        self.resize_upload_window();
        let ended = self.poll_streams(cx);
        self.request_bodies.finish_connection_poll();
        self.resize_upload_window();
        // Even if h2 has ended the connection, write as much as the socket accepts.
        match self.cork.poll_send(cx) {
            Poll::Ready(Err(_)) => Poll::Ready(Shutdown::Abrupt),
            _ => ended,
        }
    }
}

impl Http2Connection {
    fn resize_upload_window(&mut self) {
        if let State::Open(http, _) = &mut self.state
            && let Some(bytes) = self.upload_window.resize(&self.request_bodies)
        {
            http.set_target_window_size(bytes);
        }
    }

    /// Ready when the connection has ended.
    fn poll_streams(&mut self, cx: &mut Context<'_>) -> Poll<Shutdown> {
        loop {
            match &mut self.state {
                State::Handshaking(handshake) => {
                    let Ok(mut http) = ready!(Pin::new(handshake).poll(cx)) else {
                        return Poll::Ready(Shutdown::Abrupt);
                    };
                    if self.drain_timer.is_some() {
                        http.graceful_shutdown();
                    }
                    let keep_alive = http.ping_pong().map(KeepAlive::new);
                    self.state = State::Open(Box::new(http), keep_alive);
                }
                State::Open(http, keep_alive) => match http.poll_accept(cx) {
                    Poll::Ready(Some(Ok((request, respond)))) => {
                        self.are_responses_delivered = false;
                        stream::spawn_stream_task(&self.connection, &self.request_bodies, request, respond);
                    }
                    // h2 has sent the reason, if it could.
                    Poll::Ready(Some(Err(_))) => return Poll::Ready(Shutdown::Abrupt),
                    Poll::Ready(None) => return Poll::Ready(Shutdown::Graceful),
                    // Everything received has been read by now.
                    Poll::Pending => {
                        let unanswered = self.connection.io_state().unanswered_streams();
                        if unanswered > UNANSWERED_STREAMS_MAX {
                            http.abrupt_shutdown(Reason::ENHANCE_YOUR_CALM);
                            // Writes the GOAWAY if there is room.
                            let _ = http.poll_closed(cx);
                            return Poll::Ready(Shutdown::Abrupt);
                        }
                        if unanswered > UNANSWERED_STREAMS_SOFT_MAX {
                            self.connection.signal(Signal::DiscourageReuse);
                        }
                        if let Some(drain_timer) = &mut self.drain_timer
                            && drain_timer.as_mut().poll(cx).is_ready()
                            && !http.has_streams()
                        {
                            self.drain_timer = None;
                            http.abrupt_shutdown(Reason::NO_ERROR);
                            continue;
                        }
                        let keep_alive = keep_alive.as_mut();
                        if keep_alive.as_ref().is_some_and(|it| it.timer.is_elapsed()) {
                            self.are_responses_delivered |= is_all_delivered(http, &self.cork);
                        }
                        let lost = keep_alive
                            .map(|keep_alive| keep_alive.poll_timeout(self.connection.io_state(), cx));
                        return lost.unwrap_or(Poll::Pending).map(|()| Shutdown::Abrupt);
                    }
                },
            }
        }
    }
}

/// Detects a dead client by pinging it after a period without input.
struct KeepAlive {
    pings: PingPong,
    timer: Pin<Box<Sleep>>,
    awaits_pong: bool,
    /// The connection's read count when the timer was set.
    reads_at_timer_start: u32,
}

impl KeepAlive {
    fn new(pings: PingPong) -> Self {
        Self {
            pings,
            timer: Box::pin(sleep(PING_INTERVAL)),
            awaits_pong: false,
            reads_at_timer_start: 0,
        }
    }

    /// Returns ready when the client fails to reply to a ping in time.
    fn poll_timeout(&mut self, io_state: &ConnectionIo, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            if self.awaits_pong && self.pings.poll_pong(cx).is_ready() {
                self.awaits_pong = false;
                self.timer.set(sleep(PING_INTERVAL));
            }
            ready!(self.timer.as_mut().poll(cx));
            let has_read = std::mem::replace(&mut self.reads_at_timer_start, io_state.read_count())
                != io_state.read_count();
            // A ping would queue behind unread output, which has its own timeout.
            if has_read || io_state.is_write_blocked() {
                self.timer.set(sleep(PING_INTERVAL));
            } else if self.awaits_pong {
                return Poll::Ready(());
            } else {
                self.awaits_pong = self.pings.send_ping(Ping::opaque()).is_ok();
                self.timer.set(sleep(PING_TIMEOUT));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_an_idle_client_that_ignores_pings_times_out() {
        let (near, far) = tokio::io::duplex(1 << 16);
        let (server, client) = tokio::join!(h2::server::handshake(near), h2::client::handshake(far));
        let (mut server, (_requests, client)) = (server.unwrap(), client.unwrap());
        let mut keep_alive = KeepAlive::new(server.ping_pong().unwrap());
        let io_state = ConnectionIo::default();
        let mut within = async |span| {
            let lost = poll_fn(|cx| {
                assert!(server.poll_accept(cx).is_pending());
                keep_alive.poll_timeout(&io_state, cx)
            });
            timeout(span, lost).await.is_ok()
        };
        let mut client = Box::pin(client);
        tokio::select! {
            is_lost = within(10 * PING_INTERVAL) => assert!(!is_lost),
            _ = &mut client => panic!("the connection ended"),
        }
        // The client stops answering pings. The ping timeout does not apply while the client has unread output.
        io_state.set_write_blocked(1);
        assert!(!within(10 * PING_INTERVAL).await);
        io_state.count_write(1);
        assert!(within(2 * PING_INTERVAL + PING_TIMEOUT).await);
    }
}
