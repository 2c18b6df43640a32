//! The wire codec: the only place where bincode decodes bytes from the network.
//!
//! Every length is bounded before it is allocated, and every value is validated here, so the results need no further checks.
//! `docs/internals/protocol.md` specifies each field.

mod confirmation;
mod lease;
mod size;
mod wire;

#[cfg(test)]
pub(crate) mod captures;
#[cfg(test)]
mod tests;

use bincode::{Decode, Encode};
use thiserror::Error;
use weir_rules::{RowKey, UnixMillis};

use crate::bounded::{TokenReply, TokenRequest};
use crate::replica::ReplicaId;

pub use confirmation::{
    CONFIRMATION_BYTES_MAX, Confirmation, ConfirmationFrame, FRAME_VERSION_CONFIRMATIONS,
    decode_confirmations, encode_confirmations, is_confirmation_frame,
};
pub(crate) use lease::{
    ArbiterLayout, GrantStatus, LEASE_HEADER_BYTES_MAX, LeaseFrame, LeaseGrant, LeaseMessage, LeaseReport,
    NodeHealth, decode_leases, encode_leases, lease_message_bytes,
};
pub use lease::{describe_lease_frame, is_lease_frame};
pub use size::{
    delta_overhead_bytes, digest_bytes, digest_entry_bytes, frame_bytes, grants_bytes, group_header_bytes,
    row_bytes, transfer_bytes,
};
pub use weir_rules::{FRAME_VERSION_LEASES, FRAME_VERSION_MIN, FRAME_VERSION_NEWEST, WINDOW_MILLIS_MAX};

/// The newest version for rows, digests and transfers. It is sent once every live peer supports it.
pub const FRAME_VERSION: u8 = 3;

/// The first version that supports token transfers for bounded rows, and their grants.
pub const FRAME_VERSION_TOKENS: u8 = 3;

/// The most bytes that a decoded frame may occupy: the size limit of a UDP datagram.
pub const FRAME_BYTES_MAX: usize = 65_536;

/// The maximum size in bytes of an outgoing frame. Receivers limit the size of a frame after decoding, and decoding expands a
/// frame to less than three times the size that the `size` module computes.
pub const FRAME_BYTES_SENT_MAX: usize = FRAME_BYTES_MAX / 3;

/// The largest count that a replica may report for a row: the capacity of a row's packed counter.
pub const COUNT_MAX: u64 = (1 << 40) - 1;

/// The highest log version that a frame may contain. A log that grows by a million versions per second needs nine years to
/// reach it. The value is low enough that arithmetic on versions cannot overflow.
pub const LOG_VERSION_MAX: Version = 1 << 48;

/// The maximum number of replicas to which one replica can grant tokens of one row. A row with that many grants takes 400 bytes
/// and still fits in any frame. A node seldom requests tokens from more than three peers.
pub const GRANTS_PER_ROW_MAX: usize = 16;

/// A position in a replica's version log. Versions are contiguous and start at 1; 0 means "nothing yet".
pub type Version = u64;

/// A half-open range `(after, to]` of a version log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct Interval {
    /// The last version before the interval.
    pub after: Version,
    /// The last version in the interval.
    pub to: Version,
}

/// An interval of a log that was received but is not confirmed yet, and the version needed to confirm it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct ReceivedInterval {
    /// The received versions.
    pub interval: Interval,
    /// The interval can be confirmed only once the log is held up to this version. See [`Delta::complete_at`].
    pub complete_at: Version,
}

/// The contents of one datagram.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// The sending replica. It is trusted because the datagram was authenticated, whatever its source address.
    pub sender: ReplicaId,
    /// The sender's wall clock.
    pub sent_at: UnixMillis,
    /// The payload.
    pub body: Body,
}

/// The payload of a frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    /// Rows: one delta in version 1, at least one in later ones.
    Deltas(Vec<Delta>),
    /// A summary of the log versions that the sender holds.
    Digest(Digest),
    /// Token requests and replies; at least one. Requires version 3.
    Transfers(Vec<Transfer>),
}

/// The rows in one interval of a version log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delta {
    /// The replica that owns the log.
    pub log: ReplicaId,
    /// The interval of the log that the rows cover.
    pub interval: Interval,
    /// The interval is complete only once the receiver holds the log up to this version. A row that changes again moves from
    /// the interval to a later version, which is at most this one.
    pub complete_at: Version,
    /// Whether the sender truncated its reply and has more rows of this log. The receiver must request the rest.
    pub paused: bool,
    /// The rows, in ascending order of version.
    pub rows: Vec<DeltaRow>,
}

/// One row on the wire.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeltaRow {
    /// The row's version in the log.
    pub version: Version,
    /// The replica that owns the count, or `None` for the log's owner. It is set when the log's owner adopted the row from a
    /// dead replica.
    pub subject: Option<ReplicaId>,
    /// The counter that the row belongs to.
    pub key: RowKey,
    /// The count of the replica that owns the row; 1 to [`COUNT_MAX`].
    pub count: u64,
    /// The part of the count that the subject granted to other replicas: at most [`GRANTS_PER_ROW_MAX`] grants, sorted by recipient.
    /// Versions before 3 omit it.
    pub grants: Vec<Grant>,
}

/// The tokens of one row that the owner of the count granted to another replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Grant {
    /// The recipient's [`crate::bounded::replica_hash`]. A hash is used because the node that receives the frame may not know
    /// the recipient.
    pub taker: u64,
    /// The cumulative tokens granted; 1 to [`COUNT_MAX`].
    pub hits: u64,
}

/// One message of a token transfer between the sender of a frame and its receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transfer {
    /// The row.
    pub key: RowKey,
    /// The request or reply.
    pub kind: TransferKind,
}

/// A request or reply about the tokens of one row. No number exceeds [`COUNT_MAX`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransferKind {
    /// The sender requests tokens from the receiver.
    Ask(TokenRequest),
    /// The sender's total grant to the receiver, and whether it has tokens left.
    Answer(TokenReply),
}

/// One page of the summary of the log versions that a replica holds.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Digest {
    /// Whether the receiver should reply with its own digest.
    pub wants_reply: bool,
    /// The exclusive lower bound of the replicas whose logs this page covers; `None` for the first page.
    pub above: Option<ReplicaId>,
    /// The inclusive upper bound of the replica IDs that this page covers; `None` for the last page. If a log in this range is
    /// not listed, the sender holds none of it.
    pub up_to: Option<ReplicaId>,
    /// The logs, sorted by replica.
    pub entries: Vec<DigestEntry>,
}

/// The versions that a replica holds of one log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DigestEntry {
    /// The replica that owns the log.
    pub log: ReplicaId,
    /// The version up to which the log is held without gaps.
    pub confirmed: Version,
    /// The intervals received beyond `confirmed`. A peer may omit these intervals from a repair if it can supply all requested
    /// versions.
    pub received: Vec<ReceivedInterval>,
}

/// The reason why received bytes are not a valid frame. An invalid frame changes no state.
#[derive(Debug, Error)]
pub enum FrameError {
    /// This node does not support the frame's version.
    #[error("unsupported frame version {0}; this node supports up to {FRAME_VERSION_NEWEST}")]
    Version(u8),
    /// The bytes cannot be decoded.
    #[error("malformed frame: {0}")]
    Malformed(#[from] bincode::error::DecodeError),
    /// A decoded value is out of bounds.
    #[error("frame out of bounds: {0}")]
    Bounds(&'static str),
}

impl FrameError {
    /// Returns a short label for metrics.
    #[must_use]
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Version(_) => "version",
            Self::Malformed(_) => "malformed",
            Self::Bounds(_) => "bounds",
        }
    }
}

/// Encodes `frame` in the newest version.
#[must_use]
pub fn encode(frame: &Frame) -> Vec<u8> {
    encode_as(frame, FRAME_VERSION).expect("the newest version says everything")
}

/// Encodes `frame` in `version`: a version byte, then bincode 2 with variable-length integers. Returns `None` if that version
/// cannot represent it: version 1 has one delta per frame, and transfers require version 3. Versions before 3 omit grants.
#[must_use]
pub fn encode_as(frame: &Frame, version: u8) -> Option<Vec<u8>> {
    let mut bytes = vec![version];
    match version {
        1 => wire::encode_into(&wire::to_v1(frame)?, &mut bytes),
        2 => wire::encode_into(&wire::to_v2(frame)?, &mut bytes),
        3 => wire::encode_into(&wire::to_v3(frame), &mut bytes),
        _ => return None,
    }
    Some(bytes)
}

/// Reads one frame.
///
/// # Errors
/// Any input that [`encode_as`] cannot have produced: unknown version, malformed, trailing bytes, or a value
/// out of bounds.
pub fn decode(bytes: &[u8]) -> Result<Frame, FrameError> {
    let (&version, rest) = bytes.split_first().ok_or(FrameError::Bounds("empty"))?;
    match version {
        1 => wire::from_v1(wire::decode_exact(rest)?),
        2 => wire::from_v2(wire::decode_exact(rest)?),
        3 => wire::from_v3(wire::decode_exact(rest)?),
        _ => Err(FrameError::Version(version)),
    }
}
