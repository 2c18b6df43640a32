//! Processes a request, from its headers to the headers of its response. Each step has a module:
//!
//! | Step | Result |
//! |---|---|
//! | [`receive`] | Its connection, configuration, ID and host |
//! | [`forward_auth`] | The original request, if this one is the subrequest of another proxy |
//! | [`route`](mod@route) | Its route, whose conditions it meets |
//! | [`login`] | A reservation under the limits on failed logins, if the route has any |
//! | [`identify`](mod@identify) | Its consumer, if the route authenticates |
//! | [`basic_auth`] | A valid htpasswd user, if the route has any |
//! | [`external_auth`] | The approval of the authentication service, if the route has one |
//! | [`llm`] | Its body and its model, if the route has `llm` |
//! | [`admit`](mod@admit) | Its destination, and a charge to its limits |
//! | [`forward`] | The upstream's response |
//! | [`answer`] | The response with Weir's headers |
//! | [`log`] | Metrics and the access log entry |
//!
//! The order matters. A malformed request is rejected before any of it is used. A request without a route is rejected before it is
//! counted, as in Kong. Limits can depend on the consumer and the upstream, so both are determined first, and a request that was
//! rejected earlier does not advance a weighted split. A denied request never reaches an upstream. Peers get the count before the
//! client gets its response, because its next request may go to one of them.
//!
//! Each step returns a value that only it can construct, and the next step requires. The [`Report`] collects the results for
//! response headers, metrics and logs. If the client disconnects, the future of [`serve`] is dropped, and the report records that.
//!
//! That future holds only the state that outlasts the wait for the upstream. A step that rarely waits returns a [`Deferred`].
//!
//! Where to add:
//! - a credential: `Source` in `weir_settings::consumers`, and `identify`;
//! - a condition on requests: `route::terms` for one route, or `validate` for all;
//! - a request header: `headers::prepare_request`, or `forward` if it depends on more than the request;
//! - a response header: `answer`;
//! - a reason for a rejection: `respond`;
//! - a step: a module, and a call here or in [`decide`](mod@decide).

mod admission;
mod auth;
mod debug_events;
mod forward;
pub(crate) mod llm;
mod mirror;
mod pipeline;
mod report;
mod request;
pub(crate) mod response;
mod routing;

pub(crate) use pipeline::{Served, serve};
pub(crate) use response::body::{ResponseBody, ResponseError};
