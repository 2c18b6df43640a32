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
use crate::upstream::client::late_upload::UploadAfterResponse;
use crate::upstream::cluster::target::HttpVersion;
use crate::upstream::pool::endpoint_pool::EndpointPool;

/// A connection that one request uses. Dropping the lease closes an HTTP/1 connection; a shared HTTP/2 connection stays open.
pub(crate) struct Lease {
    /// The connection; `None` once it has been returned to the pool.
    connection: Option<Connection>,
    pool: Rc<EndpointPool>,
    /// Whether the connection has carried an earlier request. If so, the server may have closed it since.
    pub(crate) is_reused: bool,
    /// The time by which the response must be complete.
    pub(crate) response_deadline: Option<Instant>,
    /// The longest allowed pause in the response body.
    pub(crate) body_idle_timeout: Duration,
    /// Whether the request counts as in flight until this lease is dropped.
    pub(crate) is_counted_in_flight: bool,
    /// The upload progress of the request body, if there is one.
    pub(crate) upload_progress: Option<Rc<BodyProgress>>,
    /// Whether the connection must not be reused because the server responded with HTTP/1.0. A later request could have a body
    /// of unknown length, which HTTP/1.0 cannot carry.
    pub(crate) must_close: bool,
    /// The response is a redirect or an error, so the server may not want the rest of the request.
    pub(crate) has_redirect_or_error_status: bool,
    /// The idle timeout that the server announced for the connection, if any.
    pub(crate) server_keep_alive_timeout: Option<Duration>,
    /// The client connection to which this connection is pinned after NTLM or Negotiate authentication.
    pub(crate) pinned_connection: Option<Rc<PinnedConnection>>,
}

/// The leased connection, by protocol.
pub(crate) enum Connection {
    Http1(Http1Connection),
    Http2(Rc<Http2Connection>, http2::UploadTask),
}

impl Lease {
    pub(super) fn new(pool: &Rc<EndpointPool>, connection: Connection, is_reused: bool) -> Self {
        if pool.tracks_requests_in_flight() {
            pool.endpoint.server.requests_in_flight.fetch_add(1, Relaxed);
        }
        Self {
            connection: Some(connection),
            is_reused,
            response_deadline: None,
            body_idle_timeout: pool.upstream_state.config.idle_timeout,
            is_counted_in_flight: false,
            upload_progress: None,
            must_close: false,
            has_redirect_or_error_status: false,
            server_keep_alive_timeout: None,
            pinned_connection: None,
            pool: Rc::clone(pool),
        }
    }

    /// Returns a lease of a connection that is already pinned to a client.
    pub(crate) fn pinned(pool: &Rc<EndpointPool>, line: Http1Connection, pin: &Rc<PinnedConnection>) -> Self {
        let mut lease = Self::new(pool, Connection::Http1(line), true);
        lease.pinned_connection = Some(Rc::clone(pin));
        lease
    }

    pub(super) fn shared(pool: &Rc<EndpointPool>, connection: &Rc<Http2Connection>, is_reused: bool) -> Self {
        connection.active_streams.set(connection.active_streams.get() + 1);
        let connection = Connection::Http2(Rc::clone(connection), http2::UploadTask::default());
        Self::new(pool, connection, is_reused)
    }

    pub(crate) fn pool(&self) -> &Rc<EndpointPool> {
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
        let connection = self.connection.as_ref();
        connection.expect("only giving it back takes it away")
    }

    /// Whether the request body is still being sent.
    pub(crate) fn is_uploading(&self) -> bool {
        match self.connection() {
            Connection::Http1(line) => !line.is_ready_for_request(),
            Connection::Http2(_, upload) => upload.is_running(),
        }
    }

    /// Reports that the response has been read to its end. The connection returns to the pool once the request body has been
    /// sent completely.
    pub(crate) fn release(mut self) {
        let Some(progress) = self.upload_progress.take().filter(|_| self.is_uploading()) else {
            return self.return_to_pool();
        };
        let upload = UploadAfterResponse {
            progress,
            is_rejected_by_server: self.has_redirect_or_error_status,
            idle_timeout: self.pool.upstream_state.config.idle_timeout,
            deadline: self.response_deadline,
        };
        if self.pinned_connection.is_some()
            && let Connection::Http1(line) = self.connection()
        {
            // Return the pinned connection at once, because the client's next request needs it. That request waits until the
            // upload has ended.
            spawn_local(line.supervise_upload(upload));
            return self.return_to_pool();
        }
        spawn_local(async move {
            let has_ended = match self.connection() {
                Connection::Http1(line) => line.supervise_upload(upload).await,
                Connection::Http2(_, task) => upload.wait_unless_stalled(task.wait()).await,
            };
            if has_ended {
                self.return_to_pool();
            }
        });
    }

    fn return_to_pool(mut self) {
        let must_close = self.must_close;
        if let Some(Connection::Http1(line)) = self.connection.take_if(|it| it.is_http1() && !must_close) {
            match self.pinned_connection.take() {
                Some(pin) => pin.store(&self.pool, line),
                None => self.pool.return_connection(line, self.server_keep_alive_timeout),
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
            connection.has_received_goaway.set(true);
        }
    }

    /// Records that the server aborted a response.
    pub(crate) fn record_endpoint_failure(&self, failure: UpstreamFailure) {
        self.pool.record_failure(Some(failure));
    }

    /// Counts an incomplete response in the metrics, regardless of which side caused it.
    pub(crate) fn count_failure_in_metrics(&self, failure: UpstreamFailure) {
        self.pool.counters().record_failure(failure);
    }

    /// Returns a timer that enforces the idle timeout and the deadline of the response body.
    pub(crate) fn body_timer(&self) -> BodyTimer {
        BodyTimer::new(self.body_idle_timeout, self.response_deadline)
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
        let in_flight = &pool.counters().requests_in_flight;
        in_flight.sub(u64::from(self.is_counted_in_flight));
        if pool.tracks_requests_in_flight() {
            pool.endpoint.server.requests_in_flight.fetch_sub(1, Relaxed);
        }
        if let Some(Connection::Http2(connection, _)) = self.connection.take() {
            connection.active_streams.set(connection.active_streams.get() - 1);
            connection.idle_since_tick.set(pool.tick_clock.now());
            let idle_max = pool.upstream_state.config.idle_connection_timeout;
            let idle_deadline = idle_max.map(|idle_max| Instant::now() + idle_max);
            connection.idle_deadline.set(idle_deadline);
            connection.was_used.set(true);
            pool.queue.wake_one();
        }
    }
}
