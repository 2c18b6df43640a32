//! Decodes frames of versions 4 and 5 that released nodes sent to each other. `tests/commands/frames.rs` covers versions 1 to 3.
//!
//! A JSON file beside each folder has the fields of its captures, named as in `docs/internals/protocol.md`. Neither may change.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde_json::{Map, Value, json};
use weir_rules::RowKey;

use super::{
    GrantStatus, LeaseMessage, decode_confirmations, decode_leases, encode_confirmations, encode_leases,
};
use crate::lease::bucket::balance::PoolShape;
use crate::replica::ReplicaId;

/// Builds a JSON object of the named fields of a struct, and of additional entries. `key=field` names a field whose key in
/// the captures differs.
macro_rules! fields {
    (@get $value:ident $name:ident) => { $value.$name };
    (@get $value:ident $name:ident $field:ident) => { $value.$field };
    ($value:ident: $($name:ident $(= $field:ident)?)* $(; $key:literal: $more:expr)*) => {
        json!({ $(stringify!($name): fields!(@get $value $name $($field)?),)* $($key: $more,)* })
    };
}

/// Returns the name, bytes and fields of each capture in `folder`.
pub(crate) fn load_frame_captures(folder: &str) -> Vec<(String, Vec<u8>, Value)> {
    let directory =
        Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../cluster-tests/frames/{folder}"));
    let contents = fs::read(directory.with_extension("json")).unwrap();
    let contents: Map<String, Value> = serde_json::from_slice(&contents).unwrap();
    assert_eq!(contents.len(), fs::read_dir(&directory).unwrap().count());
    let captures = contents.into_iter().map(|(name, fields)| {
        let bytes = fs::read(directory.join(format!("{name}.bin"))).unwrap();
        (name, bytes, fields)
    });
    captures.collect()
}

fn describe_sender(sender: &ReplicaId) -> Value {
    json!({ "node": sender.node.as_str(), "generation": sender.generation.0 })
}

fn with_row_key_fields(mut fields: Value, row: &RowKey) -> Value {
    fields["rule"] = format!("{:016x}", row.rule.0).into();
    fields["window_start"] = row.window.start.0.into();
    fields["window_millis"] = (row.window.end.0 - row.window.start.0).into();
    fields["key"] = format!("{:032x}", row.key.0).into();
    fields
}

/// Returns the name of the message's type, and its fields.
fn describe_message(message: LeaseMessage) -> (&'static str, Value) {
    let shape = |shape: PoolShape| fields!(shape: capacity rate=tokens_per_period period_millis);
    let verdict = |verdict| match verdict {
        GrantStatus::Partial => json!({ "partial": {} }),
        GrantStatus::Complete => json!({ "complete": {} }),
        GrantStatus::Exhausted { count_max: most } => json!({ "exhausted": { "most": most } }),
        GrantStatus::Recall { keep, preempts } => json!({ "recall": { "keep": keep, "preempts": preempts } }),
    };
    match message {
        LeaseMessage::LeaseReport(report) => (
            "report",
            fields!(report: serial=report_serial term room=effective_limit count=admitted_hits lease=lease_ceiling covered
                wanted=wanted_ceiling next_cost=first_uncovered_cost has_mixed_costs is_conditional=depends_on_other_limits is_request),
        ),
        LeaseMessage::Grant(grant) => (
            "grant",
            fields!(grant: serial=acknowledged_report_serial term lease=lease_ceiling others=other_nodes_hits; "verdict":
                verdict(grant.status)),
        ),
        LeaseMessage::PoolReport(report) => (
            "pool_report",
            fields!(report: serial term round=recall_round used=used_capacity charged=charged_tokens unused=unused_lease
                granted=granted_total next_cost=next_waiter_cost nanos_to_full idle_millis
                has_mixed_costs has_queued=has_queued_requests needs_decision is_closing=is_closing_lease; "shape":
                shape(report.shape); "wanted": report.demand),
        ),
        LeaseMessage::PoolGrant(grant) => (
            "pool_grant",
            fields!(grant: serial=acknowledged_serial term granted=granted_total charged=charged_tokens nanos_to_full
                denied_before=deny_before_serial available=available_capacity may_keep=may_keep_unused
                is_closed=is_lease_closed;
                "others": grant.used_by_others),
        ),
        LeaseMessage::PoolRecall(recall) => (
            "pool_recall",
            fields!(recall: round; "shape": shape(recall.shape)),
        ),
    }
}

#[test]
fn captured_frames_of_version_4_keep_their_fields_and_their_encoding() {
    let mut has_heard = BTreeSet::new();
    for (name, bytes, expected) in load_frame_captures("v4") {
        let frame = decode_confirmations(&bytes).unwrap();
        has_heard.extend(frame.confirmations.iter().map(|entry| entry.heard.is_some()));
        let entries = frame.confirmations.iter();
        let entries: Vec<_> = entries
            .map(|entry| with_row_key_fields(fields!(entry: count heard), &entry.key))
            .collect();
        let sender = describe_sender(&frame.sender);
        let described = json!({ "sender": sender, "sent_at": frame.sent_at.0, "confirmations": entries });
        assert_eq!(described, expected, "{name}");
        assert_eq!(encode_confirmations(&frame), bytes, "{name}");
    }
    assert_eq!(has_heard.len(), 2, "the captures include requests and answers");
}

#[test]
fn captured_frames_of_version_5_keep_their_fields_and_their_encoding() {
    let mut types = BTreeSet::new();
    for (name, bytes, expected) in load_frame_captures("v5") {
        let frame = decode_leases(&bytes).unwrap();
        let describe = |(row, message): &(RowKey, LeaseMessage)| {
            let (name, mut fields) = describe_message(*message);
            if let Some(refunds) = message.refunds() {
                fields["refunds"] = fields!(refunds: pending refunded);
            }
            types.insert(name);
            with_row_key_fields(json!({ name: fields }), row)
        };
        let messages: Vec<_> = frame.messages.iter().map(describe).collect();
        let sender = describe_sender(&frame.sender);
        let mut described = fields!(frame: probe=probe_timestamp echo=echoed_timestamp padding=padding_bytes; "sender": sender; "sent_at": frame.sent_at.0; "messages": messages);
        if let Some(condition) = frame.sender_health {
            described["condition"] = (condition as u8).into();
        }
        assert_eq!(described, expected, "{name}");
        assert_eq!(encode_leases(&frame), bytes, "{name}");
    }
    assert_eq!(types.len(), 5, "the captures include every type of message");
}
