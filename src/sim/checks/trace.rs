//! Describes frames for the trace of a failed run.

fn describe_delta(delta: &weir_core::gossip::codec::Delta) -> String {
    let interval = delta.interval;
    let rows = delta.rows.iter();
    let rows = String::from_iter(rows.map(|row| {
        format!(
            "\n    {:x?} version {} of {:x?}: {:#x}",
            row.key.key, row.version, row.key.rule, row.count
        )
    }));
    format!(
        "delta {} ({},{}] complete at {}{rows}",
        delta.log, interval.after, interval.to, delta.complete_at
    )
}

pub(crate) fn describe_frame(frame: &[u8]) -> String {
    use weir_core::gossip::codec::{Body, decode};
    if weir_core::gossip::codec::is_lease_frame(frame) {
        return weir_core::gossip::codec::describe_lease_frame(frame);
    }
    match decode(frame).map(|frame| frame.body) {
        Ok(Body::Deltas(deltas)) => {
            let deltas: Vec<_> = deltas.iter().map(describe_delta).collect();
            deltas.join("\n")
        }
        Ok(Body::Digest(digest)) => {
            let held = digest.entries.iter();
            let held = Vec::from_iter(held.map(|e| format!("{} {} {:?}", e.log, e.confirmed, e.received)));
            format!("digest {held:?}")
        }
        Ok(Body::Transfers(transfers)) => {
            let lines = transfers
                .iter()
                .map(|it| format!("\n    {:x?} {:?}", it.key.key, it.kind));
            format!("transfers{}", String::from_iter(lines))
        }
        Err(error) => error.to_string(),
    }
}
