//! Skips redundant membership handshakes. This module does no I/O.
//!
//! A handshake synchronizes both nodes, regardless of which node starts it. In each round, every node starts handshakes with a
//! few peers, so half of the handshakes repeat a recent one in the opposite direction.
//!
//! When no state has changed for a while, handshakes carry only heartbeats, and two handshakes per second are enough
//! (docs/internals/adr/0032). An unanswered handshake is retried in the next round.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// How long a bypass of the filter lasts: long enough for chitchat to start the handshakes.
const BYPASS_DURATION: Duration = Duration::from_millis(50);
/// The number of rounds without state changes after which a node is idle. A change reaches 1,000 nodes in ten rounds.
const ROUNDS_UNTIL_IDLE: u32 = 30;
/// The time between an idle node's handshakes with one peer: a sixth of the minimum failure timeout.
const IDLE_HANDSHAKE_INTERVAL: Duration = Duration::from_millis(500);

/// A shared switch that briefly disables the handshake filter, so that a state change spreads without delay.
#[derive(Clone, Debug, Default)]
pub(crate) struct FilterBypass(Arc<AtomicU64>);

impl FilterBypass {
    /// Allows all handshakes that start at `now` or shortly after.
    pub(crate) fn activate(&self, now: Duration) {
        self.0
            .store(u64::try_from(now.as_millis()).unwrap_or(u64::MAX), Relaxed);
    }

    fn activated_at(&self) -> Duration {
        Duration::from_millis(self.0.load(Relaxed))
    }
}

/// Decides which handshakes to skip, based on the recent handshakes with each peer.
#[derive(Debug)]
pub(crate) struct HandshakeFilter {
    gossip_interval: Duration,
    bypass: FilterBypass,
    /// The last time at which a handshake carried a state change in either direction.
    state_changed_at: Duration,
    /// The last handshake with each peer. Old entries are removed.
    peers: HashMap<SocketAddr, LastHandshake>,
}

/// The time of the last handshake with a peer, and the time of the last handshake that the peer started.
#[derive(Debug, Default)]
struct LastHandshake {
    seen_at: Duration,
    syn_received_at: Option<Duration>,
}

impl HandshakeFilter {
    pub(crate) fn new(interval: Duration, bypass: FilterBypass) -> Self {
        Self {
            gossip_interval: interval,
            bypass,
            state_changed_at: Duration::ZERO,
            peers: HashMap::new(),
        }
    }

    /// Records that `peer` has started a handshake.
    pub(crate) fn record_syn(&mut self, peer: SocketAddr, now: Duration) {
        self.mark_peer_seen(peer, now).syn_received_at = Some(now);
    }

    /// Records that `peer` has replied to a handshake.
    pub(crate) fn record_reply(&mut self, peer: SocketAddr, now: Duration) {
        self.mark_peer_seen(peer, now);
    }

    /// Records that a handshake carried a state change, which other nodes may still lack.
    pub(crate) fn record_state_change(&mut self, now: Duration) {
        self.state_changed_at = now;
    }

    /// Returns whether this node should start a handshake with `peer`.
    pub(crate) fn needs_handshake(&self, peer: SocketAddr, now: Duration) -> bool {
        let age = |then| now.saturating_sub(then);
        let bypassed_at = self.bypass.activated_at();
        let is_idle = age(self.state_changed_at.max(bypassed_at)) >= self.gossip_interval * ROUNDS_UNTIL_IDLE;
        let is_fresh = |last: &LastHandshake| {
            last.syn_received_at.is_some_and(|begun| age(begun) < self.gossip_interval)
                // An idle node skips this round if waiting for the next round stays within `IDLE_HANDSHAKE_INTERVAL`.
                || is_idle && age(last.seen_at) + self.gossip_interval <= IDLE_HANDSHAKE_INTERVAL
        };
        age(bypassed_at) <= BYPASS_DURATION || !self.peers.get(&peer).is_some_and(is_fresh)
    }

    fn mark_peer_seen(&mut self, peer: SocketAddr, now: Duration) -> &mut LastHandshake {
        let fresh_for = self.gossip_interval.max(IDLE_HANDSHAKE_INTERVAL);
        self.peers
            .retain(|_, last| now.saturating_sub(last.seen_at) < fresh_for);
        let last = self.peers.entry(peer).or_default();
        last.seen_at = now;
        last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_handshake_is_left_out_for_a_round_after_that_of_the_peer_unless_there_is_news() {
        let at = Duration::from_millis;
        let [one, other] = [1, 2].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        let calls = FilterBypass::default();
        let mut handshakes = HandshakeFilter::new(at(100), calls.clone());
        assert!(handshakes.needs_handshake(one, at(1_000)));
        handshakes.record_syn(one, at(1_000));
        for (now, is_needed) in [(1_000, false), (1_099, false), (1_100, true)] {
            assert_eq!(handshakes.needs_handshake(one, at(now)), is_needed, "{now}");
            assert!(handshakes.needs_handshake(other, at(now)));
        }
        handshakes.record_syn(one, at(2_000));
        calls.activate(at(2_010));
        assert!(handshakes.needs_handshake(one, at(2_060)) && !handshakes.needs_handshake(one, at(2_061)));
    }

    #[test]
    fn at_rest_a_peer_that_answers_is_asked_twice_a_second_and_any_news_ends_the_rest() {
        let at = Duration::from_millis;
        let peer = SocketAddr::from(([127, 0, 0, 1], 1));
        let calls = FilterBypass::default();
        let mut handshakes = HandshakeFilter::new(at(100), calls.clone());
        let begun_in = |handshakes: &mut HandshakeFilter, second: u64, answers: bool| {
            let rounds = (0..10).map(|round| at(second * 1_000 + round * 100));
            let begun = rounds.filter(|now| {
                let is_needed = handshakes.needs_handshake(peer, *now);
                if is_needed && answers {
                    handshakes.record_reply(peer, *now + at(1));
                }
                is_needed
            });
            begun.count()
        };
        assert_eq!(
            [2, 3, 4].map(|second| begun_in(&mut handshakes, second, true)),
            [10, 2, 2]
        );
        assert_eq!(begun_in(&mut handshakes, 6, false), 10);
        handshakes.record_state_change(at(7_000));
        assert_eq!(
            [7, 9, 10].map(|second| begun_in(&mut handshakes, second, true)),
            [10, 10, 2]
        );
        calls.activate(at(11_000));
        assert_eq!(
            [11, 13, 14].map(|second| begun_in(&mut handshakes, second, true)),
            [10, 10, 2]
        );
    }
}
