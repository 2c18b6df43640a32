//! Compares the addresses that seeds and DNS names list with those that answer. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use weir_core::bounded::ListedAnswer;
use weir_core::membership::{Member, Presence};
use weir_core::replica::ReplicaId;

use super::status::{FormerMember, SilentAddress, SourceKind};

/// The number of contacts without an answer from which an address is silent. The last one may still be on its way.
const SILENT_CONTACTS_MIN: u32 = 2;
/// The silence after which an address is reported. A restart takes less.
const OVERDUE_AFTER: Duration = Duration::from_secs(10);

/// The addresses that one seed or DNS name lists.
pub(super) struct Listing<'a> {
    pub(super) kind: SourceKind,
    /// `HOST:PORT` of a seed that is a name.
    pub(super) seed_name: Option<&'a str>,
    pub(super) addresses: &'a [SocketAddr],
}

/// Tracks which listed addresses answer, and what became of their members.
#[derive(Debug, Default)]
pub(super) struct ContactLog {
    unanswered: BTreeMap<SocketAddr, Unanswered>,
    /// The last member at each address. It is kept while the address is listed, even after membership has forgotten it.
    owners: BTreeMap<SocketAddr, Owner>,
}

#[derive(Debug)]
struct Unanswered {
    count: u32,
    first_at: Duration,
    last_at: Duration,
}

#[derive(Debug)]
struct Owner {
    replica: ReplicaId,
    /// `None` while the member is live.
    state: Option<FormerMember>,
}

impl ContactLog {
    /// Records that a handshake was sent to `address`.
    pub(super) fn record_contact(&mut self, address: SocketAddr, now: Duration) {
        let unanswered = self.unanswered.entry(address).or_insert(Unanswered {
            count: 0,
            first_at: now,
            last_at: now,
        });
        unanswered.count = unanswered.count.saturating_add(1);
        unanswered.last_at = now;
    }

    /// Updates the member at each address. `aliases` has the addresses that live members publish.
    pub(super) fn handle_members(
        &mut self,
        members: &[Member],
        aliases: &BTreeMap<ReplicaId, Vec<SocketAddr>>,
    ) {
        // Members are sorted by generation, so the newest one of each node remains.
        let newest: BTreeMap<_, _> = members.iter().map(|it| (&it.replica.node, it)).collect();
        // An address belongs to a live member, or else to the one that started last.
        let mut current = Vec::from_iter(newest.values());
        current.sort_by_key(|member| (member.live, member.replica.generation));
        for member in current {
            let aliases = aliases.get(&member.replica).into_iter().flatten();
            for address in aliases.chain([&member.address]) {
                let replica = member.replica.clone();
                self.owners.insert(*address, Owner { replica, state: None });
            }
        }
        let has_address = |member: &Member, address| {
            member.address == address
                || aliases
                    .get(&member.replica)
                    .is_some_and(|it| it.contains(&address))
        };
        self.owners.retain(|address, owner| {
            owner.state = match newest.get(&owner.replica.node) {
                Some(member) if member.replica != owner.replica => return false,
                // A member that has moved does not answer for the next node at its former address.
                Some(member) if member.live && !has_address(member, *address) => return false,
                Some(member) if member.live => None,
                Some(member) if member.attributes.presence == Presence::Left => Some(FormerMember::Left),
                None if owner.state == Some(FormerMember::Left) => return false,
                _ => Some(FormerMember::Lost(owner.replica.clone())),
            };
            true
        });
    }

    /// Records the answers of `senders` and of live members, and forgets the addresses that are no longer `listed`.
    pub(super) fn handle_answers(&mut self, senders: &BTreeSet<SocketAddr>, listed: &BTreeSet<SocketAddr>) {
        self.owners.retain(|address, _| listed.contains(address));
        self.unanswered.retain(|address, _| {
            let is_live = self
                .owners
                .get(address)
                .is_some_and(|owner| owner.state.is_none());
            listed.contains(address) && !senders.contains(address) && !is_live
        });
    }

    /// Returns whether `address` has failed to answer.
    fn is_silent(&self, address: &SocketAddr) -> bool {
        self.unanswered
            .get(address)
            .is_some_and(|it| it.count >= SILENT_CONTACTS_MIN)
    }

    /// Returns the silent addresses of `listings`, in order and each once.
    pub(super) fn silent<'a>(&self, listings: impl Iterator<Item = Listing<'a>>) -> Vec<SilentAddress> {
        let mut silent = Vec::new();
        for listing in listings {
            let addresses = self
                .family_in_use(listing.addresses)
                .filter(|it| self.is_silent(it));
            silent.extend(addresses.map(|address| SilentAddress {
                address: *address,
                source: listing.kind,
                seed_name: listing.seed_name.map(str::to_owned),
                is_overdue: self.unanswered.get(address).is_some_and(Unanswered::is_overdue),
                former_member: self.owners.get(address).and_then(|owner| owner.state.clone()),
            }));
        }
        silent.sort_by_key(|it| it.address);
        silent.dedup_by_key(|it| it.address);
        silent
    }

    /// Returns each address of `listings` with its answer. `senders` have sent a message since they were last contacted.
    pub(super) fn answers<'a>(
        &'a self,
        listings: impl Iterator<Item = Listing<'a>>,
        senders: &'a BTreeSet<SocketAddr>,
    ) -> impl Iterator<Item = (SocketAddr, ListedAnswer)> {
        let addresses = listings.flat_map(|listing| self.family_in_use(listing.addresses));
        addresses.map(|address| match self.owners.get(address) {
            Some(owner) => (*address, ListedAnswer::From(owner.replica.clone())),
            None if senders.contains(address) => (*address, ListedAnswer::Unidentified),
            None => (*address, ListedAnswer::Silent),
        })
    }

    /// Returns the `addresses` of the IP version with more answers. A name can list each node with both, and one is enough.
    fn family_in_use<'a>(&self, addresses: &'a [SocketAddr]) -> impl Iterator<Item = &'a SocketAddr> {
        let family = move |is_ipv4: bool| addresses.iter().filter(move |it| it.is_ipv4() == is_ipv4);
        let rank = |is_ipv4| {
            (
                family(is_ipv4).filter(|it| !self.is_silent(it)).count(),
                family(is_ipv4).count(),
            )
        };
        family(rank(true) >= rank(false))
    }
}

impl Unanswered {
    /// Returns whether the silence is longer than a restart, and one lost datagram cannot explain it.
    fn is_overdue(&self) -> bool {
        self.count > SILENT_CONTACTS_MIN && self.last_at.saturating_sub(self.first_at) >= OVERDUE_AFTER
    }
}

#[cfg(test)]
mod tests {
    use weir_core::membership::{Attributes, MemberReport, MemberTable};
    use weir_core::replica::Generation;

    use super::*;

    const PEER: &str = "10.0.0.2:7946";

    /// A node that contacts the addresses of one name every five seconds.
    struct Observer {
        log: ContactLog,
        table: MemberTable,
        now: Duration,
        listed: Vec<SocketAddr>,
        senders: BTreeSet<SocketAddr>,
        aliases: BTreeMap<ReplicaId, Vec<SocketAddr>>,
    }

    impl Observer {
        fn new(listed: &[&str]) -> Self {
            Self {
                log: ContactLog::default(),
                table: MemberTable::new(replica("a", 1), 1),
                now: Duration::ZERO,
                listed: listed.iter().map(|it| it.parse().unwrap()).collect(),
                senders: BTreeSet::new(),
                aliases: BTreeMap::new(),
            }
        }

        /// Runs for `seconds` with these `reports` of membership, and returns the former member of each overdue address.
        fn run(&mut self, seconds: u64, reports: &[MemberReport]) -> Vec<Option<FormerMember>> {
            for _ in 0..seconds / 5 {
                self.now += Duration::from_secs(5);
                let view = self.table.build_cluster_view(reports.to_vec(), self.now);
                self.log.handle_members(&view.members, &self.aliases);
                self.log
                    .handle_answers(&self.senders, &self.listed.iter().copied().collect());
                self.listed
                    .iter()
                    .for_each(|it| self.log.record_contact(*it, self.now));
            }
            let listing = Listing {
                kind: SourceKind::Seed,
                seed_name: None,
                addresses: &self.listed,
            };
            let silent = self.log.silent([listing].into_iter()).into_iter();
            silent
                .filter(|it| it.is_overdue)
                .map(|it| it.former_member)
                .collect()
        }
    }

    fn replica(node: &str, generation: u64) -> ReplicaId {
        ReplicaId {
            node: node.parse().unwrap(),
            generation: Generation(generation),
        }
    }

    fn live(node: &str, generation: u64, address: &str) -> MemberReport {
        MemberReport {
            replica: replica(node, generation),
            address: address.parse().unwrap(),
            is_live: true,
            lacks_sequence_numbers: false,
            attributes: Attributes::default(),
        }
    }

    fn dead(presence: Presence) -> MemberReport {
        let mut report = live("b", 1, PEER);
        (report.is_live, report.attributes.presence) = (false, presence);
        report
    }

    #[test]
    fn an_address_is_overdue_after_ten_seconds_until_it_answers() {
        let mut node = Observer::new(&[PEER]);
        assert_eq!(node.run(10, &[]), []);
        assert_eq!(node.run(5, &[]), [None]);
        // Like a NAT or Service address, which no member advertises.
        node.senders.extend(&node.listed);
        assert_eq!(node.run(5, &[]), []);
    }

    #[test]
    fn a_lost_member_is_remembered_until_it_is_replaced_or_has_moved() {
        for (successor, expected) in [
            (live("c", 2, PEER), vec![]),
            (live("b", 2, "10.0.0.9:7946"), vec![None]),
        ] {
            let mut node = Observer::new(&[PEER]);
            assert_eq!(node.run(60, &[live("b", 1, PEER)]), []);
            assert_eq!(
                node.run(30, &[dead(Presence::Staying)]),
                [Some(FormerMember::Lost(replica("b", 1)))]
            );
            assert_eq!(node.run(86_400, &[]), [Some(FormerMember::Lost(replica("b", 1)))]);
            assert_eq!(node.run(5, &[successor]), expected);
        }
    }

    #[test]
    fn a_lost_member_is_forgotten_once_its_address_is_not_listed() {
        let mut node = Observer::new(&[PEER]);
        node.run(30, &[dead(Presence::Staying)]);
        let listed = std::mem::take(&mut node.listed);
        assert_eq!(node.run(3_600, &[]), []);
        node.listed = listed;
        assert_eq!(node.run(30, &[]), [None]);
    }

    #[test]
    fn a_member_that_has_left_is_never_lost() {
        let mut node = Observer::new(&[PEER]);
        node.run(60, &[live("b", 1, PEER)]);
        assert_eq!(node.run(30, &[dead(Presence::Left)]), [Some(FormerMember::Left)]);
        assert_eq!(node.run(3_600, &[]), [None]);
    }

    #[test]
    fn a_second_address_shares_the_state_of_its_member() {
        let mut node = Observer::new(&["10.0.1.2:7946"]);
        node.aliases.insert(replica("b", 1), node.listed.clone());
        assert_eq!(node.run(60, &[live("b", 1, PEER)]), []);
        node.aliases.clear();
        node.run(30, &[dead(Presence::Staying)]);
        assert_eq!(node.run(3_600, &[]), [Some(FormerMember::Lost(replica("b", 1)))]);
    }

    #[test]
    fn a_node_that_is_listed_with_both_ip_versions_counts_once() {
        for address in [PEER, "[fd00::2]:7946"] {
            let mut node = Observer::new(&[PEER, "[fd00::2]:7946"]);
            assert_eq!(node.run(60, &[]), [None]);
            assert_eq!(node.run(60, &[live("b", 1, address)]), []);
        }
    }
}
