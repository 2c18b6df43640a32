//! The threshold at which a changed count is sent at once instead of being batched.
//!
//! This is the threshold scheme of distributed functional monitoring (Cormode, Muthukrishnan, Yi 2008). With `remaining` hits
//! known to be left and `replicas` nodes counting, a node announces its unsent hits when they reach `max(1, α·remaining /
//! replicas)`. The unsent hits of all peers then total at most `α·remaining`, so they cannot change a decision until few hits
//! remain, and then every hit is announced.

/// The thresholds for sending counts to peers: the fraction of the remaining hits that all peers together may leave unsent (α),
/// and the fraction of a limit below which a row may be withheld (ε).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GossipSendThresholds {
    /// The fraction of the remaining hits that all peers together may leave unsent (α), in thousandths; 1 to 999.
    pub alpha_permille: u32,
    /// The fraction of a limit below which a row may be withheld (ε), in thousandths; 0 sends every row.
    pub epsilon_permille: u32,
}

impl Default for GossipSendThresholds {
    /// Returns α = 0.2 and ε = 0.01.
    ///
    /// In simulation with this α, each node sends 34 to 331 datagrams per ten-second window, and the cluster admits at most
    /// 1.003 times the limit. ε bounds the additional over-admission if a network partition prevents withheld rows from being
    /// delivered.
    fn default() -> Self {
        Self {
            alpha_permille: 200,
            epsilon_permille: 10,
        }
    }
}

impl GossipSendThresholds {
    /// Returns whether `unsent` hits are urgent, and must be sent with the decision rather than at the next tick.
    #[must_use]
    pub fn is_due(self, unsent: u64, remaining: u64, replicas: u32) -> bool {
        // `unsent ≥ ⌊scaled / divisor⌋`, without the division, which costs more than the whole decision.
        let scaled = u128::from(remaining) * u128::from(self.alpha_permille);
        let divisor = 1000 * u128::from(replicas.max(1));
        unsent >= 1 && (u128::from(unsent) + 1) * divisor > scaled
    }

    /// Returns whether a row with `local` hits may stay unsent because it is still too small to affect `limit`. Both conditions
    /// must hold: `local` is at most `ε·limit / replicas`, and the known `total` is below half of the limit.
    #[must_use]
    pub fn is_held_back(self, local: u64, total: u64, limit: u64, replicas: u32) -> bool {
        let share = u128::from(local) * 1000 * u128::from(replicas.max(1));
        share <= u128::from(limit) * u128::from(self.epsilon_permille) && total < limit / 2
    }
}
