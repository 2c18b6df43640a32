//! Names the replica for which a frame of token replies is meant.
//!
//! A reply carries a total of tokens but no recipient, so the next process at that address could spend them again. The name
//! travels as one more reply, for a rule that does not exist. Versions up to 0.8.0 find no such row, and skip it.

use weir_rules::{KeyHash, RowKey, RuleId};

use super::zero_grant;
use crate::gossip::codec::{Transfer, TransferKind};

const RECIPIENT_RULE: RuleId = RuleId(u64::MAX);

/// Returns the transfer that must start each frame of `transfers` for the replica with the hash `recipient`, if any is a reply.
pub(crate) fn recipient_header(transfers: &[Transfer], recipient: u64) -> Option<Transfer> {
    let reply = transfers
        .iter()
        .find(|it| matches!(it.kind, TransferKind::Answer(_)))?;
    Some(Transfer {
        key: RowKey {
            rule: RECIPIENT_RULE,
            window: reply.key.window,
            key: KeyHash(recipient.into()),
        },
        kind: TransferKind::Answer(zero_grant(false)),
    })
}

/// Returns whether `frame` is meant for the replica with the hash `me`, or `None` if it names no recipient.
pub(crate) fn is_recipient(frame: &[Transfer], me: u64) -> Option<bool> {
    let header = frame.first().filter(|it| it.key.rule == RECIPIENT_RULE)?;
    Some(header.key.key == KeyHash(me.into()))
}
