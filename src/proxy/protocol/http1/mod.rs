//! Strict HTTP/1 parsing and serialization (RFC 9112), shared by client and upstream connections.
//!
//! Every ambiguous message is rejected, because request smuggling is possible when two servers parse the same bytes
//! differently. Parsing and validation are incremental. They yield a head, a part of a body or a [`Violation`], regardless of
//! how the input is split.
//!
//! - `limits`, `violation`: size limits and errors.
//! - `head`, `fields`, `target`: validate a head, and locate its fields.
//! - `parsed_head`, `names`: convert a head to a header map.
//! - `request`: builds a request from a head, or describes a rejected request.
//! - `body`, `chunk`: read a body.
//! - `encoder`: writes a body.
//! - `buffer`: read and write buffers.
//! - `scanner`, `decoder`: the library API over the same validation; the proxy does not use it.
//!
//! The fuzz target `http1_hyper` compiles this directory by itself, so it must not depend on the rest of the crate.

mod body;
pub(crate) mod buffer;
mod chunk;
mod decoder;
mod encoder;
mod fields;
mod head;
mod limits;
mod names;
mod parsed_head;
mod request;
mod scanner;
pub(crate) mod target;
mod violation;

pub(crate) use body::BodyReader;
pub(crate) use buffer::read::ReadBuffer;
pub(crate) use buffer::write::WriteBuffer;
pub use decoder::Decoder;
pub(crate) use encoder::Encoder;
pub(crate) use head::HeadScanner;
pub use limits::Limits;
pub use parsed_head::{FieldSpan, FieldSpans, ParsedHead};
pub(crate) use parsed_head::{HeaderDestination, has_no_content, write_field};
pub(crate) use request::RequestReader;
pub use scanner::{RequestScanner, ResponseScanner, ScanResult, StopReason};
pub(crate) use target::authority_is_valid;
pub use violation::Violation;
