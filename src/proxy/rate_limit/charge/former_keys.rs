//! Applies the bans and client limits that are stored under the key of version 0.6.0, which kept the accents and spaces of account
//! names. A request has the name even if the record does not.

use weir_core::clients::{Clients, KeyChange};
use weir_core::decide::Charge;
use weir_core::{IdentityHasher, KeyHash, UnixMillis};

use super::RequestAttrs;
use super::plan::{ChargePlan, Charges};

impl ChargePlan {
    /// Moves each of `charges` to its former key if that has such a record.
    #[inline(never)]
    pub(crate) fn apply_former_keys(
        &self,
        charges: &mut Charges,
        subject: &RequestAttrs<'_>,
        (clients, hasher): (Clients<'_>, &IdentityHasher),
        now: UnixMillis,
    ) {
        let mut applied = Charges::new();
        for charge in &*charges {
            let mut keys = match clients.may_have_records(charge.rule) {
                true => self.former_keys(charge.rule, subject, hasher),
                false => Vec::new(),
            };
            let (current, is_unique) = (charge.key, keys.len() == 1);
            keys.retain(|&former| clients.uses_former_key(charge.rule, KeyChange { former, current }, now));
            // The record of one value must not lift the limit of another.
            if keys.is_empty() || !is_unique {
                keys.push(current);
            }
            for key in keys {
                if applied.iter().all(|it| (it.rule, it.key) != (charge.rule, key)) {
                    applied.push(Charge { key, ..*charge });
                }
            }
        }
        *charges = applied;
    }

    /// Returns the former keys of all readings and values of `subject` under the rule at `index`.
    fn former_keys(&self, index: usize, subject: &RequestAttrs<'_>, hasher: &IdentityHasher) -> Vec<KeyHash> {
        let mut keys = Vec::new();
        self.for_each_reading(subject, |plan, subject| {
            let extractor = plan.rule(index).and_then(|it| it.former_key.as_deref());
            let key = extractor.and_then(|it| it.hash(subject, hasher).ok());
            keys.extend(key.filter(|key| !keys.contains(key)));
        });
        keys
    }
}
