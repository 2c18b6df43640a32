//! HTTP/1 as RFC 9112 writes it, and no other: what a client or an upstream sends is checked byte by byte
//! before a parser sees it.
//!
//! Two servers that read the same bytes as different messages let one client's request hide in another's.
//! So whatever allows two readings is refused here, and what passes is unambiguous to any parser after it.
//! The scanners are pure and incremental: how bytes are split does not change what they say, and what is held back is
//! bounded by the limits on heads. Bodies are not held back.
//!
//! What puts them around a connection: `downstream::guard`, where a client's request with a bad head is answered in place,
//! after the requests before it, and `upstream::response_guard`, where a bad response is an error of its connection.
//!
//! What has passed is read, and messages are written, by the same parts at both ends: `lines` for heads, `decode` and `encode`
//! for bodies, `unread` and `unsent` for what waits.

mod chunk;
mod decode;
mod encode;
mod fields;
mod head;
mod held;
mod lines;
mod message;
pub(crate) mod target;
mod unread;
mod unsent;
mod violation;

pub use decode::Decoder;
pub(crate) use encode::Encoder;
pub(crate) use fields::TOKEN;
pub(crate) use held::Held;
pub use lines::{Place, Places, TakenHead};
pub(crate) use lines::{Way, has_no_content, write_field};
pub use message::{Limits, RequestScanner, ResponseScanner, Step, Stop};
pub(crate) use target::authority_is_valid;
pub(crate) use unread::Unread;
pub(crate) use unsent::Unsent;
pub use violation::Violation;
