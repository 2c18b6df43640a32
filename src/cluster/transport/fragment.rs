//! The plaintext format of a datagram, and the fragmentation of membership messages.
//!
//! Does no I/O. The first byte of a plaintext is its channel: a replication frame (which always fits), a whole membership message, or
//! a fragment of one. chitchat's messages can reach 65,507 bytes, and some overlay networks drop IP fragments, so this module
//! splits and reassembles them.
//!
//! Reassembly never stores more than [`Reassembly::BYTES_MAX`], whatever the input.

use std::net::SocketAddr;
use std::time::Duration;

use thiserror::Error;

const CHANNEL_FRAME: u8 = 0;
const CHANNEL_MESSAGE: u8 = 1;
const CHANNEL_FRAGMENT: u8 = 2;

/// Largest membership message in bytes: chitchat fills at most the payload of one UDP datagram.
pub const MESSAGE_BYTES_MAX: usize = 65_507;
/// Longest header in bytes: channel, message id, index, count.
pub const HEADER_BYTES_MAX: usize = 7;
/// First byte of the plaintext that carries a replication frame.
pub const FRAME_HEADER: &[u8] = &[CHANNEL_FRAME];

/// The parsed content of a decrypted datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DatagramContent<'a> {
    /// A replication frame.
    Frame(&'a [u8]),
    /// A whole membership message.
    Message(&'a [u8]),
    /// A fragment of a membership message.
    Fragment(Fragment<'a>),
}

/// A part of a membership message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fragment<'a> {
    /// The message ID, unique per sender while fragments of the message may be in flight.
    pub message: u32,
    /// The position of this fragment in the message; less than `count`.
    pub index: u8,
    /// The number of fragments in the message; at least 1.
    pub count: u8,
    /// The message bytes in this fragment.
    pub payload: &'a [u8],
}

/// The error for a plaintext with an unknown channel or a malformed fragment header.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("unknown channel or malformed fragment header")]
pub struct ContentError;

/// Parses `plaintext` according to its channel byte.
///
/// # Errors
/// [`ContentError`] for an unknown channel, or a fragment that is truncated or has an index out of range.
pub fn parse_datagram_content(plaintext: &[u8]) -> Result<DatagramContent<'_>, ContentError> {
    match plaintext.split_first() {
        Some((&CHANNEL_FRAME, frame)) => Ok(DatagramContent::Frame(frame)),
        Some((&CHANNEL_MESSAGE, message)) => Ok(DatagramContent::Message(message)),
        Some((&CHANNEL_FRAGMENT, fragment)) => parse_fragment(fragment).map(DatagramContent::Fragment),
        _ => Err(ContentError),
    }
}

fn parse_fragment(bytes: &[u8]) -> Result<Fragment<'_>, ContentError> {
    let (id, rest) = bytes.split_first_chunk::<4>().ok_or(ContentError)?;
    let (&[index, count], payload) = rest.split_first_chunk::<2>().ok_or(ContentError)?;
    if index >= count || payload.is_empty() {
        return Err(ContentError);
    }
    Ok(Fragment {
        message: u32::from_be_bytes(*id),
        index,
        count,
        payload,
    })
}

/// The error for a membership message that needs more than 255 fragments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("membership message of {0} bytes exceeds the maximum of 255 fragments")]
pub struct MessageTooLong(pub usize);

/// Splits `message` into plaintexts of at most `plaintext_bytes_max`, each returned as its header and payload. A message that
/// fits is not fragmented, and does not use `id`.
///
/// # Errors
/// [`MessageTooLong`] if it needs more than 255 fragments.
pub fn split_message(
    message: &[u8],
    id: u32,
    plaintext_bytes_max: usize,
) -> Result<impl Iterator<Item = (PlaintextHeader, &[u8])>, MessageTooLong> {
    let whole = message.len() < plaintext_bytes_max;
    let chunk_bytes = match plaintext_bytes_max.saturating_sub(HEADER_BYTES_MAX) {
        _ if whole => plaintext_bytes_max,
        0 => return Err(MessageTooLong(message.len())),
        chunk_bytes => chunk_bytes,
    };
    // A whole message may be empty, and is still one piece.
    let count = u8::try_from(message.len().div_ceil(chunk_bytes).max(1))
        .map_err(|_| MessageTooLong(message.len()))?;
    let piece = move |index: u8| {
        let start = usize::from(index) * chunk_bytes;
        let payload = message.get(start..message.len().min(start + chunk_bytes));
        let header = match whole {
            true => PlaintextHeader::for_whole_message(),
            false => PlaintextHeader::for_fragment(id, index, count),
        };
        (header, payload.unwrap_or_default())
    };
    Ok((0..count).map(piece))
}

/// The channel byte and optional fragment header that precede a payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlaintextHeader {
    bytes: [u8; HEADER_BYTES_MAX],
    length: usize,
}

impl PlaintextHeader {
    fn for_whole_message() -> Self {
        Self {
            bytes: [CHANNEL_MESSAGE, 0, 0, 0, 0, 0, 0],
            length: 1,
        }
    }

    fn for_fragment(message: u32, index: u8, count: u8) -> Self {
        let [a, b, c, d] = message.to_be_bytes();
        Self {
            bytes: [CHANNEL_FRAGMENT, a, b, c, d, index, count],
            length: HEADER_BYTES_MAX,
        }
    }

    /// Returns the encoded header.
    #[must_use]
    pub fn as_slice(&self) -> &[u8] {
        self.bytes.get(..self.length).unwrap_or_default()
    }
}

/// Reassembles fragmented membership messages.
#[derive(Debug, Default)]
pub struct Reassembly {
    // Oldest first. `MESSAGES_MAX` keeps it short enough that a linear scan is faster than an index.
    partials: Vec<PartialMessage>,
    buffered_bytes: usize,
    expired_message_count: u64,
}

#[derive(Debug)]
struct PartialMessage {
    from: SocketAddr,
    message_id: u32,
    started_at: Duration,
    fragments: Vec<Option<Box<[u8]>>>,
    missing_fragment_count: usize,
    payload_bytes: usize,
}

impl Reassembly {
    /// The maximum memory use in bytes, including bookkeeping: sixteen of the largest messages.
    pub const BYTES_MAX: usize = 1 << 20;
    /// The maximum number of incomplete messages per address. chitchat has one or two handshakes in flight.
    pub const MESSAGES_PER_PEER_MAX: usize = 4;
    /// The maximum total number of incomplete messages.
    pub const MESSAGES_MAX: usize = 256;
    /// How long an incomplete message is retained: many round trips, but far less than chitchat's failure timeout.
    pub const AGE_MAX: Duration = Duration::from_secs(2);

    /// Adds `fragment`, received from `from` at the monotonic time `now`, and returns the message that it completes, if any.
    /// Ignores duplicates, and fragments that contradict earlier ones. Evicts the oldest messages when a bound is reached.
    pub fn insert(&mut self, from: SocketAddr, fragment: Fragment<'_>, now: Duration) -> Option<Vec<u8>> {
        self.expire(now);
        let known = |partial: &PartialMessage| partial.from == from && partial.message_id == fragment.message;
        let index = match self.partials.iter().position(known) {
            Some(index) => index,
            None => self.start_message(from, fragment, now),
        };
        let partial = self.partials.get_mut(index)?;
        let added = partial.add_fragment(fragment)?;
        self.buffered_bytes += added;
        if partial.payload_bytes > MESSAGE_BYTES_MAX {
            self.remove(index);
            return None;
        }
        if partial.missing_fragment_count == 0 {
            return Some(self.remove(index).concat());
        }
        while self.buffered_bytes > Self::BYTES_MAX {
            self.remove_oldest(|_| true);
        }
        None
    }

    /// Returns the number of incomplete messages that were discarded.
    #[must_use]
    pub fn expired(&self) -> u64 {
        self.expired_message_count
    }

    fn start_message(&mut self, from: SocketAddr, fragment: Fragment<'_>, now: Duration) -> usize {
        let of_peer = |partial: &PartialMessage| partial.from == from;
        if self.partials.iter().filter(|partial| of_peer(partial)).count() >= Self::MESSAGES_PER_PEER_MAX {
            self.remove_oldest(of_peer);
        }
        if self.partials.len() >= Self::MESSAGES_MAX {
            self.remove_oldest(|_| true);
        }
        let partial = PartialMessage::new(from, fragment, now);
        self.buffered_bytes += partial.memory_bytes();
        self.partials.push(partial);
        self.partials.len() - 1
    }

    fn expire(&mut self, now: Duration) {
        let stale = |partial: &PartialMessage| now.saturating_sub(partial.started_at) > Self::AGE_MAX;
        while self.partials.first().is_some_and(stale) {
            self.remove_oldest(|_| true);
        }
    }

    fn remove_oldest(&mut self, predicate: impl Fn(&PartialMessage) -> bool) {
        if let Some(index) = self.partials.iter().position(predicate) {
            self.remove(index);
            self.expired_message_count += 1;
        }
    }

    fn remove(&mut self, index: usize) -> PartialMessage {
        let partial = self.partials.remove(index);
        self.buffered_bytes -= partial.memory_bytes();
        partial
    }
}

impl PartialMessage {
    fn new(from: SocketAddr, fragment: Fragment<'_>, now: Duration) -> Self {
        let count = usize::from(fragment.count);
        Self {
            from,
            message_id: fragment.message,
            started_at: now,
            fragments: vec![None; count],
            missing_fragment_count: count,
            payload_bytes: 0,
        }
    }

    /// Stores the fragment and returns its length, or `None` if it is a duplicate or contradicts earlier fragments.
    fn add_fragment(&mut self, fragment: Fragment<'_>) -> Option<usize> {
        if self.fragments.len() != usize::from(fragment.count) {
            return None;
        }
        let part = self.fragments.get_mut(usize::from(fragment.index))?;
        if part.is_some() {
            return None;
        }
        *part = Some(fragment.payload.into());
        self.missing_fragment_count -= 1;
        self.payload_bytes += fragment.payload.len();
        Some(fragment.payload.len())
    }

    fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.fragments.len() * size_of::<Option<Box<[u8]>>>() + self.payload_bytes
    }

    fn concat(self) -> Vec<u8> {
        let mut message = Vec::with_capacity(self.payload_bytes);
        for part in self.fragments.into_iter().flatten() {
            message.extend_from_slice(&part);
        }
        message
    }
}

#[cfg(test)]
mod tests;
