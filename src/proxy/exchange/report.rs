//! Collects the results of a request's steps, and records them in metrics, the access log and the trace, however the request
//! ends.

use http::header::CONTENT_LENGTH;
use http::{Request, StatusCode};
use weir_auth::{Caller, TokenRejection};

use super::admission::state::Bill;
use super::auth::headers::AuthHeaders;
use super::debug_events;
use super::request::context::Received;
use super::response::reply::{Answered, Said};
use crate::local_reply::Refusal;
use crate::protocol::body::Inbound;
use crate::route::policy::authentication::without_credentials;
use crate::route::{Destination, Marks, RouteState};
use crate::telemetry::access_log::{Entry, Outcome};
use crate::telemetry::metrics::{RefusalReason, Responses};
use crate::telemetry::trace::RequestSpan;

/// What access logs say of requests whose client went away before it was answered: nginx's number, and no status of HTTP.
const CLIENT_GONE: u16 = 499;

/// What there is to tell of a request: to its client with the response, to operators by metrics and the access log. What it
/// never came to stays empty, as it does in the log.
pub(super) struct Report<'c> {
    received: &'c Received<'c>,
    /// Its entry in the access log, if it has one.
    entry: Option<Box<Entry>>,
    /// `None`: none takes it.
    route: Option<&'c RouteState>,
    /// Where its route leads.
    destination: Option<&'c Destination>,
    /// What its route notes for upstream and response.
    marks: Marks,
    /// Whom it is from, where its route asks.
    caller: Option<Caller<'c>>,
    token_rejection: Option<TokenRejection>,
    /// Headers from the external authentication service.
    pub(super) auth_headers: Option<Box<AuthHeaders>>,
    pub(super) bill: Bill<'c>,
    /// Its span, if it is traced.
    span: Option<Box<RequestSpan>>,
    is_logged: bool,
}

impl<'c> Report<'c> {
    pub(super) fn new(received: &'c Received<'c>, request: &Request<Inbound>) -> Self {
        let entry = begin_entry(received, request);
        let span = received.shared().tracer().and_then(|tracer| {
            let connection = &received.connection;
            let rng = &mut *connection.worker().rng();
            tracer.begin(
                (request.method(), request.headers()),
                connection.peer().trusted,
                rng,
            )
        });
        Self {
            received,
            route: None,
            destination: None,
            marks: Marks::default(),
            caller: None,
            token_rejection: None,
            auth_headers: None,
            bill: Bill::new(entry.is_some() || span.is_some()),
            entry,
            span,
            is_logged: false,
        }
    }

    /// The request has a `route`. Returns where that notes what it has to know later.
    pub(super) fn routed(&mut self, route: &'c RouteState) -> &mut Marks {
        self.route = Some(route);
        self.destination = Some(&route.destination);
        &mut self.marks
    }

    /// The request is for `destination`, if nothing stops it.
    pub(super) fn bound_for(&mut self, destination: &'c Destination) {
        self.destination = Some(destination);
    }

    /// The request is from `caller`, if somebody asked.
    pub(super) fn identified(&mut self, caller: Option<Caller<'c>>) {
        self.caller = caller;
    }

    /// Counts and logs a rejected JWT, even if the request continues as anonymous.
    pub(super) fn token_rejected(&mut self, reason: TokenRejection) {
        self.received.connection.worker().shard().token_rejected(reason);
        debug_events::token_rejected(self.received, reason);
        self.token_rejection = Some(reason);
    }

    pub(super) fn received(&self) -> &'c Received<'c> {
        self.received
    }

    /// Its span, if it is traced.
    pub(super) fn span(&self) -> Option<&RequestSpan> {
        self.span.as_deref()
    }

    /// The route, if one takes the request.
    pub(super) fn route(&self) -> Option<&'c RouteState> {
        self.route
    }

    /// Where it was for, if a route takes it.
    pub(super) fn destination(&self) -> Option<&'c Destination> {
        self.destination
    }

    /// Whether its route or its limits may look at any field of the response.
    pub(super) fn looks_at_response(&self) -> bool {
        let hides_cost = |destination: &Destination| destination.plan.hides_headers();
        let counts_by_it = self.bill.awaits_headers() || self.destination.is_some_and(hides_cost);
        counts_by_it || self.route.is_some_and(RouteState::looks_at_responses)
    }

    /// What its route has noted.
    pub(super) fn marks(&self) -> &Marks {
        &self.marks
    }

    /// Counts what the request came to, and has its entry in the access log end with the body of the response.
    pub(super) fn log(&mut self, answered: &mut Answered) {
        let status = answered.status();
        debug_events::finished(self.received, status, Some(&answered.said));
        if let Some(span) = self.span.take() {
            span.end(&self.outcome(status, Some(&answered.said)));
        }
        if let Some(mut entry) = self.entry.take() {
            entry.conclude(self.outcome(status, Some(&answered.said)));
            answered.response.body_mut().log(entry);
        }
        if let Some(meter) = self.bill.meter.take() {
            if meter.removes_usage() {
                answered.response.headers_mut().remove(CONTENT_LENGTH);
            }
            answered.response.body_mut().meter = Some(meter);
        }
        if let Some(responses) = self.responses() {
            responses.add(status, answered.at - self.received.started);
            if matches!(answered.said, Said::Weir(Refusal::Denied(_))) {
                responses.rate_limited.add(1);
            }
        }
        self.is_logged = true;
    }

    /// This worker's response counters for the request's route.
    fn responses(&self) -> Option<&Responses> {
        let responses = match self.destination {
            Some(destination) => &*destination.responses,
            None => self.received.shared().metrics().unrouted(),
        };
        responses.shard(self.received.connection.worker().index())
    }

    /// What the access log says of the request; `said` by nobody if it got no response.
    #[cold]
    fn outcome(&self, status: StatusCode, said: Option<&Said>) -> Outcome {
        let shared = self.received.shared();
        let (upstream_time, refusal) = match said {
            Some(Said::Upstream(times)) => (Some(times.answered - times.asked), None),
            Some(Said::Weir(refusal)) => (None, Some(refusal.words().to_owned())),
            Some(Said::Route) | None => (None, None),
        };
        Outcome {
            request_id: self.received.request_id.clone(),
            status,
            consumer: self.caller.as_ref().map(|caller| caller.consumer.name.clone()),
            route: self.route.map(|route| route.name.clone()),
            upstream: self
                .destination
                .and_then(|destination| shared.name_of(destination))
                .map(str::to_owned),
            upstream_time,
            limit: self.bill.verdict(shared),
            counted: self.bill.counted(),
            costs: self.bill.costs(shared),
            usage: None,
            shadowed: self.bill.shadowed(shared),
            refusal,
            token_rejection: self.token_rejection.map(TokenRejection::label),
        }
    }
}

impl Drop for Report<'_> {
    /// Who waits for a slow upstream in vain goes away: those requests tell most about it.
    fn drop(&mut self) {
        if self.is_logged {
            return;
        }
        let status = StatusCode::from_u16(CLIENT_GONE).unwrap_or(StatusCode::REQUEST_TIMEOUT);
        let shard = self.received.connection.worker().shard();
        shard.refused(RefusalReason::ClientGone);
        debug_events::finished(self.received, status, None);
        self.bill.abandon(self.received);
        if let Some(responses) = self.responses() {
            responses.add(status, self.received.started.elapsed());
        }
        if let Some(span) = self.span.take() {
            span.end(&self.outcome(status, None));
        }
        if let Some(mut entry) = self.entry.take() {
            entry.conclude(self.outcome(status, None));
            if let Some(meter) = &self.bill.meter {
                meter.log(&mut entry);
            }
        }
    }
}

/// The request's entry in the access log, if one is kept of it.
fn begin_entry(received: &Received<'_>, request: &Request<Inbound>) -> Option<Box<Entry>> {
    let shared = received.shared();
    let log = shared.access_log()?;
    let client = received.client_ip(request.headers());
    let client = received.connection.peer().text_of(client);
    let rng = &mut *received.connection.worker().rng();
    let mut entry = log.begin(request, &client, received.started, rng)?;
    // On every route, since what is refused may have none yet.
    let target = request.uri().path_and_query();
    let hidden = target.and_then(|target| without_credentials(&shared.credentials, target));
    if let Some(hidden) = hidden {
        entry.retarget(hidden);
    }
    Some(entry)
}
