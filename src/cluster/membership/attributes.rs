//! The chitchat key-values that a node publishes about itself.
//!
//! Pure. Keys are ASCII and few; values of peers are bounded before they are kept.

use std::net::SocketAddr;

use weir_core::membership::{Attributes, Presence};

/// Key of the newest sync mode, as [`ModeAnnouncement`](weir_core::membership::ModeAnnouncement) writes it.
pub(crate) const MODE: &str = "mode";
/// Key of the leaving mark.
pub(crate) const PRESENCE: &str = "leaving";

/// Key of the roster record, and of the estate record.
pub(crate) const ROSTER: &str = "roster";
pub(crate) const HANDOFF: &str = "estate";
/// Key of what was changed of limits, as [`LimitChanges`](weir_core::membership::LimitChanges) writes it.
pub(crate) const LIMITS: &str = "limits";

/// Key of what keeps a node from taking requests.
pub(crate) const READY: &str = "ready";

/// Key of what goes wrong on a node, and the most bytes of it that are kept.
pub(crate) const PROBLEMS: &str = "troubles";
pub(crate) const PROBLEMS_BYTES_MAX: usize = 8 << 10;

/// Key by which a node says that it numbers its datagrams, whatever the value. The first release did not.
pub(crate) const SEQUENCED: &str = "numbered";

/// Key by which a node says that it replicates the records of single clients, whatever the value.
pub(crate) const CLIENTS: &str = "clients";

/// Key of the digest of a gateway's consumers and credentials. Absent or empty on other nodes.
pub(crate) const CREDENTIALS: &str = "credentials";

/// Key of a gateway's [`History`](crate::history::History). Empty until it has its rules and counts, and absent up to 0.4.0.
pub(crate) const HISTORY: &str = "history";

pub(crate) const VERSION: &str = "version";
pub(crate) const CONFIG_DIGEST: &str = "config";
pub(crate) const ADMIN: &str = "admin";
pub(crate) const LISTEN: &str = "listen";
const FRAME_VERSION: &str = "frames";

/// Longest text that is kept of a peer's value.
const TEXT_BYTES_MAX: usize = 64;
/// Longest text under [`READY`] that is read: all reasons that there are, twice.
const REASONS_BYTES_MAX: usize = 512;
/// What stands between reasons.
const REASON_SEPARATOR: &str = "; ";
/// Most listeners that are told, and kept of a peer.
const LISTENERS_MAX: usize = 16;

/// The key-values that say `attributes`.
pub(crate) fn to_key_values(attributes: &Attributes) -> Vec<(String, String)> {
    let values = [
        (SEQUENCED, Some("yes".to_owned())),
        (CLIENTS, Some("1".to_owned())),
        (HISTORY, Some(String::new())),
        (VERSION, Some(attributes.version.clone())),
        (CONFIG_DIGEST, Some(attributes.config_digest.clone())),
        (MODE, attributes.mode.map(|mode| mode.to_string())),
        (ADMIN, attributes.admin.map(|address| address.to_string())),
        (LISTEN, Some(listen_value(&attributes.listen))),
        (
            FRAME_VERSION,
            attributes.frame_version.map(|version| version.to_string()),
        ),
        (PRESENCE, Some(presence_value(attributes.presence))),
    ];
    values
        .into_iter()
        .filter_map(|(key, value)| Some((key.to_owned(), value?)))
        .collect()
}

/// Reads attributes back, but for the records, which [`super::record_cache`] reads; a value that is missing or not
/// understood counts as not published.
pub(crate) fn from_key_values<'a>(value: impl Fn(&str) -> Option<&'a str>) -> Attributes {
    let text = |key| {
        let short = value(key).filter(|text| text.len() <= TEXT_BYTES_MAX);
        short.unwrap_or_default().to_owned()
    };
    let listen = value(LISTEN).unwrap_or_default().split(',');
    Attributes {
        version: text(VERSION),
        config_digest: text(CONFIG_DIGEST),
        mode: value(MODE).and_then(|text| text.parse().ok()),
        admin: value(ADMIN).and_then(|text| text.parse().ok()),
        listen: listen
            .take(LISTENERS_MAX)
            .filter_map(|text| text.parse().ok())
            .collect(),
        frame_version: value(FRAME_VERSION).and_then(|text| text.parse().ok()),
        presence: match value(PRESENCE) {
            Some("leaving") => Presence::Leaving,
            Some("left") => Presence::Left,
            _ => Presence::Staying,
        },
        ..Attributes::default()
    }
}

/// Reads the value under [`CREDENTIALS`].
pub(crate) fn read_credentials(value: &str) -> Option<String> {
    (1..=TEXT_BYTES_MAX)
        .contains(&value.len())
        .then(|| value.to_owned())
}

/// The value under [`LISTEN`]: no more than peers keep.
pub(crate) fn listen_value(addresses: &[SocketAddr]) -> String {
    let addresses = addresses.iter().take(LISTENERS_MAX).map(SocketAddr::to_string);
    addresses.collect::<Vec<_>>().join(",")
}

/// The value under [`PRESENCE`].
pub(crate) fn presence_value(presence: Presence) -> String {
    match presence {
        Presence::Staying => "no",
        Presence::Leaving => "leaving",
        Presence::Left => "left",
    }
    .to_owned()
}

/// The value under [`READY`].
pub(crate) fn ready_value(reasons: &[String]) -> String {
    match reasons {
        [] => "yes".to_owned(),
        _ => reasons.join(REASON_SEPARATOR),
    }
}

/// Reads it back; `None` where it is too long.
pub(crate) fn read_ready(value: &str) -> Option<Vec<String>> {
    let reasons = value
        .split(REASON_SEPARATOR)
        .filter(|reason| !matches!(*reason, "yes" | ""));
    (value.len() <= REASONS_BYTES_MAX).then(|| reasons.map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use weir_core::membership::{ModeAnnouncement, ModeVersion};
    use weir_core::{SyncMode, UnixMillis};

    use super::*;

    #[test]
    fn what_a_node_publishes_is_what_its_peers_read() {
        let attributes = Attributes {
            version: "0.1.0".to_owned(),
            config_digest: "0123456789abcdef".to_owned(),
            mode: Some(ModeAnnouncement::of(
                ModeVersion::configured(SyncMode::Local).next(SyncMode::Bounded, UnixMillis(0)),
            )),
            admin: Some(([127, 0, 0, 1], 8001).into()),
            listen: vec![([127, 0, 0, 1], 8000).into(), ([10, 0, 0, 1], 80).into()],
            frame_version: Some(2),
            presence: Presence::Leaving,
            ..Attributes::default()
        };
        let published: HashMap<_, _> = to_key_values(&attributes).into_iter().collect();
        let read = from_key_values(|key| published.get(key).map(String::as_str));
        assert_eq!(read, attributes);
    }

    #[test]
    fn what_keeps_a_node_from_being_ready_is_read_back() {
        for missing in [
            vec![],
            vec!["learning".to_owned()],
            vec!["a".to_owned(), "b".to_owned()],
        ] {
            assert_eq!(read_ready(&ready_value(&missing)), Some(missing));
        }
        assert_eq!(read_ready(&"x".repeat(REASONS_BYTES_MAX + 1)), None);
    }

    #[test]
    fn values_that_are_missing_malformed_or_too_long_count_as_not_published() {
        assert_eq!(from_key_values(|_| None), Attributes::default());
        let long = "x".repeat(TEXT_BYTES_MAX + 1);
        assert_eq!(from_key_values(|_| Some(&long)), Attributes::default());
        let many = "127.0.0.1:1,".repeat(LISTENERS_MAX + 1);
        assert_eq!(from_key_values(|_| Some(&many)).listen.len(), LISTENERS_MAX);
    }
}
