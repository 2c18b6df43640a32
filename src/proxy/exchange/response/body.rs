//! Streams a response body to the client. It applies the upstream's timeouts, updates the access log entry and the meter, and
//! keeps the request counted as in flight.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use thiserror::Error;

use super::usage_drain::Tail;
use crate::connection::InFlight;
use crate::protocol::body::Progress;
use crate::protocol::headers::sanitize::drop_unfit_trailers;
use crate::protocol::headers::writer::Lines;
use crate::rate_limit::metering::{Ending, Estimate, Meter};
use crate::telemetry::access_log::Entry;
use crate::telemetry::metrics::UpstreamFailure;
use crate::upstream::{Answer, Content, Fault, Lease, Overdue, Watch};

/// The body of a response as it goes to the client. The request is in flight until it is dropped.
pub(crate) struct ResponseBody {
    /// Fields of the head that are not in its map; none over HTTP/2.
    pub(crate) lines: Lines,
    source: Source,
    in_flight: InFlight,
    entry: Option<Box<Entry>>,
    /// Reads the token usage, under a rule with `hits.usage`.
    pub(crate) meter: Option<Box<Meter>>,
    /// A part was handed on, and waits for the client until the next is asked for.
    is_waiting: bool,
    /// The body broke off. That is said when what went before it is on its way: h2 drops what it has not written, the
    /// head included, and a client that gets nothing at all may take it for a connection that was closed before.
    broken: Option<ResponseError>,
}

/// Why the body of a response broke off.
#[derive(Debug, Error)]
pub(crate) enum ResponseError {
    #[error("{0}")]
    Upstream(#[from] Fault),
    #[error(transparent)]
    Overdue(#[from] Overdue),
}

type Polled = Poll<Option<Result<Frame<Bytes>, ResponseError>>>;

pub(crate) enum Source {
    /// Weir's own words; `None` once they are sent.
    Text(Option<Bytes>),
    /// The upstream's body, and the connection that it comes from.
    Upstream(Content, Option<Lease>, Watch),
}

impl ResponseBody {
    /// Weir's own words; may be empty.
    pub(crate) fn text(text: Bytes, in_flight: InFlight) -> Self {
        let source = Source::Text(Some(text).filter(|text| !text.is_empty()));
        Self::new(source, in_flight)
    }

    /// The body of an upstream's response. `lease` goes back to its pool when the body has ended, and is
    /// closed if it is dropped before, or if the upstream takes longer than it may.
    pub(crate) fn upstream(content: Content, lease: Lease, in_flight: InFlight) -> Self {
        let watch = lease.watch();
        let mut source = Source::Upstream(content, Some(lease), watch);
        source.release_if_ended();
        Self::new(source, in_flight)
    }

    fn new(source: Source, in_flight: InFlight) -> Self {
        Self {
            lines: Lines::new(),
            source,
            in_flight,
            entry: None,
            meter: None,
            is_waiting: false,
            broken: None,
        }
    }

    /// Has `entry` count what is sent, and end with this body.
    pub(crate) fn log(&mut self, mut entry: Box<Entry>) {
        if self.source.is_end_stream() {
            entry.complete();
        }
        self.entry = Some(entry);
    }

    /// Reports that the client has the whole response according to its framing. An HTTP/2 upstream may end its stream only
    /// afterward, and dropping the body now would cancel that stream.
    pub(crate) fn finish(&mut self) {
        if let Some(entry) = &mut self.entry {
            entry.complete();
        }
        if let Some(meter) = &mut self.meter {
            meter.settle(Ending::Complete);
        }
        if matches!(self.source, Source::Upstream(_, Some(_), _)) {
            let source = std::mem::replace(&mut self.source, Source::Text(None));
            tokio::task::spawn_local(source.discard());
        }
    }

    /// Has the access log know what is `polled`.
    fn note(&mut self, polled: &Polled) {
        let Some(entry) = &mut self.entry else {
            return;
        };
        match polled {
            Poll::Ready(Some(Ok(frame))) => {
                entry.sent(frame.data_ref().map_or(0, Bytes::len));
                if self.source.is_end_stream() || frame.is_trailers() {
                    entry.complete();
                }
            }
            Poll::Ready(None) => entry.complete(),
            Poll::Ready(Some(Err(_))) | Poll::Pending => {}
        }
    }

    /// Passes what was `polled` to the meter, and replaces it by what the client receives.
    #[inline(never)]
    fn measure(&mut self, polled: &mut Polled, cx: &Context<'_>) {
        let (Some(meter), Poll::Ready(frame)) = (&mut self.meter, &*polled) else {
            return;
        };
        let ending = ending(&self.source, frame.as_ref());
        let data = frame.iter().flatten().find_map(Frame::data_ref);
        let filtered = meter.scan(data.map_or(&[], |data| data), ending == Some(Ending::Complete));
        ending.into_iter().for_each(|ending| meter.settle(ending));
        match filtered {
            Some(bytes) if !bytes.is_empty() => *polled = Poll::Ready(Some(Ok(Frame::data(bytes)))),
            Some(_) if data.is_some() && ending.is_some() => *polled = Poll::Ready(None),
            Some(_) if data.is_some() => {
                cx.waker().wake_by_ref();
                *polled = Poll::Pending;
            }
            _ => {}
        }
    }

    /// Settles and logs the cost, after reading the usage of an unfinished response if that is possible.
    #[cold]
    fn close_meter(&mut self) {
        let Some(meter) = self.meter.take() else {
            return;
        };
        let tail = Tail {
            source: std::mem::replace(&mut self.source, Source::Text(None)),
            meter,
            entry: self.entry.take(),
            _slots: std::mem::take(&mut self.in_flight.slots),
        };
        tail.close();
    }

    /// Has the connection know whether a part of this waits for the client.
    fn wait(&mut self, is_waiting: bool) {
        if self.is_waiting != is_waiting {
            self.is_waiting = is_waiting;
            self.in_flight.connection().body_waits(is_waiting);
        }
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = ResponseError;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Polled {
        self.wait(false);
        if let Some(error) = self.broken.take() {
            return Poll::Ready(Some(Err(error)));
        }
        self.in_flight.connection().worker().count_step();
        let mut polled = self.source.poll_frame(cx);
        if self.meter.is_some() {
            self.measure(&mut polled, cx);
        }
        self.note(&polled);
        if let Poll::Ready(Some(Err(error))) = polled {
            self.broken = Some(error);
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        self.wait(matches!(polled, Poll::Ready(Some(Ok(_)))));
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.broken.is_none() && self.source.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        match &self.source {
            Source::Text(text) => SizeHint::with_exact(text.as_ref().map_or(0, |text| text.len() as u64)),
            Source::Upstream(..) if self.meter.as_ref().is_some_and(|meter| meter.removes_usage()) => {
                SizeHint::new()
            }
            Source::Upstream(content, ..) => content.size_hint(),
        }
    }
}

impl Drop for ResponseBody {
    fn drop(&mut self) {
        self.wait(false);
        if self.meter.is_some() {
            self.close_meter();
        }
    }
}

/// Returns how the response has ended, if `frame` is the last of `source`.
pub(crate) fn ending(source: &Source, frame: Option<&Result<Frame<Bytes>, ResponseError>>) -> Option<Ending> {
    match frame {
        Some(Ok(frame)) if !source.is_end_stream() && !frame.is_trailers() => None,
        Some(Ok(_)) | None => Some(Ending::Complete),
        Some(Err(ResponseError::Overdue(_))) => Some(Ending::Interrupted(Estimate::Timeout)),
        Some(Err(ResponseError::Upstream(_))) => Some(Ending::Interrupted(Estimate::Aborted)),
    }
}

impl Source {
    pub(crate) fn is_end_stream(&self) -> bool {
        match self {
            Self::Text(text) => text.is_none(),
            Self::Upstream(content, ..) => content.is_end_stream(),
        }
    }

    /// Reads to the end, unless more than [`UNWANTED_BYTES_MAX`] remain.
    async fn discard(mut self) {
        let mut left = UNWANTED_BYTES_MAX;
        while let Some(Ok(frame)) = poll_fn(|cx| self.poll_frame(cx)).await {
            match left.checked_sub(frame.data_ref().map_or(0, Bytes::len)) {
                Some(rest) => left = rest,
                None => return,
            }
        }
    }

    fn release_if_ended(&mut self) {
        if let Self::Upstream(content, lease, _) = self
            && content.is_end_stream()
            && let Some(lease) = lease.take()
        {
            lease.release();
        }
    }

    pub(crate) fn poll_frame(&mut self, cx: &mut Context<'_>) -> Polled {
        let (content, lease, watch) = match self {
            Self::Text(text) => return Poll::Ready(text.take().map(|text| Ok(Frame::data(text)))),
            Self::Upstream(content, lease, watch) => (content, lease, watch),
        };
        match Pin::new(&mut *content).poll_frame(cx) {
            Poll::Pending => {
                let request = lease.as_ref().and_then(Lease::request);
                let overdue = ready!(watch.poll_overdue(request.map_or(0, Progress::frames), cx));
                fail(lease, UpstreamFailure::BodyTimeout);
                Poll::Ready(Some(Err(overdue.into())))
            }
            Poll::Ready(Some(Ok(mut frame))) => {
                watch.moved();
                if let Some(trailers) = frame.trailers_mut() {
                    // Nothing follows them, and nobody may ask.
                    lease.take().into_iter().for_each(Lease::release);
                    drop_unfit_trailers(trailers);
                    if trailers.is_empty() {
                        return Poll::Ready(None);
                    }
                } else {
                    self.release_if_ended();
                }
                Poll::Ready(Some(Ok(frame)))
            }
            Poll::Ready(Some(Err(error))) => {
                fail(lease, UpstreamFailure::Body);
                Poll::Ready(Some(Err(error.into())))
            }
            Poll::Ready(None) => {
                lease.take().into_iter().for_each(Lease::release);
                Poll::Ready(None)
            }
        }
    }
}

/// Most that is read of an answer which nobody wants: less than a new connection costs.
const UNWANTED_BYTES_MAX: usize = 64 * 1024;

/// Reads an answer that nobody wants to its end, so that its connection can be used again; a long one ends with it.
pub(crate) async fn discard(Answer { response, lease }: Answer) {
    let watch = lease.watch();
    let mut source = Source::Upstream(response.into_body(), Some(lease), watch);
    source.release_if_ended();
    source.discard().await;
}

/// Closes the connection of a response that broke off or stood still, and counts that, unless it is the client's
/// doing: it cannot have a server left out.
fn fail(lease: &mut Option<Lease>, failure: UpstreamFailure) {
    let Some(lease) = lease.take() else {
        return;
    };
    let request = lease.request();
    if request.is_some_and(Progress::is_broken) {
        return;
    }
    let waits = failure == UpstreamFailure::BodyTimeout && request.is_some_and(Progress::waits_for_client);
    if !waits {
        lease.failed();
    }
    lease.count(failure);
}
