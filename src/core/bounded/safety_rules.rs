//! The rules that tests can break one at a time. Outside tests all of them always hold.

/// Which rules hold. Each field's removal is a mutation that the model checker must find.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct SafetyRules {
    /// A member must have listed me before the window started.
    pub(super) listed_before: bool,
    /// Whoever departed at or after a window's start is a member of that window.
    pub(super) count_departed: bool,
    /// No share before boot + S, and a former generation may have spent until the next one's boot + S.
    pub(super) wait_for_skew: bool,
    /// A first share needs enough members.
    pub(super) min_roster: bool,
    /// A replica that marked its leaving takes no more shares.
    pub(super) stop_on_leave: bool,
    /// A giver deducts what it grants before the grant can be seen.
    pub(super) deduct_first: bool,
    /// An heir owns nothing before it holds the leaver's log to its final version.
    pub(super) wait_for_log: bool,
    /// A leaver stays until its heir acknowledged.
    pub(super) wait_for_ack: bool,
    /// A will is replaced only where its heir can no longer execute it.
    pub(super) safe_redirect: bool,
}

impl SafetyRules {
    /// All rules, as production has them.
    pub(super) const ALL: Self = Self {
        listed_before: true,
        count_departed: true,
        wait_for_skew: true,
        min_roster: true,
        stop_on_leave: true,
        deduct_first: true,
        wait_for_log: true,
        wait_for_ack: true,
        safe_redirect: true,
    };
}

/// The rules that one value goes by: all of them, but for those that a test broke. Nothing outside tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct ActiveRules {
    #[cfg(test)]
    rules: SafetyRules,
}

impl ActiveRules {
    /// All of them.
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
impl From<SafetyRules> for ActiveRules {
    fn from(rules: SafetyRules) -> Self {
        Self { rules }
    }
}
