//! Model checks handoffs: the real [`HandoffState`] of three or four replicas that share one row, with departures, chained and
//! redirected handoffs, and crashes.

use std::sync::Arc;

use stateright::{Model, Property};
use weir_rules::{KeyHash, UnixMillis, Window};

use super::super::Membership;
use super::{HashedCow, assert_holds, assert_violates};
use crate::bounded::handoff::{HandoffRecord, HandoffState};
use crate::bounded::safety_rules::SafetyRules;
use crate::replica::{Generation, ReplicaId};

const SAFETY_PROPERTY: &str = "never more than the limit is admitted";
const CONSERVATION_PROPERTY: &str = "who left in order left an heir that owns its rights";

const WINDOW: Window = Window {
    start: UnixMillis(1000),
    end: UnixMillis(2000),
};
const KEY: KeyHash = KeyHash(5);

#[derive(Clone, Debug)]
struct HandoffModel {
    replicas: usize,
    limit: u64,
    departures_max: usize,
    crashes_max: usize,
    redirects_max: usize,
    rules: SafetyRules,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    replicas: Vec<HashedCow<Replica>>,
    departures: usize,
    crashes: usize,
    redirects: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Replica {
    handoff: HandoffState,
    phase: Phase,
    /// The admitted hits. With only one row, this is also the version of the replica's log.
    consumed: u64,
    /// The received log version of each replica.
    log_versions: Vec<u64>,
    /// Every record it published.
    published_records: Vec<HandoffRecord>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Phase {
    Running,
    Exited,
    Crashed,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Action {
    Admit(usize),
    /// Delivers the rows of a log up to a version, from any replica that has them.
    Replicate {
        to: usize,
        log: usize,
        version: u64,
    },
    Leave {
        leaver: usize,
        successor: usize,
    },
    Accept {
        successor: usize,
        leaver: usize,
        record: usize,
    },
    Redirect {
        leaver: usize,
        record: usize,
        successor: usize,
    },
    Exit {
        leaver: usize,
        record: usize,
    },
    Crash(usize),
}

fn id(replica: usize) -> ReplicaId {
    let node = format!("n{replica}").parse().expect("a valid node id");
    ReplicaId {
        node,
        generation: Generation(1),
    }
}

impl Replica {
    fn has_handoff(&self) -> bool {
        self.handoff.record().will.is_some()
    }

    fn publish(&mut self) {
        if self.published_records.last() != Some(self.handoff.record()) {
            self.published_records.push(self.handoff.record().clone());
        }
    }
}

impl HandoffModel {
    fn membership(&self, holder: usize) -> Arc<Membership> {
        let members = (0..self.replicas).map(id);
        Membership::try_new(WINDOW.start, &id(holder), members)
            .map(Arc::new)
            .expect("a member")
    }

    fn remaining(&self, state: &State, at: usize) -> u64 {
        let replica = &state.replicas[at];
        let consumed = |other: &ReplicaId| {
            let index = (0..self.replicas).find(|index| id(*index) == *other);
            index.map_or(0, |index| replica.log_versions[index])
        };
        let row = (self.limit, KEY, WINDOW);
        let allowance = replica
            .handoff
            .allowance(row, Some(&self.membership(at)), |_| 0, consumed);
        allowance.saturating_sub(replica.consumed)
    }

    fn add_actions(&self, state: &State, at: usize, actions: &mut Vec<Action>) {
        let replica = &state.replicas[at];
        let others = || (0..self.replicas).filter(move |other| *other != at);
        if !replica.has_handoff() && self.remaining(state, at) > 0 {
            actions.push(Action::Admit(at));
        }
        if !replica.has_handoff() && state.departures < self.departures_max {
            actions.extend(others().map(|successor| Action::Leave {
                leaver: at,
                successor,
            }));
        }
        if state.crashes < self.crashes_max {
            actions.push(Action::Crash(at));
        }
        for other in others() {
            let relayed = others().filter(|third| state.replicas[*third].phase == Phase::Running);
            let newest = relayed
                .map(|third| state.replicas[third].log_versions[other])
                .max()
                .unwrap_or(0);
            let versions = replica.log_versions[other] + 1..=newest;
            actions.extend(versions.map(|version| Action::Replicate {
                to: at,
                log: other,
                version,
            }));
            for (record, published) in state.replicas[other].published_records.iter().enumerate() {
                if published.will.is_some() {
                    actions.push(Action::Accept {
                        successor: at,
                        leaver: other,
                        record,
                    });
                }
                if replica.has_handoff()
                    && replica
                        .handoff
                        .record()
                        .will
                        .as_ref()
                        .is_some_and(|w| w.heir == id(other))
                {
                    actions.push(Action::Exit { leaver: at, record });
                    if state.redirects < self.redirects_max {
                        let heirs = others().filter(|successor| *successor != other);
                        actions.extend(heirs.map(|successor| Action::Redirect {
                            leaver: at,
                            record,
                            successor,
                        }));
                    }
                }
            }
        }
    }
}

impl Model for HandoffModel {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let replica = |at: usize| {
            let handoff = HandoffState::new(id(at)).with_rules(self.rules);
            let published = vec![handoff.record().clone()];
            let log_versions = vec![0; self.replicas];
            HashedCow::new(Replica {
                handoff,
                phase: Phase::Running,
                consumed: 0,
                log_versions,
                published_records: published,
            })
        };
        let replicas = (0..self.replicas).map(replica).collect();
        vec![State {
            replicas,
            departures: 0,
            crashes: 0,
            redirects: 0,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for at in (0..self.replicas).filter(|at| state.replicas[*at].phase == Phase::Running) {
            self.add_actions(state, at, actions);
        }
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        match action {
            Action::Admit(at) => state.replicas[at].change(|replica| {
                replica.consumed += 1;
                replica.log_versions[at] += 1;
            }),
            Action::Replicate { to, log, version } => {
                state.replicas[to].change(|replica| replica.log_versions[log] = version);
            }
            Action::Leave { leaver, successor } => {
                state.departures += 1;
                let taken = self.membership(leaver);
                state.replicas[leaver].change(|replica| {
                    let end = replica.consumed;
                    replica
                        .handoff
                        .bequeath(&id(successor), end, [&taken], |_| true, |_| true)
                        .ok()?;
                    replica.publish();
                    Some(())
                })?;
            }
            Action::Accept {
                successor,
                leaver,
                record,
            } => {
                let record = last.replicas[leaver].published_records[record].clone();
                state.replicas[successor].change(|replica| {
                    let log_versions = |other: &ReplicaId| {
                        let index = (0..self.replicas).find(|index| id(*index) == *other);
                        index.map_or(0, |index| replica.log_versions[index])
                    };
                    replica.handoff.execute(&id(leaver), &record, log_versions).ok()?;
                    replica.publish();
                    Some(())
                })?;
            }
            Action::Redirect {
                leaver,
                record,
                successor,
            } => {
                state.redirects += 1;
                let first = &last.replicas[leaver].handoff.record().will.as_ref()?.heir;
                let first = (0..self.replicas).find(|index| id(*index) == *first)?;
                let record = &last.replicas[first].published_records[record];
                state.replicas[leaver].change(|replica| {
                    replica.handoff.revise(record, &id(successor)).ok()?;
                    replica.publish();
                    Some(())
                })?;
            }
            Action::Exit { leaver, record } => {
                let successor = &last.replicas[leaver].handoff.record().will.as_ref()?.heir;
                let successor = (0..self.replicas).find(|index| id(*index) == *successor)?;
                if !last.replicas[leaver]
                    .handoff
                    .is_executed(&last.replicas[successor].published_records[record])
                {
                    return None;
                }
                state.replicas[leaver].change(|replica| replica.phase = Phase::Exited);
            }
            Action::Crash(at) => {
                state.crashes += 1;
                state.replicas[at].change(|replica| replica.phase = Phase::Crashed);
            }
        }
        (state != *last).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(SAFETY_PROPERTY, |model: &Self, state: &State| {
                total(state) <= model.limit
            }),
            Property::always(CONSERVATION_PROPERTY, |_, state: &State| {
                let owned = |leaver: usize| {
                    let executed = |successor: &HashedCow<Replica>| {
                        successor.handoff.record().executed.contains(&id(leaver))
                    };
                    state.replicas.iter().any(executed)
                };
                let exited = |at: &usize| state.replicas[*at].phase == Phase::Exited;
                (0..state.replicas.len()).filter(exited).all(owned)
            }),
            Property::sometimes(
                "with somebody gone the whole limit is admitted",
                |model: &Self, state: &State| {
                    let leavers = state
                        .replicas
                        .iter()
                        .filter(|replica| replica.phase == Phase::Exited);
                    leavers.count() > 0 && total(state) == model.limit
                },
            ),
        ]
    }
}

fn total(state: &State) -> u64 {
    state.replicas.iter().map(|replica| replica.consumed).sum()
}

fn model(replicas: usize, leaves: usize) -> HandoffModel {
    HandoffModel {
        replicas,
        limit: 3,
        departures_max: leaves,
        crashes_max: 0,
        redirects_max: 0,
        rules: SafetyRules::ALL,
    }
}

#[test]
fn graceful_handoffs_never_duplicate_or_lose_tokens() {
    assert_holds("one leaves", &model(3, 1));
    assert_holds("two leave, chained", &model(3, 2));
    assert_holds(
        "two leave, one revises, one crashes",
        &HandoffModel {
            redirects_max: 1,
            crashes_max: 1,
            ..model(3, 2)
        },
    );
    assert_holds(
        "four replicas",
        &HandoffModel {
            limit: 4,
            ..model(4, 2)
        },
    );
}

#[test]
fn without_the_rows_an_heir_spends_what_the_leaver_spent() {
    let rules = SafetyRules {
        wait_for_log: false,
        ..SafetyRules::ALL
    };
    assert_violates(
        "no completeness",
        SAFETY_PROPERTY,
        HandoffModel { rules, ..model(2, 1) },
    );
}

#[test]
fn without_the_acknowledgement_a_leaver_exits_with_rights_that_nobody_owns() {
    let rules = SafetyRules {
        wait_for_ack: false,
        ..SafetyRules::ALL
    };
    assert_violates(
        "no acknowledgement",
        CONSERVATION_PROPERTY,
        HandoffModel { rules, ..model(2, 1) },
    );
}

#[test]
fn without_the_guard_a_revised_will_has_two_heirs() {
    let rules = SafetyRules {
        safe_handoff_redirect: false,
        ..SafetyRules::ALL
    };
    assert_violates(
        "no guard on revision",
        SAFETY_PROPERTY,
        HandoffModel {
            redirects_max: 1,
            rules,
            ..model(3, 1)
        },
    );
}
