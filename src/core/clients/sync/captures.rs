//! Decodes the client record messages that released nodes sent to each other.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use weir_rules::{GossipSendThresholds, SyncMode, UnixMillis};

use super::{MessageBody, SyncPeer, decode, encode};
use crate::clients::peer_query::{PeerReply, SurveyQuery};
use crate::decide::Limiter;
use crate::gossip::codec::captures::load_frame_captures;

/// A few seconds after the captures were made.
const CAPTURED_AT: UnixMillis = UnixMillis(1_798_548_120_933);

fn message_kind_and_json(body: &MessageBody) -> (&'static str, Value) {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    match body {
        MessageBody::Batch {
            stream,
            after,
            records,
        } => (
            "batch",
            json!({ "stream": stream, "after": after, "records": hex(records) }),
        ),
        MessageBody::Ack { stream, after } => ("ack", json!({ "stream": stream, "after": after })),
        MessageBody::InitialSyncDone {
            is_sender_ready: is_ready,
        } => ("synced", json!({ "is_ready": is_ready })),
        MessageBody::InitialSyncDoneAck => ("synced_ack", json!({})),
        MessageBody::Query { id, bytes } => ("question", json!({ "id": id, "bytes": hex(bytes) })),
        MessageBody::Reply { id, bytes } => ("answer", json!({ "id": id, "bytes": hex(bytes) })),
    }
}

#[test]
fn captured_messages_of_format_1_keep_their_fields_and_their_encoding() {
    let limiter = Limiter::new(Vec::new(), SyncMode::Gossip, GossipSendThresholds::default(), 64);
    let mut types = BTreeSet::new();
    for (name, bytes, expected) in load_frame_captures("clients-v1") {
        let message = decode(&bytes).unwrap();
        let (body_type, fields) = message_kind_and_json(&message.body);
        types.insert(body_type);
        assert_eq!(
            json!({ "from": message.sender_id, "to": message.recipient_id, body_type: fields }),
            expected,
            "{name}"
        );
        let is_payload_valid = match &message.body {
            MessageBody::Batch { stream, records, .. } => {
                limiter.clients().restore_records(*stream, records, CAPTURED_AT)
            }
            MessageBody::Query { bytes, .. } => SurveyQuery::decode(bytes).is_some(),
            MessageBody::Reply { bytes, .. } => PeerReply::decode(bytes).is_some(),
            MessageBody::Ack { .. }
            | MessageBody::InitialSyncDone { .. }
            | MessageBody::InitialSyncDoneAck => true,
        };
        assert!(is_payload_valid, "{name}");
        let to = SyncPeer {
            id: message.recipient_id,
            address: ([127, 0, 0, 1], 0).into(),
        };
        assert_eq!(encode(message.sender_id, to, message.body).1, bytes, "{name}");
    }
    assert_eq!(types.len(), 6, "the captures include every type of message");
}
