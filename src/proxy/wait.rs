//! How the proxy waits for tokens and leases: by the node's configuration, and counted by the worker.

use std::time::Duration;

use super::ProxyShared;
use super::metrics::{Shard, WaitEnd};
use weir_core::limit::{Charge, Decision};
use weir_io::admission::{ConfirmationWaits, Rights, Slots, WaitLog};

pub(super) use weir_io::admission::wall_clock;

/// See [`Rights::admit`].
pub(super) async fn wait_for_rights(
    shared: &ProxyShared,
    shard: &Shard,
    charges: &[Charge],
    denied: Decision,
) -> (Decision, Slots) {
    let rights = Rights {
        limiter: shared.limiter(),
        on_due: shared.on_due(),
        patience: shared
            .config()
            .bounded
            .wait_at(shared.limiter().counters().round_trip()),
        confirmation_patience: shared.config().sync.confirmation_wait,
    };
    rights.admit(shard, charges, denied).await
}

impl WaitLog for Shard {
    fn began(&self) {
        self.waits_started.add(1);
    }

    fn turned_away(&self) {
        self.turned_away.add(1);
    }

    fn ended(&self, end: WaitEnd, time: Duration) {
        self.waited(end, time);
    }

    fn left_queue(&self, end: WaitEnd, time: Duration) {
        self.queued(end, time);
    }

    fn confirmations(&self) -> &ConfirmationWaits {
        &self.confirmation_waits
    }
}
