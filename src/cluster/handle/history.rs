//! Updates the [`CoverageHistory`] of a node from its membership and from the histories that its peers publish.

use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use weir_core::clients::{RequestTally, family_id};
use weir_core::membership::{Member, Presence};
use weir_core::readings::UsageGap;
use weir_core::replica::ReplicaId;
use weir_core::table::CapacityLoss;
use weir_core::{Period, Rule, RuleId, UnixMillis, Window};
use weir_telemetry::clock::wall_clock;

use super::CoverageHistory;
use crate::driver::clients::SurveyReply;
use crate::driver::event_loop::DriverCommand;
use crate::history::{GapQuery, started_at};
use crate::membership::attributes;
use crate::membership::task::MembershipCommand;
use crate::{ClusterError, ClusterHandle, ClusterStatus};

/// A peer that has sent no frame for this long, while it was asked for its counts, has probably failed.
const FAILED_PEER_SILENCE: Duration = Duration::from_secs(1);
/// A peer that is older than this and has sent no frame is unreachable rather than new.
const JOIN_TIME_MAX: Duration = Duration::from_secs(60);

#[doc(hidden)]
impl ClusterHandle {
    /// Sets the IDs of the rule windows for which this node produces usage reports from now on.
    pub fn set_usage_meters(&self, meters: Vec<String>) {
        self.lock_coverage_history()
            .set_usage_meters(meters, wall_clock());
    }

    /// Records whether all expected nodes are in the cluster now.
    pub fn record_cluster_size(&self, is_complete: bool) {
        self.lock_coverage_history()
            .record_cluster_size(is_complete, wall_clock());
    }

    /// Returns the last time at which any node saw all expected nodes in the cluster.
    #[must_use]
    pub fn complete_at(&self) -> UnixMillis {
        self.lock_coverage_history().complete_at()
    }

    /// Returns whether `window` may lack hits of `peer`, whose latest counts have not arrived. A peer that is dead or has
    /// fallen silent affects only the windows that its crash would.
    #[must_use]
    pub fn may_lack_hits_of(&self, peer: &ReplicaId, window: Window) -> bool {
        let silence = silence_of(peer, &self.status());
        let is_live = self.view.borrow().peers.iter().any(|(live, _)| live == peer);
        is_live && silence.is_none_or(|silence| silence < FAILED_PEER_SILENCE)
            || self.lock_coverage_history().may_have_unsent_hits(peer, window)
    }

    /// Returns a future that resolves once the live peers differ from those at this call, or the gossip thread has stopped.
    pub fn peer_change(&self) -> impl Future<Output = ()> + use<> {
        let (mut view, known) = (self.view.clone(), self.view.borrow().peers.clone());
        async move { drop(view.wait_for(|view| view.peers != known).await) }
    }

    /// Merges the coverage histories of the peers into this node's history, and publishes the result.
    ///
    /// Waits for the counts of the live peers if `for_report` is set, or if those counts would change this node's history.
    /// Returns the peers whose counts did not arrive.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`].
    pub async fn exchange_coverage_history(&self, for_report: bool) -> Result<Vec<ReplicaId>, ClusterError> {
        let command = MembershipCommand::GetHistories;
        let texts = self.query_task(&self.membership_commands, command).await?;
        let (members, now) = (self.members(), wall_clock());
        let me = members.iter().find(|member| member.is_self);
        let me = me.map(|member| &member.replica);
        let (own, others): (Vec<_>, Vec<_>) = texts.into_iter().partition(|(replica, _)| Some(replica) == me);
        let published = own.into_iter().find_map(|(_, text)| text);
        let differs = |text: &Option<String>| text.is_none() || *text != published;
        let parse = |text: &Option<String>| CoverageHistory::from_text(text.as_deref().unwrap_or_default());
        let others = others.iter().filter(|(_, text)| differs(text));
        let others: Vec<_> = others.map(|(replica, text)| (replica, parse(text))).collect();
        let merge = |history: &mut CoverageHistory, synced: &[&ReplicaId]| {
            for (_, other) in others.iter().filter(|(replica, _)| synced.contains(replica)) {
                history.merge_coverage(other);
            }
            let replicas = synced.iter().copied().chain(me);
            replicas.for_each(|replica| history.record_counts_received(replica, now));
            history.compact(now);
        };
        let has_changes = {
            let mut history = self.lock_coverage_history();
            others.iter().for_each(|it| history.merge_lost_counts(&it.1, now));
            self.record_lost_counts(&mut history, &members, now);
            merge(&mut history, &[]);
            let live = members.iter().filter(|member| member.live);
            let mut best_case = history.clone();
            let live = live.map(|member| &member.replica).collect::<Vec<_>>();
            merge(&mut best_case, &live);
            best_case != *history && !history.meters.is_empty()
        };
        let mut replies = Vec::new();
        if has_changes || for_report {
            let command = |reply| DriverCommand::StartSurvey(None, reply);
            replies = self.query_task(&self.driver, command).await?;
        }
        let is_answered = |(_, reply): &&(_, _)| matches!(reply, SurveyReply::Answered(_));
        let (synced, missing): (Vec<_>, Vec<_>) = replies.iter().partition(is_answered);
        let text = {
            let mut history = self.lock_coverage_history();
            merge(&mut history, &synced.iter().map(|it| &it.0).collect::<Vec<_>>());
            published_text(&history)
        };
        if published.as_ref() != Some(&text) {
            self.publish(attributes::COVERAGE_HISTORY_KEY, text).await?;
        }
        Ok(missing.into_iter().map(|it| it.0.clone()).collect())
    }

    /// Publishes this node's history without waiting for a peer. Peers receive it no later than a departure that follows.
    ///
    /// # Errors
    /// [`ClusterError::Stopped`].
    pub async fn publish_coverage_history(&self) -> Result<(), ClusterError> {
        let text = {
            let (members, now, mut history) = (self.members(), wall_clock(), self.lock_coverage_history());
            self.record_lost_counts(&mut history, &members, now);
            history.share_complete_at();
            history.compact(now);
            published_text(&history)
        };
        self.publish(attributes::COVERAGE_HISTORY_KEY, text).await
    }

    /// Returns the reasons why the usage report of `rule` may be missing hits in `window`. `report` is its ID in
    /// [`ClusterHandle::set_usage_meters`].
    ///
    /// # Errors
    /// [`ClusterError::Stopped`].
    pub async fn usage_gaps(
        &self,
        report: &str,
        rule: &Rule,
        period: Period,
        window: Window,
    ) -> Result<Vec<UsageGap>, ClusterError> {
        let open_holds = self.open_holds(family_id(rule), window).await?;
        let query = GapQuery {
            report,
            window,
            reads_meter: &|meter| self.limiter.clients().is_meter_of(meter, rule, period),
            open_holds,
            members: &self.members(),
            now: wall_clock(),
        };
        Ok(self.lock_coverage_history().gaps(&query))
    }

    /// Returns the number of requests of the rule `family` in `window` whose cost is unknown, by replica ID.
    async fn open_holds(
        &self,
        family: RuleId,
        window: Window,
    ) -> Result<BTreeMap<String, u64>, ClusterError> {
        let tallies = [RequestTally::Held, RequestTally::Settled].into_iter();
        let rows = tallies
            .map_while(|tally| self.limiter.counters().find(&tally.row(family, window)))
            .collect();
        let mut rows =
            self.row_counts(rows).await?.into_iter().map(|counts| {
                BTreeMap::from_iter(counts.iter().map(|it| (it.replica.to_string(), it.admitted)))
            });
        let mut open = rows.next().unwrap_or_default();
        let settled = rows.next().unwrap_or_default();
        open.retain(|replica, held| {
            *held = held.saturating_sub(settled.get(replica).copied().unwrap_or(0));
            *held > 0
        });
        Ok(open)
    }

    /// Returns the history to store with a snapshot that starts at `now`. `is_last` means that this node has stopped counting.
    pub(crate) fn history_for_snapshot(&self, is_last: bool, now: UnixMillis) -> CoverageHistory {
        let (members, status, mut history) = (self.members(), self.status(), self.lock_coverage_history());
        self.record_lost_counts(&mut history, &members, now);
        history.compact(now);
        let live = members.iter().filter(|it| it.live && !(it.is_self && is_last));
        let mut saved = history.for_snapshot(live.map(|it| (&it.replica, last_seen(it, &status, now))), now);
        if let Some(me) = members.iter().find(|it| it.is_self && is_last) {
            saved.record_final_counts_received(&me.replica, now);
        }
        saved
    }

    /// Announces that this node is leaving with counts that no peer has acknowledged.
    pub(crate) async fn announce_unsent_counts(&self) -> Result<(), ClusterError> {
        let now = wall_clock();
        let silence = self
            .status()
            .peers
            .iter()
            .filter_map(|peer| peer.last_heard)
            .min();
        if let Some(me) = self.members().iter().find(|member| member.is_self) {
            let held = silence.map_or(started_at(&me.replica), |silence| now.minus(silence));
            self.lock_coverage_history()
                .record_unsent_counts(&me.replica, held, now);
        }
        let text = self.lock_coverage_history().to_text();
        self.publish(attributes::COVERAGE_HISTORY_KEY, text).await
    }

    /// Records in `history` the counts that this node dropped for lack of capacity, and the `members` that have disappeared.
    fn record_lost_counts(&self, history: &mut CoverageHistory, members: &[Member], now: UnixMillis) {
        let (losses, status) = (self.limiter.counters().losses(), self.status());
        history.record_capacity_losses(losses.total(CapacityLoss::ReplicaIgnored), now);
        for &(meter, window) in losses.take_meter_windows().iter() {
            history.record_lost_meter(meter, window);
        }
        #[expect(clippy::disallowed_methods, reason = "reads the real clock")]
        let clocks = (Instant::now(), now);
        let is_new = |it: &Member| it.live && !it.is_self && !history.last_frames.contains(&it.replica);
        let is_joining = |it: &Member| is_new(it) && now.since(started_at(&it.replica)) < JOIN_TIME_MAX;
        let has_newcomer = members.iter().any(is_joining);
        // `members` omits a process that has crashed soon after its start, for a few seconds.
        let view = Arc::clone(&self.view.borrow());
        history.last_frames.update(
            &view.members,
            |member| silence_of(&member.replica, &status),
            clocks,
        );
        if has_newcomer {
            history.record_last_frames(members);
        }
        for member in members.iter().filter(|member| !member.live) {
            match member.attributes.presence {
                Presence::Left => history.record_final_counts_received(&member.replica, now),
                _ => history.record_unreachable(
                    &member.replica,
                    history.last_frames.time_of(&member.replica),
                    now,
                ),
            }
        }
        history.record_gone_processes(members, &status.discovery.listed, now);
    }

    fn lock_coverage_history(&self) -> MutexGuard<'_, CoverageHistory> {
        let history = self.coverage_history.lock();
        history.unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the text of `history` for the peers. A node without usage reports publishes an empty history.
fn published_text(history: &CoverageHistory) -> String {
    match history.meters.is_empty() {
        true => CoverageHistory::default().to_text(),
        false => history.to_text(),
    }
}

/// Returns the time of the last frame from `member`, or its start time if no frame has arrived.
fn last_seen(member: &Member, status: &ClusterStatus, now: UnixMillis) -> UnixMillis {
    match silence_of(&member.replica, status) {
        Some(silence) => now.minus(silence),
        None if member.is_self => now,
        None => started_at(&member.replica),
    }
}

fn silence_of(replica: &ReplicaId, status: &ClusterStatus) -> Option<Duration> {
    status
        .peers
        .iter()
        .find(|peer| peer.replica == *replica)?
        .last_heard
}
