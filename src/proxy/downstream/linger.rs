//! Lingering close: discards the client's remaining input, so that a reset does not destroy the response.

use std::future::poll_fn;
use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWriteExt as _, ReadBuf};
use tokio::time::timeout;

use super::preface::PrefixedStream;
use crate::connection::{Connection, Signal};

const READ_BUFFER_BYTES: usize = 16 * 1024;
/// The time without input after which a client is considered done. A client that is still reading its response sends window
/// updates at shorter intervals.
const QUIET_PERIOD: Duration = Duration::from_secs(1);

/// Shuts down the write side, and discards input until the client closes. Closing with unread input would reset the connection,
/// and destroy a response that the client has not read yet (RFC 9112 §9.6). The worker's timer bounds the time.
pub(crate) async fn linger(connection: &Connection, mut io: PrefixedStream) -> io::Result<()> {
    connection.io_state().start_lingering();
    io.shutdown().await?;
    poll_fn(|cx| poll_discard(&mut io, cx)).await;
    Ok(())
}

/// Keeps a connection open after its last write, until the client closes it or has acknowledged everything and gone quiet.
/// A WINDOW_UPDATE or a pipelined request that reaches a closed socket resets the connection and destroys the rest of the response.
///
/// `undelivered_bytes` returns the unacknowledged output that is worth waiting for.
pub(crate) async fn wait_for_response_delivery(
    connection: &Connection,
    mut io: PrefixedStream,
    undelivered_bytes: fn(&PrefixedStream) -> u64,
) {
    let io_state = connection.io_state();
    loop {
        let (reads, unacked) = (io_state.read_count(), undelivered_bytes(&io));
        if unacked > 0 {
            // The worker's timer applies `send_timeout`.
            io_state.set_write_blocked(unacked);
        }
        let closed = poll_fn(|cx| match connection.poll_signal(cx) {
            Signal::Close => Poll::Ready(()),
            _ => poll_discard(&mut io, cx),
        });
        if timeout(QUIET_PERIOD, closed).await.is_ok() || (unacked == 0 && io_state.read_count() == reads) {
            return;
        }
    }
}

/// Discards input. Ready when the sender has closed or reset the connection.
#[inline(never)]
fn poll_discard<T: AsyncRead + Unpin>(io: &mut T, cx: &mut Context<'_>) -> Poll<()> {
    loop {
        let mut buffer = [MaybeUninit::uninit(); READ_BUFFER_BYTES];
        let mut read = ReadBuf::uninit(&mut buffer);
        let polled = ready!(Pin::new(&mut *io).poll_read(cx, &mut read));
        if polled.is_err() || read.filled().is_empty() {
            return Poll::Ready(());
        }
    }
}
