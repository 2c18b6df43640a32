//! The snapshot file format: a header, rows as replication frames, and a checksum under the identity key.
//!
//! ```text
//! "weir snapshot 1\n"   written_at: u64 ms   limits: u32 length, JSON
//! frames, each:         u32 length, frame of docs/internals/protocol.md §3 with one delta
//! end:                  u32 0, HMAC-SHA256 of all before
//! ```
//! Numbers are little endian. Frames have their own version, so that a newer node can read the file of an older one. The deltas
//! use a log of generation 0, which no replica has. A row without a subject was counted by the node that wrote the file, and
//! never sent to a peer.

use std::io::{self, Read, Write};

use ring::hmac;
use weir_core::UnixMillis;
use weir_core::gossip::codec::{self, Body, Delta, DeltaRow, FRAME_BYTES_MAX, Frame, Interval};
use weir_core::gossip::sort_snapshot;
use weir_core::replica::{Generation, NodeId, ReplicaId};

use super::SnapshotError;

const MAGIC: &[u8; 16] = b"weir snapshot 1\n";
/// Bytes of the checksum.
pub(super) const CHECKSUM_BYTES: usize = 32;
/// The maximum size of the serialized limit overrides, the same as in gossip.
const LIMIT_CHANGES_BYTES_MAX: usize = 32 << 10;
/// The maximum number of rows per frame. A row takes up to 400 bytes, plus 100 if it starts a new group.
const FRAME_ROWS_MAX: usize = 128;

/// The header of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotHeader {
    /// The time at which the write started.
    pub written_at: UnixMillis,
    /// The runtime limit overrides, in the format in which nodes publish them.
    pub limits: String,
}

/// Returns the HMAC key for snapshot checksums, which only the nodes of one cluster have.
pub(super) fn checksum_key(identity_key: &[u8; 16]) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, identity_key)
}

/// Writes a snapshot.
pub(super) struct Writer<W> {
    out: W,
    checksum: hmac::Context,
    frame_sender_id: ReplicaId,
    written_at: UnixMillis,
    pub(super) bytes_written: u64,
}

impl<W: Write> Writer<W> {
    pub(super) fn new(out: W, key: &hmac::Key, node: NodeId, head: &SnapshotHeader) -> io::Result<Self> {
        let generation = Generation(0);
        let mut writer = Self {
            out,
            checksum: hmac::Context::with_key(key),
            frame_sender_id: ReplicaId { node, generation },
            written_at: head.written_at,
            bytes_written: 0,
        };
        writer.write_bytes(MAGIC)?;
        writer.write_bytes(&head.written_at.0.to_le_bytes())?;
        writer.write_length_prefixed(head.limits.as_bytes())?;
        Ok(writer)
    }

    /// Adds rows, in any order.
    pub(super) fn write_rows(&mut self, mut rows: Vec<DeltaRow>) -> io::Result<()> {
        sort_snapshot(&mut rows);
        for chunk in rows.chunks(FRAME_ROWS_MAX) {
            let numbered = (1..).zip(chunk).map(|(version, row)| DeltaRow {
                version,
                ..row.clone()
            });
            let to = chunk.len() as u64;
            let delta = Delta {
                log: self.frame_sender_id.clone(),
                interval: Interval { after: 0, to },
                complete_at: to,
                paused: false,
                rows: numbered.collect(),
            };
            let frame = codec::encode(&Frame {
                sender: self.frame_sender_id.clone(),
                sent_at: self.written_at,
                body: Body::Deltas(vec![delta]),
            });
            self.write_length_prefixed(&frame)?;
        }
        Ok(())
    }

    /// Appends the end marker and the checksum.
    pub(super) fn finish(mut self) -> io::Result<W> {
        self.write_bytes(&0_u32.to_le_bytes())?;
        self.out.write_all(self.checksum.sign().as_ref())?;
        Ok(self.out)
    }

    fn write_length_prefixed(&mut self, bytes: &[u8]) -> io::Result<()> {
        let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
        self.write_bytes(&length.to_le_bytes())?;
        self.write_bytes(bytes)
    }

    fn write_bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.checksum.update(bytes);
        self.bytes_written += bytes.len() as u64;
        self.out.write_all(bytes)
    }
}

/// Verifies that the `length` bytes of input end with the checksum of the preceding bytes.
pub(super) fn verify_checksum(
    mut bytes: impl Read,
    length: u64,
    key: &hmac::Key,
) -> Result<(), SnapshotError> {
    let signed = length.checked_sub(CHECKSUM_BYTES as u64);
    let mut remaining = signed.ok_or(SnapshotError::Strange)?;
    let mut checksum = hmac::Context::with_key(key);
    let mut buffer = vec![0; 1 << 16];
    while remaining > 0 {
        let chunk_bytes =
            usize::try_from(remaining).map_or(buffer.len(), |remaining| remaining.min(buffer.len()));
        bytes.read_exact(&mut buffer[..chunk_bytes])?;
        checksum.update(&buffer[..chunk_bytes]);
        remaining -= chunk_bytes as u64;
    }
    let mut given = [0; CHECKSUM_BYTES];
    bytes.read_exact(&mut given)?;
    // A constant-time comparison is unnecessary: an attacker who can write the file can also delete it.
    let is_intact = checksum.sign().as_ref() == given;
    is_intact.then_some(()).ok_or(SnapshotError::Checksum)
}

/// Parses a snapshot. It does not verify the checksum, and treats all input as untrusted.
pub struct Reader<R> {
    input: R,
    head: SnapshotHeader,
}

impl<R: Read> Reader<R> {
    /// Reads the header.
    ///
    /// # Errors
    /// The input does not start with a valid header.
    pub fn new(mut bytes: R) -> Result<Self, SnapshotError> {
        let mut magic = [0; MAGIC.len()];
        bytes.read_exact(&mut magic)?;
        if magic != *MAGIC {
            return Err(SnapshotError::Strange);
        }
        let mut written_at = [0; 8];
        bytes.read_exact(&mut written_at)?;
        let limits = read_length_prefixed(&mut bytes, LIMIT_CHANGES_BYTES_MAX)?;
        let limits = String::from_utf8(limits)
            .map_err(|_| SnapshotError::Malformed("runtime changes are not valid UTF-8"))?;
        let written_at = UnixMillis(u64::from_le_bytes(written_at));
        let head = SnapshotHeader { written_at, limits };
        Ok(Self { input: bytes, head })
    }

    /// Returns the header.
    pub fn head(&self) -> &SnapshotHeader {
        &self.head
    }

    /// Returns the next batch of rows, or `None` at the end.
    ///
    /// # Errors
    /// The next bytes are not a valid frame of rows.
    pub fn next_rows(&mut self) -> Result<Option<Vec<DeltaRow>>, SnapshotError> {
        let frame = read_length_prefixed(&mut self.input, FRAME_BYTES_MAX)?;
        if frame.is_empty() {
            return Ok(None);
        }
        let frame =
            codec::decode(&frame).map_err(|_| SnapshotError::Malformed("failed to decode a frame"))?;
        let Body::Deltas(deltas) = frame.body else {
            return Err(SnapshotError::Malformed("a frame contains no rows"));
        };
        Ok(Some(deltas.into_iter().flat_map(|delta| delta.rows).collect()))
    }
}

/// Reads a length-prefixed byte string of at most `bytes_max` bytes.
pub(super) fn read_length_prefixed(mut bytes: impl Read, bytes_max: usize) -> Result<Vec<u8>, SnapshotError> {
    let mut length = [0; 4];
    bytes.read_exact(&mut length)?;
    let length = usize::try_from(u32::from_le_bytes(length)).unwrap_or(usize::MAX);
    if length > bytes_max {
        return Err(SnapshotError::Malformed("a length field exceeds its maximum"));
    }
    let mut found = vec![0; length];
    bytes.read_exact(&mut found)?;
    Ok(found)
}

#[cfg(test)]
pub(super) mod tests {
    use weir_core::gossip::codec::{COUNT_MAX, GRANTS_PER_ROW_MAX, Grant};
    use weir_core::{KeyHash, RowKey, RuleId, Window};

    use super::*;

    const DAY_WINDOW: Window = Window {
        start: UnixMillis(1_767_571_200_000),
        end: UnixMillis(1_767_657_600_000),
    };

    /// Returns `count` rows of the maximum size. Every third row has no subject, like a row that was never sent to a peer.
    pub(in crate::snapshot) fn sample_rows(count: u64) -> Vec<DeltaRow> {
        let row = |n: u64| DeltaRow {
            version: 0,
            subject: (!n.is_multiple_of(3)).then(|| ReplicaId {
                node: "x".repeat(64).parse().unwrap(),
                generation: Generation(u64::MAX - n),
            }),
            key: RowKey {
                rule: RuleId(u64::MAX - n),
                window: DAY_WINDOW,
                key: KeyHash(u128::MAX - u128::from(n)),
            },
            count: COUNT_MAX,
            grants: (0..GRANTS_PER_ROW_MAX as u64)
                .map(|taker| Grant {
                    taker: u64::MAX - 16 + taker,
                    hits: COUNT_MAX,
                })
                .collect(),
        };
        (0..count).map(row).collect()
    }

    fn encoded_snapshot(count: u64) -> Vec<u8> {
        let head = SnapshotHeader {
            written_at: UnixMillis(7),
            limits: "[]".to_owned(),
        };
        let mut writer =
            Writer::new(Vec::new(), &checksum_key(&[1; 16]), "a".parse().unwrap(), &head).unwrap();
        writer.write_rows(sample_rows(count)).unwrap();
        writer.finish().unwrap()
    }

    fn decode_rows(bytes: &[u8]) -> Result<Vec<DeltaRow>, SnapshotError> {
        let mut reader = Reader::new(bytes)?;
        assert_eq!(reader.head().written_at, UnixMillis(7));
        let mut all = Vec::new();
        while let Some(rows) = reader.next_rows()? {
            all.extend(rows);
        }
        Ok(all)
    }

    #[test]
    fn the_largest_rows_read_back_as_they_were_written() {
        let bytes = encoded_snapshot(300);
        verify_checksum(&bytes[..], bytes.len() as u64, &checksum_key(&[1; 16])).unwrap();
        let mut found = decode_rows(&bytes).unwrap();
        found.iter_mut().for_each(|row| row.version = 0);
        let mut expected = sample_rows(300);
        let order = |row: &DeltaRow| row.key.key;
        found.sort_by_key(order);
        expected.sort_by_key(order);
        assert_eq!(found, expected);
    }

    #[test]
    fn no_changed_byte_and_no_other_cluster_passes_the_checksum_and_no_bytes_make_the_reader_panic() {
        let bytes = encoded_snapshot(2);
        let checked =
            |bytes: &[u8], secret| verify_checksum(bytes, bytes.len() as u64, &checksum_key(&[secret; 16]));
        assert!(matches!(checked(&bytes, 2), Err(SnapshotError::Checksum)));
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 0x41;
            checked(&changed, 1).unwrap_err();
            let _ = Reader::new(&changed[..]).and_then(|mut reader| reader.next_rows());
            checked(&bytes[..at], 1).unwrap_err();
            let short = Reader::new(&bytes[..at]).and_then(|mut reader| reader.next_rows());
            assert!(short.is_err() || at >= bytes.len() - CHECKSUM_BYTES - 4);
        }
    }
}
