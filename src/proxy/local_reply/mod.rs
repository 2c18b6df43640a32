//! Converts every failure and denial into a response.
//!
//! The body says what failed and whose fault it is, in a format that the client accepts, and includes the request ID. It
//! never names servers or addresses. gRPC has its own format.
//!
//! - `refusal`: the reasons, with their statuses and messages.
//! - `render`: the response formats.

pub(crate) mod refusal;
mod render;

pub(crate) use refusal::Rejection;
pub(crate) use render::{LlmError, ReplyFormat, render_rejection};
