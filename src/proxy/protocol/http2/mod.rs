//! HTTP/2 on top of the h2 crate, shared by client and upstream connections.
//!
//! Flow control limits bytes, but h2 spends about 256 bytes on each buffered DATA frame regardless of its size. These types
//! keep the memory of a stream proportional to its window, so small messages need no limit of their own.
//!
//! - `recv_body`, `send_body`: the two directions of a stream.
//! - `read_budget`: limits the bytes read in one poll.
//! - `responder`: sends response headers to a client.
//! - `hpack`: selects the values to index.

mod hpack;
mod read_budget;
mod recv_body;
mod responder;
mod send_body;

use http::{HeaderMap, HeaderValue};

pub(crate) use hpack::RecentValues;
pub(crate) use read_budget::BudgetedIo;
pub(crate) use recv_body::{ConnectionRecvBodies, RecvBody};
pub(crate) use responder::Responder;
pub(crate) use send_body::{BodySender, SendTimer, reset_reason};

/// A budget that disables h2's limit on buffered small DATA frames. [`ConnectionRecvBodies`] bounds the memory instead.
///
/// With the limit, h2 closes the whole connection when one reader falls behind. Also, frames that arrive for a reset stream use
/// up the budget permanently.
pub(crate) const BUFFERED_DATA_FRAME_BUDGET: usize = usize::MAX;

/// Maximum bytes of one stream that wait in h2 for the socket.
pub(crate) const SEND_BUFFER_BYTES: usize = 128 << 10;

/// The maximum number of locally reset streams for which h2 ignores late frames (RFC 9113 §5.1). Beyond it, h2 forgets the
/// oldest, and treats its late frames as errors. h2's default depends on the stream limit, which it may not know.
pub(crate) const RESET_STREAMS_MAX: usize = 1000;

/// Copies header values out of the buffer that they were parsed from. h2's HPACK table keeps the values that it sends, and
/// each would keep its whole read buffer allocated for as long as the connection is idle.
pub(crate) fn reallocate_header_values(headers: &mut HeaderMap) {
    // Sensitive values are never indexed (RFC 7541 §7.1.3).
    for value in headers.values_mut().filter(|value| !value.is_sensitive()) {
        if let Ok(copy) = HeaderValue::from_bytes(value.as_bytes()) {
            *value = copy;
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn detached_values_release_their_read_buffer() {
        let buffer = Bytes::from(vec![b'x'; 8192]);
        let mut headers = HeaderMap::new();
        for range in [0..3, 3..5] {
            headers.append(
                "x-trace",
                HeaderValue::from_maybe_shared(buffer.slice(range)).unwrap(),
            );
        }
        assert!(!buffer.is_unique());
        reallocate_header_values(&mut headers);
        assert!(buffer.is_unique());
        assert_eq!(
            headers.get_all("x-trace").iter().collect::<Vec<_>>(),
            ["xxx", "xx"]
        );
    }
}
