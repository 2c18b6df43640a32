//! The section `limits`: settings shared by all rules.

use serde_json::json;
use weir_rules::{HeaderSettings, HeaderStyle, IpPrefixes, Overflow};

use super::snapshot::{self, SNAPSHOT};
use crate::diagnostics::error::Report;
use crate::model::limits::{LimitsConfig, SnapshotConfig, TableSizeOrigin};
use crate::schema::forms::WHO;
use crate::schema::section_reader::Section;
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::Values::{Boolean, Bytes, Integer, Keys, List, Text, Words};
use crate::sections::rules::json::listed;
use crate::sections::rules::selectors::{Everywhere, everywhere};
use crate::sections::syntax::{overflow, rule_text};

pub(crate) static MAX_KEYS: Setting<u32> = key("max_keys", Integer(1024, 100_000_000))
    .means(
        "Maximum counters in memory, for the clients of the whole cluster. The default is lowered to one per KiB of \
         the [memory budget](http.md#memory-budget). See [capacity](scaling.md#clients).",
    )
    // A million clients are about 250 MB of counters, which a gateway node has.
    .or("1000000")
    .flag("--max-keys", "N")
    .help("Maximum number of counters in memory, 1024 to 100000000")
    .value(|config| json!(config.limits.max_keys))
    .until_restart()
    .typed();

static HEADERS: Setting<HeaderStyle> = key("headers", Words(&["kong", "ietf", "both", "none"]))
    .means("Style of [rate limit headers](limits.md#rate-limit-headers).")
    .or("kong")
    .value(|config| config.limits.headers.style.to_string().into())
    .read_by(rule_text);

static HIDE_HEADERS: Setting<bool> = key("hide_headers", Boolean)
    .means("Omit rate limit headers, including `Retry-After`.")
    .or("false")
    .flag("--hide-headers", "BOOL")
    .help("Omit all rate limit headers from responses, including Retry-After")
    .value(|config| json!(config.limits.headers.hidden))
    .typed();

static EXPLAIN_DENIALS: Setting<bool> = key("explain_denials", Boolean)
    .means("Return the [denial reason](limits.md#denial-reasons) in `X-Weir-Denied`.")
    .or("false")
    .value(|config| json!(config.limits.headers.explains_denials))
    .typed();

static OVERFLOW: Setting<Overflow> = key("overflow", Words(&["deny", "allow"]))
    .means(
        "Handling of new clients under bounded rules once `max_keys` is reached. `deny` keeps the \
         guarantee; `allow` admits them uncounted. Other modes evict counters.",
    )
    .or("deny")
    .value(|config| json!(config.limits.overflow))
    .read_by(overflow);

static IPV4_PREFIX: Setting<u8> = key("ipv4_prefix", Integer(1, 32))
    .means("IPv4 prefix length that identifies a client.")
    .or("32")
    .value(|config| json!(config.limits.ip_prefixes.v4))
    .typed();

static IPV6_PREFIX: Setting<u8> = key("ipv6_prefix", Integer(1, 128))
    .means("IPv6 [prefix length](client-ip.md#ipv6-and-cidr-prefixes) that identifies a client.")
    .or("64")
    .value(|config| json!(config.limits.ip_prefixes.v6))
    .typed();

static NAME_BYTES: Setting<usize> = key("name_bytes", Bytes(0, 1024))
    .means("Bytes of each client identifier shown in the admin API, access log and traces. Use 0 if identifiers are secrets.")
    .or("128")
    .value(|config| json!(config.limits.name_bytes))
    .typed();

pub(crate) static LIMITS: Settings = section(
    "limits",
    &[
        MAX_KEYS.key,
        HEADERS.key,
        HIDE_HEADERS.key,
        EXPLAIN_DENIALS.key,
        OVERFLOW.key,
        key("snapshot", Keys(&SNAPSHOT))
            .means(
                "[Persist counters](limits.md#persist-quotas-with-snapshots) with windows of an hour or \
                 more across full cluster restarts.",
            )
            .value(|config| json!(config.limits.snapshot.as_ref().map(SnapshotConfig::to_json)))
            .until_restart(),
        IPV4_PREFIX.key,
        IPV6_PREFIX.key,
        NAME_BYTES.key,
        key("exempt", List(&Text(&WHO)))
            .means("Clients [exempt](limits.md#exemptions) from all rules.")
            .value(|config| listed(&config.limits.exempt)),
        key("deny", List(&Text(&WHO)))
            .means("Clients rejected with 403 on all routes.")
            .value(|config| listed(&config.limits.deny)),
    ],
);

/// Reads all but the rules, and whom all of them concern, whose names are yet to be checked.
pub(crate) fn read(root: &mut Section<'_>, report: &Report) -> (LimitsConfig, Everywhere, TableSizeOrigin) {
    let mut section = root.section("limits");
    let limits = LimitsConfig {
        max_keys: section.read(&MAX_KEYS),
        headers: HeaderSettings {
            style: section.read(&HEADERS),
            hidden: section.read(&HIDE_HEADERS),
            explains_denials: section.read(&EXPLAIN_DENIALS),
        },
        overflow: section.read(&OVERFLOW),
        ip_prefixes: IpPrefixes {
            v4: section.read(&IPV4_PREFIX),
            v6: section.read(&IPV6_PREFIX),
        },
        name_bytes: section.read(&NAME_BYTES),
        snapshot: snapshot::read(&mut section),
        exempt: Vec::new(),
        deny: Vec::new(),
        rules: Vec::new(),
    };
    let everywhere = everywhere(&mut section, report);
    let is_written = section.has("max_keys");
    section.finish();
    (limits, everywhere, TableSizeOrigin { is_written })
}
