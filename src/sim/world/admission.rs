//! Drives the admission state machine in virtual time, as the proxy does in real time.

use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use smallvec::SmallVec;
use weir_core::RowKey;
use weir_core::decide::{Admission, AdmissionEnd, Charge, Decision, Outcome, WaitLimits};
use weir_core::lease::Permit;

use super::event::Event;
use super::state::World;
use crate::checks::eviction::TouchedRow;
use crate::checks::oracle::Violation;
use crate::cluster::bounded_node::BoundedNode;
use crate::requests::request::{Request, UpstreamExchange, WaitReport};
use crate::requests::waiting::{RequestWaker, Waiter, lock};

impl World {
    /// Sends `request` to `node` now. [`World::waits`] reports its wait and outcome.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub fn arrive(&mut self, node: usize, request: Request) -> Result<(), Violation> {
        self.send_request_with_duration(node, request, Duration::ZERO)
    }

    /// Like [`World::arrive`], for a request whose upstream exchange takes the time `lasts`.
    pub(crate) fn send_request_with_duration(
        &mut self,
        node: usize,
        request: Request,
        lasts: Duration,
    ) -> Result<(), Violation> {
        let exchange = UpstreamExchange {
            duration: lasts,
            ..UpstreamExchange::default()
        };
        self.start_request(node, request, exchange)
    }

    /// Like [`World::arrive`], for a request that continues as `exchange` if it is admitted.
    pub(crate) fn start_request(
        &mut self,
        node: usize,
        request: Request,
        exchange: UpstreamExchange,
    ) -> Result<(), Violation> {
        self.oracle.offered += 1;
        let at = &self.nodes[node];
        let scope = at.limiter.counters().lead();
        let wall = at.now(self.now).wall;
        let decision = at.limiter.check_with(&request.charges, scope, wall);
        if decision.short.is_empty() {
            let report = &mut self.waits.report;
            match decision.outcome {
                Outcome::Admitted => report.at_once += 1,
                Outcome::Denied { .. } => report.denied += 1,
            }
            self.start_exchange(node, &request.charges, (&decision, Permit::default()), exchange);
            self.record_decision(node, &request.charges, &decision)?;
            return self.poll_woken_waiters();
        }
        let wait_limits = WaitLimits::new(request.wait, self.lease_wait).with_queues();
        let admission = Admission::new(decision, wait_limits);
        let gives_up_at = self.now.checked_add(request.stays);
        let waiter = self.waits.insert(Waiter {
            node,
            request,
            arrived_at: self.now,
            exchange,
            admission,
            scheduled_deadline: None,
        });
        if let Some(at) = gives_up_at {
            self.schedule_wait_end(at, waiter, true);
        }
        self.poll_waiter(waiter)?;
        self.poll_woken_waiters()
    }

    /// Schedules the end of a wait, because of its deadline or because the client disconnects.
    fn schedule_wait_end(&mut self, at: Duration, waiter_id: u64, is_disconnect: bool) {
        let event = Event::EndRequestWait {
            waiter_id,
            is_disconnect,
        };
        self.schedule(at, event);
    }

    /// Returns the outcomes and wait times of the requests so far.
    #[must_use]
    pub fn waits(&self) -> &WaitReport {
        &self.waits.report
    }

    /// Returns the number of waiting requests.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.waits.waiters.len()
    }

    /// Handles the deadline of a waiting request, or the disconnect of its client.
    pub(crate) fn end_wait(&mut self, id: u64, is_given_up: bool) -> Result<(), Violation> {
        if !is_given_up {
            return self.poll_waiter(id);
        }
        self.waits.report.gone += u64::from(self.waits.waiters.remove(&id).is_some());
        Ok(())
    }

    /// Advances the requests that were woken.
    pub(crate) fn poll_woken_waiters(&mut self) -> Result<(), Violation> {
        loop {
            let Some(id) = lock(&self.waits.woken_ids).pop_front() else {
                return Ok(());
            };
            self.poll_waiter(id)?;
        }
    }

    fn poll_waiter(&mut self, id: u64) -> Result<(), Violation> {
        let Some(mut waiter) = self.waits.waiters.remove(&id) else {
            return Ok(());
        };
        if let Some(at) = self.resumes_at(waiter.node) {
            self.waits.waiters.insert(id, waiter);
            self.schedule_wait_end(at, id, false);
            return Ok(());
        }
        let waker = Waker::from(Arc::new(RequestWaker {
            waiter_id: id,
            woken_ids: Arc::clone(&self.waits.woken_ids),
        }));
        let (node, at) = (waiter.node, &self.nodes[waiter.node]);
        let context = &mut Context::from_waker(&waker);
        let (charges, now) = (&waiter.request.charges, at.now(self.now));
        let progress = waiter.admission.poll(&at.limiter, charges, now, context);
        let wakes = waiter.admission.take_wake();
        if let Poll::Ready(end) = progress {
            self.finish_waiter(waiter, end)?;
        } else {
            let deadline = waiter.admission.deadline().map(|due| at.virtual_time(due));
            if let Some(at) = deadline.filter(|_| deadline != waiter.scheduled_deadline) {
                self.schedule_wait_end(at, id, false);
            }
            waiter.scheduled_deadline = deadline;
            self.waits.waiters.insert(id, waiter);
        }
        if wakes {
            self.wake_gossip(node, &[])
        } else {
            Ok(())
        }
    }

    fn finish_waiter(&mut self, waiter: Waiter, end: AdmissionEnd) -> Result<(), Violation> {
        let (node, charges, mut admission) = (waiter.node, &waiter.request.charges, waiter.admission);
        let has_waited =
            admission.has_waited_for_tokens() || admission.has_waited_for_lease() || admission.has_queued();
        let permit = admission.take_permit();
        let is_unleased = admission.is_unleased();
        let decision = admission.into_decision();
        let is_admitted = decision.outcome == Outcome::Admitted;
        let report = &mut self.waits.report;
        *match end {
            AdmissionEnd::QueueFull => &mut report.turned_away,
            _ if is_unleased => &mut report.timed_out,
            _ if is_admitted => &mut report.served,
            _ if !has_waited => &mut report.denied,
            AdmissionEnd::TimedOut => &mut report.timed_out,
            _ => &mut report.exhausted,
        } += 1;
        if has_waited {
            let times = if is_admitted {
                &mut report.waits
            } else {
                &mut report.in_vain
            };
            times.push(self.now - waiter.arrived_at);
        }
        self.start_exchange(node, charges, (&decision, permit), waiter.exchange);
        self.record_decision(node, charges, &decision)
    }

    /// Wakes the gossip thread of `node`.
    pub(crate) fn wake_gossip(&mut self, node: usize, touched: &[TouchedRow]) -> Result<(), Violation> {
        let now = self.nodes[node].now(self.now);
        let at = &mut self.nodes[node];
        match &mut at.cpu {
            Some(cpu) => cpu.is_woken = true,
            None => at.replication.handle_local_change(now),
        }
        self.gossip_and_check_rows(node, touched)
    }

    /// Records a final decision in the oracle, and checks the invariants.
    fn record_decision(
        &mut self,
        node: usize,
        charges: &[Charge],
        decision: &Decision,
    ) -> Result<(), Violation> {
        let is_admitted = decision.outcome == Outcome::Admitted;
        #[cfg(test)]
        crate::digest::record_decision(self.now, node, decision);
        self.add_trace(|| format!("n{node} {charges:x?} {decision:?}"));
        let mut rows: SmallVec<[(RowKey, u64); 4]> = SmallVec::new();
        for state in decision.windows.iter().filter(|state| state.is_window()) {
            let Some(charge) = charges.iter().find(|charge| charge.rule == state.rule) else {
                continue;
            };
            let limiter = &self.nodes[node].limiter;
            let rule = limiter.rules()[state.rule].id(state.period);
            let window = state.window;
            let key = limiter.counters().present_key(rule, window, charge.key);
            let row = RowKey { rule, window, key };
            rows.push((row, state.limit));
            if is_admitted {
                self.record_admission(node, (state.rule, row), state.limit, charge.hits.get().into())?;
                if self.waits.measures_convergence && state.remaining * 10 <= state.limit {
                    self.follow(node, row);
                }
            }
        }
        self.oracle.total += u64::from(is_admitted);
        if let (Some(admitted), Some(charge)) = (&mut self.waits.admitted_by_client, charges.first()) {
            *admitted.entry(charge.key).or_default() += u64::from(is_admitted);
        }
        if let Some(log) = &mut self.waits.decision_log {
            log.push((self.now, node, decision.clone()));
        }
        let checks_tokens = self.config.judge && self.config.bounded.is_some();
        for (row, limit) in rows.iter().filter(|_| checks_tokens) {
            self.check_consumed_tokens(node, row)?;
            if is_admitted {
                self.check_tokens_within_limit(row, *limit)?;
            }
        }
        let count_in_frame = None;
        let touched = Vec::from_iter(rows.iter().map(|&(row, _)| TouchedRow { row, count_in_frame }));
        if decision.due.is_due() {
            self.wake_gossip(node, &touched)
        } else if self.config.judge && self.config.bounded.is_none() {
            self.gossip_and_check_rows(node, &touched)
        } else {
            Ok(())
        }
    }

    fn record_admission(
        &mut self,
        node: usize,
        (rule, row): (usize, RowKey),
        limit: u64,
        hits: u64,
    ) -> Result<(), Violation> {
        let at = &self.nodes[node];
        let follows_cluster = at.limiter.rules()[rule].mode.is_none();
        let counters = at.limiter.counters();
        let view = counters.find(&row).and_then(|found| counters.view(found));
        self.oracle.count(row, &at.replica, hits);
        let admission = crate::checks::bounded_limit::RowAdmission {
            row,
            limit,
            hits,
            decided_in_bounded_mode: view.is_some_and(|view| view.bounded),
            node_mode: at
                .bounded
                .as_ref()
                .filter(|_| follows_cluster)
                .map(BoundedNode::sync_mode),
            node_predates_switches: at.started_at() < self.first_mode_switch_at,
        };
        let result = self.limit_checker.check_admission(&admission);
        result.map_err(|what| self.violation(format!("n{node}: {what}")))
    }
}
