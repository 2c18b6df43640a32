//! The sequence number that each encrypted datagram carries in its nonce. Does no I/O.
//!
//! The 24 bytes of a nonce only have to be unique per key, and the AEAD tag authenticates them. They can therefore identify the
//! sender's incarnation and the datagram's sequence number:
//!
//! ```text
//! incarnation (12 random bytes) | sequence (6 bytes, big endian) | marker (6 bytes)
//! ```
//!
//! An older node that does not know this layout can still decrypt these datagrams. Such a node sends random nonces, which do
//! not end with the marker.

use std::sync::atomic::{AtomicU64, Ordering};

use rand::CryptoRng;

/// Length of the nonce of XChaCha20-Poly1305 in bytes.
pub(crate) const NONCE_BYTES: usize = 24;

const INCARNATION_ID_BYTES: usize = 12;
const SEQUENCE_BYTES: usize = 6;
/// The suffix that marks a nonce with a sequence number. The last byte is the version of the layout.
const SEQUENCE_MARKER: [u8; 6] = *b"weir#\x01";

/// Identifies one run of a process in its datagrams. It has 96 random bits, because two runs with the same ID would reuse
/// nonces.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct IncarnationId([u8; INCARNATION_ID_BYTES]);

impl IncarnationId {
    pub(crate) fn random(rng: &mut impl CryptoRng) -> Self {
        let mut bytes = [0; INCARNATION_ID_BYTES];
        rng.fill_bytes(&mut bytes);
        Self(bytes)
    }
}

/// Identifies a datagram by its sender's incarnation and its sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DatagramId {
    pub(crate) incarnation: IncarnationId,
    /// The sequence number, from 1 and below 2^48: enough for nine years at a million datagrams per second.
    pub(crate) sequence: u64,
}

impl DatagramId {
    pub(crate) fn to_nonce(self) -> [u8; NONCE_BYTES] {
        let [_, _, sequence @ ..] = self.sequence.to_be_bytes();
        let mut nonce = [0; NONCE_BYTES];
        nonce[..INCARNATION_ID_BYTES].copy_from_slice(&self.incarnation.0);
        nonce[INCARNATION_ID_BYTES..][..SEQUENCE_BYTES].copy_from_slice(&sequence);
        nonce[INCARNATION_ID_BYTES + SEQUENCE_BYTES..].copy_from_slice(&SEQUENCE_MARKER);
        nonce
    }

    /// Decodes a nonce. Returns `None` for a random nonce, which lacks the marker.
    pub(crate) fn from_nonce(nonce: &[u8; NONCE_BYTES]) -> Option<Self> {
        let (incarnation, rest) = nonce.split_first_chunk()?;
        let (&[a, b, c, d, e, f], mark) = rest.split_first_chunk::<SEQUENCE_BYTES>()?;
        (mark == SEQUENCE_MARKER).then_some(Self {
            incarnation: IncarnationId(*incarnation),
            sequence: u64::from_be_bytes([0, 0, a, b, c, d, e, f]),
        })
    }
}

/// Assigns sequence numbers to the datagrams that this incarnation encrypts.
#[derive(Debug)]
pub(crate) struct Sequencer {
    incarnation: IncarnationId,
    last_sequence: AtomicU64,
}

impl Sequencer {
    pub(crate) fn new(incarnation: IncarnationId) -> Self {
        Self {
            incarnation,
            last_sequence: AtomicU64::new(0),
        }
    }

    pub(crate) fn incarnation(&self) -> IncarnationId {
        self.incarnation
    }

    /// Returns a unique ID for the next datagram.
    pub(crate) fn next(&self) -> DatagramId {
        DatagramId {
            incarnation: self.incarnation,
            sequence: self.last_sequence.fetch_add(1, Ordering::Relaxed) + 1,
        }
    }

    /// Returns the last sequence number that was assigned.
    pub(crate) fn last_sequence(&self) -> u64 {
        self.last_sequence.load(Ordering::Relaxed)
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
        for sequence in [1, 256, (1 << 48) - 1] {
            let incarnation = IncarnationId::random(&mut rng);
            let stamp = DatagramId {
                incarnation,
                sequence,
            };
            assert_eq!(DatagramId::from_nonce(&stamp.to_nonce()), Some(stamp));
        }
        let mut random = [0; NONCE_BYTES];
        rng.fill_bytes(&mut random);
        assert_eq!(DatagramId::from_nonce(&random), None);
    }

    #[test]
    fn every_datagram_of_a_life_has_a_number_of_its_own() {
        let numbers = Sequencer::new(IncarnationId::random(&mut StdRng::seed_from_u64(1)));
        assert_eq!(
            [numbers.next(), numbers.next()].map(|stamp| stamp.sequence),
            [1, 2]
        );
        assert_eq!(numbers.last_sequence(), 2);
    }
}
