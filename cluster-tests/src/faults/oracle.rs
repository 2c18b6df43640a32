//! Checks the admitted requests against the guarantee of each sync mode under each fault. Pure.

use std::collections::BTreeSet;

use super::history::{Admission, Place};
use super::plan::Kind;
use super::rules::Subject;
use super::run::NODES;

/// How long news may take between nodes that nothing keeps from hearing each other, in milliseconds: generous, since a busy
/// machine must not fail a run. On an idle one they take less than one.
pub const REACH: u64 = 250;
/// The same where datagrams are lost: what was lost is found missing by a tick, or a few.
const REPAIR: u64 = 1_500;

/// A fault that was, with its time in Unix milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Spell {
    /// What it was.
    pub kind: Kind,
    /// The node that had it; see [`Fault`](super::plan::Fault).
    pub node: usize,
    /// How much of it.
    pub amount: i64,
    /// When it began.
    pub from: u64,
    /// When the cluster had recovered from it.
    pub until: u64,
}

/// A moment in which this machine let nobody work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stall {
    /// When it was over, in Unix milliseconds.
    pub until: u64,
    /// How long it lasted, in milliseconds.
    pub lasted: u64,
}

/// What became of a window.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// Hits that reached the upstream.
    pub admitted: u64,
    /// As many as the mode promises to admit at most.
    pub promised: u64,
    /// What was wrong meanwhile.
    pub kinds: BTreeSet<Kind>,
}

impl Verdict {
    /// Whether the promise was kept.
    #[must_use]
    pub fn is_kept(&self) -> bool {
        self.admitted <= self.promised
    }
}

/// What a mode promises of windows that a fault touches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Promise {
    /// Every life of every node has the limit for itself.
    EachNode,
    /// The limit, and what arrives while a count is on its way. A node that dies or stands still takes the counts with it
    /// that have not left it.
    Once,
    /// Each side of the cut has the limit for itself.
    EachSide,
    /// The limit, whatever happens.
    Never,
    /// One more limit at most.
    OneMore,
}

/// What is promised to the clients of `subject` while there is a fault of `kind`, or none.
#[must_use]
pub fn promise(subject: Subject, kind: Option<Kind>) -> Promise {
    match (subject, kind) {
        (Subject::Local, _) => Promise::EachNode,
        (Subject::Gossip | Subject::Quota, Some(Kind::Cut)) => Promise::EachSide,
        // Set back, a clock brings windows again that were over, and whose counts nobody has any more.
        (Subject::Gossip, Some(Kind::Step)) => Promise::OneMore,
        (Subject::Gossip | Subject::Quota, _) => Promise::Once,
        // A clock that differs by more than `bounded.skew` is what the mode assumes not to be.
        (Subject::Bounded, Some(Kind::Step)) => Promise::OneMore,
        (Subject::Bounded, _) => Promise::Never,
    }
}

/// Holds what was admitted in a window, in order, against the limit and what was wrong meanwhile.
#[must_use]
pub fn judge(place: &Place, admissions: &[Admission], spells: &[Spell], stalls: &[Stall]) -> Verdict {
    let used = admissions.first().zip(admissions.last());
    let used = used.map_or(0..=0, |(first, last)| first.sent..=last.arrived);
    let touches = |spell: &&Spell| spell.from <= *used.end() && *used.start() <= spell.until;
    let spells: Vec<Spell> = spells.iter().filter(touches).copied().collect();
    let window = Window {
        limit: place.subject.limit(),
        admissions,
        spells: &spells,
        stalls,
    };
    let promises = spells
        .iter()
        .map(|spell| promise(place.subject, Some(spell.kind)));
    let promised = promises
        .chain([promise(place.subject, None)])
        .map(|promise| window.most(promise));
    Verdict {
        admitted: count(admissions.iter()),
        promised: promised.max().unwrap_or_default(),
        kinds: spells.iter().map(|spell| spell.kind).collect(),
    }
}

struct Window<'a> {
    limit: u64,
    admissions: &'a [Admission],
    spells: &'a [Spell],
    stalls: &'a [Stall],
}

impl Window<'_> {
    /// The most that may have been admitted.
    fn most(&self, promise: Promise) -> u64 {
        match promise {
            Promise::Never => self.limit,
            Promise::OneMore => 2 * self.limit,
            Promise::Once => self.limit + self.on_their_way() + self.taken_along() + self.divided_anew(),
            Promise::EachSide => 2 * self.limit + self.on_their_way() + self.lives(|_| true) * self.limit,
            Promise::EachNode => self.by_node(),
        }
    }

    /// What the nodes admitted, but of none more than the limit in each of its lives.
    fn by_node(&self) -> u64 {
        let nodes: BTreeSet<usize> = self.admissions.iter().map(|one| one.node).collect();
        let kept = nodes.into_iter().map(|node| {
            let admitted = count(self.admissions.iter().filter(|one| one.node == node));
            admitted.min((1 + self.lives(|other| other == node)) * self.limit)
        });
        kept.sum()
    }

    /// How long a count may be on its way that a node begins to tell at `instant`.
    fn reach(&self, instant: u64) -> u64 {
        let slowest = self.spells.iter().map(|spell| match spell.kind {
            Kind::Lose => REPAIR,
            Kind::Delay => 2 * spell.amount.unsigned_abs(),
            _ => 0,
        });
        let reach = REACH + slowest.max().unwrap_or_default();
        let meanwhile = |stall: &&Stall| {
            let began = stall.until.saturating_sub(stall.lasted);
            began <= instant + reach && instant <= stall.until
        };
        let stalled = self.stalls.iter().filter(meanwhile).map(|stall| stall.lasted);
        reach + stalled.sum::<u64>()
    }

    /// What arrived so soon after the last hit of the limit that not all nodes could know of that one.
    fn on_their_way(&self) -> u64 {
        let limit = usize::try_from(self.limit).expect("a small limit");
        let Some(last) = self.admissions.get(limit.saturating_sub(1)) else {
            return 0;
        };
        let beyond = self.admissions[limit..].iter();
        count(beyond.take_while(|one| one.arrived <= last.arrived + self.reach(last.arrived)))
    }

    /// What a node admitted so shortly before it died or stood still that the others may not know of it.
    fn taken_along(&self) -> u64 {
        let ends = self.spells.iter();
        let ends = ends.filter(|spell| matches!(spell.kind, Kind::Kill | Kind::Pause));
        let last_moments = |spell: &Spell| {
            let (from, node) = (spell.from, spell.node);
            let moments = from.saturating_sub(self.reach(from))..=from;
            let last = self.admissions.iter();
            count(last.filter(|one| one.node == node && moments.contains(&one.sent)))
        };
        ends.map(last_moments).sum()
    }

    /// While a node comes or goes, the others hear of that one after the other, and divide what remains by different numbers:
    /// a hit each may be one too many.
    fn divided_anew(&self) -> u64 {
        let others = u64::try_from(NODES - 1).expect("few nodes");
        self.lives(|_| true) * others
    }

    /// How often one of these nodes began a new life.
    fn lives(&self, is_meant: impl Fn(usize) -> bool) -> u64 {
        let is_birth = |spell: &Spell| matches!(spell.kind, Kind::Kill | Kind::Restart);
        let born = |spell: &&Spell| is_birth(spell) && is_meant(spell.node);
        u64::try_from(self.spells.iter().filter(born).count()).expect("few spells")
    }
}

fn count<'a>(admissions: impl Iterator<Item = &'a Admission>) -> u64 {
    u64::try_from(admissions.count()).expect("few requests")
}
