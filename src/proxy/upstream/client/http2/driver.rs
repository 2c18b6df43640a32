//! Runs an HTTP/2 connection to an upstream: its settings, its I/O and its keepalive pings.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use h2::client::{Builder, Connection};
use h2::{Ping, PingPong};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, Sleep, sleep};

use super::RequestSender;
use super::multiplexed::{Http2Connection, STREAMS_MAX};
use crate::protocol::http2::{
    BUFFERED_DATA_FRAME_BUDGET, BudgetedIo, ConnectionRecvBodies, RESET_STREAMS_MAX, SEND_BUFFER_BYTES,
};
use crate::upstream::client::connection_count::ConnectionCountGuard;
use crate::upstream::client::message::RESPONSE_HEAD_BYTES_MAX;

/// The receive window of a stream, which allows 256 MB/s at a round-trip time of 0.5 ms. Weir buffers up to this many bytes for
/// a slow client.
const STREAM_RECV_WINDOW_BYTES: u32 = 128 << 10;
/// The receive window of a connection. It covers all streams, so that slow clients cannot block the others.
const CONNECTION_RECV_WINDOW_BYTES: u32 = STREAM_RECV_WINDOW_BYTES * STREAMS_MAX as u32;

/// A server that has not raised the stream limit within this time is assumed to allow one stream.
const SETTINGS_TIMEOUT: Duration = Duration::from_millis(100);

/// The time without data from the server after which a PING checks the connection. gRPC servers close connections that ping
/// more often (`too_many_pings`).
const PING_INTERVAL: Duration = Duration::from_secs(300);
/// The time to wait for a reply to a PING. Any usable path answers sooner, even after a few lost packets.
const PING_TIMEOUT: Duration = Duration::from_secs(20);

/// The I/O side of a connection.
pub(crate) struct Driver<T> {
    connection: Connection<BudgetedIo<T>, Bytes>,
    recv_bodies: Rc<ConnectionRecvBodies>,
    keepalive: Option<Keepalive>,
}

struct Keepalive {
    pings: PingPong,
    timer: Pin<Box<Sleep>>,
    last_read_at: Instant,
}

/// Starts HTTP/2 over `io`.
///
/// # Errors
/// The preface could not be written.
pub(crate) async fn handshake<T: AsyncRead + AsyncWrite + Unpin>(
    io: T,
) -> Result<(RequestSender, Driver<T>), h2::Error> {
    let recv_bodies = Rc::<ConnectionRecvBodies>::default();
    let (h2_sender, mut connection) = Builder::new()
        .enable_push(false)
        .initial_window_size(STREAM_RECV_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_RECV_WINDOW_BYTES)
        .max_header_list_size(RESPONSE_HEAD_BYTES_MAX)
        .max_send_buffer_size(SEND_BUFFER_BYTES)
        .data_frame_budget(BUFFERED_DATA_FRAME_BUDGET)
        .max_concurrent_reset_streams(RESET_STREAMS_MAX)
        // h2 counts late frames of canceled streams as errors, so any limit would let clients close a shared connection.
        .max_local_error_reset_streams(None)
        // Until the server's SETTINGS arrive.
        .initial_max_send_streams(1)
        .handshake(BudgetedIo::new(io, &recv_bodies))
        .await?;
    let keepalive = connection.ping_pong().map(|pings| Keepalive {
        pings,
        timer: Box::pin(sleep(PING_INTERVAL)),
        last_read_at: Instant::now(),
    });
    let driver = Driver {
        connection,
        recv_bodies: Rc::clone(&recv_bodies),
        keepalive,
    };
    let sender = RequestSender {
        h2_sender,
        recv_bodies,
    };
    Ok((sender, driver))
}

impl<T: AsyncRead + AsyncWrite + Unpin> Driver<T> {
    /// Runs the connection to its end, and tells the pool how many streams the server allows.
    pub(crate) async fn run(
        mut self,
        shared: Weak<Http2Connection>,
        mut guard: Option<ConnectionCountGuard>,
    ) {
        let mut settings_timeout = pin!(sleep(SETTINGS_TIMEOUT));
        let ended = poll_fn(|cx| {
            let polled = self.poll(cx);
            match (shared.upgrade().filter(|shared| !shared.is_closed()), &guard) {
                (Some(shared), Some(guard)) => {
                    shared.set_streams_max(self.connection.max_concurrent_send_streams(), &guard.queue);
                    if !shared.is_stream_limit_known() && settings_timeout.as_mut().poll(cx).is_ready() {
                        shared.end_settings_wait(&guard.queue);
                    }
                }
                // A draining connection no longer counts toward the connection limit, so that a replacement can be opened.
                _ => guard = None,
            }
            polled
        });
        if let Err(error) = ended.await {
            weir_telemetry::log::debug!(%error, "upstream connection closed");
        }
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), h2::Error>> {
        let polled = Pin::new(&mut self.connection).poll(cx);
        let has_read = self.recv_bodies.finish_connection_poll() > 0;
        match &mut self.keepalive {
            Some(keepalive) if polled.is_pending() => {
                ready!(keepalive.poll_ping_timeout(has_read, cx));
                weir_telemetry::log::debug!("upstream connection did not answer a PING");
                Poll::Ready(Ok(()))
            }
            _ => polled,
        }
    }
}

impl Keepalive {
    /// Returns `Ready` when the server has sent nothing within the timeout after a PING.
    fn poll_ping_timeout(&mut self, has_read: bool, cx: &mut Context<'_>) -> Poll<()> {
        if has_read {
            self.last_read_at = Instant::now();
        }
        loop {
            ready!(self.timer.as_mut().poll(cx));
            let (fired, ping_at) = (self.timer.deadline(), self.last_read_at + PING_INTERVAL);
            if fired < ping_at {
                self.timer.as_mut().reset(ping_at);
            } else if fired < ping_at + PING_TIMEOUT {
                // h2 sends no PING until the previous acknowledgment was taken.
                let _ = self.pings.poll_pong(cx);
                let _ = self.pings.send_ping(Ping::opaque());
                self.timer.set(sleep(PING_TIMEOUT));
            } else {
                return Poll::Ready(());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use http::Request;
    use tokio::io::{DuplexStream, duplex};
    use tokio::task::{LocalSet, spawn_local};

    use super::super::UploadTask;
    use super::*;
    use crate::protocol::body::request::RequestBody;
    use crate::upstream::client::message::SendError;
    use crate::upstream::error::{RequestLossReason, UpstreamError};

    /// Sends a request that gets no response. Returns how it was lost, and after how many seconds.
    async fn send_unanswered_request(io: DuplexStream) -> (Option<RequestLossReason>, u64) {
        let (sender, driver) = handshake(io).await.unwrap();
        spawn_local(driver.run(Weak::new(), None));
        let request = Request::get("http://a/").body(RequestBody::Empty).unwrap();
        let sent = Instant::now();
        let Err(SendError::Failed(fault)) = sender.send(request, None, &UploadTask::default()).await else {
            panic!("the request did not fail");
        };
        (
            RequestLossReason::from_error(&UpstreamError::ConnectionBroken(fault)),
            sent.elapsed().as_secs(),
        )
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_closes_when_a_ping_after_five_silent_minutes_is_not_answered() {
        for (answers_for, closed_after) in [(1, 320), (1000, 1220)] {
            let (near, far) = duplex(1 << 16);
            let server = async {
                let mut connection = h2::server::handshake(far).await.unwrap();
                let request = connection.accept().await;
                let _ = tokio::time::timeout(Duration::from_secs(answers_for), connection.accept()).await;
                // Kept open, and never read again.
                (connection, request)
            };
            let both = async { tokio::join!(server, send_unanswered_request(near)) };
            let (_server, lost) = LocalSet::new().run_until(both).await;
            assert_eq!(lost, (Some(RequestLossReason::Unknown), closed_after));
        }
    }
}
