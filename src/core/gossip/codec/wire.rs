//! The wire format of each frame version, and its validation.

use bincode::config::{Configuration, Limit, LittleEndian, Varint};
use bincode::{Decode, Encode};
use weir_rules::{KeyHash, RowKey, RuleId, UnixMillis, Window};

use super::{
    Body, COUNT_MAX, Delta, DeltaRow, Digest, DigestEntry, FRAME_BYTES_MAX, Frame, FrameError,
    GRANTS_PER_ROW_MAX, Grant, Interval, LOG_VERSION_MAX, ReceivedInterval, Transfer, TransferKind, Version,
    WINDOW_MILLIS_MAX,
};
use crate::bounded::{TokenReply, TokenRequest};
use crate::replica::{Generation, ReplicaId};

type WireConfig = Configuration<LittleEndian, Varint, Limit<FRAME_BYTES_MAX>>;

fn wire_config() -> WireConfig {
    bincode::config::standard().with_limit::<FRAME_BYTES_MAX>()
}

#[derive(Encode, Decode)]
pub(super) struct WireReplica {
    node: String,
    generation: u64,
}

#[derive(Encode, Decode)]
pub(super) struct WireFrame<Body> {
    sender: WireReplica,
    sent_at: u64,
    body: Body,
}

#[derive(Encode, Decode)]
pub(super) enum BodyV1 {
    Delta(WireDelta<WireRowGroup>),
    Digest(WireDigest),
}

#[derive(Encode, Decode)]
pub(super) enum BodyV2 {
    Deltas(Vec<WireDelta<WireRowGroup>>),
    Digest(WireDigest),
}

#[derive(Encode, Decode)]
pub(super) enum BodyV3 {
    Deltas(Vec<WireDelta<WireRowGroupV3>>),
    Digest(WireDigest),
    Transfers(Vec<WireTransfer>),
}

#[derive(Encode, Decode)]
pub(super) struct WireDelta<Group> {
    log_owner: Option<WireReplica>,
    interval: Interval,
    complete_at_version: u64,
    is_paused_with_more: bool,
    groups: Vec<Group>,
}

#[derive(Encode, Decode)]
pub(super) struct WireRowGroup {
    count_owner: Option<WireReplica>,
    rule: [u8; 8],
    window_start: u64,
    window_millis: u64,
    rows: Vec<WireRow>,
}

#[derive(Encode, Decode)]
struct WireRow {
    key: [u8; 16],
    version_offset: u64,
    count: u64,
}

/// A group of rows in version 3, with the grants of their subject.
#[derive(Encode, Decode)]
pub(super) struct WireRowGroupV3 {
    group: WireRowGroup,
    grants: Vec<WireGrant>,
}

#[derive(Encode, Decode)]
struct WireGrant {
    row_index: u32,
    recipient: u64,
    hits: u64,
}

impl From<WireRowGroup> for WireRowGroupV3 {
    fn from(group: WireRowGroup) -> Self {
        let grants = Vec::new();
        Self { group, grants }
    }
}

impl From<WireRowGroupV3> for WireRowGroup {
    fn from(v3: WireRowGroupV3) -> Self {
        v3.group
    }
}

#[derive(Encode, Decode)]
pub(super) struct WireTransfer {
    rule: [u8; 8],
    window_start: u64,
    window_millis: u64,
    key: [u8; 16],
    kind: WireTransferKind,
}

#[derive(Encode, Decode)]
enum WireTransferKind {
    Request { held: u64, target: u64, need: u64 },
    Reply { granted: u64, empty: bool },
}

#[derive(Encode, Decode)]
pub(super) struct WireDigest {
    wants_reply: bool,
    above: Option<WireReplica>,
    up_to: Option<WireReplica>,
    entries: Vec<WireDigestEntry>,
}

#[derive(Encode, Decode)]
struct WireDigestEntry {
    log_owner: WireReplica,
    contiguous_version: u64,
    received_intervals: Vec<ReceivedInterval>,
}

/// Appends the encoding of `wire` to `bytes`.
pub(super) fn encode_into(wire: &impl Encode, bytes: &mut Vec<u8>) {
    bincode::encode_into_std_write(wire, bytes, bincode::config::standard())
        .expect("writing to a Vec does not fail and every field has a plain encoding");
}

/// Decodes `bytes`, and rejects trailing bytes.
pub(super) fn decode_exact<W: Decode<()>>(bytes: &[u8]) -> Result<W, FrameError> {
    let (wire, used): (W, usize) = bincode::decode_from_slice(bytes, wire_config())?;
    if used == bytes.len() {
        Ok(wire)
    } else {
        Err(FrameError::Bounds("trailing bytes"))
    }
}

/// Reads the start of `bytes`, and returns it with its length.
pub(super) fn decode_prefix<W: Decode<()>>(bytes: &[u8]) -> Result<(W, usize), FrameError> {
    Ok(bincode::decode_from_slice(bytes, wire_config())?)
}

/// Converts `frame` to version 1; `None` if it has more than one delta, or transfers.
pub(super) fn to_v1(frame: &Frame) -> Option<WireFrame<BodyV1>> {
    let body = match &frame.body {
        Body::Deltas(deltas) => match deltas.as_slice() {
            [delta] => BodyV1::Delta(delta_to_wire(delta, &frame.sender)),
            _ => return None,
        },
        Body::Digest(digest) => BodyV1::Digest(digest_to_wire(digest)),
        Body::Transfers(_) => return None,
    };
    Some(wrap_body(frame, body))
}

/// Converts `frame` to version 2; `None` if it has transfers.
pub(super) fn to_v2(frame: &Frame) -> Option<WireFrame<BodyV2>> {
    let body = match &frame.body {
        Body::Deltas(deltas) => BodyV2::Deltas(deltas_to_wire(deltas, &frame.sender)),
        Body::Digest(digest) => BodyV2::Digest(digest_to_wire(digest)),
        Body::Transfers(_) => return None,
    };
    Some(wrap_body(frame, body))
}

/// Converts `frame` to version 3.
pub(super) fn to_v3(frame: &Frame) -> WireFrame<BodyV3> {
    let body = match &frame.body {
        Body::Deltas(deltas) => BodyV3::Deltas(deltas_to_wire(deltas, &frame.sender)),
        Body::Digest(digest) => BodyV3::Digest(digest_to_wire(digest)),
        Body::Transfers(transfers) => BodyV3::Transfers(transfers.iter().map(transfer_to_wire).collect()),
    };
    wrap_body(frame, body)
}

/// Validates and converts a frame of version 1.
pub(super) fn from_v1(wire: WireFrame<BodyV1>) -> Result<Frame, FrameError> {
    frame_from_wire(wire, |body, sender| {
        Ok(match body {
            BodyV1::Delta(delta) => Body::Deltas(vec![delta_from_wire(delta, sender)?]),
            BodyV1::Digest(digest) => Body::Digest(digest_from_wire(digest)?),
        })
    })
}

/// Validates and converts a frame of version 2.
pub(super) fn from_v2(wire: WireFrame<BodyV2>) -> Result<Frame, FrameError> {
    frame_from_wire(wire, |body, sender| {
        Ok(match body {
            BodyV2::Deltas(deltas) => deltas_from_wire(deltas, sender)?,
            BodyV2::Digest(digest) => Body::Digest(digest_from_wire(digest)?),
        })
    })
}

/// Validates and converts a frame of version 3.
pub(super) fn from_v3(wire: WireFrame<BodyV3>) -> Result<Frame, FrameError> {
    frame_from_wire(wire, |body, sender| {
        Ok(match body {
            BodyV3::Deltas(deltas) => deltas_from_wire(deltas, sender)?,
            BodyV3::Digest(digest) => Body::Digest(digest_from_wire(digest)?),
            BodyV3::Transfers(transfers) if transfers.is_empty() => {
                return Err(FrameError::Bounds("no transfer"));
            }
            BodyV3::Transfers(transfers) => {
                let transfers = transfers.iter().map(transfer_from_wire);
                Body::Transfers(transfers.collect::<Result<_, _>>()?)
            }
        })
    })
}

fn wrap_body<B>(frame: &Frame, body: B) -> WireFrame<B> {
    WireFrame {
        sender: replica_to_wire(&frame.sender),
        sent_at: frame.sent_at.0,
        body,
    }
}

fn frame_from_wire<B>(
    wire: WireFrame<B>,
    check: impl FnOnce(B, &ReplicaId) -> Result<Body, FrameError>,
) -> Result<Frame, FrameError> {
    let sender = replica_from_wire(&wire.sender)?;
    let body = check(wire.body, &sender)?;
    Ok(Frame {
        sender,
        sent_at: UnixMillis(wire.sent_at),
        body,
    })
}

fn digest_to_wire(digest: &Digest) -> WireDigest {
    WireDigest {
        wants_reply: digest.wants_reply,
        above: digest.above.as_ref().map(replica_to_wire),
        up_to: digest.up_to.as_ref().map(replica_to_wire),
        entries: digest.entries.iter().map(entry_to_wire).collect(),
    }
}

fn deltas_to_wire<G: From<WireRowGroupV3>>(deltas: &[Delta], sender: &ReplicaId) -> Vec<WireDelta<G>> {
    deltas.iter().map(|delta| delta_to_wire(delta, sender)).collect()
}

/// A group under construction: the rows that share a subject, rule and window.
struct GroupBuilder<'a> {
    header: (Option<&'a ReplicaId>, RuleId, Window),
    rows: Vec<WireRow>,
    grants: Vec<WireGrant>,
}

fn delta_to_wire<G: From<WireRowGroupV3>>(delta: &Delta, sender: &ReplicaId) -> WireDelta<G> {
    let mut groups: Vec<GroupBuilder<'_>> = Vec::new();
    for row in &delta.rows {
        let wire = WireRow {
            key: row.key.key.0.to_le_bytes(),
            version_offset: row.version.saturating_sub(delta.interval.after),
            count: row.count,
        };
        let header = (row.subject.as_ref(), row.key.rule, row.key.window);
        let known = groups.iter().position(|group| group.header == header);
        let at = known.unwrap_or_else(|| {
            groups.push(GroupBuilder {
                header,
                rows: Vec::new(),
                grants: Vec::new(),
            });
            groups.len() - 1
        });
        let GroupBuilder { rows, grants, .. } = &mut groups[at];
        let index = u32::try_from(rows.len()).expect("a frame holds fewer rows");
        rows.push(wire);
        grants.extend(row.grants.iter().map(|grant| WireGrant {
            row_index: index,
            recipient: grant.taker,
            hits: grant.hits,
        }));
    }
    let groups = groups.into_iter().map(|GroupBuilder { header, rows, grants }| {
        let (subject, rule, window) = header;
        let group = WireRowGroup {
            count_owner: subject.map(replica_to_wire),
            rule: rule.0.to_le_bytes(),
            window_start: window.start.0,
            window_millis: window.end.0.saturating_sub(window.start.0),
            rows,
        };
        WireRowGroupV3 { group, grants }.into()
    });
    WireDelta {
        log_owner: (delta.log != *sender).then(|| replica_to_wire(&delta.log)),
        interval: delta.interval,
        complete_at_version: delta.complete_at,
        is_paused_with_more: delta.paused,
        groups: groups.collect(),
    }
}

fn transfer_to_wire(transfer: &Transfer) -> WireTransfer {
    let RowKey { rule, window, key } = transfer.key;
    WireTransfer {
        rule: rule.0.to_le_bytes(),
        window_start: window.start.0,
        window_millis: window.end.0.saturating_sub(window.start.0),
        key: key.0.to_le_bytes(),
        kind: match transfer.kind {
            TransferKind::Ask(TokenRequest { held, target, need }) => {
                WireTransferKind::Request { held, target, need }
            }
            TransferKind::Answer(TokenReply { granted, empty }) => WireTransferKind::Reply { granted, empty },
        },
    }
}

fn entry_to_wire(entry: &DigestEntry) -> WireDigestEntry {
    WireDigestEntry {
        log_owner: replica_to_wire(&entry.log),
        contiguous_version: entry.confirmed,
        received_intervals: entry.received.clone(),
    }
}

pub(super) fn replica_to_wire(replica: &ReplicaId) -> WireReplica {
    WireReplica {
        node: replica.node.as_str().to_owned(),
        generation: replica.generation.0,
    }
}

fn deltas_from_wire<G: Into<WireRowGroupV3>>(
    deltas: Vec<WireDelta<G>>,
    sender: &ReplicaId,
) -> Result<Body, FrameError> {
    if deltas.is_empty() {
        return Err(FrameError::Bounds("no delta"));
    }
    let deltas = deltas.into_iter().map(|delta| delta_from_wire(delta, sender));
    deltas.collect::<Result<_, _>>().map(Body::Deltas)
}

fn delta_from_wire<G: Into<WireRowGroupV3>>(
    wire: WireDelta<G>,
    sender: &ReplicaId,
) -> Result<Delta, FrameError> {
    let interval = check_interval(wire.interval)?;
    if wire.complete_at_version < interval.to {
        return Err(FrameError::Bounds("complete before its own end"));
    }
    let groups: Vec<WireRowGroupV3> = wire.groups.into_iter().map(Into::into).collect();
    let mut rows = Vec::with_capacity(groups.iter().map(|v3| v3.group.rows.len()).sum());
    for WireRowGroupV3 { group, grants } in groups {
        let first = rows.len();
        let subject = group.count_owner.as_ref().map(replica_from_wire).transpose()?;
        let window = check_window(group.window_start, group.window_millis)?;
        let rule = RuleId(u64::from_le_bytes(group.rule));
        for row in group.rows {
            let version = interval.after.checked_add(row.version_offset);
            let version = version.filter(|version| interval.after < *version && *version <= interval.to);
            rows.push(DeltaRow {
                version: version.ok_or(FrameError::Bounds("row outside its interval"))?,
                subject: subject.clone(),
                key: RowKey {
                    rule,
                    window,
                    key: KeyHash(u128::from_le_bytes(row.key)),
                },
                count: check_count(row.count)?,
                grants: Vec::new(),
            });
        }
        for grant in grants {
            let row = rows[first..].get_mut(grant.row_index as usize);
            grant_from_wire(row.ok_or(FrameError::Bounds("grant of no row"))?, &grant)?;
        }
    }
    // Two rows may have the same version. Even then, the result must not depend on the order of the groups.
    rows.sort_by(|a, b| {
        let rest = |row: &DeltaRow| (row.key, row.count);
        let rest = || rest(a).cmp(&rest(b)).then_with(|| a.grants.cmp(&b.grants));
        let tie = || a.subject.cmp(&b.subject).then_with(rest);
        a.version.cmp(&b.version).then_with(tie)
    });
    let log = wire.log_owner.as_ref().map(replica_from_wire).transpose()?;
    Ok(Delta {
        log: log.unwrap_or_else(|| sender.clone()),
        interval,
        complete_at: check_version(wire.complete_at_version)?,
        paused: wire.is_paused_with_more,
        rows,
    })
}

/// Adds a grant to `row`. A row's grants must be sorted by recipient, and duplicates are rejected.
fn grant_from_wire(row: &mut DeltaRow, wire: &WireGrant) -> Result<(), FrameError> {
    if row.grants.len() >= GRANTS_PER_ROW_MAX {
        return Err(FrameError::Bounds("takers of a row"));
    }
    if row.grants.last().is_some_and(|last| last.taker >= wire.recipient) {
        return Err(FrameError::Bounds("grants not sorted"));
    }
    row.grants.push(Grant {
        taker: wire.recipient,
        hits: check_count(wire.hits)?,
    });
    Ok(())
}

fn transfer_from_wire(wire: &WireTransfer) -> Result<Transfer, FrameError> {
    let key = RowKey {
        rule: RuleId(u64::from_le_bytes(wire.rule)),
        window: check_window(wire.window_start, wire.window_millis)?,
        key: KeyHash(u128::from_le_bytes(wire.key)),
    };
    let kind = match wire.kind {
        WireTransferKind::Request { held, target, need } => {
            if held > target || target.max(need) > COUNT_MAX {
                return Err(FrameError::Bounds("ask"));
            }
            TransferKind::Ask(TokenRequest { held, target, need })
        }
        WireTransferKind::Reply { granted, .. } if granted > COUNT_MAX => {
            return Err(FrameError::Bounds("grant"));
        }
        WireTransferKind::Reply { granted, empty } => TransferKind::Answer(TokenReply { granted, empty }),
    };
    Ok(Transfer { key, kind })
}

fn digest_from_wire(wire: WireDigest) -> Result<Digest, FrameError> {
    let entries = wire.entries.into_iter().map(|entry| {
        let received = entry.received_intervals.into_iter().map(check_received);
        let received = received.collect::<Result<Vec<_>, _>>()?;
        Ok(DigestEntry {
            log: replica_from_wire(&entry.log_owner)?,
            confirmed: check_version(entry.contiguous_version)?,
            received,
        })
    });
    let entries = entries.collect::<Result<Vec<_>, FrameError>>()?;
    if !entries.is_sorted_by(|a, b| a.log < b.log) {
        return Err(FrameError::Bounds("digest not sorted"));
    }
    Ok(Digest {
        wants_reply: wire.wants_reply,
        above: wire.above.as_ref().map(replica_from_wire).transpose()?,
        up_to: wire.up_to.as_ref().map(replica_from_wire).transpose()?,
        entries,
    })
}

pub(super) fn replica_from_wire(wire: &WireReplica) -> Result<ReplicaId, FrameError> {
    let node = wire.node.parse().map_err(|_| FrameError::Bounds("node id"))?;
    Ok(ReplicaId {
        node,
        generation: Generation(wire.generation),
    })
}

fn check_interval(interval: Interval) -> Result<Interval, FrameError> {
    if interval.after >= interval.to {
        return Err(FrameError::Bounds("empty interval"));
    }
    check_version(interval.to).map(|_| interval)
}

fn check_version(version: Version) -> Result<Version, FrameError> {
    if version <= LOG_VERSION_MAX {
        Ok(version)
    } else {
        Err(FrameError::Bounds("version"))
    }
}

fn check_received(received: ReceivedInterval) -> Result<ReceivedInterval, FrameError> {
    check_interval(received.interval)?;
    if received.complete_at < received.interval.to {
        return Err(FrameError::Bounds("complete before its own end"));
    }
    Ok(received)
}

pub(super) fn check_window(start: u64, millis: u64) -> Result<Window, FrameError> {
    if !(1..=WINDOW_MILLIS_MAX).contains(&millis) {
        return Err(FrameError::Bounds("window length"));
    }
    let end = start.checked_add(millis);
    let end = end.ok_or(FrameError::Bounds("window end"))?;
    Ok(Window {
        start: UnixMillis(start),
        end: UnixMillis(end),
    })
}

fn check_count(count: u64) -> Result<u64, FrameError> {
    if (1..=COUNT_MAX).contains(&count) {
        Ok(count)
    } else {
        Err(FrameError::Bounds("count"))
    }
}
