//! Model checks handoffs: the real [`HandoffState`] of three or four replicas that share one row, with departures, chained and
//! redirected handoffs, and crashes.

use std::sync::Arc;

use stateright::{Model, Property};
use weir_rules::{KeyHash, UnixMillis, Window};

use super::super::Membership;
use super::{HashedCow, assert_properties_hold, assert_violates};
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
    replica_count: usize,
    limit: u64,
    departures_max: usize,
    crashes_max: usize,
    successor_changes_max: usize,
    rules: SafetyRules,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    replicas: Vec<HashedCow<Replica>>,
    departure_count: usize,
    crash_count: usize,
    successor_change_count: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Replica {
    handoff: HandoffState,
    phase: Phase,
    /// The admitted hits. With only one row, this is also the version of the replica's log.
    consumed_tokens: u64,
    /// The received log version of each replica.
    received_log_versions: Vec<u64>,
    /// All handoff records that the replica has published.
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
    ReplicateLog {
        to: usize,
        log_owner: usize,
        version: u64,
    },
    Leave {
        leaver: usize,
        successor: usize,
    },
    AcceptHandoff {
        successor: usize,
        leaver: usize,
        record_index: usize,
    },
    ChangeSuccessor {
        leaver: usize,
        record_index: usize,
        successor: usize,
    },
    Exit {
        leaver: usize,
        record_index: usize,
    },
    Crash(usize),
}

fn replica_id(replica: usize) -> ReplicaId {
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

    fn publish_handoff_record(&mut self) {
        if self.published_records.last() != Some(self.handoff.record()) {
            self.published_records.push(self.handoff.record().clone());
        }
    }
}

impl HandoffModel {
    fn membership(&self, holder: usize) -> Arc<Membership> {
        let members = (0..self.replica_count).map(replica_id);
        Membership::try_new(WINDOW.start, &replica_id(holder), members)
            .map(Arc::new)
            .expect("a member")
    }

    fn remaining_tokens(&self, state: &State, at: usize) -> u64 {
        let replica = &state.replicas[at];
        let consumed = |other: &ReplicaId| {
            let index = (0..self.replica_count).find(|index| replica_id(*index) == *other);
            index.map_or(0, |index| replica.received_log_versions[index])
        };
        let row = (self.limit, KEY, WINDOW);
        let allowance = replica
            .handoff
            .allowance(row, Some(&self.membership(at)), |_| 0, consumed);
        allowance.saturating_sub(replica.consumed_tokens)
    }

    fn add_enabled_actions(&self, state: &State, at: usize, actions: &mut Vec<Action>) {
        let replica = &state.replicas[at];
        let others = || (0..self.replica_count).filter(move |other| *other != at);
        if !replica.has_handoff() && self.remaining_tokens(state, at) > 0 {
            actions.push(Action::Admit(at));
        }
        if !replica.has_handoff() && state.departure_count < self.departures_max {
            actions.extend(others().map(|successor| Action::Leave {
                leaver: at,
                successor,
            }));
        }
        if state.crash_count < self.crashes_max {
            actions.push(Action::Crash(at));
        }
        for other in others() {
            let relayed = others().filter(|third| state.replicas[*third].phase == Phase::Running);
            let newest = relayed
                .map(|third| state.replicas[third].received_log_versions[other])
                .max()
                .unwrap_or(0);
            let versions = replica.received_log_versions[other] + 1..=newest;
            actions.extend(versions.map(|version| Action::ReplicateLog {
                to: at,
                log_owner: other,
                version,
            }));
            for (record, published) in state.replicas[other].published_records.iter().enumerate() {
                if published.will.is_some() {
                    actions.push(Action::AcceptHandoff {
                        successor: at,
                        leaver: other,
                        record_index: record,
                    });
                }
                if replica.has_handoff()
                    && replica
                        .handoff
                        .record()
                        .will
                        .as_ref()
                        .is_some_and(|w| w.heir == replica_id(other))
                {
                    actions.push(Action::Exit {
                        leaver: at,
                        record_index: record,
                    });
                    if state.successor_change_count < self.successor_changes_max {
                        let heirs = others().filter(|successor| *successor != other);
                        actions.extend(heirs.map(|successor| Action::ChangeSuccessor {
                            leaver: at,
                            record_index: record,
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
            let handoff = HandoffState::new(replica_id(at)).with_safety_rules(self.rules);
            let published = vec![handoff.record().clone()];
            let log_versions = vec![0; self.replica_count];
            HashedCow::new(Replica {
                handoff,
                phase: Phase::Running,
                consumed_tokens: 0,
                received_log_versions: log_versions,
                published_records: published,
            })
        };
        let replicas = (0..self.replica_count).map(replica).collect();
        vec![State {
            replicas,
            departure_count: 0,
            crash_count: 0,
            successor_change_count: 0,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for at in (0..self.replica_count).filter(|at| state.replicas[*at].phase == Phase::Running) {
            self.add_enabled_actions(state, at, actions);
        }
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        match action {
            Action::Admit(at) => state.replicas[at].modify(|replica| {
                replica.consumed_tokens += 1;
                replica.received_log_versions[at] += 1;
            }),
            Action::ReplicateLog {
                to,
                log_owner: log,
                version,
            } => {
                state.replicas[to].modify(|replica| replica.received_log_versions[log] = version);
            }
            Action::Leave { leaver, successor } => {
                state.departure_count += 1;
                let taken = self.membership(leaver);
                state.replicas[leaver].modify(|replica| {
                    let end = replica.consumed_tokens;
                    replica
                        .handoff
                        .bequeath(&replica_id(successor), end, [&taken], |_| true, |_| true)
                        .ok()?;
                    replica.publish_handoff_record();
                    Some(())
                })?;
            }
            Action::AcceptHandoff {
                successor,
                leaver,
                record_index: record,
            } => {
                let record = last.replicas[leaver].published_records[record].clone();
                state.replicas[successor].modify(|replica| {
                    let log_versions = |other: &ReplicaId| {
                        let index = (0..self.replica_count).find(|index| replica_id(*index) == *other);
                        index.map_or(0, |index| replica.received_log_versions[index])
                    };
                    replica
                        .handoff
                        .execute(&replica_id(leaver), &record, log_versions)
                        .ok()?;
                    replica.publish_handoff_record();
                    Some(())
                })?;
            }
            Action::ChangeSuccessor {
                leaver,
                record_index: record,
                successor,
            } => {
                state.successor_change_count += 1;
                let first = &last.replicas[leaver].handoff.record().will.as_ref()?.heir;
                let first = (0..self.replica_count).find(|index| replica_id(*index) == *first)?;
                let record = &last.replicas[first].published_records[record];
                state.replicas[leaver].modify(|replica| {
                    replica.handoff.revise(record, &replica_id(successor)).ok()?;
                    replica.publish_handoff_record();
                    Some(())
                })?;
            }
            Action::Exit {
                leaver,
                record_index: record,
            } => {
                let successor = &last.replicas[leaver].handoff.record().will.as_ref()?.heir;
                let successor = (0..self.replica_count).find(|index| replica_id(*index) == *successor)?;
                if !last.replicas[leaver]
                    .handoff
                    .is_executed(&last.replicas[successor].published_records[record])
                {
                    return None;
                }
                state.replicas[leaver].modify(|replica| replica.phase = Phase::Exited);
            }
            Action::Crash(at) => {
                state.crash_count += 1;
                state.replicas[at].modify(|replica| replica.phase = Phase::Crashed);
            }
        }
        (state != *last).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(SAFETY_PROPERTY, |model: &Self, state: &State| {
                total_admitted(state) <= model.limit
            }),
            Property::always(CONSERVATION_PROPERTY, |_, state: &State| {
                let owned = |leaver: usize| {
                    let executed = |successor: &HashedCow<Replica>| {
                        successor.handoff.record().executed.contains(&replica_id(leaver))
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
                    leavers.count() > 0 && total_admitted(state) == model.limit
                },
            ),
        ]
    }
}

fn total_admitted(state: &State) -> u64 {
    state.replicas.iter().map(|replica| replica.consumed_tokens).sum()
}

fn handoff_model(replicas: usize, leaves: usize) -> HandoffModel {
    HandoffModel {
        replica_count: replicas,
        limit: 3,
        departures_max: leaves,
        crashes_max: 0,
        successor_changes_max: 0,
        rules: SafetyRules::ALL,
    }
}

#[test]
fn graceful_handoffs_never_duplicate_or_lose_tokens() {
    assert_properties_hold("one leaves", &handoff_model(3, 1));
    assert_properties_hold("two leave, chained", &handoff_model(3, 2));
    assert_properties_hold(
        "two leave, one revises, one crashes",
        &HandoffModel {
            successor_changes_max: 1,
            crashes_max: 1,
            ..handoff_model(3, 2)
        },
    );
    assert_properties_hold(
        "four replicas",
        &HandoffModel {
            limit: 4,
            ..handoff_model(4, 2)
        },
    );
}

#[test]
fn without_the_rows_an_heir_spends_what_the_leaver_spent() {
    let rules = SafetyRules {
        wait_for_leaver_log: false,
        ..SafetyRules::ALL
    };
    assert_violates(
        "no completeness",
        SAFETY_PROPERTY,
        HandoffModel {
            rules,
            ..handoff_model(2, 1)
        },
    );
}

#[test]
fn without_the_acknowledgement_a_leaver_exits_with_rights_that_nobody_owns() {
    let rules = SafetyRules {
        wait_for_handoff_ack: false,
        ..SafetyRules::ALL
    };
    assert_violates(
        "no acknowledgement",
        CONSERVATION_PROPERTY,
        HandoffModel {
            rules,
            ..handoff_model(2, 1)
        },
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
            successor_changes_max: 1,
            rules,
            ..handoff_model(3, 1)
        },
    );
}
