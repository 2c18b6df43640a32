//! The rules in the form that decisions read, with precomputed IDs, limits and header names.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fmt;
use std::sync::Arc;

use smallvec::SmallVec;
use weir_rules::{
    Algorithm, CompanionKind, CountBy, Period, Rule, RuleId, RuleIdHasher, RuleProperties, SyncMode,
    UnixMillis, WindowLimit,
};

use super::active::{Rules, is_same_rule};
use super::amendment::RuleChangeTimes;
use super::non_window::{NonWindowLimits, ban_state};
use super::window::CompiledWindow;
use crate::clients::{self, ClientId, ClientRules, UsageMeter};
use crate::counters::Counters;
use crate::decide::decision::{Charge, WindowState};
use crate::decide::fail_policy::FailureModes;
use crate::decide::headers::HeaderNames;
use crate::decide::window_check::{WindowCheck, WindowChecks};
use crate::lease::window::participants::LeaseScope;
use crate::table::schedule::{PolicySchedule, RowRole, WindowPolicy};

/// The compiled rules under one cluster-wide mode. A change replaces the whole table.
pub(crate) struct RuleTable {
    pub(crate) rules: Rules,
    pub(crate) mode: SyncMode,
    /// The cluster-wide mode of each window, for the rules that are added later. Its limits are unused.
    modes: PolicySchedule,
    /// The default handling of requests that a mode cannot decide. A rule can override it.
    pub(crate) on_failure: FailureModes,
    /// Increases with each new table, so that a decision can detect that it began under an older one.
    pub(crate) generation: u64,
    pub(crate) header_names: Arc<HeaderNames>,
    pub(crate) client_rules: Arc<ClientRules>,
    entries: Vec<CompiledRule>,
    has_operator_bans: bool,
}

/// The limits of one rule.
#[derive(Default)]
struct CompiledRule {
    windows: SmallVec<[CompiledWindow; 4]>,
    non_window_limits: Option<Box<NonWindowLimits>>,
    /// Whether the rule has one window, no extra limits and no operator bans.
    is_single_window: bool,
    client: Option<Box<ClientSettings>>,
    /// The usage meter. A vacant index keeps the meter of its last rule, for requests that were charged before the change.
    meter: Option<Arc<UsageMeter>>,
}

/// The settings of one rule or tier for its client records.
pub(crate) struct ClientSettings {
    pub(crate) family_id: RuleId,
    pub(crate) tier_id: RuleId,
    pub(crate) properties: RuleProperties,
    has_operator_bans: bool,
}

impl ClientSettings {
    /// Returns whether every request updates the client's name and tier.
    pub(crate) fn is_tracked(&self) -> bool {
        self.properties.reports_usage || self.properties.replicates_client_tier
    }
}

impl RuleTable {
    /// Creates the first table of a limiter, in which all windows have the policies of `rules`.
    pub(crate) fn new(rules: Rules, mode: SyncMode) -> Self {
        let definitions = (rules, Arc::default());
        let on_failure = FailureModes::default();
        let modes = WindowPolicy { limit: 0, mode }.into();
        Self::build(definitions, modes, on_failure, 0, |_, _, _| None)
    }

    /// Returns a new table that uses `mode`. If the old or the new mode is bounded, windows that start at or before `from` keep
    /// their policies: see [`PolicySchedule::with_policy_from`].
    pub(crate) fn with_mode(&self, mode: SyncMode, from: UnixMillis) -> Self {
        let rules = self.rule_definitions();
        let modes = self
            .modes
            .with_policy_from(WindowPolicy { limit: 0, mode }, from, Period::Year);
        self.next_generation(rules, modes, self.on_failure, |old, _, policy, period| {
            old.with_policy_from(policy, from, period)
        })
    }

    /// Returns a new table in which the bounded windows that start before `time` are suspended.
    pub(crate) fn with_suspension_before(&self, time: UnixMillis) -> Self {
        let mut modes = self.modes.clone();
        modes.suspended_before = time;
        self.next_generation(self.rule_definitions(), modes, self.on_failure, |old, _, _, _| {
            old.clone()
        })
    }

    /// Returns the next table, with other rules. In bounded mode, windows that begin no later than their time in `starts` keep
    /// their policies. Changes that are already scheduled for the same policy are preserved.
    pub(crate) fn with_rules(
        &self,
        rules: Vec<Rule>,
        starts: &RuleChangeTimes,
        client_rules: Arc<ClientRules>,
    ) -> Self {
        let rules = (self.rules.replaced_by(rules), client_rules);
        self.next_generation(
            rules,
            self.modes.clone(),
            self.on_failure,
            |old, id, policy, period| old.with_policy_if_different(policy, starts.for_window(id), period),
        )
    }

    /// Returns a new table that uses `on_failure` for requests that the sync mode cannot decide.
    pub(crate) fn with_failure_modes(&self, on_failure: FailureModes) -> Self {
        self.next_generation(
            self.rule_definitions(),
            self.modes.clone(),
            on_failure,
            |old, _, _, _| old.clone(),
        )
    }

    /// Returns the next table, for when a rule starts or stops using client overrides.
    pub(crate) fn with_client_rules(&self, client_rules: Arc<ClientRules>) -> Self {
        let rules = (self.rules.clone(), client_rules);
        self.next_generation(rules, self.modes.clone(), self.on_failure, |old, _, _, _| {
            old.clone()
        })
    }

    fn rule_definitions(&self) -> (Rules, Arc<ClientRules>) {
        (self.rules.clone(), Arc::clone(&self.client_rules))
    }

    /// Builds the next table. `change` computes each new schedule from the existing one.
    fn next_generation(
        &self,
        rules: (Rules, Arc<ClientRules>),
        modes: PolicySchedule,
        on_failure: FailureModes,
        change: impl Fn(&PolicySchedule, RuleId, WindowPolicy, Period) -> PolicySchedule,
    ) -> Self {
        let old = self.schedules();
        let generation = self.generation + 1;
        let mut next = Self::build(rules, modes, on_failure, generation, |id, policy, period| {
            old.get(&id).map(|old| change(old, id, policy, period))
        });
        for (entry, old) in next.entries.iter_mut().zip(&self.entries) {
            if entry.client.is_none() {
                entry.meter.clone_from(&old.meter);
            }
        }
        next
    }

    fn build(
        (rules, client_rules): (Rules, Arc<ClientRules>),
        modes: PolicySchedule,
        on_failure: FailureModes,
        generation: u64,
        schedule: impl Fn(RuleId, WindowPolicy, Period) -> Option<PolicySchedule>,
    ) -> Self {
        let mode = modes.newest_mode();
        let shared = windows_shared_with_tiers(&rules, &client_rules);
        let entry = |rule: &Rule, window: &WindowLimit, client_limits: Option<RuleId>| {
            let policy = WindowPolicy {
                limit: window.limit.hits(),
                mode: rule.mode_in(mode),
            };
            let traits = client_rules.properties_of(rule);
            let shared_id = traits
                .uses_parent_counters
                .then(|| RuleIdHasher::for_parent_rule(rule).id(&window.period.to_string()));
            let shared_id = shared_id.filter(|id| shared.contains(id));
            let id = shared_id.unwrap_or_else(|| rule.id(window.period));
            let slides = rule.options.algorithm == Algorithm::Sliding;
            let varies = client_limits.is_some() || shared.contains(&id);
            // A tier that shares its parent rule's counter ID does not reuse the previous schedule, because that schedule has
            // the parent's limit.
            let mut schedule = match shared_id {
                Some(_) => policy.into(),
                None => match schedule(id, policy, window.period) {
                    Some(known) => known,
                    // A window that started before the switch to bounded mode has no shares, so it would admit nothing.
                    None if policy.mode == SyncMode::Bounded && rule.mode.is_none() => {
                        modes.with_limit(policy.limit)
                    }
                    None => policy.into(),
                },
            };
            schedule.report_period = Some(window.period)
                .filter(|period| traits.reports_usage && traits.report_period.is_none_or(|it| it == *period));
            schedule.suspended_before = match rule.mode {
                Some(_) => UnixMillis(0),
                None => modes.suspended_before,
            };
            schedule.has_per_key_limits = varies;
            schedule.sliding_period = slides.then_some(window.period);
            let holds = rule.options.hits.is_known_later();
            let refunds = holds || rule.count_by == CountBy::Descriptor;
            schedule.row_role = match (holds, refunds) {
                (true, _) => RowRole::SettledCosts,
                (false, true) => RowRole::RefundableHits,
                (false, false) => RowRole::AdmittedHits,
            };
            CompiledWindow {
                is_sliding: slides,
                has_holds: holds,
                has_refunds: refunds,
                can_quota_differ_from_limit: slides || refunds || varies,
                has_per_key_limits: varies,
                override_family: client_limits,
                uses_parent_rule_rows: shared_id.is_some(),
                on_failure: on_failure.with_overrides(rule.options.fails),
                ..CompiledWindow::new(id, window.period, schedule)
            }
        };
        let entry_of = |rule: &Rule| {
            let (family, traits) = (clients::family_id(rule), client_rules.properties_of(rule));
            let client = ClientSettings {
                family_id: family,
                tier_id: clients::tier_id(rule),
                properties: traits,
                has_operator_bans: client_rules.families_with_bans.contains(&family),
            };
            let client_limits = client_rules.families_with_limit_overrides.get(&family).copied();
            let windows = rule
                .counted_windows()
                .map(|window| entry(rule, window, client_limits));
            let windows: SmallVec<[_; 4]> = windows.collect();
            let extra = NonWindowLimits::for_rule(rule, rule.mode_in(mode), client_limits).map(Box::new);
            CompiledRule {
                is_single_window: windows.len() == 1 && extra.is_none() && !client.has_operator_bans,
                client: Some(Box::new(client)),
                meter: (traits.reports_usage).then(|| {
                    let periods = client_rules.report_periods_of(rule).into_iter();
                    Arc::new(UsageMeter::new(rule, &windows, periods))
                }),
                windows,
                non_window_limits: extra,
            }
        };
        let slots = rules.rules_by_index().iter();
        let entries: Vec<CompiledRule> = slots
            .map(|rule| rule.as_ref().map_or_else(CompiledRule::default, entry_of))
            .collect();
        let header_names = Arc::new(HeaderNames::new(&rules));
        let mut client_entries = entries.iter().filter_map(|entry| entry.client.as_deref());
        let has_operator_bans = client_entries.any(|client| client.has_operator_bans);
        Self {
            rules,
            mode,
            modes,
            on_failure,
            generation,
            header_names,
            client_rules,
            entries,
            has_operator_bans,
        }
    }

    /// Returns the windows of a rule; empty if there is no active rule at that index.
    #[inline]
    pub(crate) fn windows(&self, rule: usize) -> &[CompiledWindow] {
        self.entries.get(rule).map_or(&[], |entry| &entry.windows)
    }

    /// Returns the window of a rule that has no other limit.
    #[inline]
    pub(crate) fn single_window(&self, rule: usize) -> Option<&CompiledWindow> {
        let entry = self.entries.get(rule);
        entry.filter(|entry| entry.is_single_window)?.windows.first()
    }

    /// Returns the limits of a rule besides its windows.
    pub(crate) fn non_window_limits(&self, rule: usize) -> Option<&NonWindowLimits> {
        self.entries.get(rule)?.non_window_limits.as_deref()
    }

    pub(crate) fn meter(&self, rule: usize) -> Option<&UsageMeter> {
        self.entries.get(rule)?.meter.as_deref()
    }

    /// Returns the family IDs of all rules.
    pub(crate) fn family_ids(&self) -> BTreeSet<RuleId> {
        let clients = self.entries.iter().filter_map(|entry| entry.client.as_deref());
        clients.map(|client| client.family_id).collect()
    }

    /// Returns the IDs of the rule families that count by a credential.
    pub(crate) fn credential_family_ids(&self) -> BTreeSet<RuleId> {
        let clients = self.entries.iter().filter_map(|entry| entry.client.as_deref());
        let secret = clients.filter(|client| client.properties.counts_by_credential);
        secret.map(|client| client.family_id).collect()
    }

    pub(crate) fn client_settings(&self, rule: usize) -> Option<&ClientSettings> {
        self.entries.get(rule)?.client.as_deref()
    }

    #[inline]
    pub(crate) fn has_operator_bans(&self) -> bool {
        self.has_operator_bans
    }

    /// Returns the longest ban that an operator has put on a key of `charges`.
    #[inline]
    pub(crate) fn operator_ban(
        &self,
        counters: &Counters,
        charges: &[Charge],
        now: UnixMillis,
    ) -> Option<WindowState> {
        if self.has_operator_bans() {
            self.find_operator_ban(counters, charges, now)
        } else {
            None
        }
    }

    #[cold]
    fn find_operator_ban(
        &self,
        counters: &Counters,
        charges: &[Charge],
        now: UnixMillis,
    ) -> Option<WindowState> {
        let bans = charges.iter().filter_map(|charge| {
            let settings = self.client_settings(charge.rule);
            let entry = settings.filter(|entry| entry.has_operator_bans)?;
            let client = ClientId::new(entry.family_id, charge.key);
            let (since, until) = counters.client_store().ban(client, now)?;
            Some(ban_state(charge.rule, until.since(since), until, now).for_charge(charge, charges))
        });
        bans.max_by_key(|state| state.window.end)
    }

    pub(crate) fn all_non_window_limits(&self) -> impl Iterator<Item = (usize, &NonWindowLimits)> {
        (0..self.entries.len()).filter_map(|rule| Some((rule, self.non_window_limits(rule)?)))
    }

    /// Returns whether each rule index in `charges` has the same rule in this table and the `earlier` one. Vacant indices are
    /// ignored.
    pub(crate) fn has_same_rule_indices(&self, earlier: &Self, charges: &[Charge]) -> bool {
        charges.iter().all(|charge| {
            let rules = self.rules.get(charge.rule).zip(earlier.rules.get(charge.rule));
            rules.is_none_or(|(rule, old)| is_same_rule(old, rule))
        })
    }

    /// Returns all windows, with one entry for each counter ID.
    fn all_windows(&self) -> impl Iterator<Item = &CompiledWindow> {
        let all = self.entries.iter().flat_map(|entry| &entry.windows);
        all.filter(|entry| !entry.uses_parent_rule_rows)
    }

    /// Returns a check for every window that `charges` count in, in order.
    pub(crate) fn window_checks<'a>(&'a self, charges: &'a [Charge], scope: LeaseScope) -> WindowChecks<'a> {
        let checks = |charge: &'a Charge| {
            let windows = self.windows_of(charge, charges);
            windows.map(move |entry| WindowCheck { entry, charge, scope })
        };
        charges.iter().flat_map(checks).collect()
    }

    pub(crate) fn schedules(&self) -> HashMap<RuleId, PolicySchedule> {
        let extras = self.all_non_window_limits();
        let mut schedules: HashMap<_, _> = extras.flat_map(|(_, extra)| extra.schedules()).collect();
        for entry in self.all_windows() {
            schedules.insert(entry.id, entry.schedule.clone());
            let mut add = |kind, role| {
                let mut schedule = entry.schedule.clone();
                schedule.row_role = role;
                // A report needs the refunds of a limit, but not its holds.
                schedule.report_period = schedule.report_period.filter(|_| !entry.has_holds);
                schedules.insert(entry.id.companion(kind), schedule);
            };
            if entry.has_holds {
                add(CompanionKind::HeldHits, RowRole::HeldHitsOf(entry.id));
            }
            if entry.has_refunds {
                let role = RowRole::CompanionRowOf(entry.admission_row_id());
                add(CompanionKind::Refunds, role);
            }
        }
        schedules
    }

    /// Returns whether leases that were granted under the `previous` table can be too large under this one.
    pub(crate) fn invalidates_leases(&self, previous: &Self) -> bool {
        let (previous, latest) = (previous.schedules(), UnixMillis(u64::MAX));
        self.all_windows().any(|entry| {
            let before = previous.get(&entry.id).map(|schedule| schedule.policy_at(latest));
            let now = entry.schedule.policy_at(latest);
            before.is_some_and(|before| now.limit < before.limit || now.mode != before.mode)
        })
    }

    /// Returns the periods that have a current or future window in bounded mode, without duplicates.
    pub(crate) fn bounded_periods(&self, now: UnixMillis) -> Vec<Period> {
        let windows = self.all_windows();
        let bounded = windows.filter(|entry| entry.schedule.has_bounded_mode_window(now, entry.period));
        let mut periods: Vec<_> = bounded.map(|entry| entry.period).collect();
        periods.sort_unstable();
        periods.dedup();
        periods
    }
}

/// Returns the IDs of the windows that a rule shares with a tier.
fn windows_shared_with_tiers(rules: &Rules, client_rules: &ClientRules) -> HashSet<RuleId> {
    let tiers = rules
        .iter()
        .filter(|(_, rule)| client_rules.properties_of(rule).uses_parent_counters);
    let wanted = tiers.flat_map(|(_, tier)| {
        tier.counted_windows()
            .map(|it| RuleIdHasher::for_parent_rule(tier).id(&it.period.to_string()))
    });
    let wanted: HashSet<_> = wanted.collect();
    let owners = rules.iter().filter(|_| !wanted.is_empty());
    let owned = owners.flat_map(|(_, rule)| rule.counted_windows().map(|it| rule.id(it.period)));
    owned.filter(|id| wanted.contains(id)).collect()
}

impl fmt::Debug for RuleTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RuleTable")
            .field("generation", &self.generation)
            .finish_non_exhaustive()
    }
}
