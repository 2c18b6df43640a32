//! Resets of one client's usage under a rule.
//!
//! A count cannot decrease: merging takes the maximum, so any old row from a peer, a relay or a replay would raise it again.
//! Instead, the client continues under another key. Each window has a reset counter, which is an ordinary row
//! (`RuleId::RESETS`): it is replicated, summed over replicas, sent to joining nodes and retained until its window ends. The
//! client counts under its key hashed with that sum. Old rows are unchanged, and no longer read.
//!
//! Two concurrent resets of one client count as two, so none of the counts that either operator meant to clear remain.

use thiserror::Error;
use weir_rules::Period;

/// The reason why a reset failed. Nothing changed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ResetError {
    /// There is no active rule at this index.
    #[error("rule not found")]
    NoRule,
    /// The window is in bounded mode, and its tokens are already allocated.
    #[error(
        "cannot reset the `{0}` window in bounded mode: its allowance is already divided among the nodes, \
         and a reset would grant it twice. Raise the limit for the next windows instead"
    )]
    Bounded(Period),
    /// The maximum number of active resets is reached.
    #[error("too many active resets ({0}); each is kept until its window ends, so retry after that")]
    TooMany(u32),
}

#[cfg(test)]
mod tests {
    use weir_rules::{GossipSendThresholds, Hits, KeyHash, RowKey, Rule, RuleId, SyncMode, UnixMillis};

    use super::*;
    use crate::decide::decision::{Charge, Outcome};
    use crate::decide::limiter::Limiter;

    const CLIENT: KeyHash = KeyHash(0x1234_5678_9abc_def0_1234_5678_9abc_def0);
    const NOW: UnixMillis = UnixMillis(1_800_000_000_000);

    fn build_limiter(windows: &[&str], mode: SyncMode) -> Limiter {
        let windows = windows.iter().map(|text| text.parse().unwrap());
        Limiter::new(
            vec![Rule::new("r", windows)],
            mode,
            GossipSendThresholds::default(),
            64,
        )
    }

    fn count_admitted(limiter: &Limiter, key: KeyHash, now: UnixMillis) -> usize {
        let charge = Charge {
            rule: 0,
            key,
            hits: Hits::ONE,
        };
        let outcomes = std::iter::repeat_with(|| limiter.check(&[charge], now).outcome);
        outcomes
            .take_while(|outcome| *outcome == Outcome::Admitted)
            .count()
    }

    #[test]
    fn a_client_that_was_reset_has_all_its_windows_anew_and_nobody_else_has() {
        for mode in [SyncMode::Local, SyncMode::Gossip] {
            let limiter = build_limiter(&["3/minute", "4/day"], mode);
            let neighbour = KeyHash(CLIENT.0 ^ 1 << 100);
            assert_eq!(count_admitted(&limiter, CLIENT, NOW), 3);
            assert_eq!(count_admitted(&limiter, neighbour, NOW), 3);
            let windows = limiter.reset(0, CLIENT, NOW).unwrap();
            assert_eq!(
                windows.iter().map(|window| window.remaining).collect::<Vec<_>>(),
                [3, 4]
            );
            assert_eq!(
                (
                    count_admitted(&limiter, CLIENT, NOW),
                    count_admitted(&limiter, neighbour, NOW)
                ),
                (3, 0)
            );
            limiter.reset(0, CLIENT, NOW).unwrap();
            assert_eq!(count_admitted(&limiter, CLIENT, NOW), 3);
            // The next minute starts a new window, but the daily window keeps its count.
            assert_eq!(count_admitted(&limiter, CLIENT, UnixMillis(NOW.0 + 60_000)), 1);
        }
    }

    #[test]
    fn what_peers_counted_before_a_reset_never_comes_back_and_what_they_count_after_it_does() {
        let limiter = build_limiter(&["3/day"], SyncMode::Gossip);
        let id = limiter.rules()[0].id(Period::Day);
        let window = Period::Day.window_at(NOW);
        let heard = |key, count| {
            let row = RowKey {
                rule: id,
                window,
                key,
            };
            let row = limiter.counters().find_or_insert(&row, NOW).unwrap();
            limiter.counters().store_peers(row, count);
        };
        heard(CLIENT, 3);
        assert_eq!(count_admitted(&limiter, CLIENT, NOW), 0);
        limiter.reset(0, CLIENT, NOW).unwrap();
        heard(CLIENT, 9);
        heard(CLIENT.after_resets(1), 2);
        assert_eq!(count_admitted(&limiter, CLIENT, NOW), 1);
        // A peer also reset the client, before it received this node's reset.
        let resets = id.resets_of(CLIENT, window);
        let row = limiter.counters().find_or_insert(&resets, NOW).unwrap();
        limiter.counters().store_peers(row, 1);
        assert_eq!(count_admitted(&limiter, CLIENT, NOW), 3);
    }

    #[test]
    fn resets_are_kept_while_their_window_runs_and_are_bounded() {
        let limiter = build_limiter(&["3/day"], SyncMode::Gossip);
        assert_eq!(count_admitted(&limiter, CLIENT, NOW), 3);
        limiter.reset(0, CLIENT, NOW).unwrap();
        let others =
            |from: u128| (from..from + 500).map(|n| KeyHash(n.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c)));
        // Send requests from enough other clients to overflow the table many times.
        others(1).for_each(|key| {
            count_admitted(&limiter, key, NOW);
        });
        assert!(limiter.counters().stats().evicted > 300);
        let id = limiter.rules()[0].id(Period::Day);
        let row = id.resets_of(CLIENT, Period::Day.window_at(NOW));
        assert!(limiter.counters().find(&row).is_some());
        let done = others(1_000)
            .take_while(|key| limiter.reset(0, *key, NOW).is_ok())
            .count();
        let most = limiter.counters().live_resets();
        assert_eq!((done + 1, most), (8, 8));
        let refused = limiter.reset(0, KeyHash(77), NOW);
        assert_eq!(refused, Err(ResetError::TooMany(8)));
        limiter
            .reset(0, CLIENT, NOW)
            .expect("one more of the same takes no room");
        // Resets are removed when their window ends.
        let tomorrow = UnixMillis(NOW.0 + 86_400_000);
        limiter.counters().sweep_ended(tomorrow, u32::MAX);
        assert_eq!(limiter.counters().live_resets(), 0);
        limiter.reset(0, KeyHash(77), tomorrow).unwrap();
    }

    #[test]
    fn a_bounded_window_is_never_dealt_out_twice() {
        let limiter = build_limiter(&["3/minute", "9/hour"], SyncMode::Bounded);
        assert_eq!(
            limiter.reset(0, CLIENT, NOW),
            Err(ResetError::Bounded(Period::Minute))
        );
        assert_eq!(limiter.counters().live_resets(), 0);
        assert_eq!(limiter.reset(1, CLIENT, NOW), Err(ResetError::NoRule));
    }

    #[test]
    fn what_a_reset_client_counts_under_is_the_same_in_every_build() {
        // Nodes of different versions share counts only if these values never change.
        assert_eq!(CLIENT.after_resets(0), CLIENT);
        assert_eq!(RuleId::RESETS.to_string(), "773a726573657473");
        let row = RuleId(7).resets_of(CLIENT, Period::Day.window_at(NOW));
        assert_eq!((row.key.0 ^ CLIENT.0) >> 64, 7);
        assert_eq!(RuleId(7).swap_reset(row.key), CLIENT);
        assert_eq!(
            CLIENT.after_resets(1).to_string(),
            "eb63ccb390af3326934322f0275f0def"
        );
    }
}
