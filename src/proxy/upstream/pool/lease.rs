//! A connection or HTTP/2 stream that one request uses, and its return to the pool.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use tokio::task::spawn_local;

use super::pinned::PinnedConnection;
use crate::protocol::body::BodyProgress;
use crate::telemetry::metrics::UpstreamFailure;
use crate::upstream::client::body_timeout::BodyTimer;
use crate::upstream::client::http1::{Http1Connection, TunnelStream};
use crate::upstream::client::http2;
use crate::upstream::client::http2::multiplexed::Http2Connection;
use crate::upstream::client::late_upload::LateUpload;
use crate::upstream::cluster::target::HttpVersion;
use crate::upstream::pool::endpoint_pool::Pool;

/// A connection that one request uses. Dropping the lease closes an HTTP/1 connection; a shared HTTP/2 connection stays open.
pub(crate) struct Lease {
    /// The connection; `None` once it has been returned to the pool.
    connection: Option<Connection>,
    pool: Rc<Pool>,
    /// Whether the connection has carried an earlier request. If so, the server may have closed it since.
    pub(crate) is_reused: bool,
    /// The time by which the response must be complete.
    pub(crate) deadline: Option<Instant>,
    /// The longest allowed pause in the response body.
    pub(crate) idle_timeout: Duration,
    /// Whether the request counts as in flight until this lease is dropped.
    pub(crate) counts_in_flight: bool,
    /// The upload progress of the request body, if there is one.
    pub(crate) upload_progress: Option<Rc<BodyProgress>>,
    /// Whether the connection must not be reused because the server responded with HTTP/1.0, which cannot send a body of
    /// unknown length.
    pub(crate) must_close: bool,
    /// The response is a redirect or an error, so the server may not want the rest of the request.
    pub(crate) is_redirect_or_error: bool,
    /// The idle timeout that the server announced for the connection, if any.
    pub(crate) keep_alive: Option<Duration>,
    /// The client connection to which this connection is pinned after NTLM or Negotiate authentication.
    pub(crate) pin: Option<Rc<PinnedConnection>>,
}

/// The leased connection, by protocol.
pub(crate) enum Connection {
    Http1(Http1Connection),
    Http2(Rc<Http2Connection>, http2::UploadTask),
}

impl Lease {
    pub(super) fn new(pool: &Rc<Pool>, connection: Connection, is_reused: bool) -> Self {
        if pool.tracks_load() {
            pool.endpoint.in_flight.fetch_add(1, Relaxed);
        }
        Self {
            connection: Some(connection),
            is_reused,
            deadline: None,
            idle_timeout: pool.state.config.idle_timeout,
            counts_in_flight: false,
            upload_progress: None,
            must_close: false,
            is_redirect_or_error: false,
            keep_alive: None,
            pin: None,
            pool: Rc::clone(pool),
        }
    }

    /// Returns a lease of a connection that is already pinned to a client.
    pub(crate) fn pinned(pool: &Rc<Pool>, line: Http1Connection, pin: &Rc<PinnedConnection>) -> Self {
        let mut lease = Self::new(pool, Connection::Http1(line), true);
        lease.pin = Some(Rc::clone(pin));
        lease
    }

    pub(super) fn shared(pool: &Rc<Pool>, connection: &Rc<Http2Connection>, is_reused: bool) -> Self {
        connection.active_streams.set(connection.active_streams.get() + 1);
        let connection = Connection::Http2(Rc::clone(connection), http2::UploadTask::default());
        Self::new(pool, connection, is_reused)
    }

    pub(crate) fn pool(&self) -> &Rc<Pool> {
        &self.pool
    }

    pub(crate) fn protocol(&self) -> HttpVersion {
        match self.connection {
            Some(Connection::Http2(..)) => HttpVersion::Http2,
            _ => HttpVersion::Http1,
        }
    }

    /// Returns the connection on which the request is sent.
    pub(crate) fn connection(&self) -> &Connection {
        self.connection
            .as_ref()
            .expect("only giving it back takes it away")
    }

    /// Whether the request body is still being sent.
    pub(crate) fn is_uploading(&self) -> bool {
        match self.connection() {
            Connection::Http1(line) => !line.is_ready(),
            Connection::Http2(_, upload) => upload.is_running(),
        }
    }

    /// Reports that the response has been read to its end. The connection is returned once the request has ended too.
    pub(crate) fn release(mut self) {
        let Some(progress) = self.upload_progress.take().filter(|_| self.is_uploading()) else {
            return self.return_to_pool();
        };
        let upload = LateUpload {
            progress,
            is_rejected: self.is_redirect_or_error,
            idle_timeout: self.pool.state.config.idle_timeout,
            deadline: self.deadline,
        };
        if self.pin.is_some()
            && let Connection::Http1(line) = self.connection()
        {
            // The client's next request must find its pinned connection, and waits for the upload there.
            spawn_local(line.supervise_upload(upload));
            return self.return_to_pool();
        }
        spawn_local(async move {
            let has_ended = match self.connection() {
                Connection::Http1(line) => line.supervise_upload(upload).await,
                Connection::Http2(_, task) => upload.supervise(task.wait()).await,
            };
            if has_ended {
                self.return_to_pool();
            }
        });
    }

    fn return_to_pool(mut self) {
        let must_close = self.must_close;
        if let Some(Connection::Http1(line)) = self.connection.take_if(|it| it.is_http1() && !must_close) {
            match self.pin.take() {
                Some(pin) => pin.store(&self.pool, line),
                None => self.pool.release(line, self.keep_alive),
            }
        }
    }

    /// Converts a connection that has switched protocols into the upstream end of a tunnel. Returns `None` if it is not HTTP/1
    /// or is closed.
    pub(crate) fn into_tunnel(mut self) -> Option<TunnelStream> {
        match self.connection.take_if(|it| it.is_http1()) {
            Some(Connection::Http1(line)) => line.into_tunnel(),
            _ => None,
        }
    }

    /// Returns the upload progress of the request body, if there is one.
    pub(crate) fn upload_progress(&self) -> Option<&BodyProgress> {
        self.upload_progress.as_deref()
    }

    /// Whether no byte of the request had reached the server when it responded or ended the connection.
    pub(crate) fn is_request_undelivered(&self) -> bool {
        matches!(&self.connection, Some(Connection::Http1(line)) if line.is_request_undelivered())
    }

    /// Records that the server accepts no further requests on this HTTP/2 connection.
    pub(crate) fn mark_draining(&self) {
        if let Some(Connection::Http2(connection, _)) = &self.connection {
            connection.has_goaway.set(true);
        }
    }

    /// Records that the server aborted a response.
    pub(crate) fn record_failure(&self) {
        self.pool.record_failure();
    }

    /// Counts an incomplete response in the metrics, regardless of which side caused it.
    pub(crate) fn count_failure(&self, failure: UpstreamFailure) {
        self.pool.counters().record_failure(failure);
    }

    /// Returns a timer that enforces the idle timeout and the deadline of the response body.
    pub(crate) fn body_timer(&self) -> BodyTimer {
        BodyTimer::new(self.idle_timeout, self.deadline)
    }
}

impl Connection {
    fn is_http1(&self) -> bool {
        matches!(self, Self::Http1(_))
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let pool = &self.pool;
        pool.counters().in_flight.sub(u64::from(self.counts_in_flight));
        if pool.tracks_load() {
            pool.endpoint.in_flight.fetch_sub(1, Relaxed);
        }
        if let Some(Connection::Http2(connection, _)) = self.connection.take() {
            connection.active_streams.set(connection.active_streams.get() - 1);
            connection.idle_since_tick.set(pool.ticks.now());
            let idle_max = pool.state.config.idle_connection_timeout;
            connection
                .idle_deadline
                .set(idle_max.map(|idle_max| Instant::now() + idle_max));
            pool.queue.wake_one();
        }
    }
}
