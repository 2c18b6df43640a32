//! The chitchat key-values that a node publishes about itself.
//!
//! Does no I/O. Keys are ASCII and few. Values from peers are bounded in size before they are stored.

use std::net::SocketAddr;

use weir_core::membership::{Attributes, Presence};

/// Key of the newest sync mode, in the format of [`ModeAnnouncement`](weir_core::membership::ModeAnnouncement).
pub(crate) const MODE_KEY: &str = "mode";
/// Key of a time in Unix milliseconds. `weir mode --now` has given up the guarantee of the bounded windows that start before it.
/// Each node republishes the latest time. Versions up to 0.5.0 ignore it. A change of the value arrives like one of
/// [`MODE_KEY`], because chitchat subscribes by prefix.
pub(crate) const SUSPENSION_KEY: &str = "mode-suspension-1";
/// The key whose value says whether the node is staying, is leaving or has left.
pub(crate) const PRESENCE_KEY: &str = "leaving";

/// Key of a node's advertised gossip address and its other listed ones, separated by commas. Absent if the address in the chitchat
/// ID is the only one. Versions up to 0.7.0 ignore it.
pub(crate) const ADDRESSES_KEY: &str = "addresses-1";

/// Keys of the roster record and the handoff record.
pub(crate) const ROSTER_KEY: &str = "roster";
pub(crate) const HANDOFF_KEY: &str = "estate";
/// Key of the periods in whose current bounded windows a node holds no share, one per line.
pub(crate) const NO_SHARE_KEY: &str = "no-share-1";
/// The maximum number of periods under [`NO_SHARE_KEY`]. It allows for a plan for each billing day.
pub(crate) const NO_SHARE_PERIODS_MAX: usize = 64;
/// Key of the runtime limit overrides, in the format of [`LimitChanges`](weir_core::membership::LimitChanges).
pub(crate) const LIMIT_CHANGES_KEY: &str = "limits";

/// Key of the reasons why a node is not ready for requests.
pub(crate) const READINESS_KEY: &str = "ready";

/// Key of a node's current problems.
pub(crate) const PROBLEMS_KEY: &str = "troubles";

/// A marker key that is present if the node's datagrams have sequence numbers. Weir's first release sends no sequence numbers.
/// The value is ignored.
pub(crate) const HAS_SEQUENCE_NUMBERS_KEY: &str = "numbered";

/// Key that is present if a node replicates per-client records. The value is ignored.
pub(crate) const SUPPORTS_CLIENT_SYNC_KEY: &str = "clients";

/// Key of the digest of a gateway's consumers and credentials. Absent or empty on other nodes.
pub(crate) const CREDENTIALS_DIGEST_KEY: &str = "credentials";
/// Key of a gateway's [`AccessDigest`](weir_config::AccessDigest). Versions up to 0.7.0 do not publish it.
pub(crate) const ACCESS_DIGEST_KEY: &str = "access-1";

/// The key of a gateway's [`CoverageHistory`](crate::history::CoverageHistory). The value is empty until the gateway has its
/// rules and counts. Versions up to 0.4.0 do not publish this key.
pub(crate) const COVERAGE_HISTORY_KEY: &str = "history";

pub(crate) const VERSION_KEY: &str = "version";
pub(crate) const CONFIG_DIGEST_KEY: &str = "config";
pub(crate) const ADMIN_ADDRESS_KEY: &str = "admin";
pub(crate) const LISTENERS_KEY: &str = "listen";
const FRAME_VERSION_KEY: &str = "frames";

/// The keys whose values the monitor reads as text.
pub(crate) const MONITORED_KEYS: &[&str] = &[
    PROBLEMS_KEY,
    NO_SHARE_KEY,
    CREDENTIALS_DIGEST_KEY,
    ACCESS_DIGEST_KEY,
];
/// The maximum accepted length of a value of [`MONITORED_KEYS`].
const MONITORED_BYTES_MAX: usize = 8 << 10;

/// The maximum accepted length of a peer's version or digest.
const VALUE_BYTES_MAX: usize = 64;
/// The maximum accepted length of the [`READINESS_KEY`] value: twice the length of all possible reasons.
const READINESS_BYTES_MAX: usize = 512;
/// The separator between the reasons in the [`READINESS_KEY`] value.
const UNREADY_REASON_SEPARATOR: &str = "; ";
/// The maximum number of listener addresses that are published, or accepted from a peer.
const LISTENERS_MAX: usize = 16;

/// Encodes `attributes` as chitchat key-values.
pub(crate) fn to_key_values(attributes: &Attributes) -> Vec<(String, String)> {
    let frame_version = attributes.frame_version.map(|it| it.to_string());
    let values = [
        (HAS_SEQUENCE_NUMBERS_KEY, Some("yes".to_owned())),
        (SUPPORTS_CLIENT_SYNC_KEY, Some("1".to_owned())),
        (COVERAGE_HISTORY_KEY, Some(String::new())),
        (VERSION_KEY, Some(attributes.version.clone())),
        (CONFIG_DIGEST_KEY, Some(attributes.config_digest.clone())),
        (MODE_KEY, attributes.mode.map(|mode| mode.to_string())),
        (ADMIN_ADDRESS_KEY, attributes.admin.map(|it| it.to_string())),
        (LISTENERS_KEY, Some(encode_listeners(&attributes.listen))),
        (FRAME_VERSION_KEY, frame_version),
        (PRESENCE_KEY, Some(encode_presence(attributes.presence))),
    ];
    let values = values.into_iter();
    let present = values.filter_map(|(key, value)| Some((key.to_owned(), value?)));
    present.collect()
}

/// Decodes a node's attributes from its chitchat key-values. A missing or invalid value is treated as not published. Roster,
/// handoff and limit records are parsed by [`super::record_cache`] instead.
pub(crate) fn from_key_values<'a>(value: impl Fn(&str) -> Option<&'a str>) -> Attributes {
    let text = |key| {
        let short = value(key).filter(|text| text.len() <= VALUE_BYTES_MAX);
        short.unwrap_or_default().to_owned()
    };
    let listen = value(LISTENERS_KEY).unwrap_or_default().split(',');
    let listen = listen.take(LISTENERS_MAX);
    Attributes {
        version: text(VERSION_KEY),
        config_digest: text(CONFIG_DIGEST_KEY),
        mode: value(MODE_KEY).and_then(|text| text.parse().ok()),
        admin: value(ADMIN_ADDRESS_KEY).and_then(|text| text.parse().ok()),
        listen: listen.filter_map(|text| text.parse().ok()).collect(),
        frame_version: value(FRAME_VERSION_KEY).and_then(|text| text.parse().ok()),
        presence: match value(PRESENCE_KEY) {
            Some("leaving") => Presence::Leaving,
            Some("left") => Presence::Left,
            _ => Presence::Staying,
        },
        ..Attributes::default()
    }
}

/// Returns a value of [`MONITORED_KEYS`], unless it is empty or too long.
pub(crate) fn read_monitored(key: &str, value: &str) -> Option<String> {
    let bytes_max = match key {
        CREDENTIALS_DIGEST_KEY => VALUE_BYTES_MAX,
        _ => MONITORED_BYTES_MAX,
    };
    let is_valid = (1..=bytes_max).contains(&value.len());
    is_valid.then(|| value.to_owned())
}

/// Encodes the [`LISTENERS_KEY`] value, with at most as many addresses as peers accept.
pub(crate) fn encode_listeners(addresses: &[SocketAddr]) -> String {
    let addresses = addresses.iter().take(LISTENERS_MAX).map(SocketAddr::to_string);
    addresses.collect::<Vec<_>>().join(",")
}

/// Encodes the [`PRESENCE_KEY`] value.
pub(crate) fn encode_presence(presence: Presence) -> String {
    match presence {
        Presence::Staying => "no",
        Presence::Leaving => "leaving",
        Presence::Left => "left",
    }
    .to_owned()
}

/// Encodes the [`READINESS_KEY`] value.
pub(crate) fn encode_readiness(reasons: &[String]) -> String {
    match reasons {
        [] => "yes".to_owned(),
        _ => reasons.join(UNREADY_REASON_SEPARATOR),
    }
}

/// Decodes the [`READINESS_KEY`] value. Returns `None` if it is too long.
pub(crate) fn read_ready(value: &str) -> Option<Vec<String>> {
    let parts = value.split(UNREADY_REASON_SEPARATOR);
    let reasons = parts.filter(|reason| !matches!(*reason, "yes" | ""));
    (value.len() <= READINESS_BYTES_MAX).then(|| reasons.map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use weir_core::membership::{ModeAnnouncement, ModeVersion};
    use weir_core::{SyncMode, UnixMillis};

    use super::*;

    #[test]
    fn each_monitored_value_has_its_own_length_limit() {
        for (key, bytes_max) in [(CREDENTIALS_DIGEST_KEY, 64), (ACCESS_DIGEST_KEY, 8_192)] {
            let is_accepted = |length| read_monitored(key, &"a".repeat(length)).is_some();
            assert_eq!(
                [0, bytes_max, bytes_max + 1].map(is_accepted),
                [false, true, false]
            );
        }
    }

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
            assert_eq!(read_ready(&encode_readiness(&missing)), Some(missing));
        }
        assert_eq!(read_ready(&"x".repeat(READINESS_BYTES_MAX + 1)), None);
    }

    #[test]
    fn values_that_are_missing_malformed_or_too_long_count_as_not_published() {
        assert_eq!(from_key_values(|_| None), Attributes::default());
        let long = "x".repeat(VALUE_BYTES_MAX + 1);
        assert_eq!(from_key_values(|_| Some(&long)), Attributes::default());
        let many = "127.0.0.1:1,".repeat(LISTENERS_MAX + 1);
        assert_eq!(from_key_values(|_| Some(&many)).listen.len(), LISTENERS_MAX);
    }
}
