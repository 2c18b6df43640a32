//! Decides a call of `/v1/check`.
//!
//! A check is counted in all enforcing limits or in none, like a proxied request. Shadow limits are counted after that,
//! if the check was admitted.

use std::borrow::Cow;
use std::collections::HashMap;
use std::time::Duration;

use weir_core::decide::{Charge, Decision, Outcome, WindowState};
use weir_core::{Hits, Identity, KeyHash, UnixMillis};
use weir_node::WaitBudget;
use weir_telemetry::clock::wall_clock;

use super::answer::{ServiceAnswer, Status};
use crate::decision::state::{Edition, Judge, SHARD};
use crate::descriptors::matcher::{KnownDescriptor, KnownLimit, drop_replaced};
use crate::validation::{AskedDescriptor, Unanswerable, check_form};

/// One descriptor of a check, with its limit.
pub(crate) struct JudgedDescriptor<'q> {
    pub(crate) identity: Identity<'q>,
    pub(crate) key: KeyHash,
    pub(crate) hits: u64,
    pub(crate) known: Option<KnownDescriptor>,
}

impl Judge {
    /// Decides a check of the descriptors of a domain.
    pub(crate) async fn ask(
        &self,
        domain: &str,
        asked: &[AskedDescriptor],
    ) -> Result<ServiceAnswer, Unanswerable> {
        check_form(domain, asked)?;
        let edition = self.edition.load_full();
        let descriptors = edition.descriptors()?;
        self.report_ignored_list(&edition);
        let domain = descriptors.tree.domain(domain);
        let mut matches: Vec<_> = asked
            .iter()
            .map(|asked| descriptors.find(domain, &asked.entries))
            .collect();
        drop_replaced(&mut matches);
        let counted = asked.iter().zip(&matches).map(|(asked, found)| {
            found.map_or_else(Cow::default, |found| {
                descriptors.tree.counted_entries(found.node, &asked.entries)
            })
        });
        let counted: Vec<_> = counted.collect();
        let items = asked
            .iter()
            .zip(matches)
            .zip(&counted)
            .map(|((asked, found), entries)| {
                let identity = Identity::Descriptor(entries);
                JudgedDescriptor {
                    key: self.hasher.hash(&identity),
                    identity,
                    hits: asked.hits,
                    known: found.map(|found| found.known()),
                }
            });
        self.decide(&edition, &items.collect::<Vec<_>>(), false).await
    }

    /// Decides `items`. It waits for peers as long as the gateway does, and with `queue` in the queues of their rules.
    pub(crate) async fn decide(
        &self,
        edition: &Edition,
        items: &[JudgedDescriptor<'_>],
        queue: bool,
    ) -> Result<ServiceAnswer, Unanswerable> {
        let enforcing = |item: &&JudgedDescriptor<'_>| item.known.as_ref().is_some_and(|known| !known.shadow);
        let counted = charges(items.iter().filter(enforcing).filter(|item| item.hits > 0))?;
        let looked = charges(items.iter().filter(enforcing).filter(|item| item.hits == 0))?;
        let mut shadows = Vec::new();
        for (at, item) in items.iter().enumerate().filter(|(_, item)| !enforcing(item)) {
            shadows.extend(charges([item])?.first().map(|charge| (at, *charge)));
        }
        self.decider
            .resync(counted.iter().chain(&looked).copied(), WaitBudget::FULL)
            .await;
        let now = wall_clock();
        let glance = self.limiter().peek(&looked, now);
        let is_barred = items
            .iter()
            .filter(enforcing)
            .any(JudgedDescriptor::admits_nothing);
        let decision = if is_barred || glance.outcome != Outcome::Admitted {
            self.limiter().peek(&counted, now)
        } else {
            let budget = match queue {
                true => WaitBudget::FULL,
                // The pause check has already run.
                false => WaitBudget::brief(Duration::ZERO, Duration::MAX),
            };
            self.decider.decide_without_slots(&counted, now, budget).await
        };
        let announcement = self.decider.announce(decision.due);
        let is_denied =
            is_barred || glance.outcome != Outcome::Admitted || decision.outcome != Outcome::Admitted;
        let mut is_new = decision.created;
        if is_denied {
            let outcomes = [(&glance, &looked), (&decision, &counted)];
            if let Some((denial, charges)) = outcomes
                .into_iter()
                .find(|(it, _)| it.outcome != Outcome::Admitted)
            {
                is_new |= edition
                    .counters
                    .denied(denial, denied_key(charges, denial), SHARD);
            }
        } else {
            let charges = counted
                .iter()
                .chain(&looked)
                .chain(shadows.iter().map(|(_, charge)| charge));
            edition
                .counters
                .admitted(charges.map(|charge| charge.rule), SHARD);
            self.meter(&counted, &decision, now);
        }
        if is_new {
            let charged = items.iter().filter(|item| item.charged().is_some());
            charged.for_each(|item| self.limiter().names().record(item.key, &item.identity));
            self.limiter()
                .clients()
                .share_if_limited(&decision, &counted, now);
        }
        if self.limiter().clients().are_tracked() {
            for (item, (rule, key)) in items.iter().filter_map(|item| Some((item, item.charged()?))) {
                self.limiter().clients().track(rule, key, &item.identity, now);
            }
        }
        if let Some(announcement) = announcement {
            announcement.sent().await;
        }
        let shadowed = shadows
            .iter()
            .map(|(at, charge)| (*at, self.shadow(edition, *charge, &items[*at], is_denied)));
        let shadowed: HashMap<usize, Decision> = shadowed.collect();
        let of_counted = by_key(&counted, &decision);
        let of_looked = by_key(&looked, &glance);
        let status = |(at, item): (usize, &JudgedDescriptor<'_>)| {
            let shadow = shadowed.get(&at).map(|decision| decision.windows.as_slice());
            let of = if item.hits == 0 { &of_looked } else { &of_counted };
            let windows = shadow.or_else(|| of.get(&item.charged()?).copied());
            let windows = windows.unwrap_or_default();
            let status = |known| Status::new(known, &edition.rules, windows, is_denied, now);
            item.known.as_ref().map(status).unwrap_or_default()
        };
        let statuses = items.iter().enumerate().map(status).collect();
        Ok(ServiceAnswer {
            is_denied,
            is_barred: false,
            is_atomic: true,
            reason: decision.reason.label(),
            is_limited: items.iter().any(JudgedDescriptor::is_limited),
            statuses,
            headers: edition.headers(decision, glance),
        })
    }

    /// Counts the `charges` of `decision` for usage reports.
    fn meter(&self, charges: &[Charge], decision: &Decision, now: UnixMillis) {
        for charge in charges {
            self.limiter().clients().meter(charge, decision, None, now);
        }
    }

    /// Counts the charge of a shadow rule, unless the check is denied.
    fn shadow(
        &self,
        edition: &Edition,
        charge: Charge,
        item: &JudgedDescriptor<'_>,
        is_denied: bool,
    ) -> Decision {
        let (limiter, now) = (self.limiter(), wall_clock());
        if is_denied {
            return limiter.peek(&[charge], now);
        }
        let mut decision = limiter.check(&[charge], now);
        limiter.settle_in_full(&[charge], &mut decision, now);
        if item.hits > 0 {
            self.meter(&[charge], &decision, now);
        }
        drop(self.decider.announce(decision.due));
        if decision.created {
            limiter.names().record(charge.key, &item.identity);
        }
        if decision.outcome != Outcome::Admitted {
            self.metrics.shadow_denied();
            edition.counters.shadowed(charge.rule);
        }
        decision
    }
}

/// Returns the charges of the `items` that have a rule. Items with the same key become one charge, so that all of them fit or none
/// does. An item without hits is checked as if it had one.
fn charges<'i, 'q: 'i>(
    items: impl IntoIterator<Item = &'i JudgedDescriptor<'q>>,
) -> Result<Vec<Charge>, Unanswerable> {
    let mut order: Vec<(usize, KeyHash)> = Vec::new();
    let mut sums: HashMap<(usize, KeyHash), u64> = HashMap::new();
    for item in items {
        let Some(charged) = item.charged() else { continue };
        let sum = sums.entry(charged).or_insert_with(|| {
            order.push(charged);
            0
        });
        *sum = sum.saturating_add(item.hits);
    }
    let charge = |(rule, key): (usize, KeyHash)| {
        let sum = sums.get(&(rule, key)).copied().unwrap_or_default().max(1);
        let hits = u32::try_from(sum).ok().and_then(Hits::try_new);
        let hits = hits.ok_or(Unanswerable::Hits(sum))?;
        Ok(Charge { rule, key, hits })
    };
    order.into_iter().map(charge).collect()
}

type States<'d> = HashMap<(usize, KeyHash), &'d [WindowState]>;

/// The windows of each charge: a decision has them in the order of the charges.
fn by_key<'d>(charges: &[Charge], decision: &'d Decision) -> States<'d> {
    let mut states = States::new();
    let mut rest = decision.windows.as_slice();
    for charge in charges {
        // A rule has one limit of each kind and period. How many it has may change while the edition holds.
        let limit =
            |state: &WindowState| (state.period, state.is_window(), state.is_bucket(), state.is_ban());
        let first = rest.first().map(limit);
        let is_own = |&(at, state): &(usize, &WindowState)| {
            state.rule == charge.rule && (at == 0 || Some(limit(state)) != first)
        };
        let count = rest.iter().enumerate().take_while(is_own).count();
        let (own, others) = rest.split_at(count);
        states.insert((charge.rule, charge.key), own);
        rest = others;
    }
    states
}

/// Returns the key of the denied charge. Several `charges` can have the same rule.
fn denied_key(charges: &[Charge], decision: &Decision) -> Option<KeyHash> {
    let Outcome::Denied { window } = decision.outcome else {
        return None;
    };
    let denying = decision.windows.get(window)?;
    let mut all = by_key(charges, decision).into_iter();
    let ((_, key), _) = all.find(|(_, states)| states.iter().any(|state| std::ptr::eq(state, denying)))?;
    Some(key)
}

impl JudgedDescriptor<'_> {
    /// The place of its rule and its key, if it is counted.
    fn charged(&self) -> Option<(usize, KeyHash)> {
        match self.known.as_ref()?.limit {
            KnownLimit::Rule(place) => Some((place, self.key)),
            _ => None,
        }
    }

    fn is_limited(&self) -> bool {
        let limit = self.known.as_ref().map(|known| known.limit);
        matches!(limit, Some(KnownLimit::Rule(_) | KnownLimit::Nothing(_)))
    }

    fn admits_nothing(&self) -> bool {
        let limit = self.known.as_ref().map(|known| known.limit);
        matches!(limit, Some(KnownLimit::Nothing(_)))
    }
}
