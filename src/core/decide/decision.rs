//! The input and the result of a decision.

use smallvec::SmallVec;
use weir_rules::{Hits, KeyHash, Period, UnixMillis, Window};

use crate::table::RowRef;
use crate::table::tokens::Shortfall;

/// One rule to charge for a request, and whom.
#[derive(Clone, Copy, Debug)]
pub struct Charge {
    /// Place of the rule in [`super::Limiter::rules`].
    pub rule: usize,
    /// Who is charged.
    pub key: KeyHash,
    /// How much.
    pub hits: Hits,
}

/// Whether a request may pass.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Outcome {
    /// Counted in every window of every charge.
    #[default]
    Admitted,
    /// Counted nowhere. `encode` is the index in [`Decision::windows`] of the one that stopped it (of
    /// several, the one that resets last).
    Denied {
        /// See the variant.
        window: usize,
    },
}

/// Why a request was denied: by a window, or whatever is left of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DenialReason {
    /// Its limit is reached, as far as is known.
    #[default]
    Limit,
    /// This node has no rights left, in bounded mode; peers may have some.
    NoRights,
    /// This node has no share of the window, in bounded mode.
    NoShare,
    /// There is no room to count in.
    Overflow,
    /// Requests that are not answered yet hold what is left: they may turn out to count.
    InFlight,
    /// A list refuses whoever it is from.
    DenyList,
    /// It lacks what it would be counted by.
    Unidentified,
}

impl DenialReason {
    /// Every reason, in the order of their numbers.
    pub const ALL: [Self; 7] = [
        Self::Limit,
        Self::NoRights,
        Self::NoShare,
        Self::Overflow,
        Self::InFlight,
        Self::DenyList,
        Self::Unidentified,
    ];

    /// The name in headers, logs and metrics.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Limit => "limit",
            Self::NoRights => "no-rights",
            Self::NoShare => "no-share",
            Self::Overflow => "overflow",
            Self::InFlight => "in-flight",
            Self::DenyList => "deny-list",
            Self::Unidentified => "unidentified",
        }
    }
}

/// The state of one window right after a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WindowState {
    /// Place of the rule.
    pub rule: usize,
    /// The period. For a bucket, the time in which it fills.
    pub period: Period,
    /// The window. Unless [`WindowState::is_window`], only its end has a meaning: the time of the reset.
    pub window: Window,
    /// The limit.
    pub limit: u64,
    /// What is left after this decision, by Kong's arithmetic.
    pub remaining: u64,
    /// Whole seconds until the window ends, at least 1.
    pub reset_seconds: u64,
}

/// The limits other than windows that a [`WindowState`] can describe. Its fields are released, so the start of its
/// window holds the kind. Only the two functions of this type know that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u64)]
pub(crate) enum StateKind {
    Bucket = u64::MAX - 2,
    Concurrency,
    Ban,
}

impl StateKind {
    /// Decodes the result of [`StateKind::encode`]; `None` for a real window.
    #[inline]
    fn decode(window: Window) -> Option<Self> {
        let mut kinds = [Self::Bucket, Self::Concurrency, Self::Ban].into_iter();
        kinds.find(|kind| window.start.0 == *kind as u64)
    }

    /// Encodes this kind and the time of the `reset` for [`WindowState::window`].
    pub(crate) fn encode(self, reset: UnixMillis) -> Window {
        Window {
            start: UnixMillis(self as u64),
            end: reset,
        }
    }
}

impl WindowState {
    /// Returns whether it describes a fixed or sliding window.
    #[inline]
    #[must_use]
    pub fn is_window(&self) -> bool {
        StateKind::decode(self.window).is_none()
    }

    /// Returns whether it describes a token bucket: `limit` is the burst, and `remaining` the tokens.
    #[must_use]
    pub fn is_bucket(&self) -> bool {
        StateKind::decode(self.window) == Some(StateKind::Bucket)
    }

    /// Returns whether it describes a concurrency limit.
    #[must_use]
    pub fn is_concurrency(&self) -> bool {
        StateKind::decode(self.window) == Some(StateKind::Concurrency)
    }

    /// Returns whether the admitted `charge` has found this bucket full, or these slots free. Such a request names its key for operators.
    pub(crate) fn is_first_use(&self, charge: &Charge) -> bool {
        let cost = if self.is_bucket() {
            charge.hits.get().into()
        } else {
            1
        };
        self.rule == charge.rule && !self.is_window() && self.remaining + cost >= self.limit
    }

    /// Returns whether it describes an active ban.
    #[must_use]
    pub fn is_ban(&self) -> bool {
        StateKind::decode(self.window) == Some(StateKind::Ban)
    }

    /// Returns its name in headers and logs: the period of a window, `rate`, `concurrent` or `ban`.
    #[must_use]
    pub fn label(&self) -> String {
        match StateKind::decode(self.window) {
            Some(StateKind::Bucket) => "rate".to_owned(),
            Some(StateKind::Concurrency) => "concurrent".to_owned(),
            Some(StateKind::Ban) => "ban".to_owned(),
            None => self.period.to_string(),
        }
    }
}

/// What replication has to do with what was counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum SyncAction {
    /// Nothing now: it takes the rows when it comes to it.
    #[default]
    No,
    /// Wake it: rights are to be asked for before there are none. No peer counts on these hits.
    Wake,
    /// Wake it, and let the response wait until the counts have left: a client that then asks another node comes
    /// after its own hits.
    Await,
}

impl SyncAction {
    /// Whether replication is to be woken.
    #[must_use]
    pub fn is_due(self) -> bool {
        self != Self::No
    }
}

/// What [`super::Limiter::check`] decided.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decision {
    /// May it pass?
    pub outcome: Outcome,
    /// Every window that was looked at, in the order of the charges.
    pub windows: SmallVec<[WindowState; 4]>,
    /// Whether some counted row is due (see [`weir_rules::SendThresholds::is_due`]).
    pub due: SyncAction,
    /// A row was made for it, or counted its first hit of this node: the moment to tell
    /// [`super::Limiter::names`] who its key is.
    pub created: bool,
    /// Rows that lack rights, where that alone stopped the request: the limits are not known to be reached, so
    /// peers may have rights to give. Empty when it was admitted, and when no rights would help it. See
    /// [`super::Limiter::want`].
    pub short: SmallVec<[Shortfall; 1]>,
    /// Why the window that denied it did so, if it was denied.
    pub reason: DenialReason,
}

/// Listed by a decision that has not begun, because a rule has more than windows.
const UNDECIDED: Shortfall = Shortfall {
    row: RowRef {
        slot: u32::MAX,
        epoch: 0,
    },
    hits: 0,
};

impl Decision {
    /// Returns the state of the limit that denied the request.
    #[must_use]
    pub fn denier(&self) -> Option<&WindowState> {
        match self.outcome {
            Outcome::Admitted => None,
            Outcome::Denied { window } => self.windows.get(window),
        }
    }

    pub(crate) fn undecided() -> Self {
        Self {
            outcome: Outcome::Denied { window: 0 },
            short: [UNDECIDED].into(),
            ..Self::default()
        }
    }

    pub(crate) fn is_undecided(&self) -> bool {
        self.short.first() == Some(&UNDECIDED)
    }

    pub(crate) fn denied_by(state: WindowState, reason: DenialReason) -> Self {
        Self {
            outcome: Outcome::Denied { window: 0 },
            windows: std::iter::once(state).collect(),
            reason,
            ..Self::default()
        }
    }

    /// Puts the states into the order of `charges`.
    pub(crate) fn order_by(&mut self, charges: &[Charge]) {
        let position = |state: &WindowState| charges.iter().position(|charge| charge.rule == state.rule);
        let denier = self.denier().copied();
        self.windows.sort_by_key(position);
        if let Some(window) = self.windows.iter().position(|state| Some(*state) == denier) {
            self.outcome = Outcome::Denied { window };
        }
    }

    /// This admission, followed by what was decided of further charges.
    #[must_use]
    pub fn and(mut self, mut next: Self) -> Self {
        if let Outcome::Denied { window } = &mut next.outcome {
            *window += self.windows.len();
        }
        self.windows.append(&mut next.windows);
        Self {
            windows: self.windows,
            created: self.created || next.created,
            due: self.due.max(next.due),
            ..next
        }
    }
}
