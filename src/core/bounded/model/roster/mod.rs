//! Model checks the real [`Roster`] and [`Membership`](super::super::Membership) under clock skew, with joins, departures,
//! crashes, restarts and removals by operators.

mod heal;
mod state;
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use stateright::{Model, Property};
use weir_rules::UnixMillis;

use super::super::roster::{ListedAnswer, Roster, RosterConfig};
use super::HashedCow;
use crate::bounded::safety_rules::SafetyRules;
use crate::replica::{Generation, NodeId, ReplicaId};
use state::{Replica, State};

/// The length of a model tick in milliseconds. It exceeds the retention of departed members, so that the roster forgets them.
const TICK_MILLIS: u64 = 60 * 60 * 1000;

/// The (limit, key) pairs for which the model sums the shares. The limit 7 leaves a remainder when divided among the replicas,
/// and is tested with two keys. The limit 60 divides evenly.
const LIMIT_KEY_PAIRS: [(u64, u128); 3] = [(7, 1), (7, 2), (60, 3)];

const SAFETY_PROPERTY: &str = "shares never exceed the limit";

#[derive(Clone, Debug)]
struct Scenario {
    /// The node name of each replica. A repeated name means that the node has restarted.
    replica_node_names: Vec<char>,
    /// The number of replicas that start as active members.
    initial_member_count: usize,
    clock_skew_ticks: u64,
    window_ticks: u64,
    ticks_max: u64,
    min_roster: usize,
    departures_max: usize,
    crashes_max: usize,
    forced_removals_max: usize,
    /// Shares may be taken at any time within a window, not only at its start.
    allows_mid_window_shares: bool,
    /// Whether a node may restart while its previous process still runs. If so, the restart does not remove the previous
    /// process from the roster.
    allows_overlapping_incarnations: bool,
    /// New replicas may start without knowing any peer. If not, they start with the record of one. That bounds the size, and
    /// is the only safe way to join unless `min_roster` is `all`.
    allows_boot_without_peers: bool,
    /// Only the newest record of each replica may still arrive. That bounds the size; the simulator reorders records.
    delivers_newest_only: bool,
    /// The number of replicas that must share one window in at least one reachable state.
    share_holders_min: usize,
    rules: SafetyRules,
}

impl Default for Scenario {
    fn default() -> Self {
        Self {
            replica_node_names: vec!['a', 'b'],
            initial_member_count: 2,
            clock_skew_ticks: 1,
            window_ticks: 2,
            ticks_max: 4,
            min_roster: 1,
            departures_max: 0,
            crashes_max: 0,
            forced_removals_max: 0,
            allows_mid_window_shares: false,
            allows_overlapping_incarnations: false,
            allows_boot_without_peers: false,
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
        clock_ahead_ticks: u64,
        seed_peer: Option<usize>,
    },
    ReceiveRecord {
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
    ForgetMember {
        replica: usize,
        forgotten_replica: usize,
    },
}

impl Scenario {
    fn new_roster(&self, id: &ReplicaId) -> Roster {
        let config = RosterConfig {
            skew: Duration::from_millis(self.clock_skew_ticks * TICK_MILLIS),
            min_roster: self.min_roster,
            listen: Duration::ZERO,
            // The manual states that a node that starts alone can otherwise spend a window again.
            strict_start: true,
            // Assumption: with this setting, no two running processes share a node ID.
            retire_on_restart: !self.allows_overlapping_incarnations,
            // `ForgetMember` has the same effect at any time.
            forget_after: None,
        };
        Roster::new(id.clone(), config).with_safety_rules(self.rules)
    }

    fn replica_id(&self, replica: usize, boot: u64) -> ReplicaId {
        let node = self.replica_node_names[replica]
            .to_string()
            .parse()
            .expect("a letter is a node id");
        ReplicaId {
            node,
            generation: Generation(boot * TICK_MILLIS * 1000 + replica as u64),
        }
    }

    fn earlier_incarnations(&self, replica: usize) -> impl Iterator<Item = usize> {
        (0..replica)
            .filter(move |former| self.replica_node_names[*former] == self.replica_node_names[replica])
    }

    fn may_boot(&self, state: &State, replica: usize) -> bool {
        let done = |former: usize| {
            state.replicas[former].has_booted
                && (self.allows_overlapping_incarnations || !state.is_running(former))
        };
        !state.replicas[replica].has_booted && self.earlier_incarnations(replica).all(done)
    }

    /// Lists all other nodes for `replica`, each with its newest known member, and lets it join.
    fn update_listing(&self, state: &mut State, replica: usize) {
        if self.min_roster != RosterConfig::ALL_NODES {
            return;
        }
        let others = self
            .replica_node_names
            .iter()
            .filter(|name| **name != self.replica_node_names[replica]);
        state.update_roster(replica, |roster, now| {
            let listed = others.map(|name| {
                let mut members = roster.record().members.keys();
                let member = members.rfind(|member| member.node.as_str() == name.to_string());
                (
                    listed_address(*name),
                    member.cloned().map_or(ListedAnswer::Silent, ListedAnswer::From),
                )
            });
            roster.handle_listed_nodes(listed.collect());
            roster.handle_tick(now);
        });
    }

    fn add_boot_actions(&self, state: &State, replica: usize, actions: &mut Vec<Action>) {
        for ahead in (0..=self.clock_skew_ticks).filter(|_| self.may_boot(state, replica)) {
            if self.allows_boot_without_peers {
                actions.push(Action::Boot {
                    replica,
                    clock_ahead_ticks: ahead,
                    seed_peer: None,
                });
            } else {
                let contacts =
                    (0..self.replica_node_names.len()).filter(|contact| state.is_running(*contact));
                actions.extend(contacts.map(|contact| Action::Boot {
                    replica,
                    clock_ahead_ticks: ahead,
                    seed_peer: Some(contact),
                }));
            }
        }
    }

    fn add_enabled_actions(&self, state: &State, replica: usize, actions: &mut Vec<Action>) {
        for owner in (0..self.replica_node_names.len()).filter(|owner| *owner != replica) {
            let held = state.received_version(replica, owner);
            let newer = state.replicas[owner]
                .published_records
                .iter()
                .map(|r| r.version)
                .filter(|v| *v > held);
            let hear = |version| Action::ReceiveRecord {
                replica,
                owner,
                version,
            };
            if self.delivers_newest_only {
                actions.extend(newer.max().map(hear));
            } else {
                actions.extend(newer.map(hear));
            }
            // Assumption: no running node is forgotten.
            let names = &self.replica_node_names;
            let is_running =
                (0..names.len()).any(|other| names[other] == names[owner] && state.is_running(other));
            if state.forced_removal_count < self.forced_removals_max
                && state.replicas[owner].has_booted
                && !is_running
            {
                actions.push(Action::ForgetMember {
                    replica,
                    forgotten_replica: owner,
                });
            }
        }
        let leaving = state.replicas[replica]
            .published_records
            .last()
            .is_some_and(|r| r.leaving_at.is_some());
        if state.departure_count < self.departures_max && !leaving {
            actions.push(Action::Leave { replica });
        }
        if state.crash_count < self.crashes_max {
            actions.push(Action::Crash { replica });
        }
        if self.allows_mid_window_shares && state.replica_time(replica).0 >= self.window_ticks * TICK_MILLIS {
            actions.push(Action::TakeShare { replica });
        }
    }

    fn tick(&self, state: &mut State) {
        state.now_ticks += 1;
        let add_actions: Vec<_> = (0..self.replica_node_names.len())
            .filter(|replica| state.is_running(*replica))
            .collect();
        for replica in add_actions {
            let clock = state.replica_time(replica).0 / TICK_MILLIS;
            let start = clock - clock % self.window_ticks;
            if start == clock {
                // Only the new window stays open, so the roster drops the previous window's membership and departed replicas.
                state.update_roster(replica, |roster, now| {
                    roster.retain(&[UnixMillis(start * TICK_MILLIS)], now);
                });
                if !self.allows_mid_window_shares && start > 0 {
                    state.take_share(replica, start);
                }
            } else {
                state.update_roster(replica, |roster, now| roster.handle_tick(now));
            }
        }
    }
}

fn listed_address(node_name: char) -> NodeId {
    NodeId::of_address(&format!("{node_name}:7946"))
}

impl Model for Scenario {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let ids: Vec<_> = (0..self.initial_member_count)
            .map(|replica| self.replica_id(replica, 0))
            .collect();
        let mut starts = vec![Vec::new()];
        for _ in 0..self.initial_member_count {
            let longer = |ahead: &Vec<u64>| {
                (0..=self.clock_skew_ticks)
                    .map(|a| [&ahead[..], &[a]].concat())
                    .collect::<Vec<_>>()
            };
            starts = starts.iter().flat_map(longer).collect();
        }
        let records: Vec<_> = ids
            .iter()
            .map(|id| self.new_roster(id).with_members(&ids).record().clone())
            .collect();
        let build = |ahead: Vec<u64>| {
            let member = |replica: usize| {
                let mut roster = self.new_roster(&ids[replica]).with_members(&ids);
                for (id, record) in ids.iter().zip(&records) {
                    roster.handle_record(id, record, UnixMillis(ahead[replica] * TICK_MILLIS));
                }
                let published = vec![roster.record().clone()];
                let (roster, id) = (Some(roster), Some(ids[replica].clone()));
                HashedCow::new(Replica {
                    has_booted: true,
                    clock_offset_ticks: ahead[replica],
                    roster,
                    id,
                    published_records: published,
                })
            };
            let absent = Replica {
                has_booted: false,
                clock_offset_ticks: 0,
                roster: None,
                id: None,
                published_records: Vec::new(),
            };
            let absent =
                vec![HashedCow::new(absent); self.replica_node_names.len() - self.initial_member_count];
            let replicas = (0..self.initial_member_count).map(member).chain(absent).collect();
            State {
                now_ticks: 0,
                replicas,
                share_totals_by_window: BTreeMap::new(),
                departure_count: 0,
                crash_count: 0,
                forced_removal_count: 0,
            }
        };
        starts.into_iter().map(build).collect()
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for replica in 0..self.replica_node_names.len() {
            if state.is_running(replica) {
                self.add_enabled_actions(state, replica, actions);
            } else {
                self.add_boot_actions(state, replica, actions);
            }
        }
        if state.now_ticks < self.ticks_max {
            actions.push(Action::Tick);
        }
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        match action {
            Action::Tick => self.tick(&mut state),
            Action::Boot {
                replica,
                clock_ahead_ticks: ahead,
                seed_peer: contact,
            } => {
                let id = self.replica_id(replica, state.now_ticks + ahead);
                let roster = self.new_roster(&id);
                let published = vec![roster.record().clone()];
                let (roster, id) = (Some(roster), Some(id));
                state.replicas[replica] = HashedCow::new(Replica {
                    has_booted: true,
                    clock_offset_ticks: ahead,
                    roster,
                    id,
                    published_records: published,
                });
                if let Some(contact) = contact {
                    let version = state.replicas[contact].published_records.last()?.version;
                    state.receive_record(replica, contact, version);
                }
                self.update_listing(&mut state, replica);
            }
            Action::ReceiveRecord {
                replica,
                owner,
                version,
            } => {
                state.receive_record(replica, owner, version);
                self.update_listing(&mut state, replica);
            }
            Action::TakeShare { replica } => {
                let clock = state.replica_time(replica).0 / TICK_MILLIS;
                state.take_share(replica, clock - clock % self.window_ticks);
            }
            Action::Leave { replica } => {
                state.departure_count += 1;
                state.update_roster(replica, Roster::leave);
            }
            Action::Crash { replica } => {
                state.crash_count += 1;
                state.replicas[replica].modify(|state| state.roster = None);
            }
            Action::ForgetMember {
                replica,
                forgotten_replica: gone,
            } => {
                state.forced_removal_count += 1;
                let node = state.replicas[gone].id.clone()?.node;
                state.update_roster(replica, |roster, clock| roster.forget(&node, clock));
                let address = listed_address(self.replica_node_names[gone]);
                state.update_roster(replica, |roster, _| roster.forget_listed_node(&address));
                self.update_listing(&mut state, replica);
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
                state.share_totals_by_window.values().all(within)
            }),
            Property::sometimes(
                "all who can share a whole limit",
                |model: &Self, state: &State| {
                    let whole = LIMIT_KEY_PAIRS.map(|(limit, _)| limit);
                    state
                        .share_totals_by_window
                        .values()
                        .any(|(takers, sums)| *takers >= model.share_holders_min && *sums == whole)
                },
            ),
        ]
    }
}
