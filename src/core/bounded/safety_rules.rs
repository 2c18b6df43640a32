//! The safety rules of bounded mode, which tests can disable one at a time. Outside tests all are always enabled.

/// The enabled safety rules. The model checker must find a violation when any one is disabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct SafetyRules {
    /// Every member must have listed this replica before the window started.
    pub(super) require_listing_before_window: bool,
    /// A replica that departed at or after the start of a window is a member of that window.
    pub(super) count_departed_members: bool,
    /// A replica takes no share of windows before its start time plus the maximum clock skew. Its previous incarnation may have
    /// spent tokens until then.
    pub(super) wait_skew_after_boot: bool,
    /// The first share is taken only after `min_roster` nodes have joined.
    pub(super) require_min_roster: bool,
    /// A replica joins only when every member lists the same members.
    pub(super) require_agreement_to_join: bool,
    /// A replica that has announced its departure takes no more shares.
    pub(super) stop_shares_on_leave: bool,
    /// Of two generations of a node that are at most the skew apart, only the running one may retire the other.
    pub(super) doubt_close_generations: bool,
    /// A grantor deducts tokens before their grant becomes visible.
    pub(super) deduct_before_grant: bool,
    /// A successor inherits nothing until it has the departing replica's log up to its final version.
    pub(super) wait_for_leaver_log: bool,
    /// A departing replica keeps running until its successor acknowledges the handoff.
    pub(super) wait_for_handoff_ack: bool,
    /// A handoff is redirected only if its successor can no longer accept it.
    pub(super) safe_handoff_redirect: bool,
}

impl SafetyRules {
    /// All rules enabled, as in production.
    pub(super) const ALL: Self = Self {
        require_listing_before_window: true,
        count_departed_members: true,
        wait_skew_after_boot: true,
        require_min_roster: true,
        require_agreement_to_join: true,
        stop_shares_on_leave: true,
        doubt_close_generations: true,
        deduct_before_grant: true,
        wait_for_leaver_log: true,
        wait_for_handoff_ack: true,
        safe_handoff_redirect: true,
    };
}

/// The safety rules that one state machine follows. Outside tests it is zero-sized, and all rules are enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct ActiveSafetyRules {
    #[cfg(test)]
    rules: SafetyRules,
}

impl ActiveSafetyRules {
    /// All rules enabled.
    pub(super) const ALL: Self = Self {
        #[cfg(test)]
        rules: SafetyRules::ALL,
    };

    #[cfg(test)]
    pub(super) fn get(self) -> SafetyRules {
        self.rules
    }

    #[cfg(not(test))]
    #[expect(clippy::unused_self, reason = "tests break rules value by value")]
    pub(super) fn get(self) -> SafetyRules {
        SafetyRules::ALL
    }
}

#[cfg(test)]
impl From<SafetyRules> for ActiveSafetyRules {
    fn from(rules: SafetyRules) -> Self {
        Self { rules }
    }
}
