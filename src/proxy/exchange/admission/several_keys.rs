//! Requests that one rule charges under several keys, because a field or a capture has several values.
//!
//! The states of a [`Decision`] name only their rule, so the limiter attributes them to the first charge of that rule.

use weir_core::decide::{Charge, Decision, Outcome, WindowState};
use weir_telemetry::clock::wall_clock;

use crate::state::shared::ProxyShared;

/// Moves a key that is over its limit before the other keys of its rule, so that the denial, the ban and the queue are its own.
#[inline(never)]
pub(super) fn put_exhausted_first(shared: &ProxyShared, charges: &mut [Charge]) {
    for at in 1..charges.len() {
        let charge = charges[at];
        if let Some(first) = charges[..at].iter().position(|it| it.rule == charge.rule)
            && shared.limiter().peek(&[charge], wall_clock()).outcome != Outcome::Admitted
        {
            charges.swap(first, at);
        }
    }
}

/// Returns the `decision` that admitted `charges` as it concerns the one at `index`, or `None` if its rule has no other key.
/// The states of the other keys belong to no rule, and keep their positions.
pub(super) fn decision_for_key(decision: &Decision, charges: &[Charge], index: usize) -> Option<Decision> {
    let rule = charges[index].rule;
    let count_keys = |charges: &[Charge]| charges.iter().filter(|it| it.rule == rule).count();
    (count_keys(charges) > 1).then(|| {
        let (mut own, position) = (decision.clone(), count_keys(&charges[..index]));
        let limit = |it: &WindowState| (it.rule, it.is_bucket(), it.is_window().then_some(it.period));
        for (at, state) in decision.windows.iter().enumerate() {
            let earlier = decision.windows[..at].iter();
            if earlier.filter(|it| limit(it) == limit(state)).count() != position {
                own.windows[at].rule = usize::MAX;
            }
        }
        own
    })
}
