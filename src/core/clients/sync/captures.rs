//! Decodes the client record messages that released nodes sent to each other.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use weir_rules::{Significance, SyncMode, UnixMillis};

use super::{Body, Endpoint, decode, encode};
use crate::clients::peer_query::{Answer, Question};
use crate::decide::Limiter;
use crate::gossip::codec::captures::captures;

/// A few seconds after the captures were made.
const CAPTURED_AT: UnixMillis = UnixMillis(1_798_548_120_933);

fn describe(body: &Body) -> (&'static str, Value) {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    match body {
        Body::Batch {
            stream,
            after,
            records,
        } => (
            "batch",
            json!({ "stream": stream, "after": after, "records": hex(records) }),
        ),
        Body::Ack { stream, after } => ("ack", json!({ "stream": stream, "after": after })),
        Body::Synced { is_ready } => ("synced", json!({ "is_ready": is_ready })),
        Body::SyncedAck => ("synced_ack", json!({})),
        Body::Question { id, bytes } => ("question", json!({ "id": id, "bytes": hex(bytes) })),
        Body::Answer { id, bytes } => ("answer", json!({ "id": id, "bytes": hex(bytes) })),
    }
}

#[test]
fn captured_messages_of_format_1_keep_their_fields_and_their_encoding() {
    let limiter = Limiter::new(Vec::new(), SyncMode::Gossip, Significance::default(), 64);
    let mut types = BTreeSet::new();
    for (name, bytes, expected) in captures("clients-v1") {
        let message = decode(&bytes).unwrap();
        let (body_type, fields) = describe(&message.body);
        types.insert(body_type);
        assert_eq!(
            json!({ "from": message.from, "to": message.to, body_type: fields }),
            expected,
            "{name}"
        );
        let is_payload_valid = match &message.body {
            Body::Batch { stream, records, .. } => limiter.clients().restore(*stream, records, CAPTURED_AT),
            Body::Question { bytes, .. } => Question::decode(bytes).is_some(),
            Body::Answer { bytes, .. } => Answer::decode(bytes).is_some(),
            Body::Ack { .. } | Body::Synced { .. } | Body::SyncedAck => true,
        };
        assert!(is_payload_valid, "{name}");
        let to = Endpoint {
            id: message.to,
            address: ([127, 0, 0, 1], 0).into(),
        };
        assert_eq!(encode(message.from, to, message.body).1, bytes, "{name}");
    }
    assert_eq!(types.len(), 6, "the captures include every type of message");
}
