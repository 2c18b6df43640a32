//! The sequence number that each encrypted datagram carries as its nonce.
//!
//! Pure. The 24 bytes of a nonce only have to differ from those of all others under the same key, and the seal
//! vouches for them. So they can say who sealed a datagram, and which of its datagrams it is:
//!
//! ```text
//! life (12 random bytes) | number (6 bytes, big endian) | mark (6 bytes)
//! ```
//!
//! A node that does not know of this opens such a datagram like any other, and its own nonces, which are random, do not
//! end with the mark.

use std::sync::atomic::{AtomicU64, Ordering};

use rand::CryptoRng;

/// Length of the nonce of XChaCha20-Poly1305 in bytes.
pub(crate) const NONCE_BYTES: usize = 24;

const LIFE_BYTES: usize = 12;
const NUMBER_BYTES: usize = 6;
/// The last byte is the version of this layout.
const MARK: [u8; 6] = *b"weir#\x01";

/// One run of a process, as its datagrams name it. 96 random bits, since two lives of the same name would use the same nonces.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Life([u8; LIFE_BYTES]);

impl Life {
    pub(crate) fn random(rng: &mut impl CryptoRng) -> Self {
        let mut bytes = [0; LIFE_BYTES];
        rng.fill_bytes(&mut bytes);
        Self(bytes)
    }
}

/// Which datagram of which life.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    pub(crate) life: Life,
    /// From 1, below 2^48: enough for nine years at a million a second.
    pub(crate) number: u64,
}

impl Stamp {
    pub(crate) fn to_nonce(self) -> [u8; NONCE_BYTES] {
        let [_, _, number @ ..] = self.number.to_be_bytes();
        let mut nonce = [0; NONCE_BYTES];
        nonce[..LIFE_BYTES].copy_from_slice(&self.life.0);
        nonce[LIFE_BYTES..][..NUMBER_BYTES].copy_from_slice(&number);
        nonce[LIFE_BYTES + NUMBER_BYTES..].copy_from_slice(&MARK);
        nonce
    }

    /// What `nonce` says; `None` for a random one.
    pub(crate) fn from_nonce(nonce: &[u8; NONCE_BYTES]) -> Option<Self> {
        let (life, rest) = nonce.split_first_chunk()?;
        let (&[a, b, c, d, e, f], mark) = rest.split_first_chunk::<NUMBER_BYTES>()?;
        (mark == MARK).then_some(Self {
            life: Life(*life),
            number: u64::from_be_bytes([0, 0, a, b, c, d, e, f]),
        })
    }
}

/// Numbers what this life seals.
#[derive(Debug)]
pub(crate) struct Numbers {
    life: Life,
    newest: AtomicU64,
}

impl Numbers {
    pub(crate) fn of(life: Life) -> Self {
        Self {
            life,
            newest: AtomicU64::new(0),
        }
    }

    pub(crate) fn life(&self) -> Life {
        self.life
    }

    /// A stamp that no other datagram has.
    pub(crate) fn next(&self) -> Stamp {
        Stamp {
            life: self.life,
            number: self.newest.fetch_add(1, Ordering::Relaxed) + 1,
        }
    }

    /// The last number given.
    pub(crate) fn newest(&self) -> u64 {
        self.newest.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngCore as _, SeedableRng as _};

    use super::*;

    #[test]
    fn a_nonce_says_the_stamp_that_it_was_made_of_and_a_random_one_says_nothing() {
        let mut rng = StdRng::seed_from_u64(1);
        for number in [1, 256, (1 << 48) - 1] {
            let life = Life::random(&mut rng);
            let stamp = Stamp { life, number };
            assert_eq!(Stamp::from_nonce(&stamp.to_nonce()), Some(stamp));
        }
        let mut random = [0; NONCE_BYTES];
        rng.fill_bytes(&mut random);
        assert_eq!(Stamp::from_nonce(&random), None);
    }

    #[test]
    fn every_datagram_of_a_life_has_a_number_of_its_own() {
        let numbers = Numbers::of(Life::random(&mut StdRng::seed_from_u64(1)));
        assert_eq!([numbers.next(), numbers.next()].map(|stamp| stamp.number), [1, 2]);
        assert_eq!(numbers.newest(), 2);
    }
}
