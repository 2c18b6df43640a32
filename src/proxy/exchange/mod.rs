//! Processes a request, from its headers to the headers of its response. `pipeline` runs these steps in order:
//!
//! - `request`: validates it, and determines its ID, host and client address.
//! - `routing`, `preflight`: find its route, apply the route's policies, and answer a CORS preflight.
//! - `auth`: authenticates it.
//! - `read_body`, `llm`: read its body, if the route has one of these settings.
//! - `admission`: selects its destination, and charges its rate limits.
//! - `forward`, `mirror`: send it to the upstream, and copies to mirrors.
//! - `response`: adds Weir's headers, and streams the body.
//! - `report`, `debug_events`: record metrics, the access log entry, the span and debug events.
//!
//! The order matters. A malformed request is rejected before any of it is used. A request without a route is rejected before
//! it is counted, as in Kong. Limits can depend on the consumer and the upstream, so both are determined first, and a request
//! that was rejected earlier does not advance a weighted split. A denied request never reaches an upstream. Peers get the
//! count before the client gets its response, because its next request may go to one of them.
//!
//! Where to add:
//!
//! - a credential: `CredentialSource` in `weir_auth`, and `auth::consumer`;
//! - a condition on requests: `route::policy` for one route, or `request::validate` for all;
//! - a request header: `prepare_request` in `protocol::headers`, or `forward` if it depends on more than the request;
//! - a response header: `response::build`;
//! - a reason for a rejection: `local_reply::refusal`;
//! - a step: a module, and a call in `pipeline`.

mod admission;
mod auth;
mod debug_events;
mod forward;
mod llm;
mod mirror;
mod pipeline;
mod preflight;
mod read_body;
mod report;
mod request;
pub(crate) mod response;
mod routing;

pub(crate) use auth::headers::AuthHeaders;
pub(crate) use pipeline::{ServeResult, serve};
