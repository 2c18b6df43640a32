//! TODO: the job of this module.

use crate::upstream::client::http2::multiplexed::{Multiplexed, STREAMS_MAX};
use crate::upstream::pool::endpoint_pool::Pool;
use std::future::Future;
use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;

/// One connection, counted for as long as it is open.
pub(crate) struct Open(Rc<Pool>);

impl Open {
    /// The server allows this many streams on `connection`.
    pub(crate) fn allow_streams(&self, connection: &Multiplexed, streams: usize) {
        let former = connection.streams_max.replace(streams.min(STREAMS_MAX));
        if connection.streams_max.get() != former {
            self.settle(connection);
        }
    }

    /// What is known of `connection` now is all that will be.
    pub(crate) fn settle(&self, connection: &Multiplexed) {
        connection.is_settled.set(true);
        self.0.queue.room_for_many();
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        self.0.open.set(self.0.open.get() - 1);
        self.0.queue.room_for_one();
    }
}
