use proptest::prelude::*;
use weir_rules::{KeyHash, RuleId, Window};

use super::*;
use crate::replica::Generation;

fn any_replica() -> impl Strategy<Value = ReplicaId> {
    ("[a-z][a-z0-9-]{0,20}", any::<u64>()).prop_map(|(node, generation)| ReplicaId {
        node: node.parse().expect("a valid id"),
        generation: Generation(generation),
    })
}

fn any_window() -> impl Strategy<Value = Window> {
    (0..u64::MAX / 2, 1..=WINDOW_MILLIS_MAX).prop_map(|(start, millis)| Window {
        start: UnixMillis(start),
        end: UnixMillis(start + millis),
    })
}

fn any_delta() -> impl Strategy<Value = Delta> {
    let row = (
        proptest::option::of(any_replica()),
        any::<u64>(),
        any_window(),
        any::<u128>(),
        1..=COUNT_MAX,
        any_grants(),
    );
    (
        any_replica(),
        0..LOG_VERSION_MAX / 2,
        proptest::collection::vec(row, 1..20),
        any::<bool>(),
        0..9_u64,
    )
        .prop_map(|(log, after, rows, paused, later)| {
            let rows: Vec<_> = rows
                .into_iter()
                .zip(after + 1..)
                .map(
                    |((subject, rule, window, key, count, grants), version)| DeltaRow {
                        version,
                        subject,
                        key: RowKey {
                            rule: RuleId(rule),
                            window,
                            key: KeyHash(key),
                        },
                        count,
                        grants,
                    },
                )
                .collect();
            let to = after + rows.len() as u64;
            Delta {
                log,
                interval: Interval { after, to },
                complete_at: to + later,
                paused,
                rows,
            }
        })
}

/// Generates grants: usually none, and sometimes the maximum.
fn any_grants() -> impl Strategy<Value = Vec<Grant>> {
    let some = proptest::collection::btree_map(any::<u64>(), 1..=COUNT_MAX, 0..=GRANTS_PER_ROW_MAX);
    let some = some.prop_map(|grants| {
        grants
            .into_iter()
            .map(|(taker, hits)| Grant { taker, hits })
            .collect()
    });
    prop_oneof![Just(Vec::new()), some]
}

fn any_transfer() -> impl Strategy<Value = Transfer> {
    let ask = (0..=COUNT_MAX, 0..=COUNT_MAX, 0..=COUNT_MAX).prop_map(|(a, b, need)| {
        let (held, target) = (a.min(b), a.max(b));
        TransferKind::Ask(TokenRequest { held, target, need })
    });
    let answer = (0..=COUNT_MAX, any::<bool>())
        .prop_map(|(granted, empty)| TransferKind::Answer(TokenReply { granted, empty }));
    let kind = prop_oneof![ask, answer];
    (any::<u64>(), any_window(), any::<u128>(), kind).prop_map(|(rule, window, key, kind)| Transfer {
        key: RowKey {
            rule: RuleId(rule),
            window,
            key: KeyHash(key),
        },
        kind,
    })
}

fn any_digest() -> impl Strategy<Value = Digest> {
    let entry = (
        0..LOG_VERSION_MAX,
        proptest::collection::vec((0..1_000_u64, 1..9_u64), 0..4),
    );
    let logs = proptest::collection::btree_map(any_replica(), entry, 0..10);
    (
        any::<bool>(),
        proptest::option::of(any_replica()),
        proptest::option::of(any_replica()),
        logs,
    )
        .prop_map(|(wants_reply, above, up_to, logs)| Digest {
            wants_reply,
            above,
            up_to,
            entries: logs
                .into_iter()
                .map(|(log, (confirmed, received))| DigestEntry {
                    log,
                    confirmed,
                    received: received
                        .into_iter()
                        .map(|(after, len)| ReceivedInterval {
                            interval: Interval {
                                after,
                                to: after + len,
                            },
                            complete_at: after + 2 * len,
                        })
                        .collect(),
                })
                .collect(),
        })
}

fn any_frame() -> impl Strategy<Value = Frame> {
    let body = prop_oneof![
        proptest::collection::vec(any_delta(), 1..4).prop_map(Body::Deltas),
        any_digest().prop_map(Body::Digest),
        proptest::collection::vec(any_transfer(), 1..20).prop_map(Body::Transfers),
    ];
    (any_replica(), any::<u64>(), body).prop_map(|(sender, at, body)| Frame {
        sender,
        sent_at: UnixMillis(at),
        body,
    })
}

proptest! {
    #[test]
    fn a_frame_survives_the_wire_within_its_stated_size(frame in any_frame()) {
        let bytes = encode(&frame);
        prop_assert_eq!(decode(&bytes).expect("decodes"), frame.clone());
        for version in FRAME_VERSION_MIN..FRAME_VERSION {
            match (encode_as(&frame, version), &frame.body) {
                (Some(old), _) => prop_assert_eq!(decode(&old).expect("decodes"), without_grants(&frame)),
                (None, Body::Deltas(deltas)) => prop_assert!(version == 1 && deltas.len() > 1),
                (None, Body::Digest(_)) => prop_assert!(false, "every version has digests"),
                (None, Body::Transfers(_)) => prop_assert!(version < FRAME_VERSION_TOKENS),
            }
        }
        let row = |row: &DeltaRow, after| {
            let grants = grants_bytes(&row.grants);
            group_header_bytes(row.subject.as_ref()) + row_bytes(row.version - after, row.count) + grants
        };
        let delta = |delta: &Delta| {
            let rows = delta.rows.iter().map(|each| row(each, delta.interval.after));
            delta_overhead_bytes(&delta.log) + rows.sum::<usize>()
        };
        let most = match &frame.body {
            Body::Deltas(deltas) => frame_bytes(&frame.sender) + deltas.iter().map(delta).sum::<usize>(),
            Body::Digest(digest) => {
                digest_bytes(&frame.sender) + digest.entries.iter().map(digest_entry_bytes).sum::<usize>()
            }
            Body::Transfers(transfers) => {
                frame_bytes(&frame.sender) + transfers.iter().map(transfer_bytes).sum::<usize>()
            }
        };
        prop_assert!(bytes.len() <= most);
    }

    #[test]
    fn a_cut_or_lengthened_frame_is_refused(frame in any_frame(), cut in any::<prop::sample::Index>()) {
        let mut bytes = encode(&frame);
        prop_assert!(decode(&bytes[..cut.index(bytes.len())]).is_err());
        bytes.push(0);
        prop_assert!(decode(&bytes).is_err());
    }

    #[test]
    fn no_bytes_make_the_decoder_panic(bytes in proptest::collection::vec(any::<u8>(), 0..2_000)) {
        let _ = decode(&bytes);
        for version in FRAME_VERSION_MIN..=FRAME_VERSION {
            let mut versioned = vec![version];
            versioned.extend(&bytes);
            let _ = decode(&versioned);
        }
    }
}

/// Returns `frame` as versions before 3 encode it: without grants.
fn without_grants(frame: &Frame) -> Frame {
    let mut frame = frame.clone();
    if let Body::Deltas(deltas) = &mut frame.body {
        let rows = deltas.iter_mut().flat_map(|delta| &mut delta.rows);
        rows.for_each(|row| row.grants.clear());
    }
    frame
}

fn delta_of_three_rows(versions: [u64; 2]) -> Frame {
    let replica = ReplicaId {
        node: "a".parse().expect("valid"),
        generation: Generation(1),
    };
    let row = |version, key, rule| DeltaRow {
        version,
        subject: None,
        key: RowKey {
            rule: RuleId(rule),
            window: Window {
                start: UnixMillis(0),
                end: UnixMillis(1),
            },
            key: KeyHash(key),
        },
        count: 1,
        grants: Vec::new(),
    };
    let [first, second] = versions;
    let delta = Delta {
        log: replica.clone(),
        interval: Interval { after: 4, to: 9 },
        complete_at: 9,
        paused: false,
        rows: vec![row(first, 1, 1), row(second, 2, 2), row(second, 3, 1)],
    };
    Frame {
        sender: replica,
        sent_at: UnixMillis(1),
        body: Body::Deltas(vec![delta]),
    }
}

#[test]
fn a_row_in_front_of_its_interval_is_refused() {
    assert!(decode(&encode(&delta_of_three_rows([5, 9]))).is_ok());
    let refused = decode(&encode(&delta_of_three_rows([4, 9])));
    assert!(matches!(
        refused,
        Err(FrameError::Bounds("row outside its interval"))
    ));
}

#[test]
fn rows_that_claim_one_version_read_back_as_they_were_read() {
    let read = decode(&encode(&delta_of_three_rows([5, 6]))).expect("decodes");
    assert_eq!(decode(&encode(&read)).expect("decodes"), read);
}

/// Encodes and decodes a frame of one row with exactly these grants.
fn decode_with_grants(grants: &[(u64, u64)]) -> Result<Frame, FrameError> {
    let mut frame = delta_of_three_rows([5, 9]);
    if let Body::Deltas(deltas) = &mut frame.body {
        let grants = grants.iter().map(|(taker, hits)| Grant {
            taker: *taker,
            hits: *hits,
        });
        deltas[0].rows[1].grants = grants.collect();
    }
    decode(&encode(&frame))
}

#[test]
fn grants_out_of_order_out_of_bounds_or_to_too_many_are_refused() {
    let refused = |grants: &[(u64, u64)]| match decode_with_grants(grants) {
        Err(FrameError::Bounds(reason)) => reason,
        other => panic!("{other:?}"),
    };
    decode_with_grants(&[(1, 1), (2, COUNT_MAX)]).expect("in order");
    assert_eq!(refused(&[(2, 1), (1, 1)]), "grants not sorted");
    assert_eq!(refused(&[(2, 1), (2, 1)]), "grants not sorted");
    assert_eq!(refused(&[(1, 0)]), "count");
    assert_eq!(refused(&[(1, COUNT_MAX + 1)]), "count");
    let takers: Vec<_> = (0..=GRANTS_PER_ROW_MAX as u64).map(|taker| (taker, 1)).collect();
    decode_with_grants(&takers[1..]).expect("as many as there may be");
    assert_eq!(refused(&takers), "takers of a row");
}

#[test]
fn transfers_out_of_bounds_are_refused() {
    let read = |kind| {
        let mut frame = delta_of_three_rows([5, 9]);
        let Body::Deltas(deltas) = &frame.body else {
            unreachable!("it was made as such")
        };
        let key = deltas[0].rows[0].key;
        frame.body = Body::Transfers(vec![Transfer { key, kind }]);
        decode(&encode(&frame))
    };
    let ask = |held, target, need| read(TransferKind::Ask(TokenRequest { held, target, need }));
    let answer = |granted| read(TransferKind::Answer(TokenReply { granted, empty: true }));
    ask(0, 0, 0).expect("an ask for nothing");
    ask(COUNT_MAX, COUNT_MAX, COUNT_MAX).expect("at the bound");
    answer(COUNT_MAX).expect("at the bound");
    for refused in [
        ask(1, 0, 0),
        ask(0, COUNT_MAX + 1, 0),
        ask(0, 1, COUNT_MAX + 1),
        answer(COUNT_MAX + 1),
    ] {
        assert!(matches!(refused, Err(FrameError::Bounds(_))), "{refused:?}");
    }
    let mut none = delta_of_three_rows([5, 9]);
    none.body = Body::Transfers(Vec::new());
    let refused = decode(&encode(&none));
    assert!(matches!(refused, Err(FrameError::Bounds("no transfer"))));
}

#[test]
fn a_hostile_length_is_refused_without_an_allocation() {
    let frame = Frame {
        sender: ReplicaId {
            node: "a".parse().expect("valid"),
            generation: Generation(1),
        },
        sent_at: UnixMillis(1),
        body: Body::Digest(Digest::default()),
    };
    let mut bytes = encode(&frame);
    bytes.truncate(bytes.len() - 1);
    bytes.extend([253, 255, 255, 255, 255, 255, 255, 255, 255]);
    assert!(matches!(decode(&bytes), Err(FrameError::Malformed(_))));
}

/// Returns as many copies of `part`, of `size` bytes each, as fit the largest frame that is sent.
fn repeat_to_fill_frame<T: Clone>(part: &T, overhead: usize, size: usize) -> Vec<T> {
    vec![part.clone(); (FRAME_BYTES_SENT_MAX - overhead) / size]
}

#[test]
fn the_largest_frame_that_is_sent_decodes_whatever_it_is_full_of() {
    let Frame {
        sender,
        sent_at,
        body,
    } = delta_of_three_rows([5, 9]);
    let Body::Deltas(deltas) = body else {
        panic!("a delta")
    };
    let overhead = frame_bytes(&sender);
    let delta = |rows: Vec<DeltaRow>| Delta {
        rows,
        ..deltas[0].clone()
    };
    let row = DeltaRow {
        version: 5,
        ..deltas[0].rows[0].clone()
    };
    // Each row gets a different rule, so each row forms a separate group.
    let alone = repeat_to_fill_frame(
        &row,
        overhead + delta_overhead_bytes(&sender),
        row_bytes(1, 1) + group_header_bytes(None),
    );
    let alone = (0..).zip(alone).map(|(rule, mut row)| {
        row.key.rule = RuleId(rule);
        row
    });
    let grants: Vec<_> = (1..=GRANTS_PER_ROW_MAX as u64)
        .map(|taker| Grant { taker, hits: 1 })
        .collect();
    let decode_with_grants = DeltaRow {
        grants,
        ..row.clone()
    };
    let granting_bytes = row_bytes(1, 1) + grants_bytes(&decode_with_grants.grants);
    let entry = DigestEntry {
        log: sender.clone(),
        confirmed: 1,
        received: Vec::new(),
    };
    let entries = repeat_to_fill_frame(&entry, digest_bytes(&sender), digest_entry_bytes(&entry));
    let entries = (0..).zip(entries).map(|(generation, mut entry)| {
        entry.log.generation = Generation(generation);
        entry
    });
    let transfer = Transfer {
        key: row.key,
        kind: TransferKind::Answer(TokenReply {
            granted: 1,
            empty: false,
        }),
    };
    let one = overhead + delta_overhead_bytes(&sender);
    let bodies = [
        Body::Deltas(vec![delta(repeat_to_fill_frame(&row, one, row_bytes(1, 1)))]),
        Body::Deltas(vec![delta(alone.collect())]),
        Body::Deltas(vec![delta(repeat_to_fill_frame(
            &decode_with_grants,
            one,
            granting_bytes,
        ))]),
        Body::Deltas(repeat_to_fill_frame(
            &delta(Vec::new()),
            overhead,
            delta_overhead_bytes(&sender),
        )),
        Body::Digest(Digest {
            entries: entries.collect(),
            ..Digest::default()
        }),
        Body::Transfers(repeat_to_fill_frame(
            &transfer,
            overhead,
            transfer_bytes(&transfer),
        )),
    ];
    for (place, body) in bodies.into_iter().enumerate() {
        let frame = Frame {
            sender: sender.clone(),
            sent_at,
            body,
        };
        for version in FRAME_VERSION_MIN..=FRAME_VERSION {
            let Some(bytes) = encode_as(&frame, version) else {
                continue;
            };
            if let Err(error) = decode(&bytes) {
                panic!(
                    "body {place} in version {version}, {} bytes: {error}",
                    bytes.len()
                );
            }
        }
    }
}
