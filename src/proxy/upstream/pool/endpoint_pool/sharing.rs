//! Keeps one worker's idle connections from starving the others (docs/internals/adr/0087). Near the endpoint's limit, HTTP/1
//! connections become spares that any worker can take. HTTP/2 connections cannot move, so they are closed instead.

use std::rc::Rc;

use tokio::task::{JoinHandle, spawn_local};

use super::{EndpointPool, IdleConnection};
use crate::upstream::client::connection_limit::SpareConnection;
use crate::upstream::client::http1::Http1Connection;
use crate::upstream::client::http2::multiplexed::is_past;
use crate::upstream::client::socket::UpstreamStream;
use crate::upstream::pool::permit_wait::RECHECK_INTERVAL;

/// While other workers wait for a connection, this worker closes its HTTP/2 connections that have no streams. For this many
/// rechecks, it keeps those that it has used since the previous one.
const RECHECKS_THAT_KEEP_USED_CONNECTIONS: u32 = 4;

impl EndpointPool {
    /// Offers a connection to all workers, and releases its permit.
    #[cold]
    pub(super) fn add_spare(&self, idle: IdleConnection) {
        let limit = self.limit();
        let is_wanted =
            limit.has_waiters() || limit.spares().len() < self.upstream_state.spare_connections_max();
        if is_wanted && let Some((stream, guard)) = idle.connection.into_idle_stream() {
            self.connections.has_spares.set(true);
            limit.spares().push(SpareConnection {
                stream,
                worker_index: self.worker_index,
                idle_since_tick: idle.idle_since_tick,
                epoch: self.upstream_state.connection_epoch,
                expires_at: idle.expires_at,
            });
            drop(guard);
        }
    }

    /// Takes the newest spare connection that is still open. The caller must hold a permit.
    pub(super) fn take_spare(&self) -> Option<UpstreamStream> {
        loop {
            let mut spare = self.limit().spares().pop()?;
            let is_own = spare.worker_index == self.worker_index;
            let is_current = spare.epoch == self.upstream_state.connection_epoch;
            if is_current
                && is_usable(&mut spare)
                && (is_own || spare.stream.move_to_current_runtime().is_ok())
            {
                return Some(spare.stream);
            }
        }
    }

    /// Closes the spares from this pool that have been idle for `idle_ticks_max` or are dead.
    pub(super) fn close_old_spares(&self, idle_ticks_max: u32) {
        if !self.connections.has_spares.replace(false) {
            return;
        }
        let now = self.tick_clock.now();
        let is_old = |spare: &mut SpareConnection| {
            if (spare.worker_index, spare.epoch) != (self.worker_index, self.upstream_state.connection_epoch)
            {
                return false;
            }
            self.connections.has_spares.set(true);
            now.wrapping_sub(spare.idle_since_tick) >= idle_ticks_max || !is_usable(spare)
        };
        let old: Vec<_> = self.limit().spares().extract_if(.., is_old).collect();
        for spare in old {
            Http1Connection::new(spare.stream, None).close();
        }
    }

    /// Closes the idle HTTP/2 connections. With `keeps_used`, those that have carried a stream since the last call stay open,
    /// because they would be opened again at once.
    fn close_idle_http2(&self, keeps_used: bool) {
        self.connections.http2_conns.borrow_mut().retain(|connection| {
            connection.was_used.take() && keeps_used || connection.active_streams.get() > 0
        });
    }

    /// Makes sure that the pooled connections are given up when they are needed, even if this worker gets no further request.
    pub(super) fn watch_for_shortage(self: &Rc<Self>) {
        self.connections
            .shortage_watcher
            .borrow_mut()
            .get_or_insert_with(|| self.spawn_shortage_watcher());
    }

    /// The task ends when a shortage has emptied the pool, so that further shortages do not wake this worker.
    #[cold]
    fn spawn_shortage_watcher(self: &Rc<Self>) -> JoinHandle<()> {
        let pool = Rc::clone(self);
        spawn_local(async move {
            let mut rechecks = 0;
            loop {
                let shortage = pool.limit().next_shortage();
                if pool.limit().is_scarce() {
                    pool.connections
                        .idle
                        .take()
                        .into_iter()
                        .for_each(|idle| pool.add_spare(idle));
                    if pool.limit().has_waiters() && pool.queue.is_empty() {
                        pool.close_idle_http2(rechecks < RECHECKS_THAT_KEEP_USED_CONNECTIONS);
                    }
                    if pool.connections.http2_conns.borrow().is_empty() {
                        break;
                    }
                }
                if pool.limit().has_waiters() {
                    rechecks += 1;
                    tokio::time::sleep(RECHECK_INTERVAL).await;
                } else {
                    rechecks = 0;
                    shortage.await;
                }
            }
            pool.connections.shortage_watcher.take();
        })
    }
}

fn is_usable(spare: &mut SpareConnection) -> bool {
    !is_past(spare.expires_at) && !spare.stream.is_unusable()
}
