//! Applies the sync mode and the limits that operators change at runtime, and announces them to peers.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use weir_core::decide::Limiter;
use weir_core::membership::{ChangeError, ClusterView, LimitChanges, ModeAnnouncement, ModeVersion};
use weir_core::{SyncMode, UnixMillis, WindowLimits};
use weir_telemetry::log::info;

use super::Membership;
use crate::membership::attributes::{LIMIT_CHANGES_KEY, MODE_KEY, SUSPENSION_KEY};

impl Membership {
    /// Runs `change` on another thread, because it can convert every bucket, or wait for a reload that does.
    async fn change_rules<T: Send + 'static>(
        &self,
        change: impl FnOnce(&Limiter) -> T + Send + 'static,
    ) -> T {
        let limiter = Arc::clone(&self.limiter);
        let result = tokio::task::spawn_blocking(move || change(&limiter)).await;
        result.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
    }

    /// Applies the sync mode of the cluster in `view`. Returns the announcement to make, if the mode has changed.
    pub(super) async fn follow_cluster_mode(&self, view: &ClusterView) -> Option<ModeAnnouncement> {
        let (announced, clock) = (self.announced_mode, self.clock);
        let follow =
            move |view: &ClusterView, limiter: &Limiter| announced.follow(view, limiter, || clock.now().wall);
        if !view
            .mode
            .is_some_and(|mode| mode.version > 0 && mode.supersedes(announced.set))
        {
            // This changes the mode only on a starting node.
            return follow(view, &self.limiter);
        }
        let view = view.clone();
        self.is_switching_mode.store(true, Relaxed);
        let next = self.change_rules(move |limiter| follow(&view, limiter)).await;
        self.is_switching_mode.store(next.is_some(), Relaxed);
        next
    }

    pub(super) async fn set_mode(&mut self, mode: SyncMode) -> ModeVersion {
        let known = *self.channels.mode.borrow();
        let next = known.next(mode, self.clock.now().wall);
        if next == known {
            info!(%mode, version = next.version, "cluster sync mode set to its current value");
        } else {
            info!(%mode, version = next.version, "cluster sync mode set through this node");
            let (announced, clock) = (self.announced_mode, self.clock);
            self.is_switching_mode.store(true, Relaxed);
            let announcement = self
                .change_rules(move |limiter| announced.adopt(next, limiter, || clock.now().wall))
                .await;
            self.announce_mode(announcement).await;
        }
        self.gossip_now();
        next
    }

    pub(super) async fn suspend_guarantee_before(&mut self, time: UnixMillis) {
        if time > self.suspended_before {
            self.suspended_before = time;
            self.change_rules(move |limiter| limiter.suspend_guarantee_before(time))
                .await;
            self.publish_attribute(SUSPENSION_KEY, time.0.to_string()).await;
            drop(self.flusher.request());
        }
    }

    pub(super) async fn set_limits(
        &mut self,
        rule: &str,
        windows: Option<WindowLimits>,
        until: Option<UnixMillis>,
    ) -> Result<(), ChangeError> {
        let mut changes = LimitChanges::clone(&self.channels.limits.borrow());
        let now = self.clock.now().wall;
        changes.set_until(rule, windows, until, now, &self.me)?;
        changes.agree(self.channels.view.borrow().limits_of_others(), now);
        if changes != **self.channels.limits.borrow() {
            self.apply_limits(changes).await;
        }
        self.gossip_now();
        Ok(())
    }

    pub(super) async fn merge_limits(&mut self, view: &ClusterView) {
        let now = self.clock.now().wall;
        let received = view.members.iter().filter(|member| !member.is_self);
        let received = received.filter_map(|member| member.attributes.limits.as_deref());
        let mut changes = LimitChanges::clone(&self.channels.limits.borrow());
        let changed = received.fold(false, |changed, received| changes.merge(received, now) | changed);
        let changed = changes.end(now) | changed;
        if changes.agree(view.limits_of_others(), now) | changed {
            self.apply_limits(changes).await;
        }
    }

    /// Applies the limit overrides locally and republishes them, so that they outlive the node on which they were set.
    async fn apply_limits(&mut self, changes: LimitChanges) {
        let (amendments, changes) = (changes.amendments(self.clock.now().wall), Arc::new(changes));
        self.change_rules(move |limiter| limiter.amend(amendments)).await;
        let previous = self.channels.limits.send_replace(Arc::clone(&changes));
        for (rule, change) in changes.iter().filter(|(rule, it)| !previous.knows(rule, it)) {
            let windows = change.windows.as_ref();
            let windows = windows.map(|windows| windows.iter().map(ToString::to_string).collect::<Vec<_>>());
            let windows = windows.map_or_else(|| "as configured".to_owned(), |windows| windows.join(", "));
            info!(%rule, %windows, by = %change.by, version = change.change_count(), "runtime changes updated");
        }
        self.publish_attribute(LIMIT_CHANGES_KEY, changes.to_text()).await;
        drop(self.flusher.request());
    }

    /// Publishes the mode that this node has applied, so that it outlives the node on which it was set.
    pub(super) async fn announce_mode(&mut self, announcement: ModeAnnouncement) {
        self.announced_mode = announcement;
        self.publish_attribute(MODE_KEY, self.announced_mode.to_string())
            .await;
        self.channels.mode.send_replace(announcement.set);
        self.is_switching_mode.store(false, Relaxed);
        drop(self.flusher.request());
    }
}
