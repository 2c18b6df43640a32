//! Frames of version 5: lease messages, and the probes that measure round-trip times.

use bincode::{Decode, Encode};
use weir_rules::{KeyHash, RowKey, RuleId, UnixMillis};

use super::wire::{self, WireReplica};
use super::{COUNT_MAX, FRAME_VERSION_LEASES, FrameError, WINDOW_MILLIS_MAX};
use crate::lease::bucket::balance::PoolShape;
use crate::lease::pool::{PoolGrant, PoolRecall, PoolReport, TokenHolds};
use crate::replica::ReplicaId;

/// The maximum size of the lease header in bytes, excluding [`super::frame_bytes`] and the messages. The header has two
/// timestamps, followed by either the padding length or the sender's health, its arbiter layout and the mark of its departure.
pub(crate) const LEASE_HEADER_BYTES_MAX: usize = 2 * 10 + 5;

/// The state of one row on a node, sent to an arbiter. All counts are cumulative for the window.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct LeaseReport {
    /// Increases with every report of the node. The newest report wins.
    pub(crate) report_serial: u64,
    /// Increases whenever the node lowers its lease. The node ignores grants for an earlier term.
    pub(crate) term: u64,
    /// The limit minus the weighted hits of the previous window.
    pub(crate) effective_limit: u64,
    /// The hits that the node has admitted.
    pub(crate) admitted_hits: u64,
    /// The node's current lease.
    pub(crate) lease_ceiling: u64,
    /// `admitted_hits` plus the cost of the waiting requests that fit in the lease.
    pub(crate) covered: u64,
    /// `admitted_hits` plus the cost of all waiting requests.
    pub(crate) wanted_ceiling: u64,
    /// The cost of the first waiting request that does not fit in the lease.
    pub(crate) first_uncovered_cost: u64,
    /// Whether the waiting requests that do not fit in the lease have different costs.
    pub(crate) has_mixed_costs: bool,
    /// Whether another limit may still deny some of the waiting requests.
    pub(crate) depends_on_other_limits: bool,
    /// Whether the node wants a reply, either to raise its lease to `wanted_ceiling` or to renew the lease in advance.
    pub(crate) is_request: bool,
}

/// An arbiter's reply to a report, or its recall of unused hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct LeaseGrant {
    /// The serial of the newest report that the arbiter has received; zero if it has none.
    pub(crate) acknowledged_report_serial: u64,
    /// The term of the newest report that the arbiter has received.
    pub(crate) term: u64,
    /// The node's lease in `term`.
    pub(crate) lease_ceiling: u64,
    /// The hits that other nodes have admitted or are certain to admit.
    pub(crate) other_nodes_hits: u64,
    pub(crate) status: GrantStatus,
}

/// The state of a request for a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Encode, Decode)]
pub(crate) enum GrantStatus {
    /// The request is partly served, and the arbiter is recalling other leases for the rest.
    Partial,
    /// The request is fully served.
    Complete,
    /// The limit is reached: the node's count cannot exceed `count_max`.
    Exhausted { count_max: u64 },
    /// The node must give back all but `keep` unused hits, and report. If `preempts` is set, the hits of waiting requests count
    /// as unused.
    Recall { keep: u64, preempts: bool },
}

/// One message about a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Encode, Decode)]
pub(crate) enum LeaseMessage {
    LeaseReport(LeaseReport),
    Grant(LeaseGrant),
    PoolReport(PoolReport),
    PoolGrant(PoolGrant),
    PoolRecall(PoolRecall),
}

impl LeaseMessage {
    /// Returns the refunds of a report that has any.
    pub(super) fn refunds(&self) -> Option<TokenHolds> {
        match self {
            Self::PoolReport(report) if report.token_holds != TokenHolds::default() => {
                Some(report.token_holds)
            }
            _ => None,
        }
    }

    pub(crate) fn is_request(&self) -> bool {
        matches!(
            self,
            Self::LeaseReport(LeaseReport { is_request: true, .. }) | Self::PoolReport(_)
        )
    }

    pub(crate) fn is_recall(&self) -> bool {
        match self {
            Self::Grant(grant) => matches!(grant.status, GrantStatus::Recall { .. }),
            _ => matches!(self, Self::PoolRecall(_)),
        }
    }
}

/// The sender's ability to serve leases, stated in the first byte of the padding. Version 0.3.0 neither sets nor reads it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum NodeHealth {
    #[default]
    Ready = 1,
    /// The sender has recently stalled or lagged, so other nodes arbitrate.
    Recovering = 2,
    /// The sender is recovering and also reads its datagrams late. The sender keeps using its leases, and requests should not
    /// wait for its replies.
    Lagging = 3,
}

/// The scheme that the sender uses to choose arbiters among the members. It is encoded in the second byte of a frame's padding.
/// A zero or missing byte means the default layout, which has one group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ArbiterLayout(u8);

impl ArbiterLayout {
    const LEGACY_BIT: u8 = 0x80;

    /// Creates a layout. The limit on cluster size keeps `groups` below 128, the largest number that can be encoded. A legacy
    /// layout compares greater than all other layouts.
    pub(crate) fn new(groups: usize, is_legacy: bool) -> Self {
        let further = u8::try_from(groups.saturating_sub(1)).unwrap_or(u8::MAX);
        Self(further.min(!Self::LEGACY_BIT) | if is_legacy { Self::LEGACY_BIT } else { 0 })
    }

    pub(crate) fn group_count(self) -> usize {
        usize::from(self.0 & !Self::LEGACY_BIT) + 1
    }

    /// Returns whether arbiters are chosen as in version 0.3.0.
    pub(crate) fn is_legacy(self) -> bool {
        self.0 & Self::LEGACY_BIT != 0
    }
}

/// The contents of a datagram of version 5.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LeaseFrame {
    pub(crate) sender: ReplicaId,
    pub(crate) sent_at: UnixMillis,
    /// A timestamp that the receiver must echo at once.
    pub(crate) probe_timestamp: Option<u64>,
    /// The echoed timestamp of a probe from the receiver.
    pub(crate) echoed_timestamp: Option<u64>,
    pub(crate) messages: Vec<(RowKey, LeaseMessage)>,
    pub(crate) sender_health: Option<NodeHealth>,
    /// The sender's arbiter layout. Sent only together with `sender_health`.
    pub(crate) layout: ArbiterLayout,
    /// Whether the sender has finished its requests and is shutting down. Sent only together with `sender_health`.
    pub(crate) is_sender_leaving: bool,
    /// Bytes that test whether the path carries large datagrams.
    pub(crate) padding_bytes: usize,
}

#[derive(Encode, Decode)]
struct WireLeaseFrame {
    sender: WireReplica,
    sent_at: u64,
    probe_timestamp: Option<u64>,
    echoed_timestamp: Option<u64>,
    messages: Vec<WireMessage>,
    padding: Vec<u8>,
}

#[derive(Encode, Decode)]
struct WireMessage {
    rule: [u8; 8],
    window_start: u64,
    window_millis: u64,
    key: [u8; 16],
    message: LeaseMessage,
}

/// The refunds of one message on the wire: the message's index, and the fields of its [`TokenHolds`]. A frame's padding
/// contains a list of these tuples, after the health and layout bytes.
type WireRefunds = (u64, u64, u64);

/// The most bytes that one [`WireRefunds`] adds to a frame. This includes the growth of the length prefixes of the list and the
/// padding.
const REFUNDS_BYTES_MAX: usize = 3 + 2 * 9 + 3 + 2;

impl WireMessage {
    fn new(row: &RowKey, message: LeaseMessage) -> Self {
        Self {
            rule: row.rule.0.to_le_bytes(),
            window_start: row.window.start.0,
            window_millis: row.window.end.0.saturating_sub(row.window.start.0),
            key: row.key.0.to_le_bytes(),
            message,
        }
    }

    fn validate(&self) -> Result<(RowKey, LeaseMessage), FrameError> {
        let is_valid = match self.message {
            LeaseMessage::LeaseReport(report) => {
                let is_ordered = report.admitted_hits <= report.covered
                    && report.covered <= report.lease_ceiling.min(report.wanted_ceiling);
                let amounts = [
                    report.effective_limit,
                    report.lease_ceiling,
                    report.wanted_ceiling,
                    report.first_uncovered_cost,
                ];
                is_ordered && amounts.iter().all(|amount| *amount <= COUNT_MAX)
            }
            LeaseMessage::Grant(grant) => {
                let amount = match grant.status {
                    GrantStatus::Partial | GrantStatus::Complete => 0,
                    GrantStatus::Exhausted { count_max: amount }
                    | GrantStatus::Recall { keep: amount, .. } => amount,
                };
                grant.lease_ceiling.max(grant.other_nodes_hits).max(amount) <= COUNT_MAX
            }
            LeaseMessage::PoolReport(report) => {
                let used_max = if report.shape.is_bucket() {
                    u64::MAX
                } else {
                    COUNT_MAX
                };
                let largest_amount = report.unused_lease.max(report.demand);
                is_valid_pool_shape(report.shape)
                    && report.granted_total <= POOL_GRANTED_TOTAL_MAX
                    && report.used_capacity.cast_unsigned() <= used_max
                    && largest_amount.max(report.next_waiter_cost) <= POOL_REPORT_AMOUNT_MAX
            }
            LeaseMessage::PoolGrant(grant) => grant.granted_total <= POOL_GRANTED_TOTAL_MAX,
            LeaseMessage::PoolRecall(recall) => is_valid_pool_shape(recall.shape),
        };
        if !is_valid {
            return Err(FrameError::Bounds("lease"));
        }
        let row = RowKey {
            rule: RuleId(u64::from_le_bytes(self.rule)),
            window: wire::check_window(self.window_start, self.window_millis)?,
            key: KeyHash(u128::from_le_bytes(self.key)),
        };
        Ok((row, self.message))
    }
}

/// The largest valid amount in a pool report: the cost of all requests that can wait for one pool.
const POOL_REPORT_AMOUNT_MAX: u64 = 1 << 46;
/// The largest valid total of grants in one term: billions of requests of the largest cost, and far from overflow.
const POOL_GRANTED_TOTAL_MAX: u64 = 1 << 62;

fn is_valid_pool_shape(shape: PoolShape) -> bool {
    let periods = if shape.is_bucket() {
        1..=WINDOW_MILLIS_MAX
    } else {
        0..=0
    };
    (1..=COUNT_MAX).contains(&shape.capacity)
        && shape.tokens_per_period <= COUNT_MAX
        && periods.contains(&shape.period_millis)
}

/// Returns whether `bytes` are a frame of version 5.
#[must_use]
pub fn is_lease_frame(bytes: &[u8]) -> bool {
    bytes.first() == Some(&FRAME_VERSION_LEASES)
}

/// Returns a frame of version 5 as text for traces: a line for the header, and one for each message.
#[doc(hidden)]
#[must_use]
pub fn describe_lease_frame(bytes: &[u8]) -> String {
    match decode_leases(bytes) {
        Ok(frame) => {
            let header = format!("leases of {}, {:?}", frame.sender.node, frame.sender_health);
            let messages = frame.messages.iter();
            let messages = messages.map(|(row, message)| format!("\n    {:x?} {message:?}", row.key));
            std::iter::once(header).chain(messages).collect()
        }
        Err(error) => error.to_string(),
    }
}

/// Returns the bytes that a message adds to a frame.
pub(crate) fn lease_message_bytes(row: &RowKey, message: LeaseMessage) -> usize {
    let mut size = bincode::enc::write::SizeWriter::default();
    let wire = WireMessage::new(row, message);
    bincode::encode_into_writer(wire, &mut size, bincode::config::standard())
        .expect("counting bytes does not fail");
    size.bytes_written + message.refunds().map_or(0, |_| REFUNDS_BYTES_MAX)
}

fn encode_padding(frame: &LeaseFrame) -> Vec<u8> {
    let mut padding = Vec::new();
    if let Some(condition) = frame.sender_health {
        let refunds = (0..).zip(&frame.messages).filter_map(|(index, (_, message))| {
            let TokenHolds { pending, refunded } = message.refunds()?;
            Some((index, pending, refunded))
        });
        let refunds: Vec<WireRefunds> = refunds.collect();
        padding.push(condition as u8);
        let has_list = !refunds.is_empty() || frame.is_sender_leaving;
        if frame.layout != ArbiterLayout::default() || has_list {
            padding.push(frame.layout.0);
        }
        if has_list {
            wire::encode_into(&refunds, &mut padding);
        }
        padding.extend(frame.is_sender_leaving.then_some(1));
    }
    padding.resize(frame.padding_bytes.max(padding.len()), 0);
    padding
}

/// Adds the refunds in the `padding` of a frame to its reports, and reads the mark of a departure that follows them.
fn decode_padding(padding: &[u8], frame: &mut LeaseFrame) -> Result<(), FrameError> {
    let list = padding.get(2..);
    let Some(list) = list.filter(|list| frame.sender_health.is_some() && !list.is_empty()) else {
        return Ok(());
    };
    let (refunds, length) = wire::decode_prefix::<Vec<WireRefunds>>(list)?;
    frame.is_sender_leaving = list.get(length) == Some(&1);
    for (index, pending, refunded) in refunds {
        let at = usize::try_from(index).ok();
        match at.and_then(|at| frame.messages.get_mut(at)) {
            Some((_, LeaseMessage::PoolReport(report))) => {
                report.token_holds = TokenHolds {
                    pending: pending.min(POOL_REPORT_AMOUNT_MAX),
                    refunded,
                }
            }
            _ => return Err(FrameError::Bounds("refunds")),
        }
    }
    Ok(())
}

pub(crate) fn encode_leases(frame: &LeaseFrame) -> Vec<u8> {
    let (messages, padding) = (frame.messages.iter(), encode_padding(frame));
    let frame = WireLeaseFrame {
        sender: wire::replica_to_wire(&frame.sender),
        sent_at: frame.sent_at.0,
        probe_timestamp: frame.probe_timestamp,
        echoed_timestamp: frame.echoed_timestamp,
        messages: messages
            .map(|(row, message)| WireMessage::new(row, *message))
            .collect(),
        padding,
    };
    let mut bytes = vec![FRAME_VERSION_LEASES];
    wire::encode_into(&frame, &mut bytes);
    bytes
}

pub(crate) fn decode_leases(bytes: &[u8]) -> Result<LeaseFrame, FrameError> {
    let (&version, rest) = bytes.split_first().ok_or(FrameError::Bounds("empty"))?;
    if version != FRAME_VERSION_LEASES {
        return Err(FrameError::Version(version));
    }
    let frame: WireLeaseFrame = wire::decode_exact(rest)?;
    let messages = frame.messages.iter().map(WireMessage::validate);
    let mut decoded = LeaseFrame {
        sender: wire::replica_from_wire(&frame.sender)?,
        sent_at: UnixMillis(frame.sent_at),
        probe_timestamp: frame.probe_timestamp,
        echoed_timestamp: frame.echoed_timestamp,
        messages: messages.collect::<Result<_, _>>()?,
        sender_health: match frame.padding.first() {
            Some(1) => Some(NodeHealth::Ready),
            Some(2) => Some(NodeHealth::Recovering),
            Some(3) => Some(NodeHealth::Lagging),
            _ => None,
        },
        layout: ArbiterLayout(frame.padding.get(1).copied().unwrap_or(0)),
        is_sender_leaving: false,
        padding_bytes: frame.padding.len(),
    };
    decode_padding(&frame.padding, &mut decoded)?;
    Ok(decoded)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use weir_rules::Window;

    use super::*;
    use crate::replica::Generation;

    const ROW: RowKey = RowKey {
        rule: RuleId(0x0807_0605_0403_0201),
        window: Window {
            start: UnixMillis(60),
            end: UnixMillis(120),
        },
        key: KeyHash(9),
    };

    fn build_lease_frame(messages: Vec<(RowKey, LeaseMessage)>) -> LeaseFrame {
        LeaseFrame {
            sender: ReplicaId {
                node: "n1".parse().unwrap(),
                generation: Generation(7),
            },
            sent_at: UnixMillis(100),
            probe_timestamp: Some(11),
            echoed_timestamp: None,
            messages,
            sender_health: None,
            layout: ArbiterLayout::default(),
            is_sender_leaving: false,
            padding_bytes: 0,
        }
    }

    fn any_lease_message() -> impl Strategy<Value = LeaseMessage> {
        (
            any::<[u64; 2]>(),
            [0..=COUNT_MAX, 0..=COUNT_MAX, 0..=COUNT_MAX],
            0..5,
        )
            .prop_map(|([serial, term], mut counts, kind)| {
                counts.sort_unstable();
                let [count, lease, most] = counts;
                let verdict = match kind {
                    0 => GrantStatus::Partial,
                    1 => GrantStatus::Complete,
                    2 => GrantStatus::Exhausted { count_max: most },
                    3 => GrantStatus::Recall {
                        keep: most,
                        preempts: true,
                    },
                    _ => {
                        return LeaseMessage::LeaseReport(LeaseReport {
                            report_serial: serial,
                            term,
                            effective_limit: most,
                            admitted_hits: count,
                            lease_ceiling: lease,
                            covered: count,
                            wanted_ceiling: most,
                            first_uncovered_cost: lease,
                            has_mixed_costs: true,
                            depends_on_other_limits: true,
                            is_request: true,
                        });
                    }
                };
                LeaseMessage::Grant(LeaseGrant {
                    acknowledged_report_serial: serial,
                    term,
                    lease_ceiling: lease,
                    other_nodes_hits: count,
                    status: verdict,
                })
            })
    }

    #[test]
    fn the_encoding_is_the_one_in_the_protocol_specification() {
        let report = LeaseReport {
            report_serial: 3,
            term: 2,
            effective_limit: 50,
            admitted_hits: 4,
            lease_ceiling: 6,
            covered: 5,
            wanted_ceiling: 8,
            first_uncovered_cost: 3,
            has_mixed_costs: false,
            depends_on_other_limits: false,
            is_request: true,
        };
        let grant = LeaseGrant {
            acknowledged_report_serial: 3,
            term: 2,
            lease_ceiling: 8,
            other_nodes_hits: 30,
            status: GrantStatus::Recall {
                keep: 1,
                preempts: false,
            },
        };
        let row = [&[1, 2, 3, 4, 5, 6, 7, 8, 60, 60, 9][..], &[0; 15]].concat();
        let expected = [
            &[5, 2, b'n', b'1', 7, 100, 1, 11, 0, 2][..],
            &row,
            &[0, 3, 2, 50, 4, 6, 5, 8, 3, 0, 0, 1],
            &row,
            &[1, 3, 2, 8, 30, 3, 1, 0],
            &[0],
        ];
        let messages = vec![
            (ROW, LeaseMessage::LeaseReport(report)),
            (ROW, LeaseMessage::Grant(grant)),
        ];
        assert_eq!(encode_leases(&build_lease_frame(messages)), expected.concat());
    }

    #[test]
    fn refunds_follow_in_the_padding_and_leave_the_messages_unchanged() {
        let with = |refunds| {
            let report = |refunds| PoolReport {
                shape: PoolShape::slots(1),
                token_holds: refunds,
                ..PoolReport::default()
            };
            let reports = [TokenHolds::default(), refunds]
                .map(|refunds| (ROW, LeaseMessage::PoolReport(report(refunds))));
            LeaseFrame {
                sender_health: Some(NodeHealth::Ready),
                ..build_lease_frame(reports.to_vec())
            }
        };
        let sent = with(TokenHolds {
            pending: 7,
            refunded: 9,
        });
        let (plain, mut bytes) = (encode_leases(&with(TokenHolds::default())), encode_leases(&sent));
        assert_eq!(
            bytes,
            [&plain[..plain.len() - 2], &[6, 1, 0, 1, 1, 7, 9]].concat()
        );
        assert_eq!(decode_leases(&bytes).unwrap().messages, sent.messages);
        let index_at = bytes.len() - 3;
        bytes[index_at] = 2;
        assert!(matches!(
            decode_leases(&bytes),
            Err(FrameError::Bounds("refunds"))
        ));
    }

    #[test]
    fn the_mark_of_a_departure_follows_the_refunds() {
        for (is_sender_leaving, padding_bytes, tail) in [
            (true, 0, &[4, 3, 0, 0, 1][..]),
            (true, 5, &[5, 3, 0, 0, 1, 0]),
            (false, 4, &[4, 3, 0, 0, 0]),
        ] {
            let bytes = encode_leases(&LeaseFrame {
                sender_health: Some(NodeHealth::Lagging),
                is_sender_leaving,
                padding_bytes,
                ..build_lease_frame(Vec::new())
            });
            assert!(bytes.ends_with(tail));
            assert_eq!(
                decode_leases(&bytes).unwrap().is_sender_leaving,
                is_sender_leaving
            );
        }
    }

    #[test]
    fn the_condition_and_the_layout_are_the_first_bytes_of_the_padding() {
        for (padding, layout, tail) in [
            (0, ArbiterLayout::new(1, false), &[1, 3][..]),
            (3, ArbiterLayout::new(1, false), &[3, 3, 0, 0]),
            (0, ArbiterLayout::new(2, false), &[2, 3, 1]),
            (3, ArbiterLayout::new(500, false), &[3, 3, 0x7f, 0]),
            (0, ArbiterLayout::new(3, true), &[2, 3, 0x82]),
        ] {
            let condition = Some(NodeHealth::Lagging);
            let bytes = encode_leases(&LeaseFrame {
                sender_health: condition,
                layout,
                padding_bytes: padding,
                ..build_lease_frame(Vec::new())
            });
            assert!(bytes.ends_with(tail));
            let decoded = decode_leases(&bytes).unwrap();
            assert_eq!((decoded.sender_health, decoded.layout), (condition, layout));
        }
    }

    #[test]
    fn a_report_that_contradicts_itself_or_is_too_large_is_rejected() {
        let valid = LeaseReport {
            admitted_hits: 1,
            covered: 2,
            lease_ceiling: 2,
            wanted_ceiling: COUNT_MAX,
            ..LeaseReport::default()
        };
        let decodes = |report| {
            decode_leases(&encode_leases(&build_lease_frame(vec![(
                ROW,
                LeaseMessage::LeaseReport(report),
            )])))
            .is_ok()
        };
        assert!(decodes(valid));
        assert!(!decodes(LeaseReport {
            admitted_hits: 3,
            ..valid
        }));
        assert!(!decodes(LeaseReport {
            lease_ceiling: 1,
            ..valid
        }));
        assert!(!decodes(LeaseReport {
            wanted_ceiling: COUNT_MAX + 1,
            ..valid
        }));
    }

    proptest! {
        #[test]
        fn a_frame_decodes_to_itself_and_fits_its_size(messages in vec(any_lease_message(), 0..30), padding in 0..2_000_usize, echo: u64) {
            let messages = messages.into_iter().map(|message| (ROW, message)).collect();
            let frame = LeaseFrame { padding_bytes: padding, probe_timestamp: Some(u64::MAX), echoed_timestamp: Some(echo), ..build_lease_frame(messages) };
            let bytes = encode_leases(&frame);
            let body: usize = frame.messages.iter().map(|(row, message)| lease_message_bytes(row, *message)).sum();
            prop_assert!(bytes.len() <= super::super::frame_bytes(&frame.sender) + LEASE_HEADER_BYTES_MAX + body + padding);
            prop_assert_eq!(decode_leases(&bytes).unwrap(), frame);
        }
    }
}
