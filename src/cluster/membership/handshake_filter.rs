//! Skips the membership handshakes that would carry no news.
//!
//! Pure. A handshake tells each side all that the other knows, whoever begins it. chitchat begins one with a few peers in every
//! round, and they do the same: half of them come while the other's is still fresh. And where there has been no news for a while,
//! all they tell is that both sides live, for which two a second are enough (docs/internals/adr/0032). One that gets no answer is
//! begun again in the next round.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// How long a call for handshakes holds: until chitchat has begun them.
const BYPASS_DURATION: Duration = Duration::from_millis(50);
/// Rounds without news after which a node rests: news reaches a thousand nodes in ten.
const ROUNDS_UNTIL_IDLE: u32 = 30;
/// How long a handshake is fresh then: a sixth of the silence that is forgiven.
const IDLE_INTERVAL: Duration = Duration::from_millis(500);

/// Has handshakes begin that must not wait for those of others: there is news.
#[derive(Clone, Debug, Default)]
pub(crate) struct FilterBypass(Arc<AtomicU64>);

impl FilterBypass {
    /// Those that begin from `now` on take place.
    pub(crate) fn activate(&self, now: Duration) {
        self.0
            .store(u64::try_from(now.as_millis()).unwrap_or(u64::MAX), Relaxed);
    }

    fn activated_at(&self) -> Duration {
        Duration::from_millis(self.0.load(Relaxed))
    }
}

/// What has been heard of peers.
#[derive(Debug)]
pub(crate) struct HandshakeFilter {
    interval: Duration,
    bypass: FilterBypass,
    /// When a handshake last told either side more than who lives.
    changed_at: Duration,
    /// Only what is fresh is kept.
    peers: HashMap<SocketAddr, LastHandshake>,
}

/// When a peer last took part in a handshake, and when it last began one.
#[derive(Debug, Default)]
struct LastHandshake {
    seen_at: Duration,
    syn_at: Option<Duration>,
}

impl HandshakeFilter {
    pub(crate) fn new(interval: Duration, bypass: FilterBypass) -> Self {
        Self {
            interval,
            bypass,
            changed_at: Duration::ZERO,
            peers: HashMap::new(),
        }
    }

    /// `peer` has begun one.
    pub(crate) fn record_syn(&mut self, peer: SocketAddr, now: Duration) {
        self.touch(peer, now).syn_at = Some(now);
    }

    /// `peer` has answered one.
    pub(crate) fn record_reply(&mut self, peer: SocketAddr, now: Duration) {
        self.touch(peer, now);
    }

    /// One has told this node or its peer something new, which others may not know yet.
    pub(crate) fn record_change(&mut self, now: Duration) {
        self.changed_at = now;
    }

    /// Whether one that this node begins with `peer` would tell anything.
    pub(crate) fn is_needed(&self, peer: SocketAddr, now: Duration) -> bool {
        let age = |then| now.saturating_sub(then);
        let bypassed_at = self.bypass.activated_at();
        let is_idle = age(self.changed_at.max(bypassed_at)) >= self.interval * ROUNDS_UNTIL_IDLE;
        let is_fresh = |last: &LastHandshake| {
            last.syn_at.is_some_and(|begun| age(begun) < self.interval)
                // It still is in the next round.
                || is_idle && age(last.seen_at) + self.interval <= IDLE_INTERVAL
        };
        age(bypassed_at) <= BYPASS_DURATION || !self.peers.get(&peer).is_some_and(is_fresh)
    }

    fn touch(&mut self, peer: SocketAddr, now: Duration) -> &mut LastHandshake {
        let fresh_for = self.interval.max(IDLE_INTERVAL);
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
        assert!(handshakes.is_needed(one, at(1_000)));
        handshakes.record_syn(one, at(1_000));
        for (now, is_needed) in [(1_000, false), (1_099, false), (1_100, true)] {
            assert_eq!(handshakes.is_needed(one, at(now)), is_needed, "{now}");
            assert!(handshakes.is_needed(other, at(now)));
        }
        handshakes.record_syn(one, at(2_000));
        calls.activate(at(2_010));
        assert!(handshakes.is_needed(one, at(2_060)) && !handshakes.is_needed(one, at(2_061)));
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
                let is_needed = handshakes.is_needed(peer, *now);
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
        handshakes.record_change(at(7_000));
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
