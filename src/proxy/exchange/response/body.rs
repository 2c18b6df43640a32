//! Streams a response body to the client. It applies the upstream's timeouts, updates the access log entry and the meter, and
//! keeps the request counted as in flight.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use thiserror::Error;

use super::usage_drain::LlmUsageDrain;
use crate::connection::RequestGuard;
use crate::protocol::body::BodyProgress;
use crate::protocol::headers::sanitize::drop_forbidden_trailers;
use crate::protocol::headers::writer::HeaderLines;
use crate::rate_limit::metering::{Estimate, ExchangeEnd, ResponseCostMeter};
use crate::telemetry::access_log::AccessEntry;
use crate::telemetry::metrics::UpstreamFailure;
use crate::upstream::{BodyTimeoutError, BodyTimer, Lease, TransportError, UpstreamBody, UpstreamResponse};

/// The body of a response to a client. The request counts as in flight until this is dropped.
pub(crate) struct ResponseBody {
    /// Preformatted header lines that are not in the response's header map; empty for HTTP/2.
    pub(crate) header_lines: HeaderLines,
    source: ResponseSource,
    request_guard: RequestGuard,
    log_entry: Option<Box<AccessEntry>>,
    /// Reads the token usage, under a rule with `hits.usage`.
    pub(crate) meter: Option<Box<ResponseCostMeter>>,
    /// Whether the last frame is waiting for the client, which is assumed until the next frame is polled.
    awaits_client: bool,
    /// An error that is delayed by one poll, so that earlier frames are written first. h2 drops unwritten frames, including the
    /// headers, and a client that receives nothing may assume that the connection was closed before its request.
    pending_error: Option<ResponseError>,
}

/// The reason why a response body ended early.
#[derive(Debug, Error)]
pub(crate) enum ResponseError {
    #[error("{0}")]
    Upstream(#[from] TransportError),
    #[error(transparent)]
    Timeout(#[from] BodyTimeoutError),
}

type FramePoll = Poll<Option<Result<Frame<Bytes>, ResponseError>>>;

pub(crate) enum ResponseSource {
    /// A body that Weir generated; `None` once it is sent.
    Local(Option<Bytes>),
    /// The upstream's body, and the connection that it comes from.
    Upstream(UpstreamBody, Option<Lease>, BodyTimer),
}

impl ResponseBody {
    /// Creates the body of a local reply. `text` may be empty.
    pub(crate) fn local(text: Bytes, in_flight: RequestGuard) -> Self {
        let source = ResponseSource::Local(Some(text).filter(|text| !text.is_empty()));
        Self::new(source, in_flight)
    }

    /// Creates a body that streams an upstream's response. The connection in `lease` returns to its pool when the body ends,
    /// and is closed if the body is dropped early or the upstream times out.
    pub(crate) fn upstream(content: UpstreamBody, lease: Lease, in_flight: RequestGuard) -> Self {
        let watch = lease.body_timer();
        let mut source = ResponseSource::Upstream(content, Some(lease), watch);
        source.release_upstream_if_ended();
        Self::new(source, in_flight)
    }

    fn new(source: ResponseSource, in_flight: RequestGuard) -> Self {
        Self {
            header_lines: HeaderLines::new(),
            source,
            request_guard: in_flight,
            log_entry: None,
            meter: None,
            awaits_client: false,
            pending_error: None,
        }
    }

    /// Attaches the access log `entry`, which counts the bytes sent and is completed when the body ends.
    pub(crate) fn set_log_entry(&mut self, mut entry: Box<AccessEntry>) {
        if self.source.is_end_stream() {
            entry.complete();
        }
        self.log_entry = Some(entry);
    }

    /// Completes the response once its framing shows that the client has all of it. The rest of the upstream body is discarded
    /// in the background: an HTTP/2 upstream may not have ended its stream yet, and dropping the body would cancel the stream.
    pub(crate) fn finish(&mut self) {
        if let Some(entry) = &mut self.log_entry {
            entry.complete();
        }
        if let Some(meter) = &mut self.meter {
            meter.charge_final_cost(ExchangeEnd::Complete);
        }
        if matches!(self.source, ResponseSource::Upstream(_, Some(_), _)) {
            let source = std::mem::replace(&mut self.source, ResponseSource::Local(None));
            tokio::task::spawn_local(source.discard());
        }
    }

    /// Records the `polled` frame in the access log entry.
    fn log_frame(&mut self, polled: &FramePoll) {
        let Some(entry) = &mut self.log_entry else {
            return;
        };
        match polled {
            Poll::Ready(Some(Ok(frame))) => {
                entry.add_response_body_bytes(frame.data_ref().map_or(0, Bytes::len));
                if self.source.is_end_stream() || frame.is_trailers() {
                    entry.complete();
                }
            }
            Poll::Ready(None) => entry.complete(),
            Poll::Ready(Some(Err(_))) | Poll::Pending => {}
        }
    }

    /// Passes the `polled` frame to the meter, and replaces it with the filtered frame for the client.
    #[inline(never)]
    fn meter_frame(&mut self, polled: &mut FramePoll, cx: &Context<'_>) {
        let (Some(meter), Poll::Ready(frame)) = (&mut self.meter, &*polled) else {
            return;
        };
        let exchange_end = exchange_end(&self.source, frame.as_ref());
        let data = frame.iter().flatten().find_map(Frame::data_ref);
        let is_complete = exchange_end == Some(ExchangeEnd::Complete);
        let filtered = meter.scan_response_chunk(data.map_or(&[], |data| data), is_complete);
        if let Some(end) = exchange_end {
            meter.charge_final_cost(end);
        }
        match filtered {
            Some(bytes) if !bytes.is_empty() => *polled = Poll::Ready(Some(Ok(Frame::data(bytes)))),
            Some(_) if data.is_some() && exchange_end.is_some() => *polled = Poll::Ready(None),
            Some(_) if data.is_some() => {
                cx.waker().wake_by_ref();
                *polled = Poll::Pending;
            }
            _ => {}
        }
    }

    /// Settles and logs the request's cost. If the response is unfinished, first tries to read its token usage.
    #[cold]
    fn close_usage_meter(&mut self) {
        let Some(meter) = self.meter.take() else {
            return;
        };
        let drain = LlmUsageDrain {
            source: std::mem::replace(&mut self.source, ResponseSource::Local(None)),
            meter,
            log_entry: self.log_entry.take(),
            _slots: std::mem::take(&mut self.request_guard.slots),
        };
        drain.drain_in_background_or_drop();
    }

    /// Reports to the connection whether a frame of this body is waiting for the client.
    fn set_awaits_client(&mut self, is_waiting: bool) {
        if self.awaits_client != is_waiting {
            self.awaits_client = is_waiting;
            self.request_guard.connection().set_response_blocked(is_waiting);
        }
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = ResponseError;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> FramePoll {
        self.set_awaits_client(false);
        if let Some(error) = self.pending_error.take() {
            return Poll::Ready(Some(Err(error)));
        }
        self.request_guard.connection().worker().count_io_step();
        let mut polled = self.source.poll_frame(cx);
        if self.meter.is_some() {
            self.meter_frame(&mut polled, cx);
        }
        self.log_frame(&polled);
        if let Poll::Ready(Some(Err(error))) = polled {
            self.pending_error = Some(error);
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        self.set_awaits_client(matches!(polled, Poll::Ready(Some(Ok(_)))));
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.pending_error.is_none() && self.source.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        match &self.source {
            ResponseSource::Local(text) => {
                SizeHint::with_exact(text.as_ref().map_or(0, |text| text.len() as u64))
            }
            ResponseSource::Upstream(content, ..) => match &self.meter {
                Some(meter) if meter.strips_usage_event() => SizeHint::new(),
                _ => content.size_hint(),
            },
        }
    }
}

impl Drop for ResponseBody {
    fn drop(&mut self) {
        self.set_awaits_client(false);
        if self.meter.is_some() {
            self.close_usage_meter();
        }
    }
}

/// Returns how the response has ended, if `frame` is the last of `source`.
pub(crate) fn exchange_end(
    source: &ResponseSource,
    frame: Option<&Result<Frame<Bytes>, ResponseError>>,
) -> Option<ExchangeEnd> {
    match frame {
        Some(Ok(frame)) if !source.is_end_stream() && !frame.is_trailers() => None,
        Some(Ok(_)) | None => Some(ExchangeEnd::Complete),
        Some(Err(ResponseError::Timeout(_))) => Some(ExchangeEnd::Interrupted(Estimate::Timeout)),
        Some(Err(ResponseError::Upstream(_))) => Some(ExchangeEnd::Interrupted(Estimate::Aborted)),
    }
}

impl ResponseSource {
    pub(crate) fn is_end_stream(&self) -> bool {
        match self {
            Self::Local(text) => text.is_none(),
            Self::Upstream(content, ..) => content.is_end_stream(),
        }
    }

    /// Reads to the end, unless more than [`DISCARD_BYTES_MAX`] remain.
    async fn discard(mut self) {
        let mut left = DISCARD_BYTES_MAX;
        while let Some(Ok(frame)) = poll_fn(|cx| self.poll_frame(cx)).await {
            match left.checked_sub(frame.data_ref().map_or(0, Bytes::len)) {
                Some(rest) => left = rest,
                None => return,
            }
        }
    }

    fn release_upstream_if_ended(&mut self) {
        if let Self::Upstream(content, lease, _) = self
            && content.is_end_stream()
            && let Some(lease) = lease.take()
        {
            lease.release();
        }
    }

    pub(crate) fn poll_frame(&mut self, cx: &mut Context<'_>) -> FramePoll {
        let (content, lease, watch) = match self {
            Self::Local(text) => return Poll::Ready(text.take().map(|text| Ok(Frame::data(text)))),
            Self::Upstream(content, lease, watch) => (content, lease, watch),
        };
        match Pin::new(&mut *content).poll_frame(cx) {
            Poll::Pending => {
                let request = lease.as_ref().and_then(Lease::upload_progress);
                let timeout = ready!(watch.poll_timeout(request.map_or(0, BodyProgress::frame_count), cx));
                record_failure(lease, UpstreamFailure::BodyTimeout);
                Poll::Ready(Some(Err(timeout.into())))
            }
            Poll::Ready(Some(Ok(mut frame))) => {
                watch.record_progress();
                if let Some(trailers) = frame.trailers_mut() {
                    // Trailers end the body, which may not be polled again.
                    lease.take().into_iter().for_each(Lease::release);
                    drop_forbidden_trailers(trailers);
                    if trailers.is_empty() {
                        return Poll::Ready(None);
                    }
                } else {
                    self.release_upstream_if_ended();
                }
                Poll::Ready(Some(Ok(frame)))
            }
            Poll::Ready(Some(Err(error))) => {
                record_failure(lease, UpstreamFailure::Body);
                Poll::Ready(Some(Err(error.into())))
            }
            Poll::Ready(None) => {
                lease.take().into_iter().for_each(Lease::release);
                Poll::Ready(None)
            }
        }
    }
}

/// The maximum number of bytes that are read from an unused response. Reading them costs less than a new connection.
const DISCARD_BYTES_MAX: usize = 64 * 1024;

/// Reads and discards an unused response, so that its connection can be reused. A long response closes the connection instead.
pub(crate) async fn discard(UpstreamResponse { response, lease }: UpstreamResponse) {
    let watch = lease.body_timer();
    let mut source = ResponseSource::Upstream(response.into_body(), Some(lease), watch);
    source.release_upstream_if_ended();
    source.discard().await;
}

/// Closes the upstream connection of a response that failed or timed out, and counts the failure. A failure that the client
/// caused does not count against the endpoint's health, so that clients cannot get it ejected.
fn record_failure(lease: &mut Option<Lease>, failure: UpstreamFailure) {
    let Some(lease) = lease.take() else {
        return;
    };
    let request = lease.upload_progress();
    if request.is_some_and(BodyProgress::is_client_error) {
        return;
    }
    let waits = failure == UpstreamFailure::BodyTimeout && request.is_some_and(BodyProgress::awaits_client);
    if !waits {
        lease.record_endpoint_failure(failure);
    }
    lease.count_failure_in_metrics(failure);
}
