//! Lets a request thread wake the gossip thread, and wait until the urgent counts are sent.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use tokio::sync::{Notify, watch};

/// A handle that asks the gossip thread to send the urgent counts. Cheap to clone; wait-free to call.
#[derive(Clone, Debug, Default)]
pub struct Flusher {
    state: Arc<FlushState>,
}

#[derive(Debug, Default)]
struct FlushState {
    is_flush_requested: AtomicBool,
    last_issued_ticket: AtomicU64,
    wake: Notify,
    last_flushed_ticket: watch::Sender<u64>,
}

impl Flusher {
    /// Requests a flush, and wakes the gossip thread unless a request is already pending. The future completes once the gossip
    /// thread has sent all urgent counts.
    ///
    /// The flush includes everything that the caller counted before this call, because both threads atomically swap the same
    /// flag. If this call reads `false`, it wakes the gossip thread. If it reads `true`, the gossip thread's swap comes later
    /// and synchronizes with this call.
    pub fn request(&self) -> impl Future<Output = ()> + Send + use<> {
        let ticket = self.state.last_issued_ticket.fetch_add(1, Ordering::AcqRel) + 1;
        if !self.state.is_flush_requested.swap(true, Ordering::AcqRel) {
            self.state.wake.notify_one();
        }
        let state = Arc::clone(&self.state);
        async move {
            // An error means that the gossip thread has stopped, so there is nothing to wait for.
            let mut tickets = state.last_flushed_ticket.subscribe();
            let _ = tickets.wait_for(|flushed| *flushed >= ticket).await;
        }
    }

    /// Returns the ticket of the newest request, if there was one since the last call. [`Flusher::complete_flushes_through`] completes all
    /// requests up to that ticket.
    pub(super) fn take_flush_ticket(&self) -> Option<u64> {
        let is_requested = self.state.is_flush_requested.swap(false, Ordering::AcqRel);
        is_requested.then(|| self.state.last_issued_ticket.load(Ordering::Acquire))
    }

    /// Completes all flush requests up to and including `ticket`. Call it after the counts of those requests have been sent.
    pub(super) fn complete_flushes_through(&self, ticket: u64) {
        self.state.last_flushed_ticket.send_replace(ticket);
    }

    /// Waits for a flush request. May wake spuriously.
    pub(super) async fn wait_for_request(&self) {
        self.state.wake.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn many_requests_are_one_flush_and_none_is_forgotten() {
        let flusher = Flusher::default();
        assert_eq!(flusher.take_flush_ticket(), None);
        let waiting: Vec<_> = (0..3).map(|_| flusher.clone().request()).collect();
        flusher.wait_for_request().await;
        assert_eq!(flusher.take_flush_ticket(), Some(3));
        assert_eq!(flusher.take_flush_ticket(), None);
        flusher.complete_flushes_through(3);
        for flushed in waiting {
            flushed.await;
        }
        let later = flusher.request();
        flusher.wait_for_request().await;
        assert_eq!(flusher.take_flush_ticket(), Some(4));
        let mut later = std::pin::pin!(later);
        assert!(is_pending(later.as_mut()).await);
        flusher.complete_flushes_through(4);
        later.await;
    }

    async fn is_pending(future: std::pin::Pin<&mut impl Future<Output = ()>>) -> bool {
        let mut future = Some(future);
        std::future::poll_fn(|context| {
            let polled = future.take().map(|future| future.poll(context).is_pending());
            std::task::Poll::Ready(polled.unwrap_or(false))
        })
        .await
    }
}
