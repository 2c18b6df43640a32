//! Model checks the real [`Roster`] and [`Membership`](super::super::Membership) under clock skew, with joins, departures,
//! crashes, restarts and removals by operators.

mod heal;
mod state;
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use stateright::{Model, Property};
use weir_rules::UnixMillis;

use super::super::roster::{Roster, RosterConfig};
use super::HashedCow;
use crate::bounded::safety_rules::SafetyRules;
use crate::replica::{Generation, ReplicaId};
use state::{Replica, State};

/// The length of a model tick in milliseconds. It exceeds the retention of departed members, so that the roster forgets them.
const TICK_MILLIS: u64 = 60 * 60 * 1000;

/// The (limit, key) pairs whose shares are summed: a limit with a remainder under two keys, and one without.
const LIMIT_KEY_PAIRS: [(u64, u128); 3] = [(7, 1), (7, 2), (60, 3)];

const SAFETY_PROPERTY: &str = "shares never exceed the limit";

#[derive(Clone, Debug)]
struct Scenario {
    /// The node of each replica. A repeated node is a restart of its earlier replica.
    nodes: Vec<char>,
    /// The number of replicas that start as active members.
    initial_members: usize,
    clock_skew: u64,
    window: u64,
    ticks_max: u64,
    min_roster: usize,
    departures_max: usize,
    crashes_max: usize,
    removals_max: usize,
    /// Shares may be taken at any time within a window, not only at its start.
    allows_late_shares: bool,
    /// A node may restart while its previous process still runs, and the restart does not retire that process.
    has_zombies: bool,
    /// New replicas may start without knowing any peer.
    boots_isolated: bool,
    /// Only the newest record of each replica may still arrive.
    delivers_newest_only: bool,
    /// The number of replicas that must share one window in at least one reachable state.
    share_holders_min: usize,
    rules: SafetyRules,
}

impl Default for Scenario {
    fn default() -> Self {
        Self {
            nodes: vec!['a', 'b'],
            initial_members: 2,
            clock_skew: 1,
            window: 2,
            ticks_max: 4,
            min_roster: 1,
            departures_max: 0,
            crashes_max: 0,
            removals_max: 0,
            allows_late_shares: false,
            has_zombies: false,
            boots_isolated: false,
            delivers_newest_only: false,
            share_holders_min: 2,
            rules: SafetyRules::ALL,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Action {
    Tick,
    /// Starts a replica with its clock `ahead` by that many ticks.
    Boot {
        replica: usize,
        ahead: u64,
        contact: Option<usize>,
    },
    Receive {
        replica: usize,
        owner: usize,
        version: u64,
    },
    TakeShare {
        replica: usize,
    },
    Leave {
        replica: usize,
    },
    Crash {
        replica: usize,
    },
    Forget {
        replica: usize,
        gone: usize,
    },
}

impl Scenario {
    fn roster(&self, id: &ReplicaId) -> Roster {
        let config = RosterConfig {
            skew: Duration::from_millis(self.clock_skew * TICK_MILLIS),
            min_roster: self.min_roster,
            listen: Duration::ZERO,
            strict_start: true,
            retire_on_restart: !self.has_zombies,
            forget_after: None,
        };
        Roster::new(id.clone(), config).with_rules(self.rules)
    }

    fn id(&self, replica: usize, boot: u64) -> ReplicaId {
        let node = self.nodes[replica]
            .to_string()
            .parse()
            .expect("a letter is a node id");
        ReplicaId {
            node,
            generation: Generation(boot * TICK_MILLIS * 1000 + replica as u64),
        }
    }

    fn predecessors(&self, replica: usize) -> impl Iterator<Item = usize> {
        (0..replica).filter(move |former| self.nodes[*former] == self.nodes[replica])
    }

    fn may_boot(&self, state: &State, replica: usize, ahead: u64) -> bool {
        let id = self.id(replica, state.now + ahead);
        // A machine's clock does not go back across a restart, so generations increase.
        let done = |former: usize| {
            let former = &state.replicas[former];
            former.has_booted
                && (self.has_zombies || former.roster.is_none())
                && former.id.as_ref() < Some(&id)
        };
        !state.replicas[replica].has_booted && self.predecessors(replica).all(done)
    }

    fn add_boot_actions(&self, state: &State, replica: usize, actions: &mut Vec<Action>) {
        for ahead in (0..=self.clock_skew).filter(|ahead| self.may_boot(state, replica, *ahead)) {
            if self.boots_isolated {
                actions.push(Action::Boot {
                    replica,
                    ahead,
                    contact: None,
                });
            } else {
                let contacts = (0..self.nodes.len()).filter(|contact| state.is_running(*contact));
                actions.extend(contacts.map(|contact| Action::Boot {
                    replica,
                    ahead,
                    contact: Some(contact),
                }));
            }
        }
    }

    fn add_actions(&self, state: &State, replica: usize, actions: &mut Vec<Action>) {
        for owner in (0..self.nodes.len()).filter(|owner| *owner != replica) {
            let held = state.received_version(replica, owner);
            let newer = state.replicas[owner]
                .published_records
                .iter()
                .map(|r| r.version)
                .filter(|v| *v > held);
            let hear = |version| Action::Receive {
                replica,
                owner,
                version,
            };
            if self.delivers_newest_only {
                actions.extend(newer.max().map(hear));
            } else {
                actions.extend(newer.map(hear));
            }
            if state.removals < self.removals_max
                && state.replicas[owner].has_booted
                && !state.is_running(owner)
            {
                actions.push(Action::Forget { replica, gone: owner });
            }
        }
        let leaving = state.replicas[replica]
            .published_records
            .last()
            .is_some_and(|r| r.leaving_at.is_some());
        if state.departures < self.departures_max && !leaving {
            actions.push(Action::Leave { replica });
        }
        if state.crashes < self.crashes_max {
            actions.push(Action::Crash { replica });
        }
        if self.allows_late_shares && state.clock(replica).0 >= self.window * TICK_MILLIS {
            actions.push(Action::TakeShare { replica });
        }
    }

    fn tick(&self, state: &mut State) {
        state.now += 1;
        let add_actions: Vec<_> = (0..self.nodes.len())
            .filter(|replica| state.is_running(*replica))
            .collect();
        for replica in add_actions {
            let clock = state.clock(replica).0 / TICK_MILLIS;
            let start = clock - clock % self.window;
            if start == clock {
                // Only the window that begins is open: the former's decisions and departed are let go.
                state.update(replica, |roster, now| {
                    roster.retain(&[UnixMillis(start * TICK_MILLIS)], now);
                });
                if !self.allows_late_shares && start > 0 {
                    state.take_share(replica, start);
                }
            } else {
                state.update(replica, |roster, now| roster.handle_tick(now));
            }
        }
    }
}

impl Model for Scenario {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let ids: Vec<_> = (0..self.initial_members)
            .map(|replica| self.id(replica, 0))
            .collect();
        let mut starts = vec![Vec::new()];
        for _ in 0..self.initial_members {
            let longer = |ahead: &Vec<u64>| {
                (0..=self.clock_skew)
                    .map(|a| [&ahead[..], &[a]].concat())
                    .collect::<Vec<_>>()
            };
            starts = starts.iter().flat_map(longer).collect();
        }
        let records: Vec<_> = ids
            .iter()
            .map(|id| self.roster(id).with_members(&ids).record().clone())
            .collect();
        let build = |ahead: Vec<u64>| {
            let member = |replica: usize| {
                let mut roster = self.roster(&ids[replica]).with_members(&ids);
                for (id, record) in ids.iter().zip(&records) {
                    roster.handle_record(id, record, UnixMillis(ahead[replica] * TICK_MILLIS));
                }
                let published = vec![roster.record().clone()];
                let (roster, id) = (Some(roster), Some(ids[replica].clone()));
                HashedCow::new(Replica {
                    has_booted: true,
                    clock_offset: ahead[replica],
                    roster,
                    id,
                    published_records: published,
                })
            };
            let absent = Replica {
                has_booted: false,
                clock_offset: 0,
                roster: None,
                id: None,
                published_records: Vec::new(),
            };
            let absent = vec![HashedCow::new(absent); self.nodes.len() - self.initial_members];
            let replicas = (0..self.initial_members).map(member).chain(absent).collect();
            State {
                now: 0,
                replicas,
                shares_by_window: BTreeMap::new(),
                departures: 0,
                crashes: 0,
                removals: 0,
            }
        };
        starts.into_iter().map(build).collect()
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for replica in 0..self.nodes.len() {
            if state.is_running(replica) {
                self.add_actions(state, replica, actions);
            } else {
                self.add_boot_actions(state, replica, actions);
            }
        }
        if state.now < self.ticks_max {
            actions.push(Action::Tick);
        }
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        match action {
            Action::Tick => self.tick(&mut state),
            Action::Boot {
                replica,
                ahead,
                contact,
            } => {
                let id = self.id(replica, state.now + ahead);
                let roster = self.roster(&id);
                let published = vec![roster.record().clone()];
                let (roster, id) = (Some(roster), Some(id));
                state.replicas[replica] = HashedCow::new(Replica {
                    has_booted: true,
                    clock_offset: ahead,
                    roster,
                    id,
                    published_records: published,
                });
                if let Some(contact) = contact {
                    let version = state.replicas[contact].published_records.last()?.version;
                    state.receive(replica, contact, version);
                }
            }
            Action::Receive {
                replica,
                owner,
                version,
            } => state.receive(replica, owner, version),
            Action::TakeShare { replica } => {
                let clock = state.clock(replica).0 / TICK_MILLIS;
                state.take_share(replica, clock - clock % self.window);
            }
            Action::Leave { replica } => {
                state.departures += 1;
                state.update(replica, Roster::leave);
            }
            Action::Crash { replica } => {
                state.crashes += 1;
                state.replicas[replica].change(|state| state.roster = None);
            }
            Action::Forget { replica, gone } => {
                state.removals += 1;
                let node = state.replicas[gone].id.clone()?.node;
                state.update(replica, |roster, clock| roster.forget(&node, clock));
            }
        }
        state.canonicalize(self);
        (state != *last).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(SAFETY_PROPERTY, |_, state: &State| {
                let within = |(_, sums): &(usize, [u64; 3])| {
                    sums.iter().zip(LIMIT_KEY_PAIRS).all(|(s, (l, _))| *s <= l)
                };
                state.shares_by_window.values().all(within)
            }),
            Property::sometimes(
                "all who can share a whole limit",
                |model: &Self, state: &State| {
                    let whole = LIMIT_KEY_PAIRS.map(|(limit, _)| limit);
                    state
                        .shares_by_window
                        .values()
                        .any(|(takers, sums)| *takers >= model.share_holders_min && *sums == whole)
                },
            ),
        ]
    }
}
