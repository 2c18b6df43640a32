//! Sends an urgent count to the peers before the client gets its response.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use weir_core::decide::SyncAction;

/// A future that completes once all urgent counts have been handed to the network.
pub type FlushFuture = Pin<Box<dyn Future<Output = ()> + Send>>;

/// A callback that wakes replication, to send urgent counts or to request tokens and leases. It is called on the request's
/// thread, and must not block.
pub type GossipWaker = Arc<dyn Fn() -> FlushFuture + Send + Sync>;

/// The longest time that a response waits for its count to be sent: many iterations of the gossip loop, but too short for a
/// client to notice.
pub const GOSSIP_FLUSH_WAIT_MAX: Duration = Duration::from_millis(5);

/// A counter update that is being sent to peers. If the response waits for it, every node has the count before the client's
/// next request.
///
/// The update is sent even if this is dropped or its wait times out.
pub struct PendingGossipFlush(FlushFuture);

impl PendingGossipFlush {
    #[inline]
    pub(super) fn start(action: SyncAction, wake: &GossipWaker) -> Option<Self> {
        match action {
            SyncAction::No => None,
            SyncAction::Wake => {
                drop(wake());
                None
            }
            SyncAction::Await => Some(Self(wake())),
        }
    }

    /// Waits until the count is sent, for at most [`GOSSIP_FLUSH_WAIT_MAX`].
    pub fn wait_until_sent(self) -> impl Future<Output = ()> + Send {
        self.wait_until_sent_within(GOSSIP_FLUSH_WAIT_MAX)
    }

    /// Like [`PendingGossipFlush::wait_until_sent`], but waits no longer than `time`.
    pub async fn wait_until_sent_within(self, time: Duration) {
        let _ = tokio::time::timeout(time.min(GOSSIP_FLUSH_WAIT_MAX), self.0).await;
    }
}
