//! Keeps the member list small enough for one membership message. This module does no I/O.
//!
//! chitchat sends its whole digest in every handshake, and panics if the digest fills the 65,507 bytes of a message. chitchat
//! learns of new members only from the digests of peers. Once the member list is full, this module therefore removes unknown
//! members from incoming digests.

use chitchat::{ChitchatId, Deserializable, Serializable};

use crate::transport::fragment::MESSAGE_BYTES_MAX;

/// The maximum size of a digest. The rest of a message is reserved for its header, and the cluster ID or a small delta.
const DIGEST_BYTES_MAX: usize = MESSAGE_BYTES_MAX - 1_024;
/// The size of a digest entry without its ID: a heartbeat and two versions.
const DIGEST_ENTRY_FIXED_BYTES: usize = 24;
/// The first bytes of every chitchat message: the magic number and the protocol version. The message type comes next.
const CHITCHAT_MESSAGE_PREFIX: [u8; 3] = [0x53, 0xb0, 0];
const SYN_MESSAGE_TAG: u8 = 0;
const SYN_ACK_MESSAGE_TAG: u8 = 1;

/// Returns the size of the digest that lists `members`.
pub(crate) fn digest_size_bytes<'a>(members: impl Iterator<Item = &'a ChitchatId>) -> usize {
    let sizes = members.map(|id| id.serialized_len() + DIGEST_ENTRY_FIXED_BYTES);
    sizes.sum()
}

/// Removes unknown members from the digest in `message` if they would not fit in this node's member list. `used_bytes` is the
/// digest size of the members that are already known. Returns the number of removed members, or `None` if the message is
/// malformed.
pub(crate) fn remove_excess_members(
    message: &mut Vec<u8>,
    used_bytes: usize,
    is_known: impl Fn(&ChitchatId) -> bool,
) -> Option<u16> {
    let mut remaining = DIGEST_BYTES_MAX.saturating_sub(used_bytes);
    let (&kind, mut rest) = message.strip_prefix(&CHITCHAT_MESSAGE_PREFIX)?.split_first()?;
    if message.len() <= remaining || !matches!(kind, SYN_MESSAGE_TAG | SYN_ACK_MESSAGE_TAG) {
        return Some(0);
    }
    let listed = u16::deserialize(&mut rest).ok()?;
    let (mut entries, mut removed) = (Vec::new(), 0);
    for _ in 0..listed {
        let start = rest;
        let id = ChitchatId::deserialize(&mut rest).ok()?;
        rest = rest.get(DIGEST_ENTRY_FIXED_BYTES..)?;
        let entry = start.get(..start.len() - rest.len())?;
        let added_bytes = if is_known(&id) { 0 } else { entry.len() };
        if added_bytes <= remaining {
            remaining -= added_bytes;
            entries.extend_from_slice(entry);
        } else {
            removed += 1;
        }
    }
    let count = (listed - removed).serialize_to_vec();
    *message = [&CHITCHAT_MESSAGE_PREFIX[..], &[kind], &count, &entries, rest].concat();
    Some(removed)
}

#[cfg(test)]
pub(crate) mod tests {
    use std::collections::BTreeSet;
    use std::net::{Ipv6Addr, SocketAddr};
    use std::ops::Range;

    use chitchat::ChitchatMessage;
    use proptest::prelude::*;

    use super::*;

    /// An IPv6 address. A test member with this address takes 87 bytes in a digest.
    const IPV6: SocketAddr = SocketAddr::new(std::net::IpAddr::V6(Ipv6Addr::LOCALHOST), 9);

    fn test_chitchat_id(address: SocketAddr, number: u16) -> ChitchatId {
        let name = format!("shop-gateway-weir-7d9f8c6b5d-{number:05}");
        ChitchatId::new(name, 1, address)
    }

    /// Encodes a SYN, the first message of a chitchat handshake, with the cluster ID `weir`.
    pub(crate) fn encode_test_syn(address: SocketAddr, members: Range<u16>) -> Vec<u8> {
        let mut message = [&CHITCHAT_MESSAGE_PREFIX[..], &[SYN_MESSAGE_TAG]].concat();
        (members.end - members.start).serialize(&mut message);
        for number in members {
            test_chitchat_id(address, number).serialize(&mut message);
            message.extend([1_u64, 0, 0].into_iter().flat_map(u64::to_le_bytes));
        }
        "weir".to_owned().serialize(&mut message);
        message
    }

    #[test]
    fn members_are_accepted_until_the_digest_is_full_and_known_ones_always() {
        let fitting = u16::try_from(DIGEST_BYTES_MAX / 87).unwrap();
        let known: BTreeSet<_> = (0..fitting - 1)
            .map(|number| test_chitchat_id(IPV6, number))
            .collect();
        let used = digest_size_bytes(known.iter());
        for (listed, removed) in [(fitting, 0), (fitting + 1, 1), (fitting + 9, 9)] {
            let mut message = encode_test_syn(IPV6, 0..listed);
            assert_eq!(
                remove_excess_members(&mut message, used, |id| known.contains(id)),
                Some(removed)
            );
            assert_eq!(message, encode_test_syn(IPV6, 0..fitting));
            assert_eq!(
                ChitchatMessage::deserialize(&mut &*message)
                    .unwrap()
                    .serialize_to_vec(),
                message
            );
        }
    }

    proptest! {
        #[test]
        fn a_damaged_digest_never_panics(at in 0..270_usize, byte: u8, length in 0..280_usize) {
            let mut message = encode_test_syn(IPV6, 0..3);
            message[at] = byte;
            message.truncate(length);
            let removed = remove_excess_members(&mut message, DIGEST_BYTES_MAX, |_| false);
            prop_assert!(removed.is_none_or(|removed| removed <= 3));
        }
    }
}
