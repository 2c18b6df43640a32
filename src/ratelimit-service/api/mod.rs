//! The HTTP and gRPC endpoints. They parse requests, call `decision`, and encode the responses.
//!
//! - `router`: authentication and routing on the listener of `weir run`.
//! - `grpc`: `ShouldRateLimit` and the gRPC health service.
//! - `check`: `/v1/check`.

pub(crate) mod check;
pub(crate) mod grpc;
pub(crate) mod router;
