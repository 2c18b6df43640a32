//! The reasons why an upstream request fails, and whether the upstream may have processed it.

use std::io;
use std::net::SocketAddr;

use thiserror::Error;
use weir_io::sockets::{is_resource_exhaustion, is_routable};

use crate::protocol::body::BodyError;
use crate::protocol::http1::Violation;
use crate::telemetry::metrics::UpstreamFailure;

/// Why no response came from an upstream. Nothing has been sent to the client.
#[derive(Debug, Error)]
pub(crate) enum UpstreamError {
    #[error("DNS resolution failed: {0}")]
    NameUnresolved(#[source] io::Error),
    #[error("connection failed: {0}")]
    Connect(#[source] io::Error),
    #[error("TLS handshake failed: {0}")]
    TlsHandshake(#[source] io::Error),
    #[error("insufficient local resources to open a connection: {0}")]
    LocalResourcesExhausted(#[source] io::Error),
    #[error("connect timeout")]
    ConnectTimeout,
    #[error("no connection available: the pending request queue is full or the wait timed out")]
    NoConnectionCapacity,
    #[error("response timeout")]
    ResponseTimeout,
    #[error("total request timeout exceeded")]
    TotalTimeout,
    #[error("connection error or invalid HTTP: {0}")]
    ConnectionBroken(#[source] TransportError),
    #[error("invalid response")]
    InvalidResponse,
    #[error("timed out waiting for the request body")]
    ClientStalled,
    #[error("client aborted the request")]
    ClientGone,
    #[error("request body too large")]
    BodyTooLarge,
}

/// A failure of the connection that carried a request.
#[derive(Debug, Error)]
pub(crate) enum TransportError {
    #[error("connection closed before the response was complete")]
    Closed,
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("failed to read the request body: {0}")]
    Body(#[from] BodyError),
    #[error("request body is shorter than its Content-Length")]
    BodyTooShort,
    #[error("{0}")]
    Http2(#[from] h2::Error),
}

impl UpstreamError {
    /// Returns whether the upstream ended the exchange, possibly after it had processed the request.
    pub(crate) fn may_have_been_processed(&self) -> bool {
        use TransportError::{Closed, Http2, Io};
        match self {
            Self::ConnectionBroken(error) => matches!(error, Closed | Io(_) | Http2(_)),
            Self::InvalidResponse => true,
            _ => false,
        }
    }

    /// Returns the failure's label for metrics, or `None` if the client caused it.
    pub(crate) fn failure_label(&self) -> Option<UpstreamFailure> {
        Some(match self {
            Self::NameUnresolved(_) => UpstreamFailure::Unresolved,
            Self::Connect(_) => UpstreamFailure::Connect,
            Self::TlsHandshake(_) => UpstreamFailure::TlsHandshake,
            Self::ConnectTimeout => UpstreamFailure::ConnectTimeout,
            Self::NoConnectionCapacity | Self::LocalResourcesExhausted(_) => UpstreamFailure::Overloaded,
            Self::ResponseTimeout => UpstreamFailure::ResponseTimeout,
            Self::TotalTimeout => UpstreamFailure::TotalTimeout,
            Self::ConnectionBroken(_) | Self::InvalidResponse => UpstreamFailure::Broken,
            Self::ClientStalled | Self::ClientGone | Self::BodyTooLarge => return None,
        })
    }

    /// Classifies a failure to connect to `address`.
    pub(super) fn from_connect(error: io::Error, address: SocketAddr) -> Self {
        // EADDRNOTAVAIL means either that no local port is free or that the address family is disabled.
        if is_resource_exhaustion(&error) && is_routable(address) {
            Self::LocalResourcesExhausted(error)
        } else {
            Self::Connect(io::Error::new(error.kind(), format!("{address}: {error}")))
        }
    }

    /// Returns whether the request failed before anything was sent, in a way that may not affect other endpoints.
    pub(super) fn is_connect_failure(&self) -> bool {
        match self {
            Self::Connect(_) | Self::TlsHandshake(_) | Self::ConnectTimeout => true,
            // Local ports run out per destination, so a port may still be free for another endpoint.
            Self::LocalResourcesExhausted(error) => error.kind() == io::ErrorKind::AddrNotAvailable,
            _ => false,
        }
    }
}

/// The reason why a request was lost without a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestLossReason {
    /// The server sent GOAWAY, and processed neither this request nor any later one (RFC 9113 §6.8).
    GoAway,
    /// The server refused this stream without processing it, but accepts others (RFC 9113 §8.7).
    RefusedStream,
    /// The server closed the connection before any byte of the request arrived.
    Undelivered,
    /// The connection ended, as after an idle timeout, and the server may have processed the request.
    Unknown,
}

impl RequestLossReason {
    /// Classifies `error`. Returns `None` if the request failed for a reason other than being lost.
    pub(super) fn from_error(error: &UpstreamError) -> Option<Self> {
        use TransportError::{Closed, Http2, Io};
        match error {
            UpstreamError::ConnectionBroken(Closed) => Some(Self::Unknown),
            UpstreamError::ConnectionBroken(Io(error)) => is_reset(error).then_some(Self::Unknown),
            UpstreamError::ConnectionBroken(Http2(error)) => Self::from_h2(error),
            _ => None,
        }
    }

    fn from_h2(error: &h2::Error) -> Option<Self> {
        // h2 returns this error only for streams that the server had not started. Started streams continue after a GOAWAY.
        if error.is_go_away() && error.is_remote() {
            return Some(Self::GoAway);
        }
        if error.is_reset() && error.is_remote() && error.reason() == Some(h2::Reason::REFUSED_STREAM) {
            return Some(Self::RefusedStream);
        }
        error.get_io().is_some_and(is_reset).then_some(Self::Unknown)
    }
}

fn is_reset(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    let reset = [ConnectionReset, BrokenPipe, ConnectionAborted, UnexpectedEof];
    reset.contains(&error.kind())
}

impl TransportError {
    /// Returns whether the server closed the connection without a reset, which means that all its data has arrived. Many TLS
    /// servers close this way without sending a `close_notify` alert.
    pub(super) fn is_eof(&self) -> bool {
        match self {
            Self::Closed => true,
            Self::Io(error) => error.kind() == io::ErrorKind::UnexpectedEof,
            Self::Body(_) | Self::BodyTooShort | Self::Http2(_) => false,
        }
    }

    /// Whether the response violates HTTP/1.
    pub(super) fn is_invalid_http(&self) -> bool {
        let Self::Io(error) = self else { return false };
        error.get_ref().is_some_and(|source| source.is::<Violation>())
    }
}
