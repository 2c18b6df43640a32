//! Generations of holds (docs/internals/protocol.md, §17).
//!
//! The counters of holds and of their refunds only grow, so they would eventually saturate even with few requests in flight.
//! Before that happens, a client's holds move to a new generation of rows. The current generation number is stored in a
//! replicated register.

use std::sync::atomic::Ordering::Relaxed;

use weir_rules::{CompanionKind, KeyHash, RowKey, SyncMode, UnixMillis};

use crate::table::CounterTable;
use crate::table::storage::slot::RowCounts;

/// 2³² divided by the golden ratio. It is odd, so each generation has a distinct key.
const GENERATION_HASH_MULTIPLIER: u32 = 0x9e37_79b9;

impl CounterTable {
    /// Converts a client's key to the key of its current generation of holds, or back. The conversion is an XOR, so it works in
    /// both directions.
    pub(crate) fn xor_current_hold_generation(&self, holds: &RowKey) -> KeyHash {
        xor_generation(holds.key, self.hold_generation(holds))
    }

    /// Ends the generation of `holds`, a row of `client`. Returns false if the table has no room for the generation register.
    pub(crate) fn end_hold_generation(&self, holds: &RowKey, client: KeyHash, now: UnixMillis) -> bool {
        let current = self.hold_generation(holds);
        let has_ended = xor_generation(client, current) != holds.key;
        has_ended || self.raise_register(&generation_register_key(holds), current + 1, now)
    }

    /// Returns the hits that requests of the previous generation of `holds` still hold.
    pub(crate) fn previous_generation_holds(&self, holds: &RowKey) -> u64 {
        let current = self.hold_generation(holds);
        let Some(previous) = current.checked_sub(1) else {
            return 0;
        };
        let key = xor_generation(xor_generation(holds.key, current), previous);
        let earlier = RowKey { key, ..*holds };
        let policy = self.policies.get(holds.rule, holds.window);
        let counts = RowCounts {
            packed_lease: 0,
            ..self.counts_of(&earlier)
        };
        let held = counts.total_in(policy.map_or(SyncMode::Local, |policy| policy.mode));
        held.saturating_sub(self.refunded_hits(&earlier))
    }

    fn hold_generation(&self, holds: &RowKey) -> u64 {
        if self.companion_rows_in_use.hold_generations_until.load(Relaxed) < holds.window.end.0 {
            return 0;
        }
        self.read_register(&generation_register_key(holds), SyncMode::Gossip)
    }
}

#[expect(clippy::cast_possible_truncation, reason = "generations wrap around")]
fn xor_generation(key: KeyHash, generation: u64) -> KeyHash {
    xor_halves(key, (generation as u32).wrapping_mul(GENERATION_HASH_MULTIPLIER))
}

/// Returns the key of the register that stores the generation number for `holds`. That key consists of the 96 bits that all
/// generations share.
#[expect(clippy::cast_possible_truncation, reason = "the low bits")]
fn generation_register_key(holds: &RowKey) -> RowKey {
    RowKey {
        key: xor_halves(holds.key, holds.key.0 as u32),
        ..holds.companion(CompanionKind::HoldGeneration)
    }
}

/// XORs `bits` into both halves of `key`: the bits that select a row's slot, and those that select its index bucket.
fn xor_halves(key: KeyHash, bits: u32) -> KeyHash {
    KeyHash(key.0 ^ (u128::from(bits) << 64 | u128::from(bits)))
}
