//! The cluster-wide sync mode as a last-writer-wins register.
//!
//! Pure. Every node publishes the newest mode it knows, so the mode outlives the node that set it; and for which
//! windows it can vouch that it decides by it, which is its own affair.

use std::cmp::Reverse;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use weir_rules::{SyncMode, UnixMillis};

use crate::bounded::AnnouncedMode;
use crate::decide::Limiter;

/// How long before a switch that involves bounded mode every node has to have heard of it, or windows that
/// start soon after have no shares: fifty rounds of membership at its default pace.
pub(super) const SWITCH_DELAY: Duration = Duration::from_secs(5);

/// A sync mode and the Lamport version at which it was set; version 0 is the node's own configuration,
/// which no other node adopts. The same on every node, whenever it heard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ModeVersion {
    /// How often the mode was set in the cluster's life.
    pub version: u64,
    /// The mode.
    pub mode: SyncMode,
    /// Where bounded mode is or was involved, the mode holds for windows that start after this instant; else it
    /// holds at once, and this is 0.
    pub from: UnixMillis,
    /// Windows that are in bounded mode because of modes before this one.
    pub bounded: Option<WindowRange>,
}

/// Windows that start after `from` and not after `until`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WindowRange {
    /// They start later.
    pub from: UnixMillis,
    /// They start no later.
    pub until: UnixMillis,
}

impl WindowRange {
    fn new(from: UnixMillis, until: UnixMillis) -> Option<Self> {
        (from < until).then_some(Self { from, until })
    }

    fn covers(self, other: Self) -> bool {
        self.from <= other.from && other.until <= self.until
    }

    /// Both, and what lies between them.
    fn hull(self, other: Self) -> Self {
        Self {
            from: self.from.min(other.from),
            until: self.until.max(other.until),
        }
    }
}

impl ModeVersion {
    /// Highest version that is believed: exact in JSON, and out of reach unless somebody forges it.
    pub const VERSION_MAX: u64 = 1 << 53;

    /// A mode from the configuration.
    #[must_use]
    pub fn configured(mode: SyncMode) -> Self {
        Self {
            version: 0,
            mode,
            from: UnixMillis(0),
            bounded: None,
        }
    }

    /// The successor that sets `mode` at `now`. To set again what was set changes nothing: the instant from which
    /// it holds stays what was announced.
    #[must_use]
    pub fn next(self, mode: SyncMode, now: UnixMillis) -> Self {
        if mode == self.mode && self.version > 0 {
            return self;
        }
        let is_switch = mode != self.mode && (self.is_bounded() || mode == SyncMode::Bounded);
        let from = if is_switch { now.plus(SWITCH_DELAY) } else { self.from };
        let bounded = if mode == SyncMode::Bounded {
            self.bounded
        } else {
            self.bounded_until(from)
        };
        Self {
            version: (self.version + 1).min(Self::VERSION_MAX),
            mode,
            from,
            bounded,
        }
    }

    /// Whether this one, heard of from anybody, takes the place of `other`. Of two modes that were set at once
    /// under the same version the stricter one wins, or the one that was announced for earlier, so that every
    /// node picks the same whatever it hears first.
    #[must_use]
    pub fn supersedes(self, other: Self) -> bool {
        self.precedence() > other.precedence()
    }

    /// What is to be set, one after the other, where a node that said `former` goes over to this mode at `now`.
    ///
    /// Who hears late of a switch to bounded mode decides windows that have begun since as bounded: others may
    /// hold shares of them. Who hears late of the way back keeps bounded mode in what has begun. And who knows
    /// nothing of bounded windows before this mode, since it started later, learns of them.
    fn transitions(self, previous: ModeAnnouncement, now: UnixMillis) -> Vec<(SyncMode, UnixMillis)> {
        let ModeAnnouncement { set: previous, vouched } = previous;
        let mut steps = Vec::new();
        if let Some(missed) = self.bounded_unknown_to(previous) {
            steps.push((SyncMode::Bounded, missed.from));
            if !previous.is_bounded() {
                let after = if self.is_bounded() { previous.mode } else { self.mode };
                // What began before it vouched for the other mode may be bounded here, and stays so.
                steps.push((after, missed.until.max(vouched)));
            }
        }
        let leaves_bounded = previous.is_bounded() && !self.is_bounded();
        let from = if leaves_bounded {
            self.from.max(now)
        } else {
            self.from
        };
        steps.push((self.mode, from));
        steps
    }

    fn is_bounded(self) -> bool {
        self.mode == SyncMode::Bounded
    }

    /// Windows in bounded mode where this mode holds until `until`.
    fn bounded_until(self, until: UnixMillis) -> Option<WindowRange> {
        let current = WindowRange::new(self.from, until).filter(|_| self.is_bounded());
        match (self.bounded, current) {
            (Some(earlier), Some(current)) => Some(earlier.hull(current)),
            (earlier, current) => earlier.or(current),
        }
    }

    /// Bounded windows before this mode that a node with `former` in force takes for others.
    fn bounded_unknown_to(self, previous: Self) -> Option<WindowRange> {
        let announced = self.bounded?;
        match previous.bounded_until(announced.until) {
            Some(known) if known.covers(announced) => None,
            Some(known) => Some(known.hull(announced)),
            None => Some(announced),
        }
    }

    fn precedence(self) -> (u64, u8, Reverse<UnixMillis>) {
        let strictness = match self.mode {
            SyncMode::Local => 0,
            SyncMode::Gossip => 1,
            SyncMode::Bounded => 2,
        };
        (self.version, strictness, Reverse(self.from))
    }
}

impl From<ModeVersion> for AnnouncedMode {
    fn from(mode: ModeVersion) -> Self {
        Self {
            version: mode.version,
            mode: mode.mode,
            from: mode.from,
        }
    }
}

/// What a node says of the newest mode it knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ModeAnnouncement {
    /// The mode, as it was set.
    pub set: ModeVersion,
    /// This node decides windows that start after this instant by it; earlier ones it may have decided otherwise.
    pub vouched: UnixMillis,
}

impl ModeAnnouncement {
    /// What a node says that starts with `mode`.
    pub fn of(mode: ModeVersion) -> Self {
        Self {
            set: mode,
            vouched: mode.from,
        }
    }

    /// Puts `mode` in force at a node that said this before, and gives what it says from now on.
    pub fn adopt(self, mode: ModeVersion, limiter: &Limiter, clock: impl Fn() -> UnixMillis) -> Self {
        for (mode, from) in mode.transitions(self, clock()) {
            limiter.set_mode(mode, from);
        }
        // The clock is read only now: a window that started before may have been decided by the former mode.
        self.after_switch(mode, clock())
    }

    /// What a node says that said this before, and has put `mode` in force no later than at `now`.
    fn after_switch(self, mode: ModeVersion, now: UnixMillis) -> Self {
        let from_now = mode.from.max(now);
        let vouched = match (self.set.is_bounded(), mode.is_bounded()) {
            (true, true) => self.vouched.min(from_now),
            (false, false) if mode.bounded_unknown_to(self.set).is_none() => self.vouched,
            _ => from_now,
        };
        Self { set: mode, vouched }
    }
}

impl From<ModeAnnouncement> for AnnouncedMode {
    fn from(announcement: ModeAnnouncement) -> Self {
        Self {
            from: announcement.vouched,
            ..announcement.set.into()
        }
    }
}

impl fmt::Display for ModeAnnouncement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { set, vouched } = self;
        write!(f, "{}:{}", set.version, set.mode)?;
        // The first releases read nothing more, and have to follow a switch between the other two modes.
        if set.from.0 > 0 || vouched.0 > 0 || set.bounded.is_some() {
            write!(f, ":{}:{}", set.from.0, vouched.0)?;
        }
        set.bounded
            .map_or(Ok(()), |span| write!(f, ":{}:{}", span.from.0, span.until.0))
    }
}

/// Not a published mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid sync mode record: expected `VERSION:MODE[:FROM:VOUCHED[:BOUNDED_FROM:BOUNDED_UNTIL]]`")]
pub struct ParseModeError;

impl FromStr for ModeAnnouncement {
    type Err = ParseModeError;
    fn from_str(text: &str) -> Result<Self, ParseModeError> {
        let mut fields = text.split(':');
        let version = fields
            .next()
            .and_then(|text| text.parse().ok())
            .ok_or(ParseModeError)?;
        let mode = fields
            .next()
            .and_then(|text| text.parse().ok())
            .ok_or(ParseModeError)?;
        let instants: Result<Vec<_>, _> = fields.take(5).map(str::parse).collect();
        let instants = instants.map_err(|_| ParseModeError)?;
        let (from, vouched, bounded) = match *instants.as_slice() {
            // The first releases knew no bounded mode, and gave no instant.
            [] => (0, 0, None),
            [from, vouched] => (from, vouched, None),
            [from, vouched, after, until] => {
                let span = WindowRange::new(UnixMillis(after), UnixMillis(until));
                (from, vouched, Some(span.ok_or(ParseModeError)?))
            }
            _ => return Err(ParseModeError),
        };
        let set = ModeVersion {
            version,
            mode,
            from: UnixMillis(from),
            bounded,
        };
        let vouched = UnixMillis(vouched);
        let is_valid = version <= ModeVersion::VERSION_MAX;
        is_valid.then_some(Self { set, vouched }).ok_or(ParseModeError)
    }
}

#[cfg(test)]
mod tests;
